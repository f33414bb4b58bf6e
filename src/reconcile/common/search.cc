#include "reconcile/common/search.h"

#include <algorithm>
#include <utility>

namespace starling::reconcile {

std::uint32_t sought_hash(const merkle::DigestKey& digest_key, core::BytesView key) {
  return sought_hash(merkle::Mod61::of(digest_key.key_hash(key)));
}

Search::Search(const merkle::Index& index, std::vector<core::Range> ranges,
               std::vector<std::uint32_t> hashes)
    : index_{index}, hashes_{std::move(hashes)} {
  if (hashes_.empty()) return;
  std::ranges::sort(hashes_);
  for (auto& range : ranges) listings_.add(std::move(range));
}

std::optional<std::vector<ports::Listed>> Search::take() {
  auto chunk = listings_.take();
  if (!chunk) return std::nullopt;
  std::erase_if(chunk->listing.records, [this](const ports::Listed& one) {
    return !std::ranges::binary_search(hashes_, sought_hash(index_.digest_key(), one.key)) ||
           index_.has_passed(one.key, one.record.head);
  });
  return std::move(chunk->listing.records);
}

}
