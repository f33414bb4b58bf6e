#include "app/governance/vote_job.h"

#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>

#include "app/data_dir/identity.h"
#include "app/governance/governed.h"
#include "core/hybrid_clock.h"
#include "identity/signed_text.h"
#include "policy/audit.h"
#include "replica/state/max_ttl.h"
#include "reports/votes_json.h"
#include "text/numbers.h"

namespace starling::app {
namespace {

constexpr ports::ListOptions page_of_votes{ports::Want::values, 64, 2 * 1024 * 1024};
constexpr std::int64_t attendance_counts_ms = 7LL * 86'400'000;
constexpr std::size_t objection_bytes_max = 256;
constexpr std::int64_t proposer_offset_ms_max = 300'000;
// Covers a handshake with lost packets, also on a node that serves without catching up.
constexpr std::chrono::seconds first_contact_wait{10};

std::unexpected<core::Error> order_refused(std::string why) {
  return core::fail(core::Errc::refused, std::move(why));
}

core::Result<const node::MemberStatus*> member_called(const node::Status& status,
                                                      const std::string& name) {
  const auto is_meant = [&](const node::MemberStatus& member) {
    return member.is_in_roster && !member.key.empty() &&
           (member.name == name || core::to_text(member.id) == name);
  };
  const auto count = std::ranges::count_if(status.members, is_meant);
  if (count == 0) return order_refused("there is no member " + name + "; see starling members");
  if (count > 1)
    return order_refused("several members are called " + name +
                         "; use the id shown by starling members");
  return &*std::ranges::find_if(status.members, is_meant);
}

bool is_firm_max_ttl(const std::string& key, const policy::GovernedDocument& document) {
  return is_max_ttl(key) && document.text != replica::value_of(stability::TtlMark::retiring);
}

// Why this new maximum TTL would end values that its proposer has not seen; empty: it would not.
std::string harm_of_max_ttl(const std::string& key, const node::Status& status) {
  const auto parts = core::split(key, '/');  // "life", DB, SECONDS
  const auto number = [&](std::size_t at) { return text::leading_number(parts[at]); };
  const auto database = static_cast<core::Space>(number(1));
  const auto known = status.max_ttls.find(database);
  const auto firm = known == status.max_ttls.end() ? std::nullopt : known->second.schedule.firm();
  if (status.keys[database] == 0 || (firm && firm->seconds <= number(2))) return "";
  return "a maximum TTL can only be set or shortened on an empty database, but database " +
         std::to_string(database) + " contains keys; use another database";
}

// The proposer's clock dates erasures and permits, and drops those that have ended.
core::Result<void> check_own_clock(const node::Status& status) {
  int balance = 0;
  for (const auto& member : status.members) {
    if (member.is_in_roster && member.offset_ms)
      balance += std::abs(*member.offset_ms) > proposer_offset_ms_max ? 1 : -1;
  }
  if (balance <= 0) return {};
  return order_refused(
      "this node's clock disagrees with most members; correct it, or run the command on another "
      "voter");
}

// A node that is cut off would show a person the changes against an outdated decision.
core::Result<void> check_in_touch(const node::Status& status) {
  const auto is_equal = [](const auto& member) { return !member.is_self && member.is_equal(); };
  if (std::ranges::any_of(status.members, is_equal)) return {};
  return order_refused(
      "this node is not in sync with any member, so it may have missed a decision; to wait until "
      "it is, run: starling check --within 30s");
}

// After a start, a member is listed as dead until it has been heard.
core::Result<void> check_quorum_is_lost(const policy::SignedDecision& followed,
                                        const node::Status& status) {
  if (status.uptime >= first_contact_wait && !status.is_catching_up()) return {};
  policy::Keys members;
  for (const auto& member : status.members) {
    if (member.is_in_roster) members.insert(member.key);
  }
  if (!policy::has_quorum(members, followed.voters)) return {};
  return order_refused(
      fmt::format("this node has just started, and cannot tell yet whether the voters of {} are "
                  "alive; try again in a few seconds, or when it has caught up",
                  followed.title()));
}

}

// ---- the port -----------------------------------------------------------------------------------

core::Result<core::Bytes> VoteJob::sign(core::BytesView text) const {
  return identity::sign_text(key_, text, policy::vote_use);
}

std::optional<VoteJob::Opened> VoteJob::verify(core::BytesView signed_text) const {
  const auto opened = identity::read_signed_text(signed_text, policy::vote_use);
  if (!opened) return std::nullopt;
  return Opened{opened->signer, opened->text};
}

// An unreadable record counts as missing. The driver notices a broken store.
std::optional<core::Bytes> VoteJob::value_of(const std::string& key) const {
  auto found = store_.fetch(core::encode_key(key, core::documents), ports::Want::values);
  if (!found || found->presence != ports::Presence::found || !found->record.head.is_live(now_ms()))
    return std::nullopt;
  return std::move(found->record.value);
}

VoteJob::Page VoteJob::list(const std::string& prefix, const std::string& from) const {
  auto range = core::range_of_prefix(prefix, core::documents);
  range.begin = core::encode_key(from, core::documents);
  auto listing = store_.snapshot()->list(range, page_of_votes);
  Page page;
  if (!listing || listing->records.empty()) return page;
  for (auto& one : listing->records) page.values.push_back(std::move(one.record.value));
  const auto last = core::decode_key(listing->records.back().key);
  if (last && listing->covered.end < range.end) page.rest = *last + '\0';
  return page;
}

policy::Keys VoteJob::alive() const { return reports::alive_keys(around_.status); }

std::string VoteJob::objection_to(const policy::DocumentChanges& changes) const {
  const auto veto = veto_reason(changes);
  return veto.empty() ? around_.objection(changes) : veto;
}

std::string VoteJob::veto_reason(const policy::DocumentChanges& changes) const {
  for (const auto& [key, document] : changes) {
    if (!document || !is_max_ttl(key)) continue;
    // A limit that is new binds the present values even if it retires immediately.
    if (!is_firm_max_ttl(key, *document) && voting_.followed()->documents.contains(key)) continue;
    if (auto harm = harm_of_max_ttl(key, around_.status); !harm.empty()) return harm;
  }
  return "";
}

std::uint64_t VoteJob::now_ms() const { return core::hlc_of(around_.now.wall).ms(); }

// ---- effects ------------------------------------------------------------------------------------

core::Result<policy::DocumentChanges> VoteJob::step() {
  voting_.step(*this, around_.now.instant);
  auto effects = voting_.take_effects();
  STARLING_TRY(persist(effects));
  // Members that trust no decision read the documents from their own keys.
  auto records = STARLING_TRY(as_records(std::move(effects.enacted), key_));
  for (auto& [key, value] : effects.records)
    records[key] = policy::GovernedDocument{std::move(value)};
  return records;
}

core::Result<void> VoteJob::persist(const policy::Voting::Effects& effects) {
  ports::Batch batch;
  if (effects.decision) batch.meta.emplace_back(ports::Meta::decision, *effects.decision);
  if (effects.ballot) batch.meta.emplace_back(ports::Meta::ballot, *effects.ballot);
  return batch.is_empty() ? core::Result<void>{} : write_durably(store_, batch);
}

policy::DocumentChanges VoteJob::spoilt_max_ttls() const {
  policy::DocumentChanges spoilt;
  const auto& decision = voting_.followed();
  if (!decision || !decision->counts(own_key()) || !check_in_touch(around_.status)) return spoilt;
  for (const auto& [key, document] : decision->documents) {
    if (!is_max_ttl(key)) continue;
    // A mark is never taken back: it may belong to a decision that has not arrived.
    const auto stored = value_of(key);
    if (!stored || (!document.text.empty() && stored != document.text)) spoilt[key] = document;
  }
  return spoilt;
}

// ---- orders -------------------------------------------------------------------------------------

node::AdminResult VoteJob::carry_out(const policy::VoteOrder& order) {
  using Act = policy::VoteOrder::Act;
  // A decision may have arrived since the last step.
  if (order.act == Act::propose || order.act == Act::approve)
    voting_.step(*this, around_.now.instant);
  if (order.act == Act::propose) {
    const auto result = propose(order);
    return result ? *result : node::AdminResult{false, result.error().detail};
  }
  const auto text = order.act == Act::show      ? show(order.hash)
                    : order.act == Act::plan    ? plan()
                    : order.act == Act::approve ? approve(order)
                                                : trust(order);
  return {text.has_value(), text ? *text : text.error().detail};
}

VoteJob::Text VoteJob::show(const std::string& digits) {
  const auto& followed = voting_.followed();
  if (digits.empty()) {
    auto proposals = voting_.proposals(*this);
    std::erase_if(proposals, [&](const auto& one) {
      return followed && one.second.under.contains(followed->voters) &&
             one.second.basis != followed->hash;
    });
    return reports::voters_json(followed, proposals, around_.status);
  }
  auto found = STARLING_TRY(voting_.find(*this, digits));
  std::map<core::Bytes, std::string> objections;
  for (const auto& list : found.lists()) {
    for (const auto& [key, weight] : list) {
      const auto text = read(policy::key_of_objection(key));
      if (text.starts_with(found.hash))
        objections[key] = text.substr(found.hash.size(), objection_bytes_max);
    }
  }
  return reports::proposal_json(found, followed, objections, around_.status);
}

core::Result<policy::Attendance> VoteJob::last_week() const {
  const auto hours = STARLING_TRY(policy::read_audit(
      *store_.snapshot(), policy::AuditKind::attendance,
      {std::max<std::int64_t>(
          around_.now.wall.ms - around_.status.clock_lead_ms - attendance_counts_ms, 0)}));
  auto attendance = around_.attendance;
  attendance.note(around_.status);
  for (const auto& hour : hours) attendance.add_encoded(hour.text);
  return attendance;
}

VoteJob::Text VoteJob::plan() const {
  const auto attendance = STARLING_TRY(last_week());
  return reports::voter_plan_json(policy::plan_voters(around_.status, attendance));
}

core::Result<policy::VoterList> VoteJob::voters_for(const policy::VoteOrder& order) const {
  const auto attendance = STARLING_TRY(last_week());
  std::vector<policy::Candidate> voters;
  for (const auto& [name, weight] : order.voters) {
    const auto member = STARLING_TRY(member_called(around_.status, name));
    voters.push_back({member, attendance.of(member->id)});
  }
  policy::assign_weights(voters);
  for (std::size_t at = 0; at < voters.size(); ++at)
    voters[at].weight = order.voters[at].second.value_or(voters[at].weight);
  if (voters.empty()) voters = policy::plan_voters(around_.status, attendance);
  policy::VoterList list;
  for (const auto& [member, minutes, weight] : voters) {
    if (!list.emplace(member->key, weight).second)
      return order_refused(member->name + " is listed twice");
  }
  return list;
}

core::Result<policy::Decision> VoteJob::draft_for(const policy::VoteOrder& order) const {
  const auto& status = around_.status;
  policy::Decision draft;
  if (voting_.followed()) {
    draft = *voting_.followed();
  } else {
    if (!order.documents.empty())
      return order_refused("this node does not trust any decision; see starling policy voters");
    draft.documents = STARLING_TRY(read_governed(store_, now_ms()));
  }
  const bool is_about_else = order.guarded || !order.permit.empty() || !order.documents.empty();
  if (draft.voters.empty() || !order.voters.empty() || !is_about_else) {
    draft.voters = STARLING_TRY(voters_for(order));
  }
  for (const auto& [key, document] : order.documents) {
    draft.documents.erase(key);
    if (document)
      draft.documents[key] = {document->text, {status.hlc, status.id}, document->expiry_ms};
  }
  std::erase_if(draft.documents, [this](const auto& one) {
    return one.second.expiry_ms != 0 && one.second.expiry_ms <= now_ms();
  });
  std::erase_if(draft.permits, [this](const auto& one) { return one.until_ms <= now_ms(); });
  if (order.guarded) draft.guarded = *order.guarded;
  if (order.permit.empty()) return draft;
  if (draft.allows(order.permit, {}, now_ms()))
    return order_refused(order.permit +
                         " is not guarded and needs no permit; see starling policy voters");
  const auto holder = STARLING_TRY(
      member_called(status, order.permit_on.empty() ? core::to_text(status.id) : order.permit_on));
  draft.permits.push_back({order.permit, holder->id, now_ms() + policy::permit_ms});
  return draft;
}

core::Result<node::AdminResult> VoteJob::propose(const policy::VoteOrder& order) {
  STARLING_TRY(check_own_clock(around_.status));
  auto draft = STARLING_TRY(draft_for(order));
  const auto replaced = voting_.pending() == nullptr ? "" : voting_.pending()->title();
  const auto proposal = STARLING_TRY(voting_.propose(*this, std::move(draft), order.is_forced));
  const auto& followed = voting_.followed();
  auto text = reports::progress_text(proposal, followed, around_.status, replaced);
  if (reports::proposal_state(proposal, followed) != api::ProposalState::proposed)
    return node::AdminResult{true, std::move(text)};
  return node::AdminResult{true, std::move(text), node::AdminResult::Code::proposed,
                           proposal.hash.substr(0, policy::safe_hash_digits)};
}

VoteJob::Text VoteJob::approve(const policy::VoteOrder& order) {
  STARLING_TRY(check_in_touch(around_.status));
  const auto& followed = voting_.followed();
  const auto found = voting_.find(*this, order.hash);
  if (found && followed && !found->is_first() && found->basis == followed->hash) {
    auto veto = veto_reason(policy::changes_between(followed->documents, found->documents));
    if (!veto.empty()) return order_refused(std::move(veto));
  }
  const auto proposal = STARLING_TRY(voting_.approve(*this, order.hash, order.is_forced));
  return reports::progress_text(proposal, followed, around_.status);
}

core::Result<void> VoteJob::check_trust(const policy::SignedDecision& next, bool is_forced) const {
  const auto& followed = voting_.followed();
  // A limit that has been lifted would come back, and values would expire. Any member can forge the
  // record that says so, but not a decision.
  for (const auto& [key, document] : next.documents) {
    if (!is_firm_max_ttl(key, document)) continue;
    if (followed && followed->documents.contains(key)) {
      if (is_firm_max_ttl(key, followed->documents.at(key))) continue;
      return order_refused(
          next.title() +
          " contains a maximum TTL that has since been raised or lifted, so values would expire; "
          "trust a newer decision, or run starling policy voters propose --start-over");
    }
    if (!is_forced && read(key) == replica::value_of(stability::TtlMark::retiring)) {
      return order_refused(
          "that decision contains a maximum TTL that has since been raised or lifted; run starling "
          "policy voters propose again, or pass --force to restore the limit");
    }
  }
  if (is_forced || !followed || next.hash == followed->hash ||
      policy::has_persons(next.signers(), followed->voters))
    return {};
  if (!policy::has_quorum(alive(), followed->voters))
    return check_quorum_is_lost(*followed, around_.status);
  return order_refused(
      fmt::format("the voters of {} are alive and have not approved {}. Check with them first, "
                  "because any member can create such a decision; to trust it anyway, pass --force",
                  followed->title(), next.title()));
}

VoteJob::Text VoteJob::trust(const policy::VoteOrder& order) {
  if (order.hash.empty()) {
    voting_.trust_none();
    return "this node does not trust any decision and accepts policy changes from any member";
  }
  auto trusting = voting_;
  STARLING_TRY(trusting.trust(*this, order.hash, order.is_forced));
  STARLING_TRY(check_trust(*trusting.followed(), order.is_forced));
  voting_ = std::move(trusting);
  return "this node follows " + voting_.followed()->title();
}

}
