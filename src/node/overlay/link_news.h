#pragma once
// Which changes of links the log shows. Most links come back within seconds, and if a member is
// gone, membership/ says so. So only a link that stays away while its member is alive is news, and
// later that it is back.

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
  // Links that have been down for so long. The caller tells those whose members are alive, and says
  // so with on_told().
  std::vector<Missing> take_missing(core::Instant now);
  void on_told(core::NodeId peer) { told_.insert(peer); }

 private:
  struct Down {
    core::Instant since;
    std::string reason;
  };
  std::map<core::NodeId, Down> down_;  // Not taken yet.
  std::set<core::NodeId> told_;        // Their links are missing, and the log says so.
  std::set<core::NodeId> met_;         // By this process.
};

}
