#pragma once
// Nodes with which there can be no link, and why. Operators see them in the log, in `starling
// status` and in `starling members`: by the address that this node has dialled or from which they
// came, with texts from here. Only a member is shown by its name.

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/notice.h"
#include "core/time.h"
#include "node/api/event.h"
#include "node/api/status.h"

namespace starling::node {

// A sentence for people about the peer, which it calls "it".
std::string text_of(const PeerRefused& refused);

class RefusedPeers {
 public:
  // `name`: of the member; empty for any other node. Returns what to log; none if that was logged
  // recently.
  std::optional<core::Notice> on_refused(const PeerRefused& refused, const std::string& name,
                                         core::Instant now);
  void on_link_up(const membership::Address& address);
  // Those that have tried again lately.
  std::vector<RefusedPeer> list(core::Instant now) const;

 private:
  struct Entry {
    bool was_dialled;
    std::string name;
    std::string reason;
    core::Instant heard_at;
    std::optional<core::Instant> told_at{};
  };
  void make_room(bool is_dialled);

  std::map<membership::Address, Entry> peers_;
  core::Instant next_log_at_{};  // Of a node that has dialled this one.
};

}
