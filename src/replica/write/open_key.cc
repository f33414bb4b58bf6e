#include "replica/write/open_key.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "crdt/list_position.h"
#include "crdt/stub.h"
#include "replica/limits.h"
#include "replica/write/stream.h"
#include "replica/write/transaction.h"

namespace starling::replica {

using core::Direction;
using core::Kind;
using crdt::End;
using crdt::Reading;
using crdt::Row;
using crdt::Type;

OpenKey::OpenKey(Storage& storage, Clock& clock, LocalWriter& writer, Transaction& transaction,
                 core::BytesView base, Buffers& spare)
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
  // Plain strings have no metadata, and the filter saves them a second read.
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
  // Until the sweep is done, the counts are wrong, or replaced shares still have a gain.
  if (entry_.sweep.blocks_calls() && !transaction.has_cache_misses())
    transaction.wait_for_count(key_);
}

void OpenKey::hand_over(Buffers& spare) {
  spare.key = std::move(key_);
  spare.metadata_key = std::move(metadata_key_);
  entry_.counts.generations.clear();
  entry_.counts.generations.swap(spare.generations);
  entry_.writers.clear();
  entry_.writers.swap(spare.writers);
}

void OpenKey::follow_base() { entry_.follow(base_, now_ms_, horizon()); }

void OpenKey::change_base(const core::Record& record, core::FunctionRef<void()> store) {
  // The generation of a string has the TTL of that string only while it is there.
  std::vector<std::pair<core::Stamp, crdt::End>> ends;
  for (const auto& head : {base_, std::optional{record.head}}) {
    if (!entry_.has_shares || !head || head->tombstone || !head->stamp.origin) continue;
    if (ends.empty() || ends[0].first != head->stamp)
      ends.emplace_back(head->stamp, end_of(head->stamp));
  }
  store();
  base_ = head_at(key_);
  for (const auto& [generation, before] : ends) follow_ttl(generation, before);
  follow_base();
}

void OpenKey::flush() {
  const bool needs_entry = entry_.has_elements || entry_.has_shares || entry_.has_ttl_records;
  if (!is_stored_ && !needs_entry) is_changed_ = false;  // A plain string stays one record.
  if (!is_changed_) return;
  // The type conflict is over. The next one must be journaled afresh.
  if (!entry_.sweep.is_counting() && !entry_.may_hide_writes())
    entry_.sweep.journaled_for = crdt::Type::none;
  // Done here, so that a call that changes many fields searches the expiry index only once.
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

core::Hlc OpenKey::stamps_above() const {
  return std::max({entry_.floor.hlc, entry_.counts.newest_element.hlc, entry_.counts.newest_share,
                   base_ ? base_->made().hlc : core::Hlc{}});
}

// ---- reading ------------------------------------------------------------------------------------

std::optional<core::RecordHead> OpenKey::head_at(core::BytesView key) {
  const auto* const stored = transaction_.read(key, ports::Want::heads);
  if (stored == nullptr || stored->presence != ports::Presence::found) return std::nullopt;
  return stored->record.head;
}

// Bare if its value is not in memory.
core::Record OpenKey::record_at(core::BytesView key) {
  const auto* const stored = transaction_.read(key, ports::Want::heads);
  if (stored == nullptr) return {};
  auto record = stored->record;
  record.is_bare = stored->bytes_left_out > 0;
  return record;
}

core::Bytes OpenKey::begin_of_index(Kind kind) const {
  return crdt::begin_of_index(key_, entry_.indexes.epoch, kind);
}

core::Range OpenKey::expired_fields() const {
  auto begin = begin_of_index(Kind::field);
  auto end = crdt::index_key(begin, now_ms_ + 1);
  return {std::move(begin), std::move(end)};
}

// The fields that are counted, although they have expired.
std::uint64_t OpenKey::count_expired() {
  if (entry_.counts.expiring == 0 || now_ms_ < entry_.counts.first_expiry_ms) return 0;
  // The index is needed only if some fields have expired and others have not.
  return entry_.counts.last_expiry_ms <= now_ms_ ? entry_.counts.expiring
                                                 : transaction_.count(expired_fields());
}

bool OpenKey::has_many_expired() {
  return count_expired() * field_weight_ >= crdt::dead_weight_free;
}

// Such a key is absent, but DBSIZE counts it until a sweep has reaped its fields.
bool OpenKey::has_only_expired() const {
  const auto& counts = entry_.counts;
  return counts.expiring > 0 && counts.expiring == entry_.elements() &&
         counts.last_expiry_ms <= now_ms_;
}

std::uint64_t OpenKey::size_of(Type type) {
  if (type == Type::stream) return entry_.stream.shown;
  const auto counted = entry_.of(type).count;
  const auto expired = type == Type::hash ? count_expired() : 0;
  // Every call would have to count them again, so a sweep takes them out of the index.
  if (expired * field_weight_ >= crdt::dead_weight_free) transaction_.sweeper().visit(key_);
  return counted - std::min(counted, expired);
}

// Empty: the element has none.
crdt::Mark OpenKey::mark_of(core::BytesView element) {
  if (!entry_.indexes.has_marks || !entry_.has_element_shares) return {};
  const auto* const stored = transaction_.read(crdt::mark_key(key_, element), ports::Want::values);
  // This attempt is dropped, and need not list all shares.
  if (stored == nullptr) return {.live_from = no_generation, .untaken_from = no_generation};
  if (stored->presence != ports::Presence::found) return {};
  const auto mark = crdt::Mark::decode(stored->record.value);
  // A mark from before the last recount may skip shares that are live again.
  return mark.epoch == entry_.indexes.counted_epoch ? mark : crdt::Mark{};
}

Reading OpenKey::read(core::BytesView element, core::Hlc mark, Admit admit) {
  Reading reading;
  const auto key = core::split_element(element, key_.size());
  const auto floors = entry_.floors();
  const bool has_shares =
      entry_.has_element_shares && (key.kind == Kind::field || key.kind == Kind::scored);
  const bool has_mark = mark != core::Hlc{};
  // The listing below includes the element's own record, unless it begins at a mark.
  const bool needs_own_read = !has_shares || has_mark;
  const bool may_exist = key.is_share ? entry_.has_shares : entry_.has_elements;
  if (needs_own_read && may_exist) {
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

void OpenKey::each_reading(const core::Range& range, std::uint64_t skip, Admit admit,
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

// ---- when generations end -----------------------------------------------------------------------

End OpenKey::end_of(const core::Stamp& generation) {
  // While a string exists, its own TTL applies to its shares, whatever the TTL record says.
  if (is_of_string(generation)) return End::of(*base_);
  if (!entry_.has_ttl_records) return {};
  return End::of(head_at(core::encode_key_ttl(key_, generation)).value_or(core::RecordHead{}));
}

bool OpenKey::has_ended(const core::Generation& generation) {
  return crdt::LiveGeneration{generation, end_of(generation.id)}.has_ended(now_ms_, horizon());
}

// The TTL of the field's generation to which this share belongs, and the record that has it.
std::pair<End, core::Bytes> OpenKey::field_end_of(const core::ElementKey& share) {
  const auto generation = share.first_generation();
  const auto value = generation.origin ? head_at(share.element) : std::nullopt;
  // While the value is there, its own TTL applies to its increments.
  if (value && value->stamp == generation && generation > entry_.floor) {
    return {End::of(*value), core::Bytes{share.element}};
  }
  auto ttl_key = core::encode_field_ttl(share.element, generation);
  const auto end = End::of(head_at(ttl_key).value_or(core::RecordHead{}));
  return {end, std::move(ttl_key)};
}

// The entry of the generation, which is made if need be. Null: it has ended.
crdt::LiveGeneration* OpenKey::admit(const core::Generation& generation) {
  if (auto* const known = entry_.find(generation)) return known;
  const crdt::LiveGeneration found{generation, end_of(generation.id)};
  if (!found.has_ended(now_ms_, horizon())) return &entry_.counts.generations.emplace_back(found);
  entry_.note_hidden(found.end_ms(), now_ms_);
  return nullptr;
}

// A stub is not counted, but must be removed with its generation, or be found if that runs again.
void OpenKey::note_stub(const core::Generation& generation) {
  const crdt::LiveGeneration found{generation, end_of(generation.id)};
  if (found.has_ended(now_ms_, horizon())) entry_.note_hidden(found.end_ms(), now_ms_);
}

// The TTL of the generation has been `before`. The caller goes on with follow_base().
void OpenKey::follow_ttl(const core::Stamp& generation, const End& before) {
  const auto after = end_of(generation);
  if (after == before) return;
  ++entry_.changes;
  for (auto& one : entry_.counts.generations) {
    if (one.generation.id == generation) one.ttl = after;
  }
  const bool is_over = after.has_come(now_ms_, horizon());
  if (is_over) entry_.stubbed.up_to_ms = 0;  // More values may be dropped.
  if (entry_.hidden_since_ms == 0) return;   // Nothing is hidden, so nothing can come back.
  if (is_over) return entry_.note_hidden(after.ms, now_ms_);
  if (!before.has_come(now_ms_, horizon())) return;

  // The generation had ended, and runs again. Its elements are spread among the others, so only a
  // recount finds them.
  if (entry_.has_elements || entry_.has_element_shares || !entry_.sweep.has_exact_counts()) {
    entry_.sweep.request_recount();
    // Busy keys are revived all the time, but have no stubs. A peer may have sent one by its own
    // clock, which can be some minutes ahead.
    is_revived_ |= before.ms + crdt::element_stub_delay_ms / 2 <= now_ms_;
    return;
  }
  // The shares of a counter lie together, so the other generations need no count.
  const auto number = core::encode_element(key_, core::Kind::number, {});
  const core::Range shares{core::encode_field_ttl(number, {generation.hlc, {}}),
                           core::encode_field_ttl(number, {{generation.hlc.value + 1}, {}})};
  each_reading(
      shares, 0,
      [&](const crdt::Part& part) { return part.generation.id == generation && add_part(part); },
      [this](const core::ElementKey& key, const crdt::Reading& reading) {
        count(key, reading);
        return true;
      });
}

void OpenKey::note_ttl_record(const core::Stamp& generation) {
  is_changed_ = entry_.has_ttl_records = true;
  // A value's generation is never reused, so only the others count as the newest.
  if (generation.origin) return;
  entry_.newest_generation = std::max(entry_.newest_generation, generation.hlc);
}

// ---- following a change of one element ----------------------------------------------------------

// The element's key in the index of scores, expiries or positions; none if it is in none.
std::optional<core::Bytes> OpenKey::index_key_of(const core::ElementKey& key,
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

// The record of an expired field is purged without the entry, and its index entry is reaped
// without the record. So such a field is counted exactly while it has that index entry.
bool OpenKey::has_index_entry(core::BytesView index_key) {
  const auto* const stored = transaction_.hold(index_key, ports::Want::values);
  return stored != nullptr && stored->presence != ports::Presence::absent;
}

// Counts are exact, so an underflow proves that the key metadata is wrong. That cannot be an
// assertion, because the metadata comes from the disk. The key is counted again, and the commit
// logs an alarm.
void OpenKey::lower_count(std::uint64_t& counted, std::uint64_t by) {
  if (counted < by && !entry_.sweep.needs_recount()) {
    is_miscounted_ = true;
    entry_.sweep.request_recount();
  }
  counted -= std::min(counted, by);
}

void OpenKey::uncount(const core::ElementKey& key, const Reading& reading) {
  // Weights are estimates, so they may be too low.
  const auto lower = [](std::uint64_t& weight, std::uint64_t by) {
    weight -= std::min(weight, by);
  };
  lower(entry_.dead_weight, reading.dead_weight);
  if (!reading.is_counted) return;
  if (const auto index_key = index_key_of(key, reading)) {
    if (key.kind == Kind::field) {
      if (!has_index_entry(*index_key)) return lower(entry_.dead_weight, reading.weight);
      lower_count(entry_.counts.expiring, 1);
      has_lost_last_expiry_ |= reading.expiry_ms == entry_.counts.last_expiry_ms;
    }
    transaction_.set_derived(*index_key, std::nullopt, Transaction::Known::present);
  }
  if (key.kind != Kind::number) lower(entry_.counts.weight, reading.weight);
  lower_count(entry_.of(crdt::type_of(key.kind)).count, 1);
}

void OpenKey::count(const core::ElementKey& key, const Reading& reading) {
  entry_.dead_weight += reading.dead_weight;
  if (reading.stub_of) note_stub(*reading.stub_of);
  if (!reading.is_counted) return;
  entry_.counts.newest_element = std::max(entry_.counts.newest_element, reading.written);
  entry_.counts.newest_share = std::max(entry_.counts.newest_share, reading.newest_share);
  if (reading.written.origin) entry_.note_writer(reading.written);
  if (key.kind == Kind::number && key.owner() == storage_.options.id)
    entry_.own_series = key.series();
  // It has expired by its own TTL, and stays on the disk until it is purged.
  if (!reading.is_live) {
    entry_.dead_weight += reading.weight;
    return entry_.note_hidden(reading.expiry_ms, now_ms_);
  }
  auto& [counted, newest] = entry_.of(crdt::type_of(key.kind));
  newest = counted == 0 ? reading.newest : std::max(newest, reading.newest);
  if (const auto index_key = index_key_of(key, reading)) {
    core::Bytes long_name{key.kind == Kind::scored ? reading.long_name : core::BytesView{}};
    if (key.kind == Kind::field) {
      // Only a purged field leaves its index entry behind. Any other lookup might never succeed:
      // with a relative TTL, each attempt at the call would ask the disk for another key.
      if (reading.expiry_ms <= horizon().ms() && has_index_entry(*index_key)) return;
      ++entry_.counts.expiring;
      has_lost_last_expiry_ &= reading.expiry_ms < entry_.counts.last_expiry_ms;
      entry_.counts.last_expiry_ms = std::max(entry_.counts.last_expiry_ms, reading.expiry_ms);
    }
    entry_.indexes.has_entries = true;
    transaction_.set_derived(*index_key, std::move(long_name), Transaction::Known::absent);
  }
  if (key.kind == Kind::item && !entry_.has_positions_ahead) {
    // From then on, List::push() cannot rely on a new stamp to sort last.
    entry_.has_positions_ahead = crdt::is_ahead_of(core::unescape(key.escaped), reading.written);
  }
  if (key.kind != Kind::number) entry_.counts.weight += reading.weight;
  ++counted;
}

// Counts the part in its generation. False: that has ended.
bool OpenKey::add_part(const crdt::Part& part) {
  if (part.is_share && part.end_ms != 0) entry_.note_removable(core::Hlc::from_ms(part.end_ms));
  auto* const generation = admit(part.generation);
  if (generation == nullptr) return false;
  generation->add(part);
  if (part.end_ms > now_ms_) {
    entry_.counts.first_expiry_ms = crdt::earlier_end(entry_.counts.first_expiry_ms, part.end_ms);
  }
  return true;
}

void OpenKey::set_name_entry(const core::ElementKey& key, bool is_live) {
  if (!entry_.indexes.has_names || key.kind == Kind::number) return;
  // The name index is optional, and must not make a large call exceed its limits.
  if (++names_written_ > limits::names_per_call_max) return entry_.indexes.drop_names();
  entry_.indexes.has_entries = true;
  transaction_.set_derived(crdt::name_index_key(key_, entry_.indexes.epoch, key.element),
                           is_live ? std::optional{core::Bytes{}} : std::nullopt);
}

void OpenKey::set_mark(core::BytesView element, crdt::Mark mark) {
  mark.epoch = entry_.indexes.counted_epoch;
  entry_.indexes.has_marks = true;
  entry_.note_hidden(now_ms_, now_ms_);
  transaction_.set_derived(crdt::mark_key(key_, element), mark.encode());
}

bool OpenKey::change_element(core::BytesView element, core::Hlc oldest,
                             core::FunctionRef<void(const Reading&)> change) {
  const auto key = core::split_element(element, key_.size());
  // It will be changed or read again, so it is read from the store only once.
  if (key.is_share || entry_.has_elements) transaction_.hold(element, ports::Want::values);
  is_changed_ = true;
  ++entry_.changes;
  // A recount has yet to reach this element, and will count it as it is then.
  if (entry_.sweep.is_counting() && element >= entry_.sweep.counted_to) {
    change({});
    return false;
  }
  const auto stored_mark = mark_of(element);
  auto mark = std::min(stored_mark.live_from, oldest);
  // The sweep that this call has asked for could not tell the new share from the replaced ones.
  if (entry_.sweep.clears_marked && stored_mark.is_clearing && mark < stored_mark.live_from)
    transaction_.refuse_as_too_large();
  // Take the element out of the sums of its generations, change it, and put it back in.
  const auto before = read(element, mark, [this](const crdt::Part& part) {
    auto* const generation = entry_.find(part.generation);
    if (generation != nullptr) generation->remove(part);
    return generation != nullptr;
  });
  change(before);
  const auto after = read(element, mark, [this](const auto& part) { return add_part(part); });
  uncount(key, before);
  count(key, after);
  // A stream has indexes of its own. collection() returns the one that owns this object.
  if (key.kind == Kind::entry)
    Stream{transaction_.collection(key_)}.on_changed(key, before.is_live, after);
  if (after.is_live && !before.is_live) set_name_entry(key, true);
  // A field that was counted may have a name entry to remove, even if it had expired.
  if (!after.is_live && before.is_counted) set_name_entry(key, false);
  // The mark moves forward past many dead shares, and back if an older share may be live again.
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

}
