#include "app/fleet_policy.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "config/specification.h"
#include "core/hybrid_clock.h"
#include "core/key.h"
#include "core/little_endian.h"
#include "core/range.h"
#include "history/limits.h"
#include "identity/signed_text.h"
#include "views/combine.h"
#include "views/findings.h"
#include "views/precedent_json.h"
#include "views/rules_json.h"

namespace starling::app {
namespace {

using namespace std::chrono_literals;

constexpr auto document_use = "starling/spec/v1";
constexpr auto precedent_use = "starling/precedent/v1";
constexpr std::size_t documents_max = 4096;
constexpr std::size_t documents_bytes_max = 64 * 1024 * 1024;
constexpr core::Duration trial_timeout = 6s;
constexpr std::int64_t trial_ms = 60'000;
// A member that is away for longer than a day has no state any more.
constexpr std::int64_t state_ms = 24 * 60 * 60 * 1000;
constexpr core::Duration state_renewed_after = 12h;
constexpr std::int64_t decision_ms = 180LL * 24 * 60 * 60 * 1000;
constexpr std::int64_t ended_ms = 365LL * 24 * 60 * 60 * 1000;  // Of precedents.
constexpr core::Duration state_pause = 10s;

std::uint64_t expiry(core::WallTime now, std::int64_t lasts_ms) {
  return core::hlc_of(now).ms() + static_cast<std::uint64_t>(lasts_ms);
}

core::NodeId node_of(std::string_view hex) { return {core::from_hex(hex).value_or(0)}; }

// None if the text was altered. Any signer is accepted, because only members can send records. The
// signature is evidence of who has applied the document.
std::optional<policy::Document> document_of(const core::Record& record) {
  auto opened = identity::read_signed_text(record.value, document_use);
  if (!opened) return std::nullopt;
  auto parsed = config::parse_specification(opened->text, "document");
  if (!parsed) return std::nullopt;  // Perhaps written by a newer version of the program.
  return policy::Document{*std::move(parsed), std::move(opened->text), record.head.stamp};
}

void add(policy::Documents& documents, core::BytesView key, const core::Record& record) {
  const auto parts = core::split(key, '/');  // Such as "answer", HASH, NODE.
  if (parts.size() == 3 && parts[0] == "spec") {
    if (auto document = document_of(record)) {
      const auto version = document->specification.version;
      documents.specifications[document->specification.id].insert_or_assign(version,
                                                                            *std::move(document));
    }
  } else if (parts.size() == 2 && parts[0] == "state") {
    if (auto state = policy::decode_member_report(record.value)) {
      documents.members.insert_or_assign(node_of(parts[1]), *std::move(state));
    }
  } else if (parts.size() == 2 && parts[0] == "trial") {
    if (auto document = document_of(record))
      documents.trials.emplace(parts[1], *std::move(document));
  } else if (parts.size() == 3 && parts[0] == "answer") {
    auto& answers = documents.answers[std::string{parts[1]}];
    answers.emplace(node_of(parts[2]), policy::decode_answer(record.value));
  } else if (parts.size() == 2 && parts[0] == "precedent") {
    auto precedent = views::parse_precedent(identity::text_of_signed(record.value));
    if (!precedent) return;  // Perhaps written by a newer version of the program.
    precedent->written = record.head.stamp;
    documents.precedents.emplace(parts[1], *std::move(precedent));
  } else if (parts.size() == 2 && parts[0] == "verdict") {
    if (auto decision = views::parse_decision(record.value)) {
      documents.decisions.push_back(*std::move(decision));
    }
  } else if (parts.size() == 2 && parts[0] == "point") {
    auto point = policy::decode_point(record.value);
    if (point && point->name == parts[1]) documents.points.push_back(*std::move(point));
  } else if (parts.size() == 2 && parts[0] == "erase") {
    documents.erasures.push_back({{record.value, record.head.stamp.hlc}, record.head.expiry_ms});
  } else if (parts.size() == 2 && parts[0] == "erased") {
    documents.erased[node_of(parts[1])] = {core::from_hex(record.value).value_or(0)};
  }
}

constexpr const char* kinds[] = {"spec/",    "state/", "trial/", "answer/", "precedent/",
                                 "verdict/", "point/", "erase/", "erased/"};

// At most documents_max of each kind, so that none can crowd out another.
void read_kind(policy::Documents& documents, const ports::Store& store, const char* kind,
               std::uint64_t now_ms) {
  const auto listing = store.snapshot()->list(core::range_of_prefix(kind, core::documents),
                                              {.want = ports::Want::values,
                                               .records_max = documents_max,
                                               .bytes_max = documents_bytes_max});
  if (!listing) return;  // The driver notices a broken store.
  for (const auto& [encoded, record, bytes] : listing->records) {
    const auto key = core::decode_key(encoded);
    if (key && record.head.is_live(now_ms)) add(documents, *key, record);
  }
}

void erase_record(node::RecordAccess& records, const core::Bytes& key) { records.erase(key); }

// Passes a failure on, and answers a success with `text`.
FleetPolicy::Answered on_success(std::string text, FleetPolicy::Answered answered) {
  return [text = std::move(text), answered = std::move(answered)](node::AdminResult said) {
    answered(said.is_done ? node::AdminResult{true, text} : std::move(said));
  };
}

// Members that add the same precedent before they hear of each other choose the same id.
std::string free_id_for(policy::Precedent precedent, const policy::Precedents& known) {
  precedent.after.clear();
  for (auto hash = identity::sha256(views::precedent_text(precedent));;
       hash = identity::sha256(hash)) {
    auto id = core::to_hex(core::from_little_endian(hash)).substr(8);
    if (!known.contains(id)) return id;
  }
}

policy::Documents read_book(const ports::Store& store, std::uint64_t now_ms) {
  policy::Documents documents;
  for (const auto* kind : kinds) read_kind(documents, store, kind, now_ms);
  return documents;
}

}

FleetPolicy::FleetPolicy(net::WorkerPool& workers, const ports::Store& store, std::string program,
                         Callbacks callbacks)
    : workers_{workers},
      store_{store},
      program_{std::move(program)},
      callbacks_{std::move(callbacks)} {}

void FleetPolicy::begin(core::Now now) {
  for (const auto* kind : {"precedent/", "point/", "erase/", "erased/"}) {
    read_kind(documents_, store_, kind, static_cast<std::uint64_t>(now.wall.ms));
  }
  follow_history_rules();
  follow_precedents(now);
}

void FleetPolicy::on_time(const views::Measurements& measured, core::Now now) {
  const auto& status = measured.node;
  now_ = now;
  self_ = status.id;
  if (!status.is_ready) return;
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
  if (corrector_.on_time(facts, now.instant) && !documents_.specifications.empty()) publish(now);
  answer_trials(facts, now);
  end_trials(status, now);
}

std::optional<double> FleetPolicy::score() const {
  std::optional<std::uint64_t> worst;
  for (const auto& [id, standing] : enforcer().standings()) {
    const auto& score = standing.compliance.score;
    if (score && (!worst || *score < *worst)) worst = score;
  }
  return worst ? std::optional{static_cast<double>(*worst) / 1000} : std::nullopt;
}

void FleetPolicy::read() {
  auto documents = std::make_shared<policy::Documents>();
  is_reading_ = workers_.submit(
      [this, documents] {
        const auto now = std::chrono::system_clock::now().time_since_epoch();
        const auto ms = std::chrono::duration_cast<std::chrono::milliseconds>(now).count();
        *documents = read_book(store_, static_cast<std::uint64_t>(ms));
      },
      [this, documents, waiting = after_reading_] {
        is_reading_ = false;
        documents_ = std::move(*documents);
        corrector_.set_documents(documents_, self_);
        follow_precedents(now_);
        follow_history_rules();
        for (const auto& go_on : waiting) go_on();
      });
  if (is_reading_) after_reading_.clear();
}

policy::Facts FleetPolicy::facts_of(const views::Measurements& measured, core::Now now) const {
  auto facts = measured.facts(now.wall);
  for (const auto& member : measured.node.members) {
    const auto state = documents_.members.find(member.id);
    if (member.is_self || state == documents_.members.end()) continue;
    ++facts.members_of_known_version;
    if (state->second.program != program_) ++facts.members_of_other_version;
  }
  return facts;
}

void FleetPolicy::write(
    std::vector<std::string> keys,
    std::move_only_function<void(node::RecordAccess&, const core::Bytes& key)> change,
    bool needs_room, Answered done) {
  node::LocalCall call;
  call.reply_to.answer = [done = std::move(done)](const node::LocalReply& reply) {
    const bool is_done = std::holds_alternative<node::Answer>(reply);
    done(is_done ? node::AdminResult{true, ""}
                 : node::AdminResult{false, "this node refuses writes now: see starling status"});
  };
  for (const auto& key : keys) call.keys.push_back(core::encode_key(key, core::documents));
  std::ranges::sort(call.keys);
  call.is_write = true;
  call.needs_room = needs_room;
  call.ack = node::Ack::durable;
  call.body = [change = std::move(change),
               encoded = call.keys](node::RecordAccess& records) mutable {
    for (const auto& key : encoded) change(records, key);
    return core::Bytes{};
  };
  callbacks_.submit(std::move(call));
}

void FleetPolicy::put(std::string key, core::Bytes value, std::uint64_t expiry_ms, Answered done) {
  write(
      {std::move(key)},
      [value = std::move(value), expiry_ms](node::RecordAccess& records,
                                            const core::Bytes& encoded) mutable {
        records.put(encoded, std::move(value), expiry_ms);
      },
      true, std::move(done));
}

void FleetPolicy::publish(core::Now now) {
  auto state = policy::encode(policy::state_of(enforcer(), program_));
  const auto passed = now.instant - published_at_;
  const bool is_due = state != published_ ? passed >= state_pause : passed >= state_renewed_after;
  if (!published_.empty() && !is_due) return;
  published_ = state;
  published_at_ = now.instant;
  put(policy::key_of_state(self_), std::move(state), expiry(now.wall, state_ms),
      [this](const node::AdminResult& said) {
        if (!said.is_done) published_.clear();
      });
}

// ---- orders of an operator ----------------------------------------------------------------------

void FleetPolicy::carry_out(policy::Action action, const std::string& text, core::Now now,
                            Answered answered) {
  using policy::Action;
  answered = [this, tell = std::move(answered)](node::AdminResult said) {
    if (!said.is_done) return tell(std::move(said));
    after_reading_.emplace_back(std::bind_front(tell, std::move(said)));
    if (!is_reading_) read();
  };
  const auto fresh_id = [&] {
    return core::to_hex(now.wall.ms) + core::to_text(self_) + std::to_string(++approvals_);
  };
  if (action == Action::remove) return erase(text, std::move(answered));
  if (action == Action::revoke) return revoke(text, now, std::move(answered));
  if (action == Action::add_point) return add_point(text, std::move(answered));
  if (action == Action::remove_point) return remove_point(text, std::move(answered));
  if (action == Action::erase_past) return erase_past(text, now, std::move(answered));
  if (action == Action::decide) {
    return put(policy::key_of_decision(fresh_id()), text, expiry(now.wall, decision_ms),
               std::move(answered));
  }
  if (action != Action::approve) return specify(action, text, now, std::move(answered));
  const auto precedent = views::parse_precedent(text);
  if (!precedent) return answered({false, "this is no precedent"});
  // A tool that sets up hosts again and again adds nothing.
  const auto same =
      policy::same_in_force(documents_.precedents, *precedent, core::hlc_of(now.wall).ms());
  if (same) return answered({true, *same});
  if (documents_.precedents.size() >= policy::precedents_max) {
    // Make room: precedents that have ended are kept for people only.
    const auto ended = policy::first_ended(documents_.precedents, core::hlc_of(now.wall).ms());
    if (!ended) {
      return answered({false, "there are " + std::to_string(policy::precedents_max) +
                                  " precedents in force, which is the limit: end one with starling "
                                  "precedents revoke ID"});
    }
    write({policy::key_of_precedent(*ended)}, erase_record, false, [](const node::AdminResult&) {});
  }
  const auto id = free_id_for(*precedent, documents_.precedents);
  approve(*precedent, id, 0, on_success(id, std::move(answered)));
}

void FleetPolicy::approve(const policy::Precedent& precedent, const std::string& id,
                          std::uint64_t expiry_ms, Answered answered) {
  auto document =
      identity::sign_text(callbacks_.key, views::precedent_text(precedent), precedent_use);
  if (!document) return answered({false, document.error().detail});
  put(policy::key_of_precedent(id), *std::move(document), expiry_ms, std::move(answered));
}

// It stays on the list for a year, with the day on which it ended.
void FleetPolicy::revoke(const std::string& id, core::Now now, Answered answered) {
  const auto known = documents_.precedents.find(id);
  if (known == documents_.precedents.end() || known->second.revoked_ms != 0) {
    return answered({false, "there is no precedent " + id + " in force: see starling precedents"});
  }
  auto precedent = known->second;
  precedent.revoked_ms = static_cast<std::uint64_t>(now.wall.ms);
  approve(precedent, id, expiry(now.wall, ended_ms),
          on_success("precedent " + id + " has ended", std::move(answered)));
}

void FleetPolicy::follow_precedents(core::Now now) {
  const auto now_ms = core::hlc_of(now.wall).ms();
  next_end_ms_ = policy::next_end(documents_.precedents, now_ms);
  auto rules = policy::rules_of(documents_.precedents, views::combine, now_ms);
  callbacks_.submit(node::Combine{std::make_shared<const core::ConflictRules>(std::move(rules))});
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
      return answered({true, parsed->id + " version " + std::to_string(newest) +
                                 " was applied before; nothing has changed"});
    }
    if (parsed->version <= newest) {
      const auto remedy =
          newest < policy::version_max
              ? "write version = " + std::to_string(newest + 1)
              : "type starling spec remove " + parsed->id + ", then apply it with version = 1";
      return answered(
          {false, parsed->id + " has version " + std::to_string(newest) + " already: " + remedy});
    }
  }
  // Signing takes a millisecond, rarely: an operator has asked for it.
  auto document = identity::sign_text(callbacks_.key, text, document_use);
  if (!document) return answered({false, document.error().detail});
  if (action == Action::apply) {
    const auto named = parsed->id + " version " + std::to_string(parsed->version);
    return put(policy::key_of_document(parsed->id, parsed->version), *std::move(document), 0,
               on_success(named + " is on its way to all members", std::move(answered)));
  }
  const auto hash = core::to_hex(core::from_little_endian(identity::sha256(text).substr(0, 8))) +
                    core::to_text(self_);
  trials_.push_back({hash, now.instant + trial_timeout, std::move(answered)});
  put(policy::key_of_trial(hash), *std::move(document), expiry(now.wall, trial_ms),
      [](const node::AdminResult&) {});
}

void FleetPolicy::erase(const std::string& id, Answered answered) {
  const auto known = documents_.specifications.find(id);
  if (known == documents_.specifications.end()) {
    return answered({false, "there is no specification " + id + ": see starling spec list"});
  }
  std::vector<std::string> keys;
  for (const auto& [version, document] : known->second) {
    keys.push_back(policy::key_of_document(id, version));
  }
  write(std::move(keys), erase_record, false,
        on_success(id + " is removed; no member follows it any more", std::move(answered)));
}

// ---- restore points and erasures ---------------------------------------------------------------

void FleetPolicy::add_point(const std::string& text, Answered answered) {
  const auto point = policy::decode_point(text);
  if (!point) return answered({false, "this is no restore point"});
  const auto& name = point->name;
  if (std::ranges::contains(documents_.points, name, &policy::RestorePoint::name)) {
    return answered(
        {false, "the restore point " + name +
                    " exists already: choose another name, or type starling points remove " +
                    name});
  }
  if (documents_.points.size() >= policy::points_max) {
    return answered(
        {false, "there are " + std::to_string(policy::points_max) +
                    " restore points, which is the limit: type starling points remove NAME"});
  }
  put(policy::key_of_point(name), text, point->ends_ms,
      on_success("the restore point " + name + " is added", std::move(answered)));
}

void FleetPolicy::remove_point(const std::string& name, Answered answered) {
  if (!std::ranges::contains(documents_.points, name, &policy::RestorePoint::name)) {
    return answered({false, "there is no restore point " + name + ": see starling points"});
  }
  write({policy::key_of_point(name)}, erase_record, false,
        on_success("the restore point " + name + " is removed", std::move(answered)));
}

// A second erasure of one prefix replaces the first.
void FleetPolicy::erase_past(const core::Bytes& prefix, core::Now now, Answered answered) {
  const auto& erasures = documents_.erasures;
  if (!prefix.empty() && erasures.size() >= policy::erasures_max &&
      !std::ranges::contains(erasures, prefix, &policy::Erasure::prefix)) {
    return answered({false, std::to_string(policy::erasures_max) +
                                " prefixes were erased within 30 days, which is the limit: wait, "
                                "or type starling history erase --everything"});
  }
  const auto id = core::to_hex(core::from_little_endian(identity::sha256(prefix).substr(0, 8)));
  put(policy::key_of_erasure(id), prefix, expiry(now.wall, history::limits::age_seconds_max * 1000),
      on_success(id, std::move(answered)));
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
  const auto known = std::exchange(lost_points_, views::lost_points(status));
  for (const auto& point : documents_.points) {
    if (!std::ranges::contains(lost_points_, point.cut) || std::ranges::contains(known, point.cut))
      continue;
    callbacks_.notice(
        {core::Severity::alarm, "history",
         "the history of this node no longer reaches back to the restore point " + point.name});
  }
}

// The note that it is done outlives a restart, so the files are dropped only once.
void FleetPolicy::drop_erased_files() {
  const auto all = std::ranges::find(documents_.erasures, "", &policy::Erasure::prefix);
  if (is_dropping_ || all == documents_.erasures.end() || documents_.erased[self_] >= all->at)
    return;
  if (dropped_for_ == all->at) {
    is_dropping_ = true;
    return put(policy::key_of_erased(self_), core::to_hex(all->at.value), all->ends_ms,
               [this, at = all->at](const node::AdminResult& said) {
                 is_dropping_ = false;
                 if (!said.is_done) return;
                 documents_.erased[self_] = at;
                 callbacks_.notice(
                     {core::Severity::info, "history",
                      "dropped the history and the conflict journal, as an operator has ordered"});
               });
  }
  auto result = std::make_shared<core::Result<void>>();  // Filled by the worker, read by the loop.
  is_dropping_ = workers_.submit(
      [drop = callbacks_.drop_past, result] { *result = drop(); },
      [this, result, at = all->at] {
        if (!*result) {
          return callbacks_.notice(
              {core::Severity::alarm, "history",
               "cannot drop the erased files before the next start: " + result->error().detail});
        }
        is_dropping_ = false;
        dropped_for_ = at;
        drop_erased_files();
      });
}

// ---- trials -------------------------------------------------------------------------------------

void FleetPolicy::answer_trials(const policy::Facts& facts, core::Now now) {
  for (const auto& [hash, document] : documents_.trials) {
    auto& answers = documents_.answers[hash];
    if (answers.contains(self_)) continue;
    const auto& specification = document.specification;
    const auto trial = policy::judge(specification, facts);
    const auto answer =
        policy::answer_of(trial, enforcer().would_follow(specification, trial, facts));
    answers.emplace(self_, answer);
    put(policy::key_of_answer(hash, self_), policy::encode(answer), expiry(now.wall, trial_ms),
        [](const node::AdminResult&) {});
  }
}

// A trial ends when each member that is alive has answered.
void FleetPolicy::end_trials(const node::Status& status, core::Now now) {
  std::erase_if(trials_, [&](Trial& trial) {
    const auto found = documents_.answers.find(trial.hash);
    const auto has_answered = [&](const node::MemberStatus& member) {
      return member.state != membership::MemberState::alive || !member.is_in_roster ||
             (found != documents_.answers.end() && found->second.contains(member.id));
    };
    if (now.instant < trial.until && !std::ranges::all_of(status.members, has_answered)) {
      return false;
    }
    const auto document = documents_.trials.find(trial.hash);
    if (document == documents_.trials.end()) {
      trial.answered({false, "this node could not start the trial, try again"});
    } else {
      trial.answered(
          {true, views::trial_json(document->second, documents_.answers[trial.hash], status)});
    }
    return true;
  });
}

}
