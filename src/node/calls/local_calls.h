#pragma once
// Runs application calls and scans. Every body runs in run_body(). After a cache miss, the attempt
// is discarded and retried once the records are in memory. Writes also wait while the disk is
// behind. A call that cannot run is refused, and an oversized call may run in parts (split_call.h).
//
//   run ──▶ run_body ──▶ answer
//              └─cannot run now─▶ admit ─▶ run_when_readable ─▶ execute ─▶ run_body ─▶ answer
//                                   ▲             ▲                │           │
//                                   └─────────────┴───── park ◀────┴───────────┘
//
// A function that takes an active WaitingCall must park or remove it. See waiting_calls.h.

#include <cstdint>
#include <deque>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "crdt/key_metadata.h"
#include "node/api/event.h"
#include "node/calls/call_access.h"
#include "node/calls/waiting_calls.h"
#include "node/context/shared.h"

namespace starling::node {

class LocalCalls {
 public:
  LocalCalls(Shared& shared, SyncReplication& sync_replication, const Persisted& persisted)
      : shared_{shared},
        sync_replication_{sync_replication},
        split_call_{storage_, clock_, persisted},
        access_{replica_, clock_, split_call_, sync_replication, pop_grace_} {}

  // See Node::run.
  std::optional<Ran> run(LocalCall& call);
  void resume_split_call(PartBodyMaker make_body) { split_call_.resume(make_body); }
  void on_scan(LocalScan scan);
  void on_conflicts(LocalConflicts call);
  // One check of the store runs at a time. Others are refused.
  void on_verify(LocalVerify call);
  void on_cancel(ClientId client);
  // Aborts the transactions that watch a key with concurrent writes.
  void on_rules_changed() { access_.on_rules_changed(); }
  // Runs paused calls if the disk has caught up, and lets answers leave when their writes are safe.
  void end_turn();
  // Lets the next calls read large values. They wait for another turn, because the values that a
  // turn has read are in memory until its answers leave.
  void on_time();
  std::optional<core::Instant> next_deadline() const;
  // The calls that have yet to run, except those that replica::PendingReads counts.
  std::size_t waiting() const { return calls_.size() - calls_.count(WaitReason::records); }
  bool has_split_call() const { return !split_call_.is_idle(); }
  // Number of the turn that ended last, as in Ran::turn.
  std::uint64_t last_turn() const { return turn_ - 1; }

  // For tests: aborts if a call waits in the wrong queue, holds memory that it should have
  // released, or is missing from a count.
  void check_invariants() const;

 private:
  // A scan, and what it has found beside the strings of its range.
  struct Scan {
    LocalScan call;
    core::Range range;
    std::vector<ScannedKey> found{};  // These replace what the base records say.
    std::uint64_t cursor_of_end = 0;  // Of `range`, if it ends where a leaf of elements begins.
  };
  enum class Outcome : std::uint8_t {
    has_run,
    cache_miss,
    postponed,
    no_space,
    locked_out,
    split,
    too_large
  };

  void begin_scan(LocalScan scan);
  Scan next_part(LocalScan call) const;
  void list_metadata(Scan scan);
  void list_siblings(Scan scan);
  void list_bases(Scan scan);
  Scanned result_of(Scan scan, ports::Listing bases) const;
  // For a mirrored key of a satellite that is too far ahead: the time of the members.
  std::optional<std::uint64_t> members_time_for(core::BytesView key) const;
  // Each adds `key` if its record or metadata is live, or if only a lead has ended it.
  void add_string(core::Bytes key, const core::RecordHead& head,
                  std::vector<ScannedKey>& found) const;
  void add_collection(core::BytesView key, const crdt::KeyMetadata& entry,
                      std::vector<ScannedKey>& found) const;
  // The call must hold the range loader's reservation, so only one call has listings at a time.
  void begin_listing(WaitingCall& call, KeyQuery query);
  // Runs the call again when its last listing is long enough.
  void list_keys(WaitingCall& call);

  Outcome run_immediately(LocalCall& call, Ran& ran);
  // Schedules AnswersDue for a call that has run in this turn. Returns the number for Ran::turn.
  std::uint64_t notify_when_due(const LocalCall& call, const Answer& answer);
  core::Hlc commit(const LocalCall& call, const AttemptTerms& terms);
  bool hold_keys(const LocalCall& call);
  // Requires that the transaction has begun, and ends it. If the attempt does not count, `misses`
  // says why.
  Outcome run_body(LocalCall& call, const AttemptTerms& terms, Answer& answer,
                   replica::CacheMisses* misses);
  // `being_cleared`: see replica::Transaction.
  void answer_write(ReplyTo reply_to, Ack ack, Answer answer,
                    std::vector<core::Bytes> being_cleared);
  bool must_be_throttled(const LocalCall& call) const;
  void admit(WaitingCall& call);
  // Refuses the call instead if too many calls wait for this reason.
  void park_or_refuse(WaitingCall& call, WaitReason reason);
  void wait_for_memory(WaitingCall& call, std::size_t bytes);
  void supply(WaitingCall& call, replica::CacheMisses misses);
  void prepare(WaitingCall& call);
  // `value_bytes`: size of the large values that the call may read now. Zero: only heads and small
  // values are read, which shows how much the call needs.
  void run_when_readable(WaitingCall& call, std::size_t value_bytes = 0);
  // `siblings`: the siblings that have been read in addition to the keys of the call.
  void execute(WaitingCall& call, const std::vector<core::Bytes>& siblings,
               std::size_t value_bytes);
  // Whether the body can run on the records read so far. The call stays active only if it can.
  bool check_records(WaitingCall& call, const std::vector<core::Bytes>& siblings,
                     std::size_t value_bytes);
  void run_admitted(WaitingCall& call, const AttemptTerms& terms);
  void send_answer(const WaitingCall& call, Answer answer);
  // Calls read their values in arrival order, because many concurrent reads could exhaust memory.
  void read_values(WaitingCall& call, std::size_t bytes);
  bool may_read(const LocalCall& call, std::size_t bytes) const;
  // Returns the keys at which siblings of `keys` may be stored (core/siblings.h).
  std::vector<core::Bytes> siblings_of(std::span<const core::Bytes> keys) const;
  // Why a call must be refused now; none: it may run or pause.
  std::optional<Refusal> refusal_now(const LocalCall& call);
  // The disk is full, and only `pop_grace_` lets this call add data.
  bool needs_grace(const LocalCall& call) const;
  std::size_t paused() const { return calls_.count(WaitReason::store_backlog); }
  bool must_pause(const LocalCall& call) const;
  void refuse(WaitingCall& call, Refusal why);

  // Each of these serves one queue.
  void prefetch_more();
  void resume_paused();
  void resume_throttled();
  void resume_reads();
  bool is_turn_used_up() const { return turn_time_ > shared_.options.call_time_per_turn; }
  bool can_give_turn() const;
  bool can_unlock() const;

  Shared& shared_;
  replica::Replica& replica_ = shared_.replica;
  replica::Storage& storage_ = shared_.replica.storage;
  replica::Clock& clock_ = shared_.clock;
  Outgoing& out_ = shared_.out;
  SyncReplication& sync_replication_;
  SplitCall split_call_;
  PopGrace pop_grace_{storage_.disk, clock_};
  CallAccess access_;
  WaitingCalls calls_;
  core::Duration turn_time_{};          // Taken by waiting calls since the last on_time().
  std::size_t scans_ = 0;               // Scans of records or conflicts that wait for the store.
  std::size_t scans_running_ = 0;       // Scans of records only.
  std::deque<LocalScan> scans_paused_;  // Their results would take too much memory together.
  std::optional<ClientId> verifying_;
  std::size_t value_bytes_ = 0;  // The size of values being read, or read in this turn.
  std::size_t values_used_ = 0;  // The part of value_bytes_ whose calls have run.
  std::uint64_t turn_ = 1;
  bool has_run_ = false;          // A call of this turn waits for AnswersDue.
  bool has_run_durable_ = false;  // Such a call has asked for Ack::durable.
};

}
