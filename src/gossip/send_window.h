#pragma once
// Congestion control for rumours on one link. A version can no longer be skipped once it is in
// transit, so the window is only slightly larger than what the link delivers in one round trip. The
// rest waits in the logs. As in BBR (Cardwell et al., 2016), the window is the delivery rate times
// the round-trip time of the drained link. RumourEcho provides the samples.
//
//   every version ──the window stays full──▶ coalescing (gossip/coalescing.h)
//        ▲                                      │
//        └────────2 to 64 s without that────────┘

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "core/time.h"
#include "gossip/limits.h"
#include "gossip/messages.h"

namespace starling::gossip {

class SendWindow {
 public:
  // Whether another message may be sent, of any size.
  bool has_capacity(core::Instant now) const;
  // Each of the next three returns an echo if one must be sent now.
  std::optional<RumourEcho> on_sent(std::size_t bytes, core::Instant now);
  // Call when there is nothing left to send or the window is full. `is_blocked` means that the
  // window of one of the logs stopped the sender.
  std::optional<RumourEcho> on_burst_ended(bool is_blocked, core::Instant now);
  // Call it about once a second.
  std::optional<RumourEcho> poll(core::Instant now);
  // Unsolicited replies are ignored.
  void on_answer(const RumourEcho& echo, core::Instant now);
  // Call when the link resumes, so that the outage does not affect the measured rate.
  void on_resumed(core::Instant now);

  // A burst of this size does not make the link look full.
  std::uint64_t batch_bytes() const {
    return std::min<std::uint64_t>(window_ / 2, limits::batch_bytes_max);
  }
  // The last burst has filled the window, or the link has fallen behind.
  bool is_busy(core::Instant now) const { return full_since_ || is_coalescing(now); }
  bool is_coalescing(core::Instant now) const { return now < coalesces_until_; }
  core::Instant coalesces_until() const { return coalesces_until_; }

 private:
  struct Asked {
    std::uint64_t number;  // The bytes that were sent before it.
    std::uint64_t in_flight;
    core::Instant at;
    bool measures_round_trip;
  };

  RumourEcho ask(core::Instant now);
  std::uint64_t unasked() const {
    return sent_ - (asked_.empty() ? arrived_ : asked_.back().number);
  }
  bool must_measure(core::Instant now) const;
  core::Duration allowed_delay() const;

  std::uint64_t sent_ = 0;  // Both in bytes, since the link came up.
  std::uint64_t arrived_ = 0;
  std::uint64_t window_ = limits::send_window_start;
  std::vector<Asked> asked_;
  core::Instant sent_at_{};
  core::Instant burst_at_{};  // When a quarter of the idle window was last in flight.
  core::Instant trusted_until_{};
  core::Instant repeated_at_{};
  std::optional<core::Duration> round_trip_;
  core::Instant measured_at_{};
  std::optional<core::Instant> full_since_;
  core::Instant coalesces_until_{};
  core::Duration coalesces_for_{};
};

}
