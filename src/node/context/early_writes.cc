#include "node/context/early_writes.h"

#include <algorithm>

#include "core/key.h"
#include "crdt/element.h"
#include "node/limits.h"

namespace starling::node {

void EarlyWrites::clear() {
  stamps_ = {};
  received_.clear();
}

void EarlyWrites::on_stored(std::span<const ports::Change> changes, core::Hlc horizon) {
  if (is_empty()) return;
  for (const auto& change : changes) {
    if (!change.is_write() || change.is_ours) continue;
    const auto& stamp = change.after.stamp;
    // Such a record comes from a current member, so it will not be set aside.
    if (stamp.hlc <= horizon) continue;
    if (stamp.origin != stamps_.origin || stamp.hlc > stamps_.last) continue;
    if (change.after.made().hlc >= stamps_.first) received_.insert(stamp.hlc);
  }
  if (received_.size() > limits::early_lookalikes_max) clear();
}

bool EarlyWrites::contains(core::BytesView key, const core::Record& record) const {
  if (is_empty() || core::space_of(key) == core::documents) return false;
  const auto& stamp = record.head.stamp;
  if (stamp.origin == stamps_.origin && received_.contains(stamp.hlc)) return false;
  // An amendment does not count: a new TTL would bring back a value that was deleted.
  if (!core::is_share(key)) return stamps_.contains(stamp);
  if (stamps_.contains(record.head.made())) return true;
  // A join with the members' version may have given the share a later amendment.
  const auto share = crdt::share_in(core::split_element(key), record);
  return share && std::ranges::any_of(share->added.runs, [&](const crdt::Run& run) {
           return stamps_.contains({run.id.began, stamp.origin});
         });
}

crdt::Tally EarlyWrites::other_increments(crdt::Tally added, core::NodeId owner) const {
  std::erase_if(added.runs,
                [&](const crdt::Run& run) { return stamps_.contains({run.id.began, owner}); });
  return added;
}

}
