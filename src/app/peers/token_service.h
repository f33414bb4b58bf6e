#pragma once
// Manages join tokens: watches the configured token, adds it to the roster, implements
// `starling cluster token`, and logs every change. See secure_peers.h for token authentication.

#include <functional>
#include <string>

#include "app/governance/audit_log.h"
#include "app/peers/secure_peers.h"
#include "config/settings.h"
#include "core/notice.h"
#include "membership/roster.h"
#include "net/worker_pool.h"
#include "node/api/event.h"
#include "resp/dispatch/service.h"

namespace starling::app {

class TokenService {
 public:
  // All references outlive this, and always show the present state.
  struct Parts {
    const config::PeerOptions& settings;
    const membership::Roster& roster;
    SecurePeers& peers;
    net::WorkerPool& workers;
    AuditLog& audit;
    // Passes the request to the node, unless it needs a permit of the voters.
    std::function<void(node::Event)> submit;
    std::function<void(const core::Notice&)> notice;
  };

  // Blocks while it reads the token file.
  explicit TokenService(Parts parts);

  // About once a second.
  void on_time(core::WallTime now);
  // Answered by node::AdminResult.
  void carry_out(const node::ReplyTo& reply_to, const resp::TokenCommand& command);

 private:
  void read_now();  // Blocks.
  void read_again();
  void on_read(const core::Result<std::string>& text);
  void offer_configured();
  void record_changes(core::WallTime now);
  // Logs a problem when it differs from the `last` one of its kind.
  void warn(std::string& last, const std::string& problem);

  Parts parts_;
  std::string text_;  // Of the configured token, as last read.
  membership::TokenTable recorded_;
  std::string read_problem_;
  std::string offer_problem_;
  bool is_reading_ = false;
  bool is_offering_ = false;
};

}
