#pragma once
// Serves the Seeks of one search, in order. The job lives from the first Seek until the search is
// complete, and reads up to one batch ahead.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

#include "core/result.h"
#include "core/time.h"
#include "merkle/index.h"
#include "reconcile/common/exchange.h"
#include "reconcile/common/messages.h"
#include "reconcile/common/search.h"

namespace starling::reconcile {

class SeekJob {
 public:
  // `first` has passed check(). This node is current, so it may give every record.
  SeekJob(const merkle::Index& index, Seek first, core::Instant now);
  static core::Result<void> check(const Seek& seek);

  // A further question. An error changes nothing.
  core::Result<void> on_question(const Seek& seek, core::Instant now);

  void ask(Effects& effects, const Done<>& go_on);
  void handle_answers(core::Instant now);
  // The answer to the first open question is ready.
  bool is_done() const;
  SeekReply take_reply();
  // Questions are open, or further ones will come.
  bool goes_on() const { return !questions_.empty() || !is_complete(); }

 private:
  struct Question {
    std::uint32_t request;
    std::size_t bytes_max;
    bool defers_large;
  };

  bool is_complete() const { return search_.is_done() && found_.waiting() == 0; }
  bool is_answer_due() const;
  void begin_answer();
  void on_fetched(std::vector<Pushes::Offer> offers, Fetch::Records records);

  const merkle::Index& index_;
  SessionId session_;
  Search search_;
  Pushes found_;
  std::deque<Question> questions_;
  core::Instant now_;  // The time of the last call.
  // At this time the first question gets an answer, even an empty one, so that the peer keeps
  // waiting.
  core::Instant late_at_;
  bool is_fetching_ = false;
  std::optional<std::vector<ports::KeyedRecord>> fetched_;
  Lifetime lifetime_;
};

}
