#include "reports/precedent_json.h"

#include <utility>

#include "api/json.h"
#include "api/rules.h"
#include "core/hex.h"
#include "core/key.h"
#include "reports/combine.h"
#include "reports/json_parts.h"

namespace starling::reports {
namespace {

using Kind = core::ConflictRule::Kind;
// For texts from outside. `Json` keeps the order of names, so it needs n² steps to parse n of them.
using Parsed = nlohmann::json;

// Fields are read one by one: the text may be that of another version of the program.
std::uint64_t number_in(const Parsed& json, const char* name) {
  const auto field = json.find(name);
  return field != json.end() && field->is_number_unsigned() ? field->get<std::uint64_t>() : 0;
}
std::string text_in(const Parsed& json, const char* name) {
  const auto field = json.find(name);
  return field != json.end() && field->is_string() ? field->get<std::string>() : "";
}
// Bytes are stored in hexadecimal, because keys need not be UTF-8.
core::Bytes bytes_in(const Parsed& json, const char* name) {
  const auto hex = text_in(json, name);
  core::Bytes bytes;
  for (std::size_t at = 0; at + 1 < hex.size(); at += 2) {
    bytes.push_back(static_cast<char>(core::from_hex(hex.substr(at, 2)).value_or(0)));
  }
  return bytes;
}

std::optional<Parsed> object_of(std::string_view text) {
  if (!is_flat_enough(text)) return std::nullopt;
  auto json = Parsed::parse(text, nullptr, false);
  return json.is_object() ? std::optional{std::move(json)} : std::nullopt;
}

core::Space database_in(const Parsed& json) {
  return static_cast<core::Space>(number_in(json, "database") % core::databases);
}

}

std::string precedent_text(const policy::Precedent& precedent) {
  auto preferred = Json::array();
  for (const auto node : precedent.rule.preferred) preferred.push_back(core::to_text(node));
  return dump({{"database", precedent.database},
               {"prefix", core::to_hex(precedent.prefix)},
               {"rule", core::name_of(precedent.rule.kind)},
               {"prefer", std::move(preferred)},
               {"after", core::to_hex(precedent.after)},
               {"until_ms", precedent.until_ms},
               {"revoked_ms", precedent.revoked_ms}});
}

std::optional<policy::Precedent> parse_precedent(std::string_view text) {
  const auto json = object_of(text);
  const auto kind = json ? core::conflict_rule_named(text_in(*json, "rule")) : std::nullopt;
  if (!kind) return std::nullopt;
  policy::Precedent precedent{.database = database_in(*json),
                              .prefix = bytes_in(*json, "prefix"),
                              .rule = {*kind, {}},
                              .after = bytes_in(*json, "after"),
                              .until_ms = number_in(*json, "until_ms"),
                              .revoked_ms = number_in(*json, "revoked_ms")};
  if (const auto preferred = json->find("prefer"); preferred != json->end()) {
    for (const auto& node : *preferred) {
      const auto id = node.is_string() ? core::from_hex(node.get<std::string>()) : std::nullopt;
      if (id) precedent.rule.preferred.push_back({*id});
    }
  }
  return precedent;
}

std::string verdict_text(const policy::Verdict& verdict) {
  return dump({{"database", verdict.database},
               {"key", core::to_hex(verdict.key)},
               {"rules", verdict.rules}});
}

std::optional<policy::Verdict> parse_verdict(std::string_view text) {
  const auto json = object_of(text);
  if (!json) return std::nullopt;
  policy::Verdict verdict{database_in(*json), bytes_in(*json, "key"), {}};
  if (const auto rules = json->find("rules"); rules != json->end()) {
    for (const auto& rule : *rules) {
      if (rule.is_string()) verdict.rules.push_back(rule.get<std::string>());
    }
  }
  return verdict;
}

policy::Verdict verdict_on(const ports::Kept& conflict, const std::optional<core::Bytes>& chosen) {
  policy::Verdict verdict{
      core::space_of(conflict.key), core::decode_key(conflict.key).value_or(core::Bytes{}), {}};
  const core::Record* const writes[] = {&conflict.winner, &conflict.record};
  const core::ConflictRules rules{{}, combine};
  const bool has_both = !conflict.winner.is_bare && !conflict.record.is_bare;
  const auto gives = [&](const core::ConflictRule& rule) {
    const auto read = rules.read(rule, writes, 0);
    return read.has_value() == chosen.has_value() && (!read || read->value == *chosen);
  };
  for (const auto kind : {Kind::together, Kind::merge_json, Kind::max, Kind::min}) {
    if (has_both && gives({kind, {}})) verdict.rules.emplace_back(core::name_of(kind));
  }
  for (const auto* write : writes) {
    const auto origin = write->head.stamp.origin;
    const bool is_known = !write->is_bare && gives({Kind::prefer, {origin}});
    if (is_known) verdict.rules.push_back("prefer " + core::to_text(origin));
  }
  return verdict;
}

std::string precedents_json(const policy::Documents& documents, const node::Status& status,
                            std::uint64_t now_ms) {
  const auto names = names_of(status);
  api::ConflictRules report;
  for (const auto& [id, precedent] : documents.precedents) {
    api::ConflictRule one{.id = id,
                          .rule = std::string{core::name_of(precedent.rule.kind)},
                          .prefix = precedent.prefix,
                          .database = precedent.database,
                          .in_force = precedent.is_in_force(now_ms),
                          .approved_ms = precedent.written.hlc.ms(),
                          .approved_on = name_in(names, precedent.written.origin),
                          .until_ms = precedent.until_ms,
                          .revoked_ms = precedent.revoked_ms};
    for (const auto node : precedent.rule.preferred) one.prefer.push_back(name_in(names, node));
    if (!precedent.after.empty()) one.after = precedent.after;
    report.rules.push_back(std::move(one));
  }
  for (const auto& one : policy::advise(documents.verdicts, documents.precedents, now_ms)) {
    report.advice.push_back({.rule = one.rule,
                             .hits = one.hits,
                             .decisions = one.decisions,
                             .prefix = one.prefix,
                             .database = one.database});
  }
  return api::to_line(report);
}

}
