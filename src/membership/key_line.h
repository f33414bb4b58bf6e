#pragma once
// Key rotation: a member's key history. To rotate its key, a member signs the new key with the
// current one. The history contains the first key and the changes, but no signatures, because each
// member passes on changes that it has verified itself.
//
//   first key ──change, first seen at 8:15──▶ second key ──change, first seen at 9:30──▶ third key
//
// An attacker who steals an old key can sign a different successor, which forks the history. Every
// node chooses the branch that was seen first by another member, so a stolen key is useless once
// any member knows the key that replaced it.

#include <span>

#include "core/bytes.h"
#include "core/stamp.h"
#include "membership/messages.h"

namespace starling::membership {

// Whether `key` is the first key of the member, or one of its changes.
bool has_had_key(const Contact& member, core::BytesView key);

// The key on which this member may return after a removal as absent.
ReturnKey return_key_of(const Contact& member);
// Whether `key` is known to be older than the return key.
bool has_replaced(const ReturnKey& entry, core::BytesView key);

// Whether `theirs` has the same history as `ours`, or an earlier state of it. Both are contacts of
// the same member.
bool covers_keys(const Contact& ours, const Contact& theirs);

// Merges two contacts of the same member: `ours` gets the valid key and the changes that led to it.
// Commutative and idempotent.
void combine_keys(Contact& ours, const Contact& theirs);

// The member has proved that it holds the last of `keys`, and each key has signed the next. Records
// the keys after the known one as first seen at `now`.
void follow_keys(Contact& member, std::span<const core::Bytes> keys, core::Hlc now);

}
