#include "membership/founding.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "core/assert.h"
#include "text/words.h"

namespace starling::membership {
namespace {

std::string list_of_names(const std::set<std::string>& names) {
  const auto text = text::join(names);
  return text.empty() ? "none" : text;
}

bool is_from_member(const SeedAnswer& answer) {
  return answer.kind == SeedAnswer::Kind::reported && answer.report.is_member();
}

// The most telling error, as a suffix. It does not depend on the order of the answers.
std::string seed_error(std::span<const SeedAnswer> answers) {
  std::set<std::pair<SeedAnswer::Kind, std::string>> errors;
  for (const auto& answer : answers) {
    if (answer.kind != SeedAnswer::Kind::reported)
      errors.emplace(answer.kind, " (seed " + answer.address + ": " + answer.error + ")");
  }
  return errors.empty() ? "" : errors.begin()->second;
}

}

SeedReport::Stage stage_of_member(bool is_ready, std::size_t ids, std::size_t founders) {
  if (!is_ready) return SeedReport::Stage::unready;
  return ids < founders ? SeedReport::Stage::forming : SeedReport::Stage::open;
}

bool takes_over_founding(const SeedReport& self, std::span<const SeedAnswer> answers) {
  if (!self.needs_source || !self.founders.contains(self.name) ||
      self.name == *self.founders.begin())
    return false;
  auto missing = self.founders;
  missing.erase(self.name);
  for (const auto& [address, kind, report, error, is_signed] : answers) {
    if (kind == SeedAnswer::Kind::unreachable) continue;
    if (kind != SeedAnswer::Kind::reported) return false;
    const bool yields =
        report.needs_source && (report.name > self.name || !self.founders.contains(report.name));
    if (report.is_member() && !yields) return false;
    if (report.stage != SeedReport::Stage::busy) missing.erase(report.name);
  }
  return missing.empty();
}

Founding::Founding(std::string name, std::set<std::string> founders)
    : name_{std::move(name)}, founders_{std::move(founders)} {}

Founding::Step Founding::on_round(std::span<const SeedAnswer> answers) {
  STARLING_ASSERT(state_ != State::founded);
  if (std::ranges::any_of(answers, is_from_member)) state_ = State::following;
  if (state_ == State::following || !founders_.contains(name_)) return follow(answers);

  const bool was_confirming = std::exchange(state_, State::searching) == State::confirming;
  auto call = roll_call(answers);
  if (const auto* const wait = std::get_if<Wait>(&call)) return *wait;
  if (const auto& first = *founders_.begin(); first != name_)
    return Wait{"all founders are up, and " + first + " has yet to found the cluster"};
  if (was_confirming && seen_ == std::get<Runs>(call)) {
    state_ = State::founded;
    return Found{};
  }
  state_ = State::confirming;
  seen_ = std::get<Runs>(std::move(call));
  return Wait{"all founders are up, and this node is about to found the cluster"};
}

Founding::Step Founding::follow(std::span<const SeedAnswer> answers) const {
  using enum SeedReport::Stage;
  const auto admits = [this](const SeedReport& report) {
    return report.stage == open || (report.stage == forming && report.founders.contains(name_));
  };
  // An impostor can claim any stage, so this node rather waits for a member that has signed.
  const auto rank = [&](const SeedAnswer& answer) {
    return std::pair{answer.is_signed, admits(answer.report)};
  };
  const SeedAnswer* chosen = nullptr;
  for (const auto& answer : answers) {
    if (!is_from_member(answer)) continue;
    if (chosen != nullptr && chosen->report.cluster != answer.report.cluster) {
      return Wait{"the seeds " + list_of_names({chosen->address, answer.address}) +
                  " belong to different clusters"};
    }
    if (chosen == nullptr || rank(answer) > rank(*chosen)) chosen = &answer;
  }
  if (chosen != nullptr) {
    const auto& report = chosen->report;
    if (admits(report)) return Join{chosen->address};
    if (report.stage == unready)
      return Wait{fmt::format("the member {} is not ready{}", report.name, seed_error(answers))};
    return Wait{"the founders (" + list_of_names(report.founders) + ") must join first"};
  }
  if (std::ranges::contains(answers, SeedAnswer::Kind::refused, &SeedAnswer::kind))
    return Wait{"a seed refused this node" + seed_error(answers)};
  if (state_ == State::following)
    return Wait{"the cluster exists, but its members are no longer responding" +
                seed_error(answers)};
  return Wait{"no seed responded as a member, and this node is not a founder" +
              seed_error(answers)};
}

std::variant<Founding::Runs, Founding::Wait> Founding::roll_call(
    std::span<const SeedAnswer> answers) const {
  Runs runs;
  for (const auto& [address, kind, report, error, is_signed] : answers) {
    if (kind == SeedAnswer::Kind::unreachable) continue;
    if (kind != SeedAnswer::Kind::reported)
      return Wait{"it cannot tell whether the cluster exists" + seed_error(answers)};
    const bool is_founder = founders_.contains(report.name);
    if (report.founders != founders_ && (is_founder || !report.founders.empty()))
      return Wait{report.name + " lists different founders: " + list_of_names(report.founders)};
    if (!is_founder) continue;
    if (report.stage != SeedReport::Stage::waiting)
      return Wait{"the founder " + report.name + " already has data or is joining a cluster"};
    // One process may answer at several addresses.
    if (report.name == name_ || runs.emplace(report.name, report.run).first->second != report.run)
      return Wait{"two nodes are using the founder name " + report.name};
  }
  auto missing = founders_;
  std::erase_if(missing, [&](const auto& name) { return name == name_ || runs.contains(name); });
  if (missing.empty()) return runs;
  return Wait{"these founders have not responded: " + list_of_names(missing) + seed_error(answers)};
}

}
