#pragma once
// Which writes of other nodes this node has had. The context of a SET or DEL of a collection says
// so, and only the other elements that it ends go into the conflict journal.
//
//   writes of one origin   ●●●●●●●●●●│ ○ ○ ● ○ ● ●
//                        up_to(): all│ dots_of(): single elements beyond a gap
//
// The bounds outlive a restart, the dots do not. What is forgotten causes false conflicts, and
// never hides a true one.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "core/bytes.h"
#include "core/stamp.h"
#include "stability/stability.h"

namespace starling::replica {

class HeardWrites {
 public:
  // `stability` outlives this. `saved`: the last result of settle().
  HeardWrites(core::NodeId self, const stability::Stability& stability, core::BytesView saved);

  // This node has taken all rumours of `peer` since the last gap, up to the reading `newest`.
  void on_rumours_taken(core::NodeId peer, core::Hlc newest, core::Hlc now);
  void on_rumours_missed(core::NodeId peer, core::Hlc now);
  // Call these around the merge of a message of rumours. `first` is its oldest stamp. Later
  // messages may overtake it while it waits for the disk.
  void begin_merge(const core::Stamp& first) { merging_.emplace(first.origin, first.hlc); }
  void end_merge(const core::Stamp& first) { merging_.extract({first.origin, first.hlc}); }
  // It has taken all writes of `origin` above `follows`, up to `newest`.
  void on_forwarded(core::NodeId origin, core::Hlc follows, core::Hlc newest);
  // It has stored an element of the collection whose key has this hash.
  void on_element(std::uint64_t key_hash, const core::Stamp& stamp);

  // This node holds all writes of `origin` up to this reading, or the records that replaced them.
  core::Hlc up_to(core::NodeId origin) const;
  bool has_dots() const { return !dots_.empty(); }
  std::vector<core::Stamp> dots_of(std::uint64_t key_hash) const;

  // Drops the dots that the bounds have passed. Returns the bounds if they must be saved.
  std::optional<core::Bytes> settle();

 private:
  struct Stream {
    core::Hlc gap_at;
    core::Hlc newest{};
  };
  struct Writer {
    core::Hlc newest_element{};
    core::Hlc saved{};
  };

  core::NodeId self_;
  const stability::Stability& stability_;
  std::map<core::NodeId, Stream> streams_;
  std::multiset<std::pair<core::NodeId, core::Hlc>> merging_;
  std::map<core::NodeId, Writer> writers_;  // Members whose elements this store has got.
  std::set<std::pair<std::uint64_t, core::Stamp>> dots_;
};

}
