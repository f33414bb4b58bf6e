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

// The versions of the protocol that a node speaks. The default is those of the schema.
struct Versions {
  std::uint16_t oldest = 14;
  std::uint16_t newer = 0;  // The number of versions after `oldest`.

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
  std::uint64_t run = 0;  // A random number, new in each process of the sender.
  core::Bytes voucher{};  // A member's signature under the sender's key: identity/invitation.h.
  bool wants_voucher = false;  // The sender does not know the receiver's key.
  // If not `none`, the sender refuses the link.
  node::LinkRefusal refusal = node::LinkRefusal::none;
  // The pass from the receiver's invitation, if any. The receiver answers it with a Welcome.
  core::Bytes pass{};
  // Set by the end that dialled. `link` is the number for a new link. It is used unless the
  // receiver still knows the link that `continues` names.
  std::uint64_t link = 0;
  std::uint64_t continues = 0;  // Zero: none.
  std::uint64_t received = 0;   // Frames of that link which have arrived at the sender.
  Versions versions{};
  std::string release{};      // The version of the sender's program.
  bool is_tunnelled = false;  // The sender has dialled through an HTTP proxy.
  // The proof of a join token, if any (identity/join_token.h). Answered with a Welcome, too.
  core::Bytes token_proof{};
  bool is_probe = false;  // With a token: the sender asks for Welcome::report, and not to join.

  friend bool operator==(const Hello&, const Hello&) = default;
};

// The answer to a host that has shown an invitation or proved a token.
struct Welcome {
  std::string refusal{};   // Not empty: why the invitation is not accepted.
  core::Bytes secret{};    // The cluster's secret.
  core::Bytes roster{};    // As encoded by membership/roster.h.
  core::Bytes voucher{};   // The inviting member's signature under the new member's key.
  core::Bytes decision{};  // The decision of the voters that the inviting member follows, if any.
  core::Bytes token_proof{};  // That the sender knows the token, too; also with a refusal.
  // The whole answer to a probe: the sender's state, as app/ encodes it.
  core::Bytes report{};
  // With a voucher: the sender's signature with the token, if its settings contain that token.
  core::Bytes token_signature{};

  friend bool operator==(const Welcome&, const Welcome&) = default;
};

}
