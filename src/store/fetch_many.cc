#include "store/fetch_many.h"

#include "core/limits.h"

namespace starling::store {

core::Result<std::vector<std::pair<core::Bytes, ports::ReadResult>>> fetch_many(
    const ports::Store& store, const std::vector<core::Bytes>& keys, ports::Want want,
    std::size_t bytes_max) {
  std::vector<std::pair<core::Bytes, ports::ReadResult>> results;
  const bool is_bounded = keys.size() > core::limits::few_keys;
  std::size_t bytes = 0;
  for (const auto& key : keys) {
    const bool is_full = is_bounded && bytes >= bytes_max;
    auto result = STARLING_TRY(store.fetch(key, is_full ? ports::Want::heads : want));
    bytes += result.record.value.size();
    results.emplace_back(key, std::move(result));
  }
  return results;
}

}
