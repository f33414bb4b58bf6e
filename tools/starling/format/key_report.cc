#include "tools/starling/format/key_report.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "api/json.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

using api::MergeRule;
using api::WhyAnswer;
using api::WhyKind;
using api::WhyVerdict;

constexpr std::size_t hash_digits_shown = 8;

std::string short_hash(const std::string& hash) {
  return escaped(hash.substr(0, hash_digits_shown)) + "…";
}

std::string why_unknown(const Holder& holder) {
  if (holder.answer == WhyAnswer::unlinked) return "no link to it";
  if (holder.answer == WhyAnswer::silent) return "did not respond in time";
  if (holder.answer == WhyAnswer::omitted) return "its version is not among the newest";
  if (holder.answer == WhyAnswer::loading) return "opening its store";
  return holder.answer == WhyAnswer::busy ? "it is overloaded" : holder.answer.text;
}

std::string why_it_loses(const api::Code<MergeRule>& rule) {
  if (rule == MergeRule::deleted) return "its key was deleted or replaced later";
  if (rule == MergeRule::hlc) return "older";
  if (rule == MergeRule::origin) return "same time, smaller node id";
  if (rule == MergeRule::amended) return "older TTL";
  if (rule == MergeRule::value_hash) return "same stamp, different bytes: corruption";
  return "same stamp, different flags: corruption";
}

// In the words of `starling diff`.
std::string kind_text(const api::Code<WhyKind>& kind) {
  if (kind == WhyKind::missing) return "only on some members";
  if (kind == WhyKind::deleted) return "deleted on some members";
  if (kind == WhyKind::ttl) return "TTL differs";
  return kind == WhyKind::invisible ? "invisible to clients" : "different " + escaped(kind.text);
}

// "reads 5f1c09ab… (max of 2 writes)"
std::string fate_under_rule(const Holder& holder) {
  if (!holder.reads_hash && !holder.reads_type) return "reads as absent";
  const std::uint64_t writes = holder.siblings.value_or(0) + (holder.record.hlc.empty() ? 0U : 1U);
  return fmt::format("reads {} ({} of {})",
                     holder.reads_hash ? short_hash(*holder.reads_hash) : "a value",
                     escaped(holder.conflict_rule.value_or("")), plural(writes, "write", "writes"));
}

std::string fate_of(const Holder& holder) {
  if (holder.verdict == WhyVerdict::ruled) return fate_under_rule(holder);
  if (holder.verdict == WhyVerdict::wins) return "wins";
  if (holder.verdict == WhyVerdict::loses)
    return fmt::format("loses ({})", why_it_loses(holder.because.value_or(MergeRule::flags)));
  if (holder.verdict == WhyVerdict::missing) return "missing";
  if (holder.verdict == WhyVerdict::agrees) return "absent, as expected";
  if (holder.verdict == WhyVerdict::corrupt) return "corrupt: treated as missing";
  return "?  " + why_unknown(holder);
}

std::string fate_with_state(const Holder& holder) {
  auto fate = fate_of(holder);
  if (holder.expired.value_or(false)) fate += ", expired";
  if (holder.state.frozen) fate += ", frozen";
  if (holder.state.behind) fate += ", behind";
  if (holder.state.rescued) fate += ", another version rescued";
  return fate;
}

// "edge-a, edge-b and 3 more"
std::string names_of(const std::vector<const Holder*>& holders) {
  constexpr std::size_t shown = 3;
  std::string text;
  for (std::size_t at = 0; at < std::min(shown, holders.size()); ++at) {
    if (at > 0) text += at + 1 == holders.size() ? " and " : ", ";
    text += escaped(holders[at]->name);
  }
  if (holders.size() > shown) text += " and " + grouped(holders.size() - shown) + " more";
  return text;
}

template <typename Predicate>
std::vector<const Holder*> those(const KeyReport& key_report, Predicate is_meant) {
  std::vector<const Holder*> meant;
  for (const auto& holder : key_report.members) {
    if (is_meant(holder)) meant.push_back(&holder);
  }
  return meant;
}

bool is_counter(const Holder& holder) {
  return holder.sum || (holder.reads_type == "string" && holder.elements);
}

bool is_rescued(const Holder& holder) { return holder.state.rescued; }

bool needs_winner(const Holder& holder) {
  return holder.verdict == WhyVerdict::loses || holder.verdict == WhyVerdict::missing ||
         holder.verdict == WhyVerdict::corrupt;
}

std::string s_of(const std::vector<const Holder*>& subjects, const char* one, const char* many) {
  return names_of(subjects) + (subjects.size() == 1 ? one : many);
}

std::vector<const Holder*> winners_of(const KeyReport& key_report) {
  return those(key_report, [](const Holder& one) { return one.verdict == WhyVerdict::wins; });
}

bool differs_under_rule(const KeyReport& key_report) {
  return key_report.rule == MergeRule::conflict_rule && key_report.kind;
}

std::string headline(const KeyReport& key_report) {
  if (key_report.rule == MergeRule::conflict_rule) {
    return key_report.equal
               ? "All members agree; a conflict rule decides between concurrent writes."
               : "rule: a conflict rule decides between concurrent writes; otherwise the later "
                 "write wins.";
  }
  const auto winners = winners_of(key_report);
  if (key_report.rule == MergeRule::deleted) {
    return "rule: the key was deleted or replaced later, which removes this element.";
  }
  if (key_report.has_elements() && (winners.empty() || winners.front()->record.tombstone)) {
    if (!winners.empty()) return "rule: the latest delete wins and removes all older elements.";
    return those(key_report, is_counter).empty()
               ? "rule: a collection combines the elements written on all members."
               : "rule: a counter is the sum of the increments made on all members.";
  }
  if (winners.empty()) {
    const std::string what = key_report.subject.key_type ? "a record of this element" : "this key";
    const auto& holders = key_report.members;
    const auto silent = std::ranges::count(holders, WhyVerdict::unknown, &Holder::verdict);
    if (silent == std::ssize(holders)) return "unknown: no member responded.";
    if (std::ranges::contains(holders, WhyVerdict::corrupt, &Holder::verdict))
      return "unknown: the only copies that were found are corrupt.";
    return silent == 0 ? "rule: no member holds " + what + "."
                       : "unknown: only members that did not respond might hold " + what + ".";
  }
  if (key_report.rule == MergeRule::value_hash || key_report.rule == MergeRule::flags) {
    return "rule: different records have the same stamp, which indicates corruption. The larger "
           "(hash, flags, expiry) wins.";
  }
  if (key_report.equal) {
    const auto& record = winners.front()->record;
    return fmt::format("All members agree; {} {} ago by {}.",
                       record.tombstone ? "deleted" : "written",
                       age_text(Milliseconds{record.age_ms}), escaped(record.origin));
  }
  if (key_report.rule == MergeRule::amended) {
    return "rule: all hold the same value; the latest TTL change wins.";
  }
  if (key_report.rule == MergeRule::origin)
    return "rule: when writes have the same timestamp, the larger node id wins.";
  return "rule: the later write wins.";
}

bool cannot_receive(const Holder& holder, const KeyReport& key_report) {
  return holder.state.frozen || key_report.disk_problems.contains(holder.id);
}

// The members that hold the winning record, if all of them are frozen.
std::vector<const Holder*> frozen_sources(const KeyReport& key_report) {
  auto winners = winners_of(key_report);
  if (!std::ranges::all_of(winners, [](const Holder* one) { return one->state.frozen; }))
    winners.clear();
  return winners;
}

// When elements or concurrent writes differ, the report does not say which member is missing some.
bool may_need_repair(const Holder& holder, const KeyReport& key_report) {
  return needs_winner(holder) || !key_report.are_elements_equal() || differs_under_rule(key_report);
}

// A node that is behind sends no records from below the horizon. True if only such nodes hold the
// winning record.
bool is_stuck_below_horizon(const KeyReport& key_report) {
  const auto winners = winners_of(key_report);
  return key_report.below_horizon && !winners.empty() &&
         std::ranges::all_of(winners, [](const Holder* one) { return one->state.behind; });
}

}

Outcome<KeyReport> parse_key_report(const std::string& json) {
  auto report = api::decode_line<api::WhyReport>(api::parse_json(json));
  if (!report || !report->subject.key) return cannot_parse("the node's reply to STARLING WHY");
  return KeyReport{*std::move(report)};
}

std::vector<std::string> row_of(const Holder& holder) {
  const auto& record = holder.record;
  if (record.hlc.empty())
    return {escaped(holder.name), "–", "–", "–", "–", fate_with_state(holder)};
  const auto size = record.size() ? grouped(*record.size()) : "–";
  return {escaped(holder.name),
          stamp_text(record.hlc, Milliseconds{record.age_ms}),
          shortened(record.origin, origin_columns_max),
          !record.tombstone   ? size
          : holder.reads_type ? "replaced"
                              : "deleted",
          !record.tombstone && holder.hash ? short_hash(*holder.hash) : "–",
          fate_with_state(holder)};
}

std::vector<std::string> plain_row(const Holder& holder) {
  const auto& record = holder.record;
  return {escaped(holder.name),
          escaped(holder.answer.text),
          escaped(holder.verdict.text),
          holder.because ? escaped(holder.because->text) : "",
          escaped(record.hlc),
          escaped(record.origin),
          record.size() ? std::to_string(*record.size()) : "",
          escaped(holder.hash.value_or("")),
          record.tombstone ? "tombstone" : "",
          record.expiry == 0 ? "" : std::to_string(record.expiry)};
}

std::string elements_cell(const Holder& holder) {
  if (!holder.elements) return "–";
  auto content = (holder.reads_type ? *holder.reads_type + " of " : "") + grouped(*holder.elements);
  if (is_counter(holder)) content = holder.sum ? "sum " + *holder.sum : "a counter";
  return fmt::format("{}, checksum {}", escaped(content),
                     short_hash(holder.elements_hash.value_or("")));
}

std::vector<std::string> verdict_lines(const KeyReport& key_report) {
  std::vector<std::string> lines{headline(key_report)};
  if (key_report.rule == MergeRule::conflict_rule) {
    lines.push_back(
        "WRITTEN and BY describe the newest write, which may not be the one that clients read.");
  }
  const auto takers = those(key_report, [&](const Holder& one) {
    return needs_winner(one) && !cannot_receive(one, key_report);
  });
  const auto frozen = those(key_report, [&](const Holder& one) {
    return may_need_repair(one, key_report) && one.state.frozen;
  });
  const auto unknown =
      those(key_report, [](const Holder& one) { return one.verdict == WhyVerdict::unknown; });
  const auto rescued = those(key_report, is_rescued);
  const bool has_winner = !winners_of(key_report).empty() || key_report.rule == MergeRule::deleted;
  if (is_stuck_below_horizon(key_report) && !key_report.equal) {
    lines.push_back(
        "This record is not replicated, because it is older than the horizon and every member that "
        "holds it is behind.");
  } else if (const auto sources = frozen_sources(key_report); !sources.empty() && !takers.empty()) {
    lines.push_back(s_of(sources, " is", " are") +
                    " frozen and cannot send it until you run `starling node thaw`.");
  } else if (has_winner && !takers.empty()) {
    lines.front() += " " + names_of(takers) + " will receive it in the next repair.";
  }
  if ((has_winner || key_report.has_elements() || differs_under_rule(key_report)) &&
      !frozen.empty()) {
    lines.push_back(s_of(frozen,
                         " is frozen and receives no records until you run `starling node thaw`.",
                         " are frozen and receive no records until you run `starling node thaw`."));
  }
  for (const auto& holder : key_report.members) {
    const auto problem = key_report.disk_problems.find(holder.id);
    if (problem == key_report.disk_problems.end() || !may_need_repair(holder, key_report)) continue;
    lines.push_back(fmt::format("{} {}, which can block repair until you free up space.",
                                escaped(holder.name), problem->second));
  }
  if (key_report.has_elements()) {
    lines.push_back(
        !key_report.are_elements_equal()
            ? "The members hold different elements or increments. These are merged one by one."
        : key_report.elements_partial.value_or(false)
            ? "Only the first elements were compared. Use starling diff to compare the rest."
            : "All members that responded hold the same elements and increments.");
  }
  if (key_report.kind) lines.push_back("difference: " + kind_text(*key_report.kind) + ".");
  if (!unknown.empty()) {
    lines.push_back(
        s_of(unknown, " could not be checked: ", " could not be checked; first reason: ") +
        why_unknown(*unknown.front()) + ".");
  }
  if (!rescued.empty()) {
    lines.push_back("Another version is on the rescue list of " + names_of(rescued) + ".");
  }
  return lines;
}

std::string next_step(const KeyReport& key_report) {
  if (std::ranges::any_of(key_report.members, is_rescued)) return "starling conflicts rescue list";
  if (key_report.equal) return "";
  const bool is_blocked =
      !frozen_sources(key_report).empty() ||
      std::ranges::any_of(key_report.members, [&](const Holder& one) {
        return may_need_repair(one, key_report) && cannot_receive(one, key_report);
      });
  const auto space = key_report.subject.space.value_or("");
  const auto database = space.starts_with("db") ? " --db " + shell_word(space.substr(2)) : "";
  if (!key_report.are_elements_equal() || key_report.elements_partial.value_or(false) ||
      differs_under_rule(key_report)) {
    return "starling diff --all" + database + " --prefix " +
           shell_word(key_report.subject.key.value_or("")) +
           (is_blocked ? "        starling doctor" : "");
  }
  if (is_blocked) return "starling doctor";
  const auto differs = std::ranges::find_if(key_report.members, [](const Holder& one) {
    return !one.self && one.verdict != WhyVerdict::ruled && one.verdict != WhyVerdict::wins &&
           one.verdict != WhyVerdict::agrees;
  });
  if (differs == key_report.members.end())
    return "starling check --all --within 30s";  // This node differs.
  if (differs->verdict == WhyVerdict::unknown) return "starling members";
  return "starling check --all --within 30s        starling diff " + shell_word(differs->name) +
         database;
}

}
