#pragma once
// Plans the undo of one item: a string or an element, with its increments and TTLs. undo_key.h
// combines the items of a key.
//
// Undo compares versions, and never replays commands. The selection names the changes to revert: a
// period, and perhaps some members. An item that they have affected gets its greatest version that
// is not selected. The undo's own writes are stamped after the selection, so they are the versions
// to keep, and repeating an undo does nothing. If the history cannot show for certain what to
// restore, the item is left alone and reported as not kept.
//
// Terms that the rules use:
//
//   chain       The versions that are or were stored under one encoded key.
//   floor       The last SET or DEL of the whole key that stays. It ends all older elements.
//   generation  Data that expires together. Its TTL is a record of its own (crdt/generations.h).
//   share       One member's increments of a number. A write of the number takes the increments
//               that it has seen; the others are the share's gain, which is added to the value.
//   cut         The end of a second. The history can show the data as it was at a kept cut.
//   row         The history's copy of a version that was replaced or removed.
//   young       Written or amended less than a minute ago (limits::young_ms).
//   downsampled Under load, the history keeps only some cuts, and skips the versions in between.
//
// An expiry of 0 means that there is no TTL.

#include <optional>

#include "history/item.h"

namespace starling::history {

// Parameters shared by all keys in an undo.
struct UndoTerms {
  const Circumstances& node;
  const Query& query;
  bool is_incomplete;  // The history of any key may have gaps: see Query::is_partial.
  Selection selection = query.widened();  // Widened only by Query::even_changed_until.

  core::Hlc since() const { return core::end_of(selection.since); }
  // Whether the write, or the amendment that made this version of it, is selected.
  bool selects(const Version& version) const {
    return selection.has(version.head.stamp) || selection.has(version.head.amended);
  }
  bool receives_uploads(core::BytesView base) const {
    return query.receives_uploads && query.receives_uploads(base);
  }
};

// The latest expiries among the values and increments that a key or field has after the undo.
struct Expiries {
  static constexpr std::uint64_t none = 1;  // Earlier than any real expiry.

  std::uint64_t of_all = none;
  std::uint64_t of_old = none;      // Their generation began before the selection.
  std::uint64_t of_lasting = none;  // Likewise, and clients still read them.
  std::uint64_t of_gone = none;     // The undo brings them back.
  core::Hlc oldest_gone = core::end_of(Ledger::never);  // The first write among these.

  void add(const Expiries& other);
  // Returns the single expiry to apply to all of them. `later` comes from later_ttl(). If that TTL
  // already expired the key or field, the result is in the past.
  std::uint64_t common(const Version* later, std::uint64_t now_ms) const;
};

// The last EXPIRE or PERSIST of this key or field that is not selected, and was made after `since`,
// `written` and the last creation. Null: there is none. `type`: of the data under the TTL.
const Version* later_ttl(const Item& owner, crdt::Type type, const core::Stamp& written,
                         const UndoTerms& terms);

// Whether load may have downsampled the versions that show selected increments which still count.
bool may_hide_selected(const VersionChain& share, const UndoTerms& terms);

struct ItemPlan {
  Outcome outcome = Outcome::unchanged;
  std::optional<Value> present{};
  std::optional<Value> wanted{};
  std::optional<Restore> restore{};  // None: the item stays, and `wanted` is `present`.
  std::uint64_t valid_until_ms = 0;  // A TTL ends then, which outdates the plan. 0: never.
  bool is_upload = false;            // A satellite's entry, which stays although it is selected.

  // Of an element: what it shows about the TTL of its key.
  Expiries key_expiries{};
  bool has_wrong_key_ttl = false;     // A selected command has changed it.
  bool has_outlived_key_ttl = false;  // The earlier TTL has passed, but the last one has not.
  // The selection has removed the key, and a client has written it again.
  bool is_refilled = false;
};

// `string` is the string item of the same key.
ItemPlan plan_item(const Item& string, const Item& item, const UndoTerms& terms);

}
