#include "transport/datagrams.h"

#include <utility>

#include "net/host_addresses.h"
#include "wire/codec.h"

namespace starling::transport {
namespace {

std::uint64_t packet_bytes_of(core::BytesView datagram, const net::SocketAddress& peer) {
  constexpr std::uint64_t udp_header_bytes = 8;
  return peer.ip_header_bytes() + udp_header_bytes + datagram.size();
}

}

Datagrams::Datagrams(net::EventLoop& loop, NameCacheOptions names,
                     std::move_only_function<void(node::DatagramReceived)> sink, Sealing sealing)
    : loop_{loop},
      sink_{std::move(sink)},
      names_{loop, names},
      self_{sealing.self},
      channels_{sealing.channels} {}

core::Result<std::unique_ptr<Datagrams>> Datagrams::bind(
    net::EventLoop& loop, const net::SocketAddress& address,
    std::move_only_function<void(node::DatagramReceived)> sink, Sealing sealing) {
  auto datagrams = std::make_unique<Datagrams>(
      loop, NameCacheOptions{.ipv4_only = address.is_ipv4()}, std::move(sink), sealing);
  datagrams->socket_ = STARLING_TRY(net::UdpSocket::bind(
      loop, address, [self = datagrams.get()](const auto& from, core::BytesView bytes) {
        self->on_receive(from, bytes);
      }));
  return datagrams;
}

void Datagrams::send(const node::SendDatagram& effect) {
  const auto bytes = wire::encode_sealed_datagram(effect.datagram, effect.peer);
  if (!bytes) return;  // Too large.
  const auto address = names_.find(effect.to);
  if (!address) return;
  const auto sealed = channels_.seal(effect.peer, *bytes);
  if (!sealed || !socket_->send(*address, *sealed)) return;
  counters_.bytes_out += sealed->size();
  traffic_[effect.peer].out += packet_bytes_of(*sealed, *address);
}

void Datagrams::use_beacons(core::BytesView cluster_secret,
                            std::move_only_function<void(node::BeaconReceived)> sink) {
  beacons_.emplace(cluster_secret);
  beacon_sink_ = std::move(sink);
}

void Datagrams::send_beacon() {
  beacons_from_.clear();
  const auto ours = address();
  for (const auto& [here, everyone] : net::local_networks(ours.port())) {
    if (!beacons_ || (!ours.is_any() && ours != here)) continue;
    beacons_from_.insert(here);
    const auto beacon = beacons_->make(here);
    if (socket_->send(everyone, beacon)) counters_.bytes_out += beacon.size();
  }
}

core::Result<node::Datagram> Datagrams::read(core::BytesView bytes) {
  const auto opened = STARLING_TRY(channels_.unseal(bytes, loop_.now().instant));
  return wire::decode_sealed_datagram(opened.plain, opened.sender, self_);
}

void Datagrams::on_receive(const net::SocketAddress& from, core::BytesView bytes) {
  counters_.bytes_in += bytes.size();
  if (beacons_ && beacons_->is_beacon(bytes, from)) {
    // The kernel delivers our own ones, too.
    if (!beacons_from_.contains(from)) beacon_sink_({from.to_text()});
    return;
  }
  auto datagram = read(bytes);
  if (!datagram) {
    const auto code = datagram.error().code;
    const bool is_foreign = code == core::Errc::foreign || code == core::Errc::format_unknown;
    ++(is_foreign ? counters_.foreign : counters_.malformed);
    return;
  }
  traffic_[datagram->sender].in += packet_bytes_of(bytes, from);
  sink_({from.to_text(), std::move(*datagram)});
}

}
