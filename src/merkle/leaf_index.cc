#include "merkle/leaf_index.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>
#include <iterator>
#include <span>
#include <utility>

#include "core/assert.h"
#include "core/limits.h"
#include "merkle/boundary.h"
#include "merkle/limits.h"

namespace starling::merkle {

// The children of a node of height h begin at boundaries of level h or above. The children of nodes
// of height 0 are the leaves. Invariant: every node has at least one child.
struct LeafIndex::Node {
  std::vector<Child> children;

  // The child that holds `key`.
  std::size_t index_of(core::BytesView key) const { return heads.empty() ? 0 : search(key); }
  std::size_t search(core::BytesView key) const;
  void insert(std::size_t at, Child child);
  // Removes the children from `at` on.
  void cut_off(std::size_t at);
  // Call after each change of the list of children.
  void prepare_search();

  // The search looks at whole keys only where these are equal: the keys of neighbours begin alike,
  // and comparing strings that lie scattered in memory is slow. (Poor man's normalized keys; Graefe
  // and Larson 2001.)
  core::Bytes common;                // All children but the first begin with this.
  std::vector<std::uint64_t> heads;  // Of the same children: the eight bytes after it.
};

struct LeafIndex::Child : Subtree {
  std::unique_ptr<Node> below;  // None: a leaf.
};

namespace {

constexpr int root_height = core::limits::tree_levels - 1;

// What a key takes besides the string itself.
std::size_t heap_bytes(core::BytesView key) {
  return key.size() < sizeof(core::Bytes) / 2 ? 0 : key.size() + 1 + 2 * sizeof(void*);
}

// The first eight bytes as a number that orders like them. Shorter strings are filled up with
// zeros.
std::uint64_t head_of(core::BytesView bytes) {
  std::uint64_t head = 0;
  std::memcpy(&head, bytes.data(), std::min(bytes.size(), sizeof head));
  return std::endian::native == std::endian::big ? head : std::byteswap(head);
}

}

// The first child holds every key below the second child.
[[gnu::flatten]] std::size_t LeafIndex::Node::search(core::BytesView key) const {
  const auto order = key.substr(0, common.size()).compare(common);
  if (order != 0) return order < 0 ? 0 : heads.size();
  const auto sought = head_of(key.substr(common.size()));
  const auto last = std::ranges::upper_bound(heads, sought);
  if (last == heads.begin() || last[-1] != sought)
    return static_cast<std::size_t>(last - heads.begin());
  const auto first = std::lower_bound(heads.begin(), last, sought);
  const auto begin_of = [this](const std::uint64_t& head) -> const core::Bytes& {
    return children[static_cast<std::size_t>(&head - heads.data()) + 1].begin;
  };
  const auto above = std::ranges::upper_bound(first, last, key, {}, begin_of);
  return static_cast<std::size_t>(above - heads.begin());
}

// The lists of children are most of the tree's memory. So they grow by an eighth, not to twice
// their size, and shrink when a branch is divided.
void LeafIndex::Node::insert(std::size_t at, Child child) {
  if (children.size() == children.capacity()) {
    children.reserve(children.size() + children.size() / 8 + 1);
  }
  children.insert(children.begin() + static_cast<std::ptrdiff_t>(at), std::move(child));
}

void LeafIndex::Node::cut_off(std::size_t at) {
  children.erase(children.begin() + static_cast<std::ptrdiff_t>(at), children.end());
  children.shrink_to_fit();
  heads.clear();
  heads.shrink_to_fit();
}

void LeafIndex::Node::prepare_search() {
  const auto rest = std::span{children}.subspan(1);
  common.clear();
  heads.clear();
  if (rest.empty()) return;
  // The keys are sorted, so what the first and the last have in common all have.
  const core::BytesView first = rest.front().begin;
  const auto end = std::ranges::mismatch(first, rest.back().begin).in1;
  common.assign(first.begin(), end);
  heads.reserve(rest.size());
  for (const auto& child : rest) {
    heads.push_back(head_of(core::BytesView{child.begin}.substr(common.size())));
  }
}

LeafIndex::LeafIndex() {
  const auto first = [](std::unique_ptr<Node> below) {
    auto node = std::make_unique<Node>();
    node->children.push_back(
        {{core::Bytes{core::keys_begin}, 0, no_boundary, false, {}}, std::move(below)});
    node->prepare_search();
    return node;
  };
  for (int height = 0; height <= root_height; ++height) root_ = first(std::move(root_));
}

LeafIndex::~LeafIndex() = default;

ChangeLog::Offset LeafIndex::add(core::BytesView key, const Summary& delta,
                                 ChangeLog::Offset latest) {
  total_ += delta;
  auto before = ChangeLog::nowhere;
  for (auto* node = root_.get(); node != nullptr;) {
    auto& child = node->children[node->index_of(key)];
    child.summary += delta;
    if (latest != ChangeLog::nowhere) before = std::exchange(child.latest, latest);
    node = child.below.get();
  }
  return before;
}

void LeafIndex::add(core::BytesView key, const Summary& delta) {
  add(key, delta, ChangeLog::nowhere);
}

void LeafIndex::add(const Summary& delta, const Change& change) {
  const auto chain = add(change.key, delta, changes_.next());
  changes_.push(change, chain);
}

void LeafIndex::visit_changes(const core::Range& range, ChangeLog::Offset since,
                              const std::function<void(const Change&)>& visitor) const {
  const auto visit_chain = [&](ChangeLog::Offset chain) {
    changes_.visit_chain(chain, since, [&](const Change& change, auto) {
      if (range.contains(change.key)) visitor(change);
    });
  };
  const auto walk = [&](this const auto& self, const Node& node) -> void {
    for (auto i = node.index_of(range.begin); i < node.children.size(); ++i) {
      const auto& child = node.children[i];
      if (child.begin >= range.end) return;
      if (child.latest < since) continue;
      if (child.below) {
        self(*child.below);
      } else {
        visit_chain(child.latest);
      }
    }
  };
  walk(*root_);
  buckets_.visit_chains(range, visit_chain);
}

void LeafIndex::visit_changes_of(
    core::BytesView key, ChangeLog::Offset since,
    const std::function<void(const Change&, ChangeLog::Offset)>& visitor) {
  const auto visit_own = [&](const Change& change, ChangeLog::Offset offset) {
    if (change.key == key) visitor(change, offset);
  };
  changes_.visit_chain(buckets_.chain_of(key), since, visit_own);
  auto& leaf = leaf_with(key);
  const auto steps = changes_.steps();
  changes_.visit_chain(leaf.latest, since, visit_own);
  if (changes_.steps() - steps > limits::steps_per_key_max) buckets_.take(leaf.latest);
}

void LeafIndex::visit_changes_beside(core::BytesView key,
                                     const std::function<void(const Change&)>& visitor) {
  auto& leaf = leaf_with(key);
  const auto steps = changes_.steps();
  changes_.visit_chain(leaf.latest, ChangeLog::nowhere,
                       [&](const Change& change, auto) { visitor(change); });
  if (changes_.steps() - steps > limits::steps_per_boundary_max) buckets_.take(leaf.latest);
}

void LeafIndex::shorten_chains_of(core::BytesView key) {
  changes_.shorten(buckets_.chain_of(key));
  changes_.shorten(leaf_with(key).latest);
}

void LeafIndex::split(core::BytesView boundary, std::uint64_t key_hash, const Summary& right) {
  const int level = boundary_level(key_hash);
  STARLING_ASSERT(level != no_boundary);
  struct PathEntry {
    Node* node;
    std::size_t index;
  };
  std::array<PathEntry, root_height + 1> path;  // By height.
  auto* node = root_.get();
  for (auto step = path.rbegin(); step != path.rend(); ++step) {
    *step = {node, node->index_of(boundary)};
    node = node->children[step->index].below.get();
  }
  auto& leaf = path[0].node->children[path[0].index];
  STARLING_ASSERT(leaf.begin != boundary);
  unsave(leaf);

  auto moved = right;
  const auto steps = changes_.steps();
  auto latest = changes_.divide(leaf.latest, boundary);
  if (changes_.steps() - steps > limits::steps_per_boundary_max) {
    buckets_.take(leaf.latest);
    buckets_.take(latest);
  }
  std::unique_ptr<Node> below;
  for (std::size_t height = 0; height <= static_cast<std::size_t>(level); ++height) {
    auto& children = path[height].node->children;
    const auto after = path[height].index + 1;
    children[path[height].index].summary -= moved;
    path[height].node->insert(after,
                              Child{{core::Bytes{boundary}, static_cast<std::uint32_t>(key_hash),
                                     static_cast<std::int8_t>(level), false, moved, latest},
                                    std::move(below)});
    key_bytes_ += heap_bytes(boundary);
    if (height == static_cast<std::size_t>(level)) break;
    latest = path[height + 1].node->children[path[height + 1].index].latest;
    // The boundary also begins a branch one level up: the children from here on move to a new
    // branch.
    below = std::make_unique<Node>();
    const auto first = children.begin() + static_cast<std::ptrdiff_t>(after);
    below->children.assign(std::move_iterator{first}, std::move_iterator{children.end()});
    path[height].node->cut_off(after);
    below->prepare_search();
    moved = {};
    for (const auto& child : below->children) moved += child.summary;
  }
  for (int height = 0; height <= level; ++height) {
    path[static_cast<std::size_t>(height)].node->prepare_search();
  }
  ++leaves_;
}

void LeafIndex::join(core::BytesView boundary) {
  STARLING_ASSERT(has_leaf_at(boundary));
  STARLING_ASSERT(boundary != core::keys_begin);
  // From the top down: once the branches are joined, the leaf and the one before it are neighbours.
  for (auto* node = root_.get(); node != nullptr;) {
    auto& children = node->children;
    const auto index = node->index_of(boundary);
    if (children[index].begin != boundary) {
      node = children[index].below.get();
      continue;
    }
    auto& before = children[index - 1];
    auto& joining = children[index];
    before.summary += joining.summary;
    if (joining.below) {
      before.latest = std::max(before.latest, joining.latest);
      std::ranges::move(joining.below->children, std::back_inserter(before.below->children));
      before.below->prepare_search();
    } else {
      const auto steps = changes_.steps();
      before.latest = changes_.join(before.latest, joining.latest);
      if (changes_.steps() - steps > limits::steps_per_boundary_max) buckets_.take(before.latest);
      unsave(before);
      unsave(joining);
    }
    auto* const below = before.below.get();
    children.erase(children.begin() + static_cast<std::ptrdiff_t>(index));
    key_bytes_ -= heap_bytes(boundary);
    node->prepare_search();
    node = below;
  }
  --leaves_;
}

// ---- saved leaves -------------------------------------------------------------------------------

LeafIndex::Child& LeafIndex::leaf_with(core::BytesView key) const {
  for (auto* node = root_.get();;) {
    auto& child = node->children[node->index_of(key)];
    if (!child.below) return child;
    node = child.below.get();
  }
}

void LeafIndex::set_saved(core::BytesView leaf_begin) {
  auto& leaf = leaf_with(leaf_begin);
  STARLING_ASSERT(leaf.begin == leaf_begin && !leaf.is_saved);
  leaf.is_saved = true;
  ++saved_;
  if (const auto at = outdated_.find(leaf_begin); at != outdated_.end()) outdated_.erase(at);
}

void LeafIndex::on_touch(core::BytesView key) {
  if (saved_ > 0) unsave(leaf_with(key));
}

void LeafIndex::unsave(Child& leaf) {
  if (!leaf.is_saved) return;
  leaf.is_saved = false;
  --saved_;
  outdated_.insert(leaf.begin);
}

std::vector<core::Bytes> LeafIndex::take_outdated() {
  auto outdated = std::exchange(outdated_, {});
  return {std::make_move_iterator(outdated.begin()), std::make_move_iterator(outdated.end())};
}

// An estimate that visits no node: the tree may have hundreds of thousands. Vectors have some room
// to grow, and there is a node for each branch.
std::size_t LeafIndex::bytes() const {
  const auto children_bytes = leaves_ * (sizeof(Child) + sizeof(std::uint64_t)) / 5 * 6;
  const auto nodes_bytes = leaves_ / core::limits::branch_fanout_mean * sizeof(Node);
  return children_bytes + nodes_bytes + key_bytes_ + buckets_.bytes();
}

core::Range LeafIndex::leaf_of(core::BytesView key) const {
  core::BytesView end = core::keys_end;
  core::BytesView begin;
  for (const auto* node = root_.get(); node != nullptr;) {
    const auto index = node->index_of(key);
    if (index + 1 < node->children.size()) end = node->children[index + 1].begin;
    begin = node->children[index].begin;
    node = node->children[index].below.get();
  }
  return {core::Bytes{begin}, core::Bytes{end}};
}

const Summary& LeafIndex::summary_of_leaf(core::BytesView key) const {
  return leaf_with(key).summary;
}

bool LeafIndex::has_leaf_at(core::BytesView key) const { return leaf_with(key).begin == key; }

std::optional<int> LeafIndex::top_level(const core::Range& range) const {
  int height = root_height;
  for (const auto* node = root_.get(); node != nullptr; --height) {
    const auto index = node->index_of(range.begin);
    const bool is_last = index + 1 == node->children.size();
    if (!is_last && node->children[index + 1].begin < range.end) return height;
    node = node->children[index].below.get();
  }
  return std::nullopt;
}

void LeafIndex::visit(const core::Range& range, int level,
                      const std::function<bool(const Subtree&)>& visitor) const {
  // Returns false when the visitor stops the visit.
  const auto walk = [&](this const auto& self, const Node& node, int height,
                        core::BytesView node_end) -> bool {
    for (auto i = node.index_of(range.begin); i < node.children.size(); ++i) {
      const auto& child = node.children[i];
      if (child.begin >= range.end) return true;
      const core::BytesView end =
          i + 1 < node.children.size() ? core::BytesView{node.children[i + 1].begin} : node_end;
      const bool is_whole = range.begin <= child.begin && end <= range.end;
      const bool is_fine = height <= level && is_whole;
      if (!is_fine && child.below) {
        if (!self(*child.below, height - 1, end)) return false;
      } else if (!visitor(child)) {
        return false;
      }
    }
    return true;
  };
  walk(*root_, root_height, core::keys_end);
}

}
