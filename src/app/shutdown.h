#pragma once
// Shuts the daemon down in order: drains the clients, hands data over to peers, stops the node
// (which syncs and notifies its peers), and waits for the last frames to be sent.

#include <functional>
#include <utility>

#include "app/governance/audit_log.h"
#include "app/runtime/driver.h"
#include "resp/resp_server.h"
#include "transport/link_pool.h"

namespace starling::app {

class Shutdown {
 public:
  // All outlive this.
  struct Parts {
    net::EventLoop& loop;
    Driver& driver;
    resp::RespServer& clients;
    transport::LinkPool& links;
    const AuditLog& audit;
    std::function<void()> write_audit;
  };
  explicit Shutdown(Parts parts) : parts_{std::move(parts)} {}

  void stop();
  // Answers running commands, then ends like a crash: the node does not tell its peers that it
  // leaves, because it comes back immediately. After stop(), the process exits instead.
  void restart();

  bool has_begun() const { return goal_ != Goal::none; }
  bool is_restart() const { return goal_ == Goal::restart; }
  // restart() was called, whether or not stop() came first.
  bool is_abrupt() const { return goal_ == Goal::restart || goal_ == Goal::abrupt_stop; }

 private:
  enum class Goal : std::uint8_t { none, stop, abrupt_stop, restart };
  // What a shutdown waits for, in this order.
  enum class Step : std::uint8_t { clients, handover, node, links };

  void begin(Goal goal, core::Duration timeout);
  void advance();

  Parts parts_;
  Goal goal_ = Goal::none;
  Step step_ = Step::clients;
  core::Instant deadline_{};
  net::Timer timer_{parts_.loop, [this] { advance(); }};
};

}
