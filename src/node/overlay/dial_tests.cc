#include "node/overlay/dial_tests.h"

#include <algorithm>
#include <chrono>
#include <ranges>
#include <utility>
#include <vector>

#include "core/little_endian.h"
#include "node/limits.h"

namespace starling::node {
namespace {

using namespace std::chrono_literals;
using membership::Role;

constexpr core::Duration between_test_dials = 3s;
// A longer silence of the peer voids its test: the network is down.
constexpr core::Duration tested_heard_within = 8s;
constexpr core::Duration test_repeated_least = 1min;

}

Role role_at_start(const NodeOptions& options, const Persisted& persisted) {
  const bool is_valid = persisted.role <= std::to_underlying(Role::spoke);
  return options.role == Role::unknown && is_valid ? static_cast<Role>(persisted.role)
                                                   : options.role;
}

void DialTests::on_dial_answered(const DialAnswered& answer) {
  if (answer.address.empty()) {
    can_dial_us_[answer.peer] = true;
    return;
  }
  // Release 0.4 does not remember who has dialled it.
  if (shared_.replica.storage.are_all_upgraded && !neighbours_.is_large())
    dialled_.insert(answer.peer);
  const auto attempt = attempts_.find(answer.peer);
  if (attempt == attempts_.end()) return;
  const bool is_requested = attempt->second.is_requested;
  end_attempt(answer.peer);
  if (is_requested)
    shared_.send_frame(answer.peer, DialTest{.is_answer = true, .has_passed = true});
}

void DialTests::on_message(core::NodeId peer, DialTest test) {
  const auto* const member = members_.members().find(peer);
  if (member == nullptr || !shared_.links.is_up(peer)) return;
  if (test.is_answer) {
    can_dial_us_[peer] = test.has_passed;
    may_ask_at_ = {};
    if (test.has_passed) return;
    // A first failure may be due to a DNS name that is still new.
    is_failure_in_doubt_ =
        role_ != Role::spoke || std::ranges::contains(std::views::values(can_dial_us_), true);
    const core::Duration most = limits::futile_dial_pause;
    repeat_pause_ = std::clamp(4 * repeat_pause_, test_repeated_least, most);
    failed_at_ = instant();
  } else if (!attempts_.contains(peer) || !attempts_.at(peer).is_requested) {
    end_attempt(peer);
    begin_attempt(*member, true);
  }
}

void DialTests::on_link(core::NodeId peer, LinkChange change) {
  if (change == LinkChange::up || change == LinkChange::resumed) {
    ask_on_new_link(peer);
  } else if (change == LinkChange::paused) {
    end_attempt(peer);
    can_dial_us_.erase(peer);
  }
}

// In a small cluster, `forget_after` never removes a peer that stops before it has passed its test.
void DialTests::ask_on_new_link(core::NodeId peer) {
  if (shared_.options.forget_after == core::Duration{} || neighbours_.is_large()) return;
  if (neighbours_.seems_meshed() && needs_test(peer)) shared_.send_frame(peer, DialTest{});
}

void DialTests::on_address_changed() {
  can_dial_us_.clear();
  failed_at_.reset();
  repeat_pause_ = {};
}

void DialTests::poll(membership::Effects& effects) {
  const bool has_found_spoke = continue_attempts();
  dial_unasked();
  if (shared_.options.role == Role::unknown) {
    ask();
    update_role(has_found_spoke);
  }
  const bool stands_in = role_ == Role::spoke && neighbours_.is_needed_as_hub();
  if (stands_in != (members_.self().role == Role::temporary_hub)) {
    shared_.out.notice(core::Severity::info, "role",
                       stands_in ? "no hub is reachable, so this node forwards writes for the "
                                   "other spokes until one returns"
                                 : "this node is no longer a temporary hub");
  }
  members_.set_role(stands_in ? Role::temporary_hub : role_, effects);
}

void DialTests::update_role(bool has_found_spoke) {
  auto role = tested_role();
  // A spoke may have spokes of its own, behind a second router. It stands in if no hub is left.
  if (has_found_spoke && (role == Role::unknown || neighbours_.isolated_since())) role = Role::hub;
  // One member that cannot dial out must not demote the office that many others dial.
  if (role == Role::spoke && (has_found_spoke || role_ == Role::hub)) {
    const auto diallers = std::ranges::count(std::views::values(can_dial_us_), true);
    if (std::cmp_greater(4 * diallers, members_.members().alive_count())) role = Role::hub;
  }
  if (std::exchange(role_, role) == role) return;
  shared_.replica.storage.records.write_meta(ports::Meta::role,
                                             core::little_endian(std::to_underlying(role)));
  shared_.out.immediately(core::Notice{
      core::Severity::info, "role",
      role == Role::hub
          ? "other members can connect to this node, so it is a hub and forwards writes for spokes"
          : "a member could not connect to this node, so it is a spoke and reaches other sites "
            "through hubs"});
}

// ---- tests for peers ----------------------------------------------------------------------------

bool DialTests::continue_attempts() {
  std::vector<core::NodeId> ended;
  bool has_failed = false;
  for (auto& [peer, attempt] : attempts_) {
    const auto* const member = members_.members().find(peer);
    if (member == nullptr || instant() > member->heard_at + tested_heard_within) {
      ended.push_back(peer);
    } else if (member->heard_at >= attempt.until) {
      ended.push_back(peer);
      if (!attempt.is_requested) continue;
      shared_.send_frame(peer, DialTest{.is_answer = true});
      has_failed = true;
    } else if (instant() >= attempt.dial_at) {
      dial(peer, attempt);
    }
  }
  for (const auto peer : ended) end_attempt(peer);
  return has_failed;
}

void DialTests::begin_attempt(const membership::Member& peer, bool is_requested) {
  std::set addresses{peer.address, shared_.links.met_at(peer.id)};
  std::erase_if(addresses, [](const auto& one) { return !membership::has_host(one); });
  for (const auto& address : addresses) shared_.links.look_at(address);
  attempts_.emplace(
      peer.id,
      Attempt{std::move(addresses), instant() + limits::neighbour_timeout, {}, is_requested});
  dial(peer.id, attempts_.at(peer.id));
}

void DialTests::dial_unasked() {
  if (!shared_.options.removes_automatically || !shared_.replica.storage.are_all_upgraded) return;
  // In these cases the peers ask for tests, or have no use for them.
  if (shared_.options.forget_after > core::Duration{}) return;
  if (neighbours_.is_large() || !neighbours_.seems_meshed()) return;
  for (const auto peer : neighbours_.linked()) {
    const auto* const member = members_.members().find(peer);
    if (member == nullptr || attempts_.contains(peer)) continue;
    if (dialled_.insert(peer).second) begin_attempt(*member, false);
  }
}

void DialTests::dial(core::NodeId peer, Attempt& attempt) {
  attempt.dial_at = instant() + between_test_dials;
  for (const auto& address : attempt.addresses) shared_.out.immediately(Dial{address, {}, true});
  if (!attempt.is_requested) return;
  // An idle peer may have nothing else to say.
  router_.send(peer, {}, {.membership = {membership::Ping{0, peer}, {}}}, true);
}

void DialTests::end_attempt(core::NodeId peer) {
  const auto attempt = attempts_.extract(peer);
  if (attempt.empty()) return;
  for (const auto& address : attempt.mapped().addresses) shared_.links.stop_looking(address);
}

// ---- tests of this node -------------------------------------------------------------------------

void DialTests::ask() {
  if (instant() < may_ask_at_) return;
  // An office with a single shop seems meshed, too.
  const bool needs_role =
      !neighbours_.seems_meshed() || shared_.options.forget_after > core::Duration{};
  if (!needs_role && !neighbours_.gateway()) return;
  for (const auto peer : neighbours_.linked()) {
    if (!needs_role && !shared_.links.is_metered(peer)) continue;
    if (!needs_test(peer)) continue;
    may_ask_at_ = instant() + 2 * limits::neighbour_timeout;
    return shared_.send_frame(peer, DialTest{});
  }
}

bool DialTests::needs_test(core::NodeId peer) const {
  // The link of an overloaded host seems metered at first, so the pause is chosen only now.
  const bool is_futile = !is_failure_in_doubt_ && shared_.links.is_metered(peer);
  const auto pause = is_futile ? core::Duration{limits::futile_dial_pause} : repeat_pause_;
  const bool is_due = !failed_at_ || instant() >= *failed_at_ + pause;
  if (const auto result = can_dial_us_.find(peer); result != can_dial_us_.end()) {
    return !result->second && is_due;
  }
  const auto theirs = neighbours_.permanent_role_of(peer);
  if (theirs == Role::spoke) return neighbours_.isolated_since().has_value();
  return theirs == Role::unknown || role_ != Role::spoke || is_due;
}

Role DialTests::tested_role() const {
  auto role = role_;
  for (const auto& [peer, can_dial] : can_dial_us_) {
    if (!can_dial) return Role::spoke;
    if (role != Role::hub && neighbours_.permanent_role_of(peer) == Role::hub &&
        shared_.links.is_up(peer))
      role = Role::hub;
  }
  return role;
}

}
