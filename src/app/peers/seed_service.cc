#include "app/peers/seed_service.h"

#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "app/limits.h"
#include "core/assert.h"
#include "reports/findings.h"

namespace starling::app {
namespace {

using namespace std::chrono_literals;
using membership::Founding;
using membership::SeedAnswer;
using membership::SeedReport;

constexpr core::Duration seed_pause_min = 250ms;
// Applications wait for a node that has no cluster.
constexpr core::Duration seed_pause_waiting = 5s;
// A question that nobody answers costs a few packets. An answer costs a handshake.
constexpr core::Duration seed_pause_unanswered = 20s;
constexpr core::Duration seed_pause_answered = 10min;
// After a start, most members are still at their old addresses.
constexpr core::Duration old_addresses_wait = 3s;
// DNS for service discovery is commonly cached for 30 s. A round that ends this long after the
// start has begun later than that. Together with one more round, it stays below the minute after
// which the catch-up gives up.
constexpr core::Duration stale_dns_wait = 40s;
constexpr core::Duration seed_pause_stale_dns = 2s;
// A join ends in a restart. This long after it, the seeds should have heard of the new member.
constexpr core::Duration join_news_wait = 20s;
// Enough for a handshake on a slow link.
constexpr core::Duration key_return_timeout = 10s;
// A host that starts from an image tries for longer. If it rejoined by token, the members would
// never list its present id, and what it has written under the image's date would be set aside.
constexpr core::Duration image_return_timeout = 2min;

SeedReport::WayBack way_back_of(const node::Readmission& readmission) {
  if (readmission.must_wait) return SeedReport::WayBack::later;
  return readmission.key.empty() ? SeedReport::WayBack::by_token : SeedReport::WayBack::by_key;
}

// If no seed has the token in its settings, a node stays unconfirmed for good. Pauses that double,
// up to a day, limit its cost to about 45 rounds in the first month.
core::Duration confirmation_pause(const node::Status& status) {
  return std::clamp<core::Duration>(status.uptime, old_addresses_wait, 24h);
}

bool has_no_cluster(const node::Status& status, const membership::Roster& roster) {
  return status.first_sync && roster.size() + roster.forgotten_count() <= 1;
}

bool is_spoke(const node::MemberStatus& member) {
  return membership::permanent_role(member.role) == membership::Role::spoke;
}

bool acts_as_spoke(const node::Status& status) {
  return std::ranges::any_of(status.members,
                             [](const auto& member) { return member.is_self && is_spoke(member); });
}

std::set<std::string> with_linked(std::set<std::string> addresses, const node::Status& status) {
  for (const auto& member : status.members) {
    if (member.is_self || member.is_linked) addresses.insert(member.address);
  }
  return addresses;
}

}

// A restarted node assumes at first that its members are alive, so a link must confirm that.
bool is_in_contact(const node::Status& status) {
  // Its links may all lead to nodes that have been away, too.
  if (status.readiness == node::Readiness::searching) return false;
  const auto alive = std::ranges::count_if(status.members, [](const auto& member) {
    return member.is_in_roster && member.state == membership::MemberState::alive;
  });
  const auto is_linked = [](const auto& member) { return !member.is_self && member.is_linked; };
  // A distant hub is alive only while a neighbour, such as the site's gateway, leads to a hub.
  const auto is_reached_hub = [&](const auto& member) {
    return (is_linked(member) || member.is_distant) && member.role == membership::Role::hub &&
           member.state == membership::MemberState::alive;
  };
  // Most shops may be off at night. The others must not pay for handshakes until the morning.
  if (acts_as_spoke(status) && std::ranges::any_of(status.members, is_reached_hub)) return true;
  return std::cmp_greater(2 * alive, status.roster_members) &&
         std::ranges::any_of(status.members, is_linked);
}

// A majority proves little: nodes that were removed while they were off can be a majority of their
// old roster, and hubs with new addresses can each have a part of the spokes.
// A missing spoke does not count, because it cannot be dialled.
std::ptrdiff_t count_absentees(const node::Status& status) {
  return std::ranges::count_if(status.members, [](const auto& member) {
    return member.is_in_roster && member.state != membership::MemberState::alive &&
           !is_spoke(member);
  });
}

SeedService::SeedService(SeedParts parts, core::Prng prng) : parts_{std::move(parts)}, prng_{prng} {
  if (parts_.settings.peers.has_token())
    parts_.peers.set_belonging(SecurePeers::Belonging::waiting);
  parts_.peers.offer_report(
      [this](core::NodeId asker) { return encode_report(report_for(asker)); });
}

SeedService::Need SeedService::need_of(const node::Status& status) const {
  if (!parts_.settings.peers.has_token()) return Need::none;
  // Only an operator knows whether a restored store should join, or begin a new cluster.
  if (parts_.peers.credentials().restored_from || parts_.node.has_left_in_this_run())
    return Need::none;
  if (has_no_cluster(status, parts_.node.roster())) return Need::cluster;
  if (status.forgotten_by) return Need::readmission;
  if (!is_in_contact(status) || needs_source(status)) return Need::contact;
  if (absentees_ > 0) return Need::absentees;
  return parts_.peers.is_confirmed() ? Need::none : Need::confirmation;
}

bool SeedService::needs_source(const node::Status& status) const {
  const auto& roster = parts_.node.roster();
  return status.first_sync && !status.first_sync->expected && roster.size() > 1 &&
         roster.forgotten_count() == 0;
}

SeedBackoff::Situation SeedService::situation_of(const node::Status& status) const {
  const auto& settings = parts_.settings;
  // Founders must notice each other soon, however late the last one starts.
  const bool may_found = (need_ == Need::cluster || needs_source(status)) &&
                         settings.peers.founders.contains(settings.name);
  const bool has_link = std::ranges::any_of(
      status.members, [](const auto& member) { return !member.is_self && member.is_linked; });
  return {.need = std::to_underlying(need_),
          .is_outside = need_ == Need::readmission || (!has_link && !may_found),
          .is_forgotten = need_ == Need::readmission,
          .has_members = need_ != Need::cluster};
}

SeedReport SeedService::report_for(core::NodeId asker) const {
  const auto status = parts_.node.status(parts_.loop.now(), node::Node::Members::none);
  const auto& roster = parts_.node.roster();
  const auto& founders = parts_.settings.peers.founders;
  const bool is_idle = parts_.joins.state() == JoinService::State::idle;
  auto stage =
      membership::stage_of_member(status.is_ready() && !status.forgotten_by && is_idle,
                                  roster.size() + roster.forgotten_count(), founders.size());
  if (has_no_cluster(status, roster))
    stage =
        is_idle && parts_.node.is_empty() ? SeedReport::Stage::waiting : SeedReport::Stage::busy;
  return {.stage = stage,
          .run = parts_.hello().run,
          .name = status.name,
          .founders = founders,
          .id = status.id,
          .cluster = parts_.peers.cluster_of_data(),
          .counts_asker = roster.contains(asker),
          .removal = roster.membership_history().removal_reason(asker),
          .needs_source = needs_source(status),
          .way_back = way_back_of(parts_.node.readmission_of(asker))};
}

void SeedService::watch_absentees(const node::Status& status) {
  const auto before = std::exchange(absentees_, count_absentees(status));
  if (absentees_ <= before) return;
  absence_began_ = status.uptime;
  own_hubs_.clear();
  if (need_ != Need::absentees || pause_ <= seed_pause_unanswered) return;
  pause_ = seed_pause_unanswered;
  backoff_.end_hold();
  if (phase_ == Phase::resting) rest({});
}

void SeedService::on_status(const node::Status& status) {
  watch_absentees(status);
  const auto need = need_of(status);
  using enum SecurePeers::Belonging;
  const bool is_forgotten = status.readiness == node::Readiness::forgotten;
  parts_.peers.set_belonging(need == Need::cluster ? waiting : is_forgotten ? forgotten : member);
  const bool may_find_members =
      need != Need::none &&
      (!has_asked_ || awaits_dns_ || parts_.joins.state() != JoinService::State::idle);
  if (may_find_members && status.readiness == node::Readiness::searching)
    parts_.driver.deliver(node::LocalAdmin{{}, node::LocalAdmin::Act::await_members});
  const auto token_id = parts_.peers.token().transform(&identity::JoinToken::id);
  const bool has_new_token = std::exchange(token_id_, token_id) != token_id;
  if (has_new_token || need == Need::none) backoff_.forget_refusals();
  if (has_new_token && has_asked_) {
    pause_ = seed_pause_min;
    retry_now();
  }
  if (std::exchange(need_, need) == need) return;
  backoff_.drop_answers();
  problem_ = need == Need::cluster ? "it is contacting its seeds" : "";
  const bool may_be_dialled = need == Need::contact || need == Need::absentees;
  pause_ = need == Need::absentees ? old_addresses_wait : seed_pause_min;
  if (phase_ != Phase::resting) return;
  auto wait = may_be_dialled ? old_addresses_wait : 0s;
  if (need == Need::confirmation) wait = confirmation_pause(status);
  ask_at(parts_.loop.now().instant + wait);
}

void SeedService::retry_now() {
  backoff_.drop_answers();
  backoff_.end_hold();
  if (phase_ == Phase::resting) ask_at(parts_.loop.now().instant);
}

void SeedService::ask_at(core::Instant at) {
  next_round_at_ = at;
  next_round_.arm(at);
}

std::string SeedService::problem() const {
  if (problem_.empty()) return {};
  return problem_ + node::retry_text(next_round_at_ - parts_.loop.now().instant);
}

void SeedService::stop() {
  phase_ = Phase::stopped;
  next_round_.disarm();
  callers_.stop();
  round_.reset();
}

void SeedService::ask() {
  STARLING_ASSERT(phase_ == Phase::resting);
  if (need_ == Need::none) return;
  const auto& peers = parts_.settings.peers;
  if (!parts_.peers.has_token()) return rest("it has no usable token configured");
  const auto status = parts_.node.status(parts_.loop.now());
  auto seeds = peers.seeds;
  if (need_ != Need::cluster) {
    for (const auto& refusal : status.refused_peers) {
      if (refusal.was_dialled) seeds.insert(refusal.address);
    }
  }
  // A founder must not overlook a member. Any other node needs to find just one.
  const bool asks_all = (need_ == Need::cluster || parts_.node.is_loading()) &&
                        peers.founders.contains(parts_.settings.name);
  // Seeds of this node's own group cannot lead to absentees, but they can confirm it.
  const bool seeks_confirmation =
      !parts_.peers.is_confirmed() && status.uptime >= confirmation_due_;
  if (seeks_confirmation) confirmation_due_ = status.uptime + confirmation_pause(status);
  const bool skips_own_group = need_ == Need::absentees && !seeks_confirmation;
  auto skipped = skips_own_group ? with_linked(own_hubs_, status) : std::set<std::string>{};
  backoff_.begin_round(parts_.loop.now().instant);
  for (const auto& answer : backoff_.skipped()) skipped.insert(answer.address);
  phase_ = Phase::asking;
  round_ = std::make_unique<SeedRound>(
      parts_.loop, parts_.peers,
      SeedRound::Options{std::move(seeds),
                         asks_all ? limits::seed_addresses_max : limits::seed_probes_max,
                         parts_.hello(), peers.proxy ? &*peers.proxy : nullptr, std::move(skipped)},
      core::Prng{prng_.next()}, [this](const auto& answers) { on_round(answers); });
}

void SeedService::on_round(SeedRound::Answers answers) {
  phase_ = Phase::acting;
  const auto status = parts_.node.status(parts_.loop.now());
  on_status(status);
  awaits_dns_ = status.readiness == node::Readiness::searching && status.uptime < stale_dns_wait &&
                round_->suspects_stale_dns();
  backoff_.end_round(answers, round_->connected(), situation_of(status), parts_.loop.now().instant);
  round_.reset();
  std::ranges::copy(backoff_.skipped(), std::back_inserter(answers));
  const bool is_answered = std::ranges::any_of(answers, [](const auto& answer) {
    return answer.kind == SeedAnswer::Kind::reported || answer.kind == SeedAnswer::Kind::refused;
  });
  auto most = is_answered ? seed_pause_answered : seed_pause_unanswered;
  // Members may be off for weeks.
  if (need_ == Need::absentees)
    most = std::clamp((status.uptime - absence_began_) / 10, seed_pause_unanswered,
                      seed_pause_answered);
  if (awaits_dns_) most = seed_pause_stale_dns;
  const bool is_founding = need_ == Need::cluster || needs_source(status);
  pause_ = std::min(2 * pause_, is_founding ? seed_pause_waiting : most);
  if (need_ == Need::confirmation) pause_ = confirmation_pause(status);
  if (need_ != Need::cluster && !parts_.peers.is_confirmed()) seek_confirmation(answers, status);
  const bool can_act = status.is_running() && parts_.joins.state() == JoinService::State::idle;
  if (need_ == Need::none || need_ == Need::confirmation || !can_act) return rest(problem_);
  callers_.on_seed_round(answers);
  // A member has called, so the cluster exists.
  if (auto problem = callers_.problem(); !problem.empty()) return rest(std::move(problem));
  if (membership::takes_over_founding(report_for({}), answers)) {
    return found({core::Severity::warning, "founding",
                  "the first founder lost its disk before any other node was ready, so this node "
                  "is creating the cluster instead. Writes stored only on that disk are lost"});
  }
  if (need_ == Need::absentees) return seek_absentees(answers, status);
  need_ == Need::cluster ? seek_cluster(answers) : seek_members(answers);
}

void SeedService::seek_cluster(const SeedRound::Answers& answers) {
  if (!parts_.node.is_empty())
    return rest("it holds data, so you must run starling join --keep-data INVITATION");
  const auto step = founding_.on_round(answers);
  if (founding_.state() == Founding::State::confirming) pause_ = seed_pause_min;
  if (const auto* const wait = std::get_if<Founding::Wait>(&step)) return rest(wait->reason);
  if (std::holds_alternative<Founding::Found>(step)) {
    return found({core::Severity::info, "founding",
                  "this node founded a cluster because all founders are empty and no seed is a "
                  "member of one"});
  }
  const auto& address = std::get<Founding::Join>(step).address;
  parts_.joins.join_by_token(address, JoinService::Purpose::first_join,
                             [this, address](const std::string& why) {
                               rest(fmt::format("joining through {} failed: {}", address, why));
                             });
}

// The store already has a roster and a secret. It only has to stop waiting for data.
void SeedService::found(core::Notice notice) {
  const auto on_durable = [this, notice = std::move(notice)](const node::LocalReply&) {
    parts_.notice(notice);
    on_status(parts_.node.status(parts_.loop.now()));
    rest({});
  };
  parts_.driver.deliver(node::LocalAdmin{{{}, on_durable}, node::LocalAdmin::Act::adopt});
}

void SeedService::seek_members(const SeedRound::Answers& answers) {
  std::string unlinked;
  std::string problem;
  // A seed that has never heard of this node may just be out of date.
  const bool is_counted = std::ranges::any_of(answers, [](const auto& answer) {
    return answer.report.counts_asker && answer.report.stage != SeedReport::Stage::unready;
  });
  const auto refusals = parts_.node.status(parts_.loop.now()).refused_peers;
  // A stranger that is refused each time must not keep this node from dialling its members.
  const bool skips_strangers = std::exchange(has_tried_stranger_, false);
  for (const auto& answer : answers) {
    const auto& [address, kind, report, error, is_signed] = answer;
    if (kind == SeedAnswer::Kind::refused) {
      // A member needs no valid token to link. But the attempt shares the pause of the seed.
      const bool is_paused =
          std::ranges::contains(backoff_.skipped(), address, &SeedAnswer::address);
      if (unlinked.empty() && !is_paused) unlinked = address;
      if (need_ == Need::readmission) problem = "seed " + address + ": " + error;
    }
    if (kind != SeedAnswer::Kind::reported || !report.is_member()) continue;
    if (report.cluster != parts_.peers.cluster()) {
      problem = "the seed " + address + " belongs to another cluster";
      continue;
    }
    // The first steps of a rejoin prove that it is a member: see SecurePeers::trust_inviter().
    const bool is_stranger = !parts_.node.roster().membership_history().find(report.id) &&
                             std::ranges::contains(refusals, address, &node::RefusedPeer::address);
    if (is_stranger && report.counts_asker) {
      if (skips_strangers) continue;
      has_tried_stranger_ = true;
      return rejoin(answer);
    }
    if (report.way_back == SeedReport::WayBack::later) return rest({});
    if ((report.removal || !is_counted) && may_return_by_key(report)) return dial(address, {});
    if ((report.removal || !is_counted) && report.stage != SeedReport::Stage::unready)
      return rejoin(answer);
    const auto* const contact = parts_.node.roster().find(report.id);
    if (contact != nullptr && parts_.node.is_linked_to(contact->key)) continue;
    if (unlinked.empty() || report.stage != SeedReport::Stage::unready) unlinked = address;
  }
  if (is_counted) problem.clear();
  unlinked.empty() ? rest(std::move(problem)) : dial(unlinked, std::move(problem));
}

// A member's refusal makes this node take a new id, and the next link admits that id. A rejoin by
// token in between would spend a second id.
bool SeedService::may_return_by_key(const SeedReport& report) {
  const auto& roster = parts_.node.roster();
  const bool is_offered = report.way_back == SeedReport::WayBack::by_key;
  if (is_offered && roster.contains(report.id)) return true;
  const auto self = parts_.peers.credentials().id;
  const auto former = roster.membership_history().find(self)->former;
  const bool is_renewed = former && roster.find(self)->inviter == former && !report.removal;
  if (!is_offered && !is_renewed) return false;
  // The two nodes may be unable to prove their keys to each other. The token can do that.
  const auto now = parts_.loop.now().instant;
  const bool has_image = roster.find(self)->image.kind == membership::Image::Kind::ephemeral;
  if (!key_return_ends_at_)
    key_return_ends_at_ = now + (has_image ? image_return_timeout : key_return_timeout);
  return now < *key_return_ends_at_;
}

// A member that seems alive belongs to this node's group, so another link to it would not help.
void SeedService::seek_absentees(SeedRound::Answers answers, const node::Status& status) {
  const bool has_hubs = acts_as_spoke(status);
  if (!has_hubs || own_hubs_.size() >= limits::seed_addresses_max) own_hubs_.clear();
  std::erase_if(answers, [&](const SeedAnswer& answer) {
    const auto member =
        std::ranges::find(status.members, answer.report.id, &node::MemberStatus::id);
    const bool is_of_group = answer.report.counts_asker && member != status.members.end() &&
                             member->state == membership::MemberState::alive;
    if (is_of_group && has_hubs && member->role == membership::Role::hub)
      own_hubs_.insert(answer.address);
    return is_of_group;
  });
  seek_members(answers);
}

// Only a confirmed member signs, so its roster is that of the real cluster.
void SeedService::seek_confirmation(const SeedRound::Answers& answers, const node::Status& status) {
  std::string denying;
  for (const auto& answer : answers) {
    const auto& report = answer.report;
    if (!answer.is_signed || !report.is_member()) continue;
    if (report.counts_asker && report.cluster == parts_.peers.cluster()) {
      denying_seed_.clear();
      return parts_.peers.confirm();
    }
    if (!report.removal) denying = answer.address;
  }
  if (denying.empty() || status.uptime < join_news_wait) return;
  if (!std::exchange(denying_seed_, denying).empty()) return;
  parts_.notice({core::Severity::warning, "seeds",
                 "this node " + reports::impostor_text(denying) + "; " + reports::impostor_advice});
}

// After a refusal the node dials the member. Either it gets a link after all, or it learns that it
// was forgotten, and stops being ready.
void SeedService::rejoin(const SeedAnswer& member) {
  const auto on_refused = [this, member](const std::string& why) {
    dial(member.address, member.report.removal || need_ == Need::readmission ? why : "");
  };
  if (const auto& removal = member.report.removal) {
    const auto allowed = membership::may_rejoin(*removal, parts_.joins.holdings());
    if (!allowed) return on_refused(allowed.error().detail);
  }
  parts_.joins.join_by_token(member.address, JoinService::Purpose::rejoin, on_refused);
}

void SeedService::dial(const std::string& address, std::string problem) {
  if (phase_ == Phase::stopped) return;
  parts_.retry_link(address);
  parts_.driver.deliver(node::LocalMeet{{{}, [](const node::LocalReply&) {}}, address});
  rest(std::move(problem));
}

void SeedService::rest(std::string problem) {
  if (phase_ == Phase::stopped) return;
  phase_ = Phase::resting;
  has_asked_ = true;
  if (need_ == Need::none) return;
  if (need_ == Need::absentees) problem.clear();  // As far as it knows, this node need not join.
  const auto now = parts_.loop.now().instant;
  // Nodes that start together must not ask together.
  const auto percent = 50 + static_cast<int>(prng_.below(50));
  ask_at(std::max(now + pause_ * percent / 100, backoff_.held_until()));
  const auto retry = node::retry_text(backoff_.held_until() - now);
  if (!problem.empty() && (problem != problem_ || !retry.empty())) {
    parts_.notice(need_ == Need::cluster
                      ? core::Notice{core::Severity::info, "seeds",
                                     "this node is waiting for a cluster: " + problem + retry}
                      : core::Notice{core::Severity::warning, "seeds",
                                     "this node cannot join automatically: " + problem +
                                         "; check its token and seeds, or run starling invite on a "
                                         "member and starling join --keep-data INVITATION here" +
                                         retry});
  }
  problem_ = std::move(problem);
}

}
