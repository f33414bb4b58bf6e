#include "replica/state/sibling_filter.h"

#include <algorithm>

#include "core/key.h"
#include "core/little_endian.h"
#include "merkle/hash.h"

namespace starling::replica {
namespace {

constexpr std::size_t buckets = 1 << 16;

std::size_t bucket_of(core::BytesView key) { return merkle::value_hash(key) % buckets; }

core::NodeId writer_of(core::BytesView sibling) {
  return {core::from_little_endian(sibling.substr(sibling.size() - 8))};
}

}

void SiblingFilter::count(core::BytesView sibling, int change) {
  if (by_hash_.empty()) by_hash_.resize(buckets);
  by_hash_[bucket_of(core::record_of_sibling(sibling))] += static_cast<std::uint32_t>(change);
  const auto writer = writers_.try_emplace(writer_of(sibling)).first;
  writer->second += static_cast<std::uint64_t>(change);
  if (writer->second == 0) writers_.erase(writer);
}

std::vector<core::Bytes> SiblingFilter::of(core::BytesView key) const {
  std::vector<core::Bytes> sibling_keys;
  if (writers_.empty() || by_hash_[bucket_of(key)] == 0) return sibling_keys;
  for (const auto& [writer, siblings] : writers_) {
    sibling_keys.push_back(core::encode_sibling(key, writer));
  }
  std::ranges::sort(sibling_keys);
  return sibling_keys;
}

}
