#pragma once
// A resettable PN-counter (a CRDT). A share holds the amount that one node added to a number, and
// how much of that was reset by replacements. Based on Younes et al., "Compact Resettable Counters
// through Causal Stability", 2017, with the horizon providing causal stability.
//
// The record keeps the stamp of its first increment. Every later change is an amendment.
//
// An encoded share begins with a summary. Reads and most increments decode only that part, however
// many runs the share has.

#include <optional>

#include "core/function_ref.h"
#include "core/key.h"
#include "core/record.h"
#include "crdt/tally.h"

namespace starling::crdt {

struct Share {
  Tally added{};  // All increments so far. Only the node that owns the share adds to it.
  Tally taken{};  // The part of `added` that replacements have seen.
  // Earlier totals of `added`. All members have received `heard`, so a node that is forgotten later
  // knows which increments to rescue. `sent` is the next candidate: larger, or zero.
  Total heard{};
  Total sent{};
  // The part of `taken` that commands have taken, unless that is all of it. The rest was withdrawn
  // because another type hid it.
  std::optional<Tally> replaced{};

  // A share with a single increment.
  static Share of(Amount amount, core::Hlc at) { return {{.runs = {{{at}, {1, at, amount}}}}}; }

  bool has_gain() const { return added != taken; }
  Amount gain() const { return difference(added, taken); }
  void take_all();
  // Takes the increments that `seen` includes, too.
  void take_up_to(const Tally& seen);
  // Takes all increments because the number has lost a type conflict.
  void withdraw();

  // Requires at least one run in `added`.
  core::Bytes encode() const;
  // None for bytes that are malformed, or whose summary contradicts their runs.
  static std::optional<Share> decode(core::BytesView payload);

  friend bool operator==(const Share&, const Share&) = default;
};

// Merges two versions of one share. Commutative, associative, idempotent.
Share join(const Share& a, const Share& b);

// The increments that count in `before`, and that the later version `after` has withdrawn, as a
// share of their own. None if there are none, or if a command has taken them as well.
std::optional<Share> withdrawn_between(const Share& before, const Share& after);

// Sets the kind and the expiry of the record that holds this encoded share.
void describe_share(core::RecordHead& head, core::BytesView payload,
                    const core::Generation& generation);

// What a reader needs to know of a share.
struct Gain {
  Amount amount;
  core::Hlc added_at;  // The timestamp of the latest increment.
};
// None if the encoded share is fully taken, or empty. It neither allocates nor validates.
std::optional<Gain> gain_of(core::BytesView payload);

struct Increment {
  core::Kind kind;  // Of the number: `number`, `field` or `scored`.
  Amount amount;
  core::Hlc at;           // Later than all increments of the share.
  RunId run;              // The current run of the node.
  std::size_t runs_kept;  // Older runs are folded. At least 1.
};
// Whether all other members have received this node's write with that timestamp.
using IsHeard = core::FunctionRef<bool(core::Hlc)>;
// Returns the encoded share after the increment. An empty `payload` begins a share. `is_heard` is
// none if the node has no other members.
core::Bytes incremented(core::BytesView payload, const Increment& increment,
                        std::optional<IsHeard> is_heard);

}
