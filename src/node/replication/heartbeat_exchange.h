#pragma once
// The first step of anti-entropy: sends this node's Merkle root at each cut and compares it with
// its peers' roots.
//
//   new cut ──root is durable──▶ heartbeat ──▶ peer: compare_root
//       equal: the sender holds these records ─▶ frontiers, WAIT, "in sync" (PeerProgress)
//       differs, and no rumours can close the gap ─▶ a repair (Sessions)
//       made under another roster ─▶ an introduction (Joining)
//       its sender is ready ─▶ a target for the first sync (ReadinessTracker)
//
// Invariant: a root is sent only when all its records are durable. Either a durable clock lease
// covers its cut, or it is marked as unleased (rest.h). Purging deletes is safe only because of
// this. gossip/heartbeats.h chooses the receivers and remembers the last result for each peer.

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "core/limits.h"
#include "gossip/heartbeats.h"
#include "gossip/metered_schedule.h"
#include "membership/membership.h"
#include "node/context/shared.h"
#include "node/horizon/frontier_gossip.h"
#include "node/horizon/horizon_tracker.h"
#include "node/overlay/neighbours.h"
#include "node/overlay/router.h"
#include "node/progress/peer_progress.h"
#include "node/replication/rest.h"
#include "node/replication/rumour_traffic.h"
#include "node/replication/sessions.h"
#include "node/roster/joining.h"
#include "node/roster/readiness_tracker.h"

namespace starling::node {

class HeartbeatExchange {
 public:
  // All references outlive this.
  HeartbeatExchange(Shared& shared, membership::Membership& members, const Neighbours& neighbours,
                    gossip::Heartbeats& heartbeats, PeerProgress& progress, Router& router,
                    FrontierGossip& frontier_gossip, HorizonTracker& tracker,
                    RumourTraffic& rumours, Sessions& sessions, Joining& joining,
                    ReadinessTracker& readiness);

  // ---- messages of peers ------------------------------------------------------------------------
  void on_heartbeat(core::NodeId sender, const gossip::Heartbeat& heartbeat);
  void on_full_heartbeat(core::NodeId peer, const gossip::FullHeartbeat& full);
  void on_request(core::NodeId peer);
  void on_horizon(core::NodeId peer, const gossip::NewHorizon& news);
  void on_link(core::NodeId peer, LinkChange change);

  // ---- steps of a turn, in this order -----------------------------------------------------------
  // Advances the index to the newest cut that has settled, and returns that cut.
  core::Cut advance_cut();
  // Sends the root of the newest cut. Returns false if it was sent before, or may not be sent now.
  bool send_new_root();
  // After a new root: compares the heartbeats that came too early, and asks for missing ones.
  void collect_roots();
  // Sends a horizon that has moved to all neighbours.
  void send_horizon();
  // Whether this node sends its roots without renewing its lease. Release 0.4 would ignore the
  // mark.
  bool is_resting() const { return storage_.are_all_upgraded && rest_.is_resting(); }
  // When the next cut settles. That is at most a second away.
  core::Instant next_deadline() const;

  // ---- for operators and surveys ----------------------------------------------------------------
  // A client waits for equality, so this node asks its neighbours for their roots for a while.
  void on_someone_waits();
  // Exchanges roots with this peer now, however rarely its link does that.
  void compare_now(core::NodeId peer);
  bool has_saturated_link() const;
  // False while the index is loading or between two horizons: its roots then prove nothing.
  bool may_send_roots() const;
  // This node's heartbeat at a cut that all members have reached. Its root may not be durable yet.
  gossip::Heartbeat recent_heartbeat() const { return heartbeat_at(cut_reached_by_all()); }
  // Whether this node has the same root; none if the two roots cannot be compared.
  std::optional<bool> has_root_of(const gossip::Heartbeat& theirs) const;

 private:
  void compare_root(core::NodeId peer, const gossip::Heartbeat& heartbeat, Relayed relayed = {});
  void ask_for_lease(core::NodeId peer, const gossip::Heartbeat& theirs);
  void compare_again();

  gossip::Heartbeat heartbeat_at(core::Cut cut) const;
  core::Cut cut_reached_by_all() const;
  // Calls `use` when the present root at `cut` is durable. Its argument is empty if records that
  // arrived meanwhile have changed the root. There is no call if that cut's root may not be sent.
  using OnDurable = std::move_only_function<void(std::optional<gossip::Heartbeat>)>;
  void when_root_is_durable(core::Cut cut, OnDurable use);
  void review_rest();
  bool goes_without_lease(core::Cut cut) const;
  // Runs `send` once the heartbeat has the lease that it claims.
  void when_lease_is_durable(const gossip::Heartbeat& heartbeat,
                             replica::Outbox::Continuation send);
  void add_compared(gossip::FullHeartbeat& full) const;
  void send_root(core::Cut cut);
  void send_root_to(core::NodeId peer);
  void send_heartbeat(core::NodeId peer, const membership::Address& to, gossip::Heartbeat heartbeat,
                      bool by_link);
  void ask_for_roots(core::Cut newest);

  void with_full_heartbeat(core::Cut cut, std::function<void(gossip::FullHeartbeat)> use);
  void send_full_heartbeat(core::NodeId peer, core::Cut cut, bool wants_answer);
  void send_frontiers(core::Cut newest);
  void exchange_frontiers(core::Cut newest);
  void send_frontiers_to_all();
  // Does nothing on a saturated link, which carries only the roots of its rounds.
  void send_full(core::NodeId peer, gossip::FullHeartbeat full);
  void send_round_roots();
  void transmit(core::NodeId peer, gossip::FullHeartbeat full);

  // metered_heartbeats.cc
  void send_metered_heartbeats();
  // In cuts: how often this node wants to compare roots on all metered links, and on one.
  std::uint64_t common_interval();
  std::uint64_t interval_for(core::NodeId peer, bool is_missing_its_writes) const;
  // Null unless the link is metered.
  gossip::MeteredSchedule* schedule_of(core::NodeId peer);

  Shared& shared_;
  replica::Storage& storage_ = shared_.replica.storage;
  replica::Clock& clock_ = shared_.clock;
  membership::Membership& members_;
  const Neighbours& neighbours_;
  gossip::Heartbeats& heartbeats_;
  PeerProgress& progress_;
  Router& router_;
  FrontierGossip& frontier_gossip_;
  HorizonTracker& tracker_;
  RumourTraffic& rumours_;
  Sessions& sessions_;
  Joining& joining_;
  ReadinessTracker& readiness_;
  core::Cut sent_cut_;  // The newest cut whose root was sent, or waits for its sync.
  // The time from the end of a cut until it settles. It is longer if a member syncs later.
  std::uint64_t cut_settle_ms_ = core::limits::cut_settle_ms;
  Rest rest_;
  core::Hlc horizon_sent_;
  core::IdMap<gossip::MeteredSchedule> schedules_;
  std::uint64_t irregular_records_ = 0;  // See common_interval().
  core::Cut irregular_until_;
  core::Stamp horizon_heard_;  // The last NewHorizon, and the peer that has sent it.
  core::Instant hurries_until_{};
};

}
