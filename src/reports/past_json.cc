#include "reports/past_json.h"

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include "api/past.h"
#include "core/hex.h"
#include "crdt/element.h"
#include "crdt/stream.h"
#include "history/limits.h"
#include "reports/element_texts.h"
#include "reports/json_parts.h"

namespace starling::reports {
namespace {

// The enumerators of the API are in the same order as those of the history.
static_assert(std::to_underlying(api::ChangeKind::ttl_changed) ==
              std::to_underlying(history::Change::Kind::ttl_changed));
static_assert(std::to_underlying(api::UndoOutcome::not_kept) ==
              std::to_underlying(history::Outcome::not_kept));
static_assert(std::to_underlying(api::PastErrorKind::gap) ==
              std::to_underlying(history::QueryError::Kind::gap));

api::PastErrorKind error_kind_of(node::PastPage::RefusalReason reason) {
  using enum api::PastErrorKind;
  return std::array{none, history_off, was_offline, behind, frozen}.at(std::to_underlying(reason));
}

std::optional<std::uint64_t> time_of_cut(std::optional<core::Cut> cut) {
  if (!cut || *cut >= history::Ledger::never) return std::nullopt;
  return cut->second * 1000;
}

// JSON takes up to six bytes for one. Where that would exceed base64, this uses base64.
api::Binary compact_binary(core::Bytes bytes) {
  const auto escapes = std::ranges::count_if(
      bytes, [](unsigned char byte) { return byte < ' ' || byte == '"' || byte == '\\'; });
  api::Binary field = std::move(bytes);
  field.prefers_base64 =
      field->size() > history::limits::preview_bytes && 15 * escapes > std::ssize(*field);
  return field;
}

api::PastValue past_value(const history::Value& value, crdt::Type type, core::BytesView name = {}) {
  api::PastValue report;
  if (type == crdt::Type::zset) {
    report.value = crdt::score_text(value.score);
  } else if (type != crdt::Type::set) {
    report.value = compact_binary(payload_text(type, name, value.text));
  }
  if (value.expiry_ms != 0) report.expiry = value.expiry_ms;
  return report;
}

api::Key typed_key(core::BytesView key, crdt::Type type) {
  auto report = reported_key(key);
  report.key_type = std::string{crdt::name_of(type)};
  return report;
}

api::PastKey past_entry(const history::PastKey& key, const MemberNames& names) {
  api::PastKey report{.subject = typed_key(key.key, key.type),
                      .expiry = key.expiry_ms,
                      .not_kept = key.not_kept,
                      .expired_since = key.expired_since,
                      .last = key.is_last};
  auto& values = report.values;
  for (const auto& [name, value] : key.values) {
    if (key.type == crdt::Type::stream && crdt::entry_of_name(name)) {
      values.push_back({.value = compact_binary(fields_as_netstrings(value.text))});
    } else {
      values.push_back(past_value(value, key.type, name));
    }
    if (key.type != crdt::Type::string)
      values.back().element = compact_binary(element_label(key.type, name, names));
  }
  return report;
}

api::PastChange past_entry(const history::Change& change, const MemberNames& names) {
  api::PastChange report{.subject = typed_key(change.key, change.type),
                         .change = static_cast<api::ChangeKind>(change.kind),
                         .hlc = text_of(change.stamp.hlc),
                         .until_ms = time_of_cut(core::cut_of(change.stamp.hlc)),
                         .origin = name_in(names, change.stamp.origin),
                         .origin_id = core::to_text(change.stamp.origin)};
  if (change.type > crdt::Type::string)
    report.subject.element = element_label(change.type, change.name, names);
  if (change.before) report.before = past_value(*change.before, change.type, change.name);
  if (change.after) report.after = past_value(*change.after, change.type, change.name);
  if (change.is_oldest_listed) report.has_earlier = true;
  return report;
}

api::PastActivity past_entry(const history::Activity& activity) {
  return {.until_ms = time_of_cut(activity.cut),
          .origin_id = core::to_text(activity.member),
          .prefix = activity.prefix,
          .written = activity.written,
          .deleted = activity.deleted,
          .ttl_shortened = activity.ttl_shortened};
}

api::UndoPlan past_entry(const history::KeyPlan& plan) {
  api::UndoPlan report{.subject = typed_key(plan.key, plan.type),
                       .outcome = static_cast<api::UndoOutcome>(plan.outcome)};
  if (plan.present) report.present = past_value(*plan.present, crdt::Type::string);
  if (plan.wanted) report.wanted = past_value(*plan.wanted, crdt::Type::string);
  return report;
}

api::UndoCounts undo_counts(const std::vector<history::KeyPlan>& plans) {
  api::UndoCounts counts;
  crdt::Decimal surplus;
  for (const auto& plan : plans) {
    if (plan.is_last) ++counts.keys.numbers[std::to_underlying(plan.outcome)];
    counts.popped_items += plan.popped_items;
    if (plan.uploaded_entries > 0)
      counts.uploaded_entries = counts.uploaded_entries.value_or(0) + plan.uploaded_entries;
    surplus = surplus + plan.surplus;
    for (const auto& one : plan.restores) {
      if (!core::is_element(one.key)) continue;
      if (one.payload && !one.is_only_ttl) ++counts.elements;
      if (!one.payload && core::split_element(one.key).kind == core::Kind::item)
        counts.removes_items = true;
    }
  }
  counts.surplus = surplus.text();
  return counts;
}

api::PastError past_error(const history::QueryError& query_error) {
  api::PastError report{.kind = static_cast<api::PastErrorKind>(query_error.kind)};
  if (query_error.kind == history::QueryError::Kind::excluded) return report;
  report.at_ms = time_of_cut(query_error.cut);
  report.earlier_ms = time_of_cut(query_error.earlier);
  report.later_ms = time_of_cut(query_error.later);
  if (query_error.writer) report.origin_id = core::to_text(query_error.writer);
  return report;
}

api::PastPage page_summary(const node::PastPage& past, core::Hlc now) {
  api::PastPage report{
      .cursor = "0", .now_ms = now.ms(), .refused = !past.page || past.page->is_refused};
  if (past.written != core::Hlc{})
    report.written_until_ms = time_of_cut(core::cut_of(past.written));
  if (!past.page) {
    report.reason = api::PastError{.kind = error_kind_of(past.refusal_reason)};
    return report;
  }
  const auto& page = *past.page;
  if (!page.cursor.empty()) report.cursor = core::to_hex(page.cursor);
  report.keys_read = page.keys_read;
  const api::HistoryReach reach{.seconds_ms = time_of_cut(page.reach[0]),
                                .hours_ms = time_of_cut(page.reach[1]),
                                .days_ms = time_of_cut(page.reach[2])};
  report.reach.emplace(std::nullopt);
  if (reach.seconds_ms || reach.hours_ms || reach.days_ms) report.reach.emplace(reach);
  if (page.query_error) report.reason = past_error(*page.query_error);
  if (!page.plans.empty()) report.counts = undo_counts(page.plans);
  if (past.may_be_stale) report.may_be_stale = true;
  return report;
}

}

std::vector<std::string> past_json(const node::PastPage& past, const node::Status& status,
                                   bool lists_plans) {
  std::vector<std::string> lines;
  if (const auto& page = past.page) {
    const auto names =
        page->changes.empty() && page->keys.empty() ? MemberNames{} : names_of(status);
    for (const auto& key : page->keys) lines.push_back(api::to_line(past_entry(key, names)));
    for (const auto& change : page->changes)
      lines.push_back(api::to_line(past_entry(change, names)));
    for (const auto& activity : page->activity) lines.push_back(api::to_line(past_entry(activity)));
    for (const auto& plan : page->plans) {
      if (plan.is_last && (lists_plans || plan.outcome == history::Outcome::not_kept))
        lines.push_back(api::to_line(past_entry(plan)));
    }
  }
  lines.push_back(api::to_line(page_summary(past, status.hlc)));
  return lines;
}

}
