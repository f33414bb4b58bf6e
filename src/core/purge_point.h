#pragma once
// The horizon passes records in purge order: first by the HLC timestamp at which a record becomes
// purgeable, then by key. A purge point is a position in that order, which lets a scan stop
// anywhere and resume later.

#include <compare>

#include "core/bytes.h"
#include "core/key.h"
#include "core/record.h"
#include "core/stamp.h"

namespace starling::core {

struct PurgePoint {
  Hlc hlc;
  Bytes key;

  friend auto operator<=>(const PurgePoint&, const PurgePoint&) = default;

  // The last position that `horizon` has passed: every record at or before it is passed, every
  // record after it is not. A horizon of zero has passed nothing.
  static PurgePoint end_of(Hlc horizon) {
    return {horizon, Bytes{horizon == Hlc{} ? BytesView{} : keys_end}};
  }

  // Whether the record with this key and head stands at or before this point.
  bool has_passed(BytesView record_key, const RecordHead& head) const {
    const auto from = purgeable_from(head);
    return from && (*from < hlc || (*from == hlc && record_key <= key));
  }
};

// The part of the purge order after one position, up to another.
struct PurgeSpan {
  PurgePoint after;
  PurgePoint up_to;

  bool contains(BytesView record_key, const RecordHead& head) const {
    return up_to.has_passed(record_key, head) && !after.has_passed(record_key, head);
  }
};

}
