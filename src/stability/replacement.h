#pragma once
// A replacement is the tombstone of a call that deletes a key and writes elements to it again, such
// as RENAME. Its stamp lies below the new elements, so it ends only the old ones. It is amended
// after the last new element. A node takes it only when it holds these elements, so a reader never
// misses an element of both versions. See "Replacing a collection" in replica/README.md.

#include "core/key.h"
#include "core/record.h"

namespace starling::stability {

// A replacement that is kept as a sibling ends no elements, so it does not count.
inline bool is_replacement(core::BytesView key, const core::RecordHead& head) {
  return head.kind == core::ChangeKind::replacement && core::is_in_a_space(key) &&
         core::space_of(key) < core::databases;
}

}
