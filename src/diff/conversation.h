#pragma once
// State shared by all parts of a comparison on node A, including the channel to node B.

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <utility>

#include "diff/excerpts.h"
#include "diff/host.h"
#include "diff/limits.h"
#include "reconcile/common/effects.h"

namespace starling::diff {

// Sends a question to B. The callback runs at most once, in a later turn, and never with Declined.
using Ask = std::function<void(Body question, std::move_only_function<void(Message)> on_answer)>;

// A record in which the two nodes differ. At least one of them has it.
struct Delta {
  std::optional<Excerpt> a{};
  std::optional<Excerpt> b{};
  bool has_arrived = false;  // It was in flight.

  const core::Bytes& key() const { return a ? a->key : b->key; }
  bool is_a_ahead() const { return a && (!b || a->record.head > b->record.head); }
  const core::RecordHead& newer() const { return (is_a_ahead() ? a : b)->record.head; }
};

struct Conversation {
  Host& host;
  core::NodeId peer;
  Ask send;
  std::uint64_t salt;
  bool has_values;  // Cleared once no more entries will be shown.
  // B is this satellite's upstream. It allows only ranges within the scope, and answers as for a
  // download, whatever A's purpose is.
  bool is_with_upstream = false;
  Purpose purpose = Purpose::diff;

  NodeState theirs{};      // As of the last answer.
  bool is_broken = false;  // An answer did not fit its question.
  std::uint32_t answer_bytes = limits::answer_bytes_least;
  std::size_t waits_in_vain = 0;
  std::uint64_t bytes = 0;
  std::uint64_t questions = 0;
  std::uint64_t records = 0;
  reconcile::Lifetime lifetime{};  // Of all parts of the comparison.

  bool is_either_frozen() const { return theirs.is_frozen || host.state().is_frozen; }

  // `take` returns whether the answer fits the question.
  template <typename Answer>
  void ask(Body question, std::function<bool(Answer)> take) {
    const auto sent = size_of(question);
    ++questions;
    send(std::move(question),
         lifetime.guard([this, take, sent, at = host.instant()](Message message) {
           theirs = message.state;
           on_carried(sent + size_of(message.body), host.instant() - at);
           auto* const answer = std::get_if<Answer>(&message.body);
           if (answer == nullptr || !take(std::move(*answer))) is_broken = true;
         }));
  }

  // Adapts the reply size so that a reply delays rumours on the link by at most a few seconds.
  void on_carried(std::size_t carried, core::Duration took) {
    bytes += carried;
    if (took > std::chrono::seconds{4}) answer_bytes /= 2;
    if (took < std::chrono::seconds{1} && carried > answer_bytes / 2) answer_bytes *= 2;
    answer_bytes = std::clamp<std::uint32_t>(answer_bytes, limits::answer_bytes_least,
                                             limits::answer_bytes_max);
  }
};

}
