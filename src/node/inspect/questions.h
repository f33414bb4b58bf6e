#pragma once
// Tracks this node's outstanding requests to peers. Numbers each question, checks the sender of
// each reply, and detects timeouts and lost links. The caller sends the question, and stores in a
// `Purpose` the state that it needs for the replies.
//
//   open ──▶ awaited from each peer ──▶ answered, link down, or silent for too long
//
// A question is closed when no peer is awaited any more.

#include <cstdint>
#include <iterator>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "core/ids.h"
#include "core/result.h"
#include "core/time.h"

namespace starling::node {

// No function that is passed in may open or close a question.
template <typename Purpose>
class Questions {
 public:
  explicit Questions(core::Duration timeout) : timeout_{timeout} {}

  // Returns the number that the question and its replies carry. `peers` is not empty.
  std::uint64_t open(Purpose purpose, const std::set<core::NodeId>& peers, core::Instant now) {
    open_.emplace(++numbers_, Question{std::move(purpose), peers, peers, now + timeout_});
    return numbers_;
  }

  // The purpose of a reply of `peer`; null if the reply is not awaited any more. Fails if the
  // question is open and was not put to this peer. Valid until the question is closed.
  core::Result<Purpose*> purpose_of(std::uint64_t number, core::NodeId peer) {
    const auto at = open_.find(number);
    if (at == open_.end()) return nullptr;
    auto& question = at->second;
    if (!question.asked.contains(peer)) {
      return core::fail(core::Errc::unexpected, "an answer from a node that was not asked");
    }
    return question.awaited.contains(peer) ? &question.purpose : nullptr;
  }
  // Restarts the timeout of an open question, after a reply that is not the last one.
  void on_progress(std::uint64_t number, core::Instant now) {
    open_.at(number).until = now + timeout_;
  }
  // An open question has got the last reply of `peer`.
  void on_answered(std::uint64_t number, core::NodeId peer) {
    auto& awaited = open_.at(number).awaited;
    awaited.erase(peer);
    if (awaited.empty()) open_.erase(number);
  }

  // Calls `lost(purpose)` for each question that awaited `peer`.
  void on_link_down(core::NodeId peer, auto lost) {
    for (auto at = open_.begin(); at != open_.end();) {
      auto& question = at->second;
      if (question.awaited.erase(peer) > 0) lost(question.purpose);
      at = question.awaited.empty() ? open_.erase(at) : std::next(at);
    }
  }
  // Calls `silent(number, purpose, peer)` for each reply that has been awaited for too long.
  void on_time(core::Instant now, auto silent) {
    std::erase_if(open_, [&](const auto& entry) {
      const auto& [number, question] = entry;
      if (now < question.until) return false;
      for (const auto peer : question.awaited) silent(number, question.purpose, peer);
      return true;
    });
  }
  // Closes the questions for which `is_meant(number, purpose)` is true.
  void close_if(auto is_meant) {
    std::erase_if(open_,
                  [&](const auto& entry) { return is_meant(entry.first, entry.second.purpose); });
  }

  std::optional<core::Instant> next_deadline() const {
    std::optional<core::Instant> earliest;
    for (const auto& [number, question] : open_) {
      core::take_earlier(earliest, std::optional{question.until});
    }
    return earliest;
  }

 private:
  struct Question {
    Purpose purpose;
    std::set<core::NodeId> asked;
    std::set<core::NodeId> awaited;
    core::Instant until;
  };

  core::Duration timeout_;
  std::uint64_t numbers_ = 0;
  std::map<std::uint64_t, Question> open_;
};

}
