#pragma once
// A histogram of bytes per cut that uses bounded memory. Each cut has its own bucket until there
// are too many. Old cuts then share buckets, each spanning at most an eighth of its age.

#include <cstddef>
#include <cstdint>
#include <vector>

#include "core/stamp.h"

namespace starling::core {

class AgeHistogram {
 public:
  struct Bucket {
    Cut last;  // The newest cut that it spans.
    std::uint64_t bytes = 0;
  };
  // Each doubling of the age takes at most ten buckets, and a cut has 38 bits.
  static constexpr std::size_t buckets_max = 400;

  void add(Cut cut, std::uint64_t bytes);
  // Removes no more than the bucket of this cut holds.
  void remove(Cut cut, std::uint64_t bytes);

  std::uint64_t total() const { return total_; }
  // The oldest first. None is empty.
  const std::vector<Bucket>& buckets() const { return buckets_; }

 private:
  Cut last_of_bucket(Cut cut) const;
  void merge_old_buckets();

  std::vector<Bucket> buckets_;
  Cut present_;  // Ages count from here: the newest cut when buckets were last merged.
  std::uint64_t total_ = 0;
};

}
