// The answer of `STARLING WHY key`.

#include <algorithm>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "core/conflict_rules.h"
#include "core/limits.h"
#include "crdt/stub.h"
#include "reports/json.h"
#include "reports/json_parts.h"

namespace starling::reports {
namespace {

using Contact = node::WhyRow::Contact;
using api::MergeRule;
using api::WhyAnswer;
using api::WhyKind;
using api::WhyVerdict;
using node::Holding;

bool is_holding(const node::WhyRow& row, Holding holding) {
  return row.contact == Contact::answered && row.finding.holding == holding;
}

WhyAnswer answer_of(const node::WhyRow& row) {
  switch (row.contact) {
    case Contact::unlinked:
      return WhyAnswer::unlinked;
    case Contact::omitted:
      return WhyAnswer::omitted;
    case Contact::silent:
      return WhyAnswer::silent;
    case Contact::answered:
      break;
  }
  // The first answers of the API are the holdings, in the same order.
  static_assert(std::to_underlying(WhyAnswer::busy) == std::to_underlying(Holding::busy));
  return static_cast<WhyAnswer>(row.finding.holding);
}

// Compares the fields in the order in which the merge does. The first that differs decides.
MergeRule rule_between(const core::RecordHead& winner, const core::RecordHead& loser) {
  if (winner.stamp.hlc != loser.stamp.hlc) return MergeRule::hlc;
  if (winner.stamp.origin != loser.stamp.origin) return MergeRule::origin;
  if (winner.amended != loser.amended) return MergeRule::amended;
  if (winner.value_hash != loser.value_hash) return MergeRule::value_hash;
  return MergeRule::flags;
}

class Judgement {
 public:
  explicit Judgement(const node::WhyReport& report) : horizon_{report.horizon} {
    for (const auto& row : report.rows) floor_ = std::max(floor_, row.finding.floor);
    for (const auto& row : report.rows) {
      has_deleted_ |= is_deleted(row);
      if (!is_holding(row, Holding::found) || is_deleted(row)) continue;
      if (!winner_ || *winner_ < *row.finding.head) winner_ = row.finding.head;
    }
    is_equal_ = std::ranges::all_of(report.rows, [this](const node::WhyRow& row) {
      const auto verdict = verdict_of(row);
      return verdict == WhyVerdict::wins || verdict == WhyVerdict::agrees;
    });
    for (const auto& row : report.rows) {
      if (is_holding(row, Holding::found) && !is_deleted(row) && row.finding.head != winner_) {
        runner_up_ = std::max(runner_up_.value_or(*row.finding.head), *row.finding.head);
      }
    }
  }

  const std::optional<core::RecordHead>& winner() const { return winner_; }
  bool is_equal() const { return is_equal_; }

  // The row has an element that a later SET or DEL of its key, on any member, has ended.
  bool is_deleted(const node::WhyRow& row) const {
    return is_holding(row, Holding::found) && !row.finding.head->tombstone &&
           row.finding.head->stamp <= floor_;
  }

  WhyVerdict verdict_of(const node::WhyRow& row) const {
    if (is_deleted(row)) {
      return row.finding.head->stamp <= row.finding.floor && may_be_purged() ? WhyVerdict::agrees
                                                                             : WhyVerdict::loses;
    }
    if (is_holding(row, Holding::found))
      return row.finding.head == winner_ ? WhyVerdict::wins : WhyVerdict::loses;
    if (is_holding(row, Holding::absent))
      return may_be_purged() ? WhyVerdict::agrees : WhyVerdict::missing;
    return is_holding(row, Holding::corrupt) ? WhyVerdict::corrupt : WhyVerdict::unknown;
  }

  // The rule that decided between the winner and the next largest version.
  MergeRule rule() const {
    if (winner_) return runner_up_ ? rule_between(*winner_, *runner_up_) : MergeRule::only;
    if (has_deleted_) return MergeRule::deleted;
    return is_equal_ ? MergeRule::no_record : MergeRule::unknown;
  }
  bool is_below_horizon() const { return winner_ && winner_->stamp.hlc <= horizon_; }

 private:
  // Whether a member without a record agrees: no member has one, or the winner is a delete (or
  // expired) below the horizon, which may be purged.
  bool may_be_purged() const {
    if (!winner_) return true;
    const auto from = core::purgeable_from(*winner_);
    return from && *from <= horizon_;
  }

  core::Hlc horizon_;
  core::Stamp floor_;
  bool has_deleted_ = false;
  std::optional<core::RecordHead> winner_;
  std::optional<core::RecordHead> runner_up_;
  bool is_equal_ = false;
};

// None: no member has elements or shares of the key.
std::optional<bool> are_elements_equal(const node::WhyReport& report) {
  std::set<std::pair<std::uint64_t, std::uint64_t>> versions;
  for (const auto& row : report.rows) {
    if (is_holding(row, Holding::found) || is_holding(row, Holding::absent)) {
      versions.emplace(row.finding.elements, row.finding.elements_hash);
    }
  }
  if (versions.empty() || versions.rbegin()->first == 0) return std::nullopt;
  return versions.size() == 1;
}

// Whether a conflict rule may select or combine values, so that the newest record need not win.
// Heads do not tell whether two writes were concurrent, so any two count.
bool is_decided_by_rule(const node::WhyReport& report) {
  bool has_rule = false;
  bool has_siblings = false;
  bool has_string = false;
  std::set<core::Stamp> stamps;
  for (const auto& row : report.rows) {
    has_rule |= row.finding.conflict_rule != core::ConflictRule::Kind::latest;
    has_siblings |= row.finding.siblings > 0;
    has_string |= row.finding.type == crdt::Type::string;
    if (is_holding(row, Holding::found)) stamps.insert(row.finding.head->stamp);
  }
  return has_rule && has_string && (has_siblings || stamps.size() > 1);
}

// Replaces the verdict on a member's record with what the member makes of the concurrent writes.
void put_rule_verdict(api::Holder& holder, const node::WhyRow& row) {
  const auto& finding = row.finding;
  const bool has_only_siblings = is_holding(row, Holding::absent) && finding.siblings > 0;
  if (!is_holding(row, Holding::found) && !has_only_siblings) return;
  holder.verdict = WhyVerdict::ruled;
  holder.because.reset();
  holder.conflict_rule = std::string{core::name_of(finding.conflict_rule)};
  holder.siblings = std::uint64_t{finding.siblings};
  if (finding.type != crdt::Type::none) holder.reads_hash = core::to_hex(finding.values_hash);
}

// How the members that have answered differ, in the words of a comparison. None: they do not.
std::optional<WhyKind> kind_of_report(const node::WhyReport& report, const Judgement& judgement,
                                      core::Hlc now) {
  std::set<crdt::Type> read_types;
  std::set<std::uint64_t> values;
  std::set<std::uint64_t> ttls;
  std::set<std::uint64_t> digests;  // Of elements, shares and siblings.
  std::set<core::ConflictRule::Kind> rules;
  bool differs = !are_elements_equal(report).value_or(true);
  bool is_deleted = judgement.rule() == MergeRule::deleted;
  for (const auto& row : report.rows) {
    const auto verdict = judgement.verdict_of(row);
    if (verdict == WhyVerdict::unknown) continue;
    differs |= verdict != WhyVerdict::wins && verdict != WhyVerdict::agrees;
    is_deleted |= verdict == WhyVerdict::wins && row.finding.type == crdt::Type::none &&
                  !row.finding.head->is_live(now.ms());
    read_types.insert(row.finding.type);
    values.insert(row.finding.values_hash);
    ttls.insert(row.finding.ttls_hash);
    digests.insert(row.finding.elements_hash);
    if (row.finding.siblings > 0) rules.insert(row.finding.conflict_rule);
  }
  if (read_types.size() > 1) {
    if (!read_types.contains(crdt::Type::none)) return WhyKind::type;
    // A delete that all members hold is older than what some of them read.
    return is_deleted && !judgement.is_equal() ? WhyKind::deleted : WhyKind::missing;
  }
  if (values.size() > 1) return WhyKind::value;
  if (ttls.size() > 1) return WhyKind::ttl;
  if (differs || digests.size() > 1 || rules.size() > 1) return WhyKind::invisible;
  return std::nullopt;
}

api::Holder holder_of(core::BytesView key, const node::WhyRow& row, const Judgement& judgement,
                      const MemberNames& names, core::Hlc now) {
  api::Holder holder{.name = row.name,
                     .id = core::to_text(row.id),
                     .self = row.is_self,
                     .answer = answer_of(row),
                     .verdict = judgement.verdict_of(row)};
  const auto& finding = row.finding;
  if (row.contact != Contact::answered) return holder;
  if (finding.head) {
    holder.record = reported_version(key, *finding.head, finding.value_bytes, names, now);
    if (!core::is_element(key) && crdt::is_string_stub(*finding.head, finding.value_bytes))
      holder.record.bytes.emplace(std::nullopt);
    holder.hash = core::to_hex(finding.head->value_hash);
    holder.expired = finding.head->is_expired(now.ms());
    if (holder.verdict == WhyVerdict::loses) {
      holder.because = judgement.is_deleted(row) ? MergeRule::deleted
                                                 : rule_between(*judgement.winner(), *finding.head);
    }
  }
  if (finding.elements > 0) {
    holder.elements = finding.elements;
    holder.elements_hash = core::to_hex(finding.elements_hash);
  }
  if (finding.type != crdt::Type::none)
    holder.reads_type = std::string{crdt::name_of(finding.type)};
  if (!finding.sum.empty()) holder.sum = finding.sum;
  holder.state = api::HolderState{
      .rescued = finding.is_rescued, .frozen = finding.is_frozen, .behind = !finding.is_current};
  return holder;
}

}

std::string why_json(const node::WhyReport& report, const MemberNames& names, core::Hlc now,
                     Values values) {
  const Judgement judgement{report};
  const bool is_partial = std::ranges::any_of(report.rows, [](const node::WhyRow& row) {
    return row.finding.elements >= core::limits::key_report_elements_max;
  });
  const auto kind = kind_of_report(report, judgement, now);
  const bool is_ruled = is_decided_by_rule(report);
  api::WhyReport why{.subject = reported_key(report.key, names),
                     .equal = judgement.is_equal() && !kind && !is_partial,
                     .elements_equal = are_elements_equal(report),
                     .rule = is_ruled ? MergeRule::conflict_rule : judgement.rule(),
                     .below_horizon = judgement.is_below_horizon(),
                     .horizon = text_of(report.horizon)};
  if (why.elements_equal.has_value()) why.elements_partial = is_partial;
  for (const auto& row : report.rows) {
    auto& holder = why.members.emplace_back(holder_of(report.key, row, judgement, names, now));
    if (is_ruled) put_rule_verdict(holder, row);
    // `elements_hash` stays, because it is keyed with the cluster's secret.
    if (values == Values::hidden) holder.hash = holder.reads_hash = holder.sum = std::nullopt;
  }
  if (kind && !is_partial) why.kind = *kind;
  return api::to_line(why);
}

}
