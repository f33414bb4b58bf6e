#pragma once
// A replacement is the tombstone written by a call, such as RENAME, that deletes a key and then
// writes new elements to it. It is stamped before the new elements, so it deletes only the old
// ones, and it is amended after the last new element. A node accepts it only once it holds the new
// elements, so readers never miss an element that is in both versions. See "Replacing a collection"
// in replica/README.md.

#include "core/key.h"
#include "core/record.h"

namespace starling::stability {

// A replacement that is kept as a sibling deletes no elements, so it does not count.
inline bool is_replacement(core::BytesView key, const core::RecordHead& head) {
  return head.kind == core::ChangeKind::replacement && core::is_in_a_space(key) &&
         core::space_of(key) < core::databases;
}

}
