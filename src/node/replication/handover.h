#pragma once
// Hands this node's data over to a remaining member, for `starling cluster leave` and at shutdown,
// and serves the same request from other members. Ordinary rumours and repairs transfer the
// records; this class only stops writes and asks for proof. See "Handover" in ../README.md.
//
//   serving ──leave──▶ leaving ──confirmed──▶ awaiting_removal ──a member has done it──▶ removed
//     │ ▲────timeout────┘ │                   (survives a restart)
//     └─────shutdown──────┴──▶ stopping ──confirmed, timeout, or nobody to wait for──▶ stopped
//
// Invariant: a node confirms only while `serving`, and asks only after leaving that state. Its own
// handover thus includes everything that it confirmed, so a cycle of handovers cannot lose data.

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "membership/membership.h"
#include "node/calls/local_calls.h"
#include "node/context/shared.h"
#include "node/overlay/neighbours.h"
#include "node/progress/peer_progress.h"
#include "node/replication/heartbeat_exchange.h"
#include "node/replication/rumour_traffic.h"
#include "node/roster/joining.h"
#include "node/roster/readiness_tracker.h"

namespace starling::node {

class Handover {
 public:
  struct Parts {
    const membership::Membership& members;
    Neighbours& neighbours;
    const PeerProgress& progress;
    Joining& joining;
    const ReadinessTracker& readiness;
    RumourTraffic& rumours;
    HeartbeatExchange& exchange;
    const LocalCalls& calls;
  };

  // All references outlive this.
  Handover(Shared& shared, Parts parts, const Persisted& persisted);

  void on_leave(const LocalLeave& request);
  // `receiver` holds all data of this node; zero: no member has confirmed that.
  using OnHandedOver = std::move_only_function<void(core::NodeId receiver)>;
  // At most once. Calls `done` within limits::shutdown_handover_timeout.
  void on_shutdown(OnHandedOver done);
  void on_request(core::NodeId peer, const HandoverRequest& request);
  void on_reply(core::NodeId peer, const HandoverReply& reply);
  void end_turn();
  std::optional<core::Instant> next_deadline() const;

  bool has_left() const { return state_ == State::awaiting_removal || state_ == State::removed; }
  bool has_left_in_this_run() const { return has_left() && receiver_; }
  bool is_serving() const { return state_ == State::serving; }
  LeaveState leave_state() const;
  LeaveStatus status() const;

 private:
  enum class State : std::uint8_t {
    serving,
    leaving,
    awaiting_removal,
    removed,
    stopping,
    stopped
  };
  struct Asked {
    core::Instant at{};
    std::optional<HandoverReply> reply{};  // The newest one.
  };
  // The requests of one state. They are repeated, so their receivers need to remember nothing.
  struct Attempt {
    HandoverRequest request;
    core::Instant began_at;
    core::Instant ends_at;
    std::optional<core::Instant> ask_at;  // None: the next requests wait for the disk.
    std::optional<core::Instant> first_asked_at{};
    core::Cut roots_sent_at{};
    std::map<core::NodeId, Asked> asked{};
  };
  // The last handover that this node has confirmed.
  struct Inheritance {
    core::NodeId from;
    std::string name;
    core::Hlc at;
  };

  void enter(State state);
  std::vector<core::NodeId> hubs_to_prefer() const;
  void begin(HandoverRequest::Purpose purpose, core::Instant ends_at);
  void ask();
  std::vector<core::Stamp> newest_writes() const;
  std::vector<core::NodeId> candidates() const;
  Asked asked_of(core::NodeId peer) const;
  // Why this node must not leave now, as a sentence; empty if it may.
  std::string reason_to_stay() const;
  // Why no member has confirmed yet, as a clause.
  std::string delay_reason() const;
  void commit_leave(core::NodeId receiver);
  void fail_leave(std::string why);
  void finish_leave();
  bool is_shutdown_worth_delaying() const;
  // `receiver` is zero if no member has confirmed.
  void finish_shutdown(core::NodeId receiver);
  // Whether this store may be the only one with its own writes, or with those that it took over.
  bool has_unsent_writes() const;
  bool has_unsent_inheritance() const;
  // This member is shutting down, and holds all data of this node.
  void on_shared_with(core::NodeId peer);

  // Whether the frontier or the bounds of the writers prove that this node has all the peer's data.
  bool has_caught_up_with(core::NodeId peer, const HandoverRequest& request) const;
  void inherit_from(core::NodeId peer);
  HandoverReply::Availability availability(bool holds_all) const;
  void remove(core::NodeId peer, std::uint64_t number);
  void reply(core::NodeId peer, std::uint64_t number, HandoverReply::Result result);
  void close_links_of_removed();

  std::optional<Refusal> refusal() const;
  void warn_of_stranded_writes();
  std::uint64_t roster_version() const;

  Shared& shared_;
  replica::Storage& storage_ = shared_.replica.storage;
  replica::LocalWriter& writer_ = shared_.replica.writer;
  replica::Clock& clock_ = shared_.clock;
  Outgoing& out_ = shared_.out;
  const Parts parts_;
  State state_ = State::serving;
  std::optional<Attempt> attempt_;  // Only in `leaving`, `awaiting_removal` and `stopping`.
  core::NodeId receiver_;           // The member that has confirmed this process's leave.
  std::string failure_;             // Why the last leave has failed.
  OnHandedOver on_stopped_;
  bool may_receiver_be_forgotten_ = false;  // Some member was unreachable when it confirmed.
  // A member that was shutting down held all writes of this store up to this last_stamp().
  std::optional<core::Hlc> shared_up_to_;
  std::optional<Inheritance> inheritance_;
  std::set<core::NodeId> syncing_for_;             // Peers whose reply waits for the disk.
  std::map<core::NodeId, core::Instant> closing_;  // Removed members, until their links close.
  core::Hlc last_write_seen_;
  core::Instant may_warn_at_{};
};

}
