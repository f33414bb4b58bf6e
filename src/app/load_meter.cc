#include "app/load_meter.h"

#include <algorithm>
#include <utility>

namespace starling::app {
namespace {

constexpr core::Duration load_interval = std::chrono::milliseconds{100};
// In one load_interval. Fewer commands come from monitors and people, who do not notice some
// milliseconds.
constexpr std::uint64_t commands_of_clients_min = 10;

}

void LoadMeter::measure() {
  const auto commands = parts_.clients.statistics().commands;
  const node::LoadMeasured load{
      .longest_turn = look_at_turns(),
      .has_clients = commands - std::exchange(commands_seen_, commands) >= commands_of_clients_min};
  parts_.anchoring.on_load(load);
  if (parts_.node.is_repairing()) {
    turn_in_repair_ = load.longest_turn;
    parts_.driver.deliver(load);
  }
  if (is_needed()) timer_.arm(parts_.loop.now().instant + load_interval);
}

// The longest turn of the loop since the last call.
core::Duration LoadMeter::look_at_turns() {
  const auto longest = parts_.loop.take_longest_turn();
  longest_turn_ = std::max(longest_turn_, longest);
  return longest;
}

core::Duration LoadMeter::take_longest_turn() {
  look_at_turns();
  return std::exchange(longest_turn_, {});
}

}
