#include "model/satellite_store.h"

#include <algorithm>
#include <utility>

#include "core/prng.h"
#include "core/siblings.h"
#include "crdt/stub.h"

namespace starling::model::satellites {

Record Record::of(const core::RecordHead& from) {
  Record record;
  record.head = from;
  return record;
}

void Record::set_share(crdt::Share to) {
  share = std::move(to);
  head.kind = share.has_gain() ? core::ChangeKind::increment : core::ChangeKind::reset;
  head.value_hash = 0;
  for (const auto& total : {share.added.total(), share.taken.total()}) {
    head.value_hash = core::mix(head.value_hash ^ total.count);
    head.value_hash = core::mix(head.value_hash ^ std::uint64_t(total.sum.decimal.bits()));
  }
}

Increments Record::gain() const { return share.gain().decimal.bits(); }

bool Record::is_placeholder() const { return head == crdt::placeholder_for(head); }

Record joined(const Record& a, const Record& b) {
  auto record = a;
  record.head.amended = std::max(a.head.amended, b.head.amended);
  record.set_share(crdt::join(a.share, b.share));
  return record;
}

// ---- reading ------------------------------------------------------------------------------------

const Record* Store::find(const Key& key) const {
  const auto found = records_.find(key);
  return found == records_.end() ? nullptr : &found->second;
}

Store::Range Store::range(Name name, Part first, Part last) const {
  const auto after = static_cast<Part>(std::to_underlying(last) + 1);
  return {records_.lower_bound({name, first}), records_.lower_bound({name, after})};
}

std::vector<const core::Record*> Store::writes(Name name) const {
  std::vector<const core::Record*> all;
  for (const auto& [key, record] : range(name, Part::base, Part::sibling)) all.push_back(&record);
  return all;
}

core::Stamp Store::floor(Name name) const {
  const auto* const base = find({name});
  return base ? base->head.stamp : core::Stamp{};
}

crdt::End Store::end_of(Name name, const core::Stamp& generation) const {
  // While a string exists, its own TTL applies to its shares.
  const auto* const base = find({name});
  if (base && base->head.stamp == generation) return crdt::End::of(base->head);
  const auto* const ttl = find({name, Part::ttl, generation});
  return ttl ? crdt::End::of(ttl->head) : crdt::End{};
}

bool Store::has_ended(Name name, const core::Stamp& generation) const {
  return crdt::is_over(end_of(name, generation).ms, *now_ms_);
}

const Record* Store::successor_of(const Key& key, const Record& record) const {
  const auto& stamp = record.head.stamp;
  if (key.name == Name::ruled) {
    for (const auto& [other, write] : range(key.name, Part::base, Part::sibling)) {
      if (write.head.stamp == stamp || core::replaces(write, stamp)) return &write;
    }
    return nullptr;
  }
  if (key.part == Part::field && stamp <= floor(key.name)) return find({key.name});
  const auto* const ours = find(key);
  if (!ours) return nullptr;
  if (key.part == Part::share) return joined(*ours, record).head == ours->head ? ours : nullptr;
  return ours->head >= record.head ? ours : nullptr;
}

std::vector<Visible> Store::view(Name name) const {
  std::vector<Visible> visible;
  for (const auto* const write : core::survivors(writes(name))) {
    if (!write->head.is_live(*now_ms_)) continue;
    visible.push_back({.key = {name}, .stamp = write->head.stamp, .end_ms = write->head.expiry_ms});
  }
  for (const auto& [key, record] : range(name, Part::field, Part::share)) {
    if (record.head.is_dead_when_made() || has_ended(name, record.generation)) continue;
    visible.push_back({.key = key,
                       .stamp = record.head.stamp,
                       .generation = record.generation,
                       .gain = record.gain(),
                       .end_ms = end_of(name, record.generation).ms});
  }
  return visible;
}

// ---- changing -----------------------------------------------------------------------------------

void Store::put(const Key& key, Record record, Cause cause) {
  records_.insert_or_assign(key, std::move(record));
  changes.push_back({key, cause});
  ++version_;
}

void Store::erase_if(Range range, const auto& condition) {
  for (auto at = range.begin(); at != range.end();) {
    if (condition(at->second)) {
      at = records_.erase(at);
      ++version_;
    } else {
      ++at;
    }
  }
}

bool Store::merge(const Key& key, const Record& record) {
  if (key.name == Name::ruled) {
    merge_under_rule(key, record);
    return true;
  }
  if (successor_of(key, record)) return true;
  if (record.is_stub && !has_ended(key.name, record.generation)) return false;

  const auto* const ours = find(key);
  put(key, ours && key.part == Part::share ? joined(*ours, record) : record, Cause::merged);
  if (key.part == Part::base) {
    erase_if(range(key.name, Part::field),
             [&](const Record& field) { return field.head.stamp <= record.head.stamp; });
  }
  if (key.part == Part::ttl || key.part == Part::share) reinstate_ttl(key.name, key.generation);
  if (key.part == Part::ttl) replace_revived_stubs(key.name);
  return true;
}

// As Merger::store() and Merger::merge_sibling().
void Store::merge_under_rule(const Key& key, const Record& record) {
  const auto is_newer = [&](const Key& at, const Record& challenger) {
    const auto* const holder = find(at);
    return !holder || core::wins_over(challenger, *holder);
  };
  if (key.part == Part::sibling && !core::survives(record, writes(key.name))) return;
  if (const auto* const ours = find(key); ours && key.part == Part::base) {
    const bool wins = core::wins_over(record, *ours);
    const auto& loser = wins ? *ours : record;
    const Key sibling{.name = key.name, .part = Part::sibling, .writer = loser.head.stamp.origin};
    const bool stays = core::stays_as_sibling(wins ? record : *ours, loser, writes(key.name));
    if (stays && is_newer(sibling, loser)) put(sibling, loser, Cause::sibling);
  }
  erase_if(range(key.name, Part::sibling),
           [&](const Record& sibling) { return core::replaces(record, sibling.head.stamp); });
  if (is_newer(key, record)) put(key, record, Cause::merged);
}

// No store holds a retired TTL record together with a gain in its generation.
void Store::reinstate_ttl(Name name, const core::Stamp& generation) {
  const Key key{name, Part::ttl, generation};
  const auto* const ttl = find(key);
  if (!ttl || !ttl->head.is_retired()) return;
  for (const auto& [other, share] : range(name, Part::share)) {
    if (share.generation != generation || share.head.is_reset()) continue;
    return put(key, Record::of(crdt::reinstated(ttl->head)), Cause::reinstated);
  }
}

void Store::replace_revived_stubs(Name name) {
  for (const auto& [key, field] : range(name, Part::field)) {
    if (!field.is_stub || has_ended(name, field.generation)) continue;
    put(key, Record::of(crdt::placeholder_for(field.head)), Cause::placeholder);
    last_placeholder_at = core::Hlc::from_ms(*now_ms_);
  }
}

void Store::remove(const Key& key) {
  version_ += records_.erase(key);
  if (key.part == Part::ttl) replace_revived_stubs(key.name);
}

void Store::purge(core::Hlc horizon) {
  for (const auto name : all_names) {
    erase_if(range(name, Part::field, Part::share), [&](const Record& element) {
      if (element.head.is_dead_when_made()) return false;
      return end_of(name, element.generation).is_final(horizon);
    });
  }
  erase_if(records_, [&](const Record& record) {
    const auto from = core::purgeable_from(record.head);
    return from && *from <= horizon;
  });
}

std::vector<core::Stamp> Store::make_stubs() {
  std::vector<core::Stamp> stamps;
  for (auto& [key, record] : records_) {
    if (key.part != Part::field || record.head.tombstone) continue;
    const auto end_ms = end_of(key.name, record.generation).ms;
    if (!crdt::is_over(end_ms, *now_ms_)) continue;
    if (record.head.stamp.hlc.ms() >= end_ms) continue;  // A late write stays whole.
    record.is_stub = true;
    stamps.push_back(record.head.stamp);
    ++version_;
  }
  return stamps;
}

}
