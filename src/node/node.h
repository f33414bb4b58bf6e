#pragma once
// A node as a pure state machine: (state, event, now) → effects. The daemon drives one node with
// real sockets and RocksDB; the simulator drives many with simulated ones. This class wires the
// components together and routes events to them.
//
//   driver ──handle()───▶ Node ──▶ Joining, Sessions, RumourTraffic, LocalCalls, … ──▶ Replica
//          ◀─end_turn()── Outgoing ◀──────────────────────┴─────────────────────────────┘
//
// A turn is any number of handle() calls followed by one end_turn(). The driver carries out the
// returned effects in order. If the store applies a WriteBatch synchronously, handle(Written) is
// the next event.

#include <optional>

#include "core/limits.h"
#include "core/prng.h"
#include "gossip/heartbeats.h"
#include "membership/membership.h"
#include "node/api/conflict_watch.h"
#include "node/api/effect.h"
#include "node/api/event.h"
#include "node/api/options.h"
#include "node/api/status.h"
#include "node/calls/local_calls.h"
#include "node/clock/clock_guard.h"
#include "node/context/preferred_hosts.h"
#include "node/context/shared.h"
#include "node/horizon/horizon_tracker.h"
#include "node/horizon/horizon_watch.h"
#include "node/inspect/compares.h"
#include "node/inspect/key_reports.h"
#include "node/inspect/surveys.h"
#include "node/overlay/datagram_paths.h"
#include "node/overlay/dial_tests.h"
#include "node/overlay/link_news.h"
#include "node/overlay/metered_links.h"
#include "node/overlay/neighbours.h"
#include "node/overlay/refused_peers.h"
#include "node/overlay/router.h"
#include "node/progress/peer_progress.h"
#include "node/recovery/past.h"
#include "node/recovery/rescue.h"
#include "node/removal/roll_calls.h"
#include "node/replication/bound_exchange.h"
#include "node/replication/coverage_proofs.h"
#include "node/replication/forwarding.h"
#include "node/replication/handover.h"
#include "node/replication/heartbeat_exchange.h"
#include "node/replication/publications.h"
#include "node/replication/rumour_traffic.h"
#include "node/replication/sessions.h"
#include "node/replication/stuck_watch.h"
#include "node/roster/joining.h"
#include "node/roster/readiness_tracker.h"
#include "node/satellites/satellite_links.h"

namespace starling::node {

class Node {
 public:
  // `store` outlives the node.
  Node(NodeOptions options, const Persisted& persisted, const ports::StoreView& store,
       core::Prng prng);

  void start(core::Now now);
  void handle(Event event, core::Now now);
  Effects end_turn(core::Now now);
  std::optional<core::Instant> next_deadline() const;

  // With Members::none, the cost of status() does not grow with the cluster.
  enum class Members { all, none };
  Status status(core::Now now, Members members = Members::all);
  const membership::MemberTable& members() const { return members_.members(); }
  // The members to which this node has a link, in a large cluster.
  const std::vector<core::NodeId>& neighbours() const { return neighbours_.linked(); }
  // Whether the store has no record, not even a tombstone. False until all are counted.
  bool is_empty() const;
  bool is_repairing() const { return sessions_.open() > 0; }
  const replica::DiskWatch& disk() const { return storage_.disk; }
  // Node time, which stamps and TTLs use: see core/hybrid_clock.h.
  core::WallTime time(core::Now now);
  bool is_clock_trusted() const { return clock_.is_trusted(); }
  const CoherenceHours& coherence() const { return sync_replication_.hours(); }
  bool is_undoing() const { return past_.is_undoing(); }
  // While this is true, the driver refuses its clients' data commands with Refusal::first_sync.
  // It never turns true within a process, so commands that were admitted need no second check.
  bool is_loading() const { return readiness_.is_loading(); }
  // See Stability::has_caught_up. Also false while it is forgotten, or looks for its cluster.
  bool has_caught_up() const {
    return storage_.stability.has_caught_up() && !joining_.is_joiner() &&
           !readiness_.is_forgotten();
  }
  // See Handover. A node that has left stays so after a restart, until it gets a new id.
  LeaveState leave_state() const { return handover_.leave_state(); }
  bool has_left() const { return handover_.has_left(); }
  bool has_left_in_this_run() const { return handover_.has_left_in_this_run(); }
  // The member that has taken over all data of this store; zero: none.
  core::NodeId handed_over_to() const { return replica_.writer.handed_over_to(); }
  // For a reader of the history that has just taken its own snapshot.
  history::Circumstances circumstances() const { return past_.circumstances(); }
  Readmission readmission_of(core::NodeId id) const { return joining_.readmission_of(id); }
  // See Joining::trust_of.
  PeerTrust trust_of(core::NodeId id, core::BytesView key) const {
    return joining_.trust_of(id, key);
  }
  // See Joining.
  bool is_linked_to(core::BytesView key) const { return joining_.is_linked_to(key); }
  core::Result<void> may_rotate_key() const { return joining_.may_rotate_key(); }
  const membership::Roster& roster() const { return joining_.roster(); }
  // With the changes that are not durable yet.
  const membership::Roster& newest_roster() const { return joining_.newest_roster(); }
  // The roster in its stored form, for a new member.
  core::Bytes encoded_roster() const { return joining_.roster().encode(); }
  // Where `key` lies in the order of this node's records, from 0 to below `parts`.
  std::size_t position_of(core::BytesView key, std::size_t parts) const;
  // Prefetches the records for a coming call on this key: see RecentRecords::prefetch.
  void prefetch(core::BytesView key, crdt::Type type, core::BytesView name) {
    type == crdt::Type::none ? storage_.records.prefetch(key) : storage_.prefetch(key, type, name);
  }
  // Runs a call; all calls go through here. Returns none if the node has taken the call over, and
  // will answer through its `reply_to`. See LocalCall::before_waiting.
  std::optional<Ran> run(LocalCall& call, core::Now now);
  // Call it once, at the start: see calls/split_call.h.
  void resume_split_call(PartBodyMaker make_body) { local_calls_.resume_split_call(make_body); }
  // See LocalCalls::last_turn.
  std::uint64_t last_turn() const { return local_calls_.last_turn(); }

  // It has the scope of a satellite. Null on a member.
  const satellite::Mirror* mirror() const { return satellites_.mirror(); }
  // What the clients of a satellite may do with a key. Requires mirror().
  satellite::Access access_to(core::Space database, core::BytesView user_key) const {
    return satellites_.access_to(database, user_key);
  }
  // See Uploader::has_own_data.
  bool has_data_to_upload() const {
    return satellites_.uploader() != nullptr && satellites_.uploader()->has_own_data();
  }
  // The satellites that are linked to this member. One whose `holds_up_to` has reached an earlier
  // result of change_log_end() has all writes that this member had stored by then.
  std::vector<satellite::LinkStatus> satellite_links() const { return satellites_.links(); }
  satellite::LogPosition change_log_end() const { return shared_.change_log.end(); }
  // `follower` sees each batch once the store has it, and before any durable call of that batch is
  // answered. It must not call the node.
  void follow_stored(decltype(Shared::follower) follower) {
    shared_.follower = std::move(follower);
  }

  // Aborts if the state of a part is inconsistent, which is always a bug. Changes nothing. Test
  // drivers call it between turns. The daemon does not: it visits every member and waiting call.
  void check_invariants() const;

 private:
  void on(TimePassed&& event);
  void on(DatagramReceived&& event);
  void on(LinkUp&& event);
  void on(DialAnswered&& event);
  void on(AddressChanged&& event);
  void on(BeaconReceived&& event) { joining_.on_beacon(event); }
  void on(PeerRefused&& event);
  void on(CopyFound&&) { joining_.on_copy_found(); }
  void on(LinkDown&& event);
  void on(LinkEnded&& event) { shared_.links.on_ended(event.peer); }
  void on(LinkMoved&& event);
  void on(LinkMeasured&& event) { metered_links_.on_measured(event); }
  void on(FrameReceived&& event);
  void on(LinkDrained&& event) { on_link(event.peer, LinkChange::drained); }
  void on(LoadMeasured&& event) { sessions_.on_load(event); }
  void on(RepairNow&& event) { sessions_.repair_now(event.peer); }
  void on(AwaitEquality&&);
  void on(Restrict&& event);
  void on(Combine&& event);
  void on(Publish&& event) { publications_.publish(std::move(event)); }
  void on(Listen&& event);
  void on(ClientsHold&& event) { storage_.on_clients_hold(event.bytes); }
  void on(Written&& event) { replica_.on(std::move(event)); }
  void on(Synced&& event) { replica_.on(event); }
  void on(StoreRead&& event) { event.take(); }
  void on(DiskMeasured&& event);
  void on(LocalCall&& event) { local_calls_.run(event); }
  void on(LocalScan&& event) { local_calls_.on_scan(std::move(event)); }
  void on(LocalConflicts&& event) { local_calls_.on_conflicts(std::move(event)); }
  void on(LocalCompare&& event) { compares_.on_compare(std::move(event)); }
  void on(LocalWait&& event);
  void on(LocalAwait&& event) {
    bounds_.on_await(std::move(event), sessions_.is_stale() || clock_guard_.may_be_off());
  }
  void on(LocalWhy&& event) { key_reports_.on_why(std::move(event)); }
  void on(LocalSurvey&& event) { surveys_.on_local(std::move(event)); }
  void on(LocalRescue&& event) { rescue_.on_local(std::move(event)); }
  void on(LocalVerify&& event) { local_calls_.on_verify(std::move(event)); }
  void on(LocalPast&& event) { past_.on_local(std::move(event)); }
  void on(HistoryRules&& event) { past_.on_rules(std::move(event)); }
  void on(ApprovedTtls&& event) { storage_.max_ttl.set_approved(std::move(event.documents)); }
  void on(LocalCancel&& event);
  void on(LocalAdmin&& event);
  void on(InvitationRevoked&& event) { joining_.on_invitation_revoked(std::move(event)); }
  void on(LocalForget&& event) { joining_.on_forget(event); }
  void on(LocalMeet&& event) { joining_.on_meet(event); }
  void on(LocalLeave&& event);
  void on(LocalFollowClock&& event) { clock_guard_.on_follow(event); }
  void on(WallClockChecked&& event) { clock_guard_.on_wall_checked(event); }
  void on(Welcomed&& event) { joining_.on_welcomed(std::move(event)); }
  void on(KeyRotated&& event) { joining_.on_key_rotated(std::move(event)); }
  void on(LocalToken&& event) { joining_.on_token(event); }
  void on(SatelliteLinkUp&& event) { satellites_.on_link_up(std::move(event)); }
  void on(SatelliteLinkDown&& event) { satellites_.on_link_down(event.link); }
  void on(SatelliteMessageReceived&& event) {
    satellites_.on_message(event.link, std::move(event.message));
  }

  // See RowChecker::AwaitCompleteness.
  std::string await_completeness(core::Hlc up_to);

  // An error ends the link. A handler that accepts every message returns nothing.
  core::Result<void> on_body(core::NodeId peer, membership::Introduction&& theirs);
  void on_body(core::NodeId peer, gossip::FullHeartbeat&& full) {
    exchange_.on_full_heartbeat(peer, full);
  }
  core::Result<void> on_body(core::NodeId peer, Datagram&& datagram) {
    return handle_datagram({}, peer, datagram);
  }
  void on_body(core::NodeId peer, gossip::HeartbeatRequest&&) { exchange_.on_request(peer); }
  void on_body(core::NodeId peer, gossip::BoundsRequest&& request) {
    bounds_.on_request(peer, std::move(request));
  }
  void on_body(core::NodeId peer, gossip::BoundsReply&& reply) {
    bounds_.on_reply(peer, std::move(reply));
  }
  core::Result<void> on_body(core::NodeId peer, gossip::Rumours&& rumours) {
    return rumours_.on_rumours(peer, std::move(rumours));
  }
  core::Result<void> on_body(core::NodeId peer, gossip::RumourAck&& ack) {
    return rumours_.on_ack(peer, ack);
  }
  void on_body(core::NodeId peer, gossip::RumourEcho&& echo) { rumours_.on_echo(peer, echo); }
  void on_body(core::NodeId peer, gossip::Covered&& covered) {
    sessions_.on_covered(peer, covered);
  }
  void on_body(core::NodeId peer, gossip::Delta&& delta) {
    sessions_.on_delta(peer, std::move(delta));
  }
  void on_body(core::NodeId peer, gossip::DeltaAck&& ack) { deltas_.on_ack(peer, ack); }
  core::Result<void> on_body(core::NodeId peer, reconcile::Message&& message);
  core::Result<void> on_body(core::NodeId peer, diff::Message&& message);
  void on_body(core::NodeId peer, Publication&& message) {
    publications_.on_publication(peer, std::move(message));
  }
  core::Result<void> on_body(core::NodeId peer, PublicationAck&& ack) {
    return publications_.on_ack(peer, ack);
  }
  void on_body(core::NodeId peer, Interest&& interest) {
    publications_.on_interest(peer, interest);
  }
  core::Result<void> on_body(core::NodeId peer, membership::Claims&& claims);
  void on_body(core::NodeId peer, gossip::TreeUpdate&& update) {
    publications_.on_tree_update(peer, update);
    forwarding_.trees().on_update(peer, update);
  }
  void on_body(core::NodeId peer, gossip::NewHorizon&& news) { exchange_.on_horizon(peer, news); }
  void on_body(core::NodeId peer, LinkUse&& use) {
    if (use.wants_relay) publications_.on_relay_wanted(peer);
    neighbours_.on_link_use(peer, use);
  }
  void on_body(core::NodeId peer, DialTest&& test) { dial_tests_.on_message(peer, test); }
  void on_body(core::NodeId peer, MeteringUpdate&& update) {
    metered_links_.on_update(peer, update);
  }
  void on_body(core::NodeId peer, HandoverRequest&& request) {
    handover_.on_request(peer, request);
  }
  void on_body(core::NodeId peer, HandoverReply&& reply) { handover_.on_reply(peer, reply); }
  void on_body(core::NodeId peer, Survey&& survey) { surveys_.on_survey(peer, survey); }
  void on_body(core::NodeId, SurveyReply&& reply) { surveys_.on_reply(reply); }

  core::Result<void> handle_datagram(const membership::Address& from, core::NodeId sender,
                                     const Datagram& datagram);
  void on_link(core::NodeId peer, LinkChange change);
  void on_equal_heartbeat(core::NodeId peer);
  void perform(membership::Effects effects);
  void watch();
  void mark_metered_members();
  void log_missing_links();
  void on_new_cut();
  void on_rules_changed();
  void survey_unproven();
  void send_condition();
  LinkEconomy::Health link_health() const;
  membership::Condition condition() const;

  bool is_unlinked_member(core::NodeId peer) const;
  void watch_horizon();
  void watch_conflicts();
  void watch_paths();
  MemberMetrics own_metrics();
  void add_stability(Status& status);
  void add_members(Status& status);
  // Without the fields that judge_equality() sets.
  MemberStatus status_of(const membership::Member& member) const;
  PairProblem pair_problem_of(const membership::Member& member) const;
  std::string name_of(core::NodeId id) const;

  Shared shared_;
  replica::Replica& replica_ = shared_.replica;
  replica::Storage& storage_ = replica_.storage;
  replica::Clock& clock_ = shared_.clock;
  Outgoing& out_ = shared_.out;
  Counters& counters_ = shared_.counters;
  const NodeOptions& options_ = shared_.options;
  membership::Membership members_;
  Neighbours neighbours_;
  MeteredLinks metered_links_{shared_, members_};
  Forwarding forwarding_;
  gossip::Heartbeats heartbeats_;
  PeerProgress progress_;
  Surveys surveys_;
  DatagramPaths paths_;
  Router router_;
  DialTests dial_tests_;
  LinkNews link_news_;
  HorizonTracker tracker_;
  SyncReplication sync_replication_;
  RumourTraffic rumours_;
  FrontierGossip frontier_gossip_;
  Deltas deltas_{shared_, progress_, rumours_, frontier_gossip_};
  CoverageProofs proofs_;
  ReadinessTracker readiness_;
  Joining joining_;
  Sessions sessions_;
  HeartbeatExchange exchange_;
  BoundExchange bounds_{shared_, readiness_, [this](core::NodeId id) { return name_of(id); }};
  StuckWatch stuck_watch_{shared_, heartbeats_, sessions_};
  RollCalls roll_calls_;
  Rescue rescue_;
  KeyReports key_reports_;
  Publications publications_;
  LocalCalls local_calls_;
  Handover handover_;
  Past past_{shared_, local_calls_};
  ClockGuard clock_guard_;
  SatelliteLinks satellites_;
  Compares compares_;
  HorizonWatch horizon_watch_;
  ConflictWatch conflict_watch_;
  PreferredHosts preferred_hosts_{storage_};
  RefusedPeers refused_peers_;
  core::Instant watched_at_;
  std::optional<core::Instant> condition_sent_at_;
};

}
