#pragma once
// Beacons are broadcast datagrams that let members on a local network find each other after their
// addresses change (node/overlay/discovery.h).
//
//   id of the cluster's beacons (6 bytes) · code (16)
//
// The code proves that a cluster member was at the beacon's source address. Because it covers that
// address, a captured beacon cannot be replayed from a different one.

#include <cstddef>

#include "core/bytes.h"
#include "net/address.h"

namespace starling::transport {

class Beacons {
 public:
  static constexpr std::size_t id_bytes = 6;
  static constexpr std::size_t code_bytes = 16;

  explicit Beacons(core::BytesView cluster_secret);

  // Makes the beacon that a member sends from this address.
  core::Bytes make(const net::SocketAddress& from) const;
  bool is_beacon(core::BytesView bytes, const net::SocketAddress& from) const;

 private:
  core::Bytes key_;
  core::Bytes id_;
};

}
