#pragma once
// Resolves decoded hashes to records. The side that changed a key last looks it up: we search our
// store, and ask the peer to search its own. This is the initiator's half of Seek.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

#include "core/result.h"
#include "merkle/index.h"
#include "reconcile/common/messages.h"
#include "reconcile/common/pairing.h"
#include "reconcile/common/search.h"
#include "reconcile/initiator/decoding.h"

namespace starling::reconcile {

class KeyLookup {
 public:
  // `index` must outlive this object. `round`: the round trips that led here.
  KeyLookup(const merkle::Index& index, Decoded decoded, std::uint64_t round);

  // ---- our records ------------------------------------------------------------------------------
  void ask(Effects& effects, const Done<>& go_on) { search_.ask(effects, go_on); }
  // Returns our differing records of the next chunk, or none while it is being read. Ahead::both
  // means that our record is amended and the peer may hold a newer version.
  std::optional<std::vector<Differing>> take_ours();
  bool is_reading() const { return !search_.is_done(); }
  std::uint64_t first_round() const { return first_round_; }

  // ---- the peer's records -----------------------------------------------------------------------
  // The estimated size of the answer to one more question; 0: no further question is needed now.
  std::uint64_t expected_bytes(std::size_t batch_bytes) const;
  Seek take_question(std::uint32_t request, std::size_t batch_bytes);
  // An error changes nothing.
  core::Result<void> on_reply(const SeekReply& reply);
  std::size_t in_flight() const { return questions_.size(); }
  std::size_t keys_waiting() const;

  bool is_done() const { return is_peer_done_ && questions_.empty() && !is_reading(); }
  std::uint64_t rounds() const { return rounds_; }

 private:
  struct Question {
    std::uint32_t request;
    std::uint64_t round;
    bool defers_large;
  };

  bool may_lose(const ports::Listed& ours) const;

  const merkle::DigestKey& key_;
  std::vector<SketchDecoder::Difference> ours_;  // Sorted.
  std::vector<std::uint32_t> theirs_;            // Sorted.
  Search search_;
  std::optional<Seek> first_question_;  // Until it is taken.
  std::deque<Question> questions_;
  std::size_t received_ = 0;
  std::size_t record_bytes_ = 1024;  // The average record size in the last answer.
  std::size_t empty_answers_ = 0;
  bool is_peer_done_;
  std::uint64_t first_round_;
  std::uint64_t rounds_;
};

}
