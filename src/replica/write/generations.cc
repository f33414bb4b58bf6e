#include "replica/write/generations.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "core/assert.h"
#include "core/guards.h"
#include "core/siblings.h"
#include "replica/limits.h"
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

std::optional<core::RecordHead> Generations::longest_combined() {
  if (!entry_.may_have_siblings || open_.storage().conflict_rules().rule_for(key_) == nullptr)
    return std::nullopt;
  std::vector<const core::Record*> writes;
  for (const auto& [sibling_key, stored] : transaction_.siblings_of(key_, ports::Want::heads))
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

bool Generations::is_of_sibling(const core::Stamp& generation) {
  for (const auto& [sibling_key, stored] : transaction_.siblings_of(key_, ports::Want::heads)) {
    if (stored->record.head.stamp == generation) return !stored->record.head.tombstone;
  }
  return false;
}

// ---- which generation a write names -------------------------------------------------------------

// In a database with a max_ttl, the deadline of what begins at this reading. Otherwise 0.
std::uint64_t Generations::deadline_from(core::Hlc begin) const {
  const auto limit = open_.storage().max_ttl.of(key_);
  return limit ? limit->expiry_for(begin.ms(), 0) : 0;
}

// A string keeps the limit under which it was written, and so do its increments.
crdt::Candidate Generations::generation_of_string(const core::RecordHead& string) const {
  const auto limit = open_.storage().max_ttl.of(key_, string.stamp.hlc);
  const auto deadline_ms = limit ? limit->expiry_for(string.stamp.hlc.ms(), 0) : 0;
  return {{string.stamp, deadline_ms}, string.expiry_ms};
}

// Like any string, a sibling is its own generation. Its increments follow only the TTL record, so
// they need a new generation while a change to that record is in transit.
core::Generation Generations::generation_of_sibling(const core::RecordHead& sibling) {
  const auto candidate = generation_of_string(sibling);
  if (sibling.expiry_ms != 0) copy_ttl(core::encode_key_ttl(key_, sibling.stamp), sibling);
  const bool is_usable =
      open_.end_of(sibling.stamp).ms == sibling.expiry_ms && !may_be_set_aside(candidate);
  return is_usable ? candidate.generation : begin_generation(sibling.expiry_ms);
}

// Of the generations that are read and can take this type, the one that ends last.
std::optional<crdt::Candidate> Generations::longest_generation(crdt::Type type) const {
  std::optional<crdt::Candidate> longest;
  const bool is_number = type == crdt::Type::string;
  if (is_number && entry_.has_live_string) longest = generation_of_string(*open_.base());
  // A concurrent EXPIRE skips an empty generation, so avoid one that may be empty.
  auto occupied = longest;
  for (const auto& one : entry_.counts.generations) {
    if (!one.is_read(now_ms_)) continue;
    // The generation of a string holds only increments.
    if (!is_number && one.generation.id.origin) continue;
    const crdt::Candidate candidate{one.generation, one.end_ms()};
    crdt::prefer(longest, candidate);
    if (!one.may_be_empty()) crdt::prefer(occupied, candidate);
  }
  return occupied && occupied->end_ms == longest->end_ms ? occupied : longest;
}

core::Generation Generations::choose(crdt::Type type) {
  if (resumed_) return *resumed_;
  // Clients see the TTL that ends last, and the write must last that long.
  const auto longest = longest_generation(type);
  // An increment must last as long as the value that it adds to, which may be a sibling's.
  const auto combined = type == crdt::Type::string ? longest_combined() : std::nullopt;
  if (combined && (!longest || crdt::ends_later(combined->expiry_ms, longest->end_ms)))
    return generation_of_sibling(*combined);
  if (!longest) {
    // Under a max_ttl, a generation has a deadline that counts from its beginning, so an old one
    // cannot serve again.
    if (open_.storage().max_ttl.of(key_)) return begin_generation(0);
    return reuse_generation();
  }
  const auto& [generation, end_ms] = *longest;
  if (may_be_set_aside(*longest)) return begin_generation(end_ms);
  // The increment may outlast the string, if a replacement has not seen it. It must still expire.
  if (open_.is_of_string(generation.id) && open_.base()->expiry_ms != 0) {
    copy_ttl(core::encode_key_ttl(key_, generation.id), *open_.base());
  }
  return generation;
}

// A write in this generation would break a max_ttl that its creator did not know. Or it would
// outlive a TTL that this node has brought into the cluster, and is about to put on the rescue
// list.
bool Generations::may_be_set_aside(const crdt::Candidate& candidate) {
  const auto& [id, deadline_ms] = candidate.generation;
  if (open_.storage().max_ttl.of(key_)) {
    const bool exceeds_limit = crdt::ends_later(deadline_ms, deadline_from(open_.clock().hlc()));
    return exceeds_limit || crdt::is_over(deadline_ms, now_ms_);
  }
  if (candidate.end_ms == 0) return false;
  const auto& stability = open_.storage().stability;
  // Only a node that joins or returns sets records aside.
  if (stability.is_current()) return false;
  const auto head =
      open_.is_of_string(id) ? open_.base() : open_.head_at(core::encode_key_ttl(key_, id));
  if (!head || head->stamp.hlc > open_.horizon()) return false;
  // Below the horizon, the members accept only what was written by one of them.
  return !stability.membership_history().covers(head->stamp.origin, head->stamp.hlc);
}

// The key is absent. A TTL record that still runs has outlived its data, and serves again.
core::Generation Generations::reuse_generation() {
  const core::Stamp newest{entry_.newest_generation, {}};
  const auto end = newest.hlc == core::Hlc{} ? End{} : open_.end_of(newest);
  if (end.ms == 0 || end.has_come(now_ms_, open_.horizon())) {
    return {crdt::new_generation(open_.clock().hlc(), open_.horizon(), newest.hlc)};
  }
  // As in Redis, a key that is created again has no TTL.
  if (core::holds(Guard::reuse_removes_ttl)) write_ttl(newest, 0, core::ChangeKind::creation);
  return {newest};
}

// A generation with a TTL from its beginning, which this node does not mean to share with others.
core::Generation Generations::begin_generation(std::uint64_t end_ms) {
  const auto deadline_ms = deadline_from(core::Hlc::from_ms(now_ms_));
  end_ms = crdt::earlier_end(end_ms, deadline_ms);
  for (const auto& one : entry_.counts.generations) {  // An earlier write may have begun it.
    if (one.generation.id.origin) continue;            // It belongs to a string.
    if (!one.is_read(now_ms_) || one.end_ms() != end_ms) continue;
    if (!may_be_set_aside({one.generation, end_ms})) return one.generation;
  }
  const auto newest = std::max(open_.clock().hlc(), entry_.newest_generation);
  const auto id = crdt::new_generation(newest, open_.horizon(), newest);
  write_ttl(id, end_ms, core::ChangeKind::creation);
  return {id, deadline_ms};
}

// The beginning of the key of a share that adds to this field.
core::Bytes Generations::field_generation_to_write(core::BytesView field) {
  std::optional<crdt::Candidate> longest;
  const auto mark = open_.mark_of(field).live_from;
  const auto reading = open_.read(field, mark, [&](const crdt::Part& part) {
    if (!entry_.has(part.generation)) return false;
    if (!crdt::is_over(part.end_ms, now_ms_)) {
      crdt::prefer(longest, {{part.field_generation}, part.end_ms});
    }
    return true;
  });
  if (!longest) {
    // The field is absent. Its new generation must lie after the mark, or reads would skip it.
    const auto newest =
        mark == no_generation ? core::Hlc{} : std::max(reading.newest_generation, mark);
    return core::encode_field_ttl(
        field, crdt::new_generation(open_.clock().hlc(), open_.horizon(), newest));
  }
  auto ttl_key = core::encode_field_ttl(field, longest->generation.id);
  // As for a string: the increment may outlast the value, and must still expire.
  if (longest->generation.id == reading.written && longest->end_ms != 0) {
    if (const auto value = open_.head_at(field)) copy_ttl(ttl_key, *value);
  }
  return ttl_key;
}

// ---- changing TTLs ------------------------------------------------------------------------------

// The generation is that of a string or field value which this node has yet to get. Its TTL cannot
// be changed here: wherever the value is, its own TTL holds. `known`: the stamp under its key.
bool Generations::awaits_value(const core::Stamp& generation, const core::Stamp& known) const {
  if (!generation.origin) return false;   // It has no value.
  if (generation <= known) return false;  // The value is here, or has been replaced.
  // Below this bound, a current node lacks only values that were purged or are lost for good.
  const auto& stability = open_.storage().stability;
  const bool is_covered = stability.membership_history().covers(generation.origin, generation.hlc);
  const auto bound = is_covered ? stability.completeness() : open_.horizon();
  return !stability.is_current() || generation.hlc > bound;
}

// New stamps for the TTL record at `ttl_key` must lie above this.
core::Hlc Generations::last_change_of(core::BytesView ttl_key) {
  return std::max(core::split_element(ttl_key).first_generation().hlc,
                  open_.head_at(ttl_key).value_or(core::RecordHead{}).made().hlc);
}

// Repeats the TTL of a string or field in a TTL record, unless it has one. The record gets the
// stamp of the value's last change, so the two merge in the same order and cannot expire at
// different times.
void Generations::copy_ttl(core::BytesView ttl_key, const core::RecordHead& value) {
  if (!core::holds(Guard::increment_copies_ttl) || open_.head_at(ttl_key)) return;
  const auto now = transaction_.stamp_above(value.made().hlc);
  transaction_.write_stamped(ttl_key, {crdt::ttl_record_of(value, now)});
  open_.note_ttl_record(value.stamp);
}

void Generations::write_ttl_record(core::BytesView ttl_key, std::uint64_t end_ms,
                                   core::ChangeKind kind) {
  STARLING_ASSERT(kind == core::ChangeKind::write || kind == core::ChangeKind::creation);
  auto head = crdt::ttl_record(crdt::later_end(end_ms, now_ms_),
                               transaction_.stamp_above(last_change_of(ttl_key)));
  head.kind = kind;
  transaction_.write_stamped(ttl_key, {head});
}

void Generations::write_ttl(const core::Stamp& generation, std::uint64_t end_ms,
                            core::ChangeKind kind) {
  const auto before = open_.end_of(generation);
  write_ttl_record(core::encode_key_ttl(key_, generation), end_ms, kind);
  open_.note_ttl_record(generation);
  open_.follow_ttl(generation, before);
}

// Whether an increment can miss the TTL that the number at `key`, a string or field, is about to
// get. Later increments copy that TTL themselves.
bool Generations::needs_ttl_record(core::BytesView key) {
  const auto value = open_.head_at(key).value_or(core::RecordHead{});
  if (entry_.counts.newest_share > value.stamp.hlc) return true;  // It may have one already.
  // If no peer has seen the value, they get only the version with the TTL (unsent_values.h). A key
  // that is set and given a TTL again and again therefore stays one record.
  return !transaction_.withhold(key);
}

// Amends the string or field at `key`. If it `may_have_increments`, here or on another node, they
// get the TTL in a record, because they can outlast the value.
void Generations::amend_value(core::BytesView key, core::BytesView ttl_key, std::uint64_t expiry_ms,
                              bool may_have_increments) {
  // Nobody has seen a value of this call without its TTL.
  if (!entry_.has_shares && transaction_.set_written_expiry(key, expiry_ms)) return;
  const bool needs_record = may_have_increments && core::holds(Guard::expire_of_number);
  // An existing record must follow the value in any case.
  const bool has_record = needs_record || (entry_.has_ttl_records && open_.head_at(ttl_key));
  const auto* const amended =
      transaction_.amend(key, expiry_ms, has_record ? last_change_of(ttl_key) : core::Hlc{});
  if (amended == nullptr || !has_record) return;
  const auto head = amended->head;
  const auto now = transaction_.stamp_above(head.made().hlc);
  transaction_.write_stamped(ttl_key, {crdt::ttl_record_of(head, now)});
  open_.note_ttl_record(head.stamp);
  entry_.has_element_shares |= core::is_element(key);
}

void Generations::amend(std::uint64_t expiry_ms) {
  open_.mark_changed();
  const auto known = open_.base() ? open_.base()->stamp : core::Stamp{};
  // Hosts that created the key independently have begun several generations. All that are visible
  // here get the TTL. The loop uses a copy, because write_ttl() changes the list.
  for (const auto& one : std::vector{entry_.counts.generations}) {
    const auto& [id, deadline_ms] = one.generation;
    if (!one.is_read(now_ms_)) continue;
    if (open_.is_of_string(id)) continue;  // The string itself is amended below.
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
    open_.reload_base();
  }
  open_.follow_base_within_call();
}

void Generations::amend_sibling(core::BytesView sibling_key, core::Stamp stamp,
                                std::uint64_t expiry_ms) {
  const auto before = open_.end_of(stamp);
  amend_value(sibling_key, core::encode_key_ttl(key_, stamp), expiry_ms, true);
  open_.follow_ttl(stamp, before);
  open_.follow_base_within_call();
}

void Generations::amend_field(core::BytesView name, std::uint64_t expiry_ms) {
  const auto key = crdt::element_key(key_, core::Kind::field, name);
  const auto value = open_.head_at(key).value_or(core::RecordHead{});
  const auto known = std::max(value.stamp, entry_.floor);
  std::vector<crdt::Part> parts;  // One of each generation of the field.
  open_.read(key, open_.mark_of(key).live_from, [&](const crdt::Part& part) {
    if (!entry_.has(part.generation) || crdt::is_over(part.end_ms, now_ms_)) return false;
    if (!std::ranges::contains(parts, part.field_generation, &crdt::Part::field_generation))
      parts.push_back(part);
    return false;  // Only the parts are of interest, not their sum.
  });
  open_.change_element(key, no_generation, [&](const crdt::Reading& before) {
    const bool is_number = !before.payload || crdt::Decimal::parse(*before.payload);
    for (const auto& part : parts) {
      const auto& id = part.field_generation;
      const auto ttl_key = core::encode_field_ttl(key, id);
      if (id == value.stamp && id > entry_.floor) {  // The value is here, and carries the TTL.
        const auto end_ms = crdt::earlier_end(expiry_ms, part.generation.deadline_ms);
        amend_value(key, ttl_key, end_ms, is_number && needs_ttl_record(key));
      } else if (awaits_value(id, known)) {
        transaction_.refuse(Refusal::value_in_transit);
      } else {
        // These increments never had a value, or have outlasted it.
        write_ttl_record(ttl_key, expiry_ms, core::ChangeKind::write);
      }
    }
  });
}

// ---- records that an operator restores ----------------------------------------------------------

Generations::FormerTtl Generations::former_ttl_of(const core::ElementKey& key,
                                                  const core::Record& lost) {
  // A value that lost a type conflict was withdrawn by giving it an expiry. That is no TTL.
  const auto has_run_out = [&](const core::Stamp& id, std::uint64_t end_ms) {
    return crdt::is_over(end_ms, now_ms_) && !(id.origin && end_ms == crdt::end_if_withdrawn(id));
  };
  const auto generation = crdt::split_value(key, lost.value).generation;
  const auto end_ms = open_.end_of(generation.id).ms;
  if (has_run_out(generation.id, end_ms) || crdt::is_over(generation.deadline_ms, now_ms_))
    return FormerTtl::expired;
  bool is_known = end_ms != 0 || entry_.has(generation) || open_.is_of_string(generation.id);
  if (key.is_share && key.kind == core::Kind::field) {
    const auto field_ms = field_expiry_of(key);
    if (has_run_out(key.first_generation(), field_ms)) return FormerTtl::expired;
    is_known &= field_ms != 0;
  }
  // A TTL record is purged after the horizon has passed its end, and so every write before that.
  return is_known || lost.head.stamp.hlc > open_.horizon() ? FormerTtl::none_or_running
                                                           : FormerTtl::unknown;
}

void Generations::resume(const core::Generation& former) {
  const core::Generation generation{restorable(former.id, open_.clock()), former.deadline_ms};
  const auto end_ms = crdt::earlier_end(open_.end_of(generation.id).ms, generation.deadline_ms);
  if (end_ms == 0 || open_.has_ended(generation)) return;
  resumed_ = may_be_set_aside({generation, end_ms}) ? begin_generation(end_ms) : generation;
}

void Generations::restore_ttl(core::BytesView ttl_key, std::uint64_t end_ms) {
  const auto key = core::split_element(ttl_key);
  const auto generation = restorable(key.first_generation(), open_.clock());
  if (key.kind == core::Kind::ttl) {
    write_ttl(generation, end_ms);
    return open_.follow_base();
  }
  entry_.has_ttl_records = entry_.has_element_shares = true;
  open_.change_element(key.element, generation.hlc, [&](const auto&) {
    write_ttl_record(core::encode_field_ttl(key.element, generation), end_ms,
                     core::ChangeKind::write);
  });
}

std::uint64_t Generations::field_expiry_of(const core::ElementKey& share) {
  const auto ttl_key =
      core::encode_field_ttl(share.element, restorable(share.first_generation(), open_.clock()));
  return open_.head_at(ttl_key).value_or(core::RecordHead{}).expiry_ms;
}

bool Generations::has_data_under(core::BytesView ttl_key) {
  const auto key = core::split_element(ttl_key);
  const auto id = key.first_generation();
  if (key.kind == core::Kind::ttl) {
    return std::ranges::any_of(entry_.counts.generations,
                               [&](auto& one) { return one.generation.id == id; });
  }
  bool has_gain = false;
  open_.each_reading(
      core::range_beginning(core::Bytes{ttl_key}), 0,
      [&](const crdt::Part&) { return has_gain = true; },
      [](const auto&, const auto&) { return true; });
  return has_gain;
}

// ---- retired TTL records: see crdt::reinstated() ------------------------------------------------

bool Generations::has_gain_under(core::BytesView ttl_key) {
  if (!entry_.has_shares) return false;
  const auto ttl = core::split_element(ttl_key);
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
void Generations::retire_ttl_records(const core::Range& range) {
  // Release 0.4 rejects retired records.
  if (!entry_.has_ttl_records || !open_.storage().are_all_upgraded) return;
  // Under a max_ttl they age without waiting for other members, so shares could miss them.
  if (open_.storage().max_ttl.find(key_) != nullptr) return;
  std::vector<core::Bytes> ttl_keys;
  std::size_t rows = 0;
  transaction_.each(range, core::Direction::backwards, 0, [&](const crdt::Row& row) {
    const auto key = core::split_element(row.key, key_.size());
    // Other generations are those of collections and plain counters, which may be used again.
    const bool is_of_value = key.is_ttl && key.first_generation().origin;
    if (is_of_value && !row.is_retired && row.expiry_ms > now_ms_) ttl_keys.emplace_back(row.key);
    return ++rows < limits::retire_rows_max;
  });
  for (const auto& ttl_key : ttl_keys) {
    const auto head = open_.head_at(ttl_key);
    // A record from the future cannot be amended, and must not make the call fail.
    if (!head || open_.clock().is_future(head->made().hlc)) continue;
    if (has_gain_under(ttl_key)) continue;  // Those increments still need it.
    amend_ttl_record(ttl_key, *head, core::ChangeKind::replacement);
  }
}

void Generations::amend_ttl_record(core::BytesView ttl_key, core::RecordHead head,
                                   core::ChangeKind kind) {
  STARLING_ASSERT(kind == core::ChangeKind::replacement || kind == core::ChangeKind::ttl_copy);
  head.amend(kind, transaction_.stamp_above(head.made().hlc));
  transaction_.write_stamped(ttl_key, {head});
}

std::optional<ports::KeyedRecord> Generations::retired_ttl_of(const core::ElementKey& share) {
  const auto id = share.first_generation();
  if (!entry_.has_ttl_records) return std::nullopt;
  // Only the TTL records of strings and field values are ever retired.
  if (!id.origin || share.kind == core::Kind::scored) return std::nullopt;
  auto ttl_key = share.kind == core::Kind::number ? core::encode_key_ttl(key_, id)
                                                  : core::encode_field_ttl(share.element, id);
  const auto head = open_.head_at(ttl_key);
  if (!head || !head->is_retired()) return std::nullopt;
  return ports::KeyedRecord{std::move(ttl_key), {*head}};
}

}
