#include "gossip/send_window.h"

#include <algorithm>

#include "core/assert.h"
#include "core/limits.h"

namespace starling::gossip {
namespace {

// A shaper lets a short burst pass at any speed, so one sample proves little.
constexpr std::uint64_t growth_max = 4;

std::uint64_t whole_ms(core::Duration time) {
  return static_cast<std::uint64_t>(std::max<std::int64_t>(core::ms_of(time), 1));
}

}

core::Duration SendWindow::allowed_delay() const {
  if (!round_trip_) return limits::round_trip_max;
  return std::min<core::Duration>(*round_trip_ * 3 / 2 + limits::queue_delay,
                                  limits::round_trip_max);
}

bool SendWindow::must_measure(core::Instant now) const {
  return full_since_ && now >= measured_at_ + limits::round_trip_measured_every;
}

bool SendWindow::has_capacity(core::Instant now) const {
  if (asked_.empty()) return true;
  if (must_measure(now)) return false;
  // The link may just have become much slower.
  const bool is_overdue = now > asked_.front().at + allowed_delay();
  return sent_ - arrived_ < (is_overdue ? limits::send_window_least : window_);
}

RumourEcho SendWindow::ask(core::Instant now) {
  const bool measures = asked_.empty() && (!round_trip_ || must_measure(now));
  if (measures) measured_at_ = now;
  asked_.push_back({sent_, sent_ - arrived_, now, measures});
  return {sent_};
}

std::optional<RumourEcho> SendWindow::on_sent(std::size_t bytes, core::Instant now) {
  // The last burst was too small for an echo, so even a slow link has carried it by now.
  if (asked_.empty() && now < trusted_until_ && now >= sent_at_ + limits::behind_after) {
    arrived_ = sent_;
  }
  if (now >= burst_at_ + limits::send_window_idle_after)
    window_ = std::min<std::uint64_t>(window_, limits::send_window_idle);
  sent_at_ = now;
  sent_ += bytes;
  if (sent_ - arrived_ >= limits::send_window_idle / 4) burst_at_ = now;
  if (unasked() >= window_ / 4 || (asked_.empty() && must_measure(now))) return ask(now);
  return std::nullopt;
}

std::optional<RumourEcho> SendWindow::on_burst_ended(bool is_blocked, core::Instant now) {
  if (!is_blocked && has_capacity(now)) {
    full_since_.reset();
  } else if (!full_since_) {
    full_since_ = now;
  } else if (now >= *full_since_ + limits::behind_after) {
    if (!is_coalescing(now)) {
      const bool has_failed = now < coalesces_until_ + limits::round_trip_measured_every;
      coalesces_for_ =
          std::clamp<core::Duration>(has_failed ? 2 * coalesces_for_ : core::Duration{},
                                     limits::coalescing_min, limits::coalescing_max);
    }
    coalesces_until_ = now + coalesces_for_;
  }
  if (unasked() >= limits::send_window_least) return ask(now);
  return std::nullopt;
}

std::optional<RumourEcho> SendWindow::poll(core::Instant now) {
  if (asked_.empty() || now < std::max(asked_.back().at, repeated_at_) + limits::echo_timeout)
    return std::nullopt;
  repeated_at_ = now;
  return RumourEcho{asked_.back().number};
}

void SendWindow::on_answer(const RumourEcho& echo, core::Instant now) {
  const auto asked = std::ranges::find(asked_, echo.number, &Asked::number);
  if (asked == asked_.end()) return;
  const auto took = now - asked->at;
  round_trip_ = asked->measures_round_trip ? took : std::min(round_trip_.value_or(took), took);
  const auto carried = std::min(asked->in_flight * whole_ms(allowed_delay()) / whole_ms(took),
                                asked->in_flight * growth_max);
  // A timely answer to a few bytes does not show that the link carries no more.
  window_ =
      std::clamp<std::uint64_t>(took > allowed_delay() ? carried : std::max(carried, window_),
                                limits::send_window_least, 2 * core::limits::rumour_window_bytes);
  STARLING_ASSERT(arrived_ <= asked->number && asked->number <= sent_);
  trusted_until_ = took > allowed_delay() ? now : now + limits::echo_trusted_for;
  arrived_ = asked->number;
  asked_.erase(asked_.begin(), asked + 1);
}

void SendWindow::on_resumed(core::Instant now) {
  for (auto& asked : asked_) asked.at = now;
}

}
