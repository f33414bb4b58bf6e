#include "sim/join_book.h"

#include <format>

#include "sim/checkers.h"
#include "support/writes.h"

namespace starling::sim {

void JoinBook::on_batch(std::size_t host, const ports::Batch& batch, core::Hlc purge_bound) {
  auto& keys = keys_[host];
  for (const auto& [key, head] : batch.removals) {
    if (head.tombstone && has_passed(purge_bound, head)) keys[key].purged = head.stamp;
  }
  for (const auto& change : testing::writes_of(batch)) {
    auto& key = keys[change.key];
    const auto& head = change.after.head;
    const auto purged = std::exchange(key.purged, {});
    // A value with a TTL may have expired.
    if (core::purgeable_from(head)) continue;
    const bool was_held = !key.values.insert(head.stamp).second;
    if (was_held && head.stamp < purged) undone_[{change.key, head.stamp}] = purged;
  }
  for (const auto& conflict : batch.conflicts) {
    if (conflict.record.head.tombstone) listed_.insert({conflict.key, conflict.winner.head.stamp});
  }
}

Violations JoinBook::violations() const {
  Violations violations;
  for (const auto& [value, purged] : undone_) {
    if (listed_.contains(value)) continue;
    violations.push_back(
        {"a join loses nothing in silence",
         std::format("{} of {} is back, and its delete at {} is on no list",
                     text_of_key(value.first), stamp_text(value.second), stamp_text(purged))});
  }
  return violations;
}

}
