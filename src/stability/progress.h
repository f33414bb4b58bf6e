#pragma once
// A node's progress towards the next purge, as saved for its next start. A purge takes several
// rounds through all members, which lasts days if they are never up at the same time.
//
// Frontiers and acknowledgements describe durable data, so they stay true after a restart, and an
// old copy is merely less useful. There is one exception: see Stability::on_stored.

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
  std::uint64_t roster_hash = 0;  // The rest is void under any other roster.
  core::Cut rests_on{};           // The frontiers rest on records up to this cut.
  Settling::Round settling{};
  std::vector<Member> members{};  // In roster order. The node's own entry is zero.

  // 56 bytes, and 16 for each member.
  core::Bytes encode() const;
  // None if `bytes` is empty or has an impossible length.
  static std::optional<Progress> decode(core::BytesView bytes);

  friend bool operator==(const Progress&, const Progress&) = default;
};

}
