#pragma once
// Sends and receives datagrams between nodes: performs SendDatagram and reports DatagramReceived.
// All datagrams are encrypted (sealed_channels.h). A datagram that is malformed or belongs to an
// unknown channel is dropped and counted, and its source address is not reported.

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <utility>

#include "core/ids.h"
#include "core/result.h"
#include "net/event_loop.h"
#include "net/udp_socket.h"
#include "node/api/effect.h"
#include "pacing/traffic.h"
#include "transport/beacons.h"
#include "transport/counters.h"
#include "transport/name_cache.h"
#include "transport/sealed_channels.h"

namespace starling::transport {

struct Sealing {
  core::NodeId self;         // The id of this node.
  SealedChannels& channels;  // Outlives the datagrams.
};

class Datagrams {
 public:
  // Errors are human-readable. `sink` is only called from the event loop.
  static core::Result<std::unique_ptr<Datagrams>> bind(
      net::EventLoop& loop, const net::SocketAddress& address,
      std::move_only_function<void(node::DatagramReceived)> sink, Sealing sealing);

  // Never waits. The datagram is lost if the address of the name is not known yet, or if there was
  // no link to the peer since this process started.
  void send(const node::SendDatagram& effect);

  // From now on, beacons can be sent, and those of other members are reported.
  void use_beacons(core::BytesView cluster_secret,
                   std::move_only_function<void(node::BeaconReceived)> sink);
  // Broadcasts on all networks of this host. A node that listens on a single address receives no
  // beacons.
  void send_beacon();

  net::SocketAddress address() const { return socket_->address(); }
  const DatagramCounters& counters() const { return counters_; }
  // The bytes of IP packets since the last call.
  pacing::TrafficByPeer take_traffic() { return std::exchange(traffic_, {}); }

  // For bind().
  Datagrams(net::EventLoop& loop, NameCacheOptions names,
            std::move_only_function<void(node::DatagramReceived)> sink, Sealing sealing);

 private:
  void on_receive(const net::SocketAddress& from, core::BytesView bytes);
  core::Result<node::Datagram> read(core::BytesView bytes);

  net::EventLoop& loop_;
  std::move_only_function<void(node::DatagramReceived)> sink_;
  NameCache names_;
  core::NodeId self_;
  SealedChannels& channels_;
  std::optional<Beacons> beacons_;
  std::move_only_function<void(node::BeaconReceived)> beacon_sink_;
  std::set<net::SocketAddress> beacons_from_;  // The source addresses of this node's last beacons.
  DatagramCounters counters_;
  pacing::TrafficByPeer traffic_;
  std::unique_ptr<net::UdpSocket> socket_;
};

}
