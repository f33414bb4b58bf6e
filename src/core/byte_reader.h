#pragma once
// Reads the fields of a stored value or a message from front to back, and never past its end.
//
// No call fails. A field that is cut short consists of the bytes that were left, so all later
// fields are empty or zero. A decoder can therefore read everything and then ask is_truncated()
// once. A loop over a count from the input must ask in each round, since the count may be forged.
//
// The elements of a braced list are evaluated in order, but the arguments of a function are not:
//
//   const Gap gap{.begin = in.timestamp(), .end = in.timestamp()};

#include <cstddef>
#include <cstdint>

#include "core/bytes.h"
#include "core/ids.h"
#include "core/little_endian.h"
#include "core/stamp.h"

namespace starling::core {

class ByteReader {
 public:
  // `input` must outlive the reader and the views that it returns.
  explicit ByteReader(BytesView input) : rest_{input} {}

  BytesView bytes(std::size_t count) {
    if (count > rest_.size()) is_truncated_ = true;
    const auto field = rest_.substr(0, count);
    rest_.remove_prefix(field.size());
    return field;
  }
  // A length of `width` bytes, followed by that many bytes.
  BytesView length_prefixed(std::size_t width) { return bytes(number(width)); }

  // An unsigned little-endian number of `width` bytes; at most 8.
  std::uint64_t number(std::size_t width = 8) { return from_little_endian(bytes(width)); }

  // Each of these is a number of 8 bytes.
  NodeId node_id() { return {number()}; }
  Hlc timestamp() { return {number()}; }
  Cut cut() { return {number()}; }

  Stamp stamp() { return {.hlc = timestamp(), .origin = node_id()}; }

  // The bytes that have not been read yet.
  BytesView rest() const { return rest_; }
  bool is_at_end() const { return rest_.empty(); }
  // Whether any field so far was cut short.
  bool is_truncated() const { return is_truncated_; }

 private:
  BytesView rest_;
  bool is_truncated_ = false;
};

}
