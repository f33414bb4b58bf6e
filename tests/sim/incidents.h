#pragma once
// What has happened to the hosts so far. The faults and the operator write it, and the checks read
// it to decide what is excused.

#include <set>
#include <utility>
#include <vector>

#include "core/bytes.h"
#include "core/stamp.h"

namespace starling::sim {

struct Incidents {
  std::set<std::size_t> stopping;  // Hosts in a graceful stop.
  std::set<std::size_t> closed;    // Hosts that stay off until their closure ends.
  std::set<std::size_t> were_closed;
  // A host is added each time that it takes a new id after a removal as absent.
  std::multiset<std::size_t> returned;
  std::vector<std::pair<std::size_t, core::Bytes>> rotten;
  std::set<std::size_t> twins;     // Hosts that run under the id of another host.
  std::set<core::NodeId> copied;   // Ids under which two hosts have run concurrently.
  std::set<core::NodeId> retired;  // Ids that no host uses any more.
  std::set<std::size_t> expelled;  // Hosts that the operator does not let in.
};

}
