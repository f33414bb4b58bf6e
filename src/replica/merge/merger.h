#pragma once
// Merges records from peers. The delete rules determine which records are accepted. They are
// checked at merge time, because the horizon and roster can change while records wait for the disk.
// When two writes are concurrent, the loser goes into the conflict journal, and under a conflict
// rule it is also kept as a sibling (core/siblings.h). Merging an element, or the base record of a
// key with elements, also updates the key metadata.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <set>
#include <vector>

#include "core/time.h"
#include "ports/store.h"
#include "replica/merge/key_filter.h"
#include "replica/merge/merge_decision.h"
#include "replica/state/clock.h"
#include "replica/state/disk_admission.h"
#include "replica/state/storage.h"
#include "replica/write/local_writer.h"
#include "replica/write/sweeper.h"
#include "replica/write/transaction.h"
#include "stability/repair_terms.h"

namespace starling::replica {

class Merger {
 public:
  // The references must outlive this object.
  Merger(Storage& storage, Clock& clock, LocalWriter& writer, Transaction& transaction,
         Sweeper& sweeper)
      : storage_{storage},
        clock_{clock},
        writer_{writer},
        transaction_{transaction},
        sweeper_{sweeper} {}

  struct Merged {
    std::uint64_t taken = 0;  // Won their merge.
    // Records that were corrupt, stamped in the future, too large for the free space, or ruled out
    // by the horizon or roster, and bare amendments to a version that this node does not have.
    std::uint64_t refused = 0;
    KeyFilter incomplete{};  // The keys of which an element was refused.
    // Keys where the incoming record lost to one that the horizon has passed. Such winners are not
    // in any tree, so the sender might never request them.
    std::set<core::Bytes> passed_winners{};
    bool has_outdated_winner = false;  // Another such winner must be set aside instead.
    core::Hlc too_early{};             // Some refused records are acceptable from this time on.
    bool is_locked_out = false;        // Some records belong to Storage::isolated_keys.
    bool is_short_of_space = false;    // Some records did not fit on the disk.
    bool has_freed_space = false;  // A full disk has taken a smaller value or an earlier expiry.

    bool has_passed_winners() const { return has_outdated_winner || !passed_winners.empty(); }
  };
  // Called when the store holds each record that was not refused, or a newer version of its key.
  using OnMerged = std::move_only_function<void(Merged)>;

  // `terms` are those of the repair that brought the records; none for rumours. A replacement
  // (stability/replacement.h) is merged last, and is refused if one of its elements was. The caller
  // makes sure that its other elements are here.
  void merge(std::vector<ports::KeyedRecord> records,
             const std::optional<stability::RepairTerms>& terms, OnMerged done);
  void merge_rumours(std::vector<ports::KeyedRecord> records, OnMerged done) {
    merge(std::move(records), std::nullopt, std::move(done));
  }

  // Merges the next slice of a large batch.
  void on_time();
  std::optional<core::Instant> next_deadline() const;
  // The number of siblings that merges have made since the start.
  std::uint64_t siblings_made() const { return siblings_made_; }

 private:
  struct Work {
    std::vector<ports::KeyedRecord> records;  // The unmerged records of the present slice.
    std::vector<ports::KeyedRecord> later{};  // Further slices, from `next` on.
    std::size_t next = 0;
    std::optional<stability::RepairTerms> terms;
    OnMerged done;
    Merged merged{};
    std::uint64_t gained = 0;  // Taken from below the horizon by a current node.
    CacheMisses misses{};      // Needed by the records that must be retried.
    WorkingSet working_set{};  // For the present slice.
  };

  // Removes records that cannot be merged now.
  Merged sift(std::vector<ports::KeyedRecord>& records);
  void merge_slice(Work work);
  // `want` says how much of the stored records is read. Records that need more are merged later.
  void merge_when_readable(Work work, ports::Want want);
  void merge_one(Work& work, ports::KeyedRecord&& incoming);
  // False: nothing was stored. `is_no_conflict`: the loser does not go into the journal.
  bool merge_record(Work& work, ports::KeyedRecord&& incoming, bool is_no_conflict = false);
  // The three steps of merge_record(). is_admitted() counts a refusal.
  MergeDecision decide(const ports::KeyedRecord& incoming, const ports::ReadResult& stored,
                       const std::vector<core::Bytes>& sibling_keys, bool is_no_conflict) const;
  bool is_admitted(Work& work, PeerChange change);
  void store(Work& work, ports::KeyedRecord&& incoming, const ports::ReadResult& stored,
             const std::vector<core::Bytes>& sibling_keys, const MergeDecision& decision);
  void merge_base(Work& work, ports::KeyedRecord&& incoming);
  void merge_element(Work& work, ports::KeyedRecord&& incoming);
  void refuse_dead(Work& work, const ports::KeyedRecord& incoming, Collection& collection,
                   const core::Bytes& ender);
  bool merge_share(Work& work, const core::Bytes& key, core::Record&& record);
  void requeue(Work& work, ports::KeyedRecord&& incoming);
  void merge_loaded_slice(Work work);
  void merge_sibling(Work& work, ports::KeyedRecord&& incoming);
  void merge_in(Work& work, const core::Bytes& key, core::Record&& record);
  void keep_as_sibling(const core::Bytes& key, core::Record record);
  void remove_replaced(const core::Record& record, const std::vector<core::Bytes>& siblings);
  bool may_accept(const Work& work, const ports::KeyedRecord& incoming,
                  const ports::ReadResult& stored) const;
  bool is_requested(const stability::RepairTerms& terms, const ports::KeyedRecord& incoming,
                    const ports::ReadResult& stored) const;
  bool is_fresh_amendment(const ports::KeyedRecord& incoming,
                          const ports::ReadResult& stored) const;
  bool is_stale_duplicate(const ports::KeyedRecord& rumour, const ports::ReadResult& stored) const;
  stability::RepairTerms terms_now(stability::RepairTerms terms) const;
  bool is_peer_authoritative(const Work& work) const;
  bool was_lost(const Work& work, const core::RecordHead& head,
                const ports::ReadResult& stored) const;
  void finish(Work work);

  Storage& storage_;
  Clock& clock_;
  LocalWriter& writer_;
  Transaction& transaction_;
  Sweeper& sweeper_;
  std::deque<Work> sliced_;  // Batches that wait for a turn of the loop, the disk or sweeps.
  std::uint64_t siblings_made_ = 0;
};

}
