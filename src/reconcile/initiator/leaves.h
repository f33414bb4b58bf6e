#pragma once
// The last step of a descent: compares each range that the peer listed with our own records at the
// same cut, or at a later one if that was dropped. A range that the peer only outlined is streamed
// if we have almost nothing in it, and listed otherwise.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

#include "merkle/index.h"
#include "reconcile/common/exchange.h"
#include "reconcile/common/listings.h"
#include "reconcile/common/pairing.h"
#include "reconcile/initiator/descent.h"

namespace starling::reconcile {

class Leaves {
 public:
  Leaves(const merkle::Index& index, std::size_t outline_records)
      : index_{index}, outline_records_{outline_records} {}

  // The terms of a repair, known once the peer has answered.
  void set_terms(const stability::RepairTerms& terms) { terms_ = terms; }

  void add(Leaf leaf);
  void ask(Effects& effects, const Done<>& go_on) { listings_.ask(effects, go_on); }

  // The result of comparing one chunk of our records.
  struct ComparedChunk {
    core::Range range;  // The leaf's range, or its remainder if `is_lost`.
    std::uint64_t round = 0;
    std::vector<Differing> differing{};  // Those of our records in this chunk that differ.
    bool is_lost = false;                // It could not be compared: list the range again.
    // Set in the last step of a leaf, lost or not: the records to fetch from the peer.
    std::optional<Pulls::Wish> wish{};
    std::size_t only_theirs = 0;
    std::size_t kept_back = 0;  // Records of the peer that differ and that we may not take.
    bool has_difference = false;
  };
  // None while our own records are still being read.
  std::optional<ComparedChunk> take_step();

  std::size_t size() const { return listings_.size(); }
  bool is_empty() const { return listings_.is_empty(); }

 private:
  struct Open {
    core::Range range;
    core::Cut cut;
    std::uint64_t round;
    Pairing pairing;
    bool is_outline;
    bool has_difference = false;
  };

  ComparedChunk compare_outline(Listings::Chunk chunk);
  std::vector<OurRecord> ours_of(ports::Listing listing, core::Cut cut) const;
  void add_passed(const ports::Listing& listing, std::vector<OurRecord>& ours) const;

  const merkle::Index& index_;
  std::size_t outline_records_;
  stability::RepairTerms terms_{.are_we_current = true, .is_peer_current = true};
  Listings listings_;
  std::deque<Open> open_;  // One for each range of listings_.
};

}
