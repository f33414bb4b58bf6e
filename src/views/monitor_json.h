#pragma once
// The data for the web page and `starling top`: the metrics of a node, the members that need
// attention, where they differ, and the newest lost writes. One JSON object. Field names are
// interface.

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "core/bytes.h"
#include "core/ids.h"
#include "core/time.h"
#include "diff/result.h"
#include "policy/enforcer.h"
#include "ports/store.h"
#include "views/measurements.h"

namespace starling::views {

// The key space, from the first key to the last one, in equal parts: the number of keys in each.
inline constexpr std::size_t cells = 64;
using Cells = std::array<std::uint32_t, cells>;

// The last comparison of this node with a member.
struct Difference {
  std::uint64_t keys = 0;       // That clients read differently.
  std::uint64_t invisible = 0;  // Further keys, of which only the records differ.
  core::Hlc oldest{};           // The oldest stamp among the newer records of the keys that differ.
  Cells by_place{};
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

// `hidden` leaves the lists of differing keys and of lost writes empty. Their numbers stay.
enum class KeyNames { shown, hidden };

std::string monitor_json(const Measurements& from, const Sights& sights, core::Now now,
                         KeyNames names = KeyNames::shown);

}
