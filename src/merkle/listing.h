#pragma once
// Request and result types for the listings that the index needs from the store.

#include <cstdint>

#include "core/range.h"
#include "core/record.h"

namespace starling::merkle {

struct KeyHead {
  core::Bytes key;
  core::RecordHead head;

  friend bool operator==(const KeyHead&, const KeyHead&) = default;
};

struct SplitRequest {
  std::uint64_t id;
  core::Range range;  // List the heads of all newest records in this range.
};

}
