#include "tools/starling/format/key_report.h"

#include <algorithm>

#include "tools/starling/format/fields.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

constexpr std::size_t hash_digits_shown = 8;

Holder holder_of(const Json& row) {
  const bool has_size = row.contains("bytes") && !row["bytes"].is_null();
  return {.name = text_field(row, "name"),
          .is_self = is_true(row, "self"),
          .answer = text_field(row, "answer"),
          .verdict = text_field(row, "verdict"),
          .because = text_field(row, "because"),
          .hlc = text_field(row, "hlc"),
          .origin = text_field(row, "origin"),
          .hash = text_field(row, "hash"),
          .age_ms = number_field(row, "age_ms"),
          .bytes = has_size ? std::optional{number_field(row, "bytes")} : std::nullopt,
          .expiry_ms = number_field(row, "expiry"),
          .is_tombstone = is_true(row, "tombstone"),
          .is_expired = is_true(row, "expired"),
          .is_rescued = is_true(row, "rescued"),
          .is_frozen = is_true(row, "frozen"),
          .is_behind = is_true(row, "behind"),
          .elements = number_field(row, "elements"),
          .elements_hash = text_field(row, "elements_hash"),
          .type = text_field(row, "reads_type"),
          .sum = text_field(row, "sum"),
          .id = text_field(row, "id"),
          .conflict_rule = text_field(row, "conflict_rule"),
          .siblings = number_field(row, "siblings"),
          .reads_hash = text_field(row, "reads_hash")};
}

std::string why_unknown(const Holder& holder) {
  if (holder.answer == "unlinked") return "no link to it";
  if (holder.answer == "silent") return "did not respond in time";
  if (holder.answer == "omitted") return "its version is not among the newest";
  if (holder.answer == "loading") return "opening its store";
  return holder.answer == "busy" ? "it is overloaded" : holder.answer;
}

std::string why_it_loses(const std::string& rule) {
  if (rule == "deleted") return "its key was deleted or replaced later";
  if (rule == "hlc") return "older";
  if (rule == "origin") return "same time, smaller node id";
  if (rule == "amended") return "older TTL";
  if (rule == "value_hash") return "same stamp, different bytes: corruption";
  return "same stamp, different flags: corruption";
}

// In the words of `starling diff`.
std::string kind_text(const std::string& kind) {
  if (kind == "missing") return "only on some members";
  if (kind == "deleted") return "deleted on some members";
  if (kind == "ttl") return "TTL differs";
  return kind == "invisible" ? "invisible to clients" : "different " + escaped(kind);
}

// "reads 5f1c09ab… (max of 2 writes)"
std::string fate_under_rule(const Holder& holder) {
  if (holder.reads_hash.empty() && holder.type.empty()) return "reads as absent";
  const auto value = holder.reads_hash.empty()
                         ? "a value"
                         : escaped(holder.reads_hash.substr(0, hash_digits_shown)) + "…";
  const std::uint64_t writes = holder.siblings + (holder.hlc.empty() ? 0U : 1U);
  return "reads " + value + " (" + escaped(holder.conflict_rule) + " of " + grouped(writes) +
         (writes == 1 ? " write)" : " writes)");
}

std::string fate_of(const Holder& holder) {
  if (holder.verdict == "ruled") return fate_under_rule(holder);
  if (holder.verdict == "wins") return "wins";
  if (holder.verdict == "loses") return "loses (" + why_it_loses(holder.because) + ")";
  if (holder.verdict == "missing") return "missing";
  if (holder.verdict == "agrees") return "absent, as expected";
  if (holder.verdict == "corrupt") return "corrupt: treated as missing";
  return "?  " + why_unknown(holder);
}

std::string fate_with_state(const Holder& holder) {
  auto fate = fate_of(holder);
  if (holder.is_expired) fate += ", expired";
  if (holder.is_frozen) fate += ", frozen";
  if (holder.is_behind) fate += ", behind";
  if (holder.is_rescued) fate += ", another version rescued";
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
  for (const auto& holder : key_report.holders) {
    if (is_meant(holder)) meant.push_back(&holder);
  }
  return meant;
}

bool is_counter(const Holder& holder) {
  return !holder.sum.empty() || (holder.type == "string" && holder.elements > 0);
}

bool needs_winner(const Holder& holder) {
  return holder.verdict == "loses" || holder.verdict == "missing" || holder.verdict == "corrupt";
}

std::string s_of(const std::vector<const Holder*>& subjects, const char* one, const char* many) {
  return names_of(subjects) + (subjects.size() == 1 ? one : many);
}

const Holder* winner_of(const KeyReport& key_report) {
  const auto found = std::ranges::find(key_report.holders, "wins", &Holder::verdict);
  return found == key_report.holders.end() ? nullptr : &*found;
}

bool differs_under_rule(const KeyReport& key_report) {
  return key_report.rule == "conflict_rule" && !key_report.kind.empty();
}

std::string headline(const KeyReport& key_report) {
  if (key_report.rule == "conflict_rule") {
    return key_report.is_equal
               ? "All members agree; a conflict rule decides between concurrent writes."
               : "rule: a conflict rule decides between concurrent writes; otherwise the later "
                 "write wins.";
  }
  const auto* winner = winner_of(key_report);
  if (key_report.rule == "deleted") {
    return "rule: the key was deleted or replaced later, which removes this element.";
  }
  if (key_report.has_elements && (winner == nullptr || winner->is_tombstone)) {
    if (winner != nullptr) return "rule: the latest delete wins and removes all older elements.";
    return those(key_report, is_counter).empty()
               ? "rule: a collection combines the elements written on all members."
               : "rule: a counter is the sum of the increments made on all members.";
  }
  if (winner == nullptr) {
    const std::string what = key_report.is_element ? "a record of this element" : "this key";
    const auto& holders = key_report.holders;
    const auto silent = std::ranges::count(holders, "unknown", &Holder::verdict);
    if (silent == std::ssize(holders)) return "unknown: no member responded.";
    if (std::ranges::contains(holders, "corrupt", &Holder::verdict))
      return "unknown: the only copies that were found are corrupt.";
    return silent == 0 ? "rule: no member holds " + what + "."
                       : "unknown: only members that did not respond might hold " + what + ".";
  }
  if (key_report.rule == "value_hash" || key_report.rule == "flags") {
    return "rule: different records have the same stamp, which indicates corruption. The larger "
           "(hash, flags, expiry) wins.";
  }
  if (key_report.is_equal) {
    const auto what = winner->is_tombstone ? "deleted " : "written ";
    return "All members agree; " + (what + age_text(Milliseconds{winner->age_ms})) + " ago by " +
           escaped(winner->origin) + ".";
  }
  if (key_report.rule == "amended") {
    return "rule: all hold the same value; the latest TTL change wins.";
  }
  if (key_report.rule == "origin")
    return "rule: when writes have the same timestamp, the larger node id wins.";
  return "rule: the later write wins.";
}

bool cannot_receive(const Holder& holder) {
  return holder.is_frozen || !holder.disk_problem.empty();
}

// The members that hold the winning record, if all of them are frozen.
std::vector<const Holder*> frozen_sources(const KeyReport& key_report) {
  auto winners = those(key_report, [](const Holder& one) { return one.verdict == "wins"; });
  if (!std::ranges::all_of(winners, &Holder::is_frozen)) winners.clear();
  return winners;
}

// When elements or concurrent writes differ, the report does not say which member is missing some.
bool may_need_repair(const Holder& holder, const KeyReport& key_report) {
  return needs_winner(holder) || !key_report.are_elements_equal || differs_under_rule(key_report);
}

// A node that is behind sends no records from below the horizon. True if only such nodes hold the
// winning record.
bool is_stuck_below_horizon(const KeyReport& key_report) {
  const auto winners = those(key_report, [](const Holder& one) { return one.verdict == "wins"; });
  return key_report.is_below_horizon && !winners.empty() &&
         std::ranges::all_of(winners, &Holder::is_behind);
}

}

Outcome<KeyReport> parse_key_report(const std::string& json) {
  const auto object = parse_json(json);
  const bool is_why = object.is_object() && text_field(object, "type") == "why" &&
                      object.contains("members") && object["members"].is_array();
  const auto key = is_why ? key_field(object) : std::nullopt;
  if (!key) {
    return cannot_parse("the node's reply to STARLING WHY");
  }
  KeyReport key_report{
      .key = *key,
      .is_equal = is_true(object, "equal"),
      .rule = text_field(object, "rule"),
      .is_below_horizon = is_true(object, "below_horizon"),
      .horizon = text_field(object, "horizon"),
      .holders = {},
      .has_elements = object.contains("elements_equal"),
      .are_elements_equal = !object.contains("elements_equal") || is_true(object, "elements_equal"),
      .are_elements_partial = is_true(object, "elements_partial"),
      .is_element = object.contains("key_type"),
      .kind = text_field(object, "kind"),
      .space = space_field(object)};
  for (const auto& row : object["members"]) {
    if (row.is_object()) key_report.holders.push_back(holder_of(row));
  }
  return key_report;
}

std::vector<std::string> row_of(const Holder& holder) {
  const bool has_record = !holder.hlc.empty();
  const auto size = holder.bytes ? grouped(*holder.bytes) : "–";
  const auto bytes = !holder.is_tombstone ? size : holder.type.empty() ? "deleted" : "replaced";
  return {escaped(holder.name),
          has_record ? stamp_text(holder.hlc, Milliseconds{holder.age_ms}) : "–",
          has_record ? shortened(holder.origin, origin_columns_max) : "–",
          has_record ? bytes : "–",
          has_record && !holder.is_tombstone && !holder.hash.empty()
              ? escaped(holder.hash.substr(0, hash_digits_shown)) + "…"
              : "–",
          fate_with_state(holder)};
}

std::vector<std::string> plain_row(const Holder& holder) {
  return {escaped(holder.name),
          escaped(holder.answer),
          escaped(holder.verdict),
          escaped(holder.because),
          escaped(holder.hlc),
          escaped(holder.origin),
          holder.bytes ? std::to_string(*holder.bytes) : "",
          escaped(holder.hash),
          holder.is_tombstone ? "tombstone" : "",
          holder.expiry_ms == 0 ? "" : std::to_string(holder.expiry_ms)};
}

std::string elements_cell(const Holder& holder) {
  if (holder.elements == 0) return "–";
  auto content = (holder.type.empty() ? "" : holder.type + " of ") + grouped(holder.elements);
  if (is_counter(holder)) content = holder.sum.empty() ? "a counter" : "sum " + holder.sum;
  return escaped(content) + ", checksum " +
         escaped(holder.elements_hash.substr(0, hash_digits_shown)) + "…";
}

std::vector<std::string> verdict_lines(const KeyReport& key_report) {
  std::vector<std::string> lines{headline(key_report)};
  if (key_report.rule == "conflict_rule") {
    lines.push_back(
        "WRITTEN and BY describe the newest write, which may not be the one that clients read.");
  }
  const auto takers = those(
      key_report, [](const Holder& one) { return needs_winner(one) && !cannot_receive(one); });
  const auto frozen = those(key_report, [&](const Holder& one) {
    return may_need_repair(one, key_report) && one.is_frozen;
  });
  const auto unknown =
      those(key_report, [](const Holder& one) { return one.verdict == "unknown"; });
  const auto rescued = those(key_report, [](const Holder& one) { return one.is_rescued; });
  const bool has_winner = winner_of(key_report) != nullptr || key_report.rule == "deleted";
  if (is_stuck_below_horizon(key_report) && !key_report.is_equal) {
    lines.push_back(
        "This record is not replicated, because it is older than the horizon and every member that "
        "holds it is behind.");
  } else if (const auto sources = frozen_sources(key_report); !sources.empty() && !takers.empty()) {
    lines.push_back(s_of(sources, " is", " are") +
                    " frozen and cannot send it until you run `starling node thaw`.");
  } else if (has_winner && !takers.empty()) {
    lines.front() += " " + s_of(takers, " will receive it in the next repair.",
                                " will receive it in the next repair.");
  }
  if ((has_winner || key_report.has_elements || differs_under_rule(key_report)) &&
      !frozen.empty()) {
    lines.push_back(s_of(frozen,
                         " is frozen and receives no records until you run `starling node thaw`.",
                         " are frozen and receive no records until you run `starling node thaw`."));
  }
  for (const auto& holder : key_report.holders) {
    if (holder.disk_problem.empty() || !may_need_repair(holder, key_report)) continue;
    lines.push_back(escaped(holder.name) + " " + holder.disk_problem +
                    ", which can block repair until you free up space.");
  }
  if (key_report.has_elements) {
    lines.push_back(
        !key_report.are_elements_equal
            ? "The members hold different elements or increments. These are merged one by one."
        : key_report.are_elements_partial
            ? "Only the first elements were compared. Use starling diff to compare the rest."
            : "All members that responded hold the same elements and increments.");
  }
  if (!key_report.kind.empty()) lines.push_back("difference: " + kind_text(key_report.kind) + ".");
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
  if (std::ranges::any_of(key_report.holders, &Holder::is_rescued))
    return "starling conflicts rescue list";
  const auto* differs = [&]() -> const Holder* {
    for (const auto& holder : key_report.holders) {
      if (holder.verdict == "ruled") continue;
      if (!holder.is_self && holder.verdict != "wins" && holder.verdict != "agrees") return &holder;
    }
    return nullptr;
  }();
  if (key_report.is_equal) return "";
  const bool is_blocked = !frozen_sources(key_report).empty() ||
                          std::ranges::any_of(key_report.holders, [&](const Holder& one) {
                            return may_need_repair(one, key_report) && cannot_receive(one);
                          });
  const auto& space = key_report.space;
  const auto database = space.starts_with("db") ? " --db " + shell_word(space.substr(2)) : "";
  if (!key_report.are_elements_equal || key_report.are_elements_partial ||
      differs_under_rule(key_report)) {
    return "starling diff --all" + database + " --prefix " + shell_word(key_report.key) +
           (is_blocked ? "        starling doctor" : "");
  }
  if (is_blocked) return "starling doctor";
  if (differs == nullptr) return "starling check --all --within 30s";  // This node differs.
  if (differs->verdict == "unknown") return "starling members";
  return "starling check --all --within 30s        starling diff " + shell_word(differs->name) +
         database;
}

}
