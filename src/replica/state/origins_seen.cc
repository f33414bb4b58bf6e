#include "replica/state/origins_seen.h"

#include <algorithm>

#include "core/limits.h"

namespace starling::replica {

void OriginsSeen::note(const core::Stamp& stamp) {
  auto found = newest_.find(stamp.origin);
  if (found == newest_.end()) {
    // Room for all members and as many forgotten ones.
    if (newest_.size() >= 2 * core::limits::roster_members_max) {
      newest_.erase(
          std::ranges::min_element(newest_, {}, [](const auto& entry) { return entry.second; }));
    }
    found = newest_.emplace(stamp.origin, core::Hlc{}).first;
  }
  found->second = std::max(found->second, stamp.hlc);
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
