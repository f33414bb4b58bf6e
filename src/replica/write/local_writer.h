#pragma once
// Stores this node's writes and tracks them until they are durable. Attaches a context to each
// write (a version vector; see core/context.h), which records what this node had seen.
//
//   store_own ─▶ open batch ──end_turn──▶ in flight ──on_written──▶ stored ──sync──▶ may_send

#include <algorithm>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "core/context.h"
#include "replica/state/clock.h"
#include "replica/state/deliveries.h"
#include "replica/state/heard_writes.h"
#include "replica/state/refusal.h"
#include "replica/state/storage.h"
#include "replica/write/runs.h"
#include "replica/write/unsent_values.h"

namespace starling::replica {

class LocalWriter {
 public:
  // `storage` and `clock` must outlive this object.
  LocalWriter(Storage& storage, Clock& clock, const Persisted& persisted);

  // ---- writing ----------------------------------------------------------------------------------
  // Why such a change is refused now; none if it is accepted.
  std::optional<Refusal> refusal(const Change& change = {}) const;
  void refuse_by_rules(bool refuses) { is_refused_by_rules_ = refuses; }
  // The node hands over its data, or has done so. It refuses every change for this reason.
  void set_departure(std::optional<Refusal> why) { departure_ = why; }
  std::optional<Refusal> departure() const { return departure_; }
  // The number in the error text of a refusal: see node::Refused.
  std::uint64_t amount_of(Refusal why) const;
  // Returns a new stamp of this node; none if `floor` is in the future.
  std::optional<core::Stamp> issue_above(core::Hlc floor);
  // Stores a record whose newest stamp this node just issued. If `is_write` is set, the record is
  // not an amendment and replaces all siblings, which must be pinned.
  void store_own(RecordTable::Pin pin, core::Record&& record, bool is_write);
  // Returns this node's encoded share after an increment in the current run, at the timestamp `at`.
  // An empty `share` begins a new one.
  core::Bytes increment(core::BytesView share, core::Kind kind, crdt::Amount amount, core::Hlc at);
  // Call before each event, so that a node resumed from a snapshot starts a new run first.
  void begin_event() {
    if (!runs_.is_interrupted_at(clock_.present())) return;
    runs_.begin(clock_.hlc());
    unsent_.on_sent(last_stamp_);  // The original of a snapshot may have sent them.
  }
  const Runs& runs() const { return runs_; }
  // This node is behind, and a current member lacks this record. Moves the record to the rescue
  // list, or discards it if it is unmarked and the disk is low on space. Does nothing if the record
  // has changed, `horizon` is no longer in force, or the disk has no space now; a later session
  // asks again. Requires that the key is pinned.
  void set_aside(const core::Bytes& key, const core::RecordHead& head, core::Hlc horizon);
  // How many records set_aside() has discarded since the last call.
  std::uint64_t take_discarded() { return std::exchange(discarded_, 0); }

  // ---- what this node has seen ------------------------------------------------------------------
  HeardWrites& heard() { return heard_; }
  // heard() knows the newest stamp of each writer in the store. False until the index has loaded.
  bool knows_stored_writers() const { return knows_stored_writers_; }
  // Saves the bounds with this turn's batch, if they have changed.
  void save_heard();
  // A record of a peer replaces `ours`. The next own write of the key inherits the context of
  // `ours`. Such contexts are dropped at a restart, and when there are too many; then some
  // overwrites count as conflicts.
  void keep_context(const core::Bytes& key, const core::Record& ours);
  // Likewise for an element that is removed for the delete of its key. That delete may reach a peer
  // after the next write of the element.
  void keep_context_of_removed(const core::Bytes& key, const core::Record& removed);

  // ---- what the members have got ----------------------------------------------------------------
  // This member has taken over all data. The mark is stored, and a client's next write clears it.
  // Documents do not count, because a node writes some by itself.
  void set_handed_over_to(core::NodeId receiver);
  core::NodeId handed_over_to() const { return handed_over_to_; }  // Zero: no member.
  bool was_handed_over_at_start() const { return was_handed_over_at_start_; }
  // All other members hold the writes of this process up to here.
  void on_delivered(core::Hlc up_to) { delivered_ = std::max(delivered_, up_to); }
  // Persists the delivery state at shutdown.
  void save_delivered();
  // Whether all members received the local write with this timestamp.
  bool is_delivered(core::Hlc write) const;
  const Deliveries& former_deliveries() const { return former_deliveries_; }

  // ---- what no peer has seen --------------------------------------------------------------------
  UnsentValues& unsent() { return unsent_; }
  // Whether peers can be kept from ever seeing this value without the change that a call of
  // `call_bytes` is about to make.
  bool can_withhold(const core::RecordHead& value, std::size_t call_bytes) const;

  // ---- the way to the disk ----------------------------------------------------------------------
  // A call has written several records, which take `bytes` as rumours, beginning at `first`.
  void note_call(core::Hlc first, std::size_t bytes) { calls_.emplace_back(first, bytes); }
  // Returns the size given to note_call() if `made` identifies that call's first record, and 0
  // otherwise. Call it for each stored record, in order.
  std::size_t take_call_bytes(core::Hlc made);
  // Makes the open batch extend the clock lease to this timestamp, unless it reaches that far.
  void request_lease(core::Hlc up_to);
  // Makes the open batch save the time, without any promise: the node may still rewind.
  void save_time() { must_save_time_ = true; }
  bool needs_lease() const { return must_save_time_ || lease_requested_ > clock_.floor(); }
  // Whether after_leased() needs no further renewal for this cut.
  bool is_leased(core::Cut cut) const;
  // A record has expired at this timestamp. The lease will soon cover it, so that an old date
  // cannot revive the record.
  void on_expired(core::Hlc expiry);
  // Runs `step`, immediately if possible, once a durable lease covers this past cut. From then on
  // the node never stamps a write within the cut, even if it restarts with an old date.
  void after_leased(core::Cut cut, Outbox::Continuation step);
  // The open batch is about to close. Adds the clock lease to it, if that must be renewed.
  void end_turn();
  // The store has taken the batch that was in flight.
  void on_written() { oldest_in_flight_.reset(); }
  // Whether the store has all records that this node has stamped up to `bound`.
  bool has_stored_up_to(core::Hlc bound) const;
  // All records that this node has stamped below this timestamp are durable.
  core::Hlc durable_below() const { return durable_below_; }
  // Whether the record may be sent to a peer. A record that this node wrote must be durable first.
  bool may_send(const core::Record& record) const;
  // A peer may get this record from a repair or a delta, so it can no longer be withheld.
  void on_sent_to_peer(const core::Record& record);
  // The newest stamp of a record that this process has written; zero if there is none.
  core::Hlc last_stamp() const { return last_stamp_; }
  // The same without documents.
  core::Hlc last_client_stamp() const { return last_client_stamp_; }
  // No earlier process has written after this timestamp. It is exactly their last write, unless a
  // crash followed that write within about a second.
  core::Hlc last_stamp_before_start() const;
  // Whether this process has issued the stamp.
  bool has_written(const core::Stamp& stamp) const;

 private:
  bool is_unsent(core::BytesView key, const core::RecordHead& head) const;
  // `beside`: further writes that the record replaces.
  core::Context context_of(const RecordTable::Pin& pin, std::span<const core::Record* const> seen,
                           const core::Context& beside);
  // All members have held this write for a while, so the contexts of own writes leave it out.
  bool is_known_to_all(const core::Stamp& write) const;
  void add_dots(core::Context& context, core::BytesView key,
                std::span<const core::Record* const> seen) const;
  core::Context take_lost_context(const core::Bytes& key);
  bool has_unsent_ttl(const core::Bytes& key, const core::Record& record) const;
  void note_unsent(const RecordTable::Pin& pin, const core::Record& record);
  bool is_lease_due();
  void renew_lease();
  void save_last_write();
  void maintain_heard();
  void note_when_durable(core::Hlc bound);

  Storage& storage_;
  Clock& clock_;
  RecordTable& records_ = storage_.records;
  const stability::Stability& stability_ = storage_.stability;
  const core::NodeId former_id_;
  const Deliveries former_deliveries_;
  Runs runs_;
  UnsentValues unsent_;
  core::Hlc delivered_;
  bool has_incremented_ = false;
  bool is_refused_by_rules_ = false;
  std::uint64_t discarded_ = 0;

  std::vector<const core::Record*> seen_;  // A buffer of store_own(), kept to save allocations.
  HeardWrites heard_;
  core::Instant save_heard_at_{};
  core::Instant drop_dots_at_{};
  bool knows_stored_writers_ = false;
  std::map<core::Bytes, core::Context> lost_contexts_;  // See keep_context().
  std::size_t lost_context_bytes_ = 0;

  std::deque<std::pair<core::Hlc, std::size_t>> calls_;  // Until their batch is written.
  core::Hlc last_stamp_;
  core::Hlc last_client_stamp_;
  const core::Hlc former_last_write_;  // Meta::last_write at the start, and now.
  core::Hlc saved_last_write_ = former_last_write_;
  core::Hlc durable_below_;
  core::Hlc lease_requested_;
  bool must_save_time_ = false;
  core::Hlc durable_lease_;
  std::optional<core::Instant> lease_due_at_;  // None before the first turn.
  std::optional<core::Instant> lease_renewed_at_;
  core::Hlc last_expiry_;
  // The oldest stamp of this node in the open batch, and in the batch that is being written.
  std::optional<core::Hlc> oldest_in_batch_;
  std::optional<core::Hlc> oldest_in_flight_;

  std::optional<Refusal> departure_;
  const bool was_handed_over_at_start_;
  core::NodeId handed_over_to_;
};

}
