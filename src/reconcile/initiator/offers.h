#pragma once
// Tracks the heads of records that this node may not push because it is behind. A current peer
// decides which of them we must remove from our tree. This is the initiator's half of Offer.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <vector>

#include "core/result.h"
#include "reconcile/common/messages.h"

namespace starling::reconcile {

class Offers {
 public:
  // `is_there`: the peer holds an older record of the key, or may hold one.
  void offer(merkle::KeyHead head, std::uint64_t round, bool is_there);
  std::optional<Offer> take_question(std::uint32_t request);
  // `leave` are the records that must leave our tree. `wanted` are the keys among them whose record
  // must be fetched from the peer afterwards; before that it would lose the merge against ours.
  // `requested` are the keys whose record the peer wants although this node is behind.
  struct Decided {
    std::vector<merkle::KeyHead> leave;
    std::vector<core::Bytes> wanted;
    std::vector<core::Bytes> requested;
  };
  // An error changes nothing.
  core::Result<Decided> on_reply(const OfferReply& reply);

  bool has_full_batch() const;
  std::size_t waiting() const { return waiting_.size(); }
  std::size_t waiting_key_bytes() const { return key_bytes_; }
  std::size_t in_flight() const { return questions_.size(); }
  bool is_done() const { return waiting_.empty() && questions_.empty(); }
  std::uint64_t rounds() const { return rounds_; }

 private:
  struct Offered {
    merkle::KeyHead head;
    std::uint64_t round;
    bool is_there;
  };
  struct Question {
    std::vector<Offered> offered;  // In key order.
    std::uint64_t round = 0;
  };

  std::deque<Offered> waiting_;
  std::size_t key_bytes_ = 0;
  std::map<std::uint32_t, Question> questions_;
  std::uint64_t rounds_ = 0;
};

}
