#include "merkle/saved_leaf.h"

#include <cstddef>

#include "core/byte_reader.h"
#include "core/little_endian.h"

namespace starling::merkle {
namespace {

constexpr std::size_t count_bytes = 4;
constexpr std::size_t encoded_bytes = count_bytes + 3 * sizeof(std::uint64_t);

}

core::Bytes encode_saved(const SavedLeaf& leaf) {
  core::Bytes out;
  out.reserve(encoded_bytes);
  core::append_little_endian(out, leaf.summary.count, count_bytes);
  core::append_little_endian(out, leaf.summary.digest.low, sizeof(std::uint64_t));
  core::append_little_endian(out, leaf.summary.digest.high, sizeof(std::uint64_t));
  core::append_little_endian(out, leaf.next, sizeof(std::uint64_t));
  return out;
}

std::optional<SavedLeaf> decode_saved(core::BytesView begin, core::BytesView bytes) {
  if (bytes.size() != encoded_bytes) return std::nullopt;
  core::ByteReader in{bytes};
  SavedLeaf leaf{.begin = core::Bytes{begin}, .summary = {}};
  leaf.summary.count = in.number(count_bytes);
  leaf.summary.digest = {.low = in.number(), .high = in.number()};
  leaf.next = in.number();
  return leaf;
}

}
