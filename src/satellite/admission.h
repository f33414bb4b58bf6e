#pragma once
// What a member tells a satellite before their link is up: what it may have, or why it is refused.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "core/bytes.h"
#include "core/conflict_rules.h"
#include "satellite/scope.h"

namespace starling::satellite {

// The random secret with which members prove themselves to one satellite.
inline constexpr std::size_t secret_bytes = 32;
// The upstream addresses of a scope. They must fit into an invitation that people copy.
inline constexpr std::size_t addresses_max = 8;

enum class Refusal : std::uint8_t {
  none,
  // These may end by themselves.
  busy,     // The member is starting, stopping, cannot write, or has too many links.
  unknown,  // It does not know this key, invitation or scope. It may only be lagging.
  // Of an enrolled satellite.
  removed,
  copied,      // Another process with the same key is connected.
  name_taken,  // Also when enrolling. Another key has, or had, this name.
  // Of an enrolment.
  expired,
  revoked,
  spent,  // The invitation was for one name, and another host has used it.
  bad_name,
  too_many,  // See limits::satellites_max.
  // The two releases have no protocol version or digest version in common.
  other_version,
};
inline constexpr auto refusal_last = Refusal::other_version;

constexpr bool is_temporary(Refusal refusal) {
  return refusal == Refusal::busy || refusal == Refusal::unknown;
}
// The enumerator's name.
std::string_view word_of(Refusal refusal);
// A clause that calls the member "it"; empty for `none`.
std::string_view text_of(Refusal refusal);

// What the cluster's documents grant to one satellite. A link ends when that changes.
struct Grant {
  std::string name{};  // The satellite's.
  Scope scope{};
  // As core::ConflictRules::by_prefix.
  std::map<core::Bytes, core::ConflictRule, std::less<>> conflict_rules{};
  std::vector<std::string> addresses{};  // Of the scope's upstreams, "host:port".
  // See Sender. It is not sent.
  bool is_name_reused = false;

  Sender sender() const { return {name, is_name_reused}; }

  friend bool operator==(const Grant&, const Grant&) = default;
};

}
