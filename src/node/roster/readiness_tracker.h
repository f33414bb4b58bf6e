#pragma once
// Decides whether applications may rely on the data of this node.
//
//   starting ──has joined without keys──▶ loading
//       │                                    │ has caught up with a ready member, or `adopt`
//       └────────────────▶ ready ◀───────────┘
//                           │ ▲ the roster changes, or that member accepts a link
//     a member says so      ▼ │
//                         forgotten
//
// Both `loading` and `forgotten` survive a restart. See "The first sync" in ../README.md.

#include <cstdint>
#include <map>
#include <optional>

#include "gossip/messages.h"
#include "node/api/event.h"
#include "node/context/shared.h"

namespace starling::node {

class ReadinessTracker {
 public:
  // `shared` outlives this.
  ReadinessTracker(Shared& shared, const Persisted& persisted);

  // Call it after the clock has observed the message that carried the heartbeat.
  void on_heartbeat(core::NodeId peer, const gossip::Heartbeat& heartbeat);
  void on_refused(const PeerRefused& refused);
  void on_link_up(core::NodeId peer);
  // Ends the first sync when this turn's batch is durable. Returns false if none was running.
  bool end_first_sync();
  void end_turn();

  Readiness readiness() const;
  // Whether clients must be refused access to the data. This can also be true while `starting`.
  bool is_loading() const {
    return first_sync_ != FirstSync::done && !shared_.options.serves_while_loading;
  }
  bool is_forgotten() const {
    return forgotten_by_ && forgotten_in_ == storage_.stability.roster_hash();
  }
  // Whether another node may end its first sync by catching up with this one.
  bool is_source() const { return first_sync_ == FirstSync::done && !is_forgotten(); }
  // None if no first sync is running.
  std::optional<FirstSyncProgress> progress() const;

 private:
  enum class FirstSync : std::uint8_t { running, persisting_end, done };
  // A member that is ready.
  struct Source {
    core::Cut target;           // Contains all that it held when it first said so.
    std::uint64_t records = 0;  // In its newest root.
  };

  void set_forgotten_by(core::NodeId member);

  Shared& shared_;
  replica::Storage& storage_ = shared_.replica.storage;
  FirstSync first_sync_;
  std::map<core::NodeId, Source> sources_;  // Empty after the first sync.
  // See ports::Meta.
  core::NodeId forgotten_by_;
  std::uint64_t forgotten_in_;
};

}
