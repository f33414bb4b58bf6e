#pragma once
// Runs comparisons of two nodes for applications and for peers. The node `from` drives a
// comparison: it opens a session with `peer` and walks the differences. If `from` is another node,
// it is asked to do so.
//
//   application ─LocalCompare──▶ this node ═session═▶ peer
//   application ─LocalCompare──▶ this node ─CompareRequest─▶ from ═session═▶ peer
//               ◀─steps───────             ◀─CompareReply──

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "core/limits.h"
#include "membership/membership.h"
#include "node/api/event.h"
#include "node/context/shared.h"
#include "node/inspect/questions.h"
#include "node/inspect/surveys.h"
#include "node/replication/sessions.h"

namespace starling::node {

class Compares {
 public:
  // All arguments outlive this.
  Compares(Shared& shared, const membership::Membership& members, Sessions& sessions,
           Neighbours& neighbours, Surveys& surveys);

  void on_compare(LocalCompare call);
  void on_client_gone(ClientId client);

  // Messages of peers. On an error nothing has changed, and the caller drops the link.
  core::Result<void> on_request(core::NodeId peer, const CompareRequest& request);
  core::Result<void> on_reply(core::NodeId peer, CompareReply reply);
  void on_cancel(core::NodeId peer, const CompareCancel& cancel);
  void on_link_down(core::NodeId peer);

  void on_time();
  std::optional<core::Instant> next_deadline() const;
  // Sends the differences found in this turn, in one frame for each comparison of a peer.
  void end_turn();

 private:
  struct Side {
    core::NodeId id;
    std::string name;
    membership::Address address;
  };
  struct Peer {
    core::NodeId id;
    std::uint64_t number;  // CompareRequest::number.
    friend bool operator==(const Peer&, const Peer&) = default;
  };

  // A comparison that this node drives.
  struct Walk {
    std::variant<ReplyTo, Peer> reply_to;
    core::NodeId peer{};
    std::uint64_t session = 0;             // The result of Sessions::compare.
    std::vector<CompareEntry> gathered{};  // Not sent yet; only if a peer asked.
    std::size_t gathered_bytes = 0;
    core::Instant sent_at{};
  };
  // A comparison that waits for a link to a member that is no neighbour.
  struct Unlinked {
    core::NodeId member;
    core::Instant since;
    std::move_only_function<void()> go_on;
    ClientId client{};  // Zero: a walk waits, which ends by itself if its asker is gone.
    bool has_called = false;
  };
  // A comparison that another node drives.
  struct Forwarded {
    ReplyTo reply_to;
    Side from;
    Side peer;
    core::Range range;
    std::uint64_t entries = 0;
  };

  Side self() const;
  // Finds a node by name, id or address. The error text says what to type instead.
  core::Result<Side> find(const std::string& called) const;
  static std::string why_not_between(const core::Result<Side>& from,
                                     const core::Result<Side>& peer);
  std::string why_not_reach(const Side& side) const;

  void walk(std::variant<ReplyTo, Peer> reply_to, const Side& peer, const core::Range& range);
  void begin_walk(std::uint64_t number, const Side& peer, const core::Range& range);
  // Runs `go_on` when there is a link to the member, or when the wait for one has failed.
  void when_linked(core::NodeId member, ClientId client, std::move_only_function<void()> go_on);
  void forward(const LocalCompare& call, const Side& from, const Side& peer);
  template <typename Predicate>
  void stop_walks(Predicate is_meant);
  void cancel_forwarded(std::uint64_t number, const Forwarded& forwarded);
  void abandon(const Forwarded& forwarded, std::string why);

  void on_step(std::uint64_t walk, CompareStep step);
  void send_step(const ReplyTo& reply_to, CompareStep step);
  void gather(Walk& walk, CompareEntry entry);
  void send_gathered(Walk& walk, std::optional<CompareSummary> summary);

  replica::Storage& storage_;
  replica::Clock& clock_;
  Outgoing& out_;
  const NodeOptions& options_;
  const Links& links_;
  const membership::Membership& members_;
  Sessions& sessions_;
  Neighbours& neighbours_;
  Surveys& surveys_;
  std::vector<Unlinked> unlinked_;
  std::uint64_t numbers_ = 0;  // The number of the newest walk.
  std::map<std::uint64_t, Walk> walks_;
  Questions<Forwarded> forwarded_{core::limits::session_timeout};
};

}
