#pragma once
// A node's progress towards the next purge, saved across restarts. A purge needs several rounds
// involving every member, which can take days if they are never all up at the same time.
//
// Frontiers and acknowledgements describe durable data, so they remain valid after a restart, and a
// stale copy is safe to use. See Stability::on_stored for the one exception.

#include <cstdint>
#include <optional>
#include <vector>

#include "core/bytes.h"
#include "core/stamp.h"
#include "stability/settling.h"

namespace starling::stability {

struct Progress {
  struct Member {
    core::Cut frontier;
    core::Cut acknowledged;

    friend bool operator==(const Member&, const Member&) = default;
  };

  // Nothing above `spread` is purged before all members have acknowledged `spreads_until`.
  core::Cut spread{};
  core::Cut spreads_until{};
  std::uint64_t roster_hash = 0;  // The fields below are valid only for this roster.
  core::Cut rests_on{};           // The frontiers depend on records up to this cut.
  Settling::Round settling{};
  std::vector<Member> members{};  // In roster order. The node's own entry is zero.

  // 56 bytes, and 16 for each member.
  core::Bytes encode() const;
  // None if `bytes` is empty or has an impossible length.
  static std::optional<Progress> decode(core::BytesView bytes);

  friend bool operator==(const Progress&, const Progress&) = default;
};

}
