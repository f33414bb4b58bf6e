#pragma once
// Measures the duration of event loop turns, so that repairs and anchor passes can yield to
// clients.

#include <optional>

#include "app/anchor_service.h"
#include "app/runtime/driver.h"
#include "resp/resp_server.h"

namespace starling::app {

class LoadMeter {
 public:
  // All outlive the meter.
  struct Parts {
    net::EventLoop& loop;
    node::Node& node;
    Driver& driver;
    resp::RespServer& clients;
    AnchorService& anchoring;
  };
  explicit LoadMeter(Parts parts) : parts_{parts} {}

  // About once a second. During a repair or pass, the meter continues with its own timer.
  void on_time() {
    if (is_needed()) measure();
  }
  // The longest turn since the last call.
  core::Duration take_longest_turn();
  std::optional<core::Duration> turn_in_repair() const { return turn_in_repair_; }

 private:
  bool is_needed() const { return parts_.node.is_repairing() || parts_.anchoring.is_passing(); }
  void measure();
  core::Duration look_at_turns();

  Parts parts_;
  core::Duration longest_turn_{};
  std::uint64_t commands_seen_ = 0;
  std::optional<core::Duration> turn_in_repair_;
  net::Timer timer_{parts_.loop, [this] { measure(); }};
};

}
