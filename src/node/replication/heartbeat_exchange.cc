#include "node/replication/heartbeat_exchange.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "gossip/limits.h"

namespace starling::node {
namespace {

// Added only when a heartbeat is sent: it must not count as news, which causes more heartbeats.
void add_last_write(gossip::Heartbeat& heartbeat, const replica::LocalWriter& writer) {
  const auto last = std::max(writer.last_stamp(), writer.last_stamp_before_start());
  const auto old_from = core::cut_of(last).second + gossip::limits::last_write_omitted_after_cuts;
  const bool is_omitted = heartbeat.unleased && old_from <= heartbeat.cut.second;
  heartbeat.last_write = is_omitted ? core::Hlc{} : last;
}

}

HeartbeatExchange::HeartbeatExchange(Shared& shared, membership::Membership& members,
                                     const Neighbours& neighbours, gossip::Heartbeats& heartbeats,
                                     PeerProgress& progress, Router& router,
                                     FrontierGossip& frontier_gossip, HorizonTracker& tracker,
                                     RumourTraffic& rumours, Sessions& sessions, Joining& joining,
                                     ReadinessTracker& readiness)
    : shared_{shared},
      members_{members},
      neighbours_{neighbours},
      heartbeats_{heartbeats},
      progress_{progress},
      router_{router},
      frontier_gossip_{frontier_gossip},
      tracker_{tracker},
      rumours_{rumours},
      sessions_{sessions},
      joining_{joining},
      readiness_{readiness} {}

// ---- messages of peers --------------------------------------------------------------------------

void HeartbeatExchange::on_heartbeat(core::NodeId sender, const gossip::Heartbeat& heartbeat) {
  ++shared_.counters.heartbeats_received;
  tracker_.on_heartbeat(sender, heartbeat);
  compare_root(sender, heartbeat);
  ask_for_lease(sender, heartbeat);
}

void HeartbeatExchange::on_full_heartbeat(core::NodeId peer, const gossip::FullHeartbeat& full) {
  ++shared_.counters.heartbeats_received;
  const auto& stability = storage_.stability;
  const auto members = stability.member_count();
  tracker_.on_heartbeat(peer, full.heartbeat, gossip::cuts_of(full.acknowledgements, members));
  compare_root(peer, full.heartbeat,
               {gossip::cuts_of(full.frontier, members), gossip::cuts_of(full.compared, members)});
  ask_for_lease(peer, full.heartbeat);
  frontier_gossip_.on_needed(full.needed_until, storage_.index.newest_cut(),
                             stability.step_seconds());
  if (auto* const schedule = schedule_of(peer)) {
    schedule->on_heard();
    if (schedule->has_sent(heartbeat_at(full.heartbeat.cut))) return;
  }
  if (full.wants_answer) {
    // The peer may have our root at this cut only.
    const auto cut = full.heartbeat.cut;
    send_full_heartbeat(peer, has_root_of(full.heartbeat) == true ? cut : cut_reached_by_all(),
                        false);
  }
}

void HeartbeatExchange::ask_for_lease(core::NodeId peer, const gossip::Heartbeat& theirs) {
  if (theirs.unleased && rest_.wants_leased_roots() && shared_.links.is_up(peer))
    shared_.send_frame(peer, gossip::HeartbeatRequest{});
}

void HeartbeatExchange::on_request(core::NodeId peer) {
  if (joining_.hears(peer)) send_root_to(peer);
}

void HeartbeatExchange::on_horizon(core::NodeId peer, const gossip::NewHorizon& news) {
  horizon_heard_ = {news.horizon, peer};
  tracker_.on_heartbeat(peer, {.horizon = news.horizon, .roster_hash = news.roster_hash});
}

void HeartbeatExchange::on_link(core::NodeId peer, LinkChange change) {
  if (change == LinkChange::up || change == LinkChange::resumed) {
    rest_.wake();
    schedules_[peer] = gossip::MeteredSchedule{shared_.options.id < peer};
  } else if (change == LinkChange::ended) {
    frontier_gossip_.on_link_ended(peer);
    schedules_.erase(peer);
    if (neighbours_.is_large()) heartbeats_.forget(peer);
  }
}

// ---- cuts ---------------------------------------------------------------------------------------

core::Cut HeartbeatExchange::advance_cut() {
  storage_.index.advance(clock_.hlc(), cut_settle_ms_);
  return storage_.index.newest_cut();
}

bool HeartbeatExchange::send_new_root() {
  const auto newest = storage_.index.newest_cut();
  if (newest <= sent_cut_ || !may_send_roots()) return false;
  sent_cut_ = newest;
  cut_settle_ms_ = core::limits::cut_settle_ms + members_.sync_later_ms();
  review_rest();
  send_root(newest);
  send_metered_heartbeats();
  send_round_roots();
  sessions_.continue_repairs();
  return true;
}

void HeartbeatExchange::collect_roots() {
  for (const auto& [peer, heartbeat] : heartbeats_.take_due(sent_cut_))
    compare_root(peer, heartbeat);
  if (rumours_.receiver().take_has_late()) compare_again();
  ask_for_roots(sent_cut_);
  send_frontiers(sent_cut_);
  exchange_frontiers(sent_cut_);
  // A gap that begins later then spares the point. The second round passes a hub.
  const bool follows_point = shared_.gaps.has_point_in({{sent_cut_.second - 2}, sent_cut_});
  if (follows_point && !neighbours_.is_large()) frontier_gossip_.on_surveyed(sent_cut_);
  if (follows_point || (frontier_gossip_.is_surveyed(sent_cut_) && sent_cut_.second % 2 == 0))
    send_frontiers_to_all();
}

// Cuts follow a clock that may step, so this node wakes at least once a second.
core::Instant HeartbeatExchange::next_deadline() const {
  const auto into_second = static_cast<std::int64_t>(clock_.hlc().ms() % 1000);
  const auto settle = static_cast<std::int64_t>(cut_settle_ms_ % 1000);
  const auto wait = ((settle - into_second) % 1000 + 1000) % 1000;
  return clock_.instant() + std::chrono::milliseconds{wait == 0 ? 1000 : wait};
}

// The cut before the newest one, because a peer may not have reached the newest yet.
core::Cut HeartbeatExchange::cut_reached_by_all() const {
  return storage_.index.is_kept({sent_cut_.second - 1}) ? core::Cut{sent_cut_.second - 1}
                                                        : sent_cut_;
}

// ---- sending roots ------------------------------------------------------------------------------

bool HeartbeatExchange::may_send_roots() const {
  // A root is a promise, after which a clock that is ahead could not go back.
  const bool could_promise = !shared_.links.up().empty() && storage_.stability.member_count() > 1;
  if (could_promise && !clock_.is_confirmed()) return false;
  const auto newest = storage_.index.newest_cut();
  return storage_.is_loaded() && shared_.replica.has_begun() &&
         newest >= storage_.first_sendable() && storage_.index.is_kept(newest) &&
         !shared_.replica.is_stepping();
}

gossip::Heartbeat HeartbeatExchange::heartbeat_at(core::Cut cut) const {
  gossip::Heartbeat heartbeat;
  heartbeat.cut = cut;
  if (storage_.index.is_kept(cut)) heartbeat.root = storage_.index.root(cut);
  heartbeat.horizon = storage_.stability.horizon();
  heartbeat.roster_hash = storage_.stability.roster_hash();
  heartbeat.keys_hash = joining_.hash_of_keys();
  heartbeat.acknowledgement = core::end_of(tracker_.acknowledgement());
  heartbeat.digest_version = merkle::digest_version;
  heartbeat.frozen = shared_.is_frozen();
  heartbeat.unready = !readiness_.is_source() || readiness_.is_catching_up();
  heartbeat.catching_up = rumours_.is_catching_up();
  return heartbeat;
}

void HeartbeatExchange::when_root_is_durable(core::Cut cut, OnDurable use) {
  const auto may_send = [this, cut] { return may_send_roots() && storage_.index.is_kept(cut); };
  if (!may_send()) return;
  shared_.out.after_synced(
      [this, cut, may_send, root = storage_.index.root(cut), use = std::move(use)]() mutable {
        if (!may_send()) return;
        const auto heartbeat = heartbeat_at(cut);
        use(heartbeat.root == root ? std::optional{heartbeat} : std::nullopt);
      });
}

void HeartbeatExchange::review_rest() {
  const auto ours = heartbeat_at(sent_cut_);
  const bool is_needed_by_others = sent_cut_ < frontier_gossip_.needed_until();
  rest_.on_cut({.ours = ours,
                .is_waiting = tracker_.has_use() || is_needed_by_others || ours.unready,
                .least_frontier = storage_.stability.acknowledgement()});
}

bool HeartbeatExchange::goes_without_lease(core::Cut cut) const {
  return is_resting() && !frontier_gossip_.is_surveyed(cut) &&
         !shared_.replica.writer.is_leased(cut);
}

void HeartbeatExchange::when_lease_is_durable(const gossip::Heartbeat& heartbeat,
                                              replica::Outbox::Continuation send) {
  if (heartbeat.unleased) return send();
  shared_.replica.writer.after_leased(heartbeat.cut, std::move(send));
}

void HeartbeatExchange::send_root(core::Cut cut) {
  when_root_is_durable(cut, [this, cut](std::optional<gossip::Heartbeat> heartbeat) {
    if (cut < sent_cut_) return;
    if (!heartbeat) return send_root(cut);
    tracker_.on_own_cut(cut);
    const bool is_large = neighbours_.is_large();
    auto peers = neighbours_.linked();
    std::erase_if(peers, [this](core::NodeId id) {
      return shared_.links.is_metered(id) || rumours_.load_of(id) >= gossip::Load::saturated;
    });
    for (const auto peer : heartbeats_.partners(*heartbeat, peers, is_large)) {
      const auto* member = members_.members().find(peer);
      if (member == nullptr) continue;
      if (cut.second % core::limits::cuts_kept != 0 && sessions_.is_stalled(peer)) continue;
      heartbeat->catching_up = rumours_.is_catching_up_with(peer);
      heartbeat->unleased = goes_without_lease(cut);
      send_heartbeat(peer, member->address, *heartbeat, false);
    }
  });
}

// The peer has asked for the root, so it always gets a leased one. If it gets none now, it asks
// again.
void HeartbeatExchange::send_root_to(core::NodeId peer) {
  when_root_is_durable(sent_cut_, [this, peer](std::optional<gossip::Heartbeat> heartbeat) {
    if (heartbeat) send_heartbeat(peer, {}, *heartbeat, true);
  });
}

void HeartbeatExchange::send_heartbeat(core::NodeId peer, const membership::Address& to,
                                       gossip::Heartbeat heartbeat, bool by_link) {
  add_last_write(heartbeat, shared_.replica.writer);
  ++shared_.counters.heartbeats_sent;
  when_lease_is_durable(heartbeat,
                        [=, this] { router_.send(peer, to, {.heartbeat = heartbeat}, by_link); });
}

void HeartbeatExchange::on_someone_waits() {
  constexpr std::chrono::seconds client_asks_again_within{3};
  hurries_until_ = clock_.instant() + client_asks_again_within;
}

void HeartbeatExchange::compare_now(core::NodeId peer) {
  if (rumours_.load_of(peer) >= gossip::Load::saturated)
    return;  // Such a link compares the roots of its rounds.
  send_root_to(peer);
  shared_.send_frame(peer, gossip::HeartbeatRequest{});
}

// Asks the neighbours whose roots are needed sooner than they would come.
void HeartbeatExchange::ask_for_roots(core::Cut newest) {
  const bool is_hurried = clock_.instant() < hurries_until_;
  const bool needs_holders = rumours_.needs_holders() && !shared_.is_frozen();
  constexpr auto idle_cuts = gossip::limits::idle_heartbeat_cuts;
  const bool checks_silence = !neighbours_.is_large() && newest.second % idle_cuts == idle_cuts / 2;
  if (!is_hurried && !needs_holders && !checks_silence) return;
  const auto is_needed = [&](core::NodeId peer) {
    const auto* const known = heartbeats_.peer(peer);
    const auto is_older_than = [&](std::uint64_t cuts) {
      return known == nullptr || !known->heard || known->heard->cut.second + cuts < newest.second;
    };
    if (is_hurried && is_older_than(2)) return true;
    // Datagrams may pass in one direction only.
    if (checks_silence && !shared_.links.is_metered(peer) && is_older_than(2 * idle_cuts))
      return true;
    // A neighbour that has missed rumours confirms no write until roots were compared.
    return needs_holders && shared_.rumours.has_gap(peer) && !sessions_.is_stalled(peer) &&
           (known == nullptr || !known->is_frozen) && is_older_than(1);
  };
  std::size_t asked = 0;
  for (const auto peer : shared_.links.up()) {
    if (rumours_.load_of(peer) >= gossip::Load::saturated || !is_needed(peer)) continue;
    shared_.send_frame(peer, gossip::HeartbeatRequest{});
    if (++asked == core::limits::small_cluster_peers_max) return;
  }
}

// ---- frontiers and the horizon ------------------------------------------------------------------

// Calls `use` when the root is durable, unless it has changed by then.
void HeartbeatExchange::with_full_heartbeat(core::Cut cut,
                                            std::function<void(gossip::FullHeartbeat)> use) {
  when_root_is_durable(cut, [this, use = std::move(use)](auto heartbeat) {
    if (!heartbeat) return;  // A later one will be sent.
    const auto& stability = storage_.stability;
    gossip::FullHeartbeat full{.heartbeat = *heartbeat,
                               .acknowledgements = FrontierGossip::levels_of(
                                   tracker_.acknowledgements(), stability.step_seconds()),
                               .needed_until = frontier_gossip_.needed_until()};
    full.heartbeat.unleased = goes_without_lease(heartbeat->cut);
    if (!full.heartbeat.unleased)
      full.frontier = frontier_gossip_.levels_at(heartbeat->cut, stability);
    add_compared(full);
    use(std::move(full));
  });
}

// In a small cluster, this list shows that a distant member is in sync while it rests. The one
// leased heartbeat in ten minutes of rest can do without it.
void HeartbeatExchange::add_compared(gossip::FullHeartbeat& full) const {
  if (neighbours_.is_large()) return;
  const auto& stability = storage_.stability;
  const auto cut = full.heartbeat.cut;
  const auto compared = stability.compared_at(cut);
  if (full.heartbeat.unleased || (!is_resting() && compared != stability.frontier_at(cut)))
    full.compared = FrontierGossip::levels_of(compared, stability.step_seconds());
}

void HeartbeatExchange::send_full_heartbeat(core::NodeId peer, core::Cut cut, bool wants_answer) {
  with_full_heartbeat(cut, [this, peer, wants_answer](gossip::FullHeartbeat full) {
    full.wants_answer = wants_answer;
    send_full(peer, std::move(full));
  });
}

void HeartbeatExchange::send_frontiers(core::Cut newest) {
  const auto step = storage_.stability.step_seconds();
  // A low disk shortens the steps, but a need must outlast the pause of a metered link. Otherwise
  // it has expired whenever the gateway of another site sends its heartbeat.
  const auto need_step =
      storage_.disk.is_low_on_space() ? std::max(step, core::limits::horizon_step_seconds) : step;
  // With links to all members, ordinary heartbeats usually suffice.
  if (neighbours_.needs_forwarding() ? tracker_.has_use() : tracker_.wants_frontiers())
    frontier_gossip_.on_need(newest, need_step);
  if (newest >= frontier_gossip_.needed_until() || storage_.stability.member_count() <= 2) return;
  auto peers = neighbours_.linked();
  // The heartbeats of a metered link carry the frontiers, unless steps are shorter than their
  // pauses.
  std::erase_if(peers, [&](core::NodeId peer) {
    return shared_.links.is_metered(peer) &&
           frontier_gossip_.sent_at(peer).second + step > newest.second;
  });
  if (peers.empty()) return;
  // An idle node saves a sync by sending a cut that its lease covers, if peers still keep that cut.
  auto cut = cut_reached_by_all();
  const core::Cut leased{clock_.lease().ms() / 1000};
  if (leased < cut && leased >= storage_.first_sendable() &&
      storage_.index.is_kept({leased.second - 1}))
    cut = leased;
  with_full_heartbeat(cut, [this, peers](const gossip::FullHeartbeat& full) {
    const auto news = FrontierGossip::rounded(full, storage_.stability);
    for (const auto peer : frontier_gossip_.receivers_of(news, peers)) {
      send_full(peer, full);
    }
  });
}

// A small cluster keeps the frontiers of distant members moving, because they bound the gaps of the
// history. One clock lease covers these messages and the heartbeats of an idle node.
void HeartbeatExchange::exchange_frontiers(core::Cut newest) {
  if (neighbours_.is_large() || storage_.stability.member_count() <= 2) return;
  const auto is_metered = [this](core::NodeId peer) { return shared_.links.is_metered(peer); };
  if (std::ranges::any_of(neighbours_.linked(), is_metered))
    frontier_gossip_.on_roster(storage_.stability.roster_hash(), newest);
  if (newest.second % gossip::limits::idle_heartbeat_cuts != 0 || !neighbours_.needs_forwarding())
    return;
  for (const auto peer : neighbours_.linked()) {
    if (!is_metered(peer)) send_full_heartbeat(peer, cut_reached_by_all(), true);
  }
}

void HeartbeatExchange::send_frontiers_to_all() {
  with_full_heartbeat(cut_reached_by_all(), [this](const gossip::FullHeartbeat& full) {
    for (const auto peer : shared_.links.up()) {
      if (joining_.roster().contains(peer)) send_full(peer, full);
    }
  });
}

void HeartbeatExchange::send_full(core::NodeId peer, gossip::FullHeartbeat full) {
  if (rumours_.load_of(peer) < gossip::Load::saturated) transmit(peer, std::move(full));
}

// The root at the end of a round is repeated until the next round ends, because rumours are still
// completing it, and the frontiers that go with it still rise.
void HeartbeatExchange::send_round_roots() {
  for (const auto peer : shared_.links.up()) {
    if (rumours_.load_of(peer) < gossip::Load::saturated) continue;
    auto cut = gossip::round_end(rumours_.load_of(peer), sent_cut_);
    const auto age = sent_cut_.second - cut.second;
    if (age % gossip::limits::round_heartbeat_cuts != 0) continue;
    if (age > 0 &&
        (sessions_.is_stalled(peer) || rumours_.load_of(peer) == gossip::Load::left_to_repair))
      continue;
    if (cut < storage_.first_sendable() || !storage_.index.is_kept(cut)) cut = sent_cut_;
    with_full_heartbeat(
        cut, [this, peer](gossip::FullHeartbeat full) { transmit(peer, std::move(full)); });
  }
}

void HeartbeatExchange::transmit(core::NodeId peer, gossip::FullHeartbeat full) {
  if (shared_.links.is_metered(peer))
    frontier_gossip_.shorten(full, peer, storage_.stability, neighbours_.linked().size());
  frontier_gossip_.on_sent(peer, sent_cut_);
  if (auto* const schedule = schedule_of(peer)) schedule->on_sent(full.heartbeat);
  full.heartbeat.catching_up = rumours_.is_catching_up_with(peer);
  add_last_write(full.heartbeat, shared_.replica.writer);
  ++shared_.counters.heartbeats_sent;
  const auto heartbeat = full.heartbeat;
  when_lease_is_durable(heartbeat, [this, peer, full = std::move(full)]() mutable {
    rumours_.receiver().acknowledge(peer);
    shared_.send_frame(peer, std::move(full));
  });
}

void HeartbeatExchange::send_horizon() {
  const auto& stability = storage_.stability;
  if (stability.horizon() == horizon_sent_) return;
  horizon_sent_ = stability.horizon();
  const gossip::NewHorizon news{horizon_sent_, stability.roster_hash()};
  for (const auto peer : neighbours_.linked()) {
    if (horizon_heard_ != core::Stamp{horizon_sent_, peer}) shared_.send_frame(peer, news);
  }
}

}
