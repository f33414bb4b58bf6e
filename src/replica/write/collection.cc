#include "replica/write/collection.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <utility>
#include <vector>

#include "core/limits.h"
#include "merkle/hash.h"
#include "replica/limits.h"
#include "replica/write/transaction.h"
#include "types/other_horizon.h"

namespace starling::replica {

using core::Direction;
using core::Kind;
using types::Reading;
using types::Row;
using types::Type;

namespace {

void note_writer(core::Context& writers, const core::Stamp& written) {
  core::add_to(writers, written);
  if (writers.size() > core::limits::context_entries_max) {
    writers.erase(std::ranges::min_element(writers));
  }
}

}

ScoreRange ScoreRange::all() {
  constexpr auto infinity = std::numeric_limits<double>::infinity();
  return {{-infinity}, {infinity, std::nullopt, true}};
}

Collection::Collection(Storage& storage, Clock& clock, LocalWriter& writer,
                       Transaction& transaction, core::BytesView base)
    : storage_{storage},
      clock_{clock},
      writer_{writer},
      transaction_{transaction},
      key_{base},
      now_ms_{transaction.now_ms()} {
  const auto* stored = transaction.read(key_, ports::Want::heads);
  if (stored != nullptr && stored->presence == ports::Presence::found) base_ = stored->record.head;
  if (storage.records.metadata_filter().may_have(key_)) {
    stored = transaction.read(core::metadata_key(key_), ports::Want::values);
    is_stored_ = stored != nullptr && stored->presence != ports::Presence::absent;
  }
  if (is_stored_) {
    entry_ = types::KeyMetadata::decode(stored->record.value);
    was_key_ = entry_.is_key();
  }
  // It is unknown which generations of the indexes are stored. Following the base record may
  // resolve that.
  if (entry_.needs_recount) entry_.generation = std::max(entry_.generation, clock.hlc().value);
  follow_base();
  if (entry_.needs_recount) entry_.begin_count(entry_.counted_above);
  if (entry_.blocks_calls() && !transaction.lacks_records()) transaction.wait_for_count(key_);
}

void Collection::follow_base() { entry_.follow(base_, now_ms_, storage_.stability.horizon()); }

// A change of the base record by this node brings nothing back, and ends either nothing or
// everything.
void Collection::follow_own_base() {
  const auto floors = entry_.floors_under(base_, now_ms_);
  if (base_ && base_->is_expired(now_ms_)) entry_.count_nothing(floors);
  entry_.counted_above = floors;
  follow_base();
  is_changed_ = true;
}

void Collection::flush() {
  const bool is_needed =
      is_stored_ || entry_.has_elements || entry_.has_shares || entry_.removed_at != core::Hlc{};
  is_changed_ &= is_needed;
  if (!is_changed_) return;
  transaction_.set_derived(core::metadata_key(key_),
                           is_dropped_ ? std::nullopt : std::optional{entry_.encode()},
                           is_stored_ ? Transaction::Known::nothing : Transaction::Known::absent);
}

// ---- reading ------------------------------------------------------------------------------------

core::Bytes Collection::begin_of_index(Kind kind) const {
  return types::begin_of_index(key_, entry_.generation, kind);
}

core::Range Collection::expired_fields() const {
  auto begin = begin_of_index(Kind::field);
  auto end = types::index_key(begin, now_ms_ + 1);
  return {std::move(begin), std::move(end)};
}

std::uint64_t Collection::size_of(Type type) {
  const auto counted = entry_.of(type).count;
  if (type != Type::hash || entry_.expiring == 0) return counted;
  return counted - std::min(counted, transaction_.count(expired_fields()));
}

KeyState Collection::state() {
  const auto fields = size_of(Type::hash);
  auto type = entry_.newest_type(fields > 0);
  if (type == Type::none && base_ && base_->is_live(now_ms_)) type = Type::string;
  if (type == Type::none) return {};
  const auto size = type == Type::string ? 0 : type == Type::hash ? fields : size_of(type);
  return {type, base_ && !base_->is_expired(now_ms_) ? base_->expiry_ms : 0, size};
}

std::uint64_t Collection::version() {
  const auto [type, expiry_ms, size] = state();
  if (type == Type::none) return 0;
  return entry_.changes + entry_.of(type).newest.hlc.value + (size << 32) + 1;
}

Reading Collection::read(core::BytesView element) {
  Reading reading;
  const auto key = core::split_element(element, key_.size());
  if (entry_.has_element_shares && (key.kind == Kind::field || key.kind == Kind::scored)) {
    transaction_.each(
        types::range_of_element(element), Direction::forwards, 0, [&](const Row& row) {
          reading.add(core::split_element(row.key), row, entry_.counted_above, now_ms_);
          return true;
        });
  } else if (key.is_share ? entry_.has_shares : entry_.has_elements) {
    const auto* const stored = transaction_.read(element, ports::Want::values);
    if (stored == nullptr || stored->presence != ports::Presence::found) return reading;
    const auto& [head, value, is_bare, context] = stored->record;
    if (head.tombstone) return reading;
    reading.add(key, {element, value, head.stamp, head.expiry_ms}, entry_.counted_above, now_ms_);
  }
  return reading;
}

void Collection::each_reading(const core::Range& range, std::uint64_t skip, VisitReading visit) {
  if (skip > 0) {  // It may end between the shares of an element.
    core::Range rest{range.end, range.end};
    transaction_.each(range, Direction::forwards, skip, [&](const Row& row) {
      rest.begin = core::split_element(row.key).element;
      return false;
    });
    return each_reading(rest, 0, visit);
  }
  std::optional<core::ElementKey> key;
  Reading reading;
  bool goes_on = true;
  transaction_.each(range, Direction::forwards, 0, [&](const Row& row) {
    const auto next = core::split_element(row.key, key_.size());
    // The shares of an element follow its own record.
    if (key && (!next.is_share || key->element != next.element))
      goes_on = visit(*key, std::exchange(reading, {}));
    key = next;
    if (goes_on) reading.add(next, row, entry_.counted_above, now_ms_);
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
  if (key.kind != Kind::field) return element;
  auto sum = reading.gain ? types::sum_of(reading.payload, *reading.gain) : std::nullopt;
  element.value = sum ? text = *std::move(sum) : reading.payload.value_or(core::BytesView{});
  return element;
}

std::optional<Element> Collection::find(Type type, core::BytesView name) {
  if (entry_.of(type).count == 0) return std::nullopt;
  const auto key = types::element_key(key_, types::kind_of(type), name);
  const auto reading = read(key);
  if (!reading.is_live) return std::nullopt;
  core::Bytes unused;
  auto element = element_of(core::split_element(key, key_.size()), reading, unused, text_);
  element.name = name;
  return element;
}

void Collection::each(Type type, core::BytesView from, std::uint64_t skip, Visit visit) {
  if (entry_.of(type).count == 0) return;
  const auto kind = types::kind_of(type);
  auto range = core::range_beginning(core::begin_of_elements(key_, kind));
  if (!from.empty()) range.begin = core::encode_element(key_, kind, from);
  core::Bytes name;
  core::Bytes text;
  each_reading(range, skip, [&](const core::ElementKey& key, const Reading& reading) {
    return !reading.is_live || visit(element_of(key, reading, name, text));
  });
}

core::Range Collection::range_of(const ScoreRange& range) const {
  const auto begin = begin_of_index(Kind::scored);
  const auto key_of = [&](const ScorePlace& place) {
    const auto rank = types::rank_of_score(place.score);
    if (!place.name) return types::index_key(begin, rank + (place.is_behind ? 1 : 0));
    auto key = types::index_key(begin, rank, types::sub_key_of(*place.name));
    return place.is_behind ? key + '\0' : key;
  };
  return {key_of(range.begin), key_of(range.end)};
}

void Collection::each_by_score(const ScoreRange& range, Direction direction, std::uint64_t skip,
                               Visit visit) {
  if (entry_.of(Type::zset).count == 0) return;
  const auto begin = begin_of_index(Kind::scored);
  transaction_.each(range_of(range), direction, skip, [&](const Row& row) {
    const auto [rank, name] = types::split_index_entry(begin, row);
    return visit({.name = name, .score = types::score_of_rank(rank)});
  });
}

std::uint64_t Collection::count(const ScoreRange& range) {
  return entry_.of(Type::zset).count == 0 ? 0 : transaction_.count(range_of(range));
}

std::optional<types::Decimal> Collection::gain() {
  if (entry_.of(Type::string).count == 0) return std::nullopt;
  return entry_.gain;
}

// ---- following a change of one element ----------------------------------------------------------

// The element's key in the score or expiry index; none if it is in neither.
std::optional<core::Bytes> Collection::place_in_index(const core::ElementKey& key,
                                                      const Reading& reading) const {
  const bool is_scored = key.kind == Kind::scored;
  if (!reading.is_counted || (!is_scored && reading.expiry_ms == 0)) return std::nullopt;
  return types::index_key(begin_of_index(key.kind),
                          is_scored ? types::rank_of_score(reading.score) : reading.expiry_ms,
                          core::unescape(key.escaped));
}

// The record of an expired field is purged without the entry, and its place in the index is reaped
// without the record. So such a field is counted exactly while it has that place.
bool Collection::has_place(core::BytesView place) {
  const auto* const stored = transaction_.hold(place, ports::Want::values);
  return stored != nullptr && stored->presence != ports::Presence::absent;
}

void Collection::uncount(const core::ElementKey& key, const Reading& reading) {
  if (!reading.is_counted) return;
  if (const auto place = place_in_index(key, reading)) {
    if (key.kind == Kind::field && !has_place(*place)) return;
    if (key.kind == Kind::field) --entry_.expiring;
    transaction_.set_derived(*place, std::nullopt, Transaction::Known::present);
  }
  if (key.kind == Kind::number) entry_.gain = entry_.gain - *reading.gain;
  auto& counted = entry_.of(types::type_of(key.kind)).count;
  counted -= std::min<std::uint64_t>(counted, 1);
}

void Collection::count(const core::ElementKey& key, const Reading& reading) {
  entry_.has_uncounted |= reading.has_dead;
  if (!reading.is_counted) return;
  auto& [counted, newest] = entry_.of(types::type_of(key.kind));
  newest = counted == 0 ? reading.newest : std::max(newest, reading.newest);
  entry_.newest_element = std::max(entry_.newest_element, reading.written);
  entry_.newest_share = std::max(entry_.newest_share, reading.newest_share);
  if (reading.written.origin) note_writer(entry_.writers, reading.written);
  if (const auto place = place_in_index(key, reading)) {
    core::Bytes long_name{key.kind == Kind::scored ? reading.long_name : core::BytesView{}};
    if (key.kind == Kind::field) {
      if (has_place(*place)) return;
      ++entry_.expiring;
      entry_.last_expiry_ms = std::max(entry_.last_expiry_ms, reading.expiry_ms);
    }
    entry_.has_index = true;
    transaction_.set_derived(*place, std::move(long_name), Transaction::Known::absent);
  }
  if (key.kind == Kind::number) entry_.gain = entry_.gain + *reading.gain;
  ++counted;
}

bool Collection::change_element(core::BytesView element,
                                core::FunctionRef<void(const Reading&)> change) {
  const auto key = core::split_element(element);
  // It will be changed or read again, so it is read from the store only once.
  if (key.is_share || entry_.has_elements) transaction_.hold(element, ports::Want::values);
  const auto before = read(element);
  const bool had_two_types = entry_.has_two_types();
  change(before);
  const auto after = read(element);
  is_changed_ = true;
  ++entry_.changes;
  // A count that is under way has not come here yet.
  if (entry_.is_counting && element >= entry_.counted_to) return before.is_live;
  const bool was_newest = before.newest == entry_.of(types::type_of(key.kind)).newest;
  uncount(key, before);
  count(key, after);
  // Only a count finds the newest element of each type, which decides between two types.
  const bool has_lost_newest = was_newest && after.newest < before.newest;
  if (entry_.has_two_types() && (!had_two_types || has_lost_newest) && !entry_.is_counting) {
    entry_.needs_recount = true;
  }
  return before.is_live;
}

// ---- changes of this node -----------------------------------------------------------------------

core::Hlc Collection::stamps_above() const {
  return std::max({entry_.counted_above.highest(), entry_.newest_element.hlc, entry_.newest_share,
                   base_ ? base_->made().hlc : core::Hlc{}});
}

// A key that is created anew has no TTL. But if nothing shows that the key was emptied, its
// elements may still be on their way here.
void Collection::before_creating() {
  if (!base_ || base_->expiry_ms == 0 || base_->is_expired(now_ms_)) return;
  if (state().type != Type::none) return;
  const auto set_at = base_->made().hlc;
  const bool was_emptied =
      entry_.removed_at > set_at || entry_.expiring > 0 || storage_.stability.horizon() >= set_at;
  if (was_emptied) amend(0);
}

// While the common clock is ahead of the wall clock, a stamp can lie beyond the expiry of its key.
// A later amendment of the base record ends that element, too.
void Collection::after_writing() {
  const bool is_running = base_ && base_->expiry_ms != 0 && !base_->is_expired(now_ms_);
  if (is_running && clock_.hlc().ms() >= base_->expiry_ms) amend(base_->expiry_ms);
}

void Collection::write_element(core::BytesView element, core::Record record) {
  if (entry_.is_removing) journal_if_dead(element);
  const bool is_removal = record.head.tombstone;
  const auto* const written = transaction_.write(element, std::move(record), stamps_above());
  entry_.has_elements |= !is_removal;
  if (written != nullptr && is_removal) entry_.removed_at = written->head.stamp.hlc;
}

void Collection::write_share(core::BytesView key, core::BytesView long_name,
                             const types::Share& share, const core::Stamp& since,
                             const core::Stamp& now) {
  core::Record record{{.stamp = since, .expiry_ms = share.record_expiry_ms()},
                      types::element_value(long_name, share.encode())};
  if (now != since) record.head.amended = now;
  entry_.has_shares = true;
  transaction_.write_stamped(key, std::move(record));
}

// Amends those shares in `range` that have a gain, and that `how` changes.
void Collection::amend_shares(
    const core::Range& range,
    core::FunctionRef<void(types::Share&, const core::Stamp& since, core::Hlc)> how) {
  if (!entry_.has_shares) return;
  std::vector<core::Bytes> keys;
  transaction_.each(range, Direction::forwards, 0, [&](const Row& row) {
    const auto key = core::split_element(row.key);
    if (!key.is_share) return true;
    const auto share = types::Share::decode(types::split_value(key, row.value).payload);
    if (share && share->has_gain()) keys.emplace_back(row.key);
    return keys.size() <= core::limits::call_records_max;
  });
  for (const auto& key : keys) {
    const auto* const stored = transaction_.hold(key, ports::Want::values);
    if (stored == nullptr || stored->presence != ports::Presence::found) continue;
    const auto head = stored->record.head;
    const auto [long_name, payload] =
        types::split_value(core::split_element(key), stored->record.value);
    const auto before = types::Share::decode(payload).value_or(types::Share{});
    const auto now = transaction_.stamp_above(head.made().hlc);
    auto share = before;
    how(share, head.stamp, now.hlc);
    if (share != before) write_share(key, long_name, share, head.stamp, now);
  }
}

void Collection::take_shares(const core::Range& range, core::Hlc begun_up_to) {
  amend_shares(range, [&](types::Share& share, const core::Stamp& since, core::Hlc) {
    if (since.hlc <= begun_up_to) share.take_all();
  });
}

// Where the key may have shares.
core::Range Collection::range_of_shares() const {
  return core::range_beginning(entry_.has_element_shares
                                   ? core::begin_of_elements(key_)
                                   : core::begin_of_elements(key_, Kind::number));
}

// The call cannot amend them all, beside those of its other keys.
bool Collection::has_many_shares() {
  if (!entry_.has_element_shares) return false;
  auto& left = transaction_.rows_to_clear_;
  bool has_many = left == 0;
  if (has_many) return true;
  left -= transaction_.each(range_of_shares(), Direction::forwards, left,
                            [&](const Row&) { return !(has_many = true); });
  return has_many;
}

bool Collection::put(Type type, const Element& element) {
  before_creating();
  const auto key = types::element_key(key_, types::kind_of(type), element.name);
  core::Record record{
      {.expiry_ms = element.expiry_ms},
      types::element_value(
          element.name, type == Type::zset ? types::encode_score(element.score) : element.value)};
  const bool was_live = change_element(key, [&](const Reading&) {
    if (type != Type::set) take_shares(types::range_of_element(key));
    write_element(key, std::move(record));
  });
  after_writing();
  return !was_live;
}

bool Collection::erase(Type type, core::BytesView name) {
  if (!find(type, name)) return false;
  // Elements that the type has hidden must not reappear now.
  if (entry_.has_two_types() && size_of(type) == 1) {
    replace({{.tombstone = true}});
    return true;
  }
  const auto key = types::element_key(key_, types::kind_of(type), name);
  change_element(key, [&](const Reading&) {
    if (type != Type::set) take_shares(types::range_of_element(key));
    write_element(key, {{.tombstone = true}});
  });
  return true;
}

void Collection::amend_field(core::BytesView name, std::uint64_t expiry_ms) {
  const auto key = types::element_key(key_, Kind::field, name);
  change_element(key, [&](const Reading& before) {
    if (before.payload) transaction_.amend(key, expiry_ms);
    amend_shares(types::range_of_element(key),
                 [&](types::Share& share, const core::Stamp&, core::Hlc now) {
                   if (share.expiry_ms != 0 && share.expiry_ms <= now_ms_) return;
                   share.expiry_ms = expiry_ms;
                   share.expiry_set_at = now;
                 });
  });
}

void Collection::add_to_share(core::BytesView element, core::BytesView name,
                              core::FunctionRef<void(types::Share&)> add) {
  before_creating();
  // A new sum in the place of a corrupt share would replace the good copies of peers.
  core::Bytes key;
  for (auto series = writer_.series();; ++series) {
    key = core::encode_share(element, storage_.options.id, series);
    const auto* const stored = transaction_.hold(key, ports::Want::values);
    if (stored == nullptr || stored->presence != ports::Presence::corrupt) break;
  }
  const auto split = core::split_element(key);
  change_element(split.element, [&](const Reading& before) {
    const auto* const stored = transaction_.hold(key, ports::Want::values);
    if (stored == nullptr) return;
    const auto head = stored->record.head;
    const auto now = transaction_.stamp_above(std::max(stamps_above(), head.made().hlc));
    // A share that counts nothing any more begins again.
    const bool goes_on = stored->presence == ports::Presence::found && head.is_live(now_ms_) &&
                         !entry_.counted_above.ends(true, head.stamp);
    types::Share share;
    if (goes_on) {
      share = *types::Share::decode(types::split_value(split, stored->record.value).payload);
    } else if (before.is_live && before.expiry_ms != 0) {
      share.expiry_ms = before.expiry_ms;
      share.expiry_set_at = now.hlc;
    }
    add(share);
    share.added_at = now.hlc;
    entry_.has_element_shares |= split.kind != Kind::number;
    write_share(key, name, share, goes_on ? head.stamp : now, now);
  });
  after_writing();
}

void Collection::add(types::Decimal amount) {
  add_to_share(core::encode_element(key_, Kind::number, {}), {},
               [&](types::Share& share) { share.sum = share.sum + amount; });
}

void Collection::add_to_field(core::BytesView name, types::Decimal amount) {
  add_to_share(types::element_key(key_, Kind::field, name), name,
               [&](types::Share& share) { share.sum = share.sum + amount; });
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
  const auto key = types::element_key(key_, Kind::scored, name);
  const auto add = [&](double one) {
    add_to_share(key, name, [&](types::Share& share) { share.add_to_score(one); });
    return score_now();
  };
  // Sums of doubles depend on their order. The second step mostly gives what one server would have.
  const auto score = add(amount);
  return score == wanted || transaction_.lacks_records() ? score : add(wanted - score);
}

void Collection::replace(core::Record base) {
  const bool needs_sweep = entry_.is_clearing() || has_many_shares();
  needs_sweep ? transaction_.answer_after_sweep(key_) : take_shares(range_of_shares());
  // A write of which this node may lack earlier ones does not count as seen.
  for (const auto& [hlc, origin] : entry_.writers) {
    base.context.push_back({std::min(hlc, writer_.heard_up_to(origin)), origin});
  }
  if (base_ && types::keeps_ended_shares(*base_, now_ms_, storage_.stability.horizon())) {
    base.context.push_back(types::stamp_of_ended_shares(*base_));
  }
  const auto* const written = transaction_.write(key_, std::move(base), stamps_above());
  if (written == nullptr) return;
  base_ = written->head;
  if (needs_sweep) entry_.clears_up_to = base_->stamp.hlc;
  entry_.count_nothing({});
  follow_own_base();
}

void Collection::amend(std::uint64_t expiry_ms) {
  const auto held = std::min(storage_.stability.horizon(), storage_.stability.completeness());
  const auto stamp = types::stamp_to_amend(base_, now_ms_, held);
  if (base_ && stamp == base_->stamp) {
    const auto* const amended = transaction_.amend(key_, expiry_ms, stamps_above());
    if (amended != nullptr) base_ = amended->head;
  } else {
    // Otherwise they would stay for as long as the key is given new TTLs.
    if (stamp.origin == core::origin_of_expiry && !has_many_shares()) {
      take_shares(range_of_shares(), stamp.hlc);
    }
    base_ = {.stamp = stamp,
             .tombstone = true,
             .expiry_ms = expiry_ms,
             .amended = transaction_.stamp_above(std::max(stamps_above(), stamp.hlc))};
    transaction_.write_stamped(key_, {*base_});
  }
  follow_own_base();
}

// ---- records of peers ---------------------------------------------------------------------------

bool Collection::is_dead(const core::ElementKey& key, const core::RecordHead& head) const {
  return !head.tombstone && entry_.dead.ends(key.is_share, head.stamp);
}

bool Collection::is_covered(const core::ElementKey& key, const core::RecordHead& head) const {
  return entry_.counted_above.ends(key.is_share, head.stamp);
}

void Collection::journal(core::BytesView key, core::Record loser, core::Record winner) {
  const auto bytes = loser.value.size();
  if (winner.value.size() > limits::conflict_winner_bytes_max) {
    winner = {winner.head, {}, true};
  }
  transaction_.journal(
      {core::Bytes{key}, std::move(loser), std::move(winner), clock_.expiry_now(), bytes});
}

// Bare if its value is not in memory.
core::Record Collection::base_record() {
  const auto* const stored = transaction_.read(key_, ports::Want::heads);
  if (stored == nullptr) return {};
  auto record = stored->record;
  record.is_bare = stored->bytes_left_out > 0;
  return record;
}

void Collection::journal_dead(core::BytesView key, const core::Record& dead) {
  const auto& stamp = dead.head.stamp;
  const bool is_deleted = base_ && !core::is_reserved(base_->stamp.origin) && stamp < base_->stamp;
  if (!is_deleted || core::is_share(key) || dead.head.is_expired(now_ms_)) return;
  // A context leaves out what all members hold. Such a write has met the delete on the node that
  // made it, or on its own.
  const auto& stability = storage_.stability;
  const auto held =
      std::max(stability.horizon(), stability.held_by_all(base_->stamp.origin, stamp.origin));
  if (stamp.hlc <= held && stability.membership_history().covers(stamp.origin, stamp.hlc)) return;
  auto base = base_record();
  if (!core::has_seen(base, stamp)) journal(key, dead, std::move(base));
}

void Collection::journal_if_dead(core::BytesView key) {
  const auto* const stored = transaction_.hold(key, ports::Want::values);
  if (stored != nullptr && stored->presence == ports::Presence::found &&
      is_dead(core::split_element(key), stored->record.head)) {
    journal_dead(key, stored->record);
  }
}

// Increments that a text hides: the text is no number, and its writer had not seen them.
void Collection::journal_gains(core::BytesView element) {
  const auto key = core::split_element(element);
  const bool is_number = key.kind == Kind::number;
  if (!entry_.has_shares || key.kind == Kind::scored ||
      !(is_number ? gain() : read(element).gain)) {
    return;
  }
  const auto* const stored = transaction_.hold(is_number ? key_ : element, ports::Want::values);
  if (stored == nullptr || stored->presence != ports::Presence::found) return;
  const auto& text = stored->record;
  if (!text.head.is_live(now_ms_) || (!is_number && is_covered(key, text.head))) return;
  if (types::Decimal::parse(is_number ? text.value : types::split_value(key, text.value).payload)) {
    return;
  }
  transaction_.each(types::range_of_element(element), Direction::forwards, 0, [&](const Row& row) {
    Reading one;
    one.add(core::split_element(row.key), row, entry_.counted_above, now_ms_);
    if (one.gain) journal(row.key, record_of(row), text);
    return true;
  });
}

core::Record Collection::record_of(const Row& row) {
  return {
      {.stamp = row.stamp, .value_hash = merkle::value_hash(row.value), .expiry_ms = row.expiry_ms},
      core::Bytes{row.value}};
}

// Stands in the journal for the type that hides the others.
core::Record Collection::winning_type() const {
  return {{.stamp = entry_.of(entry_.newest_type()).newest}, {}, true};
}

void Collection::stage(core::BytesView key, const core::Record& record) {
  is_changed_ = true;
  if (!core::is_element(key)) {
    const bool had_two_types = entry_.has_two_types();
    transaction_.stage(key, record);
    base_ = record.head;
    follow_base();
    entry_.needs_recount |= !had_two_types && entry_.has_two_types();
    if (!record.is_bare) journal_gains(core::encode_element(key_, Kind::number, {}));
    return;
  }
  const auto split = core::split_element(key);
  if (entry_.is_removing) journal_if_dead(key);
  change_element(split.element, [&](const Reading&) {
    transaction_.stage(key, record);
    entry_.has_shares |= split.is_share;
    entry_.has_element_shares |= split.is_share && split.kind != Kind::number;
    entry_.has_elements |= !split.is_share && !record.head.tombstone;
    if (record.head.tombstone) {
      entry_.removed_at = std::max(entry_.removed_at, record.head.stamp.hlc);
    } else if (!split.is_share) {
      note_writer(entry_.writers, record.head.stamp);  // Also if it has expired with its key.
    }
  });
  const bool is_hidden = entry_.has_two_types() && !entry_.is_counting &&
                         entry_.newest_type() != types::type_of(split.kind);
  if (is_hidden && record.head.is_live(now_ms_) && !is_covered(split, record.head)) {
    journal(key, record, winning_type());
  }
  if (split.kind != Kind::member) journal_gains(split.element);
}

}
