#pragma once
// The JSON object behind the live page and `starling top`: the node's metrics, the members that
// need attention, the keys that differ, and the most recent lost writes. See api/monitor.h.

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "core/ids.h"
#include "core/time.h"
#include "diff/result.h"
#include "policy/enforcer.h"
#include "ports/store.h"
#include "reports/measurements.h"

namespace starling::reports {

// Key counts for equal slices of the key space, in key order.
inline constexpr std::size_t cells = 64;
using Cells = std::array<std::uint32_t, cells>;

// The last comparison of this node with a member.
struct Difference {
  std::uint64_t keys = 0;       // Keys whose difference is visible to clients.
  std::uint64_t invisible = 0;  // Keys that differ only in their internal records.
  core::Hlc oldest{};           // The oldest stamp among the newer records of the keys that differ.
  Cells by_position{};
  std::vector<diff::Entry> sample;  // A few of `keys`, without their elements.
  bool is_partial = false;          // More keys differ than were listed.
  core::Instant compared_at{};
};

struct Sights {
  std::map<core::NodeId, Difference> differences;
  std::vector<ports::Kept> conflicts;  // The newest first.
  const policy::Enforcer* rules = nullptr;
};

// At most this many members are shown, those that need attention first.
inline constexpr std::size_t members_shown_max = 32;

// `hidden` omits the lists of differing keys and lost writes, but keeps the counts.
enum class KeyNames { shown, hidden };

std::string monitor_json(const Measurements& from, const Sights& sights, core::Now now,
                         KeyNames names = KeyNames::shown);

}
