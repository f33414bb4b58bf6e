#pragma once
// Tracks how far one link has fallen behind the writes that it must carry. The state decides how
// rumours and repairs share the link.
//
// Nodes compare their Merkle roots at *cuts*, one for each second, and keep the last eight. A link
// that cannot keep up gives up more and more:
//
//   light ──a side coalesces──▶ full ──no root matches──▶ saturated ──a long backlog──▶ draining
//     ▲                         │  ▲  for 8 cuts, although │ │ ▲  ▲                       │ │
//     │                         │  │  the link delivers    │ │ │  └──it is gone, or stays─┘ │
//     └─────neither side does───┘  └────after a minute─────┘ │ │                            │
//                                            a costly repair ▼ │ equal roots, or a minute   │
//                                                      left to repair ◀──a costly repair────┘
//
// If deltas (delta_log.h) have carried the link before and can continue, the side that lags takes
// the two arrows to "left to repair" at once. Each slow delta then starts the minute again.
//
// A repair is *partial* if concurrent deletes or conflicts keep it from proving that the nodes are
// in sync, so that it needs another one (stability/coverage.h). It is *costly* if it is partial, or
// if it is slow and resends the frequently written keys that rumours are sending, too. A link that
// would be draining waits for no such repair if writes still come twice as fast as it sends them.
//
// The state affects only when messages are sent. What counts as a proof is the same on any link:
// equal roots, or a repair or delta after which a node holds all that the other held at its cut.

#include <cstdint>
#include <optional>
#include <variant>

#include "core/stamp.h"
#include "core/time.h"
#include "gossip/backlog_drain.h"

namespace starling::gossip {

// In ascending order: `load >= Load::saturated` asks whether the link works in rounds.
enum class Load : std::uint8_t {
  // Every version is sent.
  light,
  // A side coalesces: it sends its backlog in *segments*, which end at a cut and skip the versions
  // that were overwritten within the segment.
  full,
  // Segments end only with a *round* of five cuts, and roots are compared only there. Rumours and
  // repairs take turns.
  saturated,
  // Repairs wait while a long backlog shrinks.
  draining,
  // This node sends only rumours that a client waits for, and deltas or repairs run back to back.
  left_to_repair,
};

class LinkLoad {
 public:
  // This node's send window coalesces until then.
  struct Coalescing {
    core::Instant until;
  };
  // A coalesced message has arrived. Only its sender can see that this direction is full.
  struct PeerCoalesced {};
  // An echo has been answered, or a part of a large message has crossed the link.
  struct Delivered {};
  // The oldest root that late rumours could still have made equal can no longer be compared.
  struct RootsOverdue {};
  // A message of a running repair has arrived.
  struct RepairTraffic {
    bool will_be_partial = false;
  };
  // This node has sent records, as rumours or in a repair.
  struct Sent {
    std::uint64_t bytes = 0;
  };
  // A repair has moved all that differed, after this many cuts.
  struct RepairEnded {
    std::uint64_t cuts = 0;
    bool is_partial = false;
    std::uint64_t written_bytes = 0;  // All that this node has ever logged for its peers.
  };
  // Deltas have carried this link before, and can continue without a repair.
  struct DeltasPossible {};
  struct DeltaDelivered {
    core::Duration took;
  };
  // Roots are equal, no repair can run, or this node waits for its rumours to arrive.
  struct RumoursWanted {};
  // The link has come up again after a pause.
  struct Resumed {};
  // At least once a second, with the rumours that wait for the link.
  struct Tick {
    BacklogDrain::Backlog backlog{};
    std::uint64_t written_bytes = 0;  // As above.
  };
  using Event =
      std::variant<Coalescing, PeerCoalesced, Delivered, RootsOverdue, RepairTraffic, Sent,
                   RepairEnded, DeltasPossible, DeltaDelivered, RumoursWanted, Resumed, Tick>;

  Load state(core::Instant now) const;
  void on(const Event& event, core::Instant now);

 private:
  void note_delivery(core::Instant now);
  bool are_writes_outpacing(std::uint64_t written_bytes) const;
  void on_tick(const Tick& tick, core::Instant now);
  void on_repair_ended(const RepairEnded& repair, core::Instant now);
  void leave_to_repair(std::uint64_t last_repair_cuts, core::Instant now);

  core::Instant coalesces_until_{};
  core::Instant peer_coalesces_until_{};
  core::Instant delivered_at_{};
  core::Instant delivering_since_{};  // Without a stall.
  core::Instant saturated_until_{};   // Counts only while the link is full.
  std::optional<core::Instant> left_to_repair_until_;
  BacklogDrain drain_;
  // Since the last repair, or since the link became saturated.
  struct Period {
    std::uint64_t written_before = 0;
    std::uint64_t sent = 0;
  };
  std::optional<Period> period_;
};

// The last cut up to `latest` at which a round ends, or `latest` if the link needs no rounds.
core::Cut round_end(Load load, core::Cut latest);

// What may use a link in the present cut.
enum class Turn : std::uint8_t {
  rumours,  // A repair waits for those that are due.
  repair,   // Rumours pause.
  both,     // The repair is late, and rumours cannot wait for it any longer.
};
// `covered_at` is the cut at which the last repair ended, or zero if roots have been equal since.
Turn turn_of(Load load, core::Cut covered_at, core::Cut present);

}
