#include "policy/member_report.h"

#include <fmt/core.h>

#include <charconv>
#include <string_view>
#include <utility>

namespace starling::policy {
namespace {

constexpr std::size_t lines_max = 1024;

std::vector<std::string> failing_of(const Compliance& compliance) {
  std::vector<std::string> names;
  for (const auto& finding : compliance.findings) {
    if (finding.result == Result::fail) names.emplace_back(kind_of(finding.check).name);
  }
  return names;
}

std::string_view word_of(Result result) {
  return result == Result::pass ? "complies" : result == Result::fail ? "violates" : "unknown";
}

core::Bytes line_of(std::string_view what, const MemberReport::Followed& one) {
  auto line = fmt::format("{} {} {} {}", what, one.id, one.version, word_of(one.result));
  for (const auto& name : one.failing) line.append(" ").append(name);
  return line += '\n';
}

}

MemberReport state_of(const Enforcer& enforcer, std::string program) {
  MemberReport state{.program = std::move(program), .followed = {}, .refused = {}};
  for (const auto& [id, standing] : enforcer.standings()) {
    const auto& [specification, compliance, since, hour] = standing;
    const auto result = compliance.result(specification.threshold);
    state.followed.push_back({id, specification.version, result, failing_of(compliance)});
  }
  for (const auto& [id, refusal] : enforcer.refusals()) {
    const auto result = refusal.compliance.score ? Result::fail : Result::unknown;
    state.refused.push_back(
        {id, refusal.specification.version, result, failing_of(refusal.compliance)});
  }
  return state;
}

core::Bytes encode(const MemberReport& state) {
  core::Bytes text = "program " + state.program + "\n";
  if (state.trusts_decision) text += "trusts decision\n";
  for (const auto& one : state.followed) text += line_of("follows", one);
  for (const auto& one : state.refused) text += line_of("refuses", one);
  return text;
}

core::Result<MemberReport> decode_member_report(core::BytesView bytes) {
  MemberReport state;
  for (std::size_t lines = 0; !bytes.empty(); ++lines) {
    const auto end = bytes.find('\n');
    if (end == core::BytesView::npos || lines == lines_max) {
      return core::fail(core::Errc::malformed, "malformed member report");
    }
    auto words = core::split(bytes.substr(0, end), ' ');
    std::erase(words, "");
    bytes.remove_prefix(end + 1);
    if (words.size() == 2 && words[0] == "program") state.program = words[1];
    if (words.size() == 2 && words[0] == "trusts") state.trusts_decision = true;
    if (words.size() < 4 || (words[0] != "follows" && words[0] != "refuses")) continue;
    MemberReport::Followed one{.id = std::string{words[1]},
                               .failing = {words.begin() + 4, words.end()}};
    const auto& number = words[2];
    const auto parsed = std::from_chars(number.data(), number.data() + number.size(), one.version);
    if (parsed.ec != std::errc{}) {
      return core::fail(core::Errc::malformed, "invalid version in a member report");
    }
    one.result = words[3] == "complies"   ? Result::pass
                 : words[3] == "violates" ? Result::fail
                                          : Result::unknown;
    (words[0] == "follows" ? state.followed : state.refused).push_back(std::move(one));
  }
  return state;
}

}
