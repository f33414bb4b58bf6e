#pragma once
// Conflict resolution: the value that a key returns while it holds concurrent writes (siblings.h).
// Operators choose a rule by key prefix. Without a rule the last writer wins, and the journal keeps
// the other writes.

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string_view>
#include <vector>

#include "core/bytes.h"
#include "core/ids.h"
#include "core/siblings.h"

namespace starling::core {

struct ConflictRule {
  enum class Kind : std::uint8_t {
    latest,      // The newest write, even if it is a delete.
    max,         // The largest integer, decimal or version.
    min,         // The smallest.
    together,    // "union": all lines, or all members of JSON arrays.
    merge_json,  // The fields of all objects. For duplicate names, the newest wins.
    prefer,      // The write of the first of these nodes that has one, else the newest.
  };
  Kind kind = Kind::latest;
  std::vector<NodeId> preferred{};  // For `prefer`.

  friend bool operator==(const ConflictRule&, const ConflictRule&) = default;
};

// "latest", "max", "min", "union", "merge-json", "prefer"
std::string_view name_of(ConflictRule::Kind kind);
std::optional<ConflictRule::Kind> conflict_rule_named(std::string_view name);

struct ConflictRules {
  // Combines `writes`, newest first, into the record that a read returns; none if the key is
  // absent. The function is pure, so all nodes read the same. Deletes are left out: they have
  // removed the writes that they had seen, and purging them later must not change the result.
  using Combine = std::function<std::optional<Record>(const ConflictRule& rule, Writes writes)>;

  std::map<Bytes, ConflictRule, std::less<>> by_prefix;  // See begin_of_user_keys.
  Combine combine;

  // Returns the record that a key with these surviving writes has at `now_ms`. It expires with the
  // longest-lived write. If `needs_value` is false, the record may lack its value.
  std::optional<Record> read(const ConflictRule& rule, Writes writes, std::uint64_t now_ms,
                             bool needs_value = true) const;

  // The rule with the longest prefix of this encoded key; null: the newest write wins.
  const ConflictRule* rule_for(BytesView key) const;
};

}
