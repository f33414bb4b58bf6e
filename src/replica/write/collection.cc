#include "replica/write/collection.h"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <limits>
#include <utility>
#include <vector>

#include "core/guards.h"
#include "core/limits.h"
#include "core/little_endian.h"
#include "crdt/list_position.h"
#include "replica/limits.h"
#include "replica/write/stream.h"
#include "replica/write/sweeper.h"
#include "replica/write/transaction.h"
#include "stability/replacement.h"

namespace starling::replica {

using core::Direction;
using core::Kind;
using crdt::Reading;
using crdt::Row;
using crdt::Type;

ScoreRange ScoreRange::all() {
  constexpr auto infinity = std::numeric_limits<double>::infinity();
  return {{-infinity}, {infinity, std::nullopt, true}};
}

Collection::Collection(Storage& storage, Clock& clock, LocalWriter& writer,
                       Transaction& transaction, core::BytesView base, Buffers& spare)
    : storage_{storage},
      clock_{clock},
      writer_{writer},
      transaction_{transaction},
      key_{std::move(spare.key)},
      metadata_key_{std::move(spare.metadata_key)},
      now_ms_{transaction.now_ms()} {
  core::assign_concatenation(key_, base);
  core::metadata_key(key_, metadata_key_);
  entry_.counts.generations.swap(spare.generations);
  entry_.writers.swap(spare.writers);
  const auto* stored = transaction.read(key_, ports::Want::heads);
  if (stored != nullptr && stored->presence == ports::Presence::found) base_ = stored->record.head;
  if (storage.records.metadata_filter().may_have(key_)) {
    stored = transaction.read(metadata_key_, ports::Want::values);
    is_stored_ = stored != nullptr && stored->presence != ports::Presence::absent;
  }
  if (is_stored_) {
    crdt::KeyMetadata::decode(stored->record.value, entry_);
    was_key_ = entry_.is_key();
  }
  // The filter has false positives. The stored flag serves until the rules are loaded.
  const auto& siblings = storage.records.siblings();
  entry_.may_have_siblings =
      !siblings.is_empty() &&
      (entry_.may_have_siblings || storage.conflict_rules().rule_for(key_) != nullptr) &&
      !siblings.of(key_).empty();
  // It may be unknown which epochs of the indexes are stored.
  const bool needs_new_epoch = entry_.sweep.needs_recount();
  if (needs_new_epoch) entry_.indexes.epoch = std::max(entry_.indexes.epoch, clock.hlc().value);
  follow_base();
  if (needs_new_epoch && entry_.stream.ids_epoch != 0) {
    transaction.note_unused(
        crdt::begin_of_index(key_, entry_.indexes.epoch, crdt::StreamIndex::writers));
  }
  needs_name_index_ = !entry_.indexes.has_names && entry_.is_cluttered();
  if (entry_.counts.expiring > 0) {
    field_weight_ = entry_.counts.weight / std::max(entry_.counts.expiring, entry_.elements());
  }
  if (entry_.sweep.blocks_calls() && !transaction.has_cache_misses())
    transaction.wait_for_count(key_);
}

void Collection::hand_over(Buffers& spare) {
  spare.key = std::move(key_);
  spare.metadata_key = std::move(metadata_key_);
  entry_.counts.generations.clear();
  entry_.counts.generations.swap(spare.generations);
  entry_.writers.clear();
  entry_.writers.swap(spare.writers);
}

void Collection::follow_base() { entry_.follow(base_, now_ms_, horizon()); }

void Collection::flush() {
  is_changed_ &= is_stored_ || entry_.has_elements || entry_.has_shares || entry_.has_ttl_records;
  if (!is_changed_) return;
  if (!entry_.sweep.is_counting() && !entry_.may_hide_writes())
    entry_.sweep.journaled_for = crdt::Type::none;
  if (std::exchange(has_lost_last_expiry_, false)) {
    const auto begin = begin_of_index(Kind::field);
    const auto end = crdt::index_key(begin, std::exchange(entry_.counts.last_expiry_ms, 0) + 1);
    const auto note_last = [&](const Row& row) {
      entry_.counts.last_expiry_ms = crdt::split_index_entry(begin, row).rank;
      return false;
    };
    if (entry_.counts.expiring > 0)
      transaction_.each({begin, end}, Direction::backwards, 0, note_last);
  }
  transaction_.set_derived(metadata_key_,
                           is_dropped_ ? std::nullopt : std::optional{entry_.encode()},
                           is_stored_ ? Transaction::Known::nothing : Transaction::Known::absent);
}

// ---- reading ------------------------------------------------------------------------------------

core::Bytes Collection::begin_of_index(Kind kind) const {
  return crdt::begin_of_index(key_, entry_.indexes.epoch, kind);
}

core::Range Collection::expired_fields() const {
  auto begin = begin_of_index(Kind::field);
  auto end = crdt::index_key(begin, now_ms_ + 1);
  return {std::move(begin), std::move(end)};
}

// The fields that are counted, although they have expired.
std::uint64_t Collection::count_expired() {
  if (entry_.counts.expiring == 0 || now_ms_ < entry_.counts.first_expiry_ms) return 0;
  return entry_.counts.last_expiry_ms <= now_ms_ ? entry_.counts.expiring
                                                 : transaction_.count(expired_fields());
}

bool Collection::has_many_expired() {
  return count_expired() * field_weight_ >= crdt::dead_weight_free;
}

// Such a key is absent, but DBSIZE counts it until a sweep has reaped its fields.
bool Collection::has_only_expired() const {
  const auto& counts = entry_.counts;
  return counts.expiring > 0 && counts.expiring == entry_.elements() &&
         counts.last_expiry_ms <= now_ms_;
}

std::uint64_t Collection::size_of(Type type) {
  if (type == Type::stream) return entry_.stream.shown;
  const auto counted = entry_.of(type).count;
  const auto expired = type == Type::hash ? count_expired() : 0;
  if (expired * field_weight_ >= crdt::dead_weight_free) transaction_.sweeper_.visit(key_);
  return counted - std::min(counted, expired);
}

KeyState Collection::state() {
  const auto fields = size_of(Type::hash);
  auto type = entry_.winning_type(fields > 0);
  if (type == Type::none && base_ && base_->is_live(now_ms_)) type = Type::string;
  if (type == Type::none) return {};
  const auto size = type == Type::string ? 0 : type == Type::hash ? fields : size_of(type);
  const auto longest = longest_generation(type);
  return {type, longest ? longest->end_ms : 0, size};
}

std::uint64_t Collection::version() {
  const auto [type, expiry_ms, size] = state();
  if (type == Type::none) return 0;
  return entry_.changes + entry_.of(type).newest.hlc.value + (size << 32) + 1;
}

std::optional<Collection::Arrival> Collection::arrival() {
  const auto type = state().type;
  if (type <= Type::string || type == Type::stream) return std::nullopt;
  const auto newest = entry_.of(type).newest;
  const auto frontier = storage_.stability.frontier_of(newest.origin);
  if (!frontier || newest.origin == storage_.options.id) return std::nullopt;
  const auto held = std::max(core::end_of(*frontier), storage_.stability.completeness());
  if (newest.hlc <= held || (base_ && newest <= base_->made())) return std::nullopt;
  const auto age_of = [this](core::Hlc then) {
    return std::chrono::milliseconds{now_ms_ - std::min(now_ms_, then.ms())};
  };
  // A key that was replaced lately is likely to be replaced again. Its reader waits until the
  // frontier has passed its first look. Most keys are never replaced, and must not depend on that.
  constexpr std::chrono::seconds lag_usual{1};
  constexpr std::chrono::seconds lag_max{10};
  // The frontier of a writer that is down stands still, and nothing more will arrive.
  constexpr std::chrono::seconds lag_max_if_replaced{60};
  const bool was_replaced = base_ && stability::is_replacement(key_, *base_);
  if (age_of(newest.hlc) > (was_replaced ? lag_max_if_replaced : lag_max)) return std::nullopt;
  const auto compared = std::max(held, core::end_of(storage_.stability.compared_of(newest.origin)));
  return Arrival{entry_.floor.hlc, was_replaced ? age_of(compared) + lag_usual : lag_usual};
}

// Empty: the element has none.
crdt::Mark Collection::mark_of(core::BytesView element) {
  if (!entry_.indexes.has_marks || !entry_.has_element_shares) return {};
  const auto* const stored = transaction_.read(crdt::mark_key(key_, element), ports::Want::values);
  // This run is dropped, and need not list all shares.
  if (stored == nullptr) return {.live_from = no_generation, .untaken_from = no_generation};
  if (stored->presence != ports::Presence::found) return {};
  const auto mark = crdt::Mark::decode(stored->record.value);
  return mark.epoch == entry_.indexes.counted_epoch ? mark : crdt::Mark{};
}

Reading Collection::read(core::BytesView element, core::Hlc mark, Admit admit) {
  Reading reading;
  const auto key = core::split_element(element, key_.size());
  const auto floors = entry_.floors();
  const bool has_shares =
      entry_.has_element_shares && (key.kind == Kind::field || key.kind == Kind::scored);
  const bool has_mark = mark != core::Hlc{};
  if ((!has_shares || has_mark) && (key.is_share ? entry_.has_shares : entry_.has_elements)) {
    const auto* const stored = transaction_.read(element, ports::Want::values);
    if (stored != nullptr && stored->presence == ports::Presence::found &&
        !stored->record.head.tombstone) {
      const auto& [head, value, is_bare, context] = stored->record;
      reading.add(key, Row::of(element, value, head), floors, now_ms_, admit);
    }
  }
  if (!has_shares) return reading;
  auto range = crdt::range_of_element(element);
  if (has_mark) range.begin = core::encode_field_ttl(element, {mark, {}});
  transaction_.each(range, Direction::forwards, 0, [&](const Row& row) {
    reading.add(core::split_element(row.key, key_.size()), row, floors, now_ms_, admit);
    return true;
  });
  return reading;
}

void Collection::each_reading(const core::Range& range, std::uint64_t skip, Admit admit,
                              VisitReading visit) {
  if (skip > 0) {  // It may end between the shares of an element.
    core::Range rest{range.end, range.end};
    transaction_.each(range, Direction::forwards, skip, [&](const Row& row) {
      rest.begin = core::split_element(row.key).element;
      return false;
    });
    return each_reading(rest, 0, admit, visit);
  }
  std::optional<core::ElementKey> key;
  Reading reading;
  bool goes_on = true;
  transaction_.each(range, Direction::forwards, 0, [&](const Row& row) {
    const auto next = core::split_element(row.key, key_.size());
    // The shares of an element follow its own record.
    if (key && (next.suffix.empty() || key->element != next.element))
      goes_on = visit(*key, std::exchange(reading, {}));
    key = next;
    if (goes_on) reading.add(next, row, entry_.floors(), now_ms_, admit);
    return goes_on;
  });
  if (key && goes_on) visit(*key, reading);
}

// `name` and `text` receive what does not stand in a record as it reads.
Element Collection::element_of(const core::ElementKey& key, const Reading& reading,
                               core::Bytes& name, core::Bytes& text) {
  Element element{reading.long_name.empty() ? key.escaped : reading.long_name,
                  {},
                  reading.score,
                  reading.expiry_ms};
  if (reading.long_name.empty() && key.escaped.contains('\0')) {
    element.name = name = core::unescape(key.escaped);
  }
  if (key.kind == Kind::scored) return element;
  auto sum = reading.gain ? crdt::sum_of(reading.payload, *reading.gain) : std::nullopt;
  element.value = sum ? text = *std::move(sum) : reading.payload.value_or(core::BytesView{});
  return element;
}

std::optional<Element> Collection::find(Type type, core::BytesView name) {
  if (!transaction_.spend(name.size() / limits::bytes_per_work)) return std::nullopt;
  if (entry_.of(type).count == 0) return std::nullopt;
  const auto key = crdt::element_key(key_, crdt::kind_of(type), name);
  const auto reading = read(key);
  if (!reading.is_live) return std::nullopt;
  core::Bytes unused;
  auto element = element_of(core::split_element(key, key_.size()), reading, unused, text_);
  element.name = name;
  return element;
}

void Collection::each(Type type, core::BytesView from, std::uint64_t skip, Visit visit) {
  if (entry_.of(type).count == 0) return;
  if (needs_name_index_ || has_many_expired()) return transaction_.wait_for_count(key_);
  const auto kind = crdt::kind_of(type);
  auto range = core::range_beginning(core::begin_of_elements(key_, kind));
  if (!from.empty()) range.begin = core::encode_element(key_, kind, from);
  if (entry_.indexes.has_names) return each_by_name(range, skip, visit);
  core::Bytes name;
  core::Bytes text;
  each_reading(range, skip, is_listed(), [&](const core::ElementKey& key, const Reading& reading) {
    return !reading.is_live || visit(element_of(key, reading, name, text));
  });
}

// Reads the elements that the name index has in `range`, one by one.
void Collection::each_by_name(const core::Range& range, std::uint64_t skip, Visit visit) {
  const auto prefix = core::begin_of_elements(key_);
  const auto index_bytes = crdt::name_index_key(key_, entry_.indexes.epoch, prefix).size();
  const core::Range names{crdt::name_index_key(key_, entry_.indexes.epoch, range.begin),
                          crdt::name_index_key(key_, entry_.indexes.epoch, range.end)};
  ReadAhead ahead{.left = limits::dead_shares_max, .growth = 2};
  transaction_.each(names, Direction::forwards, skip, [&](const Row& row) {
    const auto place = core::Bytes{prefix}.append(row.key.substr(index_bytes));
    const auto reading = read(place);
    if (!reading.is_live) return visit_indexed({}, ahead, visit);
    core::Bytes name;
    core::Bytes text;
    auto element = element_of(core::split_element(place, key_.size()), reading, name, text);
    element.name = name = core::Bytes{element.name};
    return visit_indexed(element, ahead, visit);
  });
}

// Visits an element that an index has named; the caller owns the name. False: the walk ends.
bool Collection::visit_indexed(const std::optional<Element>& found, ReadAhead& ahead, Visit visit) {
  if (transaction_.has_cache_misses()) return --ahead.left > 0;
  ahead.left += ahead.growth;
  // The visit may read other records into the same memory.
  return !found || visit({found->name, core::Bytes{found->value}, found->score, found->expiry_ms});
}

core::Range Collection::range_of(const ScoreRange& range) const {
  const auto begin = begin_of_index(Kind::scored);
  const auto key_of = [&](const ScorePlace& place) {
    const auto rank = crdt::rank_of_score(place.score);
    if (!place.name) return crdt::index_key(begin, rank + (place.is_behind ? 1 : 0));
    auto key = crdt::index_key(begin, rank, crdt::sub_key_of(*place.name));
    return place.is_behind ? key + '\0' : key;
  };
  return {key_of(range.begin), key_of(range.end)};
}

void Collection::each_by_score(const ScoreRange& range, Direction direction, std::uint64_t skip,
                               Visit visit) {
  if (entry_.of(Type::zset).count == 0) return;
  const auto begin = begin_of_index(Kind::scored);
  transaction_.each(range_of(range), direction, skip, [&](const Row& row) {
    const auto [rank, name] = crdt::split_index_entry(begin, row);
    return visit({.name = name, .score = crdt::score_of_rank(rank)});
  });
}

std::uint64_t Collection::count(const ScoreRange& range) {
  return entry_.of(Type::zset).count == 0 ? 0 : transaction_.count(range_of(range));
}

std::optional<crdt::Decimal> Collection::gain() {
  if (entry_.of(Type::string).count == 0) return std::nullopt;
  crdt::Decimal sum;
  for (const auto& one : entry_.counts.generations) sum = sum + one.gain;
  return sum;
}

// ---- following a change of one element ----------------------------------------------------------

// The element's key in the index of scores, expiries or positions; none if it is in none.
std::optional<core::Bytes> Collection::place_in_index(const core::ElementKey& key,
                                                      const Reading& reading) const {
  if (key.kind == Kind::item && reading.is_counted) {
    return begin_of_index(Kind::item) + core::unescape(key.escaped);
  }
  const bool is_scored = key.kind == Kind::scored;
  if (!reading.is_counted || (!is_scored && reading.expiry_ms == 0)) return std::nullopt;
  return crdt::index_key(begin_of_index(key.kind),
                         is_scored ? crdt::rank_of_score(reading.score) : reading.expiry_ms,
                         key.escaped.contains('\0') ? core::unescape(key.escaped) : key.escaped);
}

// The record of an expired field is purged without the entry, and its place in the index is reaped
// without the record. So such a field is counted exactly while it has that place.
bool Collection::has_place(core::BytesView place) {
  const auto* const stored = transaction_.hold(place, ports::Want::values);
  return stored != nullptr && stored->presence != ports::Presence::absent;
}

// Counts are exact, so an underflow proves that the key metadata is wrong. That cannot be an
// assertion, because the metadata comes from the disk. The key is counted again, and the commit
// logs an alarm.
void Collection::lower_count(std::uint64_t& counted, std::uint64_t by) {
  if (counted < by && !entry_.sweep.needs_recount()) {
    is_miscounted_ = true;
    entry_.sweep.request_recount();
  }
  counted -= std::min(counted, by);
}

void Collection::uncount(const core::ElementKey& key, const Reading& reading) {
  // Weights are estimates, so they may be too low.
  const auto lower = [](std::uint64_t& weight, std::uint64_t by) {
    weight -= std::min(weight, by);
  };
  lower(entry_.dead_weight, reading.dead_weight);
  if (!reading.is_counted) return;
  if (const auto place = place_in_index(key, reading)) {
    if (key.kind == Kind::field) {
      if (!has_place(*place)) return lower(entry_.dead_weight, reading.weight);
      lower_count(entry_.counts.expiring, 1);
      has_lost_last_expiry_ |= reading.expiry_ms == entry_.counts.last_expiry_ms;
    }
    transaction_.set_derived(*place, std::nullopt, Transaction::Known::present);
  }
  if (key.kind != Kind::number) lower(entry_.counts.weight, reading.weight);
  lower_count(entry_.of(crdt::type_of(key.kind)).count, 1);
}

void Collection::count(const core::ElementKey& key, const Reading& reading) {
  entry_.dead_weight += reading.dead_weight;
  if (reading.stub_of) note_stub(*reading.stub_of);
  if (!reading.is_counted) return;
  entry_.counts.newest_element = std::max(entry_.counts.newest_element, reading.written);
  entry_.counts.newest_share = std::max(entry_.counts.newest_share, reading.newest_share);
  if (reading.written.origin) entry_.note_writer(reading.written);
  if (key.kind == Kind::number && key.owner() == storage_.options.id)
    entry_.own_series = key.series();
  if (!reading.is_live) {
    entry_.dead_weight += reading.weight;
    return entry_.note_hidden(reading.expiry_ms, now_ms_);
  }
  auto& [counted, newest] = entry_.of(crdt::type_of(key.kind));
  newest = counted == 0 ? reading.newest : std::max(newest, reading.newest);
  if (const auto place = place_in_index(key, reading)) {
    core::Bytes long_name{key.kind == Kind::scored ? reading.long_name : core::BytesView{}};
    if (key.kind == Kind::field) {
      // Only a purged field leaves its place behind. Any other lookup might never succeed: with a
      // relative TTL, each run of the call would ask the disk for another place.
      if (reading.expiry_ms <= horizon().ms() && has_place(*place)) return;
      ++entry_.counts.expiring;
      has_lost_last_expiry_ &= reading.expiry_ms < entry_.counts.last_expiry_ms;
      entry_.counts.last_expiry_ms = std::max(entry_.counts.last_expiry_ms, reading.expiry_ms);
    }
    entry_.indexes.has_entries = true;
    transaction_.set_derived(*place, std::move(long_name), Transaction::Known::absent);
  }
  if (key.kind == Kind::item && !entry_.has_positions_ahead) {
    entry_.has_positions_ahead = crdt::is_ahead_of(core::unescape(key.escaped), reading.written);
  }
  if (key.kind != Kind::number) entry_.counts.weight += reading.weight;
  ++counted;
}

// Counts the part in its generation. False: that has ended.
bool Collection::add_part(const crdt::Part& part) {
  if (part.is_share && part.end_ms != 0) entry_.note_removable(core::Hlc::from_ms(part.end_ms));
  auto* const generation = admit(part.generation);
  if (generation == nullptr) return false;
  generation->add(part);
  if (part.end_ms > now_ms_) {
    entry_.counts.first_expiry_ms = crdt::earlier_end(entry_.counts.first_expiry_ms, part.end_ms);
  }
  return true;
}

void Collection::set_name_entry(const core::ElementKey& key, bool is_live) {
  if (!entry_.indexes.has_names || key.kind == Kind::number) return;
  if (++names_written_ > limits::names_per_call_max) return entry_.indexes.drop_names();
  entry_.indexes.has_entries = true;
  transaction_.set_derived(crdt::name_index_key(key_, entry_.indexes.epoch, key.element),
                           is_live ? std::optional{core::Bytes{}} : std::nullopt);
}

void Collection::set_mark(core::BytesView element, crdt::Mark mark) {
  mark.epoch = entry_.indexes.counted_epoch;
  entry_.indexes.has_marks = true;
  entry_.note_hidden(now_ms_, now_ms_);
  transaction_.set_derived(crdt::mark_key(key_, element), mark.encode());
}

bool Collection::change_element(core::BytesView element, core::Hlc oldest,
                                core::FunctionRef<void(const Reading&)> change) {
  const auto key = core::split_element(element, key_.size());
  // It will be changed or read again, so it is read from the store only once.
  if (key.is_share || entry_.has_elements) transaction_.hold(element, ports::Want::values);
  is_changed_ = true;
  ++entry_.changes;
  if (entry_.sweep.is_counting() &&
      element >= entry_.sweep.counted_to) {  // The count has not come here yet.
    change({});
    return false;
  }
  const auto stored_mark = mark_of(element);
  auto mark = std::min(stored_mark.live_from, oldest);
  // The sweep that this call has asked for could not tell the new share from the replaced ones.
  if (entry_.sweep.clears_marked && stored_mark.is_clearing && mark < stored_mark.live_from)
    transaction_.refuse_as_too_large();
  const auto before = read(element, mark, [this](const crdt::Part& part) {
    auto* const generation = entry_.find(part.generation);
    if (generation != nullptr) generation->remove(part);
    return generation != nullptr;
  });
  change(before);
  const auto after = read(element, mark, [this](const auto& part) { return add_part(part); });
  uncount(key, before);
  count(key, after);
  if (key.kind == Kind::entry) Stream{*this}.on_changed(key, before.is_live, after);
  if (after.is_live ? !before.is_live : before.is_counted) set_name_entry(key, after.is_live);
  if (after.rows_to_mark > limits::dead_shares_max) mark = after.mark;
  if (mark != stored_mark.live_from || oldest < stored_mark.untaken_from) {
    auto moved = mark_of(element);  // `change` may have updated it.
    moved.live_from = mark;
    moved.untaken_from = std::min({moved.untaken_from, mark, oldest});
    set_mark(element, moved);
  }
  entry_.tidy();
  return before.is_live;
}

// ---- changes of this node -----------------------------------------------------------------------

core::Hlc Collection::stamps_above() const {
  return std::max({entry_.floor.hlc, entry_.counts.newest_element.hlc, entry_.counts.newest_share,
                   base_ ? base_->made().hlc : core::Hlc{}});
}

// Returns whether the element was live before.
bool Collection::write_element(core::BytesView element, core::Record record, core::Hlc generation) {
  if (entry_.sweep.is_removing()) journal_if_dead(element);
  return change_element(element, no_generation, [&](const Reading&) {
    if (entry_.has_shares && entry_.has_element_shares && !keeps_increments_)
      reset_shares_of(element);
    if (entry_.has_element_shares && core::split_element(element, key_.size()).kind == Kind::field)
      retire_ttl_records(crdt::range_of_element(element));
    entry_.has_elements |= !record.head.tombstone;
    transaction_.write(element, std::move(record), std::max(stamps_above(), generation));
  });
}

void Collection::note_share(const core::ElementKey& key) {
  entry_.has_shares = true;
  if (key.kind != Kind::number) {
    entry_.has_element_shares = true;
  } else if (entry_.untaken_from != core::Hlc{}) {
    entry_.untaken_from = std::min(entry_.untaken_from, key.first_generation().hlc);
  }
}

void Collection::write_share(core::BytesView key, core::BytesView long_name, core::Bytes payload,
                             const core::Stamp& since, const core::Stamp& now) {
  const auto generation = core::split_element(key, key_.size()).generation();
  core::Record record{{.stamp = since}};
  crdt::describe_share(record.head, payload, generation);
  record.value = crdt::share_value(long_name, std::move(payload));
  if (now != since) record.head.amended = now;
  transaction_.write_stamped(key, std::move(record));
}

// Replaces the gains of the shares in `range`, also of expired ones.
void Collection::reset_shares(const core::Range& range, core::Hlc begun_up_to) {
  if (!entry_.has_shares) return;
  std::vector<core::Bytes> keys;
  transaction_.each(range, Direction::forwards, 0, [&](const Row& row) {
    if (!row.is_reset && row.stamp.hlc <= begun_up_to && core::is_share(row.key)) {
      keys.emplace_back(row.key);
    }
    return keys.size() <= core::limits::call_records_max;
  });
  for (const auto& key : keys) take_share(key, TakenBy::command);
}

void Collection::take_share(core::BytesView key, TakenBy by) {
  const auto* const stored = transaction_.hold(key, ports::Want::values);
  if (stored == nullptr || stored->presence != ports::Presence::found) return;
  const auto head = stored->record.head;
  const auto value = crdt::split_value(core::split_element(key), stored->record.value);
  auto share = crdt::Share::decode(value.payload);
  if (!share) return;
  if (by == TakenBy::withdrawal) {
    share->withdraw();
  } else {
    share->take_all();
  }
  write_share(key, value.long_name, share->encode(), head.stamp,
              transaction_.stamp_above(head.made().hlc));
}

// Expired increments are replaced too, because another host may have extended their TTL.
void Collection::reset_shares_of(core::BytesView element) {
  auto range = crdt::range_of_element(element);
  auto mark = mark_of(element);
  if (mark.live_from == core::Hlc{}) return reset_shares(range);
  range.begin = core::encode_field_ttl(element, {mark.live_from, {}});
  reset_shares(range);
  if (mark.untaken_from == mark.live_from) return;
  const core::Range expired{core::encode_field_ttl(element, {mark.untaken_from, {}}), range.begin};
  if (is_too_long_to_clear(expired)) {
    mark.is_clearing = entry_.sweep.clears_marked = true;
    transaction_.answer_after_sweep(key_);
  } else {
    reset_shares(expired);
    mark.untaken_from = mark.live_from;
  }
  set_mark(element, mark);
}

void Collection::take(const history::Take& planned) {
  const auto* const stored = transaction_.hold(planned.key, ports::Want::values);
  if (stored == nullptr || stored->presence != ports::Presence::found) return;
  const auto head = stored->record.head;
  const auto value = crdt::split_value(core::split_element(planned.key), stored->record.value);
  auto share = crdt::Share::decode(value.payload);
  if (!share || head.stamp != planned.stamp || share->taken.includes(planned.up_to)) return;
  share->take_up_to(planned.up_to);
  write_share(planned.key, value.long_name, share->encode(), head.stamp,
              transaction_.stamp_above(head.made().hlc));
}

void Collection::restore_take(const history::Take& taken) {
  const auto key = core::split_element(taken.key);
  const auto element = key.kind == core::Kind::number ? core::BytesView{taken.key} : key.element;
  change_element(element, no_generation, [&](const auto&) { take(taken); });
}

// Where the key may have shares with a gain.
core::Range Collection::range_of_shares() const {
  auto range = core::range_beginning(core::begin_of_elements(key_));
  range.begin = core::begin_of_elements(key_, Kind::field);
  if (entry_.has_element_shares) return range;
  const auto number = core::encode_element(key_, Kind::number, {});
  return {core::encode_field_ttl(number, {entry_.untaken_from, {}}), core::end_of_prefix(number)};
}

bool Collection::has_many_shares() {
  const bool has_many_dead = entry_.dead_weight > limits::dead_shares_max * crdt::row_weight;
  if (!entry_.has_shares || (!entry_.has_element_shares && !has_many_dead)) return false;
  return is_too_long_to_clear(range_of_shares());
}

// The call cannot amend all shares in this range, beside those that it has amended already.
bool Collection::is_too_long_to_clear(const core::Range& range) {
  auto& left = transaction_.rows_to_clear_;
  bool has_many = left == 0;
  if (has_many) return true;
  left -= transaction_.each(range, Direction::forwards, left,
                            [&](const Row&) { return !(has_many = true); });
  return has_many;
}

bool Collection::put(Type type, const Element& element) {
  const auto generation = generation_to_write(type);
  core::Record record{
      {.expiry_ms = crdt::earlier_end(element.expiry_ms, generation.deadline_ms)},
      crdt::element_value(generation, element.name,
                          type == Type::zset ? crdt::encode_score(element.score) : element.value)};
  return !write_element(crdt::element_key(key_, crdt::kind_of(type), element.name),
                        std::move(record), generation.id.hlc);
}

core::Stamp Collection::new_stamp(const core::Generation& generation) {
  return transaction_.stamp_above(std::max(stamps_above(), generation.id.hlc));
}

// The key depends on a stamp of this attempt, so the store need not be asked for it. It must not:
// the next attempt would have another key. Returns false if this attempt will be dropped.
bool Collection::pin_unused(core::BytesView key) {
  return !transaction_.has_cache_misses() &&
         transaction_.pin(key, ports::Want::values, Transaction::Known::absent) != nullptr;
}

// The name contains `now`, which is from new_stamp().
void Collection::put_new(Type type, const Element& element, const core::Generation& generation,
                         const core::Stamp& now) {
  const auto key = crdt::element_key(key_, crdt::kind_of(type), element.name);
  if (!pin_unused(key)) return;
  change_element(key, no_generation, [&](const Reading&) {
    entry_.has_elements = true;
    transaction_.write_stamped(key, {{.stamp = now, .expiry_ms = generation.deadline_ms},
                                     crdt::element_value(generation, {}, element.value)});
  });
}

bool Collection::erase(Type type, core::BytesView name) {
  if (!find(type, name)) return false;
  // A hidden value that is not withdrawn yet must not appear now. In a queue, this delete would
  // also end the jobs that are in transit.
  const auto is_live = [this](const auto& one) { return one.second->record.head.is_live(now_ms_); };
  if (type < Type::list && entry_.may_hide_writes() && size_of(type) == 1 &&
      (entry_.has_two_types() ||
       std::ranges::any_of(transaction_.siblings_of(key_, ports::Want::heads), is_live))) {
    replace({{.tombstone = true}});
    return true;
  }
  write_element(crdt::element_key(key_, crdt::kind_of(type), name), {{.tombstone = true}}, {});
  return true;
}

core::Bytes Collection::erase_up_to(const core::Stamp& floor, const core::Bytes& from) {
  auto rest = core::range_beginning(core::begin_of_elements(key_));
  rest.begin = std::max(rest.begin, from);
  const auto marker = crdt::element_key(key_, Kind::entry, crdt::stream_marker);
  std::vector<core::Bytes> older;
  std::uint64_t weight = 0;
  core::Bytes next;
  transaction_.each(rest, Direction::forwards, 0, [&](const Row& row) {
    if (weight >= limits::run_bytes) {
      next = row.key;
      return false;
    }
    weight += crdt::row_weight + row.key.size() + row.value.size();
    const bool is_ended = entry_.floor < row.stamp && row.stamp <= floor && row.key != marker;
    if (is_ended && core::split_element(row.key).suffix.empty()) older.emplace_back(row.key);
    return true;
  });
  for (const auto& element : older) write_element(element, {{.tombstone = true}}, {});
  return next;
}

// A reset share is continued, too, unless a peer may have purged it. That peer would refuse the
// rumours of further increments, because the share's stamp lies below its horizon.
bool Collection::can_continue(const Row& share) const {
  if (entry_.floors().ends(true, share.stamp)) return false;
  if (!share.is_reset || !core::holds(core::Guard::purged_share_ends)) return true;
  const auto key = core::split_element(share.key, key_.size());
  const auto reset = crdt::Share::decode(crdt::split_value(key, share.value).payload);
  return reset && reset->added.last() > storage_.stability.highest_possible_horizon();
}

// Finds the share that this node continues in a generation. `key` names it with the series from the
// key metadata, and receives its real key. Null: there is none, or a record is not in memory.
const ports::ReadResult* Collection::hold_own_share(core::Bytes& key,
                                                    const core::Generation& generation) {
  // Writing over a corrupt share would replace the good copies of peers.
  const auto hold = [this](core::BytesView place) {
    const auto* const stored = transaction_.hold(place, ports::Want::values);
    return stored != nullptr && stored->presence == ports::Presence::found ? stored : nullptr;
  };
  if (!entry_.has_shares) return nullptr;
  if (core::split_element(key, key_.size()).kind == Kind::number) {
    if (entry_.own_series == 0) return nullptr;
    const auto* const stored = hold(key);
    if (stored != nullptr && can_continue(Row::of(key, stored->record.value, stored->record.head)))
      return stored;
    // The series may be that of another generation.
    if (transaction_.has_cache_misses() || !entry_.has(generation)) return nullptr;
  }
  const ports::ReadResult* stored = nullptr;
  const auto own = core::range_beginning(key.substr(0, key.size() - sizeof entry_.own_series));
  transaction_.each(own, Direction::forwards, 0, [&](const Row& row) {
    if (can_continue(row)) stored = hold(key = row.key);
    return stored == nullptr;
  });
  return stored;
}

void Collection::add_to_share(Type type, core::BytesView name, crdt::Amount amount) {
  const auto generation = generation_to_write(type);
  auto begin = crdt::element_key(key_, crdt::kind_of(type), name);
  entry_.has_element_shares |= type != Type::string;
  if (type == Type::hash) begin = field_generation_to_write(begin);
  const auto self = storage_.options.id;
  auto key = core::encode_share(begin, generation, self, entry_.own_series);
  // A replacement of the value may be in transit. Peers may be about to purge the record, so they
  // need a newer version than the one that they would compute.
  if (const auto ttl = retired_ttl_of(core::split_element(key, key_.size()));
      ttl && core::holds(core::Guard::write_reinstates_ttl)) {
    amend_ttl_record(ttl->key, ttl->record.head, core::ChangeKind::ttl_copy);
  }
  const auto* const stored = hold_own_share(key, generation);
  const auto first = core::split_element(key, key_.size()).first_generation().hlc;
  const auto made = stored != nullptr ? stored->record.head.made().hlc : core::Hlc{};
  const auto now =
      transaction_.stamp_above(std::max({stamps_above(), made, generation.id.hlc, first}));
  if (stored == nullptr) {
    // The series is random, so the new share never meets one that this node has purged or
    // forgotten.
    key = core::encode_share(begin, generation, self, writer_.runs().random_at(now.hlc));
    if (!pin_unused(key)) return;
  }
  const auto split = core::split_element(key, key_.size());
  change_element(split.element, first, [&](const Reading&) {
    const auto before = stored != nullptr ? crdt::split_value(split, stored->record.value).payload
                                          : core::BytesView{};
    note_share(split);
    write_share(key, name, writer_.increment(before, split.kind, amount, now.hlc),
                stored != nullptr ? stored->record.head.stamp : now, now);
  });
}

void Collection::add(crdt::Decimal amount) { add_to_share(Type::string, {}, {amount}); }

void Collection::add_to_field(core::BytesView name, crdt::Decimal amount) {
  add_to_share(Type::hash, name, {amount});
}

double Collection::add_to_score(core::BytesView name, double amount) {
  const auto score_now = [&] { return find(Type::zset, name).value_or(Element{}).score; };
  const auto wanted = score_now() + amount;
  // No later increment can change an infinite score, and a gain must stay finite.
  constexpr auto gain_max = std::numeric_limits<double>::max() / 1e9;
  if (!std::isfinite(wanted) || std::abs(amount) > gain_max) {
    put(Type::zset, {.name = name, .score = wanted});
    return wanted;
  }
  const auto add = [&](double one) {
    add_to_share(Type::zset, name, {.score = one});
    return score_now();
  };
  // Sums of doubles depend on their order. The second step mostly gives what one server would have.
  const auto score = add(amount);
  return score == wanted || transaction_.has_cache_misses() ? score : add(wanted - score);
}

void Collection::write_beside_increments(const core::Record& base) {
  is_changed_ = true;
  change_base(base, [&] { transaction_.write(key_, core::Record{base}, stamps_above()); });
}

void Collection::replace(core::Record base) {
  if (keeps_increments_ && entry_.has_shares) return write_beside_increments(base);
  const bool needs_sweep = entry_.sweep.is_clearing() || has_many_shares();
  needs_sweep ? transaction_.answer_after_sweep(key_) : reset_shares(range_of_shares());
  if (entry_.has_string)
    retire_ttl_records(core::range_beginning(core::begin_of_elements(key_, Kind::ttl)));
  // A write of which this node may lack earlier ones does not count as seen.
  for (const auto& [hlc, origin] : entry_.writers) {
    base.context.push_back({std::min(hlc, writer_.heard().up_to(origin)), origin});
  }
  const auto* const written = transaction_.write(key_, std::move(base), stamps_above());
  if (written == nullptr) return;
  base_ = written->head;
  if (needs_sweep) entry_.sweep.clears_up_to = base_->stamp.hlc;
  entry_.untaken_from = no_generation;
  entry_.count_nothing();
  is_changed_ = true;
  entry_.follow_within_call(base_, now_ms_, horizon());
}

core::Hlc Collection::begin_replacement() {
  const auto floor = transaction_.stamp_above(stamps_above()).hlc;
  // The deadline of the old elements may come before the last part.
  if (storage_.max_ttl.find(key_) != nullptr) resumed_ = begin_generation(0);
  return floor;
}

void Collection::end_replacement(core::Hlc floor) {
  const core::Stamp stamp{floor, storage_.options.id};
  if (floor <= horizon() || (base_ && stamp <= base_->stamp)) return;
  const auto now = transaction_.stamp_above(std::max(stamps_above(), floor));
  core::Record base{
      {.stamp = stamp, .tombstone = true, .kind = core::ChangeKind::replacement, .amended = now}};
  if (base_) base.context = record_at(key_).context;
  base_ = base.head;
  transaction_.write_stamped(key_, std::move(base));
  // The floor ends nothing that is counted, so no recount is needed. Expired fields and elements of
  // another type would be counted, although the caller has not seen them.
  if (entry_.counts.expiring == 0 && !entry_.has_two_types()) {
    entry_.floor = stamp;
    entry_.sweep.request_removal();
  }
  is_changed_ = true;
  follow_base();
}

}
