#pragma once
// Sets up the links and the datagram socket, performs the node's network effects on them, and
// counts their traffic.

#include <functional>
#include <memory>
#include <utility>

#include "app/peers/secure_peers.h"
#include "app/runtime/driver.h"
#include "reports/measurements.h"
#include "telemetry/link_costs.h"
#include "transport/datagrams.h"
#include "transport/link_pool.h"
#include "transport/satellite_acceptor.h"

namespace starling::app {

// The result refers to `peers`.
transport::ProxyOptions proxy_options_of(const config::PeerOptions& peers);

class PeerNetwork {
 public:
  // All outlive the network.
  struct Parts {
    net::EventLoop& loop;
    const config::PeerOptions& settings;
    SecurePeers& secure_peers;
    std::function<void(const core::Notice&)> notice;
    bool is_satellite = false;  // It opens no port, and contacts no member.
  };
  explicit PeerNetwork(Parts parts) : parts_{std::move(parts)} {}

  // Only the outlets that concern peers are set. They work after open(), like the functions below.
  Outlets outlets();
  struct Limits {
    std::size_t silent_connections_max;
    std::size_t satellite_links_max;
  };
  // Listens unless this is a satellite, and delivers all that arrives to `driver`.
  core::Result<void> open(Driver& driver, const wire::Hello& self, Limits limits,
                          const core::Prng& prng);

  transport::LinkPool& links() { return *links_; }
  // Requires a member.
  transport::SatelliteAcceptor& satellites() { return *satellites_; }
  // About once a second.
  void count_traffic(const node::Status& status);
  void review_paths(const node::Status& status);
  void measure(reports::Daemon& daemon) const;

 private:
  Parts parts_;
  std::unique_ptr<transport::SatelliteAcceptor> satellites_;  // Null on a satellite.
  std::unique_ptr<transport::LinkPool> links_;
  std::unique_ptr<transport::Datagrams> datagrams_;  // Likewise.
  telemetry::LinkCosts link_costs_;
};

}
