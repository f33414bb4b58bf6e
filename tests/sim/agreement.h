#pragma once
// Checks for hosts that can reach each other after all faults: do they agree, and are they at rest?
// Pure, like the checkers.

#include <cstddef>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "diff/result.h"
#include "node/api/status.h"
#include "sim/checkers.h"

namespace starling::sim {

struct HostState {
  node::Status status;
  Contents contents;
};

// Names of hosts, both ways round, of which neither can dial the other.
using Apart = std::set<std::pair<std::string, std::string>>;

// Describes the first difference between the hosts; none if they agree. They agree if all are
// ready, linked to each other if they can be, and current, with one roster of `members`, one
// horizon, one root and the same records. Records below the horizon are not compared: each store
// purges them at its own pace.
std::optional<std::string> what_differs(const std::vector<node::Status>& all, std::size_t members,
                                        const Apart& apart = {});
std::optional<std::string> what_differs(const std::vector<HostState>& all, std::size_t members,
                                        const Apart& apart = {});

// A host at rest has no pending call and no unsynced data.
Violations check_rest(const node::Status& status);
// `starling diff` between equal hosts must succeed and find no difference.
Violations check_comparison(const std::optional<diff::Summary>& summary);
// A roster is persisted before it takes effect: after a restart a host knows at least as many
// members.
Violations check_roster(std::size_t host, std::size_t before, std::size_t after);
// Every message that a host encodes must decode. `failure` is the text of the decoding error.
Violations check_wire(const std::string& what, const std::string& failure);

}
