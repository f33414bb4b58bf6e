#include "views/report_json.h"

#include <cstdint>
#include <utility>

#include "views/json_parts.h"

namespace starling::views {
namespace {

Json members_of(const Evidence& evidence) {
  auto members = Json::array();
  for (const auto& member : evidence.measured.node.members) {
    auto row = member_json(member);
    const auto told = evidence.documents.members.find(member.id);
    row["version"] = {};
    if (member.is_self) {
      row["version"] = evidence.measured.daemon.version;
    } else if (told != evidence.documents.members.end()) {
      row["version"] = told->second.program;
    }
    members.push_back(std::move(row));
  }
  return members;
}

Json violations_of(const policy::Enforcer& enforcer, std::int64_t since_ms) {
  auto violations = Json::array();
  for (const auto& [specification, check, from, until, evidence] : enforcer.violations()) {
    if (until && until->ms < since_ms) continue;
    violations.push_back({{"specification", specification},
                          {"check", policy::kind_of(check).name},
                          {"from_ms", from.ms},
                          {"until_ms", until ? Json(until->ms) : Json()},
                          {"evidence", evidence}});
  }
  return violations;
}

}

std::string report_json(const Evidence& evidence, std::size_t minutes, core::Now now) {
  const auto& [measured, history, documents, enforcer] = evidence;
  const auto& node = measured.node;
  const auto begin_ms = now.wall.ms - static_cast<std::int64_t>(minutes) * 60'000;
  Json json{{"type", "report"}, {"begin_ms", begin_ms}, {"end_ms", now.wall.ms}};
  json["node"] = {{"id", core::to_text(node.id)},
                  {"name", node.name},
                  {"version", measured.daemon.version},
                  {"started_ms", now.wall.ms - ms_of(node.uptime)}};
  json["members"] = members_of(evidence);
  json["specifications"] = specifications_json(documents, enforcer, node, now);
  json["violations"] = violations_of(enforcer, begin_ms);
  json["figures"] = gauges(measured);
  json["counters"] = counters(measured);
  json["history"] = Json::parse(history.json(minutes));
  auto text = dump(json);
  // In JSON, this character stands in strings only.
  for (std::size_t at = 0; (at = text.find('<', at)) != std::string::npos;) {
    text.replace(at, 1, "\\u003c");
  }
  return text;
}

std::string signature_json(core::BytesView public_key, core::BytesView signature) {
  return dump({{"type", "signature"},
               {"algorithm", "ML-DSA-65"},
               {"use", report_use},
               {"public_key", core::to_base64(public_key)},
               {"signature", core::to_base64(signature)}});
}

}
