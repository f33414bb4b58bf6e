#include "replica/replica.h"

#include <algorithm>
#include <iterator>
#include <limits>
#include <memory>
#include <utility>

#include "core/assert.h"
#include "core/guards.h"
#include "core/limits.h"
#include "core/little_endian.h"
#include "merkle/hash.h"
#include "replica/limits.h"
#include "stability/rules.h"

namespace starling::replica {

Replica::Replica(const Options& options_, const Persisted& persisted, const ports::StoreView& store,
                 Callbacks callbacks)
    : options{options_},
      index{merkle::DigestKey{options.cluster_secret},
            options.cut_sums_bytes_max,
            {.cells = options.sketch_cells}},
      records{store, index, persisted, options.recent_records_bytes},
      outbox{std::move(callbacks.emit), options.sync_delay},
      stability{options.id, persisted.horizon, persisted.completeness,
                options.horizon_step_seconds},
      disk{options.disk},
      transaction{*this},
      range_loader{*this},
      sweeper{*this, persisted.needs_sweeps},
      max_ttl_job{*this, persisted.max_ttl_seconds},
      clock_{{options.clock_ahead_ms_max, limits::clock_lease_ms}, persisted.clock_lease},
      on_written_here_{std::move(callbacks.on_written_here)},
      on_changed_{std::move(callbacks.on_changed)},
      pending_reads_{records},
      shared_since_{persisted.shared_since},
      durable_below_{persisted.clock_lease},
      merger_{*this},
      purger_{*this},
      expiry_watch_{*this, std::move(callbacks.on_expired)},
      loader_{*this},
      leaf_saver_{*this, persisted},
      sketch_filler_{*this},
      scrub_{*this} {
  records.count_rescued(persisted.rescued_records);
  stability.recall_acknowledged(persisted.acknowledged);
}

void Replica::set_now(core::Now now) {
  now_ = now;
  common_ = common_clock_.read(now);
  clock_.read(common_);
  if (!open_since_ms_) open_since_ms_ = expiry_now().ms();
  if (!started_at_) started_at_ = hlc();
}

void Replica::move_common_clock(std::int64_t by_ms) {
  common_clock_.go_on_from({common_.ms + by_ms}, now_);
  set_now(now_);
}

bool Replica::observe(core::Hlc theirs) {
  if (!clock_.observe(common_, theirs)) return false;
  common_clock_.keep_up_with({static_cast<std::int64_t>(theirs.ms())}, now_);
  return true;
}

void Replica::begin_serving() {
  has_begun_ = true;
  if (lifecycle_ == Lifecycle::starting) lifecycle_ = Lifecycle::serving;
}

bool Replica::begin_renewing() {
  return std::exchange(lifecycle_, Lifecycle::renewing) != Lifecycle::renewing;
}

void Replica::begin_stopping(Outbox::Continuation done) {
  // A node that takes a new id restarts anyway.
  if (!is_renewing()) lifecycle_ = Lifecycle::stopping;
  leaf_saver_.finish(std::move(done));
}

Requests Replica::end_turn() {
  // The store takes one batch at a time. Meanwhile the changes of further turns collect in the next
  // one. Listings wait, too: they need a store that holds exactly what the index holds.
  if (outbox.is_writing()) {
    loader_.update();
    return {};
  }
  limit_cache();
  range_loader.end_turn();
  in_flight_since_ms_ = std::exchange(open_since_ms_, std::nullopt).value_or(expiry_now().ms());
  expiry_watch_.end_turn(in_flight_since_ms_);
  purger_.end_turn();
  max_ttl_job.end_turn();
  loader_.update();
  loader_.end_turn();
  leaf_saver_.end_turn();
  sketch_filler_.end_turn();
  scrub_.end_turn();
  if (written_here_) {
    renew_lease();
    note_when_durable({written_here_->value + 1});
    written_here_.reset();
  } else if (records.batch_bytes() > 0 && clock_.has_outgrown_lease()) {
    renew_lease();
  }
  auto batch = records.take_batch(batches_ + 1);
  if (!batch.is_empty()) ++batches_;
  oldest_in_flight_ = std::exchange(oldest_in_batch_, std::nullopt);
  return outbox.end_turn(std::move(batch), now_.instant);
}

// The record cache gives up memory for two reasons: a large tree, and large calls of clients.
void Replica::limit_cache() {
  const auto bytes = options.recent_records_bytes;
  // The tree counts one and a half times, because evicted records leave gaps that it cannot use.
  const auto tree_bytes = index.tree_bytes() / 2 * 3;
  const auto for_tree = tree_bytes - std::min(tree_bytes, bytes / 3);

  if (now_.instant > large_call_at_ + limits::large_call_remembered) large_call_bytes_ = 0;
  // A request or reply is in memory about three times while its call runs. The changes of a call
  // are there twice: here and in the store.
  const auto wanted = std::max(3 * clients_bytes_, 2 * large_call_bytes_);
  // The log of cuts gives first: it drops old cuts, and has room that it does not use.
  const auto cuts_max = options.cut_sums_bytes_max;
  index.lend(std::min(wanted, cuts_max / 2));
  const auto from_cuts = cuts_max - std::min(cuts_max, index.settling_bytes());
  const auto for_calls = std::min(wanted - std::min(wanted, from_cuts), bytes / 5 * 4);
  records.limit_cache(bytes - std::min(bytes, for_tree + for_calls));
}

void Replica::on_clients_hold(std::size_t bytes) {
  clients_bytes_ = bytes;
  limit_cache();
}

void Replica::on_large_call(std::size_t bytes) {
  if (bytes < large_call_bytes_ / 2) return;
  large_call_bytes_ = std::max(large_call_bytes_, bytes);
  large_call_at_ = now_.instant;
  limit_cache();
}

void Replica::prefetch(core::BytesView base, types::Type type, core::BytesView name) {
  const bool is_counter = type == types::Type::string;
  auto element = types::element_key(base, types::kind_of(type), is_counter ? "" : name);
  if (is_counter) element = core::encode_share(element, options.id, 0);
  records.prefetch(base, element);
}

// The lease is a bound above all stamps of the turn. It is written in the same batch as the records
// that need it.
void Replica::renew_lease() {
  const auto bound = clock_.lease_to_persist(common_);
  if (!bound) return;
  records.write_meta(ports::Meta::clock_lease, core::little_endian(bound->value));
}

void Replica::on(Written answer) {
  written_ = std::move(answer);
  settle_written();
}

// The index takes a large batch over in several turns, so that clients are served in between. Until
// then the batch counts as being written: listings and the next batch wait.
void Replica::settle_written() {
  if (!records.on_written(written_->batch, limits::index_changes_per_turn)) return;
  auto answer = *std::exchange(written_, std::nullopt);
  oldest_in_flight_.reset();
  for (auto& change : answer.records) {
    stability.on_stored(change.after.head.made());
    if (core::space_of(change.key) == core::documents) {
      max_ttl_job.on_document(change.key, change.after.head);
    }
    if (expiry_watch_.is_on()) {
      expiry_watch_.on_changed(change.key, change.before, change.after.head, in_flight_since_ms_);
      on_changed_(change);
    }
    if (change.is_ours) on_written_here_({std::move(change.key), std::move(change.after)});
  }
  outbox.on_written(answer.batch, now_.instant);
}

void Replica::on_time() {
  if (written_) settle_written();
  outbox.on_time(now_.instant);
  merger_.on_time();
  sweeper.on_time();
  range_loader.on_time();
  if (open_since_ms_) expiry_watch_.on_time(*open_since_ms_);
}

std::optional<core::Instant> Replica::next_deadline() const {
  std::optional<core::Instant> first;
  if (written_) first = next_turn();
  for (const auto& one :
       {outbox.next_deadline(), purger_.next_deadline(), expiry_watch_.next_deadline(),
        merger_.next_deadline(), sweeper.next_deadline(), range_loader.next_deadline(),
        max_ttl_job.next_deadline()}) {
    core::take_earlier(first, one);
  }
  return first;
}

void Replica::list(const core::Range& range, ports::ListOptions list_options, OnListed done) {
  auto on_listed = [this, done = std::move(done)](ports::Listing listing) mutable {
    for (const auto& key : listing.corrupt) {
      // look_again() may answer after the caller has run. The caller must not combine the old
      // key metadata and orders with rows that lack this element.
      if (core::is_element(key) && !records.is_missing(key))
        request_recount(core::key_for_users(key));
      look_again(key);
    }
    // A key that counts as missing must not be listed as present, or no peer would send its copy.
    std::erase_if(listing.records, [&](const ports::Listed& listed) {
      if (!records.is_missing(listed.key)) return false;
      listing.corrupt.push_back(listed.key);
      return true;
    });
    done(std::move(listing));
  };
  outbox.before_batch(ListRange{range, list_options, std::move(on_listed)});
}

void Replica::list_heads(const core::Range& range, std::size_t records_max, OnHeads done) {
  constexpr auto unbounded = std::numeric_limits<std::size_t>::max();
  list(range, {ports::Want::heads, records_max, unbounded},
       [this, done = std::move(done)](ports::Listing listing) mutable {
         // The index may still hold such a record, and would split its leaf wrongly without it.
         for (const auto& key : listing.corrupt) {
           if (!records.is_missing(key)) index.recount(key);
         }
         std::vector<merkle::KeyHead> heads;
         heads.reserve(listing.records.size());
         for (auto& listed : listing.records) {
           heads.push_back({std::move(listed.key), listed.record.head});
         }
         done(listing.covered.end, std::move(heads));
       });
}

void Replica::list_purgeable(const core::PurgePoint& after, core::Hlc up_to,
                             std::size_t entries_max, OnPurgeable done) {
  STARLING_ASSERT(may_list_purgeable());
  is_listing_purgeable_ = true;
  records.begin_watch();
  outbox.before_batch(
      ListPurgeable{after, up_to, entries_max,
                    [this, done = std::move(done)](ports::PurgeListing listing) mutable {
                      is_listing_purgeable_ = false;
                      done(std::move(listing));
                    }});
}

void Replica::when_readable(std::vector<core::Bytes> keys, ports::Want want, std::size_t bytes,
                            PendingReads::Operation done) {
  fetch(pending_reads_.admit(std::move(keys), want, bytes, std::move(done)), want);
}

void Replica::when_supplied(std::vector<core::Bytes> keys, std::vector<RangeWanted> ranges,
                            std::shared_ptr<HeldRuns> held, PendingReads::Operation done) {
  auto run = [this, keys, done = std::move(done)]() mutable {
    for (const auto& key : keys) {
      const auto& stored = records.pinned(key);
      if (stored.presence == ports::Presence::corrupt) note_corrupt(key, stored.record.head);
    }
    done();
  };
  range_loader.load(std::move(ranges), std::move(held),
                    [this, keys = std::move(keys), run = std::move(run)]() mutable {
                      const auto bytes = keys.size() * core::limits::read_key_bytes;
                      when_readable(std::move(keys), ports::Want::values, bytes, std::move(run));
                    });
}

void Replica::fetch(std::vector<core::Bytes> keys, ports::Want want) {
  if (keys.empty()) return;
  counters.misses += keys.size();
  outbox.at_once(FetchRecords{std::move(keys), want, [this](FetchRecords::Found found) {
                                std::vector<core::Bytes> to_fetch;
                                for (auto& [key, result] : found) {
                                  std::ranges::move(
                                      pending_reads_.on_fetched(key, std::move(result)),
                                      std::back_inserter(to_fetch));
                                }
                                fetch(std::move(to_fetch), ports::Want::values);
                              }});
}

void Replica::read(std::vector<core::Bytes> keys, decltype(FetchRecords::done) done) {
  outbox.at_once(FetchRecords{std::move(keys), ports::Want::values,
                              [this, done = std::move(done)](FetchRecords::Found found) mutable {
                                for (auto& [key, result] : found) {
                                  if (result.presence == ports::Presence::corrupt) look_again(key);
                                  if (records.is_missing(key)) result = {};
                                }
                                done(std::move(found));
                              }});
}

std::optional<Refusal> Replica::refusal(const Change& change) const {
  return refusal_of(change, {.lifecycle = lifecycle_,
                             .is_clock_behind = clock_.must_refuse_writes(common_),
                             .is_clock_off = clock_off_by_ms_.has_value(),
                             .is_disk_full = disk.is_full(),
                             .is_out_of_room = disk.is_out_of_room(),
                             .are_rules_broken = is_refused_by_rules_});
}

core::Hlc Replica::newest_acceptable() const {
  return core::Hlc::from_ms(core::hlc_of(common_).ms() + options.clock_ahead_ms_max);
}

std::uint64_t Replica::amount_of(Refusal why) const {
  if (why == Refusal::clock_behind) return clock_.ahead_ms(common_);
  if (why == Refusal::clock_off) return clock_off_by_ms_.value_or(0);
  if (why == Refusal::disk_full) return disk.used_percent();
  return 0;
}

// A batch counts only keys and values, but one command can change thousands of small elements.
bool Replica::must_pause() const {
  const auto bytes_max =
      outbox.is_writing() ? limits::next_batch_bytes_max : limits::turn_bytes_max;
  return is_clock_unjudged_ || index.is_tight() || outbox.is_stalled(now_.instant) ||
         outbox.is_congested(now_.instant) || records.batch_bytes() >= bytes_max ||
         is_disk_used_up() || sweeper.is_busy() ||
         records.changed_elements() >= core::limits::call_records_max / 8;
}

bool Replica::is_disk_used_up(std::uint64_t times) const {
  return (records.bytes_written() - bytes_before_allowance_) / times > disk.allowance();
}

bool Replica::has_room_for(const core::RecordHead& change, std::size_t bytes) const {
  const auto all =
      records.bytes_written() - bytes_before_allowance_ + records.batch_bytes() + bytes;
  if (disk.has_room_for_peers(all)) return true;
  return change.tombstone && (bytes == 0 || all <= disk.free_bytes());
}

bool Replica::on(const DiskMeasured& measured) {
  const bool has_changed = disk.on_measured(measured);
  const bool was_freed = std::exchange(times_freed_, measured.times_freed) != measured.times_freed;
  if (has_changed || was_freed || !disk.is_full()) {
    bytes_before_allowance_ = records.bytes_written();
  }
  const auto step = disk.is_tight() ? std::min(options.horizon_step_seconds,
                                               limits::horizon_step_seconds_if_tight)
                                    : options.horizon_step_seconds;
  stability.set_step(step);
  return has_changed;
}

bool Replica::can_be_overwritten(const core::RecordHead& stored) const {
  return !clock_.is_too_far_ahead(common_, stored.made().hlc);
}

core::Hlc Replica::context_bound(core::NodeId origin) const {
  const auto held_ms = stability.held_by_all(options.id, origin).ms();
  return core::Hlc::from_ms(held_ms - std::min(held_ms, limits::context_margin_ms));
}

bool Replica::has_written(const core::Stamp& stamp) const {
  if (stamp.origin == options.id) return first_stamp_ && stamp.hlc >= *first_stamp_;
  const auto since = shared_since_.hlc;
  return since != core::Hlc{} && stamp.origin == shared_since_.origin && stamp.hlc >= since;
}

std::optional<core::Stamp> Replica::issue_above(core::Hlc floor) {
  const auto hlc = clock_.issue(common_, floor);
  if (!hlc) return std::nullopt;
  if (!first_stamp_) first_stamp_ = hlc;
  return core::Stamp{*hlc, options.id};
}

void Replica::store_own(RecordTable::Pin pin, core::Record&& record, bool is_write) {
  const auto& key = pin.key();
  ++counters.local_writes;
  written_here_ = last_stamp_ = record.head.made().hlc;
  if (!oldest_in_batch_) oldest_in_batch_ = written_here_;
  // An amendment keeps its value, but that of a share changes.
  if (!record.head.tombstone && (is_write || core::is_element(key))) {
    record.head.value_hash = merkle::value_hash(record.value);
  }
  const bool may_replace = is_write || core::is_reserved(record.head.stamp.origin);
  const auto places = may_replace && !core::is_element(key) ? records.siblings().of(key)
                                                            : std::vector<core::Bytes>{};
  if (is_write) {
    seen_.clear();
    const auto see = [&](const ports::ReadResult& stored) {
      if (stored.presence == ports::Presence::found) seen_.push_back(&stored.record);
    };
    see(pin.stored());
    for (const auto& place : places) see(records.pinned(place));
    record.context = context_of(pin, seen_, record.context);
  }
  for (const auto& place : places) {
    const bool is_replaced =
        is_write || (records.is_pinned(place) &&
                     core::replaces(record, records.pinned(place).record.head.stamp));
    if (is_replaced) records.remove_pinned(place);
  }
  records.write_local(pin, std::move(record));
}

std::uint64_t Replica::series() {
  is_confirmed_ |= core::end_of(stability.acknowledgement()) >= *started_at_;
  return is_confirmed_ ? 0 : started_at_->value;
}

void Replica::request_recount(core::BytesView base, bool may_lack_entry) {
  if (!may_lack_entry && !records.metadata_filter().may_have(base)) return;
  const auto key = core::metadata_key(base);
  when_readable({key}, ports::Want::values, key.size(), [this, key, may_lack_entry] {
    const auto pin = records.pin_of(key);
    if (!may_lack_entry && pin.stored().presence == ports::Presence::absent) return;
    // An empty entry knows nothing.
    records.write_derived(pin, {ports::Presence::found, {}});
    sweeper.visit(core::base_of_derived(key));
  });
}

core::BySpace Replica::keys() const {
  auto keys = records.live_records();
  std::ranges::transform(keys, records.metadata_filter().keys(), keys.begin(), std::plus{});
  return keys;
}

void Replica::on_rumours_missed(core::NodeId peer) { heard_.insert_or_assign(peer, Heard{hlc()}); }

void Replica::on_rumours_taken(core::NodeId peer, core::Hlc newest) {
  auto& heard = heard_.try_emplace(peer, Heard{hlc()}).first->second;
  heard.newest = std::max(heard.newest, newest);
}

core::Hlc Replica::heard_up_to(core::NodeId origin) const {
  const auto frontier = stability.frontier_of(origin);
  if (!frontier || origin == options.id) return {~std::uint64_t{0}};
  const auto held = std::max(core::end_of(*frontier), stability.completeness());
  const auto heard = heard_.find(origin);
  if (heard == heard_.end() || held < heard->second.gap_at) return held;
  return std::max(held, heard->second.newest);
}

core::Context Replica::context_of(const RecordTable::Pin& pin,
                                  std::span<const core::Record* const> seen,
                                  const core::Context& beside) {
  auto context = merger_.take_lost_context(pin.key());
  if (conflict_rules_->rule_for(pin.key()) != nullptr) {
    const auto held = stability.is_current() ? stability.horizon() : core::Hlc{};
    return core::context_under_rule(seen, held, options.id);
  }
  const bool has_others = std::ranges::any_of(seen, [this](const core::Record* before) {
    return before->head.stamp.origin != options.id || !before->context.empty();
  });
  if (!has_others && beside.empty()) return context;
  for (const auto& stamp : beside) core::add_to(context, stamp);
  for (const auto* before : seen) context = core::join(*before, std::move(context));
  const auto& members = stability.membership_history();
  core::shorten(context, options.id, [&](const core::Stamp& one) {
    return one.hlc <= context_bound(one.origin) && members.covers(one.origin, one.hlc);
  });
  // It stands for no write: see types/other_horizon.h.
  const auto ended = std::ranges::find(beside, core::origin_of_expiry, &core::Stamp::origin);
  if (ended != beside.end() && context.size() < core::limits::context_entries_max) {
    core::add_to(context, *ended);
  }
  return context;
}

// The key got its TTL on a node that was behind, so the base record is as old as what that node
// held then. Now a current member has shown that there is no delete which that base record had not
// seen.
void Replica::keep_ttl(const core::Bytes& key, core::RecordHead base) {
  base.stamp = types::stamp_without_floor(stability.horizon());
  base.amended = *issue_above(base.amended.hlc);
  store_own(records.pin_of(key), {base}, false);
}

void Replica::drop_or_rescue(const core::Bytes& key, const core::RecordHead& head,
                             core::Hlc horizon) {
  const bool is_same = horizon == stability.horizon() && !stability.is_current();
  if (!core::meets(core::Guard::session_horizon, is_same)) return;
  const auto& stored = records.pinned(key);
  if (stored.presence != ports::Presence::found || stored.record.head != head) return;
  // Without its value the record cannot go to the rescue list; a later session asks again.
  if (stored.bytes_left_out > 0) return;
  // A share holds the increments up to its amendment. Some base records have nothing but their TTL.
  const bool is_ttl = core::is_reserved(head.stamp.origin) && head.expiry_ms != 0;
  const auto& written = core::is_share(key) || is_ttl ? head.made() : head.stamp;
  const auto covers = [this](const core::Stamp& stamp) {
    return stability.membership_history().covers(stamp.origin, stamp.hlc);
  };
  const bool is_covered = covers(head.stamp) && covers(written);
  // The fence is that of the session. With another one the record would neither move nor leave.
  const auto fence =
      stability::fence_for(stability.horizon(), stability.since(), covers(head.stamp));
  const bool is_unheard =
      stability::is_unheard(written, shared_since_.origin, stability.acknowledged());
  const auto fate = stability::fate_of(fence, head.stamp.hlc, is_covered && !is_unheard);
  if (fate == stability::Fate::stays) return;
  const bool is_new_ttl = head.stamp.origin == core::origin_without_floor &&
                          head.stamp.hlc <= horizon && head.made().hlc > horizon;
  if (is_new_ttl && !refusal({.needs_room = false}) && can_be_overwritten(head)) {
    return keep_ttl(key, head);
  }
  auto record = stored.record;
  if (!records.remove(key, head)) return;
  if (core::space_of(key) == core::documents) max_ttl_job.on_document_removed();
  if (core::space_of(key) != core::siblings) request_recount(core::key_for_users(key));
  if (fate != stability::Fate::rescued) return;
  // The rescue list has one record for each key, so a sibling goes into the journal.
  if (core::space_of(key) == core::siblings) {
    const auto bytes = record.value.size();
    records.journal({core::Bytes{core::key_for_users(key)},
                     std::move(record),
                     {head, {}, true},
                     expiry_now(),
                     bytes});
    return;
  }
  ++counters.rescued;
  records.rescue(key, std::move(record));
}

bool Replica::has_stored_up_to(core::Hlc bound) const {
  const auto oldest = oldest_in_flight_ ? oldest_in_flight_ : oldest_in_batch_;
  return !oldest || *oldest > bound;
}

bool Replica::may_send(const core::Record& record) const {
  const auto& made = record.head.made();
  return made.origin != options.id || made.hlc < durable_below_;
}

void Replica::note_when_durable(core::Hlc bound) {
  if (!core::holds(core::Guard::durable_first)) durable_below_ = bound;
  outbox.after_next_sync([this, bound] { durable_below_ = std::max(durable_below_, bound); });
}

void Replica::look_again(const core::Bytes& key) {
  records.forget(key);  // The cache may hold a copy from before the bytes went bad.
  when_readable({key}, ports::Want::values, key.size(), [this, key] {
    const auto& stored = records.pinned(key);
    if (stored.presence == ports::Presence::corrupt) note_corrupt(key, stored.record.head);
  });
}

void Replica::note_corrupt(const core::Bytes& key, const core::RecordHead& head) {
  if (core::is_derived(key)) {
    if (records.on_corrupt(key, {})) request_recount(core::base_of_derived(key));
    return;
  }
  if (!records.on_corrupt(key, head)) return;
  if (core::is_encoded_key(key)) request_recount(core::key_for_users(key));
  ++counters.corrupt_records;
  has_lost_ = true;
  const auto user_key = core::decode_key(key);
  notice(core::Severity::alarm, "corrupt",
         "the stored bytes of key " + (user_key ? *user_key : key) +
             " fail their check; the key counts as missing until a peer sends its copy");
}

void Replica::notice(core::Severity severity, std::string topic, std::string text) {
  outbox.after_written(
      [this, told = core::Notice{severity, std::move(topic), std::move(text)}]() mutable {
        outbox.at_once(std::move(told));
      });
}

}
