#include "node/node.h"

#include <algorithm>
#include <functional>
#include <type_traits>
#include <utility>

#include "core/little_endian.h"
#include "gossip/limits.h"
#include "node/limits.h"

namespace starling::node {
namespace {

constexpr core::Duration watch_pause = std::chrono::milliseconds{500};

}

Node::Node(NodeOptions options, const Persisted& persisted, const ports::StoreView& store,
           core::Prng prng)
    : shared_{options, persisted, store},
      members_{{},
               {options.id, options.name, options.address, persisted.incarnation + 1,
                options.sync_later_ms(), options.site, options.release,
                role_at_start(options, persisted)},
               prng.fork("membership")},
      neighbours_{shared_, members_, persisted, prng.fork("neighbours")},
      forwarding_{shared_, members_, neighbours_},
      progress_{shared_,
                members_,
                neighbours_,
                heartbeats_,
                {.on_equal_heartbeat = [this](auto peer) { on_equal_heartbeat(peer); },
                 .on_held = [this](auto peer, auto bound) { rumours_.on_held(peer, bound); }}},
      surveys_{
          shared_,
          members_,
          neighbours_,
          progress_,
          {.has_root = [this](const auto& theirs) { return exchange_.has_root_of(theirs); },
           .look_up = [this](auto key, auto done) { key_reports_.look_up(key, std::move(done)); },
           .measure = [this] { return own_metrics(); },
           .answer_roll_call =
               [this](const Survey& call) {
                 // Its receiver would not learn what a node has agreed to after its handover.
                 const bool is_going = has_left() || leave_state() == LeaveState::handing_over;
                 return is_going ? std::nullopt : roll_calls_.answer(call);
               },
           .on_frontiers_wanted =
               [this] { frontier_gossip_.on_surveyed(storage_.index.newest_cut()); },
           .may_spare =
               [this](auto peer, auto requester) {
                 return rumours_.load_of(peer) >= gossip::Load::full &&
                        forwarding_.trees().has_pruned(peer, requester);
               }}},
      router_{shared_, members_, paths_},
      dial_tests_{shared_, members_, neighbours_, router_},
      tracker_{shared_},
      sync_replication_{shared_,   members_,  heartbeats_,
                        progress_, persisted, std::bind_front(&Node::pair_problem_of, this)},
      rumours_{shared_, neighbours_, forwarding_, heartbeats_, progress_, sync_replication_},
      proofs_{shared_, heartbeats_, progress_, rumours_, deltas_, frontier_gossip_},
      readiness_{shared_, members_, persisted},
      joining_{
          shared_, tracker_, members_, neighbours_, readiness_, persisted, prng.fork("joining")},
      sessions_{shared_,     neighbours_, heartbeats_, progress_, rumours_,
                forwarding_, proofs_,     deltas_,     tracker_,  prng.fork("sessions")},
      exchange_{shared_,          members_, neighbours_, heartbeats_, progress_, router_,
                frontier_gossip_, tracker_, rumours_,    sessions_,   joining_,  readiness_},
      roll_calls_{shared_,      members_, neighbours_, dial_tests_, tracker_,
                  stuck_watch_, joining_, surveys_,    persisted},
      rescue_{shared_, persisted.applied_deletes},
      key_reports_{shared_, members_, joining_, rescue_, surveys_},
      publications_{shared_, rumours_, neighbours_, forwarding_, heartbeats_},
      local_calls_{shared_, sync_replication_, persisted},
      handover_{shared_,
                {members_, neighbours_, progress_, joining_, readiness_, rumours_, exchange_,
                 local_calls_},
                persisted},
      clock_guard_{shared_, joining_},
      satellites_(shared_, readiness_, clock_guard_, local_calls_,
                  std::bind_front(&Node::await_completeness, this), persisted,
                  prng.fork("satellites")),
      compares_{
          shared_, members_, neighbours_, surveys_, satellites_.mirror(), prng.fork("compares")},
      conflict_watch_{options.conflict_alarm} {
  shared_.links.set_observer(std::bind_front(&Node::on_link, this));
  tracker_.resume(persisted.purge_progress);
}

void Node::start(core::Now now) {
  shared_.set_now(now);
  storage_.records.write_meta(ports::Meta::incarnation,
                              core::little_endian(members_.self().incarnation));
  membership::Effects effects;
  members_.start(now.instant, effects);
  perform(std::move(effects));
  joining_.start();
  clock_guard_.poll();
}

void Node::handle(Event event, core::Now now) {
  shared_.set_now(now);
  std::visit([this](auto& one) { on(std::move(one)); }, event);
}

std::optional<Ran> Node::run(LocalCall& call, core::Now now) {
  shared_.set_now(now);
  return local_calls_.run(call);
}

Effects Node::end_turn(core::Now now) {
  shared_.set_now(now);
  // First: all parts below ask who the neighbours are.
  neighbours_.end_turn();
  // The parts below depend on the newest cut, and it may make room in a full index.
  on_new_cut();
  // After on_new_cut(): whether this node is ready for repairs depends on the newest cut.
  sessions_.update_local_state(exchange_.may_send_roots());
  // After on_new_cut(), which compares roots: an equal root shows which writes a peer holds.
  rumours_.end_turn();
  bounds_.end_turn();
  surveys_.end_turn();
  roll_calls_.end_turn();
  handover_.end_turn();
  // Paused writes run now, so that they are in the batch of this turn.
  local_calls_.end_turn();
  rescue_.resume();
  past_.resume();
  // Before the replica, which hands out the listings that comparisons ask for.
  compares_.end_turn();
  satellites_.end_turn();
  joining_.publish_stored_writes();
  // Before the tracker: while a roster is uncommitted, completeness and horizon must not move.
  storage_.stability.wait_for_others(joining_.is_committing());
  tracker_.end_turn(exchange_.is_resting());
  exchange_.send_horizon();
  joining_.end_turn();
  if (preferred_hosts_.follow_roster()) on_rules_changed();
  if (const auto source = readiness_.end_turn({sessions_.open() > 0, sessions_.backlog_moved_at()}))
    sessions_.ask_if_current(source);
  if (auto changed = shared_.key_changes.take(); !changed.is_empty()) {
    out_.immediately(std::move(changed));
  }
  // Closes the batch with all changes made above, and releases effects that need not wait.
  auto first = replica_.end_turn();
  past_.take_snapshots();
  // After the rumours, because the messages may refer to those writes.
  publications_.end_turn();
  auto effects = out_.take(std::move(first));
  clock_guard_.fill_state(effects);
  router_.fill_addresses(effects);
  return effects;
}

std::optional<core::Instant> Node::next_deadline() const {
  auto earliest = replica_.next_deadline();
  core::keep_earlier(earliest, members_.next_deadline());
  core::keep_earlier(earliest, neighbours_.next_deadline());
  core::keep_earlier(earliest, roll_calls_.next_deadline());
  core::keep_earlier(earliest, surveys_.next_deadline());
  core::keep_earlier(earliest, joining_.next_deadline());
  core::keep_earlier(earliest, sessions_.next_deadline());
  core::keep_earlier(earliest, compares_.next_deadline());
  core::keep_earlier(earliest, satellites_.next_deadline());
  core::keep_earlier(earliest, rumours_.next_deadline());
  core::keep_earlier(earliest, local_calls_.next_deadline());
  core::keep_earlier(earliest, handover_.next_deadline());
  core::keep_earlier(earliest, std::optional{exchange_.next_deadline()});
  return earliest;
}

void Node::on(TimePassed&&) {
  const auto now = clock_.instant();
  // Under load each sync wakes the node. The checks in watch() need not run that often.
  const bool is_for_sync = storage_.outbox.next_deadline().value_or(core::Instant::max()) <= now;
  replica_.on_time();
  if (!is_for_sync || now >= watched_at_ + watch_pause) watch();
  membership::Effects effects;
  members_.on_time(now, effects);
  perform(std::move(effects));
  joining_.on_time();
  sessions_.on_time();
  rumours_.on_time();
  rumours_.poll();
  local_calls_.on_time();
}

void Node::watch() {
  watched_at_ = clock_.instant();
  clock_guard_.poll();
  membership::Effects effects;
  if (sync_replication_.is_other_site_overdue()) neighbours_.on_other_site_overdue();
  neighbours_.set_health(link_health());
  if (neighbours_.awaits_gateway()) readiness_.on_gateway_busy();
  neighbours_.poll(effects);
  dial_tests_.poll(effects);
  roll_calls_.poll(readiness_.readiness(), effects);
  perform(std::move(effects));
  stuck_watch_.poll();
  send_condition();
  sessions_.watch_sync_problems(members_);
  rescue_.watch_disk(storage_.disk.is_almost_full() || sessions_.needs_space());
  rescue_.watch_early_writes(joining_.roster());
  metered_links_.poll();
  mark_metered_members();
  router_.try_datagrams();
  sync_replication_.on_members_changed();
  log_missing_links();
}

// The partner is probed as on a LAN while a client waits for it, or if all writes do by default.
void Node::mark_metered_members() {
  const bool is_awaited = needs_second_host(options_.pairs.ack) || sync_replication_.is_waiting();
  const auto partner = is_awaited ? sync_replication_.partner() : core::NodeId{};
  for (const auto peer : shared_.links.up()) {
    const bool is_metered = shared_.links.is_metered(peer);
    if (is_metered) paths_.stop_testing(peer);
    const bool counts_as_metered = is_metered && peer != partner;
    members_.set_metered(peer, counts_as_metered);
    // Only as a first estimate: probes measure more, so the partner would always look the slowest.
    const auto* const member = members_.members().find(peer);
    if (counts_as_metered && member != nullptr && !member->rtt)
      members_.on_round_trip(peer, shared_.links.least_round_trip(peer));
  }
}

void Node::on(DatagramReceived&& event) {
  const auto& datagram = event.datagram;
  if (joining_.is_forgotten(datagram.sender)) return;
  shared_.links.on_datagram(datagram.sender, event.from);
  clock_guard_.on_heard(datagram.sender, datagram.hlc, datagram.clock);
  sessions_.on_heard(datagram.sender);
  if (std::holds_alternative<membership::Ack>(datagram.membership.question)) {
    paths_.on_answered(datagram.sender);
  }
  if (is_unlinked_member(datagram.sender)) {
    rumours_.on_heard_unlinked();
    paths_.on_heard_unlinked(datagram.sender, clock_.instant());
  }
  if (!handle_datagram(event.from, datagram.sender, datagram)) ++counters_.protocol_errors;
}

// `from` is empty if the datagram came over the sender's link.
core::Result<void> Node::handle_datagram(const membership::Address& from, core::NodeId sender,
                                         const Datagram& datagram) {
  const auto now = clock_.instant();
  if (shared_.links.is_up(sender)) paths_.on_told(sender, datagram.is_unanswered, now);
  membership::Effects effects;
  auto result = members_.on_part(from, sender, datagram.membership, now, effects);
  perform(std::move(effects));
  // A refusal is no protocol error: this node may have probed its own address.
  if (!result && result.error().code == core::Errc::refused) return {};
  if (!result || !datagram.heartbeat) return result;
  exchange_.on_heartbeat(sender, *datagram.heartbeat);
  return {};
}

void Node::on(AddressChanged&& event) {
  if (event.address != members_.self().address) {
    dial_tests_.on_address_changed();
    out_.immediately(core::Notice{core::Severity::info, "address",
                                  "this node now advertises the address " + event.address});
  }
  membership::Effects effects;
  members_.move(event.address, effects);
  perform(std::move(effects));
  joining_.on_address_changed();
}

void Node::on(DialAnswered&& event) {
  event.address.empty() ? roll_calls_.on_dialled_by(event.peer)
                        : neighbours_.on_dialled(event.peer);
  dial_tests_.on_dial_answered(event);
  joining_.on_dial_answered(event);
}

void Node::on(LinkUp&& event) {
  if (auto notice = link_news_.on_up(event.peer, event.name)) out_.immediately(*std::move(notice));
  refused_peers_.on_accepted(event.address);
  refused_peers_.on_accepted(event.met_at);
  shared_.links.on_up(event);
}

void Node::on(PeerRefused&& event) {
  if (joining_.is_worth_reporting(event)) {
    const auto name = event.peer ? name_of(event.peer) : "";
    auto notice = refused_peers_.on_refused(event, name, clock_.instant(), joining_.is_alone());
    if (notice && !has_left()) out_.immediately(*std::move(notice));
  }
  joining_.on_refused(event);
  readiness_.on_refused(event);
}

void Node::on(LinkDown&& event) {
  if (shared_.links.is_up(event.peer) && !neighbours_.is_link_unwanted(event.peer)) {
    link_news_.on_down(event.peer, event.reason, clock_.instant());
  }
  shared_.links.on_down(event.peer, event.may_return);
}

// Every change reaches the components in the same order: each follows those that it relies on.
void Node::on_link(core::NodeId peer, LinkChange change) {
  // First, because it discards the frames of this turn for a link that has ended.
  out_.on_link(peer, change);

  // These two belong to lower layers, which do not know LinkChange.
  if (change == LinkChange::up || change == LinkChange::resumed) heartbeats_.on_link_up(peer);
  if (change == LinkChange::paused) members_.set_metered(peer, false);
  if (change == LinkChange::moved && shared_.links.is_metered(peer))
    members_.on_heard(peer, clock_.instant());

  // Before the others, which may ask whether the link is metered.
  metered_links_.on_link(peer, change);
  neighbours_.on_link(peer, change);
  paths_.on_link(peer, change);
  if (change == LinkChange::paused) sync_replication_.on_members_changed();
  forwarding_.on_link(peer, change);
  rumours_.on_link(peer, change);
  publications_.on_link(peer, change);
  bounds_.on_link(peer, change);
  // After the rumours, whose backlog for a new link counts towards the limit on bulk copies.
  sessions_.on_link(peer, change);
  exchange_.on_link(peer, change);
  joining_.on_link(peer, change);
  // After the introduction, which has this node's address.
  dial_tests_.on_link(peer, change);
  readiness_.on_link(peer, change);
  compares_.on_link(peer, change);
}

// Equal roots show that the link needs neither repairs nor deltas.
void Node::on_equal_heartbeat(core::NodeId peer) {
  sessions_.on_equal(peer);
  deltas_.end_chain(peer);
  rumours_.resume(peer);
}

void Node::on(AwaitEquality&&) {
  satellites_.on_someone_waits();
  if (!neighbours_.is_large()) exchange_.on_someone_waits();
  // The proof of one repair with a host on a full link can serve all its peers.
  const auto needs_repairs = [this](core::NodeId peer) {
    const auto* const known = heartbeats_.peer(peer);
    return known != nullptr && known->covered_at != core::Cut{};
  };
  const bool needs_survey = neighbours_.needs_forwarding() || exchange_.has_saturated_link() ||
                            std::ranges::any_of(shared_.links.up(), needs_repairs);
  if (needs_survey && exchange_.may_send_roots())
    surveys_.ask_for_root(exchange_.recent_heartbeat());
}

void Node::on(LinkMoved&& event) {
  on_link(event.peer, LinkChange::moved);
  if (event.has_repair_moved) sessions_.on_repair_moved(event.peer);
}

void Node::on(FrameReceived&& event) {
  if (joining_.is_forgotten(event.peer)) return;  // Its link is about to end.
  clock_guard_.on_heard(event.peer, event.frame.hlc, event.frame.clock);
  if (std::holds_alternative<membership::Introduction>(event.frame.body)) {
    clock_guard_.on_introduced(event.peer, event.frame.hlc, event.frame.clock);
  }
  paths_.on_heard_by_link(event.peer);
  sessions_.on_heard(event.peer);
  members_.on_heard(event.peer, clock_.instant());
  const auto dispatch = [&](auto& body) -> core::Result<void> {
    if constexpr (std::is_void_v<decltype(on_body(event.peer, std::move(body)))>) {
      on_body(event.peer, std::move(body));
      return {};
    } else {
      return on_body(event.peer, std::move(body));
    }
  };
  const auto result = std::visit(dispatch, event.frame.body);
  if (result) return;
  if (result.error().code != core::Errc::refused) ++counters_.protocol_errors;
  out_.immediately(DropLink{event.peer, result.error().detail});
}

core::Result<void> Node::on_body(core::NodeId peer, membership::Introduction&& theirs) {
  membership::Effects effects;
  auto result = joining_.on_introduction(peer, theirs, effects);
  rumours_.on_introduction();
  perform(std::move(effects));
  return result;
}

core::Result<void> Node::on_body(core::NodeId peer, membership::Claims&& claims) {
  membership::Effects effects;
  auto result = neighbours_.on_claims(peer, std::move(claims), effects);
  perform(std::move(effects));
  return result;
}

core::Result<void> Node::on_body(core::NodeId peer, reconcile::Message&& message) {
  const auto* const reply = std::get_if<reconcile::ProbeReply>(&message);
  if (reply != nullptr && reply->verdict == reconcile::Verdict::busy)
    readiness_.on_repair_deferred();
  return sessions_.on_message(peer, std::move(message));
}

core::Result<void> Node::on_body(core::NodeId peer, diff::Message&& message) {
  return compares_.on_message(peer, std::move(message));
}

void Node::on(DiskMeasured&& event) {
  past_.on_measured(event.history);
  // Not after_written: a full disk may not take the current batch.
  if (storage_.on_disk_measured(event)) out_.immediately(storage_.disk.notice());
  sessions_.on_disk_measured();
}

void Node::on(Listen&& event) {
  publications_.set_interest(event.to_publications);
  replica_.set_observed(event.to_changes || event.to_touched);
  shared_.key_changes.listen(event);
}

void Node::on(Combine&& event) {
  if (preferred_hosts_.set_rules(std::move(event.rules))) on_rules_changed();
  readiness_.on_rules(event.document_changes);
}

// Only keys that hold several writes read differently, but nobody knows which.
void Node::on_rules_changed() {
  shared_.key_changes.on_rules_changed();
  local_calls_.on_rules_changed();
}

void Node::on(Restrict&& event) {
  replica_.writer.refuse_by_rules(event.refuses_writes);
  sessions_.slow_down(event.slows_repair);
}

void Node::on(LocalWait&& event) {
  auto* const uploader = satellites_.uploader();
  uploader != nullptr ? uploader->on_wait(std::move(event)) : rumours_.on_wait(event);
}

void Node::on(LocalLeave&& event) {
  auto* const uploader = satellites_.uploader();
  uploader != nullptr ? uploader->on_leave(event) : handover_.on_leave(event);
}

void Node::on(LocalCancel&& event) {
  if (auto* const uploader = satellites_.uploader()) uploader->on_cancel(event.client);
  local_calls_.on_cancel(event.client);
  compares_.on_client_gone(event.client);
  rumours_.on_cancel(event.client);
  replica_.prefix_waits.cancel(event.client.value);
  key_reports_.on_client_gone(event.client);
  rescue_.on_client_gone(event.client);
  past_.on_client_gone(event.client);
}

void Node::on(LocalAdmin&& event) {
  switch (event.act) {
    case LocalAdmin::Act::freeze:
      shared_.set_frozen(true);
      forwarding_.trees().on_frozen();
      break;
    case LocalAdmin::Act::thaw:
      shared_.set_frozen(false);
      break;
    case LocalAdmin::Act::await_members:
      return readiness_.await_members();
    case LocalAdmin::Act::adopt: {
      if (auto* const uploader = satellites_.uploader())
        return shared_.answer(event.reply_to, Adopted{uploader->adopt()});
      if (event.is_restored) joining_.forget_all_others();
      const bool was_loading = readiness_.end_first_sync();
      Effect reply = Reply{event.reply_to.answer, Adopted{tracker_.adopt() || was_loading}};
      out_.after_synced(std::move(reply));
      return;
    }
    case LocalAdmin::Act::hand_over:
      return handover_.on_shutdown([this, answer = event.reply_to.answer](core::NodeId receiver) {
        roll_calls_.on_handed_over(receiver,
                                   [this, answer] { out_.immediately(Reply{answer, Done{}}); });
      });
    case LocalAdmin::Act::stop: {
      if (auto* const uploader = satellites_.uploader()) uploader->on_stopping();
      members_.leave();
      neighbours_.send_claims();
      rumours_.on_stopping();
      replica_.begin_stopping(
          [this, answer = event.reply_to.answer] { out_.immediately(Reply{answer, Done{}}); });
      return;
    }
  }
  out_.after_synced(Reply{event.reply_to.answer, Done{}});
}

void Node::perform(membership::Effects effects) {
  for (auto& effect : effects) {
    if (auto* one = std::get_if<membership::Send>(&effect)) {
      router_.send(one->peer, one->to, {.membership = std::move(one->part)}, one->by_link);
    } else if (auto* changed = std::get_if<membership::Changed>(&effect)) {
      joining_.on_changed(*changed);
      neighbours_.on_changed(*changed);
      roll_calls_.on_changed(*changed);
      sync_replication_.on_members_changed();
      if (changed->after != membership::MemberState::alive) {
        forwarding_.trees().on_peer_silent(changed->id);
      }
    } else if (auto* persist = std::get_if<membership::PersistIncarnation>(&effect)) {
      storage_.records.write_meta(ports::Meta::incarnation,
                                  core::little_endian(persist->incarnation));
    } else {
      out_.immediately(std::move(std::get<core::Notice>(effect)));
    }
  }
}

void Node::on_new_cut() {
  const auto newest = exchange_.advance_cut();
  progress_.on_cut(newest);
  forwarding_.on_cut(newest);
  if (!exchange_.send_new_root()) return;
  watch_horizon();
  watch_conflicts();
  watch_paths();
  exchange_.collect_roots();
  bounds_.on_cut(newest);
  survey_unproven();
}

// Only a survey shows WAIT what distant members hold. The proof for a neighbour with a saturated
// link may have to come through other members, too.
void Node::survey_unproven() {
  if (neighbours_.is_large() || shared_.is_frozen()) return;
  const auto newest = storage_.index.newest_cut().second;
  const bool is_busy =
      core::cut_of(storage_.index.largest_hlc()).second + gossip::limits::proof_counts_cuts >
      newest;
  const bool is_due =
      rumours_.has_waits() || (is_busy && newest % limits::survey_interval_cuts ==
                                              options_.id.value % limits::survey_interval_cuts);
  const auto ours = exchange_.recent_heartbeat();
  const auto is_awaited = [&](core::NodeId id) {
    return is_unlinked_member(id) && rumours_.waits().awaits(id, ours.cut);
  };
  const bool may_need_proxy = shared_.links.up().size() > 1 && exchange_.has_saturated_link();
  if (is_due && (may_need_proxy || std::ranges::any_of(members_.alive_peers(), is_awaited))) {
    surveys_.ask_for_root(ours);
  }
}

}
