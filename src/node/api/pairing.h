#pragma once
// Acknowledgement levels, and the settings and metrics for two-host writes
// (node/sync_replication/sync_replication.h).

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>

#include "core/ids.h"
#include "core/time.h"

namespace starling::node {

// When the reply to a write may be sent.
enum class Ack : std::uint8_t {
  fast,       // When it is in the write-ahead log; a sync starts within 10 ms.
  durable,    // When it is synced.
  two_hosts,  // When another member has synced it, too.
  two_sites,  // When a member at another site has.
};
inline constexpr std::size_t ack_levels = 4;
constexpr bool needs_second_host(Ack ack) { return ack >= Ack::two_hosts; }

struct PairOptions {
  Ack ack = Ack::fast;                               // The setting. Each call names its own level.
  core::Duration timeout = std::chrono::seconds{1};  // The setting ack_timeout.
  bool answers_alone = false;                        // The setting ack_alone is "answer".
};

// The schema has the same numbers.
enum class Pairing : std::uint8_t {
  none,
  same_site,  // Or one of the two hosts has no site.
  other_site,
};

// The metrics of a period. A write is a call of a client that has changed something.
struct CoherenceTally {
  std::uint64_t writes = 0;
  std::uint64_t late = 0;  // The writes that no second host has held in time.
  std::uint64_t times_alone = 0;
  std::uint64_t alone_ms = 0;
  std::uint64_t answered_alone = 0;

  // The fraction of writes that were confirmed in time, rounded down. Empty if there were no
  // writes.
  std::optional<std::uint64_t> per_million() const {
    if (writes == 0) return std::nullopt;
    return late >= writes ? 0 : (writes - late) * 1'000'000 / writes;
  }

  friend bool operator==(const CoherenceTally&, const CoherenceTally&) = default;
};

// Keyed by wall-clock hours since 1970.
using CoherenceHours = std::map<std::chrono::hours, CoherenceTally>;

// A known reason why a linked member refuses this node's writes.
enum class PairProblem : std::uint8_t {
  none,
  clock,     // This node's clock is too far ahead of the member's.
  no_space,  // The member is short of disk space.
};

struct PairStatus {
  // Whether a write that asks for a second host can get one now.
  enum class State : std::uint8_t { ready, frozen, no_link, overdue };
  struct Level {
    State state = State::no_link;
    bool was_asked = false;  // By the setting, or by a client of this process.
    PairProblem problem{};   // None, unless each linked member that counts has one.
    bool was_late = false;   // A write has timed out within the last minute.
  };

  core::NodeId partner{};
  Pairing pairing = Pairing::none;
  Level two_hosts{};
  Level two_sites{};
  bool answers_alone = false;
  CoherenceTally day{};  // The present hour, and the 24 before it.

  bool is_in_use() const { return two_hosts.was_asked || two_sites.was_asked; }
};

}
