#pragma once
// The replies to STARLING ANCHORS and STARLING EVIDENCE. Hashes are strings of 64 hexadecimal
// digits, and a witness is identified by the hash of its key.

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/fields.h"

namespace starling::api {

struct Witness {
  std::string key{};
  Omittable<std::string> id{};  // Both are left out if no member has this key.
  Omittable<std::string> name{};
  STARLING_FIELDS(key, id, name)
};

// What one witness has signed for an hour.
struct Testimony {
  std::string key{};
  std::uint64_t items = 0;
  std::string root{};
  std::string hash{};  // Of the anchor's text.
  STARLING_FIELDS(key, items, root, hash)
};

struct AnchoredHour {
  std::uint64_t hour_ms = 0;
  bool confirmed = false;
  Omittable<std::uint64_t> items{};  // Both are left out unless the hour is confirmed.
  Omittable<std::string> root{};
  Omittable<std::string> own_root{};  // The root that this node has computed.
  std::vector<Testimony> anchors{};
  STARLING_FIELDS(hour_ms, confirmed, items, root, own_root, anchors)
};

// The whole reply to ANCHORS HOURS while anchors are off.
struct AnchorsState {
  std::string type = "anchors";
  std::uint64_t now_ms = 0;  // Node time.
  bool on = false;
  STARLING_FIELDS(type, now_ms, on)
};

// ANCHORS HOURS
struct Anchors {
  Flat<AnchorsState> state{};
  std::string specification{};  // The one that has an [anchors] section.
  std::uint64_t since_ms = 0;   // The time of the first anchor.
  std::vector<std::string> prefixes{};
  std::string verification{};  // As in the specification.
  std::vector<Witness> witnesses{};
  std::uint64_t judged = 0;  // These four count hours.
  std::uint64_t confirmed = 0;
  std::uint64_t disputed = 0;
  std::optional<std::int64_t> missed_in_a_row{};  // None if no hour can be judged yet.
  Omittable<std::uint64_t> pass_ms{};             // How long the last pass over the data took.
  std::string problem{};
  std::string advice{};
  std::vector<AnchoredHour> hours{};  // Newest first.
  STARLING_FIELDS(state, specification, since_ms, prefixes, verification, witnesses, judged,
                  confirmed, disputed, missed_in_a_row, pass_ms, problem, advice, hours)
};

struct MemberKey {
  std::string id{};
  std::string key{};
  STARLING_FIELDS(id, key)
};

// ANCHORS KEYS
struct MemberKeys {
  std::string type = "keys";
  std::vector<MemberKey> members{};
  STARLING_FIELDS(type, members)
};

// ---- evidence -----------------------------------------------------------------------------------
// The reply to EVIDENCE is a summary followed by the lines of an evidence file, which is described
// in deploy/manual/operations/evidence.md. The verifier accepts a line only if encoding its struct
// reproduces it. Any change to these fields or their order therefore needs a new `format`.

enum class EvidenceLine : std::uint8_t { head, anchor, confirmation, item, end };
constexpr auto spellings(EvidenceLine) {
  return std::to_array<std::string_view>({"evidence", "anchor", "confirmation", "item", "end"});
}

struct EvidenceHead {
  Code<EvidenceLine> type = EvidenceLine::head;
  std::uint64_t format = 1;
  std::uint64_t database = 0;
  Binary prefix{};
  std::uint64_t first = 0;          // The number of leaves before the first that is shown.
  std::vector<std::string> path{};  // The subtrees that cover all other leaves, from the left.
  STARLING_FIELDS(type, format, database, prefix, first, path)
};

struct SignedAnchor {
  Code<EvidenceLine> type = EvidenceLine::anchor;  // Or a confirmation by another witness.
  std::string text{};
  // In base64. Both are left out if a later anchor vouches for this one.
  Omittable<std::string> public_key{};
  Omittable<std::string> signature{};
  STARLING_FIELDS(type, text, public_key, signature)
};

struct EvidenceName {
  std::uint64_t database = 0;
  Binary key{};
  std::string key_type{};
  Binary element{};  // Left out for a string.
  STARLING_FIELDS(database, key, key_type, element)
};

// An item has either a value and a mask, or only their hash.
struct EvidenceItem {
  Code<EvidenceLine> type = EvidenceLine::item;
  Flat<EvidenceName> name{};
  Binary long_name{};  // The element's full name, if it was shortened.
  Binary value{};
  Omittable<std::string> mask{};
  Omittable<std::string> hash{};
  STARLING_FIELDS(type, name, long_name, value, mask, hash)
};

// The CLI appends this line.
struct EvidenceEnd {
  Code<EvidenceLine> type = EvidenceLine::end;
  std::string sha256{};  // Of all lines before it.
  STARLING_FIELDS(type, sha256)
};

struct EvidenceChange {
  std::string type{};  // "changed", "removed" or "added".
  Flat<EvidenceName> name{};
  std::uint64_t after_ms = 0;
  Omittable<std::uint64_t> up_to_ms{};  // Left out for the present.
  STARLING_FIELDS(type, name, after_ms, up_to_ms)
};

// What the witness says about its evidence. It is not part of the file, and nothing proves it.
struct EvidenceSummary {
  std::string type = "summary";
  std::uint64_t hour_ms = 0;
  std::uint64_t items = 0;
  std::uint64_t with_value = 0;
  std::uint64_t changed = 0;  // Or removed.
  std::uint64_t added = 0;
  bool compared = false;                             // With the present data.
  Omittable<std::vector<EvidenceChange>> changes{};  // The first few.
  STARLING_FIELDS(type, hour_ms, items, with_value, changed, added, compared, changes)
};

}
