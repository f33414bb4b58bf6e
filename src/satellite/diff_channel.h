#pragma once
// Carries the questions of `starling diff` from a satellite to its upstream, between the requests
// of the download. They are ordinary requests, so the upstream checks them against the scope.

#include <deque>
#include <functional>
#include <optional>

#include "diff/messages.h"
#include "reconcile/common/effects.h"
#include "satellite/mirror.h"

namespace starling::satellite {

class DiffChannel {
 public:
  using OnAnswer = std::move_only_function<void(diff::Message)>;

  // `mirror` outlives this. The channel fails when the present link ends, because the next one may
  // have another upstream or scope.
  explicit DiffChannel(Mirror& mirror) : mirror_{mirror}, link_{mirror.link()} {}

  // Takes a Divide, Match or Look.
  void ask(diff::Body question, OnAnswer on_answer);
  // Sends the next request, if it may. If the channel has failed, returns the reason.
  std::optional<diff::Failure> advance();

 private:
  struct Question {
    diff::Body body;
    OnAnswer on_answer;
    diff::Looked looked{};  // A Look becomes as many Fetches as its records need.
  };

  Request next_request() const;
  void on_reply(Reply::Body body);
  void answer(diff::Body body);

  Mirror& mirror_;
  const std::optional<LinkId> link_;
  std::deque<Question> questions_;  // Only the first one can be open.
  reconcile::Lifetime lifetime_;
};

}
