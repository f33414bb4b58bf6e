#pragma once
// The replies to STARLING PAST and STARLING UNDO: a line for each entry, and then a PastPage. Times
// are in milliseconds of node time since 1970.

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/fields.h"
#include "api/keys.h"

namespace starling::api {

struct PastValue {
  Binary value{};  // A score is a text, because JSON has no infinity. None for a member of a set.
  Omittable<std::uint64_t> expiry{};
  Binary element{};  // Only in a PastKey.
  STARLING_FIELDS(value, expiry, element)
};

// A key at a past time, or one of the consecutive parts of a large key.
struct PastKey {
  std::string type = "past";
  Flat<Key> subject{};
  std::uint64_t expiry = 0;    // 0: never.
  std::uint64_t not_kept = 0;  // Values that are missing from the history.
  std::uint64_t expired_since = 0;
  bool last = false;  // No further part follows.
  std::vector<PastValue> values{};
  STARLING_FIELDS(type, subject, expiry, not_kept, expired_since, last, values)
};

enum class ChangeKind : std::uint8_t {
  written,
  deleted,
  deleted_with_key,
  incremented,
  ttl_changed
};
constexpr auto spellings(ChangeKind) {
  return std::to_array<std::string_view>(
      {"written", "deleted", "deleted_with_key", "incremented", "ttl_changed"});
}

struct PastChange {
  std::string type = "change";
  Flat<Key> subject{};
  Code<ChangeKind> change{};
  std::string hlc{};
  Omittable<std::uint64_t> until_ms{};  // The end of its second.
  std::string origin{};
  std::string origin_id{};
  Omittable<PastValue> before{};
  Omittable<PastValue> after{};
  Omittable<bool> has_earlier{};  // The node has left out earlier changes.
  STARLING_FIELDS(type, subject, change, hlc, until_ms, origin, origin_id, before, after,
                  has_earlier)
};

// The number of keys with one prefix that one member has changed in one second.
struct PastActivity {
  std::string type = "activity";
  Omittable<std::uint64_t> until_ms{};
  std::string origin_id{};
  Binary prefix{};
  std::uint64_t written = 0;
  std::uint64_t deleted = 0;
  std::uint64_t ttl_shortened = 0;
  STARLING_FIELDS(type, until_ms, origin_id, prefix, written, deleted, ttl_shortened)
};

// What has happened to a key, and so what an undo does; see history::Outcome.
enum class UndoOutcome : std::uint8_t {
  unchanged,
  spared,
  popped,
  changed_since,
  expired,
  popped_elsewhere,
  ttl_changed,
  counted,
  overwritten,
  recreated,
  deleted,
  created,
  not_kept
};
constexpr auto spellings(UndoOutcome) {
  return std::to_array<std::string_view>(
      {"unchanged", "spared", "popped", "changed_since", "expired", "popped_elsewhere",
       "ttl_changed", "counted", "overwritten", "recreated", "deleted", "created", "not_kept"});
}

struct UndoPlan {
  std::string type = "key";
  Flat<Key> subject{};
  Code<UndoOutcome> outcome{};
  Omittable<PastValue> present{};  // Of a string: before the undo, and after it.
  Omittable<PastValue> wanted{};
  STARLING_FIELDS(type, subject, outcome, present, wanted)
};

struct UndoCounts {
  Omittable<bool> removes_items{};  // From lists.
  Flat<Counts<UndoOutcome>> keys{};
  std::uint64_t elements = 0;      // That are restored.
  std::uint64_t popped_items = 0;  // That stay removed.
  std::string surplus{};           // The decimal number by which counters decrease in total.
  // That satellites have uploaded in the period, and that stay.
  Omittable<std::uint64_t> uploaded_entries{};
  STARLING_FIELDS(removes_items, keys, elements, popped_items, surplus, uploaded_entries)
};

// Since when the history has each second, hour and day.
struct HistoryReach {
  Omittable<std::uint64_t> seconds_ms{};
  Omittable<std::uint64_t> hours_ms{};
  Omittable<std::uint64_t> days_ms{};
  STARLING_FIELDS(seconds_ms, hours_ms, days_ms)
};

// The history::QueryError kinds, followed by the states in which a node does not read its history.
enum class PastErrorKind : std::uint8_t {
  bad_cursor,
  excluded,
  future,
  beyond_reach,
  downsampled,
  gap,
  none,
  history_off,
  was_offline,
  behind,
  frozen
};
constexpr auto spellings(PastErrorKind) {
  return std::to_array<std::string_view>({"bad_cursor", "excluded", "future", "beyond_reach",
                                          "downsampled", "gap", "none", "history_off",
                                          "was_offline", "behind", "frozen"});
}

struct PastError {
  Code<PastErrorKind> kind{};
  Omittable<std::uint64_t> at_ms{};       // The time that is not in the history.
  Omittable<std::uint64_t> earlier_ms{};  // The nearest times that are.
  Omittable<std::uint64_t> later_ms{};
  Omittable<std::string> origin_id{};  // The member whose writes are missing.
  STARLING_FIELDS(kind, at_ms, earlier_ms, later_ms, origin_id)
};

struct PastPage {
  std::string type = "page";
  std::string cursor{};  // Where to continue; "0" at the end.
  std::uint64_t now_ms = 0;
  bool refused = false;
  Omittable<std::uint64_t> written_until_ms{};  // The end of the second in which the undo wrote.
  Omittable<std::uint64_t> keys_read{};
  Omittable<std::optional<Verbatim<HistoryReach>>> reach{};  // Null while nothing is available.
  Omittable<Verbatim<PastError>> reason{};  // Without `refused`, the result may be incomplete.
  Omittable<UndoCounts> counts{};
  Omittable<bool> may_be_stale{};  // The node may have missed a write of that time.
  STARLING_FIELDS(type, cursor, now_ms, refused, written_until_ms, keys_read, reach, reason, counts,
                  may_be_stale)
};

}
