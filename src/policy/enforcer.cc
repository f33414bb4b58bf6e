#include "policy/enforcer.h"

#include <algorithm>
#include <utility>

namespace starling::policy {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t cycles_an_hour = 1h / cycle;
constexpr std::size_t journal_max = 256;
// The same correction for the same cause is carried out at most once in this time.
constexpr core::Duration correction_pause = 1min;

// The member that was equal to this node last: it lacks the least.
core::NodeId freshest(const node::Status& node) {
  const node::MemberStatus* best = nullptr;
  for (const auto& member : node.members) {
    const bool can_help = !member.is_self && member.is_linked && member.is_in_roster &&
                          !member.is_frozen && !member.is_equal();
    if (can_help && (best == nullptr || member.equal_at > best->equal_at)) best = &member;
  }
  return best == nullptr ? core::NodeId{} : best->id;
}

// The corrections are enumerated from the mildest to the worst one.
template <typename Counts>
Correction worst_correction(const Specification& document, const Compliance& compliance,
                            Counts counts) {
  auto worst = Correction::none;
  const bool corrects = compliance.score && *compliance.score < document.threshold;
  if (document.is_dry_run || !corrects) return worst;
  for (std::size_t at = 0; at < document.rules.size(); ++at) {
    const auto& [check, bound, weight, correction] = document.rules[at];
    const bool fails = compliance.findings[at].result == Result::fail;
    if (fails && counts(check)) worst = std::max(worst, correction);
  }
  return worst;
}

}

void Enforcer::set_specifications(std::vector<Specification> documents) {
  documents_.clear();
  for (auto& document : documents) {
    auto id = document.id;
    documents_.insert_or_assign(std::move(id), std::move(document));
  }
  std::erase_if(standings_, [&](const auto& entry) { return !documents_.contains(entry.first); });
  std::erase_if(scores_, [&](const auto& entry) { return !documents_.contains(entry.first); });
}

void Enforcer::remember(Specification specification) {
  auto id = specification.id;
  standings_.try_emplace(std::move(id),
                         FollowedDocument{.specification = std::move(specification)});
}

// While repair is slowed down, these checks fail because of that.
bool Enforcer::is_hampered(Check check) const {
  return must_slow_repair_ && (check == Check::staleness || check == Check::horizon);
}

bool Enforcer::would_follow(const Specification& document, const Compliance& trial,
                            const Facts& facts) const {
  if (trial.is_at_least(document.threshold)) return true;
  const auto followed = standings_.find(document.id);
  if (followed == standings_.end()) return false;
  const bool can_correct = std::ranges::any_of(document.rules, [](const Rule& rule) {
    return rule.correction != Correction::none && is_available(rule.check);
  });
  if (!can_correct) return true;
  // Right after a start, a node cannot say how it stands.
  if (!trial.score) return false;
  const auto& present = followed->second.specification;
  return worst_correction(document, trial, [&](Check check) { return !is_hampered(check); }) <=
         worst_correction(present, judge(present, facts), [](Check) { return true; });
}

std::vector<CorrectionEntry> Enforcer::on_cycle(const Facts& facts, core::Instant now) {
  std::vector<CorrectionEntry> acts;
  try_documents(facts);
  must_refuse_writes_ = must_slow_repair_ = false;
  for (auto& [id, standing] : standings_) {
    note(id, standing, judge(standing.specification, facts), now);
    correct(standing, facts, now, acts);
  }
  note_violations(facts.now);
  for (const auto& act : acts) journal_.push_back(act);
  while (journal_.size() > journal_max) journal_.pop_front();
  return acts;
}

void Enforcer::try_documents(const Facts& facts) {
  for (const auto& [id, newest] : documents_) {
    const auto standing = standings_.find(id);
    if (standing != standings_.end() && newest == standing->second.specification) continue;
    auto trial = judge(newest, facts);
    if (would_follow(newest, trial, facts)) {
      standings_.insert_or_assign(id, FollowedDocument{.specification = newest});
      scores_.erase(id);
      refusals_.erase(id);
    } else {
      refusals_.insert_or_assign(id, RefusedDocument{newest, std::move(trial)});
    }
  }
  std::erase_if(refusals_, [&](const auto& entry) { return !documents_.contains(entry.first); });
}

void Enforcer::note(const std::string& id, FollowedDocument& standing, Compliance compliance,
                    core::Instant now) {
  auto since = std::move(standing.since);
  since.resize(compliance.findings.size(), now);
  for (std::size_t at = 0; at < compliance.findings.size(); ++at) {
    const auto& before = standing.compliance.findings;
    const auto& finding = compliance.findings[at];
    if (at >= before.size() || before[at].result != finding.result) since[at] = now;
    // The journal says what a correction has led to.
    const auto open = std::ranges::find_if(journal_, [&](const CorrectionEntry& act) {
      return act.after.empty() && act.specification == id && act.check == finding.check;
    });
    if (open != journal_.end()) open->after = finding.evidence;
  }
  standing.since = std::move(since);
  standing.compliance = std::move(compliance);
  if (!standing.compliance.score) return;
  auto& [sum, last] = scores_[id];
  sum += *standing.compliance.score;
  last.push_back(*standing.compliance.score);
  if (last.size() > cycles_an_hour) {
    sum -= last.front();
    last.pop_front();
  }
  standing.hour = sum / last.size();
}

void Enforcer::note_violations(core::WallTime now) {
  std::map<std::pair<std::string, Check>, std::string> failing;
  for (const auto& [id, standing] : standings_) {
    for (const auto& finding : standing.compliance.findings) {
      if (finding.result == Result::fail)
        failing.emplace(std::pair{id, finding.check}, finding.evidence);
    }
  }
  for (auto& violation : violations_) {
    if (violation.until) continue;
    const bool goes_on = failing.erase({violation.specification, violation.check}) > 0;
    if (!goes_on) violation.until = now;
  }
  for (const auto& [what, evidence] : failing) {
    violations_.push_back({what.first, what.second, now, {}, evidence});
  }
  while (violations_.size() > journal_max) violations_.pop_front();
}

void Enforcer::correct(const FollowedDocument& standing, const Facts& facts, core::Instant now,
                       std::vector<CorrectionEntry>& acts) {
  const auto& [id, version, threshold, is_dry_run, rules] = standing.specification;
  if (!standing.compliance.score || *standing.compliance.score >= threshold) return;
  for (std::size_t at = 0; at < rules.size(); ++at) {
    const auto& finding = standing.compliance.findings[at];
    const auto correction = rules[at].correction;
    if (finding.result != Result::fail || correction == Correction::none) continue;
    if (!is_dry_run) {
      must_refuse_writes_ |= correction == Correction::refuse_writes;
      must_slow_repair_ |= correction == Correction::slow_repair;
    }
    const auto [last, is_new] = corrected_at_.try_emplace({id, finding.check}, now);
    if (!is_new && now - last->second < correction_pause) continue;
    // A condition that goes on is one correction, however long it lasts.
    const bool lasts =
        correction == Correction::refuse_writes || correction == Correction::slow_repair;
    const bool goes_on = lasts && !is_new && standing.since[at] <= last->second;
    last->second = now;
    if (goes_on) continue;
    acts.push_back({.at = facts.now,
                    .specification = id,
                    .check = finding.check,
                    .correction = correction,
                    .is_dry_run = is_dry_run,
                    .before = finding.evidence,
                    .after = {},
                    .peer = freshest(facts.node)});
  }
}

}
