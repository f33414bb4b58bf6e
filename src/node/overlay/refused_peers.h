#pragma once
// Remembers which handshakes were refused, and why. The log, `starling status` and
// `starling members` display these explanations, and identify each node by its destination or
// source address. Only members are shown by name.

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/notice.h"
#include "core/time.h"
#include "node/api/event.h"
#include "node/api/status.h"

namespace starling::node {

// A user-facing explanation that refers to the peer as "it". `is_alone`: this node's roster has no
// other member. Anyone can claim a cluster or an id, so the text suggests joining the peer only if
// the refusal came from a member.
std::string text_of(const PeerRefused& refused, bool is_alone);
// The reply to `starling cluster meet`, if the member will let this removed node return.
std::string rejoin_text(const PeerRefused& refused);
// Whether this node began the connection, so that the address can be dialled again.
bool was_dialled(const PeerRefused& refused);

class RefusedPeers {
 public:
  // `name` is empty unless the node is a member. Returns the line to log; none if that line was
  // logged recently.
  std::optional<core::Notice> on_refused(const PeerRefused& refused, const std::string& name,
                                         core::Instant now, bool is_alone = false);
  // A handshake with the node at this address has succeeded.
  void on_accepted(const membership::Address& address);
  // Returns the nodes that were refused recently, those that this node is waiting to dial again,
  // and those that will probably dial this node again.
  std::vector<RefusedPeer> list(
      core::Instant now,
      const std::function<bool(const membership::Address&)>& is_dialled = {}) const;

 private:
  struct Entry {
    RefusedPeer shown;
    core::Instant heard_at;
    core::Instant retry_at;          // An estimate, if the peer dials.
    core::Duration longest_pause{};  // Between two attempts of a peer that dials.
    std::optional<core::Instant> logged_at{};
  };
  void ensure_capacity(bool is_dialled);

  std::map<membership::Address, Entry> peers_;
  core::Instant next_log_at_{};  // Limits the log lines about incoming connections.
};

}
