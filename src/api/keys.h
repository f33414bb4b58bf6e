#pragma once
// The reports about single keys: STARLING WHY, DIFF, CONFLICTS and RESCUE. Timestamps are written
// as "<milliseconds>+<logical>". An origin is a member's name, or its id if the name is unknown.

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/fields.h"
#include "api/reasons.h"

namespace starling::api {

// A key, or the part of it that one record holds.
struct Key {
  Binary key{};
  Omittable<std::string> space{};   // Such as "db1" or "documents"; none for database 0.
  Omittable<std::string> ttl_of{};  // The record holds the TTL of this generation.
  Omittable<std::string> key_type{};
  Binary element{};                   // The field or member. Only operators are told its name.
  Omittable<std::string> share_of{};  // The record holds the increments of this member.
  STARLING_FIELDS(key, space, ttl_of, key_type, element, share_of)
};

// One version of a record. For a TTL record or a share, it is described by its last change.
struct Version {
  std::string hlc{};
  std::string origin{};
  std::uint64_t age_ms = 0;
  // An unknown size is null in a WhyReport, and left out of a Conflict.
  Omittable<std::optional<std::uint64_t>> bytes{};
  bool tombstone = false;
  std::uint64_t expiry = 0;          // In milliseconds since 1970; 0: never.
  Omittable<std::string> amended{};  // When its TTL was changed later.
  Omittable<bool> ttl_only{};        // A TTL record. Its tombstone means that there is no TTL.
  STARLING_FIELDS(hlc, origin, age_ms, bytes, tombstone, expiry, amended, ttl_only)

  std::optional<std::uint64_t> size() const { return bytes.value_or(std::nullopt); }
};

// What decides between the records of a key. The first five name the field that differs.
enum class MergeRule : std::uint8_t {
  hlc,
  origin,
  amended,
  value_hash,
  flags,
  only,           // There is one version.
  no_record,      // No member has a record.
  unknown,        // None was found, but some members may have one.
  deleted,        // A later SET or DEL of the key has ended the element.
  conflict_rule,  // No record is named as the winner.
};
constexpr auto spellings(MergeRule) {
  return std::to_array<std::string_view>({"hlc", "origin", "amended", "value_hash", "flags", "only",
                                          "no_record", "unknown", "deleted", "conflict_rule"});
}

// ---- WHY ----------------------------------------------------------------------------------------

// The values of node::Holding, followed by the reasons why a member has not answered.
enum class WhyAnswer : std::uint8_t {
  found,
  absent,
  corrupt,
  loading,
  busy,
  unlinked,
  silent,
  omitted
};
constexpr auto spellings(WhyAnswer) {
  return std::to_array<std::string_view>(
      {"found", "absent", "corrupt", "loading", "busy", "unlinked", "silent", "omitted"});
}

// `agrees`: the member has no record, and needs none. `ruled`: a conflict rule decides.
enum class WhyVerdict : std::uint8_t { wins, loses, ruled, missing, agrees, corrupt, unknown };
constexpr auto spellings(WhyVerdict) {
  return std::to_array<std::string_view>(
      {"wins", "loses", "ruled", "missing", "agrees", "corrupt", "unknown"});
}

// Like DiffKind, but among any number of members.
enum class WhyKind : std::uint8_t { missing, deleted, type, value, ttl, invisible };
constexpr auto spellings(WhyKind) {
  return std::to_array<std::string_view>(
      {"missing", "deleted", "type", "value", "ttl", "invisible"});
}

struct HolderState {
  bool rescued = false;  // Another version is on its rescue list.
  bool frozen = false;
  bool behind = false;
  STARLING_FIELDS(rescued, frozen, behind)
};

// What one member holds. Only operators get `hash`, `sum` and `reads_hash`.
struct Holder {
  std::string name{};
  std::string id{};
  bool self = false;
  Code<WhyAnswer> answer{};
  Code<WhyVerdict> verdict{};
  Flat<Version> record = std::nullopt;
  Omittable<std::string> hash{};
  Omittable<bool> expired{};
  Omittable<Code<MergeRule>> because{};  // Why its record loses.
  Omittable<std::uint64_t> elements{};   // The live elements and shares of the key.
  Omittable<std::string> elements_hash{};
  Omittable<std::string> reads_type{};     // The type that clients see, if any.
  Omittable<std::string> sum{};            // The number that they read, if it has increments.
  Flat<HolderState> state = std::nullopt;  // Only if it has answered.
  // If the verdict is `ruled`: the member's rule, the number of concurrent writes beside its
  // record, and the hash of the value that clients read.
  Omittable<std::string> conflict_rule{};
  Omittable<std::uint64_t> siblings{};
  Omittable<std::string> reads_hash{};
  STARLING_FIELDS(name, id, self, answer, verdict, record, hash, expired, because, elements,
                  elements_hash, reads_type, sum, state, conflict_rule, siblings, reads_hash)
};

struct WhyReport {
  std::string type = "why";
  Flat<Key> subject{};
  bool equal = false;
  Omittable<bool> elements_equal{};    // None: no member holds elements or shares.
  Omittable<bool> elements_partial{};  // There are too many, and only the first were compared.
  Code<MergeRule> rule{};
  bool below_horizon = false;  // Of the winning record.
  std::string horizon{};
  std::vector<Holder> members{};
  Omittable<Code<WhyKind>> kind{};  // None: no difference is known.
  STARLING_FIELDS(type, subject, equal, elements_equal, elements_partial, rule, below_horizon,
                  horizon, members, kind)
};

// ---- DIFF ---------------------------------------------------------------------------------------

// The first of these that applies to a key is its kind.
enum class DiffKind : std::uint8_t {
  only_a,  // Clients read the key on one side, and the other side has no trace of a delete.
  only_b,
  deleted,    // Clients read the key on one side, and the other side has deleted it.
  type,       // Both have the key, with different types.
  value,      // The string, or some elements.
  ttl,        // Only the TTL of the key or of some fields.
  invisible,  // The records differ, but clients read the same.
};
constexpr auto spellings(DiffKind) {
  return std::to_array<std::string_view>(
      {"only_a", "only_b", "deleted", "type", "value", "ttl", "invisible"});
}

// The side whose version clients will read after repair. `none` if the sides do not replicate.
enum class DiffWinner : std::uint8_t { a, b, merged, none };
constexpr auto spellings(DiffWinner) {
  return std::to_array<std::string_view>({"a", "b", "merged", ""});
}

// What clients read of a key, or of one element, on one side. Zeros are left out.
struct DiffState {
  std::string type{};  // The reply to TYPE.
  Omittable<std::uint64_t> elements{};
  Omittable<std::uint64_t> bytes{};  // The whole length of a string, field value or score.
  Omittable<std::uint64_t> expiry{};
  Binary value{};                // Its beginning; only with WITHVALUES.
  Omittable<std::string> hlc{};  // The last change.
  Omittable<std::string> origin{};
  STARLING_FIELDS(type, elements, bytes, expiry, value, hlc, origin)
};

struct DiffElement {
  Binary element{};
  DiffState a{};
  DiffState b{};
  STARLING_FIELDS(element, a, b)
};

struct DiffEntry {
  std::string type = "key";
  unsigned db = 0;
  Binary key{};
  Code<DiffKind> kind{};
  Code<DiffWinner> winner{};
  std::uint64_t age_ms = 0;  // Since the last change that one side is missing.
  DiffState a{};
  DiffState b{};
  Omittable<std::uint64_t> elements_differ{};
  Omittable<std::vector<DiffElement>> elements{};  // The first of these.
  STARLING_FIELDS(type, db, key, kind, winner, age_ms, a, b, elements_differ, elements)
};

// Ends each page but the last.
struct DiffProgress {
  std::string type = "progress";
  std::uint64_t keys = 0;     // That differ.
  std::uint64_t records = 0;  // That were compared one by one.
  STARLING_FIELDS(type, keys, records)
};

// The keys that differ under one prefix. An empty prefix stands for all other keys.
struct DiffGroup {
  unsigned db = 0;
  std::uint64_t oldest_age_ms = 0;
  Binary prefix{};
  Counts<DiffKind> kinds{};
  STARLING_FIELDS(db, oldest_age_ms, prefix, kinds)
};

struct DiffSummary {
  std::string type = "summary";
  std::string a{};
  std::string b{};
  bool equal = false;
  std::uint64_t keys_differ = 0;  // Without the invisible differences.
  std::uint64_t in_flight = 0;    // Keys that differed until a write arrived.
  std::vector<DiffGroup> groups{};
  bool a_frozen = false;
  bool b_frozen = false;
  std::uint64_t records = 0;
  std::uint64_t questions = 0;
  std::uint64_t bytes = 0;  // Sent between the two members; estimated.
  std::string failure{};    // Why the comparison ended early; the rest is then partial.
  Omittable<Code<Reason>> failure_code{};  // Only for a failure on the node that replies.
  STARLING_FIELDS(type, a, b, equal, keys_differ, in_flight, groups, a_frozen, b_frozen, records,
                  questions, bytes, failure, failure_code)
};

// ---- CONFLICTS ----------------------------------------------------------------------------------

// A write that lost to a concurrent write.
struct Conflict {
  std::string type = "conflict";
  Flat<Key> subject{};
  Version lost{};
  Version won{};
  Code<MergeRule> rule{};
  bool kept = false;  // A conflict rule has kept the lost write beside the other.
  std::uint64_t found_age_ms = 0;
  Binary value{};  // The lost value; none if it was not requested, is unknown, or is a delete.
  Binary won_value{};
  STARLING_FIELDS(type, subject, lost, won, rule, kept, found_age_ms, value, won_value)
};

struct ConflictSummary {
  std::string type = "summary";
  std::uint64_t shown = 0;
  bool more = false;                 // The journal has more entries.
  bool restored = false;             // The last loser shown was written again.
  std::string failure{};             // Why it was not restored.
  std::vector<std::string> rules{};  // Rules that give the same result: "union", "prefer ID".
  // When testing a conflict rule: the number of conflicts replayed, and the number for which a
  // value is no longer available.
  std::uint64_t tested = 0;
  std::uint64_t unknown = 0;
  STARLING_FIELDS(type, shown, more, restored, failure, rules, tested, unknown)
};

// ---- RESCUE -------------------------------------------------------------------------------------

// In the order of node::RescueOutcome.
enum class RescueOutcome : std::uint8_t {
  waits,       // It can be applied.
  newer_here,  // The node holds a newer write.
  ahead,       // The node holds a record that is stamped in the future.
  wrong_type,
  corrupt,
  written,
  discarded,
  not_listed,  // The command has named a key that is not on the list.
};
constexpr auto spellings(RescueOutcome) {
  return std::to_array<std::string_view>({"waits", "newer_here", "ahead", "wrong_type", "corrupt",
                                          "written", "discarded", "not_listed"});
}

struct RescueListing {
  Binary adds{};  // Of increments: the amount that applying them adds.
  std::optional<Version> rescued{};
  std::optional<Version> present{};
  bool unsent = false;  // It has probably never reached another member.
  STARLING_FIELDS(adds, rescued, present, unsent)
};

struct Rescued {
  std::string type = "rescued";
  Flat<Key> subject{};
  Code<RescueOutcome> outcome{};
  Flat<RescueListing> listing = std::nullopt;
  STARLING_FIELDS(type, subject, outcome, listing)
};

struct RescueSummary {
  std::string type = "summary";
  std::string action{};  // list, apply or discard
  std::uint64_t shown = 0;
  std::uint64_t written = 0;
  std::uint64_t discarded = 0;
  std::uint64_t newer_here = 0;
  std::uint64_t kept = 0;  // For another reason: unreadable, or stamped too far ahead.
  std::uint64_t not_listed = 0;
  std::uint64_t left = 0;  // Unsent records that remain on the list.
  std::uint64_t left_unmarked = 0;
  std::string failure{};  // Why the operation stopped early.
  Binary next{};          // For AFTER: where the next page of the list begins.
  STARLING_FIELDS(type, action, shown, written, discarded, newer_here, kept, not_listed, left,
                  left_unmarked, failure, next)
};

}
