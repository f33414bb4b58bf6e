#pragma once
// History queries and their paginated results.

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "core/conflict_rules.h"
#include "core/range.h"
#include "crdt/element.h"
#include "history/ledger.h"
#include "ports/store.h"

namespace starling::history {

// The changes that were made after the cut `since`, up to the cut `until`, by these members.
struct Selection {
  core::Cut since;
  core::Cut until = Ledger::never;
  std::vector<core::NodeId> by{};  // Empty: all.

  bool has(core::NodeId member) const { return by.empty() || std::ranges::contains(by, member); }
  bool has(const core::Stamp& change) const {
    return change.hlc > core::end_of(since) && change.hlc <= core::end_of(until) &&
           has(change.origin);
  }
};

struct Query {
  enum class Kind : std::uint8_t {
    state,     // The keys as they were at `selection.since`.
    changes,   // The selected changes, one by one, as far as they are kept.
    activity,  // Change counts. They come from rows alone, so key creations are omitted.
    undo,      // The writes that revert them. `selection.until` must be in the past.
  };

  Kind kind;
  core::Range range;    // Base records of one database. For one key: core::range_beginning(key).
  Selection selection;  // No cut lies beyond Ledger::never.
  // Undo: also selects all other changes of the selected keys up to this cut, which has passed.
  std::optional<core::Cut> even_changed_until{};
  // Undo: if the history is incomplete, restores what is kept, but deletes nothing and leaves
  // numbers alone.
  bool is_partial = false;
  core::Bytes cursor{};        // Empty, or from an earlier page of the same query.
  bool keeps_created = false;  // Undo: removes no key or element that the selection has created.
  // Undo: also restores the items of lists that were removed one by one. They may be finished jobs.
  bool restores_popped = false;
  // Undo: whether only another member may pop from this encoded key. This node then restores no
  // list there, because it may not have heard of a finished job. May be empty; runs on a worker.
  std::function<bool(core::BytesView)> is_popped_elsewhere{};
  // Undo: whether satellites add to a stream under this encoded key. Empty if there can be no such
  // stream in `range`. Runs on a worker.
  std::function<bool(core::BytesView)> receives_uploads{};

  Selection widened() const {
    return even_changed_until ? Selection{selection.since, *even_changed_until} : selection;
  }
};

// Hides versions that ended by `at` under an encoded key prefix. An empty prefix matches all keys.
struct Erasure {
  core::Bytes prefix;
  core::Hlc at;
};

// The time of the last erasure of this base record; zero: there is none.
core::Hlc erased_at(const std::vector<Erasure>& erasures, core::BytesView base);

// The state of the node at the time of the snapshot.
struct Circumstances {
  core::NodeId self;
  Ledger ledger;
  core::Hlc now;
  std::shared_ptr<const core::ConflictRules> rules{};  // Shared with the node; may be null.
  std::vector<Erasure> erasures{};
  std::vector<core::NodeId>
      members{};  // Sorted, with the forgotten ones. Empty: every writer is one.
};

// ---- answers ------------------------------------------------------------------------------------

// A string or an element, as clients read it.
struct Value {
  core::Bytes text{};  // Of a string or field, increments included.
  double score = 0;
  std::uint64_t expiry_ms = 0;  // Of a string, or a field's own; 0: none.

  friend bool operator==(const Value&, const Value&) = default;
};

// A large key comes in several parts, in consecutive pages.
struct PastKey {
  core::Bytes key;  // Encoded.
  crdt::Type type = crdt::Type::none;
  std::uint64_t expiry_ms = 0;
  std::vector<std::pair<core::Bytes, Value>>
      values{};                     // By name. A string has one, without a name.
  std::uint64_t not_kept = 0;       // Values that may have been there, and are unknown.
  std::uint64_t expired_since = 0;  // Likewise, because they were purged after their own TTL.
  bool is_last = true;
};

struct Change {
  enum class Kind : std::uint8_t {
    written,
    deleted,
    deleted_with_key,  // An element, by the SET or DEL that has the same stamp.
    incremented,
    ttl_changed,  // `after` has the new expiry.
  };

  core::Bytes key;  // Encoded.
  Kind kind;
  core::Stamp stamp;
  crdt::Type type = crdt::Type::none;  // `none`: the TTL of a collection or counter.
  core::Bytes name{};                  // Of an element.
  // None: absent, or not kept. Texts end after limits::preview_bytes.
  std::optional<Value> before{};
  std::optional<Value> after{};
  bool is_oldest_listed = false;  // The item has earlier changes, beyond limits::changes_max.
};

// The keys with one prefix that one member has changed in one second. Several pages may report it.
struct Activity {
  core::Cut cut;  // The first that has these changes. To undo them, `since` must be earlier.
  core::NodeId member;
  core::Bytes prefix;  // Of the user's key, up to the first of ":/.-_|". Empty if it has none.
  std::uint64_t written = 0;
  std::uint64_t deleted = 0;  // The key, or some of its elements.
  std::uint64_t ttl_shortened = 0;
};

// Replaces the increments of a share up to one of its versions.
struct Take {
  core::Bytes key;
  core::Stamp stamp;
  crdt::Tally up_to;
};

// The write that restores one string or element.
struct Restore {
  core::Bytes key;  // Of the base record or the element.
  core::Bytes name{};
  core::RecordHead seen{};               // The newest version that the plan knows at `key`.
  std::optional<core::Bytes> payload{};  // None: a tombstone. The shares that are left add to it.
  std::uint64_t expiry_ms = 0;
  bool is_only_ttl = false;
  std::vector<Take> takes{};
  std::vector<core::Bytes> ttl_records{};  // Of shares; they get `expiry_ms`, too.
};

// What has happened to a key, and so what an undo does.
enum class Outcome : std::uint8_t {
  unchanged,         // The key is already in the target state.
  spared,            // Likewise, but for uploads, or new elements: see Query::keeps_created.
  popped,            // Likewise, but for removed items: see Query::restores_popped.
  changed_since,     // It stays: changes that are not selected have replaced the selected ones.
  expired,           // It stays: a TTL that is not selected has passed.
  popped_elsewhere,  // It stays: see Query::is_popped_elsewhere.
  ttl_changed,
  counted,
  overwritten,
  recreated,  // Deleted, and written again.
  deleted,    // It comes back.
  created,    // It is deleted.
  not_kept,   // Some value is unknown, and stays as it is. Other elements are restored.
};

// The undo of a key that has selected changes, or of one part of a large key.
struct KeyPlan {
  core::Bytes key;                     // Encoded.
  crdt::Type type = crdt::Type::none;  // After the undo.
  bool is_last = true;
  Outcome outcome = Outcome::unchanged;  // Of the whole key, in its last part.
  std::uint32_t popped_items = 0;        // They stay removed, whatever the outcome of the key.
  std::uint32_t uploaded_entries = 0;    // They are selected, but stay.
  // For display: the string before and after the undo (see Change), and the total counter decrease.
  std::optional<Value> present{};
  std::optional<Value> wanted{};
  crdt::Decimal surplus{};

  bool ends_string = false;  // A string or counter must make way for the elements.
  std::vector<Restore> restores{};
  std::optional<std::uint64_t> expiry_ms{};  // For the collection; none: its TTL stays.

  core::Stamp base_seen{};           // The newest base record that the plan knows,
  core::Stamp newest_seen{};         // and the newest change of any record of the key.
  std::uint64_t valid_until_ms = 0;  // A TTL ends then, and the key must be planned again,
  core::Bytes cursor{};              // from here.

  bool has_writes() const { return ends_string || !restores.empty() || expiry_ms; }
};

// Why the history cannot answer exactly.
struct QueryError {
  enum class Kind : std::uint8_t {
    bad_cursor,
    excluded,  // The database has a max_ttl.
    future,
    beyond_reach,  // For an undo that leaves out some changes, the reach of the seconds counts.
    downsampled,   // The step was larger then.
    gap,
  };

  Kind kind;
  core::Cut cut{};
  core::NodeId writer{};  // Of the gap.
  // The nearest cuts that could take the place of `cut`.
  std::optional<core::Cut> earlier{};
  std::optional<core::Cut> later{};
};

// Only the list for the query's kind is filled, in key order. Any page may be empty.
struct Page {
  std::vector<PastKey> keys{};
  std::vector<Change> changes{};
  std::vector<Activity> activity{};
  std::vector<KeyPlan> plans{};
  core::Bytes cursor{};  // Empty: this is the last page.
  std::uint64_t keys_read = 0;
  Reach reach{};
  std::optional<QueryError> query_error{};
  bool is_refused = false;  // Because of `query_error`. Only a partial undo can continue.
};

// Blocks, for some milliseconds. Fails only if the store does.
core::Result<Page> read_page(const ports::Snapshot& store, const Query& query,
                             const Circumstances& node);

}
