#pragma once
// Rescue list entries, and the list keys under which they are kept:
//
//   list key   encoded key, 0x00 as 0x00 0xFF   0x00 0x01   ~stamp   ~made()   mark
//
// Each version thus has its own list key. Entries sort by key, with the newest version first.

#include <cstdint>

#include "core/bytes.h"
#include "core/range.h"
#include "core/record.h"

namespace starling::ports {

// A hint for the operator: see stability::is_unsent.
enum class Mark : std::uint8_t {
  unsent,  // The members have probably never received the record.
  none,    // They have probably deleted it.
};

struct Rescued {
  core::Bytes key;
  core::Record record;
  Mark mark = Mark::unsent;
};

struct RescueCount {
  std::uint64_t unsent = 0;
  std::uint64_t unmarked = 0;
  // The unsent entries that remove an element of a list, sorted set or stream.
  std::uint64_t pops = 0;

  void add(core::BytesView list_key);
  void remove(core::BytesView list_key);
  std::uint64_t& of(Mark mark) { return mark == Mark::unsent ? unsent : unmarked; }
  std::uint64_t total() const { return unsent + unmarked; }
};

core::Bytes rescue_key(core::BytesView key, const core::RecordHead& head, Mark mark);
// The list keys of all entries whose keys are in this range.
core::Range rescue_range(const core::Range& keys);
core::Bytes key_at(core::BytesView list_key);
Mark mark_at(core::BytesView list_key);

}
