// Dead data: hosts close for months and are removed as absent, and expired records fill small
// disks. In an ordinary run the cluster must recover from both by itself.

#include <algorithm>
#include <chrono>
#include <cstdint>

#include "sim/world.h"

namespace starling::sim {
namespace {

using namespace std::chrono_literals;

constexpr core::Duration shutdown_within = 3s;  // Then the power is cut.

}

// ---- closures -----------------------------------------------------------------------------------

void World::begin_closure(const Fault& fault) {
  for (const auto host : fault.hosts) {
    incidents_.closed.insert(host);
    incidents_.were_closed.insert(host);
    timeline_.after(fault.hands_over ? shutdown_within : 0s,
                    [this, host] { take_down(host, FaultKind::power_loss); });
    if (!fault.hands_over || !cluster_.at(host).is_up()) continue;
    clients_.stop_on(host);
    typed_.stop_on(host);
    incidents_.stopping.insert(host);
    // Not within the host's own turn.
    const auto then_stop = [this, host](const node::LocalReply&) {
      timeline_.after(0s, [this, host] { stop(host); });
    };
    cluster_.at(host).deliver(
        node::LocalAdmin{{operator_id, then_stop}, node::LocalAdmin::Act::hand_over});
  }
}

void World::end_closure(const Fault& fault) {
  for (const auto host : fault.hosts) {
    incidents_.closed.erase(host);
    start(host);
  }
}

// ---- disks --------------------------------------------------------------------------------------

// All disks have room for a little more than what the hosts hold now. They stay like this.
void World::fill_disks() {
  std::uint64_t used = 0;
  for (const auto& host : cluster_.hosts()) used = std::max(used, host->bytes_used());
  for (const auto& host : cluster_.hosts()) host->set_disk_size(Host::disk_size_for(used));
}

}
