#pragma once
// Byte counts for both directions of a connection.

#include <cstdint>
#include <map>

#include "core/ids.h"

namespace starling::pacing {

struct Traffic {
  std::uint64_t in = 0;
  std::uint64_t out = 0;

  std::uint64_t total() const { return in + out; }
  void operator+=(const Traffic& more) { *this = {in + more.in, out + more.out}; }
};

using TrafficByPeer = std::map<core::NodeId, Traffic>;

}
