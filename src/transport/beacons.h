#pragma once
// Datagrams to all hosts of a local network, by which members find each other when their addresses
// have changed (node/overlay/discovery.h).
//
//   id of the cluster's beacons (6 bytes) · code (16)
//
// The code proves that a member of the cluster was at the address from which the beacon comes. It
// covers this address, so a recorded beacon is void if it is sent from another one.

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
