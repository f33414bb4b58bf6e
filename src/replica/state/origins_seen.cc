#include "replica/state/origins_seen.h"

#include <algorithm>

#include "core/limits.h"

namespace starling::replica {

void OriginsSeen::note(const core::Stamp& stamp) {
  // Room for all members and as many forgotten ones.
  if (newest_.size() >= 2 * core::limits::roster_members_max && !newest_.contains(stamp.origin)) {
    newest_.erase(
        std::ranges::min_element(newest_, {}, [](const auto& entry) { return entry.second; }));
  }
  auto& newest = newest_[stamp.origin];
  newest = std::max(newest, stamp.hlc);
}

void OriginsSeen::note(const core::RecordHead& head) {
  note(head.stamp);
  if (head.amended.origin) note(head.amended);
}

core::Hlc OriginsSeen::newest(core::NodeId origin) const {
  const auto found = newest_.find(origin);
  return found == newest_.end() ? core::Hlc{} : found->second;
}

}
