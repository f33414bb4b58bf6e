#pragma once
// Finds members on the local network after their addresses change, for example when a site gets a
// new router. While a member is missing, this node sends beacons to all hosts on its networks, with
// backoff. A member that receives a beacon, and is also missing a member, connects to its source
// address. A few volunteers do the same, because no node looks for a new host before its first
// link. The handshake then identifies the peer; a beacon proves only that some member once had that
// address.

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
  // The bounds of the pause between beacons. A site may have a thousand hosts that all send them.
  static constexpr core::Duration pause_least = std::chrono::seconds{2};
  static constexpr core::Duration pause_most = std::chrono::seconds{20};
  // One beacon makes this node dial its address for this long. So a replayed beacon causes few
  // connections, and only to addresses where a member once was.
  static constexpr core::Duration dialled_for = std::chrono::seconds{30};
  static constexpr std::size_t dials_max = 16;
  // The expected number for one beacon, if all members hear it. In a small cluster, all volunteer.
  static constexpr std::size_t volunteers = 9;

  // The references outlive this.
  Discovery(Outgoing& out, Links& links, core::Prng prng) : out_{out}, links_{links}, prng_{prng} {}

  // Schedules a beacon soon: after a start, a lost link, a change of address, or a new or dead
  // member.
  void hurry(core::Instant now);
  void on_beacon(const membership::Address& from, bool misses_member, std::size_t members,
                 core::Instant now);
  // Whether this node dials the address although it missed no member.
  bool is_volunteer_for(const membership::Address& address) const;

  void on_time(bool misses_member, core::Instant now);
  std::optional<core::Instant> next_deadline() const;

 private:
  struct Candidate {
    core::Instant until;
    bool is_voluntary;
  };

  Outgoing& out_;
  Links& links_;
  core::Prng prng_;
  core::Duration pause_ = pause_least;
  std::optional<core::Instant> next_at_;  // The next beacon. None: no member was missed lately.
  std::map<membership::Address, Candidate> dialled_;
};

}
