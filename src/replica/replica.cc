#include "replica/replica.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <utility>

#include "core/limits.h"
#include "replica/limits.h"

namespace starling::replica {
namespace {

// The removals of live siblings, by base key. Leaves out those that are part of a write to the base
// record, if that write has its own event. If the batch has changed a sibling before removing it,
// only the withdrawn write shows that the sibling was live.
std::map<core::BytesView, const ports::Change*> sibling_removals(const ports::ChangeList& changes,
                                                                 std::uint64_t now_ms) {
  std::map<core::BytesView, const ports::Change*> removals;
  for (const auto& change : changes.all()) {
    const bool was_live = change.before && change.before->is_live(now_ms);
    const bool is_removal = change.kind == ports::Change::Kind::removal ||
                            change.kind == ports::Change::Kind::withdrawn;
    if (change.is_write() && (was_live || !change.after.is_expired(now_ms))) {
      removals.erase(change.key);
    } else if (is_removal && was_live && core::space_of(change.key) == core::siblings) {
      removals[core::record_of_sibling(change.key)] = &change;
    }
  }
  return removals;
}

}

Replica::Replica(const Options& options, const Persisted& persisted, const ports::StoreView& store,
                 Clock& clock, Callbacks callbacks)
    : storage{options,
              persisted,
              store,
              clock,
              std::move(callbacks.emit),
              [this](core::BytesView base) { sweeper.visit(base); }},
      range_loader{storage, clock},
      writer{storage, clock, persisted},
      transaction{storage, clock, writer, sweeper},
      sweeper{storage, clock, writer, range_loader, transaction, persisted.needs_sweeps},
      merger{storage, clock, writer, transaction, sweeper},
      prefix_waits{storage, clock, writer},
      clock_{clock},
      on_written_here_{std::move(callbacks.on_written_here)},
      on_stored_{std::move(callbacks.on_stored)},
      on_changed_{std::move(callbacks.on_changed)},
      expiry_watch_{storage, clock, std::move(callbacks.on_expired)},
      expiry_counter_{storage, clock, writer, sweeper, persisted.next_end_ms},
      purger_{storage, clock, sweeper, expiry_watch_},
      local_purger_{storage, clock, sweeper},
      stub_job_{storage, clock, transaction, sweeper},
      max_ttl_job_{
          storage, clock, writer, transaction, sweeper, purger_, persisted.max_ttl_seconds},
      loader_{storage, clock},
      leaf_saver_{storage, persisted},
      sketch_filler_{storage},
      scrub_{storage, clock} {}

void Replica::begin_serving() {
  has_begun_ = true;
  if (storage.lifecycle() == Lifecycle::starting) storage.set_lifecycle(Lifecycle::serving);
}

bool Replica::begin_renewing() {
  if (storage.is_renewing()) return false;
  writer.save_delivered();
  storage.records.stored_writes().on_stopping();
  storage.set_lifecycle(Lifecycle::renewing);
  return true;
}

void Replica::begin_stopping(Outbox::Continuation done) {
  // A node that takes a new id restarts anyway.
  if (!storage.is_renewing()) {
    writer.save_delivered();
    writer.save_heard();
    storage.records.stored_writes().on_stopping();
    writer.save_time();
    storage.set_lifecycle(Lifecycle::stopping);
  }
  leaf_saver_.finish(std::move(done));
}

void Replica::begin_event() {
  writer.begin_event();
  if (!open_since_ms_) open_since_ms_ = clock_.hlc().ms();
  auto& recorder = storage.records.recorder();
  if (!recorder.is_on()) return;
  recorder.set_now(clock_.hlc(), storage.stability.horizon(), !storage.disk.is_low_on_space());
  std::uint64_t limited = 0;
  for (const auto& [space, database] : storage.max_ttl.databases()) {
    if (database.schedule.limit_at({~std::uint64_t{0}})) limited |= std::uint64_t{1} << space;
  }
  recorder.exclude(limited);
}

Requests Replica::end_turn() {
  // The store takes one batch at a time. Meanwhile the changes of further turns collect in the next
  // one. Listings wait, too: they need a store that holds exactly what the index holds.
  if (storage.outbox.is_writing()) {
    storage.update_loaded();
    return {};
  }
  storage.limit_cache();
  range_loader.end_turn();
  in_flight_since_ms_ = std::exchange(open_since_ms_, std::nullopt).value_or(clock_.hlc().ms());
  expiry_watch_.end_turn(in_flight_since_ms_);
  expiry_counter_.end_turn();
  purger_.end_turn();
  local_purger_.end_turn();
  stub_job_.end_turn();
  sweeper.set_has_backlog(expiry_counter_.has_backlog() || stub_job_.has_backlog());
  max_ttl_job_.end_turn();
  storage.update_loaded();
  loader_.end_turn();
  leaf_saver_.end_turn();
  sketch_filler_.end_turn();
  scrub_.end_turn();
  prefix_waits.end_turn();
  writer.end_turn();
  auto batch = storage.records.take_batch(batches_ + 1);
  if (!batch.is_empty()) ++batches_;
  auto requests = storage.outbox.end_turn(std::move(batch), clock_.instant());
  // A step that the outbox has just run may wait for a lease, and no event need follow this turn.
  if (writer.needs_lease()) std::ranges::move(end_turn(), std::back_inserter(requests));
  return requests;
}

void Replica::on(Written answer) {
  written_ = answer;
  settle_written();
}

// The index takes a large batch over in several turns, so that clients are served in between. Until
// then the batch counts as being written: listings and the next batch wait.
void Replica::settle_written() {
  if (!storage.records.on_written(written_->batch, limits::index_changes_per_turn)) return;
  auto answer = *std::exchange(written_, std::nullopt);
  writer.on_written();
  const auto changes = storage.records.take_written();
  on_stored_(changes.all());
  for (const auto& change : changes.all()) {
    // A withheld value needs its successor, even if that has been removed again within the batch.
    if (change.kind == ports::Change::Kind::withdrawn && change.is_ours) {
      const auto withheld = writer.unsent().take_withheld(change.after.made().hlc);
      if (withheld != core::Hlc{}) on_written_here_(change, 0, withheld);
    }
    if (!change.is_write() || change.is_stubbing) continue;
    storage.stability.on_stored(change.after.made());
    stub_job_.on_write();
    if (!change.before && core::is_ttl_record(change.key)) sweeper.on_ttl_added();
    if (core::space_of(change.key) == core::documents) {
      storage.max_ttl.on_document(change.key, change.after);
    }
    if (expiry_watch_.is_on()) {
      expiry_watch_.on_changed(core::Bytes{change.key}, change.before, change.after,
                               in_flight_since_ms_);
      on_changed_(change);
    }
    if (!change.is_ours) {
      writer.heard().on_stored(change.after.stamp);
      if (change.after.is_amended()) writer.heard().on_stored(change.after.made());
      prefix_waits.on_stored(change.key, change.after);
      continue;
    }
    const auto made = change.after.made().hlc;
    on_written_here_(change, writer.take_call_bytes(made), writer.unsent().take_withheld(made));
  }
  if (expiry_watch_.is_on()) {
    for (const auto& change : changes.all()) {
      if (change.kind == ports::Change::Kind::removal && !change.after.stamp.origin)
        expiry_watch_.on_removed(change.key, *change.before, in_flight_since_ms_);
    }
    for (const auto& [base, removal] : sibling_removals(changes, in_flight_since_ms_))
      on_changed_(*removal);
  }
  expiry_watch_.end_batch();
  storage.outbox.on_written(answer.batch, clock_.instant());
}

void Replica::on_time() {
  if (written_) settle_written();
  storage.outbox.on_time(clock_.instant());
  merger.on_time();
  sweeper.on_time();
  range_loader.on_time();
  prefix_waits.on_time();
}

std::optional<core::Instant> Replica::next_deadline() const {
  std::optional<core::Instant> first;
  if (written_) first = clock_.next_turn();
  for (const auto& one :
       {storage.outbox.next_deadline(), purger_.next_deadline(), expiry_watch_.next_deadline(),
        merger.next_deadline(), sweeper.next_deadline(), range_loader.next_deadline(),
        max_ttl_job_.next_deadline(), prefix_waits.next_deadline(),
        local_purger_.next_deadline()}) {
    core::keep_earlier(first, one);
  }
  return first;
}

// A batch counts only keys and values, but one command can change thousands of small elements.
bool Replica::is_overloaded() const {
  const auto bytes_max =
      storage.outbox.is_writing() ? limits::next_batch_bytes_max : limits::turn_bytes_max;
  return storage.index.is_low_on_memory() || storage.outbox.is_stalled(clock_.instant()) ||
         storage.outbox.is_congested(clock_.instant()) ||
         storage.records.batch_bytes() >= bytes_max || sweeper.is_busy() || sweeper.is_in_debt() ||
         storage.max_ttl.is_missing_history() ||
         storage.records.changed_elements() >= core::limits::call_records_max / 8;
}

}
