#pragma once
// Tracks how often each member was healthy, and uses that to suggest voters and weights. Weights
// improve availability but do not add security.

#include <map>
#include <vector>

#include "node/api/status.h"

namespace starling::policy {

class Attendance {
 public:
  struct Minutes {
    std::uint64_t seen = 0;
    std::uint64_t in_order = 0;

    std::uint64_t per_thousand() const { return seen == 0 ? 0 : in_order * 1000 / seen; }
  };

  // Counts one minute.
  void note(const node::Status& status);
  Minutes of(core::NodeId member) const;

  // For the audit log. Requires that at most 255 minutes were counted.
  core::Bytes encode() const;
  void add_encoded(core::BytesView bytes);

 private:
  std::map<core::NodeId, Minutes> members_;
};

struct Candidate {
  const node::MemberStatus* member;
  Attendance::Minutes minutes;
  std::uint64_t weight = 1;
};

// Up to seven members that are alive: the most reliable ones, from as many sites as possible.
std::vector<Candidate> plan_voters(const node::Status& status, const Attendance& attendance);
// Assigns weight 3 to voters that were healthy at least 99 % of the time, 2 for at least 95 %, and
// otherwise 1. Then lowers the weights until no voter has a third of the total.
void assign_weights(std::vector<Candidate>& voters);

}
