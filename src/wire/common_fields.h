#pragma once
// Field descriptions for schema/common.capnp.

#include "core/key.h"
#include "core/limits.h"
#include "core/range.h"
#include "merkle/summary.h"
#include "wire/description.h"
#include "wire/limits.h"

namespace starling::wire {

inline constexpr AtMost batch_of_records{core::limits::batch_records_max, "records"};

void fields(auto& pass, Is<core::Range> auto& range) {
  constexpr Blob range_end{limits::range_end_bytes_max, "range end"};
  pass(FIELD(Begin), range.begin, range_end);
  pass(FIELD(End), range.end, range_end);
  pass.require(core::keys_begin <= range.begin && range.end <= core::keys_end,
               "range outside the user key space");
  pass.require(range.begin < range.end, "an empty range");
}

// A group in several messages.
void fields(auto& pass, Is<merkle::Summary> auto& summary) {
  pass(FIELD(Count), summary.count);
  pass(FIELD(Low), summary.digest.low);
  pass(FIELD(High), summary.digest.high);
}

}
