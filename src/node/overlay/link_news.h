#pragma once
// Decides which link state changes are logged. Most links recover within seconds, and membership/
// already reports members that are gone. A link is therefore logged only if it stays down while its
// member is alive, and again when it recovers.

#include <chrono>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/ids.h"
#include "core/notice.h"
#include "core/time.h"

namespace starling::node {

class LinkNews {
 public:
  static constexpr core::Duration timeout = std::chrono::seconds{30};

  std::optional<core::Notice> on_up(core::NodeId peer, const std::string& name);
  void on_down(core::NodeId peer, std::string reason, core::Instant now);

  struct Missing {
    core::NodeId peer;
    std::string reason;
  };
  // Returns the links that have been down for `timeout`. The caller logs those whose members are
  // alive, and calls on_logged() for each of them.
  std::vector<Missing> take_missing(core::Instant now);
  void on_logged(core::NodeId peer) { logged_.insert(peer); }

 private:
  struct Down {
    core::Instant since;
    std::string reason;
  };
  std::map<core::NodeId, Down> down_;  // Not taken yet.
  std::set<core::NodeId> logged_;      // Peers whose links were logged as missing.
  std::set<core::NodeId> met_;         // Peers to which this process has had a link.
};

}
