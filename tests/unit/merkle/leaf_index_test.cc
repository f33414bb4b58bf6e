#include "merkle/leaf_index.h"

#include <doctest/doctest.h>

#include <string>

#include "core/limits.h"
#include "merkle/boundary.h"
#include "support/heads.h"

namespace starling::merkle::leaf_index_test {
namespace {

using testing::digests;
using testing::keys_of_level;

Summary one(std::uint64_t number) { return {1, {number, number}}; }

void split(LeafIndex& tree, core::BytesView key, const Summary& right) {
  tree.split(key, digests.key_hash(key), right);
}

// The subtrees of the whole tree at `level`: where they begin, and how many records they hold.
std::vector<std::pair<core::Bytes, std::uint64_t>> subtrees(const LeafIndex& tree, int level) {
  std::vector<std::pair<core::Bytes, std::uint64_t>> found;
  tree.visit(core::all_keys(), level, [&](const LeafIndex::Subtree& subtree) {
    found.emplace_back(subtree.begin, subtree.summary.count);
    return true;
  });
  return found;
}

using Subtrees = std::vector<std::pair<core::Bytes, std::uint64_t>>;

}

TEST_CASE("an empty tree is one empty leaf that covers everything") {
  const LeafIndex tree;
  CHECK(tree.leaves() == 1);
  CHECK(tree.total() == Summary{});
  CHECK(tree.leaf_of("uanything") == core::all_keys());
  CHECK_FALSE(tree.top_level(core::all_keys()).has_value());
}

TEST_CASE("a split divides the summary of a leaf, and a join adds the parts up again") {
  const auto keys = keys_of_level(0, 2);
  LeafIndex tree;
  tree.add(keys[0], one(1));
  tree.add(keys[1], one(2));
  split(tree, keys[1], one(2));
  CHECK(tree.leaves() == 2);
  CHECK(subtrees(tree, 0) == Subtrees{{"u", 1}, {keys[1], 1}});
  CHECK(tree.leaf_of(keys[0]) == core::Range{"u", keys[1]});

  tree.join(keys[1]);
  CHECK(subtrees(tree, 0) == Subtrees{{"u", 2}});
  CHECK(tree.total() == one(1) + one(2));
}

TEST_CASE("a boundary of a high level begins a branch on each level up to its own") {
  const auto low = keys_of_level(0, 3);
  const auto high = keys_of_level(2, 1).front();  // Sorts after the three keys in `low`.
  REQUIRE(low[2] < high);
  LeafIndex tree;
  for (const auto& key : low) {
    tree.add(key, one(1));
    split(tree, key, one(1));
  }
  tree.add(high, one(2));
  split(tree, high, one(2));

  CHECK(tree.top_level(core::all_keys()) == 2);
  CHECK(subtrees(tree, 2) == Subtrees{{"u", 3}, {high, 1}});
  CHECK(subtrees(tree, 1) == Subtrees{{"u", 3}, {high, 1}});
  CHECK(subtrees(tree, 0) == Subtrees{{"u", 0}, {low[0], 1}, {low[1], 1}, {low[2], 1}, {high, 1}});
  CHECK(tree.top_level({"u", high}) == 0);
  CHECK(tree.top_level({low[0], low[2]}) == 0);
  CHECK_FALSE(tree.top_level({low[0], low[1]}).has_value());

  tree.join(high);
  CHECK(tree.top_level(core::all_keys()) == 0);
  CHECK(subtrees(tree, 1) == Subtrees{{"u", 4}});
}

TEST_CASE("changes are found by range, whatever was split and joined since") {
  const auto low = keys_of_level(0, 3);
  const auto high = keys_of_level(2, 1).front();  // Sorts after the three keys in `low`.
  LeafIndex tree;
  const auto change = [&](const core::Bytes& key) {
    tree.add(one(1), {key, std::nullopt, std::nullopt, {}});
  };
  const auto changed_in = [&](const core::Range& range) {
    std::vector<core::Bytes> found;
    tree.visit_changes(range, ChangeLog::nowhere,
                       [&](const Change& one) { found.emplace_back(one.key); });
    return found;
  };
  for (const auto& key : {high, low[1], low[0]}) change(key);
  CHECK(changed_in({low[0], high}) == std::vector{low[0], low[1]});
  for (const auto& key : {low[1], high, low[0]}) split(tree, key, one(1));
  change(low[2]);
  CHECK(changed_in(core::all_keys()) == std::vector{low[0], low[2], low[1], high});
  CHECK(changed_in({low[1], high}) == std::vector{low[2], low[1]});
  CHECK(changed_in({high, core::Bytes{core::keys_end}}) == std::vector{high});
  for (const auto& key : {high, low[1]}) tree.join(key);
  CHECK(changed_in(core::all_keys()) == std::vector{low[2], low[0], low[1], high});
}

TEST_CASE("a range that begins inside a branch is visited leaf by leaf until the branch ends") {
  const auto low = keys_of_level(0, 2);
  const auto high = keys_of_level(1, 1).front();
  REQUIRE(low[1] < high);
  LeafIndex tree;
  for (const auto& key : {low[0], low[1], high}) split(tree, key, {});
  Subtrees found;
  tree.visit({low[0], core::Bytes{core::keys_end}}, 1, [&](const LeafIndex::Subtree& subtree) {
    found.emplace_back(subtree.begin, subtree.level);
    return true;
  });
  CHECK(found == Subtrees{{low[0], 0}, {low[1], 0}, {high, 1}});
}

TEST_CASE("a boundary of the highest level divides the root") {
  LeafIndex tree;
  tree.add("ua", one(1));
  tree.add("um", one(2));
  tree.split("um", 0, one(2));
  CHECK(tree.top_level(core::all_keys()) == core::limits::tree_levels - 1);
  CHECK(subtrees(tree, core::limits::tree_levels - 1) == Subtrees{{"u", 1}, {"um", 1}});
  CHECK(tree.leaf_of("ua") == core::Range{"u", "um"});
  CHECK(tree.leaf_of("um") == core::Range{"um", core::Bytes{core::keys_end}});
  tree.join("um");
  CHECK(tree.leaves() == 1);
}

TEST_CASE("a visit ends when the visitor returns false") {
  LeafIndex tree;
  for (const auto& key : keys_of_level(0, 5)) split(tree, key, {});
  int seen = 0;
  tree.visit(core::all_keys(), 0, [&](const LeafIndex::Subtree&) { return ++seen < 3; });
  CHECK(seen == 3);
}

TEST_CASE("the bytes of the tree grow with its leaves") {
  LeafIndex tree;
  const auto empty = tree.bytes();
  for (const auto& key : keys_of_level(0, 100)) split(tree, key, {});
  CHECK(tree.bytes() > empty + 100 * sizeof(LeafIndex::Subtree));
  CHECK(tree.bytes() < empty + 100 * 250);
}

TEST_CASE("the bytes of the tree include its buckets, until they are freed") {
  LeafIndex tree;
  const auto empty = tree.bytes();
  const auto prefix = "u" + std::string(4'000, 'k');
  for (int i = 0; i < 1'000; ++i) {
    tree.add({}, {prefix + std::to_string(i), std::nullopt, std::nullopt, {}});
  }
  tree.visit_changes_of(prefix, ChangeLog::nowhere, [](const auto&, auto) {});
  CHECK(tree.bytes() > empty + 5 * prefix.size());
  while (!tree.changes().is_empty()) tree.changes().drop_oldest();
  tree.drop_empty_buckets();
  CHECK(tree.bytes() == empty);
}

}
