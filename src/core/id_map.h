#pragma once
// A map from node ids to values, stored as a sorted array. It has no per-entry memory overhead, and
// a lookup takes about three probes regardless of size. An insertion shifts all later entries.
//
// Unlike with std::map, any insertion or removal invalidates all references and iterators.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

#include "core/assert.h"
#include "core/ids.h"

namespace starling::core {

// As std::ranges::lower_bound, for an array sorted by id. Ids are random, so an id predicts its
// position (interpolation search: Peterson, "Addressing for Random-Access Storage", 1957). With ids
// that are not random, it takes at most twice as long as a binary search.
auto lower_bound_of(auto& entries, NodeId id, auto id_of) {
  const auto size = entries.size();
  constexpr std::size_t scanned_max = 8;  // A scan of so few takes less time than the guesses.
  if (size <= scanned_max) {
    return std::ranges::find_if(entries, [id](NodeId there) { return there >= id; }, id_of);
  }
  const auto id_at = [&](std::size_t at) -> NodeId { return std::invoke(id_of, entries[at]); };
  const auto entries_within = [size](std::uint64_t distance) {
    return static_cast<std::size_t>(static_cast<unsigned __int128>(distance) * size >> 64);
  };
  auto guess = entries_within(id.value);
  for (int corrections = 0; corrections < 2; ++corrections) {
    const auto there = id_at(guess);
    guess = there < id ? std::min(size - 1, guess + entries_within(id.value - there.value))
                       : guess - std::min(guess, entries_within(there.value - id.value));
  }
  auto low = guess;
  auto high = guess;
  for (std::size_t step = 1; low > 0 && id_at(low) > id; step *= 2) low -= std::min(low, step);
  for (std::size_t step = 1; high < size && id_at(high) < id; step *= 2) {
    high = std::min(size, high + step);
  }
  const auto at = [&](std::size_t position) {
    return entries.begin() + static_cast<std::ptrdiff_t>(position);
  };
  return std::ranges::lower_bound(at(low), at(high), id, {}, id_of);
}

// The functions are those of std::map.
template <typename Value>
class IdMap {
 public:
  using Entry = std::pair<NodeId, Value>;

  auto begin(this auto& self) { return self.entries_.begin(); }
  auto end(this auto& self) { return self.entries_.end(); }
  std::size_t size() const { return entries_.size(); }
  bool empty() const { return entries_.empty(); }
  void reserve(std::size_t entries) { entries_.reserve(entries); }

  auto lower_bound(this auto& self, NodeId id) {
    return lower_bound_of(self.entries_, id, &Entry::first);
  }
  auto find(this auto& self, NodeId id) {
    const auto found = self.lower_bound(id);
    return found != self.end() && found->first == id ? found : self.end();
  }
  bool contains(NodeId id) const { return find(id) != end(); }
  auto& at(this auto& self, NodeId id) {
    const auto found = self.find(id);
    STARLING_ASSERT(found != self.end());
    return found->second;
  }

  auto emplace(NodeId id, Value value) {
    const auto position = lower_bound(id);
    if (position != end() && position->first == id) return std::pair{position, false};
    return std::pair{entries_.emplace(position, id, std::move(value)), true};
  }
  Value& operator[](NodeId id) {
    const auto found = find(id);
    return (found != end() ? found : emplace(id, {}).first)->second;
  }
  void erase(typename std::vector<Entry>::const_iterator at) { entries_.erase(at); }
  std::size_t erase(NodeId id) {
    const auto found = find(id);
    if (found == end()) return 0;
    erase(found);
    return 1;
  }
  void erase_if(auto is_meant) { std::erase_if(entries_, is_meant); }

  friend bool operator==(const IdMap&, const IdMap&) = default;

 private:
  std::vector<Entry> entries_;
};

}
