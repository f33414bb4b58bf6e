#include "policy/documents.h"

#include <charconv>

namespace starling::policy {
namespace {

constexpr std::size_t version_digits = 10;  // So that keys are in the order of versions.

}

std::string key_of_document(const std::string& id, std::uint64_t version) {
  const auto number = std::to_string(version);
  return "spec/" + id + "/" + std::string(version_digits - number.size(), '0') + number;
}
std::string key_of_state(core::NodeId node) { return "state/" + core::to_text(node); }
std::string key_of_trial(const std::string& hash) { return "trial/" + hash; }
std::string key_of_answer(const std::string& hash, core::NodeId node) {
  return "answer/" + hash + "/" + core::to_text(node);
}
std::string key_of_precedent(const std::string& id) { return "precedent/" + id; }
std::string key_of_decision(const std::string& id) { return "verdict/" + id; }

TrialResult answer_of(const Compliance& compliance, bool is_followed) {
  TrialResult answer{.score = compliance.score.value_or(0),
                     .is_known = compliance.score.has_value(),
                     .complies = is_followed,
                     .failing = {}};
  for (const auto& finding : compliance.findings) {
    if (finding.result != Result::fail) continue;
    answer.failing.push_back(std::string{kind_of(finding.check).name} + ": " + finding.evidence);
  }
  return answer;
}

// The first line: score, whether it is known, whether the node complies. Then the failed checks.
core::Bytes encode(const TrialResult& answer) {
  core::Bytes text = std::to_string(answer.score) + (answer.is_known ? " known" : " unknown") +
                     (answer.complies ? " complies\n" : " violates\n");
  for (const auto& failing : answer.failing) text += failing + "\n";
  return text;
}

TrialResult decode_answer(core::BytesView bytes) {
  const auto lines = core::split(bytes, '\n');
  if (lines.empty()) return {};
  const auto head = lines.front();
  TrialResult answer{.is_known = head.contains(" known"),
                     .complies = head.ends_with(" complies"),
                     .failing = {lines.begin() + 1, lines.end()}};
  std::from_chars(head.data(), head.data() + head.size(), answer.score);
  return answer;
}

}
