#pragma once
// A multi-value register, which keeps concurrent writes until a later write has seen them all.
//
// Under a conflict rule (conflict_rules.h), concurrent writes are not lost. As usual, the newest
// becomes the key's record. The others are kept as its siblings, at most one per node, until a
// write that has seen them replaces them. Reads combine all of these. Nodes therefore never write a
// new value to resolve a conflict, and nodes with the same records return the same result.
//
// Siblings (the term comes from Riak) are ordinary records in a separate key space (key.h). Every
// node derives them from the same writes, and repair compares them like any other record. Rumours
// carry only changes to their TTL.

#include <span>
#include <vector>

#include "core/record.h"

namespace starling::core {

using Writes = std::span<const Record* const>;

// No write of `others` has replaced `write`.
bool survives(const Record& write, Writes others);
// The writes that no other one has replaced, the newest first, each once.
std::vector<const Record*> survivors(Writes writes);

// Whether `loser` stays as a sibling of `winner`, a newer write of the same key. `beside`: the
// siblings so far.
bool stays_as_sibling(const Record& winner, const Record& loser, Writes beside);

}
