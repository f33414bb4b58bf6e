#pragma once
// The state of one probe. One member at a time is pinged. When it does not answer, helpers ping it
// on our behalf, because only the path between the two nodes may be broken. This class sends
// nothing; Membership does.
//
//   resting ──begin──▶ direct ──no answer in time──▶ indirect
//      ▲                  └───────────answer or end of the period──────────┘

#include <cstdint>
#include <optional>
#include <vector>

#include "core/ids.h"
#include "core/time.h"

namespace starling::membership {

class Probe {
 public:
  enum class State { resting, direct, indirect };

  struct Terms {
    core::NodeId target;
    std::uint32_t sequence = 0;
    core::Duration timeout;  // How long to wait for the direct answer.
  };

  // Ends the previous probe, answered or not.
  void begin(Terms terms, core::Instant now);
  void ask(std::vector<core::NodeId> helpers, core::Instant now);
  void end() { state_ = State::resting; }

  State state() const { return state_; }
  bool is_waiting_for(std::uint32_t sequence) const {
    return state_ != State::resting && terms_.sequence == sequence;
  }
  core::NodeId target() const { return terms_.target; }
  std::uint32_t sequence() const { return terms_.sequence; }
  core::Instant begun_at() const { return begun_at_; }
  // When the helpers were asked; valid in the state indirect.
  core::Instant asked_at() const { return asked_at_; }
  const std::vector<core::NodeId>& helpers() const { return helpers_; }

  // When to ask the helpers. The end of the period is not included: Membership knows it.
  std::optional<core::Instant> next_deadline() const;

 private:
  State state_ = State::resting;
  Terms terms_;
  core::Instant begun_at_;
  core::Instant asked_at_;
  std::vector<core::NodeId> helpers_;
};

}
