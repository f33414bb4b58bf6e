#include "app/peers/peer_network.h"

#include <algorithm>

namespace starling::app {
namespace {

pacing::Traffic metered_part_of(const transport::AttemptTraffic& attempts,
                                const config::PeerOptions& peers) {
  if (!peers.metering) return attempts.distant;
  return peers.metering == node::Metering::always ? attempts.all : pacing::Traffic{};
}

}

transport::ProxyOptions proxy_options_of(const config::PeerOptions& peers) {
  return {.server = peers.proxy ? &*peers.proxy : nullptr,
          .skips_direct = peers.use_proxy == config::UseProxy::always};
}

core::Result<void> PeerNetwork::open(Driver& driver, const wire::Hello& self, Limits limits,
                                     const core::Prng& prng) {
  transport::LinkOptions options;
  options.cluster = parts_.secure_peers.cluster();
  options.self = self;
  options.compresses = parts_.settings.compression;
  options.uncompressed_databases = parts_.settings.uncompressed_databases;
  options.silent_connections_max = limits.silent_connections_max;
  options.dial.proxy = proxy_options_of(parts_.settings);
  options.on_proxy_error = [this](const std::string& text) {
    parts_.notice({core::Severity::warning, "proxy", text});
  };
  options.accept_satellite = [this](auto& stream, core::BytesView first) {
    return satellites_->accept(stream, first);
  };
  const auto deliver = [&driver](node::Event event) { driver.deliver(std::move(event)); };
  const auto& security = parts_.secure_peers.security();
  links_ = std::make_unique<transport::LinkPool>(parts_.loop, std::move(options), security, prng,
                                                 deliver);
  if (parts_.is_satellite) return {};
  satellites_ = std::make_unique<transport::SatelliteAcceptor>(
      parts_.loop, *security.tls,
      transport::SatelliteAcceptorOptions{
          .name = self.name,
          .process = self.run,
          .digest_key = core::Bytes{digest_key_of(security.secret).stored()},
          .digest_version = self.digest_version,
          .links_max = limits.satellite_links_max,
          .compression = {parts_.settings.compression, parts_.settings.uncompressed_databases}},
      deliver);
  STARLING_TRY(links_->listen(parts_.settings.listen));
  datagrams_ =
      STARLING_TRY(transport::Datagrams::bind(parts_.loop, parts_.settings.listen,
                                              [this, &driver](node::DatagramReceived event) {
                                                links_->on_datagram(event.datagram.sender);
                                                driver.deliver(std::move(event));
                                              },
                                              {self.node, parts_.secure_peers.channels()}));
  datagrams_->use_beacons(
      parts_.secure_peers.credentials().secret,
      [&driver](node::BeaconReceived event) { driver.deliver(std::move(event)); });
  return {};
}

Outlets PeerNetwork::outlets() {
  Outlets outlets;
  outlets.datagram = [this](node::SendDatagram&& effect) { datagrams_->send(effect); };
  outlets.frames = [this](core::NodeId peer, std::span<const node::Frame> frames) {
    // If this returns false, a frame was dropped and counted. Heartbeats later reveal a lost
    // rumour, and a session that lost a frame times out.
    static_cast<void>(links_->send(peer, frames));
  };
  outlets.dial = [this](node::Dial&& effect) {
    effect.is_test ? links_->test(effect.address) : links_->dial(effect.address, effect.peer);
  };
  outlets.undial = [this](node::Undial&& effect) { links_->undial(effect.address, effect.peer); };
  outlets.beacon = [this] { datagrams_->send_beacon(); };
  outlets.drop_link = [this](node::DropLink&& effect) {
    if (effect.is_forgotten) parts_.secure_peers.channels().close(effect.peer);
    links_->drop(effect.peer, effect.reason);
  };
  outlets.set_metered = [this](node::SetMetered effect) {
    links_->set_metered(effect.peer, effect.is_metered);
  };
  outlets.key_in_force = [this] {
    parts_.secure_peers.use_key([this] { links_->renew("this node has a new key"); });
  };
  outlets.satellite_message = [this](node::SendOnSatelliteLink&& effect) {
    satellites_->send(effect.link, std::get<satellite::Reply>(effect.message));
  };
  outlets.drop_satellite_link = [this](node::DropSatelliteLink&& effect) {
    satellites_->drop(effect.link, effect.reason);
  };
  if (parts_.is_satellite) {
    outlets.datagram = [](node::SendDatagram&&) {};
    outlets.dial = [](node::Dial&&) {};
    outlets.beacon = [] {};
  }
  return outlets;
}

void PeerNetwork::count_traffic(const node::Status& status) {
  auto traffic = links_->take_traffic();
  for (const auto& [peer, bytes] : datagrams_->take_traffic()) traffic[peer] += bytes;
  link_costs_.add(traffic, status.members, parts_.loop.now().instant);
}

void PeerNetwork::review_paths(const node::Status& status) {
  links_->review_paths([&status](core::NodeId peer) {
    const auto member = std::ranges::find(status.members, peer, &node::MemberStatus::id);
    return member == status.members.end() ? membership::Address{} : member->address;
  });
}

void PeerNetwork::measure(reports::Daemon& daemon) const {
  if (parts_.is_satellite) return;
  const auto counted = links_->counters();
  const auto sent = datagrams_->counters();
  daemon.peer_bytes = {sent.bytes_in, sent.bytes_out};
  daemon.metered_bytes = link_costs_.metered();
  for (const auto* const streams : {&counted, &parts_.secure_peers.enrolment_counters()}) {
    daemon.peer_bytes += {streams->bytes_in, streams->bytes_out};
    daemon.metered_bytes += metered_part_of(streams->attempts, parts_.settings);
  }
  daemon.link_costs = link_costs_.by_peer();
  daemon.link_queue_bytes = links_->queued_bytes();
  for (const auto& [address, failure] : links_->proxy_failures())
    daemon.proxy_errors[address] = failure.why;
  daemon.dropped_queue_full = counted.dropped_queue_full;
  daemon.dropped_no_link = counted.dropped_no_link;
  daemon.foreign_cluster = counted.foreign_cluster + sent.foreign;
  daemon.foreign_malformed = counted.foreign_malformed + counted.hostile_frames + sent.malformed;
  daemon.foreign_own_id = counted.foreign_own_id;
  daemon.foreign_silent = counted.handshakes_timed_out;
  daemon.foreign_overload = counted.half_open_refused;
  daemon.foreign_tls = counted.tls_failed;
  daemon.foreign_key = counted.strangers;
  daemon.foreign_forgotten = counted.forgotten;
  daemon.foreign_pass = counted.passes_refused;
}

}
