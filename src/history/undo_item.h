#pragma once
// Computes what one string or element would hold without the selected changes, and the write that
// gets it there: README.md, "Undo".

#include <optional>
#include <vector>

#include "history/item.h"

namespace starling::history {

// The same for all keys of an undo.
struct UndoTerms {
  const Circumstances& node;
  Selection selection;
  bool is_incomplete;  // An obstacle concerns all keys: see Query::is_partial.
  bool keeps_created;
  bool is_partial;
  bool restores_popped = false;

  core::Hlc since() const { return core::end_of(selection.since); }
  bool selects(const Version& version) const {
    return selection.has(version.head.stamp) || selection.has(version.head.amended);
  }
  // The largest version that is not selected.
  const Version* staying(const Place& place) const {
    return place.last([this](const Version& one) { return !selects(one); });
  }
};

// A command that has set or removed a TTL.
struct TtlCommand {
  core::Hlc at;
  std::uint64_t end_ms;
  bool is_selected = false;
  bool is_creation = false;  // The creation of the key has removed an old TTL.
  bool prolongs = false;     // It has replaced a TTL that was running, and is not selected.
};

// Appends the commands after `start` that have written this TTL record.
void add_ttl_commands(const Place& place, core::Hlc start, const Selection& selection,
                      std::vector<TtlCommand>& commands);

// The TTL of a key or field on a server that gets only some commands.
struct Lifetime {
  std::uint64_t end_ms = 0;
  core::Hlc expired_at{};  // All that was written before has expired.

  // Replays the commands that `count`, in the order of their times, and then lets the time pass.
  void replay(std::vector<TtlCommand> commands, const Circumstances& node,
              core::FunctionRef<bool(const TtlCommand&)> count);
};

struct ItemPlan {
  std::optional<Value> wanted{};
  core::Stamp newest{};  // The last write or increment that stays.
  Restore restore{};
  std::uint64_t valid_until_ms = 0;
  bool has_increments = false;  // Selected ones, which `wanted` leaves out.
  bool is_unknown = false;
  bool stays_popped = false;  // See Query::restores_popped.
  bool must_stay = false;     // Others have changed it in a way that cannot be told apart.
};

// `string`: that item of the same key. `collection`: the lifetime of the key's elements without the
// selected changes; none if these have not affected it.
ItemPlan plan_item(const Item& string, const Item& item, const std::optional<Lifetime>& collection,
                   const UndoTerms& terms);

}
