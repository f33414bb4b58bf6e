#pragma once
// Causal context (a version vector): the writes of a key that the writer of a record had seen. It
// distinguishes an overwrite from a conflict, in which neither write had seen the other.
//
// A context is a version vector (Parker et al., "Detection of mutual inconsistency in distributed
// systems", 1983) that omits unnecessary entries: the writer's own, and those for writes that all
// members have held for a while. A key with a single writer therefore has an empty context.
//
// Under a conflict rule (siblings.h), every node uses the context to decide which writes survive.
// Such a context starts with the mark, an entry with no origin, which means that the writer had
// seen every write stamped at or below it.

#include <functional>
#include <span>
#include <vector>

#include "core/ids.h"
#include "core/stamp.h"

namespace starling::core {

struct Record;

// Each entry is the newest write of one node that the record has replaced, directly or indirectly.
// Entries are ordered by origin. There are at most limits::context_entries_max, or
// limits::ruled_context_entries_max under a conflict rule.
//
// The SET or DEL of a collection may have seen elements of a writer without all earlier ones. Such
// single writes follow the entry of their origin, in order: the dots of a dotted version vector.
using Context = std::vector<Stamp>;

// Keeps the newer one of `stamp` and the entry of its origin.
void add_to(Context& context, const Stamp& stamp);
// Adds to `other` the write of `record` and what its writer had seen.
Context join(const Record& record, Context other);
// Removes the entries that a record of `writer` does not need. `is_known_to_all`: every member
// holds this write, or a newer one, and knows that.
void shorten(Context& context, NodeId writer,
             const std::function<bool(const Stamp&)>& is_known_to_all);

// The functions above leave dots out, and change only contexts that have none.
std::vector<Stamp> dots_of(const Context& context);
// Adds a single write, unless the context covers it already or is full.
void add_dot(Context& context, const Stamp& stamp);

// Whether the writer of `record` had seen the write or delete with this stamp. Wrong only if the
// context had more entries than it may keep; then the answer is false.
bool has_seen(const Record& record, const Stamp& stamp);

// ---- under a conflict rule ----------------------------------------------------------------------
// The context of a write by `writer`, which holds `seen` and everything up to `held`.
Context context_under_rule(std::span<const Record* const> seen, Hlc held, NodeId writer);
bool is_ruled(const Record& record);
// A write under a rule replaces what its writer had seen; any other write replaces all older ones.
bool replaces(const Record& record, const Stamp& earlier);

}
