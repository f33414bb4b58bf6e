#pragma once
// The result of a comparison: parsed from the node's stream, and formatted for output. Pure.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "tools/starling/format/elements.h"
#include "tools/starling/format/trouble.h"

namespace starling::cli {

struct Side {
  std::string hlc;  // "<milliseconds>+<logical>"
  std::string origin;
  std::uint64_t age_ms = 0;
  std::uint64_t bytes = 0;
  bool is_tombstone = false;
  std::uint64_t expiry_ms = 0;  // 0: never.
  bool is_ttl_only = false;     // A TTL record. Its tombstone means that there is no TTL.

  // What a tombstone stands for, such as "deleted"; empty for a value.
  std::string tombstone_text() const;
};

struct Difference {
  std::string op;       // only_a only_b differ tombstone same_stamp unknown
  std::string space{};  // See space_field.
  std::string key;
  ElementName element{};
  std::optional<Side> a;
  std::optional<Side> b;
  bool does_a_win = false;
  // The current values, which may be newer than the cut. None: not requested, or not available.
  std::optional<std::string> value_a{};
  std::optional<std::string> value_b{};

  char sign() const;
  // How long the two sides have differed: the age of the newer write.
  std::uint64_t age_ms() const;
};

struct Summary {
  std::string a;
  std::string b;
  std::uint64_t cut = 0;
  std::uint64_t leaves = 0;
  std::uint64_t ranges_compared = 0;
  std::uint64_t leaves_differ = 0;
  std::uint64_t keys_differ = 0;
  std::uint64_t in_flight = 0;
  std::uint64_t round_trips = 0;
  std::uint64_t bytes = 0;
  std::uint64_t took_ms = 0;
  std::string trouble{};        // Empty: the comparison is complete.
  std::uint64_t oldest_ms = 0;  // Largest age of all differences; computed by this program.

  bool is_equal() const { return trouble.empty() && keys_differ == 0; }
};

struct StreamItem {
  std::optional<Difference> difference;
  std::optional<Summary> summary;  // In the last item of the stream.
};

Outcome<StreamItem> parse_item(const std::string& json);

std::string to_json(const Difference& difference);
std::string to_json(const Summary& summary);

// ---- for people ---------------------------------------------------------------------------------
struct Names {
  std::string a;
  std::string b;
};

// "edge-a … edge-d   cut 12:04:06   2,006 leaves, 3 differ   …"
std::string headline(const Summary& summary);
// Describes the difference at one key, without the sign and the key.
std::string story(const Difference& difference, const Names& names);
// One line for each difference, with keys padded to a common width, and its values below it.
std::vector<std::string> lines(const std::vector<Difference>& differences, const Names& names);
// Sign, key, op, stamp of a, origin of a, stamp of b, origin of b, age in milliseconds, and the
// space of the key. For an element, see ElementName::added_to.
std::vector<std::string> plain_row(const Difference& difference);

}
