#pragma once
// The initiator's half of the record exchange. Tracks the records that a session still has to fetch
// or push, and the outstanding requests.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <vector>

#include "core/limits.h"
#include "core/result.h"
#include "merkle/hash.h"
#include "reconcile/common/messages.h"

namespace starling::reconcile {

// Whether a node removes such a record without a tombstone, when it gets a later write of the key.
bool is_removable(core::BytesView key);
// The generation of the key to which an element or share belongs. None for any other record, for a
// stub, and if the value was left out.
std::optional<core::Stamp> generation_of(core::BytesView key, const core::Record& record);

class Pulls {
 public:
  // Keys to fetch from one listed range.
  struct Wish {
    Wanted wanted;
    std::uint64_t round = 0;
    std::size_t streamed = 0;  // Not 0: all records of the range are wanted, about this many.
    std::size_t surplus = 0;   // The records that its stream has brought beyond that estimate.
    // The keys are spread over several questions. Only their hashes are known, so the ranges of the
    // parts overlap, and each part needs a question of its own.
    bool is_split = false;

    std::size_t records() const { return streamed + wanted.keys.size(); }
  };

  explicit Pulls(const merkle::DigestKey& key) : key_{key} {}

  void want(Wish wish);
  // False if no key waits, or if the next answer would probably be deferred.
  bool has_question() const;
  std::optional<Pull> take_question(std::uint32_t request);

  // The rest of an incomplete answer is asked for again. Returns the ranges that the peer does not
  // stream, or that have outgrown their outlines; they must be listed. An error changes nothing.
  core::Result<std::vector<core::Range>> on_reply(const PullReply& reply);

  // A range has grown faster than its stream. Another stream of it might never end, either.
  bool was_outgrown() const { return was_outgrown_; }
  bool has_full_batch() const { return keys_waiting_ >= keys_per_question(); }
  // The estimated size of the next answer, based on the last one.
  std::uint64_t expected_bytes() const;
  std::size_t in_flight() const { return questions_.size(); }
  std::size_t keys_waiting() const { return keys_waiting_; }
  bool is_done() const { return wishes_.empty() && questions_.empty(); }
  // Sets the size limit of one answer.
  void set_batch_bytes(std::size_t bytes) { batch_bytes_ = bytes; }
  std::uint64_t rounds() const { return rounds_; }

 private:
  struct Question {
    std::vector<Wish> wishes{};  // In key order.
    std::uint64_t round = 0;
    bool defers_large = false;
  };
  // How far an answer got: all wishes before `wish`, and the keys before `key` of that one.
  struct Position {
    std::size_t wish = 0;
    std::size_t key = 0;
  };

  core::Result<Position> check(const Question& question, const PullReply& reply) const;
  void wait_first(Wish wish);
  Wish take_first(std::size_t capacity);
  bool may_get_large() const;
  std::size_t keys_per_question() const;

  const merkle::DigestKey& key_;
  std::deque<Wish> wishes_;
  std::size_t keys_waiting_ = 0;
  std::map<std::uint32_t, Question> questions_;
  std::uint64_t rounds_ = 0;
  bool was_outgrown_ = false;
  bool expects_large_ = false;
  std::size_t record_bytes_ = 1024;  // The average record size in the last answer.
  std::size_t batch_bytes_ = core::limits::batch_bytes_max;
};

class Pushes {
 public:
  struct Offer {
    core::Bytes key;
    std::uint64_t bytes = 0;  // Length of the value, as listed.
    std::uint64_t round = 0;
    // It is pushed even from below the horizon. The peer has the last word.
    bool is_requested = false;
    std::optional<core::RecordHead> theirs{};  // If it is known: ours is pushed only if it wins.
  };

  void offer(Offer offer) {
    key_bytes_ += offer.key.size();
    offers_.push_back(std::move(offer));
  }
  // Returns at least one offer, if there is any.
  std::vector<Offer> take_batch();
  bool has_full_batch() const { return next_batch().records < offers_.size(); }
  std::uint64_t batch_bytes() const { return next_batch().bytes; }
  // Returns as many of the fetched records as fit into a message. The others are queued again with
  // their real size.
  std::vector<ports::KeyedRecord> fit(std::vector<ports::KeyedRecord> records, std::uint64_t round);

  std::size_t waiting() const { return offers_.size(); }
  std::size_t waiting_key_bytes() const { return key_bytes_; }
  void set_batch_bytes(std::size_t bytes) { batch_bytes_ = bytes; }

 private:
  struct Extent {
    std::size_t records = 0;
    std::uint64_t bytes = 0;
  };
  Extent next_batch() const;

  std::deque<Offer> offers_;
  std::size_t key_bytes_ = 0;
  std::size_t batch_bytes_ = core::limits::batch_bytes_max;
};

}
