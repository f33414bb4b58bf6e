#include "sim/conflict_book.h"

#include <algorithm>
#include <deque>
#include <format>

#include "core/key.h"
#include "core/limits.h"
#include "crdt/element.h"
#include "crdt/stub.h"
#include "sim/sibling_book.h"
#include "sim/type_book.h"
#include "support/writes.h"

namespace starling::sim {

void ConflictBook::on_new_disk(std::size_t host, const Contents& contents) {
  const auto is_of_host = [host](const auto& entry) { return entry.first.second == host; };
  std::erase_if(newest_, is_of_host);
  std::erase_if(held_, is_of_host);
  std::erase_if(swept_, is_of_host);
  std::erase_if(equalled_on_, is_of_host);
  std::erase_if(elements_, is_of_host);
  std::erase_if(floors_, is_of_host);
  ports::Batch all;
  for (const auto& [key, record] : contents) all.records.add_write(key, {}, record);
  on_batch(host, without_ruled_keys(std::move(all)), {});
}

void ConflictBook::on_batch(std::size_t host, const ports::Batch& batch, core::Hlc now,
                            core::Hlc horizon) {
  const auto soon_ms = now.ms() + 1000;
  for (const auto& [key, head] : batch.removals) {
    if (core::is_element(key)) swept_[{key, host}].insert(head.stamp);
  }
  for (const auto& change : testing::writes_of(batch)) {
    const auto& [key, before, after, before_bytes, is_before_unreadable, is_ours] = change;
    const auto& head = after.head;
    if (core::is_share(key)) continue;  // Its versions join.
    if (is_uploaded(key)) continue;     // The satellite decides, and only its own version counts.
    const bool is_harmless = is_no_loss(host, change, soon_ms);
    if (core::is_element(key)) {
      elements_[{key, host}] = after;
    } else {
      floors_[{key, host}] = std::max(floors_[{key, host}], head.stamp);
    }
    if (core::is_ttl_record(key)) continue;
    auto& newest = newest_[{key, host}][head.stamp.origin];
    // One transaction may write a record and amend it.
    const bool is_new =
        head.stamp.origin == head.amended.origin && !seen_.contains({key, head.stamp});
    if (is_ours && (!head.is_amended() || is_new)) {
      auto& seen = seen_[{key, head.stamp}];
      const auto add = [&](const core::Stamp& stamp) {
        seen.insert(stamp);
        ended_.insert({key, stamp});
      };
      // The last record may have been purged.
      if (held_.contains({key, host})) add(held_.at({key, host}));
      for (const auto& stamp : swept_[{key, host}]) add(stamp);
      // Power loss may have taken the last record.
      if (before) add(before->stamp);
      if (newest.origin) add(newest);
      equalled_before_[{key, head.stamp}] = equalled_on_[{key, host}];
      if (core::is_element(key)) {
        const core::Bytes base{core::key_for_users(key)};
        written_after_[{key, head.stamp}] = {base, floors_[{base, host}]};
        // An element that arrives together with the delete of its key is in no batch. Only the
        // context shows that the host has had it. TypeBook checks what that delete has ended.
        for (const auto& stamp : after.context) {
          if (stamp < floors_[{base, host}]) add(stamp);
        }
      } else {
        note_elements_seen(host, {key, head.stamp});
      }
    }
    if (head.is_amended() && head.expiry_ms != 0) ended_.insert({key, head.stamp});
    newest = held_[{key, host}] = head.stamp;
    if (head.tombstone) deletes_.insert({key, head.stamp});
    // A corrupt record may be replaced by an older one.
    if (is_ours || !before || before->stamp >= head.stamp || before->is_expired(soon_ms)) continue;
    const bool is_equal =
        before->value_hash == head.value_hash && before->tombstone == head.tombstone;
    if (is_equal || is_harmless) equalled_on_[{key, host}].insert(before->stamp);
    if (is_harmless) ended_.insert({key, before->stamp});
    if (is_harmless || (before->tombstone && has_seen_effect({key, head.stamp}, before->stamp)))
      continue;
    if (is_equal)
      equalled_by_[{key, before->stamp}] = std::max(equalled_by_[{key, before->stamp}], head.stamp);
    if (!is_equal && !has_seen({key, head.stamp}, before->stamp)) {
      expected_.try_emplace({key, before->stamp}, head.stamp);
      const Write loser{key, before->stamp};
      if (before->stamp.hlc <= horizon && (ended_.contains(loser) || before->tombstone))
        stale_.insert(loser);
    }
  }
  for (const auto& conflict : batch.conflicts) {
    if (is_uploaded(conflict.key)) continue;
    const auto& loser = conflict.record.head.stamp;
    journaled_.insert({conflict.key, loser});
    if (has_seen({conflict.key, conflict.winner.head.stamp}, loser)) {
      false_ones_.try_emplace({conflict.key, loser}, conflict.winner.head.stamp);
      if (conflict.winner.context.size() >= core::limits::context_entries_max)
        beyond_context_.insert({conflict.key, loser});
    }
  }
}

void ConflictBook::note_elements_seen(std::size_t host, const Write& write) {
  const auto begin = core::begin_of_elements(write.first);
  for (auto at = held_.lower_bound({begin, 0});
       at != held_.end() && at->first.first.starts_with(begin); ++at) {
    if (at->first.second != host) continue;
    elements_seen_[write].insert(at->second);
    ended_.insert({at->first.first, at->second});
  }
}

bool ConflictBook::has_seen_effect(const Write& later, const core::Stamp& deleted) const {
  const auto& key = later.first;
  const auto has_seen_refill = [&](const core::Stamp& write) {
    const auto seen = elements_seen_.find({key, write});
    return seen != elements_seen_.end() &&
           std::ranges::any_of(seen->second, [&](const core::Stamp& element) {
             return element.origin == deleted.origin && element > deleted;
           });
  };
  return has_seen_refill(later.second) || has_seen_any(later, [&](const core::Stamp& other) {
           return (other > deleted && deletes_.contains({key, other})) || has_seen_refill(other);
         });
}

bool ConflictBook::has_seen_removal(const Write& later, const core::Stamp& earlier) const {
  const auto removal = written_after_.find(later);
  if (removal == written_after_.end()) return false;
  const auto removed = elements_seen_.find(removal->second);
  return removed != elements_seen_.end() && removed->second.contains(earlier);
}

bool ConflictBook::has_held_before_equal(const Write& later, const core::Stamp& earlier) const {
  const auto has_held = [&](const core::Stamp& write) {
    const auto held = equalled_before_.find({later.first, write});
    return held != equalled_before_.end() && held->second.contains(earlier);
  };
  return has_held(later.second) || has_seen_any(later, has_held);
}

// TypeBook checks what deletes and TTLs end.
bool ConflictBook::is_no_loss(std::size_t host, const testing::Write& change,
                              std::uint64_t now_ms) {
  if (!core::is_element(change.key) || !change.before) return false;
  const auto key = core::split_element(change.key);
  if (change.before->stamp <= floors_[{core::Bytes{key.base}, host}]) return true;
  if (change.before->tombstone) return crdt::is_placeholder(change.key, *change.before);
  // The host saw it expire, and has no value to journal.
  if (crdt::is_stub(change.key, elements_[{change.key, host}])) return true;
  const auto before = crdt::split_value(key, elements_[{change.key, host}].value);
  return elements_[{core::encode_key_ttl(key.base, before.generation.id), host}].head.is_expired(
             now_ms) ||
         (!change.after.head.tombstone &&
          before.payload == crdt::split_value(key, change.after.value).payload);
}

void ConflictBook::on_start(std::size_t host, const Contents& contents) {
  for (const auto& [key, record] : contents) {
    if (core::is_element(key)) elements_[{key, host}] = record;
  }
}

bool ConflictBook::has_seen(const Write& later, const core::Stamp& earlier) const {
  return has_seen_any(later, [&](const core::Stamp& one) { return one == earlier; });
}

bool ConflictBook::has_seen_any(const Write& later,
                                const std::function<bool(const core::Stamp&)>& is_sought) const {
  std::set<core::Stamp> visited;
  for (std::deque open{later.second}; !open.empty(); open.pop_front()) {
    const auto found = seen_.find({later.first, open.front()});
    if (found == seen_.end()) continue;
    for (const auto& stamp : found->second) {
      if (is_sought(stamp)) return true;
      if (visited.insert(stamp).second) open.push_back(stamp);
    }
  }
  return false;
}

std::uint64_t ConflictBook::journaled(bool of_typed_keys) const {
  return static_cast<std::uint64_t>(std::ranges::count_if(
      journaled_, [&](const Write& loser) { return is_typed(loser.first) == of_typed_keys; }));
}

Violations ConflictBook::violations() const {
  Violations violations;
  for (const auto& [loser, winner] : expected_) {
    if (equalled_by_.contains(loser) && equalled_by_.at(loser) > winner) continue;
    if (journaled_.contains(loser) || has_seen_removal({loser.first, winner}, loser.second))
      continue;
    if (has_held_before_equal({loser.first, winner}, loser.second)) continue;
    const auto stands_for_it = [&](const Write& other) {
      return other.first == loser.first && has_seen(other, loser.second);
    };
    // An old disk, or a host that lags, can hold a write whose successor is in a journal.
    if (std::ranges::any_of(journaled_, stands_for_it)) continue;
    const auto excuse = excuse_if(stale_.contains(loser), Exemption::deleted_meanwhile);
    violations.push_back(
        {Invariant::no_loser_in_silence,
         std::format("{} of {} lost to {}, which had not seen it", text_of_key(loser.first),
                     stamp_text(loser.second), stamp_text(winner)),
         excuse, loser.first, loser.second, winner});
  }
  for (const auto& [loser, winner] : false_ones_) {
    const auto usual =
        is_typed(loser.first) ? Exemption::false_typed_conflict : Exemption::false_conflict;
    violations.push_back({Invariant::journals_are_true,
                          std::format("{} of {} was seen by {}", text_of_key(loser.first),
                                      stamp_text(loser.second), stamp_text(winner)),
                          beyond_context_.contains(loser) ? Exemption::full_context : usual});
  }
  return violations;
}

}
