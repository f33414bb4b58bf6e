#pragma once
// Tracks a *bound* for every other writer: this node holds all of that writer's writes up to the
// bound, or their successors. Streams and STARLING AWAIT wait on bounds. A SET or DEL of a
// collection includes them in its context, so that only unseen elements are journaled as conflicts.
//
//   writes of one origin   ●●●●●●●●●●│ ○ ○ ● ○ ● ●
//                               bound│ a gap: later writes are stored. Elements among them are dots
//
// A bound advances through an unbroken chain of rumours, the writer's frontier, or the bound of a
// peer that this node covers. Unlike dots, bounds survive a restart and the writer's removal.
// Losing this state causes waits and false conflicts, but never hides a missing write.
//
// A member's *chain* is a weaker fact: the latest of its messages that have arrived without a gap,
// over any link. It need not reach back to the bound, includes messages that are still being
// merged, and is not saved. Gaps show because each message names the end of its predecessor.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "core/bytes.h"
#include "core/id_map.h"
#include "core/stamp.h"
#include "stability/stability.h"

namespace starling::replica {

class HeardWrites {
 public:
  // Consecutive writes of one origin: those above `follows`, up to `newest`.
  struct Span {
    core::Hlc follows;
    core::Hlc newest;
    core::Hlc successors{};  // Some were skipped for successors, which are stamped up to here.
  };

  // `stability` must outlive this object. `saved`: the last result of take_unsaved(). `lease`: no
  // write of this store is stamped later.
  HeardWrites(core::NodeId self, const stability::Stability& stability, core::BytesView saved,
              core::Hlc lease = {});

  // ---- events -----------------------------------------------------------------------------------
  // The store has a record with this stamp.
  void on_stored(const core::Stamp& stamp);
  // It has stored an element of the collection whose key has this hash.
  void on_element(std::uint64_t key_hash, const core::Stamp& stamp);
  // A message with this span has arrived, and will be merged.
  void on_arrived(core::NodeId origin, const Span& span);
  // The merge has refused a part of that message.
  void on_refused(core::NodeId origin, const Span& span);
  // The store has taken this span without a refusal. Spans may come in any order.
  void on_span(core::NodeId origin, const Span& span);
  // This node covers a peer that had this bound.
  void on_proven(const core::Stamp& bound);
  // This write has left the store without a successor. Returns whether a bound has fallen.
  bool on_rescued(const core::Stamp& write);
  // Call it when frontiers have risen. A restart or a new roster resets them, but not the bounds.
  void on_frontiers();

  // ---- results ----------------------------------------------------------------------------------
  // The bound of any writer; zero if nothing is known. That of this node is the largest timestamp.
  core::Hlc bound_of(core::NodeId origin) const;
  bool holds_up_to(const core::Stamp& write) const { return write.hlc <= bound_of(write.origin); }
  // Whether no message of this member is missing between the timestamp and its newest message.
  bool has_chain_since(core::NodeId origin, core::Hlc timestamp) const;
  // As bound_of(), but the maximum for a former member: no more of its writes are expected.
  core::Hlc up_to(core::NodeId origin) const;
  // The bound that a peer may take over. It leaves out an inherited bound while this node is
  // behind: records below that may yet go to the rescue list.
  core::Hlc bound_for_peers(core::NodeId origin) const;
  // At most `count` writers. Those that wrote last come first.
  std::vector<core::NodeId> latest_writers(std::size_t count) const;
  // False if the bounds cover every stamp that on_stored() was given.
  bool has_gaps() const;
  // The bounds of at most `count` writers with a gap. Those that wrote last come first.
  std::vector<core::Stamp> gaps(std::size_t count) const;
  std::size_t writer_count() const { return writers_.size(); }
  bool has_dots() const { return !dots_.empty(); }
  std::vector<core::Stamp> dots_of(std::uint64_t key_hash) const;

  // Drops the dots that the bounds have passed.
  void drop_dots();
  // The bounds in their stored form; none if they have not changed since the last call.
  std::optional<core::Bytes> take_unsaved();

 private:
  struct Writer {
    core::Hlc newest{};  // Of its records and spans.
    core::Hlc bound{};   // At most `newest`, so an idle writer causes no writes to disk.
    // Its bound when this store had another id. The store may have heard a copy of the writer then,
    // so this counts only for a writer that is no member, and whose writes may have no other proof.
    core::Hlc inherited{};
    std::vector<Span> spans{};  // Above the bound. Sorted, and none touches another.
  };
  struct Chain {
    core::Hlc begin{};
    core::Hlc end{};
  };

  Writer* note(const core::Stamp& stamp);
  Chain* chain_of(core::NodeId origin);
  void raise(core::NodeId origin, Writer& writer, core::Hlc bound = {});
  bool has_gap(core::NodeId origin) const { return bound_of(origin) < writers_.at(origin).newest; }

  core::NodeId self_;
  const stability::Stability& stability_;
  core::IdMap<Writer> writers_;
  core::IdMap<Chain> chains_;
  std::set<core::NodeId> open_;  // The writers whose `bound` is below their `newest`.
  bool has_untracked_ = false;   // Some writer did not fit into `writers_`.
  bool is_saved_ = false;
  std::set<std::pair<std::uint64_t, core::Stamp>> dots_;
};

}
