#pragma once
// Finds members on the local network whose addresses have changed, such as all hosts of a site with
// a new router. While this node misses a member, it sends a beacon to all hosts of its networks,
// less and less often. A member that hears the beacon, and misses a member too, dials the address
// from which it came. The handshake there shows who it is: a beacon proves no more than that some
// member was at that address once.

#include <chrono>
#include <map>
#include <optional>

#include "core/prng.h"
#include "core/time.h"
#include "node/context/links.h"
#include "node/context/outgoing.h"

namespace starling::node {

class Discovery {
 public:
  // Of beacons. A site may have a thousand hosts, and sends one beacon for each.
  static constexpr core::Duration pause_least = std::chrono::seconds{2};
  static constexpr core::Duration pause_most = std::chrono::minutes{1};
  // A place is dialled for so long, then it takes another beacon. So a recorded beacon that is sent
  // again and again causes few connections, and only to places where a member was.
  static constexpr core::Duration dialled_for = std::chrono::seconds{30};
  static constexpr std::size_t places_max = 16;

  // The references outlive this.
  Discovery(Outgoing& out, Links& links, core::Prng prng) : out_{out}, links_{links}, prng_{prng} {}

  // Looks soon: this node has started, has lost a link, has another address, or knows a new member.
  void hurry(core::Instant now);
  void on_beacon(const membership::Address& from, bool misses_member, core::Instant now);

  void on_time(bool misses_member, core::Instant now);
  std::optional<core::Instant> next_deadline() const;

 private:
  Outgoing& out_;
  Links& links_;
  core::Prng prng_;
  core::Duration pause_ = pause_least;
  std::optional<core::Instant> next_at_;  // The next beacon. None: no member was missed lately.
  std::map<membership::Address, core::Instant> dialled_until_;
};

}
