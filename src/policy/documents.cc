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
std::string key_of_pops(core::NodeId node) { return "pops/" + core::to_text(node); }
std::string key_of_trial(const std::string& id) { return "trial/" + id; }
std::string key_of_answer(const std::string& id, core::NodeId node) {
  return "answer/" + id + "/" + core::to_text(node);
}
std::string key_of_precedent(const std::string& id) { return "precedent/" + id; }
std::string key_of_verdict(const std::string& id) { return "verdict/" + id; }

std::string key_of_point(const std::string& name) { return "point/" + name; }
std::string key_of_erasure(const std::string& id) { return "erase/" + id; }

bool is_point_name(core::BytesView name) {
  const auto is_letter = [](char c) { return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z'); };
  return !name.empty() && name.size() <= 64 && is_letter(name.front()) &&
         std::ranges::all_of(name, [&](char c) {
           return is_letter(c) || core::BytesView{"0123456789.-_"}.contains(c);
         });
}

core::Bytes encode(const RestorePoint& point) {
  return point.name + " " + core::to_hex(point.cut.second) + " " + core::to_hex(point.ends_ms);
}

// A later version may add words.
std::optional<RestorePoint> decode_point(core::BytesView bytes) {
  const auto words = core::split(bytes, ' ');
  if (words.size() < 3 || !is_point_name(words[0])) return std::nullopt;
  const auto second = core::from_hex(words[1]);
  const auto ends_ms = core::from_hex(words[2]);
  if (!second || !ends_ms || *second >= history::Ledger::never.second ||
      *ends_ms > core::Hlc::ms_max)
    return std::nullopt;
  return RestorePoint{std::string{words[0]}, {*second}, *ends_ms};
}

TrialResult answer_of(const Compliance& compliance, bool is_followed) {
  TrialResult answer{.score = compliance.proven.value_or(0),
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
