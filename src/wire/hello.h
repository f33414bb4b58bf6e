#pragma once
// The first frame in each direction on a stream; it identifies the sender. The cluster id is sent
// with it; the codec writes and checks that.

#include <algorithm>
#include <cstdint>
#include <string>

#include "core/bytes.h"
#include "core/ids.h"
#include "node/api/greeting.h"

namespace starling::wire {

// The versions of the protocol that a node speaks. By default those of the schema.
struct Versions {
  std::uint16_t oldest = 10;
  std::uint16_t newer = 0;  // How many more.

  constexpr std::uint16_t newest() const { return static_cast<std::uint16_t>(oldest + newer); }
  // The newest that both speak; 0: none.
  constexpr std::uint16_t common_with(const Versions& other) const {
    const auto common = std::min(newest(), other.newest());
    return common >= std::max(oldest, other.oldest) ? common : std::uint16_t{0};
  }
  friend bool operator==(const Versions&, const Versions&) = default;
};

struct Hello {
  core::NodeId node;
  std::string name{};     // For people.
  std::string address{};  // Where the sender says it can be reached, "host:port".
  std::uint16_t digest_version = 0;
  std::uint64_t run = 0;  // Drawn by each process of the sender.
  core::Bytes voucher{};  // A member's signature under the sender's key: identity/invitation.h.
  bool wants_voucher = false;  // The sender does not know the receiver's key.
  node::LinkRefusal refusal = node::LinkRefusal::none;  // Else the sender refuses the link.
  core::Bytes pass{};  // Not empty: of the receiver's invitation. Answered by a Welcome.
  // From the end that dialled. The link that the connection is for gets a new number, unless the
  // receiver knows the link that it is to continue.
  std::uint64_t link = 0;
  std::uint64_t continues = 0;  // Zero: none.
  std::uint64_t received = 0;   // Frames of that link which have arrived at the sender.
  Versions versions{};
  std::string release{};  // Of the sender's program.

  friend bool operator==(const Hello&, const Hello&) = default;
};

// What a new member gets for its invitation.
struct Welcome {
  std::string refusal{};  // Not empty: why the invitation is not accepted.
  core::Bytes secret{};   // Of the cluster.
  core::Bytes roster{};   // As encoded by membership/roster.h.
  core::Bytes voucher{};  // The inviting member's signature under the new member's key.

  friend bool operator==(const Welcome&, const Welcome&) = default;
};

}
