#pragma once
// The keys, services and callbacks that the transport needs to authenticate peers.

#include <functional>
#include <memory>
#include <string_view>

#include "core/bytes.h"
#include "identity/tls.h"
#include "identity/voucher.h"
#include "net/byte_stream.h"
#include "net/worker_pool.h"
#include "node/api/event.h"
#include "transport/sealed_channels.h"
#include "wire/hello.h"

namespace starling::transport {

using OnWelcome = std::move_only_function<void(wire::Welcome)>;

// The refusal for a host that wants to join, but whose release is outdated.
inline constexpr auto upgrade_first =
    "this cluster requires release 0.5 or later; upgrade starlingd on this host first";

// The cluster in the hello of a host that proves a token to a member that has dialled it. The host
// speaks first, so it cannot echo the member's cluster.
inline constexpr core::ClusterId unknown_cluster{};

// A stranger's claim to know a join token. Only `key` has been verified.
struct TokenClaim {
  core::Bytes proof;
  core::Bytes binding;  // See identity::TlsSession::binding.
  core::Bytes key;      // The hash of the stranger's key.
  core::NodeId node;
  bool is_probe = false;
  bool wants_signature = false;  // See wire::Hello.
  bool is_outdated = false;      // See node::Greeting.
};

// Everything referenced here must outlive the links.
struct Security {
  identity::Tls* tls;        // Links that exist stay when the node changes its key.
  net::WorkerPool& workers;  // For handshakes.
  SealedChannels& channels;  // Each new link opens one.
  core::Bytes voucher;       // For peers that do not know this node's key yet; may be empty.
  // Looks up a node with this key in the roster.
  std::function<node::PeerTrust(core::NodeId id, core::BytesView key)> trust_of;
  // Uses an invitation of this node for the host with `joiner_key`, and answers once, later.
  std::function<void(core::Bytes pass, core::Bytes joiner_key, OnWelcome answer)> welcome;
  // The cluster's secret and the hash of this node's key, for identity/dial_token.h. Empty: this
  // node sends no tokens.
  core::Bytes secret{};
  core::Bytes key{};
  // Takes over a connection from an awaited inviter: see Enrolment::accept_incoming.
  // After true, the pool closes the connection unless it was taken.
  std::function<bool(std::unique_ptr<net::ByteStream>& stream, core::BytesView first)>
      accept_inviter{};
  // The same for a connection that may come from a member of the cluster that this node has yet to
  // join. It is offered only connections that HandshakeLimiter has admitted.
  std::function<bool(std::unique_ptr<net::ByteStream>& stream, core::BytesView first)>
      accept_caller{};
  // Answers once, now or later.
  std::function<void(const TokenClaim& claim, OnWelcome answer)> answer_token =
      [](const TokenClaim&, OnWelcome answer) { answer({.refusal = "unknown token"}); };
  // For identity::VoucherFacts.
  std::function<bool(std::uint64_t token)> is_revoked = [](std::uint64_t) { return false; };
  std::function<identity::KnownExpulsions()> expulsions = [] {
    return identity::KnownExpulsions{};
  };
  std::function<node::Readmission(core::NodeId id)> readmission_of = [](core::NodeId) {
    return node::Readmission{};
  };
  // Whether the cluster refuses nodes of this release.
  std::function<bool(std::string_view release)> is_outdated = [](std::string_view) {
    return false;
  };
};

}
