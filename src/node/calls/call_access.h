#pragma once
// Implements RecordAccess for a running body. It presents keys as clients see them, on top of the
// replica's transaction. A string may be assembled from siblings (core/siblings.h) and shares
// (crdt/).

#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "node/api/local_api.h"
#include "node/calls/pop_grace.h"
#include "node/calls/split_call.h"
#include "node/calls/waiting_calls.h"
#include "node/sync_replication/sync_replication.h"
#include "replica/replica.h"

namespace starling::node {

// A call that uses more bytes of cached values waits until the answers of other calls are sent.
inline constexpr std::size_t unasked_bytes_max = 64 * 1024;

// The circumstances of one attempt. The default is a call that runs immediately.
struct AttemptTerms {
  const WaitingCall* waiting = nullptr;
  // Limits the values that add_key() keeps in memory, and an answer without a reservation.
  std::size_t bytes_free = unasked_bytes_max;
  const Refused* timed_out = nullptr;  // Its wait for a second host is over: it may only read.
};

class CallAccess final : public RecordAccess {
 public:
  CallAccess(replica::Replica& replica, const replica::Clock& clock, const SplitCall& split_call,
             SyncReplication& sync_replication, PopGrace& pop_grace)
      : replica_{replica},
        clock_{clock},
        storage_{replica.storage},
        transaction_{replica.transaction},
        split_call_{split_call},
        sync_replication_{sync_replication},
        pop_grace_{pop_grace} {}

  // Prepares the next attempt at `call`. Its transaction must have begun.
  void begin(const LocalCall& call, const AttemptTerms& terms);
  bool keeps_answer() const { return keeps_answer_; }
  // The time that bodies have reported since the last call.
  core::Duration take_time() { return std::exchange(time_, {}); }
  bool is_dropped() const { return is_dropped_; }
  bool is_postponed() const { return is_postponed_; }
  // The call must wait for the end of the split call.
  bool is_locked_out() const { return is_locked_out_; }
  // The last attempt has asked for the number of keys, which is not known yet.
  bool needs_key_count() const { return needs_key_count_; }
  bool has_plan() const { return plan_.has_value(); }
  SplitPlan take_plan() { return *std::exchange(plan_, std::nullopt); }
  // The listing that the last attempt needed but did not have.
  std::optional<KeyQuery> take_unlisted() { return std::exchange(unlisted_, std::nullopt); }

  void on_rules_changed() { ++rule_changes_; }

  // For satellites. It needs no running attempt.
  bool is_mirrored(core::BytesView key) const;

  bool add_key(core::BytesView key) override;
  bool has_cache_misses() const override { return transaction_.has_cache_misses(); }
  bool runs_once() const override;
  void postpone() override { is_postponed_ = true; }
  void split(core::FunctionRef<SplitPlan()> make_plan) override;

  KeyState describe(core::BytesView key) override;
  bool is_plain(core::BytesView key) const override {
    return !storage_.records.metadata_filter().may_have(key) && !transaction_.has_collection(key);
  }
  replica::KeyWatch watch(core::BytesView key) override;
  core::Stamp last_change(core::BytesView key) override;
  bool amend(core::BytesView key, std::uint64_t expiry_ms) override;
  bool erase(core::BytesView key) override;

  const core::Record* get(core::BytesView key) override;
  core::Bytes take_value(core::BytesView key) override;
  core::Bytes take_spare_buffer() override { return transaction_.take_spare_buffer(); }
  void put(core::BytesView key, core::Bytes value, std::uint64_t expiry_ms) override;

  Collection& collection(core::BytesView key) override {
    check_lock(key);
    auto& whole = transaction_.collection(key);
    if (members_ms_) check_lead(whole);
    return whole;
  }

  std::optional<KeyPage> list_keys(const KeyQuery& query) override;

  std::optional<Refused> refusal(bool needs_space) const override;
  bool reserve_space_for_job() override { return pop_grace_.admit_pop(); }
  bool has_rescued_pops() const override { return storage_.records.rescued().pops > 0; }
  void drop() override { is_dropped_ = true; }
  std::size_t bytes_to_write() const override { return transaction_.bytes_to_write(); }
  std::uint64_t rows_used() const override { return transaction_.rows_used(); }
  bool spend(std::uint64_t work) override { return transaction_.spend(work); }
  void note_time(core::Duration taken) override { time_ += taken; }
  void keep_answer() override { keeps_answer_ = true; }
  std::uint64_t live_records(core::Space database) const override;
  std::uint64_t now_ms() const override { return transaction_.now_ms(); }
  stability::NodeTime node_time() const override { return transaction_.node_time(); }

 private:
  bool is_part() const { return terms_.waiting != nullptr && terms_.waiting->is_part; }
  void check_lock(core::BytesView key) {
    if (!split_call_.locks(key) || is_part()) return;
    is_locked_out_ = true;
    transaction_.note_miss(key);
  }
  // These two require `members_ms_`. They refuse the call if it reads a mirrored key of which the
  // members may still serve something that has expired here. An application would believe a nil.
  void check_lead(core::BytesView key, const core::RecordHead& head);
  void check_lead(const Collection& whole);
  const core::Record* base_of(core::BytesView key, ports::Want want);
  // The string without its shares.
  const core::Record* string_of(core::BytesView key, ports::Want want);
  // The base record and its siblings; nothing for a key without siblings.
  std::vector<const core::Record*> concurrent_writes(core::BytesView key, ports::Want want);
  void amend_string(core::BytesView key, std::uint64_t expiry_ms);
  void replace(core::BytesView key, core::Record&& base);

  replica::Replica& replica_;
  const replica::Clock& clock_;
  replica::Storage& storage_;
  replica::Transaction& transaction_;
  const SplitCall& split_call_;
  SyncReplication& sync_replication_;
  PopGrace& pop_grace_;
  const LocalCall* call_ = nullptr;
  AttemptTerms terms_;
  std::optional<std::uint64_t> members_ms_;  // On a satellite: Clock::members_time_if_apart().
  core::Duration time_{};
  std::uint64_t rule_changes_ = 0;
  bool keeps_answer_ = false;
  bool is_dropped_ = false;
  bool is_postponed_ = false;
  bool is_locked_out_ = false;
  mutable bool needs_key_count_ = false;
  std::optional<SplitPlan> plan_;
  std::optional<KeyQuery> unlisted_;
  mutable std::optional<bool> runs_once_;
  std::vector<core::Bytes> added_;  // Keys with values that the call has not named.
  std::size_t added_bytes_ = 0;
  std::optional<core::Record> made_;  // The string that was put together last.
};

}
