#pragma once
// Encrypts datagrams between nodes. Each pair of nodes shares a channel, with keys derived from
// their most recent TLS connection. The channel outlives the connection, so datagrams can still
// show whether the peer is alive while the link is down.
//
//   datagram on the wire: channel (6 bytes) · number (6) · encrypted message · tag (16)
//
// A member can neither read nor forge datagrams between two other members.

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>

#include "core/bytes.h"
#include "core/ids.h"
#include "core/result.h"
#include "core/time.h"
#include "identity/datagram_cipher.h"

namespace starling::transport {

class SealedChannels {
 public:
  static constexpr std::size_t id_bytes = 6;
  // For each direction an id and a key.
  static constexpr std::size_t secret_bytes = 2 * (id_bytes + identity::datagram_key_bytes);
  static constexpr std::size_t number_bytes = 6;
  static constexpr std::size_t added_bytes = id_bytes + number_bytes + identity::datagram_tag_bytes;

  // Replaces the channel with this peer. Datagrams that the peer sealed for the old one are
  // accepted for another minute, unless the peer has another key since: then the old channel may be
  // that of a copy. Both ends pass the same secret; `has_dialled` is true at one of them.
  void open(core::NodeId peer, const core::Bytes& key, core::BytesView secret, bool has_dialled,
            core::Instant now);
  void close(core::NodeId peer);

  // None without a channel.
  std::optional<core::Bytes> seal(core::NodeId peer, core::BytesView plain);

  struct Opened {
    core::NodeId sender;
    core::Bytes plain;
  };
  // `foreign`: the datagram belongs to no channel of this node. `malformed`: it was altered,
  // truncated or replayed.
  core::Result<Opened> unseal(core::BytesView sealed, core::Instant now);

 private:
  struct Outgoing {
    core::Bytes key;  // The hash of the peer's key.
    core::Bytes id;
    identity::DatagramCipher cipher;
    std::uint64_t number = 0;
  };
  // Accepts each number once, also out of order within the newest 64 (RFC 4303, 3.4.3).
  class ReplayWindow {
   public:
    bool is_new(std::uint64_t number) const;
    void note(std::uint64_t number);

   private:
    std::uint64_t newest_ = 0;
    std::uint64_t seen_ = 0;  // Bit i: newest_ - i.
  };
  struct Incoming {
    core::NodeId peer;
    identity::DatagramCipher cipher;
    ReplayWindow window{};
    std::optional<core::Instant> until{};  // Set once it was replaced.
  };

  std::map<core::NodeId, Outgoing> outgoing_;
  std::map<core::Bytes, Incoming> incoming_;  // By id.
};

}
