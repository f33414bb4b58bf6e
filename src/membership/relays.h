#pragma once
// Pings that this node sent on behalf of other members, and its own that are overdue, until they
// are answered or expire.

#include <cstdint>
#include <map>
#include <optional>

#include "core/ids.h"
#include "core/time.h"
#include "membership/messages.h"

namespace starling::membership {

class Relays {
 public:
  struct Relay {
    core::NodeId asker;
    Address address;             // The asker's address.
    std::uint32_t sequence = 0;  // From the PingRequest; the Ack to the asker carries it.
    core::Instant until;
    core::NodeId target{};
  };

  // `sequence` is that of our own ping. Returns false and stores nothing when too many are open.
  bool add(std::uint32_t sequence, Relay relay);
  std::optional<Relay> take(std::uint32_t sequence);
  void expire(core::Instant now);

 private:
  std::map<std::uint32_t, Relay> open_;
};

}
