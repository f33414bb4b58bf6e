#include "node/replication/handover.h"

#include <fmt/core.h>

#include <algorithm>
#include <tuple>
#include <utility>

#include "core/assert.h"
#include "core/little_endian.h"
#include "node/limits.h"

namespace starling::node {
namespace {

using HandoverPurpose = HandoverRequest::Purpose;
using HandoverResult = HandoverReply::Result;
using Availability = HandoverReply::Availability;

const char* clause_of(const std::optional<HandoverReply>& reply) {
  if (!reply) return " has not responded";
  switch (reply->availability) {
    case Availability::ready:
      break;
    case Availability::not_ready:
      return " is not ready, or is behind";
    case Availability::blocked:
      return " is frozen, or its disk is too full";
    case Availability::stopping:
      return " is stopping";
    case Availability::leaving:
      return " is leaving";
  }
  return " has not caught up with this node";
}

}

Handover::Handover(Shared& shared, Parts parts, const Persisted& persisted)
    : shared_{shared}, parts_{parts} {
  if (persisted.left_as && persisted.left_as == shared.options.id) enter(State::awaiting_removal);
}

void Handover::enter(State state) {
  state_ = state;
  attempt_.reset();
  writer_.set_departure(refusal());
}

std::optional<Refusal> Handover::refusal() const {
  switch (state_) {
    case State::serving:
      break;
    case State::leaving:
      return Refusal::leaving;
    case State::awaiting_removal:
    case State::removed:
      return Refusal::left;
    case State::stopping:
    case State::stopped:
      return Refusal::not_running;
  }
  // Such a host was taken out of service in order. Any other may be a shop that is still at work.
  if (writer_.handed_over_to() && parts_.readiness.is_forgotten()) return Refusal::forgotten;
  return std::nullopt;
}

void Handover::end_turn() {
  close_links_of_removed();
  const auto now = clock_.instant();
  switch (state_) {
    case State::serving:
      writer_.set_departure(refusal());
      return warn_of_stranded_writes();
    case State::leaving:
      if (auto why = reason_to_stay(); !why.empty()) return fail_leave(std::move(why));
      if (now >= attempt_->ends_at)
        return fail_leave("no member took over its data in time: " + delay_reason());
      break;
    case State::awaiting_removal:
      if (parts_.readiness.forgotten_by()) return finish_leave();
      if (!attempt_) begin(HandoverPurpose::remove, core::Instant::max());
      break;
    case State::stopping:
      if (now >= attempt_->ends_at || !is_shutdown_worth_delaying()) return finish_shutdown({});
      break;
    case State::removed:
    case State::stopped:
      return;
  }
  if (!attempt_->ask_at || now < *attempt_->ask_at) return;
  attempt_->ask_at.reset();
  // By then the tree has all accepted writes, and the decision to leave survives power loss.
  out_.after_synced([this, number = attempt_->request.number] {
    if (attempt_ && attempt_->request.number == number) ask();
  });
}

std::optional<core::Instant> Handover::next_deadline() const {
  if (!attempt_) return std::nullopt;
  return std::min(attempt_->ends_at, attempt_->ask_at.value_or(attempt_->ends_at));
}

// ---- asking -------------------------------------------------------------------------------------

void Handover::begin(HandoverPurpose purpose, core::Instant ends_at) {
  STARLING_ASSERT(writer_.departure().has_value());
  attempt_ = Attempt{.request = {.purpose = purpose,
                                 .number = parts_.neighbours.next_number(),
                                 .cut = core::cut_of(clock_.hlc())},
                     .began_at = clock_.instant(),
                     .ends_at = ends_at,
                     .ask_at = clock_.instant()};
  parts_.rumours.flush();
}

void Handover::ask() {
  const auto now = clock_.instant();
  if (!attempt_->first_asked_at) attempt_->first_asked_at = now;
  attempt_->ask_at =
      now + std::clamp<core::Duration>((now - attempt_->began_at) / 8, limits::handover_pause_min,
                                       limits::handover_pause_max);
  if (!storage_.is_loaded()) return;
  auto& request = attempt_->request;
  request.records = storage_.index.newest();
  request.roster_hash = roster_version();
  // A leave is in no hurry, and a disk is deleted on its word. So it waits for a proof by the tree.
  if (state_ == State::stopping && attempt_->asked.empty()) request.newest_writes = newest_writes();
  const auto cut = storage_.index.newest_cut();
  const bool is_new_cut = std::exchange(attempt_->roots_sent_at, cut) != cut;
  for (const auto peer : candidates()) {
    attempt_->asked[peer].at = now;
    shared_.send_frame(peer, request);
    if (is_new_cut && !has_left()) parts_.exchange.compare_now(peer);
  }
}

// Empty if there are too many writers.
std::vector<core::Stamp> Handover::newest_writes() const {
  const auto self = shared_.options.id;
  const auto& stability = storage_.stability;
  std::vector<core::Stamp> newest{
      {std::max(writer_.last_stamp(), writer_.last_stamp_before_start()), self}};
  for (const auto& [origin, hlc] : storage_.origins.all()) {
    const bool is_known_to_all =
        hlc <= stability.known_to_all() && stability.membership_history().covers(origin, hlc);
    if (origin && !is_known_to_all) newest.push_back({hlc, origin});
  }
  if (newest.size() > HandoverRequest::writers_max) return {};
  return newest;
}

// Members that are ready stay candidates. The others take turns, those on the LAN first.
std::vector<core::NodeId> Handover::candidates() const {
  // Each member that removes this node makes a roster of its own, which all others must merge.
  if (has_left() && shared_.links.is_up(receiver_) &&
      clock_.instant() < attempt_->began_at + limits::handover_reply_timeout)
    return {receiver_};
  if (auto hubs = hubs_to_prefer(); !hubs.empty()) return hubs;
  auto peers = parts_.neighbours.linked();
  std::erase_if(peers, [this](core::NodeId peer) {
    const auto* const member = parts_.members.members().find(peer);
    return !shared_.links.is_up(peer) || (member != nullptr && member->is_gone());
  });
  std::ranges::sort(peers, {}, [this](core::NodeId peer) {
    const auto asked = asked_of(peer);
    const bool is_ready = asked.reply && asked.reply->availability == Availability::ready;
    return std::tuple{is_ready ? core::Instant::min() : asked.at, shared_.links.is_metered(peer),
                      peer};
  });
  peers.resize(std::min(peers.size(), limits::handover_peers_max));
  return peers;
}

// At closing time, the last writes of a site must leave it with its gateway.
std::vector<core::NodeId> Handover::hubs_to_prefer() const {
  const auto now = clock_.instant();
  if (state_ != State::stopping || now >= attempt_->began_at + limits::handover_to_hub_timeout)
    return {};
  const bool may_reply =
      now < attempt_->first_asked_at.value_or(now) + limits::handover_reply_timeout;
  auto hubs = parts_.neighbours.hubs_of_site();
  std::erase_if(hubs, [&](core::NodeId hub) {
    const auto reply = asked_of(hub).reply;
    return reply ? reply->availability != Availability::ready : !may_reply;
  });
  return hubs;
}

Handover::Asked Handover::asked_of(core::NodeId peer) const {
  const auto found = attempt_->asked.find(peer);
  return found == attempt_->asked.end() ? Asked{} : found->second;
}

void Handover::on_reply(core::NodeId peer, const HandoverReply& reply) {
  if (!attempt_ || reply.number != attempt_->request.number || !attempt_->asked.contains(peer))
    return;
  attempt_->asked.at(peer).reply = reply;
  if (state_ == State::awaiting_removal) {
    if (reply.result == HandoverResult::removed) finish_leave();
    return;
  }
  if (reply.result != HandoverResult::holds_all) return;
  if (reply.availability == Availability::stopping) on_shared_with(peer);
  if (reply.availability != Availability::ready) return;
  state_ == State::leaving ? commit_leave(peer) : finish_shutdown(peer);
}

std::string Handover::delay_reason() const {
  if (shared_.is_frozen()) return "this node is frozen";
  if (!storage_.is_loaded()) return "this node is still loading its store";
  auto peers = candidates();
  std::ranges::sort(peers);
  const auto is_ready = [this](core::NodeId peer) {
    const auto reply = asked_of(peer).reply;
    return reply && reply->availability == Availability::ready;
  };
  // A comparison proves nothing while either side refuses records.
  if (storage_.disk.is_full() && std::ranges::any_of(peers, is_ready))
    return "this node's disk is full, and it is not yet in sync with its peers";
  std::string text;
  for (const auto peer : peers)
    text +=
        (text.empty() ? "" : "; ") + parts_.joining.name_of(peer) + clause_of(asked_of(peer).reply);
  return text.empty() ? "no member is reachable" : text;
}

std::uint64_t Handover::roster_version() const {
  return storage_.stability.roster_hash() ^ parts_.joining.hash_of_keys();
}

// ---- leaving ------------------------------------------------------------------------------------

void Handover::on_leave(const LocalLeave& request) {
  if (state_ == State::stopping || state_ == State::stopped)
    return shared_.refuse(request.reply_to, Refusal::not_running);
  const auto ends_at = clock_.instant() + request.timeout;
  if (state_ == State::leaving) attempt_->ends_at = ends_at;
  if (state_ == State::serving) {
    failure_ = reason_to_stay();
    if (failure_.empty()) {
      enter(State::leaving);
      begin(HandoverPurpose::leave, ends_at);
      out_.notice(
          core::Severity::info, "leave",
          "this node is leaving the cluster; it now refuses writes and is handing over its data");
    }
  }
  out_.immediately(Reply{request.reply_to.answer, Done{}});
}

std::string Handover::reason_to_stay() const {
  const auto& roster = parts_.joining.roster();
  if (storage_.lifecycle() != replica::Lifecycle::serving)
    return "it is starting or restarting; try again";
  if (roster.size() <= 1)
    return "it is the only member, so no other host can take over its data; to keep the data, run "
           "starling backup create";
  if (parts_.readiness.is_forgotten())
    return "it was forgotten, so no member accepts its data; starling doctor explains how to "
           "rejoin";
  if (parts_.joining.must_rejoin())
    return "it was removed automatically and must rejoin first, which it does by itself";
  if (shared_.is_frozen()) return "it is frozen; run starling node thaw";
  if (parts_.calls.has_split_call()) return "a large command is still running; try again";
  if (storage_.records.rescued().total() > 0)
    return "no other host has the records on its rescue list; run starling conflicts rescue list, "
           "and apply "
           "or discard them";
  if (roster.forgotten_count() >= membership::forgotten_max_for(stability::RemovalReason::left))
    return "the cluster's list of removed ids is full; run starling doctor";
  return {};
}

void Handover::fail_leave(std::string why) {
  failure_ = std::move(why);
  enter(State::serving);
  out_.notice(core::Severity::warning, "leave", status().text);
}

// There is no way back from here, because a member may remove this node without its knowledge.
void Handover::commit_leave(core::NodeId receiver) {
  if (auto why = reason_to_stay(); !why.empty()) return fail_leave(std::move(why));
  receiver_ = receiver;
  // Any one member can forget the receiver. But waiting for all would keep a shop from leaving
  // while another one is closed.
  may_receiver_be_forgotten_ =
      std::ranges::any_of(parts_.joining.roster().ids(), [this](core::NodeId id) {
        return id != shared_.options.id && !parts_.members.members().is_present(id);
      });
  writer_.set_handed_over_to(receiver);
  storage_.records.write_meta(ports::Meta::left_as, core::little_endian(shared_.options.id.value));
  enter(State::awaiting_removal);
}

void Handover::finish_leave() {
  enter(State::removed);
  for (const auto peer : shared_.links.up()) out_.immediately(DropLink{peer, "this node has left"});
  out_.notice(core::Severity::info, "leave", status().text);
}

LeaveState Handover::leave_state() const {
  if (state_ == State::leaving) return LeaveState::handing_over;
  if (state_ == State::awaiting_removal) return LeaveState::awaiting_removal;
  if (state_ == State::removed) return LeaveState::removed;
  return failure_.empty() ? LeaveState::none : LeaveState::failed;
}

LeaveStatus Handover::status() const {
  LeaveStatus status{.state = leave_state(),
                     .receiver = receiver_ ? parts_.joining.name_of(receiver_) : ""};
  const auto held = [&] {
    return (receiver_ ? status.receiver : "a member") + " has taken over this node's data";
  };
  switch (status.state) {
    case LeaveState::none:
      break;
    case LeaveState::handing_over:
      status.text = "handing over: " + delay_reason();
      break;
    case LeaveState::failed:
      status.text = "this node has not left, because " + failure_;
      break;
    case LeaveState::awaiting_removal:
      status.text = held() + ", but no member has confirmed its removal yet";
      break;
    case LeaveState::removed:
      status.text = shared_.options.name + " has left the cluster: " + held();
      if (may_receiver_be_forgotten_) {
        status.text += fmt::format(
            ", but some members were unreachable. If they have forgotten {}, the data stays "
            "outside the cluster until that host rejoins",
            status.receiver);
      }
      break;
  }
  return status;
}

// ---- shutdown -----------------------------------------------------------------------------------

void Handover::on_shutdown(OnHandedOver done) {
  STARLING_ASSERT(state_ != State::stopping && state_ != State::stopped);
  if (has_left()) return done({});
  if (state_ == State::leaving) failure_ = "it is stopping";
  on_stopped_ = std::move(done);
  enter(State::stopping);
  begin(HandoverPurpose::stop, clock_.instant() + limits::shutdown_handover_timeout);
}

bool Handover::is_shutdown_worth_delaying() const {
  if (shared_.is_frozen() || storage_.is_renewing() || parts_.readiness.is_loading()) return false;
  const bool has_unsent = has_unsent_writes() || has_unsent_inheritance();
  // The wait for this node's own disk is no sign that a peer is gone.
  const auto now = clock_.instant();
  const bool is_early =
      now < attempt_->first_asked_at.value_or(now) + limits::handover_reply_timeout;
  return std::ranges::any_of(candidates(), [&](core::NodeId peer) {
    const auto reply = asked_of(peer).reply;
    if (!reply) return is_early || has_unsent;
    if (reply->availability == Availability::ready) return true;
    // The others cannot confirm, but a second copy of a write is better than none.
    return has_unsent && reply->availability != Availability::blocked &&
           reply->result == HandoverResult::missing_records;
  });
}

bool Handover::has_unsent_writes() const {
  if (shared_up_to_ == writer_.last_stamp()) return false;
  if (parts_.readiness.is_loading() || (storage_.is_loaded() && storage_.index.newest().count == 0))
    return false;
  const auto& stability = storage_.stability;
  const bool are_earlier_held = writer_.was_handed_over_at_start() || shared_up_to_ ||
                                stability.has_covered_one_after(writer_.last_stamp_before_start());
  const auto last = writer_.last_client_stamp();
  const auto held = parts_.progress.held_by_a_receiver([](core::NodeId) { return true; });
  const bool are_recent_held = last <= held || stability.has_covered_one_after(last);
  return !are_earlier_held || !are_recent_held;
}

bool Handover::has_unsent_inheritance() const {
  return inheritance_ && !storage_.stability.has_covered_one_after(inheritance_->at);
}

void Handover::on_shared_with(core::NodeId peer) {
  shared_up_to_ = writer_.last_stamp();
  // The disk of a member that has handed over may be deleted.
  if (state_ == State::stopping && inheritance_ && inheritance_->from != peer) inheritance_.reset();
}

void Handover::finish_shutdown(core::NodeId receiver) {
  // Not Outgoing::notice(), which waits for the disk.
  const auto log = [this](core::Severity severity, std::string text) {
    out_.immediately(core::Notice{severity, "handover", std::move(text)});
  };
  const bool has_members = parts_.joining.roster().size() > 1;
  if (has_members && storage_.records.rescued().unsent > 0) {
    // The store gets no mark, but the node may give up its vote, or nobody could remove it.
    log(core::Severity::warning,
        "this node is stopping with unsent writes on its rescue list, which no member can take "
        "over. Keep its data directory");
  } else if (receiver) {
    writer_.set_handed_over_to(receiver);
    log(core::Severity::info, parts_.joining.name_of(receiver) + " holds all of this node's data");
  } else if (has_members && has_unsent_writes()) {
    log(core::Severity::warning,
        "this node is stopping with writes that no other host has confirmed (" + delay_reason() +
            "). Keep its data directory so that it can send them the next time it starts");
  } else if (has_members && has_unsent_inheritance()) {
    const auto taken = "this node took over the data of " + inheritance_->name;
    if (parts_.joining.roster().contains(inheritance_->from)) {
      // A member that was only shut down still has its disk, as on any evening.
      log(core::Severity::info, fmt::format("{} and has not passed it on ({}). Keep the data "
                                            "directory of at least one of the two nodes",
                                            taken, delay_reason()));
    } else {
      log(core::Severity::warning,
          fmt::format(
              "{} and is stopping with what may be the only copy ({}). Keep its data directory",
              taken, delay_reason()));
    }
  } else if (has_members) {
    log(core::Severity::info, "no member took over this node's data (" + delay_reason() +
                                  "), but its own writes have reached another host");
  }
  enter(State::stopped);
  std::exchange(on_stopped_, {})(receiver);
}

// ---- answering ----------------------------------------------------------------------------------

void Handover::on_request(core::NodeId peer, const HandoverRequest& request) {
  if (!parts_.joining.roster().contains(peer)) return;
  if (request.purpose == HandoverPurpose::remove) return remove(peer, request.number);
  parts_.rumours.receiver().acknowledge(peer);
  // Equal records need no cut to pass.
  const bool is_equal = storage_.is_loaded() && !shared_.replica.sweeper.is_behind() &&
                        request.records == storage_.index.newest();
  if (is_equal && request.purpose == HandoverPurpose::stop &&
      writer_.has_stored_up_to(writer_.last_stamp()))
    on_shared_with(peer);
  // Just after a start. The peer's roster would show both nodes as handed over.
  const auto* const self = parts_.joining.roster().find(shared_.options.id);
  const bool has_stale_mark =
      state_ == State::serving && self != nullptr && self->standing.is_handed_over();
  // The peer may be the only member that knows of an expulsion, or of the result of a roll call.
  const bool holds_all = !has_stale_mark && request.roster_hash == roster_version() &&
                         (is_equal || has_caught_up_with(peer, request));
  if (holds_all && state_ == State::serving) inherit_from(peer);
  reply(peer, request.number,
        holds_all ? HandoverResult::holds_all : HandoverResult::missing_records);
}

bool Handover::has_caught_up_with(core::NodeId peer, const HandoverRequest& request) const {
  const auto frontier = storage_.stability.frontier_of(peer);
  if (!frontier) return false;
  // The peer may have extended a TTL, and hold the only copy of values that were dropped here.
  if (shared_.replica.sweeper.is_behind()) return false;
  if (core::end_of(*frontier) < storage_.last_placeholder_at) return false;
  if (*frontier >= request.cut) return true;
  // Bounds say nothing about the records that the peer brought along when it joined.
  if (*frontier <= core::cut_of(storage_.stability.membership_history().find(peer)->since))
    return false;
  const auto& newest = request.newest_writes;
  const auto is_held = [this](const auto& write) { return writer_.heard().holds_up_to(write); };
  return !newest.empty() && std::ranges::all_of(newest, is_held);
}

// This store may now hold the only copy of the peer's data.
void Handover::inherit_from(core::NodeId peer) {
  writer_.set_handed_over_to({});
  if (storage_.index.newest().count > 0)
    inheritance_ = {peer, parts_.joining.name_of(peer), clock_.hlc()};
}

void Handover::reply(core::NodeId peer, std::uint64_t number, HandoverResult result) {
  const auto send = [this, peer, number, result] {
    const HandoverReply message{number, availability(result == HandoverResult::holds_all), result};
    shared_.send_frame(peer, message);
  };
  if (result == HandoverResult::missing_records) return send();
  // One at a time, so that a slow disk cannot make them pile up.
  if (!syncing_for_.insert(peer).second && result != HandoverResult::removed) {
    // A peer that is shutting down does not wait long for a silent member.
    if (availability(true) != Availability::ready) return;
    const HandoverReply not_yet{number, Availability::ready, HandoverResult::missing_records};
    return shared_.send_frame(peer, not_yet);
  }
  out_.after_synced([this, peer, send] {
    syncing_for_.erase(peer);
    send();
  });
}

Availability Handover::availability(bool holds_all) const {
  if (!holds_all && (shared_.is_frozen() || storage_.disk.is_low_on_space()))
    return Availability::blocked;
  if (state_ == State::leaving || has_left()) return Availability::leaving;
  if (parts_.readiness.readiness() == Readiness::stopping) return Availability::stopping;
  // A node that is behind may still set aside what it holds.
  const bool is_ready = storage_.lifecycle() == replica::Lifecycle::serving &&
                        parts_.readiness.is_source() && storage_.stability.is_current();
  return is_ready ? Availability::ready : Availability::not_ready;
}

// A member that is about to go might never pass the new roster on.
void Handover::remove(core::NodeId peer, std::uint64_t number) {
  if (availability(true) != Availability::ready ||
      !parts_.joining.remove_members({&peer, 1}, stability::RemovalReason::left))
    return reply(peer, number, HandoverResult::missing_records);
  closing_.emplace(peer, clock_.instant() + limits::removed_link_timeout);
  reply(peer, number, HandoverResult::removed);
}

void Handover::close_links_of_removed() {
  std::erase_if(closing_, [this](const auto& one) {
    const auto& [peer, deadline] = one;
    if (shared_.links.is_up(peer) && clock_.instant() < deadline) return false;
    out_.immediately(DropLink{peer, "it has left the cluster", true});
    return true;
  });
}

// ---- a node that was forgotten ------------------------------------------------------------------

void Handover::warn_of_stranded_writes() {
  const auto last = writer_.last_client_stamp();
  if (std::exchange(last_write_seen_, last) == last || clock_.instant() < may_warn_at_ ||
      !parts_.readiness.is_forgotten())
    return;
  may_warn_at_ = clock_.instant() + limits::stranded_writes_warned_every;
  out_.notice(
      core::Severity::warning, "handover",
      "clients are writing to this node even though it was forgotten. These writes will not reach "
      "the cluster until it rejoins. Keep its data directory and run starling doctor");
}

}
