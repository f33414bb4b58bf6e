#pragma once
// Merges records from peers, which arrive as rumours or through a repair. A batch is merged in
// slices, so that it cannot block the event loop. Once the stored records of a slice are in memory,
// each incoming record goes through three steps:
//
//   decide  May this node accept it (stability/rules.h), and does it win (merge_decision.h)?
//   admit   Does the change fit on the disk (state/disk_admission.h)?
//   store   Write the winner. The loser of two concurrent writes goes into the conflict journal,
//           and under a conflict rule it is also kept as a sibling (core/siblings.h).
//
// The rules are checked only then, because the horizon and roster can change while records wait for
// the disk. A record that needs more data from the disk is put back and tried again. A key with
// elements is merged in a transaction, which also updates its metadata.
//
// Terms that the rules use:
//
//   horizon    Deletes up to this time may have been purged, so an older record could bring deleted
//              data back. A node that holds everything up to it is current, and otherwise behind.
//   passed     A tombstone or expired record that the horizon has taken out of the Merkle tree.
//              Until it is purged it still wins merges, but no repair shows it to a peer.
//   amendment  A change to a version, such as a new TTL. It keeps the version's stamp, and made()
//              says when it was amended. A bare amendment travels without the value.
//   stub       An expired record whose value was dropped (crdt/stub.h).
//   share      One node's increments of a counter. Versions with the same stamp are joined.
//   set aside  Moved to the rescue list, so that it no longer takes part in merges.
//
// A *placeholder* is no stub, but a tombstone that stands in for an element whose value is gone. A
// *withdrawal* makes a write that has lost to another type expire at its own stamp. A TTL record is
// *retired* when its string or field value is replaced. It is then purged like a tombstone, unless
// increments still need it and it is *reinstated* (crdt/generations.h).

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <set>
#include <vector>

#include "core/time.h"
#include "ports/store.h"
#include "replica/merge/merge_decision.h"
#include "replica/state/clock.h"
#include "replica/state/disk_admission.h"
#include "replica/state/storage.h"
#include "replica/write/key_filter.h"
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
    // On a satellite: the store does not hold some records as they were sent, because of changes
    // that were made up to here. Zero: it holds all that were not refused.
    core::Hlc differs_up_to{};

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
    std::uint64_t gained = 0;  // Records that this node had lost: see was_lost().
    CacheMisses misses{};      // Needed by the records that must be retried.
    WorkingSet working_set{};  // For the present slice.
  };

  struct ElementDecision;

  // ---- batches
  // Removes the records that are corrupt or stamped in the future, and counts them as refused.
  Merged sift(std::vector<ports::KeyedRecord>& records);
  void merge_slice(Work work);
  // `want` says how much of the stored records is read. Records that need more are merged later.
  void merge_when_readable(Work work, ports::Want want);
  void merge_loaded_slice(Work work);
  void finish(Work work);

  // ---- one record, whose key is pinned. It is stored, loses, is refused, or returns to `work`.
  void merge_one(Work& work, ports::KeyedRecord&& incoming);
  bool must_defer(const Work& work, core::BytesView user_key) const;
  // False: nothing was stored. `is_no_conflict`: the loser does not go into the journal.
  bool merge_record(Work& work, ports::KeyedRecord&& incoming, bool is_no_conflict = false);
  void merge_sibling(Work& work, ports::KeyedRecord&& incoming);
  void on_sibling_replaced(Work& work, ports::KeyedRecord&& incoming);

  // ---- keys with elements. The first begins a transaction, and the next four end it.
  void merge_into_collection(Work& work, ports::KeyedRecord&& incoming);
  void requeue(Work& work, ports::KeyedRecord&& incoming);
  void merge_base(Work& work, ports::KeyedRecord&& incoming);
  void merge_element(Work& work, ports::KeyedRecord&& incoming);
  // `ender` is the key of the delete or TTL record that has ended the element for good.
  void discard_dead(Work& work, const ports::KeyedRecord& incoming, Collection& collection,
                    const core::Bytes& ender);
  void set_aside_if_outdated(Work& work, const ports::KeyedRecord& incoming,
                             const core::Bytes& ender);
  // Also turns `incoming` into the record to store: a joined share, or an amendment with its value.
  ElementDecision decide_element(Work& work, Collection& collection,
                                 const core::ElementKey& element, ports::KeyedRecord& incoming,
                                 const ports::ReadResult& stored);
  bool merge_share(Work& work, const core::Bytes& key, core::Record&& record);

  // ---- decide
  // Accepting the stub of a string also commits the clock to its expiry.
  bool may_accept(const Work& work, const ports::KeyedRecord& incoming,
                  const ports::ReadResult& stored) const;
  bool may_accept_rumour(const ports::KeyedRecord& rumour, const ports::ReadResult& stored,
                         bool amends_ours) const;
  bool is_requested(const stability::RepairTerms& terms, const ports::KeyedRecord& incoming,
                    const ports::ReadResult& stored) const;
  bool is_fresh_amendment(const ports::KeyedRecord& incoming,
                          const ports::ReadResult& stored) const;
  bool is_stale_duplicate(const ports::KeyedRecord& rumour, const ports::ReadResult& stored) const;
  stability::RepairTerms terms_now(stability::RepairTerms terms) const;
  bool is_peer_authoritative(const Work& work) const;
  MergeDecision decide(const ports::KeyedRecord& incoming, const ports::ReadResult& stored,
                       const std::vector<core::Bytes>& sibling_keys, bool is_no_conflict) const;

  // ---- admit
  // Counts a refusal, or else charges the change to the disk's margin or reserve if it uses them.
  bool is_admitted(Work& work, PeerChange change);

  // ---- store
  void store(Work& work, ports::KeyedRecord&& incoming, const ports::ReadResult& stored,
             const std::vector<core::Bytes>& sibling_keys, const MergeDecision& decision);
  void journal_loser(const ports::KeyedRecord& incoming, const ports::ReadResult& stored,
                     const MergeDecision& decision);
  void merge_in(Work& work, const core::Bytes& key, core::Record&& record);
  void keep_as_sibling(const core::Bytes& key, core::Record record);
  void remove_replaced(const core::Record& record, const std::vector<core::Bytes>& siblings);
  bool was_lost(const Work& work, const core::RecordHead& head,
                const ports::ReadResult& stored) const;

  Storage& storage_;
  Clock& clock_;
  LocalWriter& writer_;
  Transaction& transaction_;
  Sweeper& sweeper_;
  std::deque<Work> sliced_;  // Batches that wait for a turn of the loop, the disk or sweeps.
  std::uint64_t siblings_made_ = 0;
};

}
