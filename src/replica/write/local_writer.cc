#include "replica/write/local_writer.h"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <utility>

#include "core/assert.h"
#include "core/guards.h"
#include "core/limits.h"
#include "core/little_endian.h"
#include "crdt/element.h"
#include "crdt/ttl_keys.h"
#include "merkle/hash.h"
#include "replica/limits.h"
#include "replica/state/disk_admission.h"
#include "stability/rules.h"

namespace starling::replica {
namespace {

// The memory of a lost context.
std::size_t cost_of(const std::pair<const core::Bytes, core::Context>& lost) {
  return sizeof lost + lost.first.size() + lost.second.size() * sizeof(core::Stamp);
}

// Applying a rescued share skips the increments that it says all members have received.
void forget_heard(const core::ElementKey& key, core::Record& record) {
  auto share = crdt::share_in(key, record);
  if (!share) return;
  share->heard = share->sent = {};
  crdt::set_share(key, record, *share);
}

}

LocalWriter::LocalWriter(Storage& storage, Clock& clock, const Persisted& persisted)
    : storage_{storage},
      clock_{clock},
      former_id_{persisted.former_origin},
      former_deliveries_{Deliveries::decode(persisted.delivered)},
      runs_{storage.options.id, storage.options.run_seed, persisted.clock_lease,
            persisted.run_gaps},
      heard_{storage.options.id, storage.stability, persisted.heard, persisted.clock_lease},
      former_last_write_{persisted.last_write},
      durable_below_{persisted.clock_lease},
      was_handed_over_at_start_{persisted.handed_over_to != core::NodeId{}},
      handed_over_to_{persisted.handed_over_to} {}

std::optional<Refusal> LocalWriter::refusal(const Change& change) const {
  return refusal_of(change, {.lifecycle = storage_.lifecycle(),
                             .is_disk_full = storage_.disk.is_full(),
                             .is_out_of_space = storage_.disk.is_out_of_space(),
                             .are_rules_broken = is_refused_by_rules_,
                             .departure = departure_});
}

std::uint64_t LocalWriter::amount_of(Refusal why) const {
  if (why == Refusal::disk_full) return storage_.disk.used_percent();
  return 0;
}

std::optional<core::Stamp> LocalWriter::issue_above(core::Hlc floor) {
  const auto hlc = clock_.issue_above(floor);
  if (!hlc) return std::nullopt;
  // A delete below these would count as known to all members, and be purged before it is sent.
  STARLING_ASSERT(*hlc > stability_.horizon());
  STARLING_ASSERT(*hlc > stability_.completeness());
  STARLING_ASSERT(*hlc > stability_.acknowledged());
  runs_.on_issued(*hlc);
  return core::Stamp{*hlc, storage_.options.id};
}

void LocalWriter::store_own(RecordTable::Pin pin, core::Record&& record, bool is_write) {
  const auto& key = pin.key();
  ++storage_.counters.local_writes;
  last_stamp_ = record.head.made().hlc;
  if (!oldest_in_batch_) oldest_in_batch_ = last_stamp_;
  if (core::space_of(key) != core::documents) {
    last_client_stamp_ = last_stamp_;
    set_handed_over_to({});
  }
  // An amendment keeps its value, but that of a share changes.
  if (!record.head.tombstone && (is_write || core::is_element(key))) {
    record.head.value_hash = merkle::value_hash(record.value);
  }
  const auto sibling_keys =
      is_write && !core::is_element(key) ? records_.siblings().of(key) : std::vector<core::Bytes>{};
  // TTL records never conflict, but has_unsent_ttl() must know which changes they have replaced.
  if (is_write || (!record.head.is_amended() && core::is_ttl_record(key))) {
    seen_.clear();
    const auto see = [&](const ports::ReadResult& stored) {
      if (stored.presence == ports::Presence::found) seen_.push_back(&stored.record);
    };
    see(pin.stored());
    for (const auto& sibling_key : sibling_keys) see(records_.pinned(sibling_key));
    record.context = context_of(pin, seen_, record.context);
  }
  for (const auto& sibling_key : sibling_keys)
    records_.remove_pinned(sibling_key, record.head.stamp);
  if (stability_.member_count() > 1) note_unsent(pin, record);
  records_.write_local(pin, std::move(record));
}

void LocalWriter::note_unsent(const RecordTable::Pin& pin, const core::Record& record) {
  const auto& before = pin.stored().record.head;
  unsent_.on_write(last_stamp_, core::footprint(pin.key(), record.value.size()));
  if (before.stamp.origin == storage_.options.id) unsent_.on_replaced(before.stamp.hlc);
  // If the previous value got its TTL from a separate command, this one probably will, too.
  if (before.kind != core::ChangeKind::ttl_change || before.expiry_ms == 0) return;
  if (!record.head.is_amended() && crdt::holds_number(pin.key(), record))
    unsent_.expect_ttl(last_stamp_);
}

bool LocalWriter::can_withhold(const core::RecordHead& value, std::size_t call_bytes) const {
  // Each amendment delays the value's message, so only the first one may do that.
  if (value.is_amended()) return false;
  if (!has_written(value.stamp) || !unsent_.is_unsent(value.stamp.hlc)) return false;
  if (stability_.member_count() <= 1) return true;  // There are no rumours.
  return unsent_.can_group(value.stamp.hlc, clock_.hlc(), call_bytes);
}

core::Bytes LocalWriter::increment(core::BytesView share, core::Kind kind, crdt::Amount amount,
                                   core::Hlc at) {
  has_incremented_ = true;
  crdt::Increment increment{kind, amount, at, runs_.current(), crdt::Tally::runs_kept};
  if (stability_.member_count() <= 1) return crdt::incremented(share, increment, std::nullopt);
  if (!stability_.has_covered_one_after(increment.run.began))
    increment.runs_kept = crdt::Tally::runs_kept_offline;
  const auto is_heard = [this](core::Hlc write) { return is_delivered(write); };
  return crdt::incremented(share, increment, is_heard);
}

bool LocalWriter::is_unsent(core::BytesView key, const core::RecordHead& head) const {
  const auto& made = head.made();
  const auto& history = stability_.membership_history();
  // The members have counted these increments. Applying them would count them twice.
  if (core::is_share(key) && former_deliveries_.contains(made) &&
      former_deliveries_.has_witness(made, history))
    return false;
  // This node has amended an old value since it returned. The members refuse that without the
  // value.
  if (made.origin == storage_.options.id && made.hlc > stability_.horizon()) return true;
  const bool is_covered = history.covers(made.origin, made.hlc);
  if (!is_covered && history.was_received(made)) return false;
  return stability::is_unsent(made, is_covered, {stability_.acknowledged(), former_id_});
}

// The members may have let this record expire because they missed a change of its TTL. A PERSIST
// is a tombstone, and the TTL of an absent host is merged, so neither reaches the list. The data
// carries the mark instead. Repair pins the TTL records before it calls set_aside().
bool LocalWriter::has_unsent_ttl(const core::Bytes& key, const core::Record& record) const {
  // After an interrupted transfer, a running TTL is merged even if it is not unseen.
  const auto was_missed = [this](const core::Stamp& change) {
    return stability_.is_of_absent_or_left(change) &&
           !stability_.membership_history().was_received(change);
  };
  return std::ranges::any_of(crdt::ttl_keys_of(key, record), [&](const core::Bytes& ttl_key) {
    if (!records_.is_pinned(ttl_key)) return false;
    const auto& found = records_.pinned(ttl_key);
    if (found.presence != ports::Presence::found) return false;
    // This host or a member may have renewed the TTL since, which brings back no data.
    if (std::ranges::any_of(found.record.context, was_missed)) return true;
    const auto& ttl = found.record.head;
    if (ttl.kind == core::ChangeKind::creation) return false;
    return ttl.tombstone ? is_unsent(key, {.stamp = ttl.stamp}) : was_missed(ttl.stamp);
  });
}

void LocalWriter::set_aside(const core::Bytes& key, const core::RecordHead& head,
                            core::Hlc horizon) {
  const bool is_same = horizon == stability_.horizon() && !stability_.is_current();
  if (!core::meets(core::Guard::session_horizon, is_same)) return;
  if (storage_.is_renewing()) return;  // It could not save a lower bound any more.
  const auto& stored = records_.pinned(key);
  if (stored.presence != ports::Presence::found || stored.record.head != head) return;
  // Without its value the record cannot go to the rescue list; a later session asks again.
  if (stored.bytes_left_out > 0) return;
  if (!stability::is_set_aside(stability_.horizon(), head.stamp.hlc)) return;
  const bool is_unsent_write = is_unsent(key, head);
  const bool is_ttl_unsent = has_unsent_ttl(key, stored.record);
  // The members ask for such a reset if they hold its share, so this one has nothing left to take.
  const bool has_no_effect = head.is_reset() && stability_.is_of_absent_or_left(head.made());
  const bool is_marked = (is_unsent_write || is_ttl_unsent) && !has_no_effect;
  const auto mark = is_marked ? ports::Mark::unsent : ports::Mark::none;
  // The members have probably deleted an unmarked record, so it is not worth a copy on a disk that
  // is low on space. But the versions of a share are applied together, and another may be unsent.
  const bool is_discarded =
      mark == ports::Mark::none && storage_.disk.is_low_on_space() && !core::is_share(key);
  // The copy takes space until the next compaction. It may use the reserve, as a delete does,
  // because the node could not catch up otherwise.
  const auto bytes = stored.record.value.size();
  // An outdated TTL record must go in any case, or the sweep would remove unsent elements.
  const bool counts_key = is_discarded && !core::is_ttl_record(key);
  const PeerChange change{.bytes = counts_key ? key.size() : bytes, .is_delete = true};
  if (admit(storage_.disk_usage(), change) == Admission::refuse) return;
  auto record = stored.record;
  if (!records_.remove(key, head, stored.value_bytes())) return;
  if (storage_.stability.on_stored(head.made()))
    records_.write_meta(ports::Meta::purge_progress, stability_.least_progress().encode());
  storage_.note_dropped(key);
  if (core::space_of(key) != core::documents) records_.recorder().begin_again();
  if (core::space_of(key) == core::documents) {
    storage_.outbox.after_written([this] { storage_.max_ttl.set_stale(true); });
  }
  // The increments that the members had received are then missing, too.
  if (is_ttl_unsent && core::is_share(key)) forget_heard(core::split_element(key), record);
  // An unseen change is set aside only if the members have deleted or changed what it applies to.
  // It is not missing then, and must not make STARLING AWAIT fail for all later writes of its host.
  const bool leaves_gap = is_unsent_write && !stability_.is_unseen(head.made());
  if (leaves_gap && core::space_of(key) != core::documents) {
    for (const auto& stamp : {head.stamp, head.made()}) {
      if (heard_.on_rescued(stamp)) save_heard();
    }
  }
  const core::Bytes base{core::key_for_users(key)};
  const bool is_sibling = core::space_of(key) == core::siblings;
  if (!is_sibling) storage_.request_recount(base);
  if (is_discarded) {
    ++discarded_;
    return;
  }
  if (!is_sibling) return records_.rescue({key, std::move(record), mark});
  // A sibling has lost to a newer write. While that exists, only the journal can restore it.
  if (mark == ports::Mark::unsent)
    records_.journal({base, record, {head, {}, true}, clock_.hlc(), bytes});
  records_.rescue({base, std::move(record), ports::Mark::none});
}

void LocalWriter::save_heard() {
  if (storage_.is_renewing()) return;
  auto bounds = heard_.take_unsaved();
  if (!bounds) return;
  records_.write_meta(ports::Meta::heard, *std::move(bounds));
  const std::chrono::milliseconds pause{limits::heard_save_pause_ms * heard_.writer_count()};
  save_heard_at_ = clock_.instant() + pause;
}

void LocalWriter::maintain_heard() {
  const auto now = clock_.instant();
  if (storage_.is_loaded() && !std::exchange(knows_stored_writers_, true)) {
    for (const auto& [origin, hlc] : storage_.origins.all()) heard_.on_stored({hlc, origin});
    records_.stored_writes().on_loaded(storage_.origins.all());
  }
  if (now >= save_heard_at_ && storage_.lifecycle() != Lifecycle::stopping) save_heard();
  if (now < drop_dots_at_) return;
  drop_dots_at_ = now + std::chrono::seconds{2};
  heard_.drop_dots();
}

// A member that restarts forgets the acknowledgements of the others, and keeps only the horizon. It
// would report a conflict with any later write that a context omits.
bool LocalWriter::is_known_to_all(const core::Stamp& write) const {
  if (write.hlc > stability_.horizon()) return false;
  const auto held_ms = stability_.held_by_all(storage_.options.id, write.origin).ms();
  return write.hlc <= core::Hlc::from_ms(held_ms - std::min(held_ms, limits::context_margin_ms)) &&
         stability_.membership_history().covers(write.origin, write.hlc);
}

void LocalWriter::add_dots(core::Context& context, core::BytesView key,
                           std::span<const core::Record* const> seen) const {
  if (core::is_element(key)) return;
  std::vector<core::Stamp> dots;
  if (heard_.has_dots()) dots = heard_.dots_of(merkle::value_hash(key));
  for (const auto* before : seen) {
    std::ranges::copy(core::dots_of(before->context), std::back_inserter(dots));
  }
  for (const auto& dot : dots) {
    if (dot.origin != storage_.options.id && !is_known_to_all(dot)) core::add_dot(context, dot);
  }
}

core::Context LocalWriter::context_of(const RecordTable::Pin& pin,
                                      std::span<const core::Record* const> seen,
                                      const core::Context& beside) {
  auto context = take_lost_context(pin.key());
  if (storage_.conflict_rules().rule_for(pin.key()) != nullptr) {
    const auto held = stability_.is_current() ? stability_.horizon() : core::Hlc{};
    context = core::context_under_rule(seen, held, storage_.options.id);
    // Members do not trust our mark for writes from before we joined, so the context names these.
    for (const auto* before : seen) {
      const auto& stamp = before->head.stamp;
      if (stamp.origin && stamp.origin != storage_.options.id && stamp.hlc <= stability_.since() &&
          context.size() < core::limits::ruled_context_entries_max) {
        core::add_to(context, stamp);
      }
    }
    return context;
  }
  const bool has_others = std::ranges::any_of(seen, [this](const core::Record* before) {
    return before->head.stamp.origin != storage_.options.id || !before->context.empty();
  });
  if (!has_others && beside.empty()) return context;
  for (const auto& stamp : beside) core::add_to(context, stamp);
  for (const auto* before : seen) context = core::join(*before, std::move(context));
  core::shorten(context, storage_.options.id,
                [this](const auto& one) { return is_known_to_all(one); });
  add_dots(context, pin.key(), seen);
  return context;
}

void LocalWriter::keep_context(const core::Bytes& key, const core::Record& ours) {
  if (core::is_ttl_record(key)) return;  // It causes no conflict.
  if (ours.context.empty() && ours.head.stamp.origin == storage_.options.id) return;
  auto context = core::join(ours, take_lost_context(key));
  core::shorten(context, storage_.options.id, [](const core::Stamp&) { return false; });
  lost_context_bytes_ += cost_of(*lost_contexts_.emplace(key, std::move(context)).first);
  while (lost_context_bytes_ > limits::lost_contexts_bytes_max) {
    // Evicts any entry but the new one.
    const auto other = lost_contexts_.upper_bound(key);
    const auto victim = other == lost_contexts_.end() ? lost_contexts_.begin() : other;
    lost_context_bytes_ -= cost_of(*victim);
    lost_contexts_.erase(victim);
  }
}

void LocalWriter::keep_context_of_removed(const core::Bytes& key, const core::Record& removed) {
  const auto& stamp = removed.head.stamp;
  if (stamp.origin && !core::is_share(key) && !is_known_to_all(stamp)) keep_context(key, removed);
}

core::Context LocalWriter::take_lost_context(const core::Bytes& key) {
  const auto lost = lost_contexts_.find(key);
  if (lost == lost_contexts_.end()) return {};
  lost_context_bytes_ -= cost_of(*lost);
  auto context = std::move(lost->second);
  lost_contexts_.erase(lost);
  return context;
}

void LocalWriter::save_delivered() {
  const auto id = storage_.options.id;
  auto saved = former_deliveries_;
  if (saved.writer != id) {
    // Those of the former id serve until its records have been judged and applied.
    const bool are_needed =
        saved.writer && (records_.rescued().unsent > 0 || !stability_.is_current());
    if (are_needed || records_.metadata_filter().entries() == 0) return;
    saved = {id};
  }
  if (has_incremented_ && delivered_ > clock_.first_timestamp()) {
    saved = {id, clock_.first_timestamp(), delivered_};
  }
  if (saved.from <= stability_.acknowledged())
    saved = {id, {}, std::max(saved.to, stability_.acknowledged())};
  saved.set_witnesses(stability_.membership_history());
  records_.write_meta(ports::Meta::delivered, saved.encode());
}

bool LocalWriter::is_delivered(core::Hlc write) const {
  return write <= stability_.acknowledged() ||
         former_deliveries_.contains({write, storage_.options.id}) ||
         (clock_.first_timestamp() <= write && write <= delivered_);
}

std::size_t LocalWriter::take_call_bytes(core::Hlc made) {
  std::size_t bytes = 0;
  for (; !calls_.empty() && calls_.front().first <= made; calls_.pop_front()) {
    bytes = calls_.front().second;
  }
  return bytes;
}

void LocalWriter::end_turn() {
  maintain_heard();
  if (oldest_in_batch_) note_when_durable({last_stamp_.value + 1});
  if (is_lease_due() || records_.does_batch_need_sync() || needs_lease()) renew_lease();
  must_save_time_ = false;
  save_last_write();
  oldest_in_flight_ = std::exchange(oldest_in_batch_, std::nullopt);
}

void LocalWriter::set_handed_over_to(core::NodeId receiver) {
  if (std::exchange(handed_over_to_, receiver) == receiver) return;
  records_.write_meta(ports::Meta::handed_over, core::little_endian(receiver.value));
}

// The first write of a burst clears the saved stamp, in its own batch. The new stamp goes with a
// batch of a later cut that is synced anyway. So there are at most two entries for each cut.
void LocalWriter::save_last_write() {
  if (last_stamp_ == core::Hlc{} || last_stamp_ == saved_last_write_) return;
  const bool has_paused =
      records_.does_batch_need_sync() && core::cut_of(last_stamp_) < core::cut_of(clock_.hlc());
  const auto next =
      has_paused || storage_.lifecycle() == Lifecycle::stopping ? last_stamp_ : core::Hlc{};
  if (std::exchange(saved_last_write_, next) != next)
    records_.write_meta(ports::Meta::last_write, core::little_endian(next.value));
}

core::Hlc LocalWriter::last_stamp_before_start() const {
  const auto start = clock_.first_timestamp();
  return former_last_write_ == core::Hlc{} ? start : std::min(former_last_write_, start);
}

// The periods are measured on the monotonic clock, because node time may run slowly.
bool LocalWriter::is_lease_due() {
  const auto now = clock_.instant();
  if (!lease_due_at_)
    lease_due_at_ = now + std::chrono::milliseconds{limits::idle_lease_interval_ms};
  if (now >= *lease_due_at_) return true;
  constexpr std::chrono::milliseconds pause{limits::expiry_lease_pause_ms};
  return last_expiry_ > clock_.lease() && (!lease_renewed_at_ || now >= *lease_renewed_at_ + pause);
}

// The lease is in the same batch as the changes that need it, so none survives power loss without
// it.
void LocalWriter::renew_lease() {
  if (!clock_.renew_lease()) return;
  constexpr auto interval_ms = limits::idle_lease_interval_ms;
  const auto lease = clock_.lease();
  lease_renewed_at_ = clock_.instant();
  lease_due_at_ =
      clock_.instant() + std::chrono::milliseconds{interval_ms - clock_.hlc().ms() % interval_ms};
  records_.write_meta(ports::Meta::clock_lease, core::little_endian(lease.value));
  records_.write_meta(ports::Meta::clock, clock_.saved().encode());
  if (auto gaps = runs_.take_unsaved())
    records_.write_meta(ports::Meta::run_gaps, *std::move(gaps));
  storage_.outbox.after_next_sync([this, floor = clock_.floor()] { durable_lease_ = floor; });
}

void LocalWriter::request_lease(core::Hlc up_to) {
  lease_requested_ = std::max(lease_requested_, std::min(up_to, clock_.hlc()));
  clock_.commit_to(lease_requested_);
}

bool LocalWriter::is_leased(core::Cut cut) const {
  return core::end_of(cut) <= std::max(clock_.floor(), lease_requested_);
}

void LocalWriter::on_expired(core::Hlc expiry) { last_expiry_ = std::max(last_expiry_, expiry); }

void LocalWriter::after_leased(core::Cut cut, Outbox::Continuation step) {
  if (core::end_of(cut) <= durable_lease_) return step();
  request_lease(core::end_of(cut));
  storage_.outbox.after_synced(std::move(step));
}

void LocalWriter::note_when_durable(core::Hlc bound) {
  if (!core::holds(core::Guard::durable_first)) durable_below_ = bound;
  storage_.outbox.after_next_sync([this, bound] {
    durable_below_ = std::max(durable_below_, bound);
    unsent_.on_durable(bound, clock_.instant());
  });
}

bool LocalWriter::has_stored_up_to(core::Hlc bound) const {
  const auto oldest = oldest_in_flight_ ? oldest_in_flight_ : oldest_in_batch_;
  return !oldest || *oldest > bound;
}

bool LocalWriter::may_send(const core::Record& record) const {
  const auto& made = record.head.made();
  return made.origin != storage_.options.id || made.hlc < durable_below_;
}

void LocalWriter::on_sent_to_peer(const core::Record& record) {
  const auto& stamp = record.head.stamp;
  // The stamp of a corrupt record may lie beyond the last write.
  if (stamp.origin == storage_.options.id) unsent_.on_sent(std::min(stamp.hlc, last_stamp_));
}

bool LocalWriter::has_written(const core::Stamp& stamp) const {
  const auto& first = clock_.first_stamp();
  return stamp.origin == storage_.options.id && first && stamp.hlc >= *first;
}

}
