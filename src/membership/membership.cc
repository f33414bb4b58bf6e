#include "membership/membership.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "core/assert.h"
#include "core/limits.h"

namespace starling::membership {
namespace {

using namespace std::chrono_literals;

constexpr auto correction_pause = 1min;
// Longer than a member that is alive and linked keeps silent.
constexpr core::Duration heard_now = 3s;
constexpr core::Duration short_absence = 5min;
// Two heartbeats of a metered member. A node that is merely slow would have heard one of them.
constexpr core::Duration long_silence = 45s;

std::string describe(const Member& member) {
  return member.name + " (" + core::to_text(member.id) + ", " + member.address + ")";
}

bool is_heard_now(const Member& member, core::Instant now) {
  return now < member.heard_at + (member.is_metered ? metered_silence : heard_now);
}

core::Notice notice_of(const Member& member, std::optional<MemberState> before) {
  const bool is_bad = member.state == MemberState::dead && before;
  const auto severity = is_bad ? core::Severity::warning : core::Severity::info;
  const std::string change = before ? std::string{name_of(*before)} + " -> " : "new, ";
  return {severity, "membership", describe(member) + ": " + change + name_of(member.state)};
}

// An unreachable member that has refuted our suspicion has other neighbours, which probe it.
bool is_probed(const Member& member) {
  return member.state == MemberState::suspect || (!member.is_gone() && member.is_reachable);
}

core::Result<void> check_part(const Part& part, core::NodeId sender) {
  if (!sender) return core::fail(core::Errc::malformed, "datagram has no sender id");
  if (part.updates.size() > core::limits::part_updates_max) {
    return core::fail(core::Errc::over_limit, "too many member updates in one datagram");
  }
  for (const auto& update : part.updates) {
    STARLING_TRY(check(update));
  }
  return {};
}

}

Membership::Membership(MembershipOptions options, Identity self, core::Prng prng)
    : options_{options},
      self_{self.id,
            MemberState::alive,
            self.incarnation,
            std::move(self.address),
            std::move(self.name),
            core::NodeId{},
            self.sync_later_ms,
            0,
            std::move(self.site),
            std::move(self.release),
            self.role},
      prng_{prng.fork("membership")},
      sequence_{static_cast<std::uint32_t>(prng_.next())} {
  STARLING_ASSERT(check(self_).has_value());
  STARLING_ASSERT(options_.ack_timeout < options_.period);
}

void Membership::start(core::Instant now, Effects& effects) {
  STARLING_ASSERT(state_ == State::resting);
  state_ = State::running;
  effects.push_back(PersistIncarnation{self_.incarnation});
  spread(self_);
  // A random start keeps nodes that were started together from probing at the same time.
  const auto period = static_cast<std::uint64_t>(options_.period.count());
  next_period_ = now + core::Duration{static_cast<std::int64_t>(prng_.below(period))};
  neighbours_probed_ = prng_.below(core::limits::roster_members_max);
}

void Membership::move(const Address& address, Effects& effects) {
  if (address == self_.address) return;
  self_.address = address;
  if (state_ == State::running) raise_incarnation(self_.incarnation, effects);
}

void Membership::leave() {
  if (state_ != State::running) return;
  state_ = State::left;
  self_.state = MemberState::left;
  spread(self_);
}

void Membership::watch(std::vector<core::NodeId> neighbours) {
  neighbours_ = std::move(neighbours);
  // Its link was closed on purpose, so it may not answer.
  if (probe_ && !std::ranges::contains(neighbours_, probe_->target)) probe_.reset();
}

// ---- claims -------------------------------------------------------------------------------------

void Membership::spread(const MemberUpdate& claim) {
  if (news_.size() > core::limits::roster_members_max) news_.erase(news_.begin());
  news_.insert_or_assign(claim.id, claim);
}

std::vector<MemberUpdate> Membership::take_news() {
  std::vector<MemberUpdate> claims;
  for (auto& [id, claim] : std::exchange(news_, {})) claims.push_back(std::move(claim));
  return claims;
}

PartHashes Membership::parts() const {
  auto parts = table_.parts();
  parts[part_of(self_.id)] += hash_of(self_.id, self_.incarnation, self_.state, self_.condition);
  return parts;
}

std::vector<MemberUpdate> Membership::claims_in(PartSet parts) const {
  std::vector<MemberUpdate> claims;
  if (parts == 0) return claims;
  if (is_in(parts, self_.id)) claims.push_back(self_);
  for (const auto& member : table_.rows()) {
    if (is_in(parts, member.id)) claims.push_back(member.claim());
  }
  return claims;
}

void Membership::suspect(core::NodeId id, core::Instant now, Effects& effects) {
  const auto* member = table_.find(id);
  if (state_ == State::running && member != nullptr && !member->is_gone()) {
    accuse(*member, now, effects);
  }
}

void Membership::set_condition(Condition condition, Effects& effects) {
  if (state_ != State::running || std::exchange(self_.condition, condition) == condition) return;
  raise_incarnation(self_.incarnation, effects);
}

void Membership::set_role(Role role, Effects& effects) {
  if (state_ != State::running || std::exchange(self_.role, role) == role) return;
  raise_incarnation(self_.incarnation, effects);
}

// ---- receiving ----------------------------------------------------------------------------------

core::Result<void> Membership::on_part(const Address& from, core::NodeId sender, const Part& part,
                                       core::Instant now, Effects& effects) {
  if (state_ != State::running) return core::fail(core::Errc::refused, "membership is not running");
  STARLING_TRY(check_part(part, sender));
  if (sender == self_.id) return core::fail(core::Errc::refused, "the sender has this node's id");

  // A forgotten node learns over a link that it was forgotten.
  if (forgotten_.contains(sender)) return {};

  // Every check has passed. From here on nothing can fail.
  must_object_ = false;
  for (const auto& update : part.updates) apply(update, now, effects);
  table_.heard(sender, now);
  on_question(from, sender, part.question, now, effects);
  if (!std::holds_alternative<Ping>(part.question)) speak_up(from, sender, now, effects);
  return {};
}

// An Ack carries objections and accusations. When no Ack is due they are sent in a datagram of
// their own. Otherwise a member whose packets arrive everywhere could be declared dead before its
// next probe. Once in a period is enough: after an outage, several accusations that were sent long
// ago arrive together.
void Membership::speak_up(const Address& from, core::NodeId sender, core::Instant now,
                          Effects& effects) {
  const auto* member = table_.find(sender);
  const bool is_accused = member != nullptr && member->state != MemberState::alive;
  if (!must_object_ && !is_accused) return;
  if (member == nullptr || table_.may_remind(sender, now, options_.period)) {
    answer(sender, from, {}, effects);
  }
}

core::Result<void> Membership::add(std::span<const MemberUpdate> updates, core::Instant now,
                                   Effects& effects) {
  for (const auto& update : updates) {
    STARLING_TRY(check(update));
  }
  for (const auto& update : updates) apply(update, now, effects);
  return {};
}

void Membership::forget(core::NodeId id) {
  if (id == self_.id || !forgotten_.insert(id).second) return;
  table_.erase(id);
  suspicions_.erase(id);
  news_.erase(id);
}

void Membership::apply(MemberUpdate update, core::Instant now, Effects& effects) {
  if (update.id == self_.id) return on_claim_about_self(update, now, effects);
  if (forgotten_.contains(update.id)) return;
  const auto* known = table_.find(update.id);
  // Somebody cannot reach a member that this node hears. The member will object when it learns of
  // the claim, so there is no need to call it dead until then.
  const bool is_heard = known != nullptr && !known->is_gone() && is_heard_now(*known, now);
  if (update.state == MemberState::dead && is_heard) update.state = MemberState::suspect;
  if (known != nullptr && !overrules(update, *known)) return confirm(update, *known);

  std::optional<MemberState> before;
  if (known != nullptr) before = known->state;
  const bool has_new_contact =
      known != nullptr && (known->address != update.address || known->name != update.name ||
                           known->site != update.site || known->condition != update.condition ||
                           known->role != update.role);
  // A host that boots knows its address only later, and has not moved for that reason.
  const bool has_news =
      known != nullptr &&
      (known->name != update.name ||
       (known->address != update.address && has_host(known->address) && has_host(update.address)));
  const auto gone_since = known != nullptr ? known->since : now;
  if (!table_.put(update, now)) return;
  if (before) ++claims_replaced_;
  suspicions_.erase(update.id);
  if (update.state == MemberState::suspect) {
    const auto terms = suspicion_for(std::min(group_size(), suspicion_group_over_links), options_);
    suspicions_.emplace(update.id, Suspicion{update.accuser, terms, now});
  }
  spread(update);
  if (before == update.state && !has_new_contact) return;
  effects.push_back(Changed{update.id, before, update.state});
  const auto& member = *table_.find(update.id);
  // Most suspicions end after a second, and most absences are reboots. The log needs no line for
  // the end of either.
  const bool was_gone = before == MemberState::dead || before == MemberState::left;
  const bool is_return = was_gone && !member.is_gone() && now < gone_since + short_absence;
  const bool has_changed = has_news || (was_gone != member.is_gone() && !is_return);
  // After each start all members are new. A large cluster would fill the log with them.
  if (before ? has_changed : is_small()) effects.push_back(notice_of(member, before));
}

void Membership::confirm(const MemberUpdate& update, const Member& member) {
  const bool says_the_same = update.state == MemberState::suspect &&
                             member.state == MemberState::suspect &&
                             update.incarnation == member.incarnation;
  if (!says_the_same) return;
  const auto suspicion = suspicions_.find(update.id);
  STARLING_ASSERT(suspicion != suspicions_.end());
  if (!suspicion->second.confirm(update.accuser)) return;
  auto news = member.claim();
  news.accuser = update.accuser;  // So that all members learn of this witness.
  spread(news);
}

void Membership::on_claim_about_self(const MemberUpdate& update, core::Instant now,
                                     Effects& effects) {
  if (state_ != State::running) return;
  must_object_ = must_object_ || update.state != MemberState::alive;
  if (is_newer(self_.incarnation, update.incarnation)) {
    // Refuted already, but not every member has received the refutation.
    if (update.state != MemberState::alive) spread(self_);
    return;
  }
  if (update.state != MemberState::alive) {
    change_health(+1);  // Some member could not reach us: perhaps this node is slow.
    return raise_incarnation(update.incarnation, effects);
  }
  if (update.address == self_.address) {
    const bool is_ours = update.incarnation == self_.incarnation &&
                         update.condition == self_.condition && update.site == self_.site &&
                         update.release == self_.release && update.role == self_.role;
    if (is_ours) return;  // Our own claim came back.
  } else if (!may_correct_address(now)) {
    return;
  }
  raise_incarnation(update.incarnation, effects);
}

void Membership::raise_incarnation(std::uint64_t above, Effects& effects) {
  self_.incarnation = above + 1;
  effects.push_back(PersistIncarnation{self_.incarnation});
  spread(self_);
}

// Two processes with copies of one store would otherwise raise the incarnation against each other
// until a link shows that there are two (node/api/greeting.h). A claim alone does not prove it.
bool Membership::may_correct_address(core::Instant now) {
  if (corrected_at_ && now < *corrected_at_ + correction_pause) return false;
  corrected_at_ = now;
  return true;
}

// ---- answering ----------------------------------------------------------------------------------

void Membership::on_question(const Address& from, core::NodeId sender, const Question& question,
                             core::Instant now, Effects& effects) {
  if (const auto* ping = std::get_if<Ping>(&question)) {
    // A ping for another id looks for a node that had our address before. It must seem silent.
    if (ping->target != self_.id) return;
    answer(sender, from, Ack{ping->sequence}, effects);
    static_cast<void>(table_.may_remind(sender, now, {}));
  } else if (const auto* ack = std::get_if<Ack>(&question)) {
    on_ack(*ack, sender, now);
  }
}

void Membership::on_ack(const Ack& ack, core::NodeId sender, core::Instant now) {
  if (!probe_ || probe_->sequence != ack.sequence || probe_->target != sender) return;
  table_.measured(sender, now - probe_->begun_at);
  table_.told(sender, self_.incarnation);
  probe_.reset();
  change_health(-1);
  // Poor health stretches the period while answers are missing. This one came, so return to the
  // normal period.
  next_period_ = std::min(next_period_, now + options_.period);
}

// ---- probing ------------------------------------------------------------------------------------

void Membership::on_time(core::Instant now, Effects& effects) {
  if (state_ != State::running) return;
  if (now > *next_deadline() + options_.period) restart_after_sleep(now);
  declare_overdue_dead(now, effects);
  if (now >= next_period_) {
    conclude_probe(now, effects);
    begin_period(now, effects);
  } else if (probe_ && probe_->repeat_at && now >= *probe_->repeat_at) {
    repeat_probe(effects);
  }
}

std::optional<core::Instant> Membership::next_deadline() const {
  if (state_ != State::running) return std::nullopt;
  auto next = next_period_;
  if (probe_ && probe_->repeat_at) next = std::min(next, *probe_->repeat_at);
  for (const auto& [id, suspicion] : suspicions_) next = std::min(next, suspicion.deadline());
  return next;
}

// This process was stopped or very slow. The missing answers may be waiting in our own inbox.
void Membership::restart_after_sleep(core::Instant now) {
  probe_.reset();
  for (auto& [id, suspicion] : suspicions_) suspicion.restart(now);
  change_health(+1);
}

void Membership::begin_period(core::Instant now, Effects& effects) {
  // Jitter separates nodes that happen to probe at the same time.
  const auto period = stretched(options_.period);
  const auto jitter = static_cast<std::uint64_t>(period.count() / 8);
  const auto pause = period - core::Duration{static_cast<std::int64_t>(prng_.below(jitter))};
  next_period_ = now + pause;
  if (const auto* const target = next_target(now)) {
    probe_ = {target->id, next_sequence(), now, now + stretched(options_.ack_timeout)};
    send(target->id, target->address, Ping{sequence_, target->id}, effects);
  } else {
    const auto due = heard_longest_ago(now) + silence_allowed() - (period - pause);
    if (due > now) next_period_ = due;
    // Metered members get no probes whose answers could restore the health.
    const auto is_metered_and_heard = [&](core::NodeId id) {
      const auto* const member = table_.find(id);
      return member != nullptr && member->is_metered && is_heard_now(*member, now);
    };
    if (poor_health_ > 0 && std::ranges::any_of(neighbours_, is_metered_and_heard))
      change_health(-1);
  }
  ping_unreachable(effects);
}

// Every datagram of a member shows that it is alive, so a member is probed only after this silence.
// Of two idle nodes, one probes the other in each period. In larger groups a member is probed by
// several others, so each may wait two periods. More would be too slow: all others may have heard
// the member at the same moment, and would then all wait.
core::Duration Membership::silence_allowed() const {
  return options_.period *
         std::min<std::int64_t>(2, static_cast<std::int64_t>(table_.alive_count()));
}

core::Instant Membership::heard_longest_ago(core::Instant now) const {
  auto earliest = now;
  for (const auto id : neighbours_) {
    const auto* const member = table_.find(id);
    if (member != nullptr && is_probed(*member)) earliest = std::min(earliest, member->heard_at);
  }
  return earliest;
}

bool Membership::needs_probe(const Member& member, core::Instant now) const {
  if (!is_probed(member)) return false;
  if (member.state == MemberState::suspect) return true;
  if (member.is_metered) return !is_heard_now(member, now);
  return now >= member.heard_at + silence_allowed() * 3 / 4;
}

const Member* Membership::next_target(core::Instant now) {
  const auto is_due = [&](core::NodeId id) {
    const auto* const member = table_.find(id);
    return member != nullptr && needs_probe(*member, now);
  };
  if (std::ranges::contains(neighbours_, doubted_) && is_due(doubted_))
    return table_.find(doubted_);
  doubted_ = {};
  for (auto tries = neighbours_.size(); tries > 0; --tries) {
    const auto id = neighbours_[neighbours_probed_++ % neighbours_.size()];
    if (is_due(id)) return table_.find(id);
  }
  return nullptr;
}

// When a partition heals, a datagram shows that sooner than the next attempt to dial.
void Membership::ping_unreachable(Effects& effects) {
  for (auto tries = neighbours_.size(); tries > 0; --tries) {
    const auto* const member = table_.find(neighbours_[neighbours_pinged_++ % neighbours_.size()]);
    if (member == nullptr || is_probed(*member)) continue;
    return send(member->id, member->address, Ping{next_sequence(), member->id}, effects);
  }
}

// The datagram was lost, and others may be, too.
void Membership::repeat_probe(Effects& effects) {
  probe_->repeat_at.reset();
  if (const auto* const target = table_.find(probe_->target)) {
    send(target->id, target->address, Ping{probe_->sequence, target->id}, effects, true);
  }
}

void Membership::conclude_probe(core::Instant now, Effects& effects) {
  const auto probe = std::exchange(probe_, std::nullopt);
  if (!probe) return;
  const auto* const target = table_.find(probe->target);
  if (target == nullptr || !is_probed(*target) || target->heard_at >= probe->begun_at) return;
  // A false suspicion crosses every link, so a large cluster asks twice.
  if (!is_small() && target->state == MemberState::alive &&
      std::exchange(doubted_, target->id) != target->id) {
    return;
  }
  doubted_ = {};
  if (are_others_silent(*probe)) change_health(+1);
  accuse(*target, now, effects);
  if (target->state == MemberState::suspect) table_.missed(target->id);
}

// Some neighbour sends something every few seconds. If none does, the fault is probably ours.
bool Membership::are_others_silent(const Probe& probe) const {
  return std::ranges::none_of(neighbours_, [&](core::NodeId id) {
    const auto* const other = table_.find(id);
    return id != probe.target && other != nullptr && is_heard_now(*other, probe.begun_at);
  });
}

void Membership::accuse(const Member& member, core::Instant now, Effects& effects) {
  // A node that suspects many members at once is probably at fault itself. Members over the limit
  // are suspected in a later period, or when their silence is long: a hub may lose all its spokes.
  const bool is_long_silent = member.is_reachable && now >= member.heard_at + long_silence;
  const auto own_max = std::max<std::size_t>(3, group_size() / 4);
  const auto own = std::ranges::count_if(
      suspicions_, [&](const auto& entry) { return entry.second.accuser() == self_.id; });
  if (member.state == MemberState::alive && !is_long_silent &&
      static_cast<std::size_t>(own) >= own_max) {
    return change_health(+1);
  }
  auto claim = member.claim();
  claim.state = MemberState::suspect;
  claim.accuser = self_.id;
  apply(claim, now, effects);
}

void Membership::declare_overdue_dead(core::Instant now, Effects& effects) {
  std::vector<MemberUpdate> claims;
  for (auto& [id, suspicion] : suspicions_) {
    if (now < suspicion.deadline()) continue;
    const auto* member = table_.find(id);
    STARLING_ASSERT(member != nullptr);
    // We receive packets from it, so it is alive, even if others cannot reach it. It will refute
    // the suspicion when it learns of it.
    if (member->heard_at > suspicion.since()) {
      suspicion.restart(now);
      continue;
    }
    auto claim = member->claim();
    claim.state = MemberState::dead;
    claim.accuser = self_.id;
    claims.push_back(std::move(claim));
  }
  for (const auto& claim : claims) apply(claim, now, effects);
}

// ---- sending ------------------------------------------------------------------------------------

// The question, or whatever is answered, came from the address `from`.
void Membership::answer(core::NodeId to, const Address& from, Question question, Effects& effects) {
  if (!from.empty()) return send(to, from, std::move(question), effects);
  const auto* member = table_.find(to);
  send(to, member == nullptr ? Address{} : member->address, std::move(question), effects, true);
}

// Zero is never used: an answer with this number belongs to no probe.
std::uint32_t Membership::next_sequence() {
  if (++sequence_ == 0) ++sequence_;
  return sequence_;
}

void Membership::send(core::NodeId to, const Address& address, Question question, Effects& effects,
                      bool by_link) {
  const bool is_ping = std::holds_alternative<Ping>(question);
  Part part{.question = std::move(question), .updates = {}};
  // A member that is accused learns it from every node that writes to it; otherwise it could not
  // object.
  const auto* member = table_.find(to);
  if (member != nullptr && member->state != MemberState::alive)
    part.updates.push_back(member->claim());
  // A ping introduces its sender, unless the receiver has answered one that did.
  const bool is_introduced = member != nullptr && member->told_incarnation == self_.incarnation;
  if (is_ping ? !is_introduced : must_object_) part.updates.push_back(self_);
  effects.push_back(Send{to, address, std::move(part), by_link});
}

bool Membership::is_small() const {
  return table_.rows().size() <= core::limits::small_cluster_peers_max;
}

void Membership::change_health(std::int64_t worse) {
  poor_health_ = std::clamp<std::int64_t>(poor_health_ + worse, 0, health_multiplier_max - 1);
}

}
