#include "replica/cache/stored_keys.h"

#include <algorithm>

namespace starling::replica {
namespace {

constexpr std::uint64_t keys_per_word = 6;
constexpr std::size_t first_layer_share = 1 + 4 + 16 + 64;  // So there are four layers.

std::size_t word_of(std::uint64_t hash, std::size_t words) { return (hash >> 32) * words >> 32; }

std::uint64_t bits_of(std::uint64_t hash) {
  const auto bit = [hash](int shift) { return std::uint64_t{1} << (hash >> shift & 63); };
  return bit(0) | bit(6) | bit(12) | bit(18) | bit(24);
}

}

StoredKeys::StoredKeys(const merkle::DigestKey& key, std::size_t bytes_max)
    : key_{key},
      words_max_{bytes_max / sizeof(std::uint64_t) / first_layer_share * first_layer_share},
      state_{words_max_ == 0 ? State::off : State::filling} {}

bool StoredKeys::has(std::uint64_t hash) const {
  const auto bits = bits_of(hash);
  return std::ranges::any_of(layers_, [&](const auto& layer) {
    return (layer[word_of(hash, layer.size())] & bits) == bits;
  });
}

void StoredKeys::add(std::uint64_t hash) {
  if (state_ == State::off || has(hash)) return;
  if (++keys_ > words_ * keys_per_word) {
    if (words_ == words_max_) return enter(State::off);
    layers_.emplace_back(words_ == 0 ? words_max_ / first_layer_share : 4 * layers_.back().size());
    words_ += layers_.back().size();
  }
  auto& layer = layers_.back();
  layer[word_of(hash, layer.size())] |= bits_of(hash);
}

void StoredKeys::enter(State state) {
  state_ = state;
  ++epoch_;
  listed_to_ = core::keys_begin;
  layers_.clear();
  words_ = keys_ = 0;
}

// Both bounds ensure that more keys have come or gone than the listings will read.
void StoredKeys::review(std::uint64_t records) {
  const bool is_stale = state_ == State::complete && layers_.size() > 1 && keys_ > 4 * records;
  const bool would_fit = state_ == State::off && 2 * records < words_max_ * keys_per_word;
  if (is_stale || would_fit) enter(State::filling);
}

std::optional<core::Range> StoredKeys::unlisted() const {
  if (state_ != State::filling) return std::nullopt;
  return core::Range{listed_to_, core::Bytes{core::keys_end}};
}

void StoredKeys::on_listed(const ports::Listing& listing, std::uint64_t epoch) {
  if (state_ != State::filling || epoch != epoch_ || !listing.covered.contains(listed_to_)) return;
  listed_to_ = listing.covered.end;
  if (listed_to_ >= core::keys_end) state_ = State::complete;
  for (const auto& one : listing.records) add(key_.key_hash(one.key));
  for (const auto& key : listing.corrupt) add(key_.key_hash(key));
}

}
