#include "policy/enforcer.h"

#include <algorithm>
#include <utility>

namespace starling::policy {
namespace {

using namespace std::chrono_literals;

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
Correction worst_correction(const Specification& document, const Compliance& compliance,
                            bool is_repair_slowed) {
  auto worst = Correction::none;
  const bool corrects = compliance.score && *compliance.score < document.threshold;
  if (document.is_dry_run || !corrects) return worst;
  for (std::size_t at = 0; at < document.rules.size(); ++at) {
    const auto& [check, bound, weight, correction] = document.rules[at];
    const bool fails = compliance.findings[at].result == Result::fail;
    // While repair is slowed down, these checks fail because of that.
    const bool is_excused =
        is_repair_slowed && (check == Check::staleness || check == Check::horizon);
    if (fails && !is_excused) worst = std::max(worst, correction);
  }
  return worst;
}

}

void Enforcer::set_specifications(const std::vector<Specification>& documents) {
  documents_.clear();
  for (const auto& document : documents) documents_[document.id] = document;
  std::erase_if(standings_, [&](const auto& entry) { return !documents_.contains(entry.first); });
  std::erase_if(scores_, [&](const auto& entry) { return !documents_.contains(entry.first); });
}

void Enforcer::remember(const Specification& specification) {
  standings_.try_emplace(specification.id, FollowedDocument{.specification = specification});
}

bool Enforcer::would_follow(const Specification& document, const Compliance& trial,
                            const Facts& facts) const {
  if (trial.score && *trial.score >= document.threshold) return true;
  const auto followed = standings_.find(document.id);

  const bool can_correct = std::ranges::any_of(
      document.rules, [](const Rule& rule) { return rule.correction != Correction::none; });
  // A witness signs only under a document that it follows, and must not wait until it complies.
  if (followed == standings_.end()) return document.anchors && !can_correct;
  if (!can_correct) return true;
  const auto& present = followed->second.specification;
  const auto in_force =
      worst_correction(present, judge(present, facts), /*is_repair_slowed=*/false);
  // Right after a start, a node cannot say how it stands. But no correction is worse than this one.
  if (!trial.score) return in_force == Correction::refuse_writes;
  return worst_correction(document, trial, must_slow_repair_) <= in_force;
}

std::vector<CorrectionEntry> Enforcer::on_cycle(const Facts& facts, core::Instant now) {
  std::vector<CorrectionEntry> acts;
  try_documents(facts);
  must_refuse_writes_ = must_slow_repair_ = false;
  for (auto& [id, standing] : standings_) {
    note(id, standing, judge(standing.specification, facts), now);
    correct(standing, facts, now, acts);
  }
  note_violations(facts.now, acts);
  for (const auto& act : acts) journal_.push_back(act);
  while (journal_.size() > journal_max) journal_.pop_front();
  return acts;
}

void Enforcer::try_documents(const Facts& facts) {
  refusals_.clear();
  for (const auto& [id, newest] : documents_) {
    const auto standing = standings_.find(id);
    if (standing != standings_.end() && newest == standing->second.specification) continue;
    auto trial = judge(newest, facts);
    if (would_follow(newest, trial, facts)) {
      standings_.insert_or_assign(id, FollowedDocument{.specification = newest});
      scores_.erase(id);
    } else {
      refusals_.insert_or_assign(id, RefusedDocument{newest, std::move(trial)});
    }
  }
}

void Enforcer::note(const std::string& id, FollowedDocument& standing, Compliance compliance,
                    core::Instant now) {
  standing.since.resize(compliance.findings.size(), now);
  for (std::size_t at = 0; at < compliance.findings.size(); ++at) {
    const auto& before = standing.compliance.findings;
    const auto& finding = compliance.findings[at];
    if (at >= before.size() || before[at].result != finding.result) standing.since[at] = now;
    // The journal says what a correction has led to.
    const auto open = std::ranges::find_if(journal_, [&](const CorrectionEntry& act) {
      return act.after.empty() && act.specification == id && act.check == finding.check;
    });
    if (open != journal_.end()) open->after = finding.evidence;
  }
  standing.compliance = std::move(compliance);
  auto& scores = scores_[id];
  // Only the first seconds after a start may go without a score.
  if (!standing.compliance.proven && scores.empty()) return;
  const auto score = standing.compliance.proven.value_or(0);
  if (scores.empty() || now - scores.back().first >= cycle) scores.emplace_back(now, score);
  scores.back().second = std::min(scores.back().second, score);
  while (now - scores.front().first >= 1h) scores.pop_front();
  std::uint64_t sum = 0;
  for (const auto& one : scores) sum += one.second;
  standing.hour = sum / scores.size();
}

core::Duration Enforcer::judged_for(const std::string& id) const {
  const auto scores = scores_.find(id);
  if (scores == scores_.end() || scores->second.empty()) return {};
  return scores->second.back().first - scores->second.front().first;
}

void Enforcer::note_violations(core::WallTime now, const std::vector<CorrectionEntry>& acts) {
  std::map<std::pair<std::string, Check>, const CheckFinding*> unmet;
  for (const auto& [id, standing] : standings_) {
    for (const auto& finding : standing.compliance.findings) {
      // A check that has become unknown does not end its violation.
      if (finding.result != Result::pass) unmet.emplace(std::pair{id, finding.check}, &finding);
    }
  }
  for (auto& violation : violations_) {
    if (violation.until) continue;
    const bool goes_on = unmet.erase({violation.specification, violation.check}) > 0;
    if (!goes_on) violation.until = now;
  }
  for (const auto& [what, finding] : unmet) {
    if (finding->result == Result::unknown) continue;
    violations_.push_back({what.first, what.second, now, {}, finding->evidence, finding->value});
  }
  for (auto& violation : violations_) {
    violation.was_corrected |= !violation.until && std::ranges::any_of(acts, [&](const auto& act) {
      return !act.is_dry_run && act.check == violation.check &&
             act.specification == violation.specification;
    });
  }
  // The audit log gets a violation in the cycle in which it ends.
  for (auto one = violations_.begin();
       violations_.size() > journal_max && one != violations_.end();)
    one = one->until && one->until->ms != now.ms ? violations_.erase(one) : one + 1;
}

void Enforcer::correct(const FollowedDocument& standing, const Facts& facts, core::Instant now,
                       std::vector<CorrectionEntry>& acts) {
  const auto& [id, version, threshold, is_dry_run, rules, needs_vote, anchors] =
      standing.specification;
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
