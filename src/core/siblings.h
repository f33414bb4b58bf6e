#pragma once
// A multi-value register: concurrent writes of one key stay until a later write has seen them all.
//
// Under a conflict rule (conflict_rules.h) nothing is lost when two writes meet that had not seen
// each other. The newest one is the record of its key, as always. The others stay beside it as its
// siblings, one for each node at most, until a write replaces them that had seen them. What the key
// reads as follows from all of them. So no node answers a conflict with a write of its own, and
// nodes that hold the same records read the same.
//
// Siblings are ordinary records in a key space of their own (key.h). Each node makes them from the
// same writes, and repair compares them like all other records. Rumours carry only a change of
// their TTL. Riak calls them siblings, too.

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
