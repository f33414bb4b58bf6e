#include "reports/anchors_json.h"

#include <ranges>

#include "core/hex.h"
#include "reports/element_texts.h"
#include "reports/json_parts.h"
#include "text/encoding.h"

namespace starling::reports {
namespace {

Json anchored_hours_json(const policy::AnchoredHours& hours) {
  auto rows = Json::array();
  for (const auto& [cut, hour] : hours | std::views::reverse) {
    auto& row = rows.emplace_back();
    const auto* const confirmed = hour.confirmed();
    row["hour_ms"] = cut.second * 1000;
    row["confirmed"] = confirmed != nullptr;
    if (confirmed != nullptr) {
      row["items"] = confirmed->items;
      row["root"] = confirmed->root;
    }
    if (!hour.own_root.empty()) row["own_root"] = hour.own_root;
    auto& anchors = row["anchors"] = Json::array();
    for (const auto& [key, one] : hour.witnesses)
      anchors.push_back(
          {{"key", key}, {"items", one.items}, {"root", one.root}, {"hash", one.anchor}});
  }
  return rows;
}

Json signed_anchor_json(const char* type, const SignedAnchor& anchor) {
  Json json{{"type", type}, {"text", anchor.text}};
  if (anchor.signature.empty()) return json;
  json["public_key"] = text::to_base64(anchor.public_key);
  json["signature"] = text::to_base64(anchor.signature);
  return json;
}

Json item_name_json(const char* type, const EvidenceItem& item) {
  Json json{{"type", type}, {"database", item.database}};
  put_bytes(json, "key", item.key);
  json["key_type"] = item.type;
  if (item.type != "string") put_bytes(json, "element", item.element);
  return json;
}

}

const membership::Contact* member_with_key(const membership::Roster& roster,
                                           const std::string& key) {
  for (const auto& [id, contact] : roster.contacts()) {
    if (key.starts_with(core::to_hex(contact.key.substr(0, 1))) && core::to_hex(contact.key) == key)
      return &contact;
  }
  return nullptr;
}

std::string member_keys_json(const membership::Roster& roster) {
  auto members = Json::array();
  for (const auto& [id, contact] : roster.contacts())
    members.push_back({{"id", core::to_text(id)}, {"key", core::to_hex(contact.key)}});
  return dump({{"type", "keys"}, {"members", std::move(members)}});
}

std::string anchors_json(const policy::Specification* followed, const policy::AnchoredHours& hours,
                         const policy::AnchorMetrics& metrics, const membership::Roster& roster,
                         core::Hlc now) {
  Json json{{"type", "anchors"}, {"now_ms", now.ms()}, {"on", followed != nullptr}};
  if (followed == nullptr) return dump(json);
  const auto& terms = *followed->anchors;
  json["specification"] = followed->id;
  json["since_ms"] = terms.since * 1000;
  json["prefixes"] = terms.prefixes;
  json["verification"] = terms.is_verified_by_all ? "maximum" : "witnesses";
  for (const auto& key : terms.witnesses) {
    auto& witness = json["witnesses"].emplace_back();
    witness["key"] = key;
    if (const auto* const member = member_with_key(roster, key)) {
      witness["id"] = core::to_text(member->id);
      witness["name"] = member->name;
    }
  }
  json["judged"] = metrics.hours;
  json["confirmed"] = metrics.confirmed;
  json["disputed"] = metrics.disputed;
  json["missed_in_a_row"] = metrics.missed_in_a_row ? Json(*metrics.missed_in_a_row) : Json{};
  if (metrics.pass_ms) json["pass_ms"] = *metrics.pass_ms;
  json["problem"] = metrics.problem;
  json["advice"] = metrics.advice;
  json["hours"] = anchored_hours_json(hours);
  return dump(json);
}

std::string signed_hours_json(const policy::AnchoredHours& hours,
                              const std::vector<SignedAnchor>& signatures) {
  Json json{{"hours", anchored_hours_json(hours)}, {"signed", Json::array()}};
  for (const auto& one : signatures) json["signed"].push_back(signed_anchor_json("anchor", one));
  std::size_t anchors = 0;
  for (const auto& [cut, hour] : hours) anchors += hour.witnesses.size();
  json["signatures_left_out"] = anchors - signatures.size();
  return dump(json);
}

std::string evidence_line(const EvidenceSummary& summary) {
  Json json{{"type", "summary"},
            {"hour_ms", summary.hour.second * 1000},
            {"items", summary.items},
            {"with_value", summary.with_value},
            {"changed", summary.changed},
            {"added", summary.added},
            {"compared", summary.is_compared}};
  for (const auto& [item, kind, after, up_to] : summary.changes) {
    auto shown = item;
    for (const auto type : {crdt::Type::list, crdt::Type::stream}) {
      if (item.type == crdt::name_of(type)) shown.element = element_label(type, item.element, {});
    }
    auto& change = json["changes"].emplace_back(item_name_json(kind, shown));
    change["after_ms"] = after.second * 1000;
    if (up_to) change["up_to_ms"] = up_to->second * 1000;
  }
  return dump(json) + "\n";
}

std::string evidence_line(const EvidenceHead& head) {
  Json json{{"type", "evidence"}, {"format", 1}, {"database", head.database}};
  put_bytes(json, "prefix", head.prefix);
  json["first"] = head.first;
  auto& path = json["path"] = Json::array();
  for (const auto& hash : head.path) path.push_back(core::to_hex(hash));
  return dump(json) + "\n";
}

std::string evidence_line(const EvidenceItem& item) {
  auto json = item_name_json("item", item);
  if (item.mask.empty()) {
    json["hash"] = core::to_hex(item.inner);
  } else {
    if (!item.long_name.empty()) put_bytes(json, "long_name", item.long_name);
    put_bytes(json, "value", item.value);
    json["mask"] = core::to_hex(item.mask);
  }
  return dump(json) + "\n";
}

std::string evidence_line(const char* type, const SignedAnchor& anchor) {
  return dump(signed_anchor_json(type, anchor)) + "\n";
}

}
