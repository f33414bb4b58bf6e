#pragma once
// Remembers the nodes whose handshakes ended in a refusal, and the reasons. The log, `starling
// status` and `starling members` show them by their dialled or source address, with texts from this
// file. Only a member is shown by its name.

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/notice.h"
#include "core/time.h"
#include "node/api/event.h"
#include "node/api/status.h"

namespace starling::node {

// A sentence for people about the peer, which it calls "it". `is_alone`: this node's roster has no
// other member. Anybody can claim a cluster or an id, so only a member's refusal leads to the
// advice to join that peer.
std::string text_of(const PeerRefused& refused, bool is_alone);

class RefusedPeers {
 public:
  // `name` is empty unless the node is a member. Returns the line to log; none if that line was
  // logged recently.
  std::optional<core::Notice> on_refused(const PeerRefused& refused, const std::string& name,
                                         core::Instant now, bool is_alone = false);
  void on_link_up(const membership::Address& address);
  // Returns the nodes that were refused recently.
  std::vector<RefusedPeer> list(core::Instant now) const;

 private:
  struct Entry {
    bool was_dialled;
    std::string name;
    std::string reason;
    core::Instant heard_at;
    std::optional<core::Instant> logged_at{};
  };
  void make_room(bool is_dialled);

  std::map<membership::Address, Entry> peers_;
  core::Instant next_log_at_{};  // Limits the log lines about incoming connections.
};

}
