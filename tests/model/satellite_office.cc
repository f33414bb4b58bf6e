#include "model/satellite_office.h"

#include <algorithm>

#include "core/assert.h"

namespace starling::model::satellites {
namespace {

// Returns whether `taker` has changed.
bool merge_all(Store& taker, const Store& giver) {
  const auto before = taker.version();
  // Base records go last, because a replacement must follow its elements.
  for (const auto& [key, record] : giver.records()) {
    if (key.part != Part::base) taker.merge(key, record);
  }
  for (const auto& [key, record] : giver.records()) {
    if (key.part == Part::base) taker.merge(key, record);
  }
  return taker.version() != before;
}

}

Office::Office(core::Prng& prng, std::size_t size) : prng_{prng} {
  while (members.size() < size) {
    members.push_back({.id = {members.size() + 1}, .store = Store{now_ms}});
    restart(members.back());
  }
}

Member* Office::find(std::uint16_t process) {
  const auto found = std::ranges::find(members, process, &Member::process);
  return found == members.end() ? nullptr : &*found;
}

core::Stamp Office::next_stamp(const Member& member) {
  return {core::Hlc::from_ms(++now_ms), member.id};
}

core::Hlc Office::highest_horizon() const {
  return std::max(members.front().horizon, members.back().horizon);
}

bool Office::has_dropped(const Key& key, const core::Stamp& stamp) const {
  const auto has_value = [&](const Member& member) {
    const auto* const field = member.store.find(key);
    return field && field->head.stamp == stamp && !field->head.tombstone && !field->is_stub;
  };
  return stubbed_.contains(stamp) && std::ranges::none_of(members, has_value);
}

// ---- commands -----------------------------------------------------------------------------------

void Office::write(Member& member, const Key& key, const Record& record) {
  // A member that is behind may continue a generation or share that the other one has purged.
  if (member.synced < highest_horizon()) set_back_.insert(key.name);
  history.emplace_back(key, record);
  member.store.merge(key, record);
}

// As Collection::replace(): resets the shares, and retires the TTL records of former strings.
void Office::write_base(Member& member, Name name, core::RecordHead head) {
  for (auto [key, record] : member.store.range(name, Part::share)) {
    if (record.head.is_reset()) continue;
    auto share = record.share;
    share.take_all();
    record.set_share(share);
    record.head.amended = next_stamp(member);
    write(member, key, record);
  }
  for (auto [key, ttl] : member.store.range(name, Part::ttl)) {
    if (!key.generation.origin) continue;
    if (ttl.head.is_retired() || ttl.head.expiry_ms <= now_ms) continue;
    ttl.head.amend(core::ChangeKind::replacement, next_stamp(member));
    write(member, key, ttl);
  }
  head.stamp = next_stamp(member);
  auto base = Record::of(head);
  if (name == Name::ruled) {
    base.context = core::context_under_rule(member.store.writes(name), member.horizon, member.id);
  }
  write(member, {name}, base);
}

void Office::set(Member& member, Name name, std::uint64_t expiry_ms) {
  write_base(member, name, {.value_hash = 1, .expiry_ms = expiry_ms});
}

void Office::del(Member& member, Name name) { write_base(member, name, {.tombstone = true}); }

// As Generations::amend().
void Office::expire(Member& member, Name name, std::uint64_t expiry_ms) {
  const auto floor = member.store.floor(name);
  std::set<core::Stamp> generations;
  for (const auto& one : member.store.view(name)) {
    generations.insert(one.key.part == Part::base ? one.stamp : one.generation);
  }
  for (const auto& generation : generations) {
    const Key ttl_key{name, Part::ttl, generation};
    if (generation == floor) {
      auto string = *member.store.find({name});
      string.head.expiry_ms = expiry_ms;
      string.head.amend(core::ChangeKind::ttl_change, next_stamp(member));
      write(member, {name}, string);
      if (name != Name::counter) continue;
      write(member, ttl_key, Record::of(crdt::ttl_record_of(string.head, next_stamp(member))));
      continue;
    }
    const bool awaits_string = generation.origin && generation > floor;
    if (awaits_string && generation.hlc > member.completeness) continue;
    write(member, ttl_key, Record::of(crdt::ttl_record(expiry_ms, next_stamp(member))));
  }
}

// The visible generation that ends last, or a new one.
core::Stamp Office::generation_to_write(const Member& member, Name name) {
  std::optional<crdt::Candidate> longest;
  for (const auto& one : member.store.view(name)) {
    crdt::prefer(longest, {{one.key.part == Part::base ? one.stamp : one.generation}, one.end_ms});
  }
  return longest ? longest->generation.id : core::Stamp{next_stamp(member).hlc, {}};
}

void Office::write_field(Member& member, const Key& key, const core::Stamp& generation) {
  auto field = Record::of({.stamp = next_stamp(member), .value_hash = 1});
  field.generation = generation;
  write(member, key, field);
}

void Office::hset(Member& member, std::uint64_t field) {
  write_field(member, {.name = Name::hash, .part = Part::field, .id = field},
              generation_to_write(member, Name::hash));
}

void Office::hdel(Member& member, std::uint64_t field) {
  write(member, {.name = Name::hash, .part = Part::field, .id = field},
        Record::of({.stamp = next_stamp(member), .tombstone = true}));
}

void Office::replace_config(Member& member, std::uint64_t other_field) {
  auto base = Record::of({.stamp = next_stamp(member), .tombstone = true});
  write_field(member, constant_field, {});
  write_field(member, {.name = Name::config, .part = Part::field, .id = other_field}, {});
  base.head.amend(core::ChangeKind::replacement, next_stamp(member));
  write(member, {Name::config}, base);
}

// A member continues its share, unless that is reset and the other member may have purged it.
Key Office::own_share_key(const Member& member, const core::Stamp& generation) {
  for (const auto& [key, record] : member.store.range(Name::counter, Part::share)) {
    if (key.generation != generation || key.writer != member.id) continue;
    if (!record.head.is_reset() || record.share.added.last() > member.synced) return key;
  }
  return {Name::counter, Part::share, generation, member.id, now_ms};
}

// As Shares::add().
void Office::increment(Member& member, Increments amount) {
  const auto generation = generation_to_write(member, Name::counter);
  const Key ttl_key{Name::counter, Part::ttl, generation};
  const auto* const ttl = member.store.find(ttl_key);
  const auto* const base = member.store.find({Name::counter});
  if (!ttl && base && base->head.stamp == generation && base->head.expiry_ms != 0) {
    write(member, ttl_key, Record::of(crdt::ttl_record_of(base->head, next_stamp(member))));
  } else if (ttl && ttl->head.is_retired()) {
    auto needed = *ttl;
    needed.head.amend(core::ChangeKind::ttl_copy, next_stamp(member));
    write(member, ttl_key, needed);
  }

  const auto now = next_stamp(member);
  const auto key = own_share_key(member, generation);
  const auto* const stored = member.store.find(key);
  auto record = stored ? *stored : Record::of({.stamp = now});
  if (stored) record.head.amended = now;
  record.generation = generation;
  auto share = record.share;
  auto& runs = share.added.runs;
  if (runs.empty() || runs.back().id.nonce != member.process) {
    runs.push_back({.id = {now.hlc, member.process}});
  }
  runs.back().total += {.count = 1, .last = now.hlc, .sum = {crdt::Decimal::from_bits(amount)}};
  record.set_share(share);
  write(member, key, record);
}

// ---- events -------------------------------------------------------------------------------------

// Records travel in any order, except that a replacement follows its elements.
void Office::send_one() {
  if (members.size() < 2) return;
  const auto from = prng_.below(2);
  const auto& giver = members[from].store;
  auto& taker = members[1 - from];
  std::vector<Key> fresh;
  for (const auto& [key, record] : giver.records()) {
    if (record.head.made().hlc <= taker.synced) continue;
    if (!taker.store.successor_of(key, record)) fresh.push_back(key);
  }
  if (fresh.empty()) return;
  const auto chosen = fresh[prng_.below(fresh.size())];
  if (chosen == Key{Name::config}) {
    for (const auto& [key, field] : giver.range(Name::config, Part::field)) {
      taker.store.merge(key, field);
    }
  }
  taker.store.merge(chosen, *giver.find(chosen));
}

// The member has come from a snapshot. It keeps only what it has written since, and restarts.
void Office::catch_up(Member& behind, const Member& current) {
  Store store{now_ms};
  merge_all(store, current.store);
  for (const auto& [key, record] : behind.store.records()) {
    if (record.head.made().hlc > current.synced) store.merge(key, record);
  }
  behind.store = std::move(store);
  behind.completeness = current.horizon;
  restart(behind);
}

void Office::sync() {
  auto& first = members.front();
  auto& last = members.back();
  const auto horizon = highest_horizon();
  if (first.synced < horizon) catch_up(first, last);
  // What a store derives in one round travels in the next.
  bool has_changed = members.size() == 2;
  for (int round = 0; has_changed; ++round) {
    STARLING_ASSERT(round < 5);
    has_changed = merge_all(first.store, last.store);
    has_changed |= merge_all(last.store, first.store);
  }
  ++now_ms;
  for (auto& member : members) {
    member.synced = core::Hlc::from_ms(now_ms);
    member.horizon = horizon;
    member.store.purge(horizon);
  }
}

void Office::acknowledge() {
  auto& member = any_member();
  // The completeness can also end between two writes that had not seen each other.
  const auto lag_ms = prng_.chance(1, 4) ? prng_.below(20) : 0;
  if (member.synced.ms() < lag_ms) return;
  const auto reached = core::Hlc::from_ms(member.synced.ms() - lag_ms);
  member.completeness = std::max(member.completeness, reached);
}

void Office::settle() {
  sync();
  for (auto& member : members) member.completeness = member.synced;
}

void Office::purge(Member& member, std::uint64_t window_ms) {
  const auto complete = std::min(members.front().completeness, members.back().completeness);
  if (complete.ms() < window_ms) return;
  member.horizon = std::max(member.horizon, core::Hlc::from_ms(complete.ms() - window_ms));
  member.store.purge(member.horizon);
}

void Office::make_stubs(Member& member) {
  for (const auto& stamp : member.store.make_stubs()) stubbed_.insert(stamp);
}

void Office::restart(Member& member) {
  member.process = ++processes_;
  member.store.changes.clear();
}

void Office::take_snapshot() {
  if (!snapshot_) snapshot_ = members.front();
}

void Office::have_accident() {
  enum class Accident { member_is_lost, member_is_rolled_back, office_is_restored };
  std::vector<Accident> possible;
  if (members.size() == 2) possible.push_back(Accident::member_is_lost);
  if (snapshot_) possible.push_back(Accident::member_is_rolled_back);
  if (snapshot_) possible.push_back(Accident::office_is_restored);
  if (has_had_accident_ || possible.empty()) return;
  has_had_accident_ = true;

  const auto accident = possible[prng_.below(possible.size())];
  if (accident == Accident::member_is_lost) {
    members.erase(members.begin());
  } else {
    members.front() = *snapshot_;
    restart(members.front());
    if (accident == Accident::office_is_restored && members.size() == 2) members.pop_back();
  }

  for (const auto& write : history) {
    const auto holds_it = [&](const Member& member) {
      const auto& [key, record] = write;
      return record.head.made().hlc <= member.synced || member.store.successor_of(key, record);
    };
    if (std::ranges::none_of(members, holds_it)) set_back_.insert(write.first.name);
  }
  // The snapshot may have values that all members had dropped.
  if (!stubbed_.empty()) set_back_.insert(Name::hash);
}

}
