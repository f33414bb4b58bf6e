#include "app/governance/fleet_policy.h"

#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "app/data_dir/identity.h"
#include "app/governance/governed.h"
#include "app/runtime/submit_job.h"
#include "config/specification.h"
#include "core/hex.h"
#include "core/hybrid_clock.h"
#include "core/key.h"
#include "core/little_endian.h"
#include "core/range.h"
#include "history/limits.h"
#include "identity/signed_text.h"
#include "reports/combine.h"
#include "reports/findings.h"
#include "reports/precedent_json.h"
#include "reports/rules_json.h"

namespace starling::app {
namespace {

using namespace std::chrono_literals;

constexpr core::Duration trial_timeout = 6s;
constexpr std::int64_t trial_ms = 60'000;
// A member that is away for longer than a day has no state any more.
constexpr std::int64_t state_ms = 24 * 60 * 60 * 1000;
constexpr core::Duration state_renewed_after = 12h;
constexpr std::int64_t verdict_ms = 180LL * 24 * 60 * 60 * 1000;
constexpr std::int64_t ended_ms = 365LL * 24 * 60 * 60 * 1000;  // Of precedents.
constexpr core::Duration state_pause = 10s;
// Any member can overwrite or delete a state. A fight over it must not fill disks and links.
constexpr core::Duration state_mended_after = 30s;

std::uint64_t expiry(core::WallTime now, std::int64_t lasts_ms) {
  return core::hlc_of(now).ms() + static_cast<std::uint64_t>(lasts_ms);
}

core::NodeId node_of(std::string_view hex) { return {core::from_hex(hex).value_or(0)}; }

// None if it cannot be read: perhaps a newer version of the program has written it.
std::optional<policy::Document> document_of(const std::string& text, core::Stamp written) {
  auto parsed = config::parse_specification(text, "document");
  if (!parsed) return std::nullopt;
  return policy::Document{*std::move(parsed), text, written};
}

void add_governed(policy::Documents& documents, core::BytesView key,
                  const policy::GovernedDocument& governed) {
  const auto& [text, written, expiry_ms] = governed;
  const auto parts = core::split(key, '/');
  if (parts.size() == 3 && parts[0] == "spec") {
    const auto document = document_of(text, written);
    if (!document || (document->specification.needs_vote && !documents.is_governed)) return;
    documents.specifications[document->specification.id].insert_or_assign(
        document->specification.version, *document);
  } else if (parts.size() == 2 && parts[0] == "precedent") {
    if (auto precedent = reports::parse_precedent(text)) {
      precedent->written = written;
      documents.precedents.emplace(parts[1], *std::move(precedent));
    }
  } else if (parts.size() == 2 && parts[0] == "erase") {
    documents.erasures.push_back({{text, written.hlc}, expiry_ms});
  }
}

// Begins the first line of Meta::followed. A member's report follows, which ignores that line.
constexpr core::BytesView drop_note = "erased ";

DroppedPast noted_drop_in(core::BytesView stored) {
  const auto words = core::split(stored.substr(0, stored.find('\n')), ' ');
  if (!stored.starts_with(drop_note) || words.size() != 3) return {};
  return {{core::from_hex(words[1]).value_or(0)}, core::from_hex(words[2]).value_or(0)};
}

// The last line of a member's report. A member with other voters gets none of our decisions.
core::Bytes voters_line(const policy::VoterList& voters) {
  return "voters " + core::to_hex(identity::sha256(policy::encode(voters)).substr(0, 8)) + "\n";
}

// `our_voters`: the line of each list of the followed decision.
void add(policy::Documents& documents, core::BytesView key, const core::Record& record,
         const std::vector<core::Bytes>& our_voters) {
  const auto parts = core::split(key, '/');  // Such as "answer", ID, NODE.
  if (parts.size() == 2 && key == policy::key_of_state(node_of(parts[1]))) {
    if (auto state = policy::decode_member_report(record.value)) {
      const auto is_named = [&](const core::Bytes& line) { return record.value.ends_with(line); };
      if (documents.is_governed) state->trusts_decision = std::ranges::any_of(our_voters, is_named);
      documents.members.insert_or_assign(node_of(parts[1]), *std::move(state));
    }
  } else if (parts.size() == 2 && key == policy::key_of_pops(node_of(parts[1]))) {
    documents.pops.emplace(node_of(parts[1]), policy::decode_pop_permissions(record.value));
  } else if (parts.size() == 2 && parts[0] == "trial") {
    const auto opened = identity::read_signed_text(record.value, specification_use);
    if (!opened) return;
    if (auto document = document_of(opened->text, record.head.stamp))
      documents.trials.emplace(parts[1], *std::move(document));
  } else if (parts.size() == 3 && parts[0] == "answer") {
    auto& answers = documents.answers[std::string{parts[1]}];
    answers.emplace(node_of(parts[2]), policy::decode_answer(record.value));
  } else if (parts.size() == 2 && parts[0] == "verdict") {
    if (auto verdict = reports::parse_verdict(record.value)) {
      documents.verdicts.push_back(*std::move(verdict));
    }
  } else if (parts.size() == 2 && parts[0] == "point") {
    auto point = policy::decode_point(record.value);
    if (point && point->name == parts[1]) documents.points.push_back(*std::move(point));
  }
}

// Passes a failure on, and answers a success with `text`.
FleetPolicy::Answered on_success(std::string text, FleetPolicy::Answered answered) {
  return [text = std::move(text), answered = std::move(answered)](node::AdminResult said) {
    answered(said.is_done ? node::AdminResult{true, text} : std::move(said));
  };
}

// Members that add the same precedent before they hear of each other choose the same id.
std::string free_id_for(policy::Precedent precedent, const policy::Precedents& known) {
  precedent.after.clear();
  for (auto hash = identity::sha256(reports::precedent_text(precedent));;
       hash = identity::sha256(hash)) {
    auto id = core::to_hex(core::from_little_endian(hash)).substr(8);
    if (!known.contains(id)) return id;
  }
}

// Errors are left to the driver, which notices a broken store.
policy::Documents read_documents(const ports::Store& store, const policy::Decision* decision,
                                 core::NodeId self, std::uint64_t now_ms) {
  policy::Documents documents;
  documents.is_governed = decision != nullptr;
  const auto governed = decision != nullptr
                            ? decision->documents
                            : read_governed(store, now_ms).value_or(policy::GovernedDocuments{});
  for (const auto& [key, document] : governed) {
    if (document.expiry_ms == 0 || now_ms < document.expiry_ms)
      add_governed(documents, key, document);
  }
  std::vector<core::Bytes> our_voters;
  if (decision != nullptr) {
    for (const auto& list : decision->lists()) our_voters.push_back(voters_line(list));
  }
  for (const auto* kind : {"state/", "trial/", "answer/", "verdict/", "point/", "pops/"}) {
    const auto records = read_kind(store, kind, now_ms);
    if (!records) continue;
    for (const auto& [key, record] : *records) add(documents, key, record, our_voters);
  }
  // Neither junk nor a clock that jumps ahead must make this node take its state for deleted.
  if (const auto own = read_kind(store, policy::key_of_state(self).c_str(), 0)) {
    for (const auto& [key, record] : *own) add(documents, key, record, our_voters);
  }
  return documents;
}

// Why the node would not follow one of the new specifications; empty: it would follow all.
std::string objection_of(const policy::Enforcer& enforcer, const policy::Facts& facts,
                         const policy::DocumentChanges& changes) {
  for (const auto& [key, change] : changes) {
    if (!change || !key.starts_with("spec/")) continue;
    const auto document = document_of(change->text, {});
    if (!document) return "it cannot read " + key;
    const auto trial = policy::judge(document->specification, facts);
    if (enforcer.would_follow(document->specification, trial, facts)) continue;
    const auto failing = policy::answer_of(trial, false).failing;
    return failing.empty() ? "it cannot run the checks in " + key : failing.front();
  }
  return "";
}

// A write in this time leaves a gap in the history of the members without a link, over the whole
// absence of this node. Witnesses would skip an hour that lies in it.
bool is_still_linking(const node::Status& status) {
  const auto linked = std::ranges::count_if(
      status.members, [](const node::MemberStatus& one) { return one.is_self || one.is_linked; });
  return status.uptime < policy::cycle && std::cmp_less(linked, status.roster_members);
}

}

FleetPolicy::FleetPolicy(net::WorkerPool& workers, ports::Store& store, AuditLog& audit,
                         std::string program, Callbacks callbacks)
    : workers_{workers},
      store_{store},
      program_{std::move(program)},
      callbacks_{std::move(callbacks)},
      votes_{workers, store, audit, callbacks_.key, callbacks_of_votes()} {}

core::Result<void> FleetPolicy::begin(core::Now now, core::NodeId self, core::BytesView welcomed) {
  self_ = self;
  STARLING_TRY(votes_.begin(welcomed));
  const auto stored = STARLING_TRY(store_.read_meta(ports::Meta::followed));
  documents_ = read_documents(store_, votes_.followed().get(), self,
                              static_cast<std::uint64_t>(now.wall.ms));
  followed_ = policy::decode_member_report(stored.value_or("")).value_or(policy::MemberReport{});
  dropped_for_ = noted_drop_ = noted_drop_in(stored.value_or(""));
  corrector_.set_documents(documents_, followed_);
  follow_max_ttls();
  follow_history_rules();
  follow_precedents(now);
  return {};
}

void FleetPolicy::on_time(const reports::Measurements& measured, core::Now now) {
  const auto& status = measured.node;
  now_ = now;
  self_ = status.id;
  if (!status.is_running()) return;
  if (!is_reading_ && (status.document_changes != changes_read_ || !after_reading_.empty())) {
    read();
    if (is_reading_) changes_read_ = status.document_changes;
  }
  if (next_end_ms_ && static_cast<std::uint64_t>(now.wall.ms) >= *next_end_ms_) {
    follow_precedents(now);
  }
  watch_history_rules(status.history);
  drop_erased_files();
  auto facts = facts_of(measured, now);
  if (corrector_.on_time(facts, now.instant)) {
    store_followed();
    const bool has_claimed_trust =
        documents_.members.contains(self_) && documents_.members.at(self_).trusts_decision;
    if ((!documents_.specifications.empty() || documents_.is_governed || has_claimed_trust) &&
        !is_still_linking(status))
      publish(now);
  }
  damage_last_hour_ = facts.damage_last_hour;
  votes_.on_time(status, now);
  answer_trials(facts, now);
  end_trials(status, now);
}

std::optional<double> FleetPolicy::score(core::Duration uptime) const {
  std::optional<std::uint64_t> worst;
  for (const auto& [id, standing] : enforcer().standings()) {
    const auto& score = standing.compliance.proven;
    if (!score && uptime < 2 * policy::cycle) return std::nullopt;
    worst = std::min(worst.value_or(1000), score.value_or(0));
  }
  return worst ? std::optional{static_cast<double>(*worst) / 1000} : std::nullopt;
}

void FleetPolicy::read() {
  is_reading_ = submit_job(
      workers_,
      [this, self = self_, decision = votes_.followed(), now = callbacks_.now().wall] {
        return read_documents(store_, decision.get(), self, core::hlc_of(now).ms());
      },
      [this, waiting = after_reading_](policy::Documents documents) {
        is_reading_ = false;
        documents_ = std::move(documents);
        corrector_.set_documents(documents_, {});
        follow_precedents(now_, changes_read_.value_or(0));
        follow_history_rules();
        for (const auto& go_on : waiting) go_on();
      });
  if (is_reading_) after_reading_.clear();
}

policy::Facts FleetPolicy::facts_of(const reports::Measurements& measured, core::Now now) const {
  // Violations are reported by the host's date.
  auto facts = measured.facts({now.wall.ms - measured.node.clock_lead_ms});
  for (const auto& member : measured.node.members) {
    const auto state = documents_.members.find(member.id);
    if (member.is_self || state == documents_.members.end()) continue;
    ++facts.members_of_known_version;
    if (state->second.program != program_) ++facts.members_of_other_version;
  }
  return facts;
}

void FleetPolicy::write(policy::DocumentChanges records, Answered done) {
  node::LocalCall call;
  call.reply_to.answer = [done = std::move(done)](const node::LocalReply& reply) {
    const bool is_done = std::holds_alternative<node::Answer>(reply);
    done(is_done ? node::AdminResult{true, ""}
                 : node::AdminResult{
                       false, "this node is currently refusing writes; see starling status"});
  };
  call.is_write = true;
  call.needs_space = false;
  call.ack = node::Ack::durable;
  for (const auto& [key, record] : records) {
    call.keys.push_back(core::encode_key(key, core::documents));
    call.needs_space |= record.has_value();
  }
  call.body = [changes = std::move(records)](node::RecordAccess& access) {
    for (const auto& [key, record] : changes) {
      const auto encoded = core::encode_key(key, core::documents);
      if (record) {
        access.put(encoded, record->text, record->expiry_ms);
      } else {
        access.erase(encoded);
      }
    }
    return core::Bytes{};
  };
  callbacks_.submit(std::move(call));
}

void FleetPolicy::put(std::string key, core::Bytes value, std::uint64_t expiry_ms, Answered done) {
  write({{std::move(key), policy::GovernedDocument{std::move(value), {}, expiry_ms}}},
        std::move(done));
}

void FleetPolicy::store_followed() {
  policy::MemberReport present;
  for (const auto& [id, standing] : enforcer().standings())
    present.followed.push_back(
        {.id = id, .version = standing.specification.version, .failing = {}});
  if ((present == followed_ && dropped_for_ == noted_drop_) || is_storing_ ||
      !callbacks_.may_store())
    return;
  is_storing_ = submit_job(
      workers_,
      [this, present, drop = dropped_for_] {
        const auto text = fmt::format("{}{} {}\n{}", drop_note, core::to_hex(drop.at.value),
                                      core::to_hex(drop.ends_ms), policy::encode(present));
        return write_meta(store_, {{ports::Meta::followed, text}});
      },
      [this, present, drop = dropped_for_](const core::Result<void>& written) {
        if (!written) return callbacks_.give_up(written.error());
        is_storing_ = false;
        followed_ = present;
        if (std::exchange(noted_drop_, drop) == drop) return;
        callbacks_.notice({core::Severity::info, "history",
                           "erased the history and the conflict journal at an operator's request"});
      });
}

void FleetPolicy::publish(core::Now now) {
  auto report = policy::state_of(enforcer(), program_);
  report.trusts_decision = documents_.is_governed;
  auto state = policy::encode(report);
  if (votes_.followed()) state += voters_line(votes_.followed()->voters);
  const auto passed = now.instant - published_at_;
  const auto stored = documents_.members.find(self_);
  const bool is_spoilt = stored == documents_.members.end() || stored->second != report;
  const bool is_due = passed >= (state != published_ ? state_pause
                                 : is_spoilt         ? state_mended_after
                                                     : state_renewed_after);
  if (!published_.empty() && !is_due) return;
  published_ = state;
  published_at_ = now.instant;
  put(policy::key_of_state(self_), std::move(state), expiry(now.wall, state_ms),
      [this](const node::AdminResult& said) {
        if (!said.is_done) published_.clear();
      });
}

void FleetPolicy::publish_pops(const policy::PopPermissions& permissions,
                               const node::Status& status, core::Now now) {
  if (!status.is_serving() || status.roster_members < 2 || is_still_linking(status)) return;
  const auto stored = documents_.pops.find(self_);
  if (stored == documents_.pops.end() ? permissions.prefixes.empty()
                                      : stored->second == permissions)
    return;
  if (published_pops_ == permissions && now.instant - pops_published_at_ < state_mended_after)
    return;
  published_pops_ = permissions;
  pops_published_at_ = now.instant;
  std::optional<policy::GovernedDocument> document;
  if (!permissions.prefixes.empty())
    document = policy::GovernedDocument{policy::encode(permissions)};
  write({{policy::key_of_pops(self_), document}}, [](const node::AdminResult&) {});
}

// ---- votes --------------------------------------------------------------------------------------

Votes::Callbacks FleetPolicy::callbacks_of_votes() {
  return {.cluster = callbacks_.cluster,
          .may_store = callbacks_.may_store,
          .circumstances = [this] { return circumstances(); },
          .write = std::bind_front(&FleetPolicy::write, this),
          .on_followed =
              [this] {
                follow_max_ttls();
                changes_read_.reset();
                if (!is_reading_) read();
              },
          .notice = callbacks_.notice,
          .give_up = callbacks_.give_up};
}

VoteJob::Circumstances FleetPolicy::circumstances() const {
  // The facts refer to this, so the function that has them shares it.
  const auto measured = std::make_shared<const reports::Measurements>(callbacks_.measure());
  const auto now = callbacks_.now();
  auto facts = facts_of(*measured, now);
  facts.damage_last_hour = damage_last_hour_;
  return {
      .now = now,
      .status = measured->node,
      .objection = [measured, facts, judge = enforcer()](const policy::DocumentChanges& changes) {
        return objection_of(judge, facts, changes);
      }};
}

void FleetPolicy::follow_max_ttls() {
  node::ApprovedTtls approved;
  if (const auto& decision = votes_.followed()) {
    approved.documents.emplace();
    for (const auto& [key, document] : decision->documents) {
      if (is_max_ttl(key))
        approved.documents->emplace(core::encode_key(key, core::documents), document.text);
    }
  }
  callbacks_.submit(std::move(approved));
}

void FleetPolicy::vote(policy::VoteOrder order, Answered answered) {
  using Act = policy::VoteOrder::Act;
  if (order.act == Act::trust) answered = after_reading(std::move(answered));
  if (order.act != Act::trust || !order.hash.empty())
    return votes_.carry_out(std::move(order), std::move(answered));
  remove_unapproved(false, [this, order, answered](const node::AdminResult& said) {
    said.is_done ? votes_.carry_out(order, answered) : answered(said);
  });
}

void FleetPolicy::remove_unapproved(bool is_last, Answered done) {
  if (!votes_.followed()) return done({true, ""});
  const bool is_taken = submit_job(
      workers_,
      [this, is_last, decision = votes_.followed(), now = callbacks_.now().wall] {
        return unapproved_records(store_, *decision, is_last, core::hlc_of(now).ms());
      },
      [this, is_last, done](const core::Result<policy::DocumentChanges>& removals) {
        if (!removals) return done({false, removals.error().detail});
        if (removals->empty()) return done({true, ""});
        write(*removals, [this, is_last, done](const node::AdminResult& said) {
          said.is_done ? remove_unapproved(is_last, done) : done(said);
        });
      });
  if (!is_taken) done({false, "this node is busy, try again"});
}

// ---- orders of an operator ----------------------------------------------------------------------

FleetPolicy::Answered FleetPolicy::after_reading(Answered answered) {
  return [this, tell = std::move(answered)](node::AdminResult said) {
    if (!said.is_done) return tell(std::move(said));
    after_reading_.emplace_back(std::bind_front(tell, std::move(said)));
    if (!is_reading_) read();
  };
}

void FleetPolicy::change(policy::DocumentChanges changes, std::string text, Answered answered) {
  if (votes_.followed()) {
    return votes_.carry_out(
        {.act = policy::VoteOrder::Act::propose, .documents = std::move(changes)},
        std::move(answered));
  }
  // Signing takes a millisecond, rarely: an operator has asked for it.
  auto records = as_records(std::move(changes), callbacks_.key);
  if (!records) return answered({false, records.error().detail});
  write(*std::move(records), on_success(std::move(text), std::move(answered)));
}

std::string FleetPolicy::fresh_id(core::Now now) {
  return core::to_hex(now.wall.ms) + core::to_text(self_) + std::to_string(++ids_made_);
}

void FleetPolicy::carry_out(policy::Action action, const std::string& text, core::Now now,
                            Answered answered) {
  using policy::Action;
  answered = after_reading(std::move(answered));

  if (action == Action::remove) return erase(text, std::move(answered));
  if (action == Action::revoke) return revoke(text, now, std::move(answered));
  if (action == Action::add_point) return add_point(text, std::move(answered));
  if (action == Action::remove_point) return remove_point(text, std::move(answered));
  if (action == Action::erase_past) return erase_past(text, now, std::move(answered));
  if (action == Action::decide) {
    return put(policy::key_of_verdict(fresh_id(now)), text, expiry(now.wall, verdict_ms),
               std::move(answered));
  }
  if (action == Action::approve) return approve(text, now, std::move(answered));
  specify(action, text, now, std::move(answered));
}

void FleetPolicy::approve(const std::string& text, core::Now now, Answered answered) {
  auto precedent = reports::parse_precedent(text);
  if (!precedent) return answered({false, "invalid conflict rule"});
  policy::inherit_preferences(documents_.precedents, *precedent, core::hlc_of(now.wall).ms());
  // A tool that sets up hosts again and again adds nothing.
  const auto same =
      policy::same_in_force(documents_.precedents, *precedent, core::hlc_of(now.wall).ms());
  if (same) return answered({true, *same});
  policy::DocumentChanges changes;
  if (documents_.precedents.size() >= policy::precedents_max) {
    // Make room: precedents that have ended are kept for people only.
    const auto ended = policy::first_ended(documents_.precedents, core::hlc_of(now.wall).ms());
    if (!ended) {
      return answered({false, "the limit of " + std::to_string(policy::precedents_max) +
                                  " active conflict rules has been reached; revoke one with "
                                  "starling conflicts rules revoke ID"});
    }
    changes[policy::key_of_precedent(*ended)] = std::nullopt;
  }
  const auto id = free_id_for(*precedent, documents_.precedents);
  changes[policy::key_of_precedent(id)] =
      policy::GovernedDocument{reports::precedent_text(*precedent)};
  change(std::move(changes), id, std::move(answered));
}

// It stays on the list for a year, with the day on which it ended.
void FleetPolicy::revoke(const std::string& id, core::Now now, Answered answered) {
  const auto known = documents_.precedents.find(id);
  if (known == documents_.precedents.end() || known->second.revoked_ms != 0) {
    return answered(
        {false, "there is no active conflict rule " + id + "; see starling conflicts rules list"});
  }
  auto precedent = known->second;
  precedent.revoked_ms = static_cast<std::uint64_t>(now.wall.ms);
  const policy::GovernedDocument ended{
      reports::precedent_text(precedent), {}, expiry(now.wall, ended_ms)};
  change({{policy::key_of_precedent(id), ended}}, "conflict rule " + id + " was revoked",
         std::move(answered));
}

void FleetPolicy::follow_precedents(core::Now now, std::uint64_t document_changes) {
  const auto now_ms = core::hlc_of(now.wall).ms();
  next_end_ms_ = policy::next_end(documents_.precedents, now_ms);
  auto rules = policy::rules_of(documents_.precedents, reports::combine, now_ms);
  callbacks_.submit(node::Combine{std::make_shared<const core::ConflictRules>(std::move(rules)),
                                  document_changes});
}

void FleetPolicy::specify(policy::Action action, const std::string& text, core::Now now,
                          Answered answered) {
  using policy::Action;
  auto parsed = config::parse_specification(text, "document");
  if (!parsed) return answered({false, parsed.error().detail});
  const auto known = documents_.specifications.find(parsed->id);
  if (known != documents_.specifications.end() && action == Action::apply) {
    const auto newest = known->second.rbegin()->first;
    if (known->second.rbegin()->second.specification == *parsed) {
      return answered({true, fmt::format("{} version {} is already applied; nothing changed",
                                         parsed->id, std::to_string(newest))});
    }
    if (parsed->version <= newest) {
      const auto remedy = newest < policy::version_max
                              ? "set version = " + std::to_string(newest + 1)
                              : "run starling policy spec remove " + parsed->id +
                                    ", then apply it with version = 1";
      return answered(
          {false, parsed->id + " is already at version " + std::to_string(newest) + "; " + remedy});
    }
  }
  if (action == Action::apply) {
    const auto named = parsed->id + " version " + std::to_string(parsed->version);
    if (parsed->needs_vote && !votes_.followed()) {
      return answered({false, named + " requires a vote, but this node does not trust any decision "
                                      "yet; start with starling policy voters plan"});
    }
    return change(
        {{policy::key_of_document(parsed->id, parsed->version), policy::GovernedDocument{text}}},
        named + " is being replicated to all members", std::move(answered));
  }
  auto document = identity::sign_text(callbacks_.key, text, specification_use);
  if (!document) return answered({false, document.error().detail});
  // Each trial has an id of its own: the answers to an earlier trial of this text are out of date.
  const auto id = fresh_id(now);
  const auto await_answers = [this, id, answered](node::AdminResult said) {
    if (!said.is_done) return answered(std::move(said));
    trials_.push_back({id, callbacks_.now().instant + trial_timeout, answered});
  };
  put(policy::key_of_trial(id), *std::move(document), expiry(now.wall, trial_ms),
      after_reading(await_answers));
}

void FleetPolicy::erase(const std::string& id, Answered answered) {
  const auto known = documents_.specifications.find(id);
  if (known == documents_.specifications.end()) {
    return answered({false, "there is no specification " + id + "; see starling policy spec list"});
  }
  policy::DocumentChanges changes;
  for (const auto& [version, document] : known->second)
    changes[policy::key_of_document(id, version)] = std::nullopt;
  change(std::move(changes), id + " was removed; members will no longer follow it",
         std::move(answered));
}

// ---- restore points and erasures ---------------------------------------------------------------

void FleetPolicy::add_point(const std::string& text, Answered answered) {
  const auto point = policy::decode_point(text);
  if (!point) return answered({false, "invalid restore point"});
  const auto& name = point->name;
  if (std::ranges::contains(documents_.points, name, &policy::RestorePoint::name)) {
    return answered({false, fmt::format("the restore point {} already exists; choose another name, "
                                        "or run starling history points remove {}",
                                        name, name)});
  }
  if (documents_.points.size() >= policy::points_max) {
    return answered(
        {false, "the limit of " + std::to_string(policy::points_max) +
                    " restore points has been reached; run starling history points remove NAME"});
  }
  put(policy::key_of_point(name), text, point->ends_ms,
      on_success("the restore point " + name + " was added", std::move(answered)));
}

void FleetPolicy::remove_point(const std::string& name, Answered answered) {
  if (!std::ranges::contains(documents_.points, name, &policy::RestorePoint::name)) {
    return answered({false, "there is no restore point " + name + "; see starling history points"});
  }
  write({{policy::key_of_point(name), std::nullopt}},
        on_success("the restore point " + name + " was removed", std::move(answered)));
}

// A second erasure of one prefix replaces the first.
void FleetPolicy::erase_past(const core::Bytes& prefix, core::Now now, Answered answered) {
  const auto& erasures = documents_.erasures;
  if (!prefix.empty() && erasures.size() >= policy::erasures_max &&
      !std::ranges::contains(erasures, prefix, &policy::Erasure::prefix)) {
    return answered({false, std::to_string(policy::erasures_max) +
                                " prefixes were erased in the last 30 days, which is the limit; "
                                "wait, or run starling history erase --everything"});
  }
  const auto id = core::to_hex(core::from_little_endian(identity::sha256(prefix).substr(0, 8)));
  const auto ends_ms = expiry(now.wall, history::limits::age_seconds_max * 1000);
  change({{policy::key_of_erasure(id), policy::GovernedDocument{prefix, {}, ends_ms}}}, id,
         std::move(answered));
}

void FleetPolicy::follow_history_rules() {
  node::HistoryRules rules{{}, {documents_.erasures.begin(), documents_.erasures.end()}};
  for (const auto& point : documents_.points) rules.points.push_back(point.cut);
  callbacks_.submit(std::move(rules));
}

void FleetPolicy::watch_history_rules(const node::HistoryStatus& status) {
  const auto has_ended = [this](const auto& one) {
    return one.ends_ms <= core::hlc_of(now_.wall).ms();
  };
  if (std::erase_if(documents_.points, has_ended) + std::erase_if(documents_.erasures, has_ended) >
      0)
    follow_history_rules();
  const auto known = std::exchange(lost_points_, reports::lost_points(status));
  for (const auto& point : documents_.points) {
    if (!std::ranges::contains(lost_points_, point.cut) || std::ranges::contains(known, point.cut))
      continue;
    callbacks_.notice(
        {core::Severity::alarm, "history",
         "this node's history no longer reaches back to the restore point " + point.name});
  }
}

// The note that it is done outlives a restart, so the files are dropped only once.
void FleetPolicy::drop_erased_files() {
  const auto all = std::ranges::find(documents_.erasures, "", &policy::Erasure::prefix);
  if (is_dropping_ || all == documents_.erasures.end()) return;
  if (dropped_for_.at >= all->at || dropped_for_.ends_ms == all->ends_ms) return;
  is_dropping_ = submit_job(
      workers_, std::bind_front(callbacks_.drop_past, all->at),
      [this, drop = DroppedPast{all->at, all->ends_ms}](const core::Result<void>& dropped) {
        if (!dropped) {
          return callbacks_.notice(
              {core::Severity::alarm, "history",
               "cannot delete the erased history files until the next restart: " +
                   dropped.error().detail});
        }
        is_dropping_ = false;
        dropped_for_ = drop;
        store_followed();
      });
}

// ---- trials -------------------------------------------------------------------------------------

void FleetPolicy::answer_trials(const policy::Facts& facts, core::Now now) {
  for (const auto& [id, document] : documents_.trials) {
    auto& answers = documents_.answers[id];
    if (answers.contains(self_)) continue;
    const auto& specification = document.specification;
    const auto trial = policy::judge(specification, facts);
    const auto answer =
        policy::answer_of(trial, enforcer().would_follow(specification, trial, facts));
    answers.emplace(self_, answer);
    put(policy::key_of_answer(id, self_), policy::encode(answer), expiry(now.wall, trial_ms),
        [](const node::AdminResult&) {});
  }
}

// A trial ends when each member that is alive has answered.
void FleetPolicy::end_trials(const node::Status& status, core::Now now) {
  std::erase_if(trials_, [&](Trial& trial) {
    const auto found = documents_.answers.find(trial.id);
    const auto has_answered = [&](const node::MemberStatus& member) {
      return member.state != membership::MemberState::alive || !member.is_in_roster ||
             (found != documents_.answers.end() && found->second.contains(member.id));
    };
    if (now.instant < trial.until && !std::ranges::all_of(status.members, has_answered)) {
      return false;
    }
    const auto document = documents_.trials.find(trial.id);
    if (document == documents_.trials.end()) {
      trial.answered({false, "the specification test expired or was deleted; try again"});
    } else {
      trial.answered(
          {true, reports::trial_json(document->second, documents_.answers[trial.id], status)});
    }
    return true;
  });
}

}
