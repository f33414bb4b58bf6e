#pragma once
// A member's answers to CheckRows. Listings are expensive, so only a few run at a time, at a
// limited rate. They have a lane of their own, so no upload waits for them.

#include <cstddef>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "node/api/event.h"
#include "node/context/shared.h"
#include "node/satellites/own_calls.h"
#include "node/satellites/row_access.h"
#include "pacing/token_bucket.h"
#include "satellite/upstream.h"

namespace starling::node {

class RowChecker {
 public:
  // Speeds up completeness for a while. Returns the name of a member that keeps it below the stamp.
  using AwaitCompleteness = std::function<std::string(core::Hlc)>;

  // The references outlive this.
  RowChecker(Shared& shared, OwnCalls& calls, satellite::Upstream::Callbacks callbacks,
             AwaitCompleteness await_completeness);

  void on_link_up(const SatelliteLinkUp& event) { links_[event.link] = {event.scope}; }
  // These two ignore an unknown link.
  void on_link_down(satellite::LinkId id) { links_.erase(id); }
  void on_request(satellite::LinkId id, satellite::CheckRows check);

  void end_turn();
  std::optional<core::Instant> next_deadline() const;

 private:
  struct Link {
    std::shared_ptr<const satellite::Scope> scope;
    std::optional<satellite::CheckRows> check{};  // The open request.
  };

  void serve(satellite::LinkId id, const satellite::CheckRows& check);
  void on_listed(satellite::LinkId id, std::optional<RowPage> page);
  void reply(satellite::LinkId id, satellite::Reply::Body body);

  Shared& shared_;
  const replica::Clock& clock_ = shared_.clock;
  OwnCalls& calls_;
  satellite::Upstream::Callbacks callbacks_;
  AwaitCompleteness await_completeness_;
  std::map<satellite::LinkId, Link> links_;
  std::deque<satellite::LinkId> queue_;  // May name links that have ended.
  std::size_t listings_ = 0;
  pacing::TokenBucket rate_;
  std::size_t unpaid_bytes_ = 0;  // Listed, but not yet taken from `rate_`.
  core::Instant paid_at_{};
};

}
