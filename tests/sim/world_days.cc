// The days of a small fleet: hosts are switched off at night, boot with an old date, or sleep. The
// application on a new host stores defaults for the settings that it does not find.

#include <algorithm>
#include <chrono>
#include <cstdint>

#include "core/limits.h"
#include "sim/world.h"

namespace starling::sim {
namespace {

using namespace std::chrono_literals;

}

// The hosts that stay on are suspended for the skipped hours, because simulating these would take
// too long.
void World::begin_night(const Fault& fault) {
  for (const auto host : fault.hosts)
    prng_.chance(1, 2) ? stop(host) : take_down(host, FaultKind::power_loss);
  timeline_.after(fault.lasts / 2, [this, &fault] {
    for (const auto host : fault.hosts) take_down(host, FaultKind::power_loss);
    cluster_.skip(fault.skips);
  });
}

void World::begin_suspend(const Fault& fault) {
  partition(fault, true);
  cluster_.at(fault.hosts.front()).pause(fault.lasts / 2);
  timeline_.after(fault.lasts / 4, [this, &fault] { cluster_.skip(fault.skips); });
}

void World::boot_with_wrong_date(const Fault& fault) {
  const auto host = fault.hosts.front();
  take_down(host, FaultKind::power_loss);
  cluster_.step_clock(host, fault.step_ms);
  start(host);
}

// A node that has written while its clock was ahead is in sync again after 4/3 of its lead. A
// longer lead needs a member that confirms the date, so that one is left to wait for.
void World::wait_out_leads() {
  if (cluster_.wall_lead_ms_max() <= core::limits::clock_jump_ms) return;
  // The date of a wrong time server may have to end first.
  for (int round = 0; round < 2; ++round) {
    timeline_.run_until(timeline_.time() + 2s);  // Some restart at the right time.
    std::int64_t lead_ms = 0;
    for (const auto& status : cluster_.statuses()) {
      if (status.clock_lead_ms <= core::limits::clock_lead_ms_max)
        lead_ms = std::max(lead_ms, status.clock_lead_ms);
    }
    if (lead_ms <= core::limits::clock_close_ms) return;
    cluster_.skip(1ms * stability::end_of_lead_ms(lead_ms));
  }
}

}
