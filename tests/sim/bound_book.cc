#include "sim/bound_book.h"

#include <algorithm>
#include <utility>

#include "replica/state/heard_writes.h"

namespace starling::sim {

Violations BoundBook::on_batch(core::NodeId node, const ports::Batch& batch, const History& history,
                               const Holdings& holdings) {
  const auto saved = std::ranges::find(batch.meta, ports::Meta::heard,
                                       &std::pair<ports::Meta, core::Bytes>::first);
  if (saved == batch.meta.end()) return {};
  const stability::Stability without_frontiers{node, {}, {}};
  const replica::HeardWrites heard{node, without_frontiers, saved->second};
  auto& [next, above] = nodes_[node];
  while (next < history.writes().size()) above.push_back(next++);
  Violations violations;
  std::erase_if(above, [&](std::size_t index) {
    const auto& write = history.writes()[index];
    if (write.fate == Fate::open) return false;
    if (write.fate != Fate::acknowledged || write.excuse || !write.rank) return true;
    const auto& key = write.intent.key;
    // A host that has joined after a purge holds neither the value nor its delete.
    if (write.rank->stamp.hlc <= holdings.horizon_of(node)) return true;
    if (!heard.holds_up_to(write.rank->made())) return false;
    if (!holdings.holds(node, key, *write.rank)) {
      violations.push_back(
          {Invariant::bounds_are_held,
           core::to_text(node) + " lacks " + text_of_key(key) + " " + rank_text(*write.rank)});
    }
    return true;
  });
  return violations;
}

}
