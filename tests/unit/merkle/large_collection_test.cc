// What it costs the index to delete or replace a collection whose changes are still in the log.

#include <doctest/doctest.h>

#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "core/prng.h"
#include "merkle/index.h"
#include "support/heads.h"

namespace starling::merkle::large_collection_test {
namespace {

using testing::digests;
using testing::head_at;

// The elements are written in cut 101, and deleted in cut 102. Neither cut is applied by then.
constexpr std::uint64_t written_ms = 100'500;
constexpr std::uint64_t deleted_ms = 101'500;
constexpr std::uint64_t rewritten_ms = 102'500;
constexpr std::size_t ample_bytes = 1 << 30;

class Collection {
 public:
  explicit Collection(std::size_t size) {
    for (std::size_t i = 0; i < size; ++i) {
      keys_.push_back(core::encode_key("element" + std::to_string(10'000'000 + i)));
    }
    // Its leaf holds an old record, so the first split needs a listing.
    const KeyHead old{core::encode_key("a"), head_at(1'000)};
    stored_.emplace(old.key, old.head);
    index_.load(old);
    index_.finish_loading();
    index_.advance(core::Hlc::from_ms(written_ms));
  }

  void shuffle() {
    core::Prng prng{1};
    for (auto i = keys_.size(); i > 1; --i) std::swap(keys_[i - 1], keys_[prng.below(i)]);
  }

  void write(std::uint64_t ms) {
    for (const auto& key : keys_) {
      stored_.emplace(key, head_at(ms));
      index_.on_change(key, std::nullopt, head_at(ms));
      if (are_listings_prompt) answer_listings();
    }
    roots_[core::cut_of(core::Hlc::from_ms(ms))] = index_.newest();
  }

  // Removes the elements in key order, as a sweep does. The first `ended` of them stay in earlier
  // cuts. The others leave all cuts, as they do when memory is short.
  void remove(std::size_t ended) {
    auto sorted = keys_;
    std::ranges::sort(sorted);
    const auto head = head_at(written_ms);
    for (std::size_t i = 0; i < sorted.size(); ++i) {
      stored_.erase(sorted[i]);
      index_.on_removed(sorted[i], head, i < ended ? core::Hlc::from_ms(deleted_ms) : core::Hlc{});
      if (i >= ended) roots_.at({101}) -= digests.item(sorted[i], head);
    }
    roots_[{102}] = index_.newest();
  }

  void answer_listings() {
    while (index_.has_splits_pending()) {
      for (const auto& request : index_.take_split_requests()) {
        index_.on_split_listed(request.id, list(request.range));
      }
    }
  }

  std::uint64_t steps() const { return index_.chain_steps(); }

  // No cut was dropped, and each leaf agrees with its listing in each cut.
  void check_cuts() {
    index_.advance(core::Hlc::from_ms(rewritten_ms + 3'000));
    for (const auto& [cut, root] : roots_) {
      REQUIRE(index_.is_kept(cut));
      CHECK(index_.root(cut) == root);
      const auto leaves = index_.cut_range(core::all_keys(), 0, cut, keys_.size());
      REQUIRE(leaves);
      Summary total;
      for (const auto& leaf : *leaves) {
        Summary listed;
        for (const auto& [key, head] : index_.as_of(leaf.range, list(leaf.range), cut)) {
          listed += digests.item(key, head);
        }
        REQUIRE(listed == leaf.summary);
        total += listed;
      }
      CHECK(total == root);
    }
  }

  bool are_listings_prompt = true;

 private:
  std::vector<KeyHead> list(const core::Range& range) const {
    std::vector<KeyHead> listed;
    const auto end = stored_.lower_bound(range.end);
    for (auto at = stored_.lower_bound(range.begin); at != end; ++at) {
      listed.push_back({at->first, at->second});
    }
    return listed;
  }

  Index index_{digests, ample_bytes};
  std::vector<core::Bytes> keys_;  // In the order of writing.
  std::map<core::Bytes, core::RecordHead> stored_;
  std::map<core::Cut, Summary> roots_;
};

// With four times the elements, quadratic work would take sixteen times the steps.
void check_linear(void (*story)(Collection&, std::size_t size)) {
  const auto steps_for = [&](std::size_t size) {
    Collection collection{size};
    story(collection, size);
    const auto steps = collection.steps();
    collection.check_cuts();
    return steps;
  };
  const auto steps_of_small = steps_for(6'000);
  CHECK(steps_for(24'000) < 8 * steps_of_small);
}

}

TEST_CASE("a large collection that was just written is deleted in linear time") {
  check_linear([](Collection& collection, std::size_t size) {
    collection.write(written_ms);
    collection.remove(size);
  });
}

TEST_CASE("a large collection is deleted in linear time if memory runs short halfway") {
  check_linear([](Collection& collection, std::size_t size) {
    collection.shuffle();
    collection.write(written_ms);
    collection.remove(size / 2);
  });
}

TEST_CASE("a large collection is deleted in linear time before its leaf was split") {
  check_linear([](Collection& collection, std::size_t) {
    collection.are_listings_prompt = false;
    collection.write(written_ms);
    collection.remove(0);
  });
}

TEST_CASE("a large collection that was written at once is split into leaves in linear time") {
  check_linear([](Collection& collection, std::size_t) {
    collection.are_listings_prompt = false;
    collection.write(written_ms);
    collection.answer_listings();
  });
}

TEST_CASE("a large collection that was just deleted is written again in linear time") {
  check_linear([](Collection& collection, std::size_t size) {
    collection.write(written_ms);
    collection.remove(size);
    collection.write(rewritten_ms);
  });
}

}
