// The answer of `STARLING DIFF`.

#include <algorithm>
#include <utility>

#include "reports/element_texts.h"
#include "reports/json.h"
#include "reports/json_parts.h"

namespace starling::reports {
namespace {

// The kinds and winners of the API are in the same order.
static_assert(spellings(api::DiffKind{}).size() == diff::kind_count);
static_assert(std::to_underlying(api::DiffWinner::merged) ==
              std::to_underlying(diff::Winner::merged));

api::DiffState reported_state(const diff::State& state, const MemberNames& names, Values values) {
  api::DiffState report{.type = std::string{crdt::name_of(state.type)}};
  if (state.elements > 0) report.elements = state.elements;
  if (state.bytes > 0) report.bytes = state.bytes;
  if (state.expiry_ms > 0) report.expiry = state.expiry_ms;
  if (values == Values::shown && !state.value.empty()) report.value = state.value;
  if (state.changed.origin) {
    report.hlc = text_of(state.changed.hlc);
    report.origin = name_in(names, state.changed.origin);
  }
  return report;
}

}

std::string diff_entry_json(const diff::Entry& entry, const MemberNames& names, core::Hlc now,
                            Values values) {
  api::DiffEntry report{.db = core::space_of(entry.key),
                        .key = core::decode_key(entry.key).value_or(entry.key),
                        .kind = static_cast<api::DiffKind>(entry.kind),
                        .winner = static_cast<api::DiffWinner>(entry.winner),
                        .age_ms = ms_since(entry.changed, now),
                        .a = reported_state(entry.a, names, values),
                        .b = reported_state(entry.b, names, values)};
  if (entry.elements_differ > 0) report.elements_differ = entry.elements_differ;
  if (values == Values::hidden || entry.elements.empty()) return api::to_line(report);
  auto& elements = report.elements.emplace();
  for (auto [name, a, b] : entry.elements) {
    const auto type = std::max(a.type, b.type);
    for (auto* side : {&a, &b}) side->value = payload_text(type, name, side->value);
    elements.push_back({.element = element_label(type, name, names),
                        .a = reported_state(a, names, values),
                        .b = reported_state(b, names, values)});
  }
  return api::to_line(report);
}

std::string diff_page_json(const diff::Page& page, core::Hlc now) {
  if (!page.summary)
    return api::to_line(api::DiffProgress{.keys = page.keys, .records = page.records});
  const auto& summary = *page.summary;
  api::DiffSummary report{.a = summary.a_name,
                          .b = summary.b_name,
                          .equal = summary.is_equal(),
                          .keys_differ = page.keys,
                          .in_flight = summary.in_flight,
                          .a_frozen = summary.is_a_frozen,
                          .b_frozen = summary.is_b_frozen,
                          .records = page.records,
                          .questions = summary.questions,
                          .bytes = summary.bytes,
                          .failure = summary.failure};
  if (summary.failure_cause == diff::FailureCause::no_link)
    report.failure_code = api::Reason::no_link;
  if (summary.failure_cause == diff::FailureCause::other) report.failure_code = api::Reason::other;
  for (const auto& group : summary.groups) {
    const api::Counts<api::DiffKind> kinds{group.kinds};
    report.groups.push_back({.db = group.database,
                             .oldest_age_ms = ms_since(group.oldest, now),
                             .prefix = group.prefix,
                             .kinds = kinds});
    report.keys_differ -= std::min(report.keys_differ, kinds[api::DiffKind::invisible]);
  }
  return api::to_line(report);
}

}
