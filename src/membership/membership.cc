#include "membership/membership.h"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <utility>

#include "core/assert.h"
#include "core/limits.h"
#include "membership/limits.h"

namespace starling::membership {
namespace {

using namespace std::chrono_literals;

constexpr auto correction_pause = 1min;
// Longer than a member that is alive and linked keeps silent.
constexpr core::Duration heard_now = 3s;
constexpr core::Duration short_absence = 5min;

std::string describe(const Member& member) {
  return member.name + " (" + core::to_text(member.id) + ", " + member.address + ")";
}

bool is_heard_now(const Member& member, core::Instant now) {
  return now < member.heard_at + (member.is_quiet ? quiet_silence : heard_now);
}

core::Notice notice_of(const Member& member, std::optional<MemberState> before) {
  const bool is_bad = member.state == MemberState::dead && before;
  const auto severity = is_bad ? core::Severity::warning : core::Severity::info;
  const std::string change = before ? std::string{name_of(*before)} + " -> " : "new, ";
  return {severity, "membership", describe(member) + ": " + change + name_of(member.state)};
}

// Adds a claim to the message that was sent last, if there is room. Members that reach each other
// only through a few others would rarely hear of each other's claims, which are spread at random.
void add_claim(const MemberUpdate& claim, Effects& effects) {
  auto& part = std::get<Send>(effects.back()).part;
  auto bytes = bytes_of(part.question) + bytes_of(claim);
  for (const auto& update : part.updates) bytes += bytes_of(update);
  const bool is_there = std::ranges::contains(part.updates, claim.id, &MemberUpdate::id);
  if (!is_there && bytes <= limits::membership_part_bytes_max) part.updates.push_back(claim);
}

core::Result<void> check_part(const Part& part, core::NodeId sender) {
  if (!sender) return core::fail(core::Errc::malformed, "a datagram without a sender id");
  if (part.updates.size() > core::limits::part_updates_max) {
    return core::fail(core::Errc::over_limit, "too many claims in one datagram");
  }
  for (const auto& update : part.updates) {
    if (auto fine = check(update); !fine) return fine;
  }
  const auto* request = std::get_if<PingRequest>(&part.question);
  if (request != nullptr && (!request->target || request->target_address.empty() ||
                             request->target_address.size() > core::limits::address_bytes_max)) {
    return core::fail(core::Errc::malformed, "a ping request without a target");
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
      order_{prng.fork("probe order")},
      sequence_{static_cast<std::uint32_t>(prng_.next())} {
  STARLING_ASSERT(check(self_).has_value());
  STARLING_ASSERT(options_.ack_timeout < options_.period);
}

void Membership::start(core::Instant now, Effects& effects) {
  STARLING_ASSERT(state_ == State::resting);
  state_ = State::running;
  effects.push_back(PersistIncarnation{self_.incarnation});
  spread_.offer(self_);
  // A random start keeps nodes that were started together from probing at the same time.
  const auto period = static_cast<std::uint64_t>(options_.period.count());
  next_period_ = now + core::Duration{static_cast<std::int64_t>(prng_.below(period))};
}

void Membership::move(const Address& address, Effects& effects) {
  if (address == self_.address) return;
  self_.address = address;
  if (state_ == State::running) raise_incarnation(self_.incarnation, effects);
}

void Membership::leave(Effects& effects) {
  if (state_ != State::running) return;
  state_ = State::left;
  self_.state = MemberState::left;
  spread_.offer(self_);
  probe_.end();
  if (neighbours_) return;
  for (const auto id : order_.pick(table_, core::limits::small_cluster_peers_max, {})) {
    spread_.offer(self_);  // Offered again, because sending may have dropped it.
    send(id, table_.find(id)->address, {}, effects);
  }
}

// ---- large clusters -----------------------------------------------------------------------------

void Membership::watch(std::optional<std::vector<core::NodeId>> neighbours) {
  neighbours_ = std::move(neighbours);
  // Its link was closed on purpose, so it may not answer.
  if (neighbours_ && !std::ranges::contains(*neighbours_, probe_.target())) probe_.end();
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
  if (auto fine = check_part(part, sender); !fine) return fine;
  if (sender == self_.id) return core::fail(core::Errc::refused, "our own id");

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
    if (auto fine = check(update); !fine) return fine;
  }
  for (const auto& update : updates) apply(update, now, effects);
  return {};
}

void Membership::forget(core::NodeId id) {
  if (id == self_.id || !forgotten_.insert(id).second) return;
  table_.erase(id);
  suspicions_.erase(id);
  spread_.forget(id);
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
  suspicions_.erase(update.id);
  if (update.state == MemberState::suspect) {
    const auto group =
        neighbours_ ? std::min(group_size(), suspicion_group_over_links) : group_size();
    const auto terms = suspicion_for(group, options_);
    suspicions_.emplace(update.id, Suspicion{update.accuser, terms, now});
  }
  if (!before && !neighbours_ && !table_.find(update.id)->is_gone()) order_.insert(update.id);
  spread_.offer(update);
  if (before == update.state && !has_new_contact) return;
  effects.push_back(Changed{update.id, before, update.state});
  const auto& member = *table_.find(update.id);
  // Most suspicions end after a second, and most absences are reboots. The log needs no line for
  // the end of either.
  const bool was_gone = before == MemberState::dead || before == MemberState::left;
  const bool is_return = was_gone && !member.is_gone() && now < gone_since + short_absence;
  const bool has_changed = has_news || (was_gone != member.is_gone() && !is_return);
  // After each start all members are new. A large cluster would fill the log with them.
  const bool logs_new_members = !neighbours_;
  if (before ? has_changed : logs_new_members) effects.push_back(notice_of(member, before));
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
  spread_.offer(std::move(news));
}

void Membership::on_claim_about_self(const MemberUpdate& update, core::Instant now,
                                     Effects& effects) {
  if (state_ != State::running) return;
  must_object_ = must_object_ || update.state != MemberState::alive;
  if (is_newer(self_.incarnation, update.incarnation)) {
    // Refuted already, but not every member has received the refutation.
    if (update.state != MemberState::alive) spread_.offer(self_);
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
  spread_.offer(self_);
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
    on_ack(*ack, sender, now, effects);
  } else if (const auto* request = std::get_if<PingRequest>(&question)) {
    on_ping_request(from, sender, *request, now, effects);
  }
}

void Membership::on_ack(const Ack& ack, core::NodeId sender, core::Instant now, Effects& effects) {
  if (probe_.is_waiting_for(ack.sequence)) {
    const bool is_direct = sender == probe_.target();
    if (is_direct) {
      table_.measured(sender, now - probe_.begun_at());
      table_.told(sender, self_.incarnation);
    }
    table_.reached_through(probe_.target(), is_direct ? core::NodeId{} : sender);
    table_.heard(probe_.target(), now);  // The answer may have come through a helper.
    probe_.end();
    change_health(-1);
    // Poor health stretches the period while answers are missing. This one came, so return to the
    // normal period.
    next_period_ = std::min(next_period_, now + options_.period);
  } else if (const auto relay = relays_.take(ack.sequence)) {
    if (now >= relay->until) return;
    if (relay->asker == self_.id) {
      table_.reached_through(relay->target, sender == relay->target ? core::NodeId{} : sender);
      return table_.heard(relay->target, now);
    }
    answer(relay->asker, relay->address, Ack{relay->sequence}, effects);
    // With it, the member refutes what the asker may believe.
    if (const auto* target = table_.find(relay->target)) add_claim(target->claim(), effects);
  }
}

void Membership::on_ping_request(const Address& from, core::NodeId sender,
                                 const PingRequest& request, core::Instant now, Effects& effects) {
  relays_.expire(now);
  const auto sequence = next_sequence();
  const auto until = now + round_trip_max();
  if (!relays_.add(sequence, {sender, from, request.sequence, until, request.target})) return;
  const auto* known = table_.find(request.target);
  const auto& address = known != nullptr ? known->address : request.target_address;
  // The asker's datagram has not arrived there, so the link is the better way.
  send(request.target, address, Ping{sequence, request.target}, effects, true);
  // The target may hold an old claim about the asker, and have no other way to hear the new one.
  if (const auto* asker = table_.find(sender)) add_claim(asker->claim(), effects);
  const auto* const next = known != nullptr ? helper_of(*known) : nullptr;
  if (next != nullptr && next->id != sender &&
      request.hops < core::limits::small_cluster_peers_max) {
    ask_helper(*next, *known, sequence, static_cast<std::uint8_t>(request.hops + 1), effects);
  }
}

// ---- probing ------------------------------------------------------------------------------------

void Membership::on_time(core::Instant now, Effects& effects) {
  if (state_ != State::running) return;
  if (now > *next_deadline() + options_.period) restart_after_sleep(now);
  declare_overdue_dead(now, effects);
  if (now >= next_period_) {
    conclude_probe(now, effects);
    begin_period(now, effects);
  } else if (probe_.next_deadline() && now >= *probe_.next_deadline()) {
    ask_helpers(now, effects);
  }
}

std::optional<core::Instant> Membership::next_deadline() const {
  if (state_ != State::running) return std::nullopt;
  auto next = next_period_;
  if (const auto deadline = probe_.next_deadline()) next = std::min(next, *deadline);
  for (const auto& [id, suspicion] : suspicions_) next = std::min(next, suspicion.deadline());
  return next;
}

// This process was stopped or very slow. The missing answers may be waiting in our own inbox.
void Membership::restart_after_sleep(core::Instant now) {
  probe_.end();
  for (auto& [id, suspicion] : suspicions_) suspicion.restart(now);
  change_health(+1);
}

void Membership::begin_period(core::Instant now, Effects& effects) {
  // Jitter separates nodes that happen to probe at the same time.
  const auto period = stretched(options_.period);
  const auto jitter = static_cast<std::uint64_t>(period.count() / 8);
  const auto pause = period - core::Duration{static_cast<std::int64_t>(prng_.below(jitter))};
  next_period_ = now + pause;
  const auto target = neighbours_ ? next_neighbour(now) : next_target(now);
  if (!target && !neighbours_ && table_.alive_count() > 0) {
    const auto due = table_.heard_longest_ago() + silence_allowed() - (period - pause);
    if (due > now) next_period_ = due;
  }
  if (target) {
    probe_.begin({*target, next_sequence(), stretched(options_.ack_timeout)}, now);
    send(*target, table_.find(*target)->address, Ping{sequence_, *target}, effects);
  }
  if (neighbours_) return;  // The node dials dead members now and then.
  // Also ping one dead or left member. No answer is awaited: an answer would refute the claim.
  if (const auto gone = table_.next_gone(gone_probed_)) {
    gone_probed_ = *gone;
    const auto& member = *table_.find(*gone);
    send(*gone, member.address, Ping{next_sequence(), *gone}, effects);
    // Seldom, because a member may be gone for months.
    const auto* const helper = helper_of(member);
    if (helper != nullptr && prng_.chance(1, 4)) ask_helper(*helper, member, sequence_, 0, effects);
  }
}

// Every datagram of a member shows that it is alive, so a member is probed only after this silence.
// Of two idle nodes, one probes the other in each period. In larger groups a member is probed by
// several others, so each may wait two periods. More would be too slow: all others may have heard
// the member at the same moment, and would then all wait.
core::Duration Membership::silence_allowed() const {
  return options_.period *
         std::min<std::int64_t>(2, static_cast<std::int64_t>(table_.alive_count()));
}

std::optional<core::NodeId> Membership::next_target(core::Instant now) {
  for (auto tries = table_.alive_count(); tries > 0; --tries) {
    const auto target = order_.next(table_);
    if (!target) break;
    if (needs_probe(*table_.find(*target), now)) return target;
  }
  // A new round may have begun, and have named the same members again. A suspect is always probed.
  if (!suspicions_.empty()) return suspicions_.begin()->first;
  return std::nullopt;
}

bool Membership::needs_probe(const Member& member, core::Instant now) const {
  // The first probe measures the round trip.
  if (member.is_quiet && member.rtt && member.state == MemberState::alive)
    return !is_heard_now(member, now);
  // Its helper probes it, too. Each probe of ours puts two more messages on the line of that hub.
  const auto* const helper = helper_of(member);
  const bool is_watched = helper != nullptr && helper->state == MemberState::alive;
  const bool was_just_heard = now < member.heard_at + silence_allowed() * 3 / (is_watched ? 1 : 4);
  return !member.is_gone() && (member.state != MemberState::alive || !was_just_heard);
}

std::optional<core::NodeId> Membership::next_neighbour(core::Instant now) {
  const auto is_due = [&](core::NodeId id) {
    const auto* member = table_.find(id);
    return member != nullptr && needs_probe(*member, now);
  };
  if (std::ranges::contains(*neighbours_, doubted_) && is_due(doubted_)) return doubted_;
  doubted_ = {};
  for (auto tries = neighbours_->size(); tries > 0; --tries) {
    const auto id = (*neighbours_)[neighbours_probed_++ % neighbours_->size()];
    if (is_due(id)) return id;
  }
  return std::nullopt;
}

void Membership::ask_helpers(core::Instant now, Effects& effects) {
  const auto* target = table_.find(probe_.target());
  if (target == nullptr) return probe_.end();
  const auto helpers = pick_helpers(*target);
  probe_.ask(helpers, now);
  // The datagram was lost, and others may be, too.
  send(target->id, target->address, Ping{probe_.sequence(), target->id}, effects, true);
  for (const auto helper : helpers) {
    ask_helper(*table_.find(helper), *target, probe_.sequence(), 0, effects);
  }
}

void Membership::ask_helper(const Member& helper, const Member& target, std::uint32_t sequence,
                            std::uint8_t hops, Effects& effects) {
  send(helper.id, helper.address, PingRequest{sequence, target.id, target.address, hops}, effects,
       true);
  if (target.state != MemberState::alive) add_claim(target.claim(), effects);
}

const Member* Membership::helper_of(const Member& target) const {
  const auto* const helper = neighbours_ ? nullptr : table_.find(target.helper);
  return helper != nullptr && !helper->is_gone() ? helper : nullptr;
}

// Random members, and the one that has reached the target before: perhaps no other can.
std::vector<core::NodeId> Membership::pick_helpers(const Member& target) {
  if (neighbours_) return {};
  auto helpers = order_.pick(table_, options_.helpers, target.id);
  const auto* const proven = helper_of(target);
  if (proven == nullptr || std::ranges::contains(helpers, proven->id)) return helpers;
  if (helpers.size() == options_.helpers) helpers.pop_back();
  helpers.push_back(proven->id);
  return helpers;
}

void Membership::conclude_probe(core::Instant now, Effects& effects) {
  if (probe_.state() == Probe::State::resting) return;
  const bool was_left_alone = were_helpers_silent();
  probe_.end();
  const auto* target = table_.find(probe_.target());
  if (target == nullptr || target->is_gone() || target->heard_at >= probe_.begun_at()) return;
  relays_.expire(now);
  relays_.add(probe_.sequence(),
              {self_.id, {}, 0, probe_.begun_at() + round_trip_max(), target->id});
  // An answer over several links is often late. If the member is dead, its helper notices that.
  const auto* const helper = helper_of(*target);
  const auto round = options_.period * static_cast<std::int64_t>(group_size());
  if (helper != nullptr && helper->state == MemberState::alive &&
      target->state == MemberState::alive &&
      now < target->heard_at + 2 * round + round_trip_max()) {
    return;
  }
  // Without helpers, one lost packet on the link would be enough. So a neighbour is asked twice.
  if (neighbours_ && target->state == MemberState::alive &&
      std::exchange(doubted_, target->id) != target->id) {
    return;
  }
  doubted_ = {};
  if (was_left_alone) change_health(+1);
  accuse(*target, now, effects);
}

// When no helper gives a keepalive either, the fault is probably ours.
bool Membership::were_helpers_silent() const {
  // Neighbours are not asked, but some of them send something in every few seconds.
  const auto since = neighbours_ ? probe_.begun_at() - heard_now : probe_.asked_at();
  return std::ranges::none_of(neighbours_ ? *neighbours_ : probe_.helpers(), [&](core::NodeId id) {
    const auto* helper = table_.find(id);
    return helper != nullptr && helper->heard_at >= since;
  });
}

void Membership::accuse(const Member& member, core::Instant now, Effects& effects) {
  // A node that suspects many members at once is probably at fault itself. Members over the limit
  // are suspected in a later period.
  const auto own_max = std::max<std::size_t>(3, group_size() / 4);
  const auto own = std::ranges::count_if(
      suspicions_, [&](const auto& entry) { return entry.second.accuser() == self_.id; });
  if (member.state == MemberState::alive && static_cast<std::size_t>(own) >= own_max) {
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
  auto room = limits::membership_part_bytes_max - bytes_of(question);
  const bool is_ping = std::holds_alternative<Ping>(question);
  Part part{.question = std::move(question), .updates = {}};
  std::vector<core::NodeId> said;
  const auto say = [&](const MemberUpdate& update) {
    if (bytes_of(update) > room) return;
    room -= bytes_of(update);
    said.push_back(update.id);
    part.updates.push_back(update);
  };
  // A member that is accused learns it from every node that writes to it; otherwise it could not
  // object.
  const auto* member = table_.find(to);
  if (member != nullptr && member->state != MemberState::alive) say(member->claim());
  // A ping introduces its sender, unless the receiver has answered one that did.
  const bool is_introduced = member != nullptr && member->told_incarnation == self_.incarnation;
  if (is_ping && !is_introduced) say(self_);
  if (!neighbours_) {
    std::ranges::move(spread_.take(room, transmissions_max(), said),
                      std::back_inserter(part.updates));
  }
  effects.push_back(Send{to, address, std::move(part), by_link});
}

std::size_t Membership::transmissions_max() const {
  return transmission_multiplier * log10_ceiling(group_size() + 1);
}

void Membership::change_health(std::int64_t worse) {
  poor_health_ = std::clamp<std::int64_t>(poor_health_ + worse, 0, health_multiplier_max - 1);
}

}
