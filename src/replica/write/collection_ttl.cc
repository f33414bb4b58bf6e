// The generations of one key and of its fields: crdt/generations.h.

#include <algorithm>
#include <vector>

#include "core/guards.h"
#include "core/siblings.h"
#include "crdt/stub.h"
#include "replica/limits.h"
#include "replica/write/collection.h"
#include "replica/write/transaction.h"

namespace starling::replica {

using core::Guard;
using crdt::End;

namespace {

// No write may name a generation that a clock has begun while it was far ahead. Its records are
// restored under an id from the past.
core::Stamp restorable(core::Stamp generation, const Clock& clock) {
  while (generation.hlc > clock.hlc()) generation.hlc.value /= 2;
  return generation;
}

}

// ---- when generations end -----------------------------------------------------------------------

std::optional<core::RecordHead> Collection::head_at(core::BytesView key) {
  const auto* const stored = transaction_.read(key, ports::Want::heads);
  if (stored == nullptr || stored->presence != ports::Presence::found) return std::nullopt;
  return stored->record.head;
}

End Collection::end_of(const core::Stamp& generation) {
  if (is_of_string(generation)) return End::of(*base_);
  if (!entry_.has_ttl_records) return {};
  return End::of(head_at(core::encode_key_ttl(key_, generation)).value_or(core::RecordHead{}));
}

std::optional<core::RecordHead> Collection::longest_combined() {
  if (!entry_.may_have_siblings || storage_.conflict_rules().rule_for(key_) == nullptr)
    return std::nullopt;
  std::vector<const core::Record*> writes;
  for (const auto& [place, stored] : transaction_.siblings_of(key_, ports::Want::heads))
    writes.push_back(&stored->record);
  if (writes.empty()) return std::nullopt;
  const auto* const base = transaction_.read(key_, ports::Want::heads);
  if (base != nullptr && base->presence == ports::Presence::found) writes.push_back(&base->record);
  std::optional<core::RecordHead> longest;
  for (const auto* const write : core::survivors(writes)) {
    const auto& head = write->head;
    if (head.is_live(now_ms_) && (!longest || crdt::ends_later(head.expiry_ms, longest->expiry_ms)))
      longest = head;
  }
  return longest;
}

bool Collection::is_of_sibling(const core::Stamp& generation) {
  for (const auto& [place, stored] : transaction_.siblings_of(key_, ports::Want::heads)) {
    if (stored->record.head.stamp == generation) return !stored->record.head.tombstone;
  }
  return false;
}

// The TTL of the field's generation to which this share belongs, and the record that has it.
std::pair<End, core::Bytes> Collection::field_end_of(const core::ElementKey& share) {
  const auto generation = share.first_generation();
  const auto value = generation.origin ? head_at(share.element) : std::nullopt;
  if (value && value->stamp == generation && generation > entry_.floor) {
    return {End::of(*value), core::Bytes{share.element}};
  }
  auto place = core::encode_field_ttl(share.element, generation);
  const auto end = End::of(head_at(place).value_or(core::RecordHead{}));
  return {end, std::move(place)};
}

// The entry of the generation, which is made if need be. Null: it has ended.
crdt::LiveGeneration* Collection::admit(const core::Generation& generation) {
  if (auto* const known = entry_.find(generation)) return known;
  const crdt::LiveGeneration found{generation, end_of(generation.id)};
  if (!found.has_ended(now_ms_, horizon())) return &entry_.counts.generations.emplace_back(found);
  entry_.note_hidden(found.end_ms(), now_ms_);
  return nullptr;
}

// A stub is not counted, but must be removed with its generation, or be found if that runs again.
void Collection::note_stub(const core::Generation& generation) {
  const crdt::LiveGeneration found{generation, end_of(generation.id)};
  if (found.has_ended(now_ms_, horizon())) entry_.note_hidden(found.end_ms(), now_ms_);
}

// The TTL of the generation has been `before`. The caller goes on with follow_base().
void Collection::follow_ttl(const core::Stamp& generation, const End& before) {
  const auto after = end_of(generation);
  if (after == before) return;
  ++entry_.changes;
  for (auto& one : entry_.counts.generations) {
    if (one.generation.id == generation) one.ttl = after;
  }
  if (after.has_come(now_ms_, horizon())) entry_.stubbed.up_to_ms = 0;
  if (entry_.hidden_since_ms == 0) return;
  if (after.has_come(now_ms_, horizon())) return entry_.note_hidden(after.ms, now_ms_);
  if (!before.has_come(now_ms_, horizon())) return;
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

void Collection::note_ttl_record(const core::Stamp& generation) {
  is_changed_ = entry_.has_ttl_records = true;
  if (generation.origin) return;
  entry_.newest_generation = std::max(entry_.newest_generation, generation.hlc);
}

// ---- which generation a write names -------------------------------------------------------------

// In a database with a max_ttl, the deadline of what begins at this reading. Otherwise 0.
std::uint64_t Collection::deadline_from(core::Hlc begin) const {
  const auto limit = storage_.max_ttl.of(key_);
  return limit ? limit->expiry_for(begin.ms(), 0) : 0;
}

// A string keeps the limit under which it was written, and so do its increments.
crdt::Candidate Collection::generation_of_string(const core::RecordHead& string) const {
  const auto limit = storage_.max_ttl.of(key_, string.stamp.hlc);
  const auto deadline_ms = limit ? limit->expiry_for(string.stamp.hlc.ms(), 0) : 0;
  return {{string.stamp, deadline_ms}, string.expiry_ms};
}

// Like any string, a sibling is its own generation. Its increments follow only the TTL record, so
// they need a new generation while a change to that record is in transit.
core::Generation Collection::generation_of_sibling(const core::RecordHead& sibling) {
  const auto candidate = generation_of_string(sibling);
  if (sibling.expiry_ms != 0) copy_ttl(core::encode_key_ttl(key_, sibling.stamp), sibling);
  const bool is_usable =
      end_of(sibling.stamp).ms == sibling.expiry_ms && !may_be_set_aside(candidate);
  return is_usable ? candidate.generation : begin_generation(sibling.expiry_ms);
}

// Of the generations that are read and can take this type, the one that ends last.
std::optional<crdt::Candidate> Collection::longest_generation(crdt::Type type) const {
  std::optional<crdt::Candidate> longest;
  const bool is_number = type == crdt::Type::string;
  if (is_number && entry_.has_live_string) longest = generation_of_string(*base_);
  // A concurrent EXPIRE skips an empty generation, so avoid one that may be empty.
  auto occupied = longest;
  for (const auto& one : entry_.counts.generations) {
    if (!one.is_read(now_ms_) || (!is_number && one.generation.id.origin)) continue;
    const crdt::Candidate candidate{one.generation, one.end_ms()};
    crdt::prefer(longest, candidate);
    if (!one.may_be_empty()) crdt::prefer(occupied, candidate);
  }
  return occupied && occupied->end_ms == longest->end_ms ? occupied : longest;
}

core::Generation Collection::generation_to_write(crdt::Type type) {
  if (transaction_.has_deferred_delete(key_)) replace({{.tombstone = true}});
  if (resumed_) return *resumed_;
  if (entry_.counts.expiring > 0 &&
      state().type == crdt::Type::none) {  // Its fields have all expired.
    entry_.note_hidden(entry_.counts.last_expiry_ms, now_ms_);
    entry_.count_nothing();
  }
  const auto longest = longest_generation(type);
  // An increment must last as long as the value that it adds to, which may be a sibling's.
  const auto combined = type == crdt::Type::string ? longest_combined() : std::nullopt;
  if (combined && (!longest || crdt::ends_later(combined->expiry_ms, longest->end_ms)))
    return generation_of_sibling(*combined);
  if (!longest) return storage_.max_ttl.of(key_) ? begin_generation(0) : reuse_generation();
  const auto& [generation, end_ms] = *longest;
  if (may_be_set_aside(*longest)) return begin_generation(end_ms);
  if (is_of_string(generation.id) && base_->expiry_ms != 0) {
    copy_ttl(core::encode_key_ttl(key_, generation.id), *base_);
  }
  return generation;
}

// A write in this generation would break a max_ttl that its creator did not know. Or it would
// outlive a TTL that this node has brought into the cluster, and is about to put on the rescue
// list.
bool Collection::may_be_set_aside(const crdt::Candidate& candidate) {
  const auto& [id, deadline_ms] = candidate.generation;
  if (storage_.max_ttl.of(key_)) {
    return crdt::ends_later(deadline_ms, deadline_from(clock_.hlc())) ||
           crdt::is_over(deadline_ms, now_ms_);
  }
  if (candidate.end_ms == 0 || storage_.stability.is_current()) return false;
  const auto head = is_of_string(id) ? base_ : head_at(core::encode_key_ttl(key_, id));
  return head && head->stamp.hlc <= horizon() &&
         !storage_.stability.membership_history().covers(head->stamp.origin, head->stamp.hlc);
}

// The key is absent. A TTL record that still runs has outlived its data, and serves again.
core::Generation Collection::reuse_generation() {
  const core::Stamp newest{entry_.newest_generation, {}};
  const auto end = newest.hlc == core::Hlc{} ? End{} : end_of(newest);
  if (end.ms == 0 || end.has_come(now_ms_, horizon())) {
    return {crdt::new_generation(clock_.hlc(), horizon(), newest.hlc)};
  }
  if (core::holds(Guard::reuse_removes_ttl)) write_ttl(newest, 0, core::ChangeKind::creation);
  return {newest};
}

// A generation with a TTL from its beginning, which this node does not mean to share with others.
core::Generation Collection::begin_generation(std::uint64_t end_ms) {
  const auto deadline_ms = deadline_from(core::Hlc::from_ms(now_ms_));
  end_ms = crdt::earlier_end(end_ms, deadline_ms);
  for (const auto& one : entry_.counts.generations) {  // An earlier write may have begun it.
    const bool fits = !one.generation.id.origin && one.is_read(now_ms_) && one.end_ms() == end_ms;
    if (fits && !may_be_set_aside({one.generation, end_ms})) return one.generation;
  }
  const auto newest = std::max(clock_.hlc(), entry_.newest_generation);
  const auto id = crdt::new_generation(newest, horizon(), newest);
  write_ttl(id, end_ms, core::ChangeKind::creation);
  return {id, deadline_ms};
}

bool Collection::has_ended(const core::Generation& generation) {
  return crdt::LiveGeneration{generation, end_of(generation.id)}.has_ended(now_ms_, horizon());
}

Collection::FormerTtl Collection::former_ttl_of(const core::ElementKey& key,
                                                const core::Record& lost) {
  const auto has_run_out = [&](const core::Stamp& id, std::uint64_t end_ms) {
    return crdt::is_over(end_ms, now_ms_) && !(id.origin && end_ms == crdt::end_if_withdrawn(id));
  };
  const auto generation = crdt::split_value(key, lost.value).generation;
  const auto end_ms = end_of(generation.id).ms;
  if (has_run_out(generation.id, end_ms) || crdt::is_over(generation.deadline_ms, now_ms_))
    return FormerTtl::expired;
  bool is_known = end_ms != 0 || entry_.has(generation) || is_of_string(generation.id);
  if (key.is_share && key.kind == core::Kind::field) {
    const auto field_ms = field_expiry_of(key);
    if (has_run_out(key.first_generation(), field_ms)) return FormerTtl::expired;
    is_known &= field_ms != 0;
  }
  // A TTL record is purged after the horizon has passed its end, and so every write before that.
  return is_known || lost.head.stamp.hlc > horizon() ? FormerTtl::none_or_running
                                                     : FormerTtl::unknown;
}

void Collection::resume(const core::Generation& former) {
  const core::Generation generation{restorable(former.id, clock_), former.deadline_ms};
  const auto end_ms = crdt::earlier_end(end_of(generation.id).ms, generation.deadline_ms);
  if (end_ms == 0 || has_ended(generation)) return;
  resumed_ = may_be_set_aside({generation, end_ms}) ? begin_generation(end_ms) : generation;
}

// The beginning of the key of a share that adds to this field.
core::Bytes Collection::field_generation_to_write(core::BytesView field) {
  std::optional<crdt::Candidate> longest;
  const auto mark = mark_of(field).live_from;
  const auto reading = read(field, mark, [&](const crdt::Part& part) {
    if (!entry_.has(part.generation)) return false;
    if (!crdt::is_over(part.end_ms, now_ms_)) {
      crdt::prefer(longest, {{part.field_generation}, part.end_ms});
    }
    return true;
  });
  if (!longest) {
    const auto newest =
        mark == no_generation ? core::Hlc{} : std::max(reading.newest_generation, mark);
    return core::encode_field_ttl(field, crdt::new_generation(clock_.hlc(), horizon(), newest));
  }
  auto place = core::encode_field_ttl(field, longest->generation.id);
  if (longest->generation.id == reading.written && longest->end_ms != 0) {
    if (const auto value = head_at(field)) copy_ttl(place, *value);
  }
  return place;
}

// ---- changing TTLs ------------------------------------------------------------------------------

// The generation is that of a string or field value which this node has yet to get. Its TTL cannot
// be changed here: wherever the value is, its own TTL holds. `known`: the stamp at its place.
bool Collection::awaits_value(const core::Stamp& generation, const core::Stamp& known) const {
  if (!generation.origin || generation <= known) return false;
  // Below this bound, a current node lacks only values that were purged or are lost for good.
  const auto& stability = storage_.stability;
  const bool is_covered = stability.membership_history().covers(generation.origin, generation.hlc);
  return !stability.is_current() ||
         generation.hlc > (is_covered ? stability.completeness() : horizon());
}

// New stamps for the TTL record at `place` must lie above this.
core::Hlc Collection::last_change_of(core::BytesView place) {
  return std::max(core::split_element(place).first_generation().hlc,
                  head_at(place).value_or(core::RecordHead{}).made().hlc);
}

void Collection::copy_ttl(core::BytesView place, const core::RecordHead& value) {
  if (!core::holds(Guard::increment_copies_ttl) || head_at(place)) return;
  const auto now = transaction_.stamp_above(value.made().hlc);
  transaction_.write_stamped(place, {crdt::ttl_record_of(value, now)});
  note_ttl_record(value.stamp);
}

void Collection::write_ttl_record(core::BytesView place, std::uint64_t end_ms,
                                  core::ChangeKind kind) {
  auto head = crdt::ttl_record(crdt::later_end(end_ms, now_ms_),
                               transaction_.stamp_above(last_change_of(place)));
  head.kind = kind;
  transaction_.write_stamped(place, {head});
}

void Collection::write_ttl(const core::Stamp& generation, std::uint64_t end_ms,
                           core::ChangeKind kind) {
  const auto before = end_of(generation);
  write_ttl_record(core::encode_key_ttl(key_, generation), end_ms, kind);
  note_ttl_record(generation);
  follow_ttl(generation, before);
}

// Whether an increment can miss the TTL that the number at `key`, a string or field, is about to
// get. Later increments copy that TTL themselves.
bool Collection::needs_ttl_record(core::BytesView key) {
  const auto value = head_at(key).value_or(core::RecordHead{});
  if (entry_.counts.newest_share > value.stamp.hlc) return true;  // It may have one already.
  return !transaction_.withhold(key);
}

// Amends the string or field at `key`. If it `may_have_increments`, here or on another node, they
// get the TTL in a record, because they can outlast the value.
void Collection::amend_value(core::BytesView key, core::BytesView ttl_place,
                             std::uint64_t expiry_ms, bool may_have_increments) {
  // Nobody has seen a value of this call without its TTL.
  if (!entry_.has_shares && transaction_.set_written_expiry(key, expiry_ms)) return;
  const bool has_record = (may_have_increments && core::holds(Guard::expire_of_number)) ||
                          (entry_.has_ttl_records && head_at(ttl_place));
  const auto* const amended =
      transaction_.amend(key, expiry_ms, has_record ? last_change_of(ttl_place) : core::Hlc{});
  if (amended == nullptr || !has_record) return;
  const auto head = amended->head;
  const auto now = transaction_.stamp_above(head.made().hlc);
  transaction_.write_stamped(ttl_place, {crdt::ttl_record_of(head, now)});
  note_ttl_record(head.stamp);
  entry_.has_element_shares |= core::is_element(key);
}

void Collection::amend(std::uint64_t expiry_ms) {
  is_changed_ = true;
  const auto known = base_ ? base_->stamp : core::Stamp{};
  for (const auto& one : std::vector{entry_.counts.generations}) {
    const auto& [id, deadline_ms] = one.generation;
    if (!one.is_read(now_ms_) || is_of_string(id)) continue;
    if (awaits_value(id, known) && !is_of_sibling(id))
      return transaction_.refuse(Refusal::value_in_transit);
    write_ttl(id, crdt::earlier_end(expiry_ms, deadline_ms));
  }
  const auto* const string =
      entry_.has_live_string ? transaction_.hold(key_, ports::Want::values) : nullptr;
  if (string != nullptr) {
    const bool is_number = crdt::Decimal::parse(string->record.value).has_value();
    amend_value(key_, core::encode_key_ttl(key_, known), expiry_ms,
                is_number && needs_ttl_record(key_));
    base_ = head_at(key_);
  }
  entry_.follow_within_call(base_, now_ms_, horizon());
}

void Collection::amend_sibling(core::BytesView place, core::Stamp stamp, std::uint64_t expiry_ms) {
  const auto before = end_of(stamp);
  amend_value(place, core::encode_key_ttl(key_, stamp), expiry_ms, true);
  follow_ttl(stamp, before);
  entry_.follow_within_call(base_, now_ms_, horizon());
}

void Collection::amend_field(core::BytesView name, std::uint64_t expiry_ms) {
  const auto key = crdt::element_key(key_, core::Kind::field, name);
  const auto value = head_at(key).value_or(core::RecordHead{});
  const auto known = std::max(value.stamp, entry_.floor);
  std::vector<crdt::Part> parts;  // One of each generation of the field.
  read(key, mark_of(key).live_from, [&](const crdt::Part& part) {
    if (entry_.has(part.generation) && !crdt::is_over(part.end_ms, now_ms_) &&
        !std::ranges::contains(parts, part.field_generation, &crdt::Part::field_generation)) {
      parts.push_back(part);
    }
    return false;
  });
  change_element(key, no_generation, [&](const crdt::Reading& before) {
    const bool is_number = !before.payload || crdt::Decimal::parse(*before.payload);
    for (const auto& part : parts) {
      const auto& id = part.field_generation;
      const auto place = core::encode_field_ttl(key, id);
      if (id == value.stamp && id > entry_.floor) {
        const auto end_ms = crdt::earlier_end(expiry_ms, part.generation.deadline_ms);
        amend_value(key, place, end_ms, is_number && needs_ttl_record(key));
      } else if (awaits_value(id, known)) {
        transaction_.refuse(Refusal::value_in_transit);
      } else {
        write_ttl_record(place, expiry_ms, core::ChangeKind::write);
      }
    }
  });
}

void Collection::restore_ttl(core::BytesView place, std::uint64_t end_ms) {
  const auto key = core::split_element(place);
  const auto generation = restorable(key.first_generation(), clock_);
  if (key.kind == core::Kind::ttl) {
    write_ttl(generation, end_ms);
    return follow_base();
  }
  entry_.has_ttl_records = entry_.has_element_shares = true;
  change_element(key.element, generation.hlc, [&](const auto&) {
    write_ttl_record(core::encode_field_ttl(key.element, generation), end_ms,
                     core::ChangeKind::write);
  });
}

std::uint64_t Collection::field_expiry_of(const core::ElementKey& share) {
  const auto place =
      core::encode_field_ttl(share.element, restorable(share.first_generation(), clock_));
  return head_at(place).value_or(core::RecordHead{}).expiry_ms;
}

bool Collection::has_data_under(core::BytesView ttl_place) {
  const auto key = core::split_element(ttl_place);
  const auto id = key.first_generation();
  if (key.kind == core::Kind::ttl) {
    return std::ranges::any_of(entry_.counts.generations,
                               [&](auto& one) { return one.generation.id == id; });
  }
  bool has_gain = false;
  each_reading(
      core::range_beginning(core::Bytes{ttl_place}), 0,
      [&](const crdt::Part&) { return has_gain = true; },
      [](const auto&, const auto&) { return true; });
  return has_gain;
}

// ---- retired TTL records: see crdt::reinstated() -----------------------------------------------

bool Collection::has_gain_under(core::BytesView ttl_place) {
  if (!entry_.has_shares) return false;
  const auto ttl = core::split_element(ttl_place);
  const auto id = ttl.first_generation();
  const auto element = ttl.kind == core::Kind::ttl
                           ? core::encode_element(key_, core::Kind::number, {})
                           : core::Bytes{ttl.element};
  const core::Range shares{core::encode_field_ttl(element, {id.hlc, {}}),
                           core::encode_field_ttl(element, {{id.hlc.value + 1}, {}})};
  bool has_gain = false;
  transaction_.each(shares, core::Direction::forwards, 0, [&](const crdt::Row& row) {
    const auto key = core::split_element(row.key, key_.size());
    has_gain = key.is_share && !row.is_reset && key.first_generation() == id;
    return !has_gain;
  });
  return has_gain;
}

// This call replaces the string or field whose TTL records lie in `range`.
void Collection::retire_ttl_records(const core::Range& range) {
  // Release 0.4 rejects retired records.
  if (!entry_.has_ttl_records || !storage_.are_all_upgraded) return;
  // Under a max_ttl they age without waiting for other members, so shares could miss them.
  if (storage_.max_ttl.find(key_) != nullptr) return;
  std::vector<core::Bytes> places;
  std::size_t rows = 0;
  transaction_.each(range, core::Direction::backwards, 0, [&](const crdt::Row& row) {
    const auto key = core::split_element(row.key, key_.size());
    // Other generations are those of collections and plain counters, which may be used again.
    const bool is_of_value = key.is_ttl && key.first_generation().origin;
    if (is_of_value && !row.is_retired && row.expiry_ms > now_ms_) places.emplace_back(row.key);
    return ++rows < limits::retire_rows_max;
  });
  for (const auto& place : places) {
    const auto head = head_at(place);
    // A record from the future cannot be amended, and must not make the call fail.
    if (!head || clock_.is_future(head->made().hlc) || has_gain_under(place)) continue;
    amend_ttl_record(place, *head, core::ChangeKind::replacement);
  }
}

void Collection::amend_ttl_record(core::BytesView place, core::RecordHead head,
                                  core::ChangeKind kind) {
  head.amend(kind, transaction_.stamp_above(head.made().hlc));
  transaction_.write_stamped(place, {head});
}

std::optional<ports::KeyedRecord> Collection::retired_ttl_of(const core::ElementKey& share) {
  const auto id = share.first_generation();
  if (!entry_.has_ttl_records || !id.origin || share.kind == core::Kind::scored)
    return std::nullopt;
  auto place = share.kind == core::Kind::number ? core::encode_key_ttl(key_, id)
                                                : core::encode_field_ttl(share.element, id);
  const auto head = head_at(place);
  if (!head || !head->is_retired()) return std::nullopt;
  return ports::KeyedRecord{std::move(place), {*head}};
}

std::optional<ports::KeyedRecord> Collection::reinstate_ttl_of(core::BytesView key,
                                                               const core::RecordHead& head) {
  const auto share = core::split_element(key, key_.size());
  if (!share.is_share || head.is_reset() || !core::holds(Guard::merge_reinstates_ttl))
    return std::nullopt;
  auto ttl = retired_ttl_of(share);
  if (!ttl) return std::nullopt;
  ttl->record.head = crdt::reinstated(ttl->record.head);
  stage(ttl->key, ttl->record);
  return ttl;
}

}
