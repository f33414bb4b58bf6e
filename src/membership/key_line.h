#pragma once
// Key rotation: the keys that a member has had, in order. A member that changes its key signs the
// next key with the present one. Only the first key and the changes are kept, not the signatures: a
// member passes on the changes that it has verified itself.
//
//   first key ──change, first seen at 8:15──▶ second key ──change, first seen at 9:30──▶ third key
//
// Somebody who has stolen an old key can sign another successor of it. Then there are two branches.
// The branch that another member has seen first counts, everywhere. So a thief gets nowhere once
// any member knows the key that followed the stolen one.

#include <span>

#include "core/bytes.h"
#include "core/stamp.h"
#include "membership/messages.h"

namespace starling::membership {

// Whether `key` is the first key of the member, or one of its changes.
bool has_had_key(const Contact& member, core::BytesView key);

// Merges two contacts of the same member: `ours` gets the valid key and the changes that led to it.
// Commutative and idempotent.
void combine_keys(Contact& ours, const Contact& theirs);

// The member has proved that it holds the last of `keys`, and each key has signed the next. Records
// the keys after the known one as first seen at `now`.
void follow_keys(Contact& member, std::span<const core::Bytes> keys, core::Hlc now);

}
