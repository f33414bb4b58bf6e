#pragma once
// Defines the contents of an anchor, when anchors are due, and when an hour counts as confirmed
// (see anchors/README.md). Hashes here are strings of 64 hexadecimal digits. A witness is
// identified by the hash of its key.

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/bytes.h"
#include "core/ids.h"
#include "core/key.h"
#include "core/stamp.h"

namespace starling::policy {

inline constexpr std::size_t anchored_hours_max = 1000;
// Two witnesses are needed to confirm an hour. Each witness adds 6 MB of documents to every member.
inline constexpr std::size_t witnesses_min = 2;
inline constexpr std::size_t witnesses_max = 5;
// Each anchor repeats the prefixes.
inline constexpr std::size_t anchored_prefixes_max = 16;
inline constexpr std::size_t anchored_prefix_bytes_max = 64;

// The rate limit of a pass, in items per second. At the minimum, 3,000,000 items take a minute. The
// maximum is more than one core can process.
inline constexpr std::uint64_t anchor_pace_least = 50'000;
inline constexpr std::uint64_t anchor_pace_start = 400'000;
inline constexpr std::uint64_t anchor_pace_most = 2'000'000;

bool is_hash_text(std::string_view text);

struct Anchor {
  core::ClusterId cluster{};
  core::Cut hour{};
  std::string witness{};
  std::vector<std::string> prefixes{};
  std::uint64_t excluded = 0;  // A bit for each database that is left out for its max_ttl.
  std::uint64_t items = 0;
  std::string root{};
  std::string previous = std::string(64, '0');  // The hash of the text of the signer's last anchor.

  bool covers(core::Space database, core::BytesView prefix) const;
  std::string text() const;
  // Returns none if the input is not valid output of text().
  static std::optional<Anchor> parse(std::string_view text);
};

std::string key_of_anchor(core::Cut hour, const std::string& witness);

// The second `since`, and each full hour after it. All of these are called hours.
struct AnchorSchedule {
  core::Cut since{};
  std::uint64_t hour_seconds = 3600;

  // The latest hour whose writes have had time to arrive, or none if the first is not due yet.
  std::optional<core::Cut> due_at(core::Cut present) const;
  // At most `count` hours, from `newest` backwards.
  std::vector<core::Cut> hours_up_to(core::Cut newest, std::size_t count) const;
};

// An anchor that this node has verified.
struct Testimony {
  std::uint64_t items = 0;
  std::string root;
  std::string anchor;  // The hash of its text.

  bool agrees_with(const Testimony& other) const {
    return root == other.root && items == other.items;
  }
};

struct AnchoredHour {
  std::map<std::string, Testimony> witnesses{};
  std::string own_root{};  // Empty: this node has computed none.

  // A root that at least two witnesses have, and more than any other root. Null: there is none.
  const Testimony* confirmed() const;
  bool is_disputed() const;

  core::Bytes encode() const;
  static AnchoredHour decode(core::BytesView bytes);
};
using AnchoredHours = std::map<core::Cut, AnchoredHour>;

struct AnchorMetrics {
  std::uint64_t hours = 0;  // The newest one counts only once it is confirmed.
  std::uint64_t confirmed = 0;
  std::uint64_t disputed = 0;  // Hours in which witnesses differ.
  // The value of the check `anchors`. None: no hour can be judged yet.
  std::optional<std::int64_t> missed_in_a_row{};
  std::optional<std::uint64_t> items_per_second{};  // The pace. None: this node computes no roots.
  std::optional<std::uint64_t> pass_ms{};           // Of the last pass, with its pauses.
  std::string problem{};                            // Empty: none.
  std::string advice{};
};

// Fills the first four. If this node `computes_roots`, it misses an hour unless its own root is
// the confirmed one.
AnchorMetrics count_hours(const AnchoredHours& hours, core::Cut since, bool computes_roots);
// Whether this witness has signed none of the last three hours, all of which were due since
// `since`.
bool has_stopped_signing(const AnchoredHours& hours, core::Cut since, const std::string& witness);

struct AnchorRequest {
  enum class Kind : std::uint8_t { hours, keys, evidence };

  Kind kind;
  // The rest is for evidence.
  core::Space database = 0;
  core::Bytes prefix{};
  std::optional<core::Cut> at{};  // None: the newest anchor.
  bool has_values = true;
  std::size_t bytes_max = 0;
};

}
