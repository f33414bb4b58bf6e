#include "node/overlay/link_news.h"

#include <utility>

#include "core/limits.h"

namespace starling::node {

std::optional<core::Notice> LinkNews::on_up(core::NodeId peer, const std::string& name) {
  down_.erase(peer);
  const bool was_missing = logged_.erase(peer) > 0;
  if (met_.size() >= 2 * core::limits::links_max) met_.clear();
  const bool is_first = met_.insert(peer).second;
  if (!is_first && !was_missing) return std::nullopt;
  return core::Notice{core::Severity::info, "link",
                      "connected to " + name + (is_first ? "" : " again")};
}

void LinkNews::on_down(core::NodeId peer, std::string reason, core::Instant now) {
  down_.try_emplace(peer, Down{now, std::move(reason)});
}

std::vector<LinkNews::Missing> LinkNews::take_missing(core::Instant now) {
  std::vector<Missing> missing;
  std::erase_if(down_, [&](auto& entry) {
    auto& [peer, down] = entry;
    if (now < down.since + timeout) return false;
    missing.push_back({peer, std::move(down.reason)});
    return true;
  });
  return missing;
}

}
