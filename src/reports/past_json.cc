#include "reports/past_json.h"

#include <algorithm>
#include <array>
#include <utility>

#include "core/hex.h"
#include "crdt/element.h"
#include "crdt/stream.h"
#include "history/limits.h"
#include "reports/element_texts.h"
#include "reports/json_parts.h"
#include "text/encoding.h"

namespace starling::reports {
namespace {

// In the order of the enumerators.
constexpr std::array change_names{"written", "deleted", "deleted_with_key", "incremented",
                                  "ttl_changed"};
constexpr std::array undo_outcome_names{
    "unchanged",        "spared",      "popped",  "changed_since", "expired",
    "popped_elsewhere", "ttl_changed", "counted", "overwritten",   "recreated",
    "deleted",          "created",     "not_kept"};
constexpr std::array query_error_names{"bad_cursor",   "excluded",    "future",
                                       "beyond_reach", "downsampled", "gap"};
constexpr std::array past_refusal_names{"none", "history_off", "was_offline", "behind", "frozen"};
static_assert(change_names.size() == std::to_underlying(history::Change::Kind::ttl_changed) + 1);
static_assert(undo_outcome_names.size() == std::to_underlying(history::Outcome::not_kept) + 1);
static_assert(query_error_names.size() == std::to_underlying(history::QueryError::Kind::gap) + 1);
static_assert(past_refusal_names.size() ==
              std::to_underlying(node::PastPage::RefusalReason::frozen) + 1);

void put_cut(Json& json, const char* name, std::optional<core::Cut> cut) {
  if (cut && *cut < history::Ledger::never) json[name] = cut->second * 1000;
}

// JSON takes up to six bytes for one. Where that would exceed base64, this uses base64.
void put_compact(Json& json, const std::string& name, core::BytesView bytes) {
  const auto escapes = std::ranges::count_if(
      bytes, [](unsigned char byte) { return byte < ' ' || byte == '"' || byte == '\\'; });
  if (bytes.size() <= history::limits::preview_bytes || 15 * escapes <= std::ssize(bytes))
    return put_bytes(json, name, bytes);
  json[name + "_b64"] = text::to_base64(bytes);
}

// A score is a text, because JSON has no infinity.
Json past_value(const history::Value& value, crdt::Type type, core::BytesView name = {}) {
  auto json = Json::object();
  if (type == crdt::Type::zset) {
    json["value"] = crdt::score_text(value.score);
  } else if (type != crdt::Type::set) {
    put_compact(json, "value", payload_text(type, name, value.text));
  }
  if (value.expiry_ms != 0) json["expiry"] = value.expiry_ms;
  return json;
}

Json past_entry(const char* type, core::BytesView key, crdt::Type key_type) {
  Json json{{"type", type}};
  put_key(json, key);
  json["key_type"] = crdt::name_of(key_type);
  return json;
}

Json past_entry(const history::PastKey& key, const MemberNames& names) {
  auto json = past_entry("past", key.key, key.type);
  json["expiry"] = key.expiry_ms;
  json["not_kept"] = key.not_kept;
  json["expired_since"] = key.expired_since;
  json["last"] = key.is_last;
  auto& values = json["values"] = Json::array();
  for (const auto& [name, value] : key.values) {
    if (key.type == crdt::Type::stream && crdt::entry_of_name(name)) {
      put_compact(values.emplace_back(), "value", fields_as_netstrings(value.text));
    } else {
      values.push_back(past_value(value, key.type, name));
    }
    if (key.type != crdt::Type::string)
      put_compact(values.back(), "element", element_label(key.type, name, names));
  }
  return json;
}

Json past_entry(const history::Change& change, const MemberNames& names) {
  auto json = past_entry("change", change.key, change.type);
  if (change.type > crdt::Type::string)
    put_bytes(json, "element", element_label(change.type, change.name, names));
  json["change"] = change_names[std::to_underlying(change.kind)];
  json["hlc"] = text_of(change.stamp.hlc);
  put_cut(json, "until_ms", core::cut_of(change.stamp.hlc));
  json["origin"] = name_in(names, change.stamp.origin);
  json["origin_id"] = core::to_text(change.stamp.origin);
  if (change.before) json["before"] = past_value(*change.before, change.type, change.name);
  if (change.after) json["after"] = past_value(*change.after, change.type, change.name);
  if (change.is_oldest_listed) json["has_earlier"] = true;
  return json;
}

Json past_entry(const history::Activity& activity) {
  Json json{{"type", "activity"}};
  put_cut(json, "until_ms", activity.cut);
  json["origin_id"] = core::to_text(activity.member);
  put_bytes(json, "prefix", activity.prefix);
  json["written"] = activity.written;
  json["deleted"] = activity.deleted;
  json["ttl_shortened"] = activity.ttl_shortened;
  return json;
}

Json past_entry(const history::KeyPlan& plan) {
  auto json = past_entry("key", plan.key, plan.type);
  json["outcome"] = undo_outcome_names[std::to_underlying(plan.outcome)];
  if (plan.present) json["present"] = past_value(*plan.present, crdt::Type::string);
  if (plan.wanted) json["wanted"] = past_value(*plan.wanted, crdt::Type::string);
  return json;
}

void put_undo_counts(Json& json, const std::vector<history::KeyPlan>& plans) {
  std::array<std::uint64_t, undo_outcome_names.size()> keys{};
  std::uint64_t elements = 0;
  std::uint64_t popped_items = 0;
  crdt::Decimal surplus;
  for (const auto& plan : plans) {
    if (plan.is_last) ++keys[std::to_underlying(plan.outcome)];
    popped_items += plan.popped_items;
    surplus = surplus + plan.surplus;
    for (const auto& one : plan.restores) {
      if (one.payload && !one.is_only_ttl && core::is_element(one.key)) ++elements;
      if (!one.payload && core::is_element(one.key) &&
          core::split_element(one.key).kind == core::Kind::item)
        json["removes_items"] = true;
    }
  }
  for (std::size_t at = 0; at < keys.size(); ++at) json[undo_outcome_names[at]] = keys[at];
  json["elements"] = elements;
  json["popped_items"] = popped_items;
  json["surplus"] = surplus.text();
}

void put_query_error(Json& json, const history::QueryError& query_error) {
  json["kind"] = query_error_names[std::to_underlying(query_error.kind)];
  if (query_error.kind == history::QueryError::Kind::excluded) return;
  put_cut(json, "at_ms", query_error.cut);
  put_cut(json, "earlier_ms", query_error.earlier);
  put_cut(json, "later_ms", query_error.later);
  if (query_error.writer) json["origin_id"] = core::to_text(query_error.writer);
}

Json page_summary(const node::PastPage& past, core::Hlc now) {
  Json json{{"type", "page"}};
  json["cursor"] = past.page && !past.page->cursor.empty() ? core::to_hex(past.page->cursor) : "0";
  json["now_ms"] = now.ms();
  json["refused"] = !past.page || past.page->is_refused;
  if (past.written != core::Hlc{}) put_cut(json, "written_until_ms", core::cut_of(past.written));
  if (!past.page) {
    json["reason"]["kind"] = past_refusal_names[std::to_underlying(past.refusal_reason)];
    return json;
  }
  const auto& page = *past.page;
  json["keys_read"] = page.keys_read;
  put_cut(json["reach"], "seconds_ms", page.reach[0]);
  put_cut(json["reach"], "hours_ms", page.reach[1]);
  put_cut(json["reach"], "days_ms", page.reach[2]);
  if (page.query_error) put_query_error(json["reason"], *page.query_error);
  if (!page.plans.empty()) put_undo_counts(json["counts"], page.plans);
  return json;
}

}

std::vector<std::string> past_json(const node::PastPage& past, const node::Status& status,
                                   bool lists_plans) {
  std::vector<std::string> lines;
  if (const auto& page = past.page) {
    const auto names =
        page->changes.empty() && page->keys.empty() ? MemberNames{} : names_of(status);
    for (const auto& key : page->keys) lines.push_back(dump(past_entry(key, names)));
    for (const auto& change : page->changes) lines.push_back(dump(past_entry(change, names)));
    for (const auto& activity : page->activity) lines.push_back(dump(past_entry(activity)));
    for (const auto& plan : page->plans) {
      if (plan.is_last && (lists_plans || plan.outcome == history::Outcome::not_kept))
        lines.push_back(dump(past_entry(plan)));
    }
  }
  lines.push_back(dump(page_summary(past, status.hlc)));
  return lines;
}

}
