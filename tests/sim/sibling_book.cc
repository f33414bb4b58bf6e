#include "sim/sibling_book.h"

#include <algorithm>
#include <format>
#include <ranges>
#include <vector>

#include "core/key.h"
#include "core/siblings.h"
#include "support/writes.h"

namespace starling::sim {
namespace {

bool is_sibling(core::BytesView key) { return core::space_of(key) == core::siblings; }

}

std::shared_ptr<const core::ConflictRules> conflict_rules() {
  static const auto rules = std::make_shared<const core::ConflictRules>(core::ConflictRules{
      {{core::begin_of_user_keys("key-2"), {.kind = core::ConflictRule::Kind::min}}},
      [](const core::ConflictRule&, core::Writes writes) {
        return std::optional{*writes.back()};
      }});
  return rules;
}

bool is_ruled(const core::Bytes& key) {
  return conflict_rules()->rule_for(core::key_for_users(key)) != nullptr;
}

ports::Batch without_siblings(const ports::Batch& batch) {
  auto rest = batch;
  auto writes = testing::writes_of(batch);
  if (std::erase_if(writes, [](const auto& change) { return is_sibling(change.key); }) > 0) {
    // The checkers look for stubs among the withdrawn writes, which precede the others of a key.
    rest.records = {};
    for (const auto& change : batch.records.all()) {
      if (change.kind != ports::Change::Kind::withdrawn) continue;
      rest.records.add_write(change.key, change.before, change.record());
      rest.records.withdraw(rest.records.all().size() - 1);
    }
    for (const auto& write : writes) testing::add_write(rest.records, write);
  }
  std::erase_if(rest.removals, [](const auto& removal) { return is_sibling(removal.key); });
  return rest;
}

Contents without_siblings(const Contents& contents) {
  auto rest = contents;
  std::erase_if(rest, [](const auto& record) { return is_sibling(record.first); });
  return rest;
}

void add_siblings(Rescued& safe, const Contents& contents) {
  for (const auto& [key, record] : contents) {
    if (!is_sibling(key)) continue;
    auto& largest = safe[core::Bytes{core::key_for_users(key)}];
    largest = std::max(largest, Rank{record.head});
  }
}

ports::Batch without_ruled_keys(ports::Batch batch) {
  auto writes = testing::writes_of(batch);
  std::erase_if(writes, [](const auto& change) { return is_ruled(change.key); });
  batch.records = testing::change_list(writes);
  std::erase_if(batch.conflicts, [](const auto& conflict) { return is_ruled(conflict.key); });
  return batch;
}

void SiblingBook::on_start(std::size_t host, const Contents& contents) {
  const auto before = std::exchange(held_[host], {});
  for (const auto& [key, record] : contents) held_[host][key] = record.head.stamp;
  // A copy that was never synced could not save a write whose other disk was lost.
  for (const auto& [record_key, stamp] : before)
    on_copy_lost({core::Bytes{core::key_for_users(record_key)}, stamp});
}

void SiblingBook::on_received(std::size_t host, std::span<const ports::KeyedRecord> records) {
  for (const auto& [key, record] : records) {
    if (!is_ruled(key)) continue;
    received_[host].insert({core::Bytes{core::key_for_users(key)}, record.head.stamp});
  }
}

void SiblingBook::on_batch(std::size_t host, const ports::Batch& batch) {
  auto& held = held_[host];
  // Siblings that a write of this turn has replaced are gone, and were seen by it.
  const auto is_own_write = [](const auto& change) {
    return change.is_ours && is_ruled(change.key);
  };
  auto before = std::ranges::any_of(testing::writes_of(batch), is_own_write)
                    ? held
                    : std::map<core::Bytes, core::Stamp>{};
  for (const auto& removal : batch.removals) held.erase(removal.key);
  for (const auto& change : testing::writes_of(batch)) {
    const core::Bytes key{core::key_for_users(change.key)};
    if (!is_ruled(key)) continue;
    const auto& head = change.after.head;
    const Write write{key, head.stamp};
    if (is_sibling(change.key)) ++siblings_;
    if (change.is_ours && !head.is_amended()) {
      writers_[write] = host;
      if (core::is_ruled(change.after)) marks_[write] = change.after.context.front().hlc;
      auto& seen = seen_[write];
      const auto see = [&](const std::map<core::Bytes, core::Stamp>& stamps) {
        for (auto at = stamps.lower_bound(core::encode_sibling(key, {}));
             at != stamps.end() && is_sibling(at->first) && core::key_for_users(at->first) == key;
             ++at) {
          seen.insert(at->second);
        }
        if (const auto newest = stamps.find(key); newest != stamps.end()) {
          seen.insert(newest->second);
        }
      };
      see(before);
      see(held);
      for (const auto& stamp : change.after.context) {
        if (received_[host].contains({key, stamp})) seen.insert(stamp);
      }
      // It may become a sibling, and be replaced, within this batch.
      before[core::encode_sibling(key, head.stamp.origin)] = head.stamp;
      const auto direct = seen;
      for (const auto& stamp : direct) {
        if (const auto theirs = seen_.find({key, stamp}); theirs != seen_.end()) {
          seen.insert(theirs->second.begin(), theirs->second.end());
        }
      }
    }
    // A write that becomes a sibling on its own host can still be lost with the power.
    const bool is_at_home = writers_.contains(write) && writers_.at(write) == host;
    if (!change.is_ours && !is_at_home && !head.tombstone && head.expiry_ms == 0)
      spread_.insert(write);
    held[change.key] = head.stamp;
  }
  note_winners(host, batch);
}

// The cause of a loss is the first winner that removes the write, rather than keeping it as a
// sibling. Other hosts may meet only a successor of that winner.
void SiblingBook::note_winners(std::size_t host, const ports::Batch& batch) {
  for (const auto& conflict : batch.conflicts) {
    const Write loser{conflict.key, conflict.record.head.stamp};
    if (!is_ruled(conflict.key) || removed_.contains(loser)) continue;
    journaled_[loser] = conflict.winner.head.stamp;
    if (holds(host, loser)) continue;
    removed_.insert(loser);
    // The entry names the newest write, even if the mark of a sibling has removed the loser.
    const auto covers = [&](const core::Stamp& stamp) {
      const auto mark = marks_.find({conflict.key, stamp});
      return mark != marks_.end() && loser.second.hlc <= mark->second;
    };
    for (const auto& stamp : held_.at(host) | std::views::values) {
      if (covers(stamp) && !covers(journaled_[loser])) journaled_[loser] = stamp;
    }
  }
}

core::Stamp SiblingBook::source_of_mark(const Write& winner, const core::Stamp& loser) const {
  if (!marks_.contains(winner) || loser.hlc > marks_.at(winner)) return winner.second;
  for (const auto& stamp : seen_.at(winner)) {
    const auto earlier = marks_.find({winner.first, stamp});
    if (earlier != marks_.end() && earlier->second == marks_.at(winner) &&
        writers_.at(earlier->first) == writers_.at(winner))
      return stamp;
  }
  return winner.second;
}

bool SiblingBook::holds(std::size_t host, const Write& write) const {
  return std::ranges::contains(held_.at(host) | std::views::values, write.second);
}

void SiblingBook::on_copy_lost(const Write& write) {
  const auto has_copy = [&](std::size_t host) { return holds(host, write); };
  if (on_lost_disks_.contains(write) && std::ranges::none_of(held_ | std::views::keys, has_copy))
    lost_.insert(write);
}

void SiblingBook::on_disk_lost(std::size_t host, std::set<Write> set_aside) {
  lost_.merge(set_aside);
  for (const auto& [record_key, stamp] : std::exchange(held_[host], {})) {
    if (is_ruled(record_key))
      on_copy_lost(*on_lost_disks_.emplace(core::key_for_users(record_key), stamp).first);
  }
}

void SiblingBook::on_rot(std::size_t host, const core::Bytes& key) {
  const auto& held = held_[host];
  if (const auto at = held.find(key); at != held.end()) {
    rotten_.insert({core::Bytes{core::key_for_users(key)}, at->second});
  }
}

Violations SiblingBook::check(const Contents& contents, const std::set<Write>& set_aside) const {
  std::map<core::Bytes, std::vector<const core::Record*>> writes;
  for (const auto& [key, record] : contents) {
    if (is_ruled(key)) writes[core::Bytes{core::key_for_users(key)}].push_back(&record);
  }
  Violations violations;
  const auto add = [&](const Write& write, const std::string& what, Excuse excuse,
                       core::Stamp winner, Symptom symptom) {
    const auto& [key, stamp] = write;
    violations.push_back({Invariant::rules_see_unseen_writes,
                          std::format("{} of {} {}", text_of_key(key), stamp_text(stamp), what),
                          rotten_.contains(write) ? Exemption::corrupt_record : excuse, key, stamp,
                          winner, symptom});
  };
  std::map<core::Bytes, std::set<core::Stamp>> seen;  // By any write of the key.
  for (const auto& [write, by_it] : seen_) {
    seen[write.first].insert(by_it.begin(), by_it.end());
  }
  std::set<Write> found;
  for (const auto& [key, all] : writes) {
    for (const auto* write : core::survivors(all)) {
      found.insert({key, write->head.stamp});
      for (const auto* other : all) {
        const auto by_other = seen_.find({key, other->head.stamp});
        const bool is_seen =
            by_other != seen_.end() && by_other->second.contains(write->head.stamp);
        if (!is_seen) continue;
        add({key, write->head.stamp}, "came back beside " + stamp_text(other->head.stamp), {},
            other->head.stamp, Symptom::other);
      }
    }
  }
  for (const auto& write : spread_) {
    if (seen[write.first].contains(write.second) || found.contains(write)) continue;
    const auto excuse = set_aside.contains(write)
                            ? Exemption::rescue_list
                            : excuse_if(lost_.contains(write), Exemption::lost_disk);
    add(write, "is lost, and nobody had seen it", excuse,
        journaled_.contains(write) ? journaled_.at(write) : core::Stamp{}, Symptom::lost_unseen);
  }
  return violations;
}

}
