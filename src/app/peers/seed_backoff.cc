#include "app/peers/seed_backoff.h"

#include <fmt/core.h>

#include <algorithm>
#include <optional>
#include <utility>

namespace starling::app {
namespace {

using membership::SeedAnswer;

bool is_report_of_member(const SeedAnswer& answer) {
  return answer.kind == SeedAnswer::Kind::reported && answer.report.is_member();
}

}

void SeedBackoff::begin_round(core::Instant now) {
  std::erase_if(standing_, [&](const SeedAnswer& answer) {
    return now >= refusals_.retry_at(answer.address);
  });
  skipped_ = standing_;
}

void SeedBackoff::end_round(std::span<const SeedAnswer> answers,
                            const std::set<std::string>& connected, const Situation& situation,
                            core::Instant now) {
  // The next round begins when the first pause ends.
  std::optional<core::Instant> first_retry;
  const auto note_pause = [&](const SeedAnswer& answer) {
    core::keep_earlier(first_retry, std::optional{refusals_.retry_at(answer.address)});
  };
  for (const auto& answer : standing_) note_pause(answer);
  for (const auto& answer : answers) {
    if (!connected.contains(answer.address)) continue;
    if (answer.kind == SeedAnswer::Kind::reported && !situation.is_outside) continue;
    on_futile_probe(answer, situation, now);
    note_pause(answer);
  }
  held_until_ = first_retry.value_or(now);

  // A seed that is down may be the right one, so it must not wait for one that refuses. But each
  // round asks a member again, because its report does not stand.
  const auto is_down = [&](const SeedAnswer& one) { return !connected.contains(one.address); };
  if (std::ranges::any_of(answers, is_down) && std::ranges::none_of(answers, is_report_of_member))
    held_until_ = std::min(held_until_, now + limits::seed_down_pause_most);
}

void SeedBackoff::on_futile_probe(const SeedAnswer& answer, const Situation& situation,
                                  core::Instant now) {
  const bool is_final = answer.kind == SeedAnswer::Kind::refused || situation.is_forgotten;
  const pacing::RefusalBackoff::Refusal refusal{
      .cause = fmt::format("{} {} {} {}", situation.need, std::to_underlying(answer.kind),
                           answer.report.run, std::to_underlying(answer.report.stage)),
      .is_temporary = !is_final,
      .shares = situation.has_members ? 2U : 1U};
  refusals_.on_refused(answer.address, refusal, now);
  // Acting on a member's report costs another handshake, so it must not be repeated.
  if (!is_report_of_member(answer)) standing_.push_back(answer);
}

}
