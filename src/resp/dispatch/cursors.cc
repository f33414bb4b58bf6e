#include "resp/dispatch/cursors.h"

#include <algorithm>
#include <utility>

#include "merkle/hash.h"
#include "resp/limits.h"

namespace starling::resp {
namespace {

std::size_t cost_of(const core::Range& range) {
  return sizeof(range) + range.begin.size() + range.end.size();
}

}

void Cursors::remember(std::uint64_t cursor, core::Range rest) {
  const auto bytes = cost_of(rest);
  const auto [at, is_new] = ranges_.try_emplace(cursor);
  if (is_new) order_.push_back(cursor);
  if (!is_new) bytes_ -= cost_of(at->second);
  at->second = std::move(rest);
  bytes_ += bytes;
  while (order_.size() > limits::cursors_max ||
         (bytes_ > limits::cursor_bytes_max && order_.size() > 1)) {
    const auto oldest = ranges_.find(order_.front());
    bytes_ -= cost_of(oldest->second);
    ranges_.erase(oldest);
    order_.pop_front();
  }
}

std::uint64_t Cursors::remember(core::Range rest) {
  const auto cursor = std::max<std::uint64_t>(merkle::value_hash(rest.begin) & core::cursor_max, 1);
  remember(cursor, std::move(rest));
  return cursor;
}

std::optional<core::Range> Cursors::find(std::uint64_t cursor) const {
  const auto found = ranges_.find(cursor);
  return found == ranges_.end() ? std::nullopt : std::optional{found->second};
}

}
