#pragma once
// The handshake messages. A Hello is the first frame in each direction on a stream and identifies
// the sender. The codec adds the cluster id when encoding and checks it when decoding.

#include <algorithm>
#include <cstdint>
#include <string>

#include "core/bytes.h"
#include "core/ids.h"
#include "node/api/greeting.h"

namespace starling::wire {

// The protocol versions that a node supports. Defaults to those declared in the schema.
struct Versions {
  std::uint16_t oldest = 14;
  std::uint16_t newer = 0;  // The number of versions after `oldest`.

  constexpr std::uint16_t newest() const { return static_cast<std::uint16_t>(oldest + newer); }
  // Returns the newest version that both support, or 0 if there is none.
  constexpr std::uint16_t common_with(const Versions& other) const {
    const auto common = std::min(newest(), other.newest());
    return common >= std::max(oldest, other.oldest) ? common : std::uint16_t{0};
  }
  friend bool operator==(const Versions&, const Versions&) = default;
};

struct Hello {
  core::NodeId node;
  std::string name{};     // For display.
  std::string address{};  // Where the sender says it can be reached, "host:port".
  std::uint16_t digest_version = 0;
  std::uint64_t run = 0;  // A random number, new in each process of the sender.
  core::Bytes voucher{};  // A member's signature under the sender's key: identity/invitation.h.
  bool wants_voucher = false;  // The sender does not know the receiver's key.
  // If not `none`, the sender refuses the link.
  node::LinkRefusal refusal = node::LinkRefusal::none;
  // The pass from the receiver's invitation, if any. The receiver answers it with a Welcome.
  core::Bytes pass{};
  // Set by the connecting node. `link` identifies a new link, and is used unless the receiver can
  // resume the link named by `continues`.
  std::uint64_t link = 0;
  std::uint64_t continues = 0;  // Zero: none.
  std::uint64_t received = 0;   // Frames of that link which have arrived at the sender.
  Versions versions{};
  std::string release{};      // The version of the sender's program.
  bool is_tunnelled = false;  // The sender connected through an HTTP proxy.
  // The proof of a join token, if any (identity/join_token.h). Answered with a Welcome, too.
  core::Bytes token_proof{};
  bool is_probe = false;  // With a token: the sender asks for Welcome::report, and not to join.
  bool wants_signature = false;  // In a probe: it also asks for Welcome::token_signature.

  friend bool operator==(const Hello&, const Hello&) = default;
};

// The reply to a host that presented an invitation or a join token proof.
struct Welcome {
  std::string refusal{};   // Not empty: why the invitation is not accepted.
  core::Bytes secret{};    // The cluster's secret.
  core::Bytes roster{};    // As encoded by membership/roster.h.
  core::Bytes voucher{};   // The inviting member's signature under the new member's key.
  core::Bytes decision{};  // The decision of the voters that the inviting member follows, if any.
  core::Bytes token_proof{};  // Proves that the sender knows the token, even in a refusal.
  // The whole answer to a probe: the sender's state, as app/ encodes it.
  core::Bytes report{};
  // The sender's signature with the token, if its settings contain that token and its membership is
  // confirmed. Sent with a voucher, or with a report on request.
  core::Bytes token_signature{};
  bool is_unconfirmed = false;  // With a voucher: the sender's own membership is not confirmed.

  friend bool operator==(const Welcome&, const Welcome&) = default;
};

}
