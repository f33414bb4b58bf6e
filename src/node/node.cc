#include "node/node.h"

#include <algorithm>
#include <utility>

#include "core/limits.h"
#include "core/little_endian.h"
#include "node/limits.h"

namespace starling::node {
namespace {

constexpr std::uint64_t full_heartbeat_interval = 10;  // In cuts.
// A node says that it differs from its neighbours after so many cuts. Repairs take fewer.
constexpr std::uint64_t differs_for_long = 30;
constexpr core::Duration watch_pause = std::chrono::milliseconds{500};

}

Node::Node(NodeOptions options, const Persisted& persisted, const ports::StoreView& store,
           core::Prng prng)
    : shared_{options, persisted, store},
      members_{{},
               {options.id, options.name, options.address, persisted.incarnation + 1,
                options.sync_later_ms(), options.site, options.release},
               prng.fork("membership")},
      neighbours_{shared_, members_, prng.fork("neighbours")},
      forwarding_{shared_, neighbours_},
      surveys_{
          shared_,
          members_,
          neighbours_,
          {.has_root = [this](const auto& theirs) { return has_root_of(theirs); },
           .look_up = [this](auto key, auto done) { key_reports_.look_up(key, std::move(done)); },
           .measure = [this] { return own_metrics(); }}},
      heartbeats_{prng.fork("heartbeats")},
      relay_{heartbeats_, shared_.links, prng.fork("relay")},
      tracker_{shared_},
      rumours_{shared_, neighbours_, forwarding_},
      joining_{shared_, tracker_, members_, neighbours_, persisted, prng.fork("joining")},
      sessions_{shared_, heartbeats_, forwarding_, prng.fork("sessions")},
      compares_{shared_, members_, sessions_, neighbours_, surveys_},
      rescue_{shared_},
      key_reports_{shared_, members_, joining_, rescue_, surveys_},
      publications_{shared_, rumours_, neighbours_, forwarding_},
      local_calls_{shared_},
      clock_watch_{options.clock_ahead_ms_max},
      conflict_watch_{options.conflict_alarm} {}

void Node::start(core::Now now) {
  shared_.set_now(now);
  storage_.records.write_meta(ports::Meta::incarnation,
                              core::little_endian(members_.self().incarnation));
  membership::Effects effects;
  members_.start(now.instant, effects);
  perform(std::move(effects));
  joining_.start();
  judge_clock();
}

void Node::handle(Event event, core::Now now) {
  shared_.set_now(now);
  std::visit([this](auto&& one) { on(std::move(one)); }, std::move(event));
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
  sessions_.update_local_state(may_send_roots());
  // After on_new_cut(), which compares roots: an equal root shows which writes a peer holds.
  rumours_.end_turn();
  forwarding_.end_turn();
  surveys_.end_turn();
  // Paused writes run now, so that they are in the batch of this turn.
  local_calls_.end_turn();
  rescue_.resume();
  // Sends the differences found in this turn. Its place among the other calls does not matter.
  compares_.end_turn();
  // Before the tracker: while the roster may still grow, completeness and horizon must not move.
  storage_.stability.wait_for_others(joining_.is_growing());
  tracker_.end_turn();
  send_horizon();
  // After the tracker, which may want a history id: joining adds it to the roster.
  joining_.end_turn();
  if (auto changed = shared_.key_changes.take(); !changed.is_empty()) {
    out_.at_once(std::move(changed));
  }
  // Closes the batch with all changes made above, and releases effects that need not wait.
  auto first = replica_.end_turn();
  // Behind the rumours of the writes that the messages may tell of.
  publications_.end_turn();
  auto effects = out_.take(std::move(first));
  fill_lead(effects);
  direct(effects);
  return effects;
}

// Datagrams go to where their receiver was met, which need not be where it says that it is.
void Node::direct(Effects& effects) const {
  for (auto& effect : effects) {
    auto* const datagram = std::get_if<SendDatagram>(&effect);
    if (datagram == nullptr) continue;
    if (auto route = shared_.links.route_to(datagram->peer)) datagram->to = *std::move(route);
  }
}

// Every message says if the reading in it is far ahead of the wall clock.
void Node::fill_lead(Effects& effects) {
  const core::ClockLead lead{.ms = clock_.ahead_of_wall_ms(),
                             .is_common = clock_.lead_ms() > 0 && !joining_.is_joiner() &&
                                          !clock_watch_.is_on_trial(clock_.instant())};
  if (lead.ms <= options_.clock_ahead_ms_max) return;
  for (auto& effect : effects) {
    if (auto* const datagram = std::get_if<SendDatagram>(&effect)) {
      datagram->datagram.lead = lead;
    } else if (auto* const frame = std::get_if<SendFrame>(&effect)) {
      frame->frame.lead = lead;
    }
  }
}

std::optional<core::Instant> Node::next_deadline() const {
  auto earliest = replica_.next_deadline();
  core::take_earlier(earliest, members_.next_deadline());
  core::take_earlier(earliest, neighbours_.next_deadline());
  core::take_earlier(earliest, surveys_.next_deadline());
  core::take_earlier(earliest, joining_.next_deadline());
  core::take_earlier(earliest, sessions_.next_deadline());
  core::take_earlier(earliest, compares_.next_deadline());
  core::take_earlier(earliest, rumours_.next_deadline());
  core::take_earlier(earliest, key_reports_.next_deadline());
  core::take_earlier(earliest, local_calls_.next_deadline());
  const auto judged_at = clock_.started_at() + limits::clock_timeout;
  if (clock_.is_unjudged() && clock_.instant() < judged_at) {
    core::take_earlier(earliest, std::optional{judged_at});
  }
  // Cuts follow a clock that may step, so this node wakes at least once a second.
  const auto into_second = clock_.common().ms % 1000;
  const auto settle = static_cast<std::int64_t>(cut_settle_ms_ % 1000);
  const auto wait = ((settle - into_second) % 1000 + 1000) % 1000;
  const auto next_cut = clock_.instant() + std::chrono::milliseconds{wait == 0 ? 1000 : wait};
  return std::min(earliest.value_or(next_cut), next_cut);
}

void Node::on(TimePassed&&) {
  const auto now = clock_.instant();
  // Under load each sync wakes the node. The checks in watch() need not run that often.
  const bool is_for_sync = storage_.outbox.next_deadline().value_or(core::Instant::max()) <= now;
  replica_.on_time();
  if (!is_for_sync || now >= watched_at_ + watch_pause || clock_.is_unjudged()) watch();
  membership::Effects effects;
  members_.on_time(now, effects);
  perform(std::move(effects));
  joining_.on_time();
  sessions_.on_time();
  compares_.on_time();
  rumours_.on_time();
  key_reports_.on_time();
  local_calls_.on_time();
}

void Node::watch() {
  watched_at_ = clock_.instant();
  judge_clock();
  membership::Effects effects;
  neighbours_.on_time(effects);
  perform(std::move(effects));
  send_condition();
  try_datagrams();
  log_missing_links();
}

void Node::on(DatagramReceived&& event) {
  const auto& datagram = event.datagram;
  if (joining_.is_forgotten(datagram.sender)) return;
  shared_.links.on_datagram(datagram.sender, event.from);
  on_heard(datagram.sender, datagram.hlc, datagram.lead, false);
  if (std::holds_alternative<membership::Ack>(datagram.membership.question)) {
    paths_.on_answered(datagram.sender);
  }
  if (is_unlinked_member(datagram.sender)) {
    rumours_.on_heard_unlinked();
    paths_.on_heard_unlinked(datagram.sender, clock_.instant());
  }
  if (!take(event.from, datagram.sender, datagram)) ++counters_.protocol_errors;
}

// `from` is empty if the datagram came over the sender's link.
core::Result<void> Node::take(const membership::Address& from, core::NodeId sender,
                              const Datagram& datagram) {
  const auto now = clock_.instant();
  if (shared_.links.is_up(sender)) paths_.on_told(sender, datagram.is_unanswered, now);
  membership::Effects effects;
  auto result = members_.on_part(from, sender, datagram.membership, now, effects);
  perform(std::move(effects));
  if (!result) {
    // A refusal is no protocol error: this node may have probed its own address.
    if (result.error().code == core::Errc::refused) return {};
    return result;
  }
  if (datagram.heartbeat) on_heartbeat(sender, *datagram.heartbeat);
  return {};
}

void Node::on_heartbeat(core::NodeId sender, const gossip::Heartbeat& heartbeat) {
  ++counters_.heartbeats_heard;
  tracker_.on_heartbeat(sender, heartbeat);
  judge(sender, heartbeat);
}

void Node::on(AddressChanged&& event) {
  if (event.address != members_.self().address) {
    out_.at_once(core::Notice{core::Severity::info, "address",
                              "other nodes reach this one at " + event.address});
  }
  membership::Effects effects;
  members_.move(event.address, effects);
  perform(std::move(effects));
  joining_.on_address_changed();
}

void Node::on(LinkUp&& event) {
  if (auto notice = link_news_.on_up(event.peer, event.name)) out_.at_once(*std::move(notice));
  neighbours_.on_link_up(event.peer, event.continues);
  if (!event.continues) forwarding_.on_link_up(event.peer);
  refused_peers_.on_link_up(event.address);
  refused_peers_.on_link_up(event.met_at);
  rumours_.on_link_up(event.peer, event.continues);
  event.continues ? publications_.on_link_drained(event.peer)
                  : publications_.on_link_up(event.peer);
  sessions_.on_link_up(event.peer);
  shared_.links.on_up(event);
  paths_.on_link_up(event.peer);
  joining_.on_link_up(event);
}

void Node::on(PeerRefused&& event) {
  const auto name = event.peer ? name_of(event.peer) : "";
  auto notice = refused_peers_.on_refused(event, name, clock_.instant());
  if (notice) out_.at_once(*std::move(notice));
  joining_.on_refused(event);
}

void Node::on(LinkDown&& event) {
  if (shared_.links.is_up(event.peer) && neighbours_.on_link_down(event.peer)) {
    link_news_.on_down(event.peer, event.reason, clock_.instant());
  }
  shared_.links.on_down(event.peer);
  paths_.on_link_down(event.peer);
  joining_.on_link_down(event.peer);
  // Someone waits for the result of these.
  compares_.on_link_down(event.peer);
  key_reports_.on_link_down(event.peer);
  if (!event.may_return) return on(LinkEnded{event.peer});
  sessions_.on_link_paused(event.peer);
  rumours_.on_link_paused(event.peer);
  forwarding_.trees().on_peer_silent(event.peer);
}

void Node::on(LinkEnded&& event) {
  out_.on_link_down(event.peer);
  sessions_.on_link_down(event.peer);
  rumours_.on_link_down(event.peer);
  publications_.on_link_down(event.peer);
  neighbours_.on_link_ended(event.peer);
  forwarding_.on_link_ended(event.peer);
  frontier_gossip_.on_link_ended(event.peer);
  if (neighbours_.is_large()) heartbeats_.forget(event.peer);
}

void Node::on(LinkDrained&& event) {
  publications_.on_link_drained(event.peer);
  neighbours_.on_link_drained(event.peer);
  forwarding_.trees().on_frames_dropped(event.peer);
}

void Node::on(AwaitEquality&&) {
  if (!neighbours_.is_large()) return relay_.on_someone_waits(clock_.instant());
  if (may_send_roots()) surveys_.ask_for_root(heartbeat_at(cut_reached_by_all()));
}

void Node::on(LinkMoved&& event) {
  paths_.on_heard_by_link(event.peer);
  sessions_.on_link_moved(event.peer);
  rumours_.on_link_moved(event.peer);
  forwarding_.on_link_moved(event.peer);
}

void Node::on(FrameReceived&& event) {
  if (joining_.is_forgotten(event.peer)) return;  // Its link is about to end.
  // Its introduction may contain readings a little ahead of our clock.
  if (std::holds_alternative<membership::Introduction>(event.frame.body)) {
    static_cast<void>(clock_.observe(event.frame.hlc));
  }
  paths_.on_heard_by_link(event.peer);
  on_heard(event.peer, event.frame.hlc, event.frame.lead, true);
  members_.on_heard(event.peer, clock_.instant());
  const auto result = std::visit([&](auto&& body) { return on_body(event.peer, std::move(body)); },
                                 std::move(event.frame.body));
  if (result) return;
  ++counters_.protocol_errors;
  out_.at_once(DropLink{event.peer, result.error().detail});
}

core::Result<void> Node::on_body(core::NodeId peer, membership::Introduction&& theirs) {
  const std::chrono::milliseconds uptime{theirs.uptime_ms};
  if (joining_.hears(peer)) {
    clock_watch_.on_introduced(peer, uptime > clock_.uptime());
  }
  judge_clock();
  membership::Effects effects;
  auto result = joining_.on_introduction(peer, theirs, effects);
  perform(std::move(effects));
  return result;
}

core::Result<void> Node::on_body(core::NodeId peer, gossip::FullHeartbeat&& full) {
  ++counters_.heartbeats_heard;
  const auto& stability = storage_.stability;
  const auto members = stability.member_count();
  tracker_.on_heartbeat(peer, full.heartbeat, gossip::cuts_of(full.acknowledgements, members));
  judge(peer, full.heartbeat, gossip::cuts_of(full.frontier, members));
  frontier_gossip_.on_needed(full.needed_until, storage_.index.newest_cut(),
                             stability.step_seconds());
  if (full.wants_answer) send_full_heartbeat(peer, false);
  return {};
}

core::Result<void> Node::on_body(core::NodeId peer, membership::Claims&& claims) {
  membership::Effects effects;
  auto result = neighbours_.on_claims(peer, claims, effects);
  perform(std::move(effects));
  return result;
}

core::Result<void> Node::on_body(core::NodeId peer, gossip::HeartbeatRequest&& request) {
  if (!joining_.hears(peer)) return {};
  if (std::ranges::contains(request.members, options_.id)) send_root_to(peer);
  if (auto reply = relay_.reply_to(request); !reply.heard.empty()) {
    out_.at_once(SendFrame{peer, {clock_.hlc(), StreamBody{std::move(reply)}}});
  }
  ask(relay_.passed_on(request, options_.id, storage_.index.newest_cut()));
  return {};
}

core::Result<void> Node::on_body(core::NodeId peer, gossip::HeartbeatReply&& reply) {
  if (!joining_.hears(peer)) return {};
  const auto now = clock_.instant();
  const auto common_ms = core::hlc_of(clock_.common()).ms();
  for (const auto& [id, heartbeat] : reply.heard) {
    if (id == options_.id || !joining_.roster().contains(id)) continue;
    // The member was alive at the end of the cut, whoever has heard it.
    const auto end_ms = std::min(core::end_of(heartbeat.cut).ms(), common_ms);
    members_.on_heard(id, now - std::chrono::milliseconds{common_ms - end_ms});
    on_heartbeat(id, heartbeat);
  }
  return {};
}

void Node::ask(HeartbeatRelay::Requests requests) {
  for (auto& [peer, request] : requests) {
    out_.at_once(SendFrame{peer, {clock_.hlc(), StreamBody{std::move(request)}}});
  }
}

core::Result<void> Node::on_body(core::NodeId peer, reconcile::Message&& message) {
  return sessions_.on_message(peer, std::move(message));
}

core::Result<void> Node::on_body(core::NodeId peer, CompareRequest&& request) {
  return compares_.on_request(peer, request);
}

core::Result<void> Node::on_body(core::NodeId peer, CompareCancel&& cancel) {
  compares_.on_cancel(peer, cancel);
  return {};
}

core::Result<void> Node::on_body(core::NodeId peer, CompareReply&& reply) {
  return compares_.on_reply(peer, std::move(reply));
}

core::Result<void> Node::on_body(core::NodeId peer, WhyRequest&& request) {
  return key_reports_.on_request(peer, std::move(request));
}

core::Result<void> Node::on_body(core::NodeId peer, WhyReply&& reply) {
  return key_reports_.on_reply(peer, reply);
}

void Node::on(DiskMeasured&& event) {
  if (!storage_.on_disk_measured(event)) return;
  const auto& disk = storage_.disk;
  const auto used = "the disk is " + std::to_string(disk.used_percent()) + " % full: ";
  // Not after_written: a full disk may not take the current batch.
  switch (disk.state()) {
    case replica::DiskWatch::State::roomy:
      return out_.at_once(
          core::Notice{core::Severity::info, "disk", used + "all data is accepted again"});
    case replica::DiskWatch::State::tight:
      return out_.at_once(core::Notice{core::Severity::warning, "disk",
                                       used + "repair brings only deletes until space is freed"});
    case replica::DiskWatch::State::full:
      return out_.at_once(
          core::Notice{core::Severity::alarm, "disk",
                       used + "writes are refused until space is freed; reads and deletes go on"});
  }
}

void Node::on(Listen&& event) {
  publications_.set_interest(event.to_publications);
  replica_.set_observed(event.to_changes);
}

void Node::on(Combine&& event) {
  // Only keys that hold several writes read differently, but nobody knows which.
  if (event.rules->by_prefix != storage_.conflict_rules().by_prefix) {
    shared_.key_changes.on_rules_changed();
  }
  storage_.set_conflict_rules(std::move(event.rules));
}

void Node::on(Restrict&& event) {
  replica_.writer.refuse_by_rules(event.refuses_writes);
  sessions_.slow_down(event.slows_repair);
}

void Node::on(LocalCancel&& event) {
  local_calls_.on_cancel(event.client);
  compares_.on_client_gone(event.client);
  rumours_.on_cancel(event.client);
  key_reports_.on_client_gone(event.client);
  rescue_.on_client_gone(event.client);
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
    case LocalAdmin::Act::adopt: {
      joining_.on_adopted();
      Effect reply = Reply{event.reply_to.answer, Adopted{tracker_.adopt()}};
      out_.after_synced(std::move(reply));
      return;
    }
    case LocalAdmin::Act::stop: {
      membership::Effects effects;
      members_.leave(effects);
      perform(std::move(effects));
      neighbours_.send_claims();
      replica_.begin_stopping(
          [this, answer = event.reply_to.answer] { out_.at_once(Reply{answer, Done{}}); });
      return;
    }
  }
  out_.after_synced(Reply{event.reply_to.answer, Done{}});
}

void Node::perform(membership::Effects effects) {
  for (auto& effect : effects) {
    if (auto* one = std::get_if<membership::Send>(&effect)) {
      send(one->peer, one->to, {.membership = std::move(one->part)}, one->by_link);
    } else if (auto* changed = std::get_if<membership::Changed>(&effect)) {
      joining_.on_changed(*changed);
      neighbours_.on_changed(*changed);
      if (changed->after != membership::MemberState::alive) {
        forwarding_.trees().on_peer_silent(changed->id);
      }
    } else if (auto* persist = std::get_if<membership::PersistIncarnation>(&effect)) {
      storage_.records.write_meta(ports::Meta::incarnation,
                                  core::little_endian(persist->incarnation));
    } else {
      out_.at_once(std::move(std::get<core::Notice>(effect)));
    }
  }
}

// Without a working way to the peer, the datagram is lost.
void Node::send(core::NodeId peer, const membership::Address& to, Datagram datagram, bool by_link) {
  const bool is_linked = shared_.links.is_up(peer);
  // An answer to a datagram is one, too. Otherwise the peer could not find out that they pass.
  const bool is_answer = std::holds_alternative<membership::Ack>(datagram.membership.question);
  datagram.is_unanswered = paths_.is_unanswered(peer);
  const bool is_for_link = by_link || (paths_.is_blocked(peer) && !is_answer);
  if (is_linked && is_for_link && (is_answer || paths_.does_link_carry(peer))) {
    if (!is_answer) paths_.on_sent_by_link(peer);
    out_.at_once(SendFrame{peer, {clock_.hlc(), StreamBody{std::move(datagram)}}});
    return;
  }
  if (to.empty()) return;
  const bool is_question = std::holds_alternative<membership::Ping>(datagram.membership.question);
  if (is_linked && is_question) paths_.on_asked(peer, clock_.instant());
  send_datagram(peer, to, std::move(datagram));
}

// Fills in the head.
void Node::send_datagram(core::NodeId peer, const membership::Address& to, Datagram datagram) {
  datagram.sender = options_.id;
  datagram.incarnation = members_.self().incarnation;
  datagram.hlc = clock_.hlc();
  out_.at_once(SendDatagram{peer, to, std::move(datagram)});
}

// Asks peers whose answers are missing, by datagram whatever the links carry.
void Node::try_datagrams() {
  for (const auto peer : paths_.take_due(clock_.instant())) {
    const auto* member = members_.members().find(peer);
    if (member == nullptr) continue;
    send_datagram(peer, member->address,
                  {.membership = {membership::Ping{0, peer}, {}},
                   .is_unanswered = paths_.is_unanswered(peer)});
  }
}

void Node::log_missing_links() {
  for (const auto& [peer, reason] : link_news_.take_missing(clock_.instant())) {
    const auto* member = members_.members().find(peer);
    if (member == nullptr || member->is_gone()) continue;
    link_news_.on_told(peer);
    out_.at_once(core::Notice{core::Severity::info, "link",
                              "disconnected from " + member->name + ": " + reason});
  }
}

void Node::judge_clock() {
  const auto now = clock_.present();
  clock_watch_.keep_only([this](core::NodeId peer) { return joining_.hears(peer); });
  const bool follows_soon = settle_common_clock();
  tracker_.set_lead(std::max(clock_.lead_ms(), clock_watch_.lead_ms_max(now.instant)));
  const auto before = clock_watch_.off_by_ms();
  if (!follows_soon) clock_watch_.judge(clock_.hlc(), now);
  const auto after = clock_watch_.off_by_ms();
  clock_.set_off_by(after);
  // A restarted member may have booted with a wrong clock. Its first write waits for a peer that
  // can tell, but not for long: all others may be away.
  const bool is_unjudged = !clock_watch_.has_met_peer() && joining_.roster().size() > 1 &&
                           now.instant < clock_.started_at() + limits::clock_timeout;
  clock_.set_unjudged(is_unjudged || follows_soon);
  if (after.has_value() != before.has_value()) {
    // Not after_written: the node may write nothing now.
    out_.at_once(core::Notice{
        after ? core::Severity::alarm : core::Severity::info, "clock",
        after ? "this node's clock is " + std::to_string(*after) +
                    " ms off that of its peers: it refuses writes until the clock is right"
              : "this node's clock agrees with its peers again: writes are accepted"});
  }
}

// Returns whether the common clock will soon follow that of the members. Writes wait for that.
bool Node::settle_common_clock() {
  using Kind = stability::ClockVerdict::Kind;
  const auto now = clock_.present();
  const auto verdict =
      clock_watch_.vote({.common = core::hlc_of(clock_.common()),
                         .stamped = clock_.hlc(),
                         .has_others = joining_.roster().size() > 1 || joining_.is_joiner(),
                         .is_joiner = joining_.is_joiner(),
                         .lead_ms = static_cast<std::int64_t>(clock_.lead_ms())},
                        now);
  const bool goes_on_with_others =
      verdict.kind == Kind::go_on && clock_watch_.hears_any(now.instant);
  if (clock_.was_ahead_in_vain(storage_.stability.horizon()) && !goes_on_with_others &&
      verdict.kind != Kind::soon) {
    if (!replica_.begin_renewing()) return false;
    out_.after_synced(RestartProcess{
        options_.name + " restarts because its clock was ahead and has been set back"});
    return false;
  }
  switch (verdict.kind) {
    case Kind::agreed:
    case Kind::unclear:
      return false;
    case Kind::soon:
      return !clock_.are_stamps_far_ahead() && clock_.lead_ms() == 0;
    case Kind::set_aside:
      joining_.on_clock_set_back();
      return false;
    case Kind::go_on:
      clock_.move_common_clock(std::max(verdict.by, clock_.set_back_by_ms()));
      break;
    case Kind::follow:
      clock_.move_common_clock(verdict.by);
      break;
    case Kind::give_way:
      clock_.move_common_clock(-verdict.by);
      break;
  }
  out_.at_once(
      core::Notice{core::Severity::warning, "clock",
                   verdict.kind == Kind::give_way
                       ? "most members were not ahead: this node's stamps follow theirs"
                       : "the clocks of the members were ahead: new writes are stamped " +
                             std::to_string(clock_.lead_ms()) +
                             " ms ahead of this node's clock until real time has caught up"});
  return false;
}

// Only members have a say about the clock. What forgotten nodes and strangers send does not move
// it.
void Node::on_heard(core::NodeId peer, core::Hlc hlc, const core::ClockLead& lead,
                    bool may_have_waited) {
  if (joining_.hears(peer)) {
    clock_watch_.on_heard(peer, hlc, lead, clock_.instant(), may_have_waited);
    // A reading too far ahead does not advance our clock. The clock watch decides whose clock is
    // wrong.
    static_cast<void>(clock_.observe(hlc));
  }
  sessions_.on_heard(peer);
}

void Node::judge(core::NodeId peer, const gossip::Heartbeat& heartbeat,
                 std::vector<core::Cut> frontier) {
  // An early heartbeat may have waited since before the member was forgotten.
  if (joining_.is_forgotten(peer)) return heartbeats_.forget(peer);
  const auto* known = heartbeats_.peer(peer);
  const bool was_equal = known != nullptr && known->equal_at && !known->differs;
  const auto comparison =
      heartbeats_.on_heartbeat(peer, heartbeat, heartbeat_at(heartbeat.cut), storage_.index,
                               may_send_roots(), storage_.first_sendable());
  if (comparison == gossip::RootVerdict::unrelated) {
    ++counters_.heartbeats_foreign;
    if (heartbeat.roster_hash != storage_.stability.roster_hash()) joining_.on_other_roster(peer);
  } else if (heartbeat.keys_hash != joining_.hash_of_keys()) {
    joining_.on_other_roster(peer);
  }
  if (comparison == gossip::RootVerdict::equal) {
    // A node sends only durable roots, so the peer holds these records durably.
    tracker_.on_equal(peer, heartbeat.cut, std::move(frontier));
    rumours_.on_equal(peer, heartbeat.cut);
  }
  const bool may_repair = !shared_.is_frozen() && !heartbeat.frozen && shared_.links.is_up(peer);
  if (comparison != gossip::RootVerdict::differs || !may_repair) return;
  rumours_.on_differs(peer);
  // Under a conflict rule, a write moves earlier ones to or from their places as siblings, in all
  // cuts at once. So roots differ until it has reached both nodes; the next root will tell.
  if (was_equal && !storage_.conflict_rules().by_prefix.empty()) return;
  if (may_repair_now(peer, heartbeat.catching_up)) {
    sessions_.on_root_heard(peer, heartbeat.cut, heartbeat.root);
  }
}

// A repair is unnecessary if rumours on their way bring all missing records. But if the two nodes
// were never equal since this process started, rumours may have been lost at a restart.
bool Node::may_repair_now(core::NodeId peer, bool is_peer_catching_up) const {
  const auto* known = heartbeats_.peer(peer);
  const bool are_strangers = known == nullptr || !known->equal_at;
  return rumours_.needs_repair(peer, is_peer_catching_up) || are_strangers;
}

bool Node::is_unlinked_member(core::NodeId peer) const {
  return joining_.roster().contains(peer) && !shared_.links.is_up(peer);
}

bool Node::may_send_roots() const {
  const auto newest = storage_.index.newest_cut();
  return storage_.is_loaded() && replica_.has_begun() && newest >= storage_.first_sendable() &&
         storage_.index.is_kept(newest) && !replica_.is_stepping();
}

gossip::Heartbeat Node::heartbeat_at(core::Cut cut) const {
  gossip::Heartbeat heartbeat;
  heartbeat.cut = cut;
  if (storage_.index.is_kept(cut)) heartbeat.root = storage_.index.root(cut);
  heartbeat.horizon = storage_.stability.horizon();
  heartbeat.roster_hash = storage_.stability.roster_hash();
  heartbeat.keys_hash = joining_.hash_of_keys();
  heartbeat.acknowledgement = core::end_of(tracker_.acknowledgement());
  heartbeat.digest_version = merkle::digest_version;
  heartbeat.frozen = shared_.is_frozen();
  heartbeat.catching_up = rumours_.is_catching_up();
  return heartbeat;
}

void Node::on_new_cut() {
  storage_.index.advance(clock_.hlc(), cut_settle_ms_);
  const auto newest = storage_.index.newest_cut();
  forwarding_.on_cut(newest);
  if (newest <= told_ || !may_send_roots()) return;
  told_ = newest;
  cut_settle_ms_ = core::limits::cut_settle_ms + members_.sync_later_ms();
  send_root(newest);
  watch_horizon();
  watch_conflicts();
  watch_paths();
  for (const auto& [peer, heartbeat] : heartbeats_.take_due(newest)) judge(peer, heartbeat);
  neighbours_.is_large() ? send_frontiers(newest) : ask_for_roots(newest);
}

// In a small cluster every node compares its root with those of all others.
void Node::ask_for_roots(core::Cut newest) {
  auto alive = members_.alive_peers();
  std::erase_if(alive, [this](core::NodeId id) { return !joining_.roster().contains(id); });
  // Members without a link to this node show only by their roots what they hold.
  const bool is_waiting =
      rumours_.has_waits() &&
      std::ranges::any_of(alive, [this](core::NodeId id) { return !shared_.links.is_up(id); });
  if (is_waiting) relay_.on_someone_waits(clock_.instant());
  ask(relay_.on_cut(newest, alive, clock_.instant()));
  if (newest.second % full_heartbeat_interval == 0 && tracker_.wants_frontiers()) {
    const std::vector<core::NodeId> linked{shared_.links.up().begin(), shared_.links.up().end()};
    if (!linked.empty()) send_full_heartbeat(heartbeats_.pick(linked), true);
  }
}

void Node::send_frontiers(core::Cut newest) {
  if (tracker_.has_use()) frontier_gossip_.on_need(newest, storage_.stability.step_seconds());
  if (newest >= frontier_gossip_.needed_until()) return;
  with_full_heartbeat([this](gossip::FullHeartbeat full) {
    for (const auto peer : frontier_gossip_.receivers_of(full, neighbours_.linked())) {
      send_full(peer, full);
    }
  });
}

void Node::send_horizon() {
  const auto& stability = storage_.stability;
  if (!neighbours_.is_large() || stability.horizon() == horizon_sent_) return;
  horizon_sent_ = stability.horizon();
  const gossip::NewHorizon news{horizon_sent_, stability.roster_hash()};
  for (const auto peer : neighbours_.linked()) out_.at_once(SendFrame{peer, {clock_.hlc(), news}});
}

membership::Condition Node::condition() const {
  namespace flag = membership::condition;
  const auto newest = storage_.index.newest_cut();
  const auto& linked = neighbours_.linked();
  const auto different = std::ranges::count_if(linked, [&](core::NodeId id) {
    const auto* peer = heartbeats_.peer(id);
    return peer != nullptr && peer->differs &&
           peer->differs_since.second + differs_for_long <= newest.second;
  });
  const bool is_clock_off =
      clock_watch_.off_by_ms() || replica_.writer.refusal() == Refusal::clock_behind;
  const bool is_full = storage_.disk.is_full();
  membership::Condition found = 0;
  for (const auto& [holds, one] :
       {std::pair{is_clock_off || is_full || replica_.writer.refusal() == Refusal::rules,
                  flag::refuses_writes},
        {storage_.disk.is_tight(), flag::disk_tight},
        {is_full, flag::disk_full},
        {is_clock_off, flag::clock_off},
        {shared_.is_frozen(), flag::frozen},
        {!storage_.stability.is_current(), flag::behind},
        {2 * static_cast<std::size_t>(different) > linked.size(), flag::differs}}) {
    if (holds) found |= one;
  }
  return found;
}

void Node::send_condition() {
  const auto now = clock_.instant();
  if (condition_sent_at_ && now < *condition_sent_at_ + limits::condition_pause) return;
  const auto present = neighbours_.is_large() ? condition() : membership::Condition{};
  if (present == members_.self().condition) return;
  condition_sent_at_ = now;
  membership::Effects effects;
  members_.set_condition(present, effects);
  perform(std::move(effects));
}

std::optional<bool> Node::has_root_of(const gossip::Heartbeat& theirs) const {
  const auto ours = heartbeat_at(theirs.cut);
  const bool can_tell = may_send_roots() && storage_.index.is_kept(theirs.cut) &&
                        theirs.cut >= storage_.first_sendable() && ours.horizon == theirs.horizon &&
                        ours.roster_hash == theirs.roster_hash &&
                        ours.digest_version == theirs.digest_version;
  return can_tell ? std::optional{ours.root == theirs.root} : std::nullopt;
}

// Sends a root only when all records in it are durable. Records that arrive meanwhile may change
// the root; then the new root is sent when it is durable.
void Node::send_root(core::Cut cut) {
  out_.after_synced([this, cut, root = storage_.index.root(cut)] {
    if (!storage_.index.is_kept(cut) || cut < told_ || !may_send_roots()) return;
    const auto heartbeat = heartbeat_at(cut);
    if (heartbeat.root != root) return send_root(cut);
    tracker_.on_own_cut(cut);
    const bool is_large = neighbours_.is_large();
    const auto peers = is_large ? neighbours_.linked() : members_.alive_peers();
    for (const auto peer : heartbeats_.partners(heartbeat, peers, is_large)) {
      const auto* member = members_.members().find(peer);
      if (member == nullptr) continue;
      ++counters_.heartbeats_sent;
      auto told = heartbeat;
      told.catching_up = rumours_.is_catching_up_with(peer);
      send(peer, member->address, {.heartbeat = told});
    }
  });
}

// The peer has asked for it. Without an answer now, it asks again.
void Node::send_root_to(core::NodeId peer) {
  if (!may_send_roots() || !storage_.index.is_kept(told_)) return;
  out_.after_synced([this, peer, cut = told_, root = storage_.index.root(told_)] {
    if (!storage_.index.is_kept(cut) || !may_send_roots()) return;
    const auto heartbeat = heartbeat_at(cut);
    if (heartbeat.root != root) return;
    ++counters_.heartbeats_sent;
    send(peer, {}, {.heartbeat = heartbeat}, true);
  });
}

// The cut before the newest one, because a peer may not have reached the newest yet.
core::Cut Node::cut_reached_by_all() const {
  return storage_.index.is_kept({told_.second - 1}) ? core::Cut{told_.second - 1} : told_;
}

void Node::send_full_heartbeat(core::NodeId peer, bool wants_answer) {
  with_full_heartbeat([this, peer, wants_answer](gossip::FullHeartbeat full) {
    full.wants_answer = wants_answer;
    send_full(peer, std::move(full));
  });
}

// Calls `use` when the root is durable, unless it has changed by then.
void Node::with_full_heartbeat(std::function<void(gossip::FullHeartbeat)> use) {
  const auto cut = cut_reached_by_all();
  if (!may_send_roots() || !storage_.index.is_kept(cut)) return;
  out_.after_synced([this, use = std::move(use), cut, root = storage_.index.root(cut)] {
    const auto heartbeat = heartbeat_at(cut);
    if (heartbeat.root != root || !may_send_roots()) return;  // A later one will be sent.
    const auto step = neighbours_.is_large() ? storage_.stability.step_seconds() : 1;
    auto frontier = storage_.stability.frontier();
    // An equal root says nothing about later cuts.
    for (auto& known : frontier) known = std::min(known, cut);
    use({.heartbeat = heartbeat,
         .frontier = gossip::levels_of(frontier, step),
         .acknowledgements = gossip::levels_of(tracker_.acknowledgements(), step),
         .needed_until = frontier_gossip_.needed_until()});
  });
}

void Node::send_full(core::NodeId peer, gossip::FullHeartbeat full) {
  full.heartbeat.catching_up = rumours_.is_catching_up_with(peer);
  ++counters_.heartbeats_sent;
  out_.at_once(SendFrame{peer, {clock_.hlc(), std::move(full)}});
}

}
