#pragma once
// The search of a node with a new id for its cluster. The store has kept rejoin addresses, and
// introducers: the members that the node knew before, or that its invitation named.
//
//   searching ──a committed roster contains an introducer, or `starling adopt`──▶ done
//
// While it searches, the node acknowledges nothing. So the members take it for a joiner, whatever
// its store holds.

#include <deque>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "core/prng.h"
#include "membership/roster.h"
#include "node/context/shared.h"
#include "node/roster/roster_store.h"

namespace starling::node {

class Rejoin {
 public:
  using Addresses = std::set<membership::Address>;

  // `shared` and `rosters` outlive this.
  Rejoin(Shared& shared, const RosterStore& rosters, const Persisted& persisted, core::Prng prng);

  bool is_searching() const { return !addresses_.empty(); }
  const Addresses& addresses() const { return addresses_; }
  // These nodes are accepted as peers until the search ends.
  const membership::Roster& introducers() const { return introducers_; }
  // Whether `peer` has answered at a rejoin address.
  bool has_found(core::NodeId peer) const;

  // Dials all rejoin addresses; those of a large cluster a few at a time.
  void dial_rejoin_addresses();
  void stop_dialling();
  // `peer` was reached at this address.
  void note_address(const membership::Address& address, core::NodeId peer);
  // `peer` says that its store had the id `former` before.
  void note_successor(core::NodeId former, core::NodeId peer);
  // Ends the search if the committed roster is that of the cluster. The newest roster is not
  // enough: this node would start to acknowledge under the old one.
  void finish_rejoin();
  // Ends the search in any case.
  void end_search();
  void on_time();
  std::optional<core::Instant> next_deadline() const { return dial_more_at_; }

 private:
  // Draws a few of the candidates that are rejoin addresses and are not being dialled.
  std::vector<membership::Address> some_undialled(std::vector<membership::Address> candidates);
  bool has_rejoined() const;
  bool has_successors() const;

  Shared& shared_;
  const membership::Roster& roster_;  // The committed one.
  core::Prng prng_;
  Addresses addresses_;
  membership::Roster introducers_;
  std::vector<membership::Address> met_before_;  // Where the previous process has met members.
  std::deque<membership::Address> dialled_;
  std::optional<core::Instant> dial_more_at_;
  std::map<membership::Address, core::NodeId> found_;  // The node last reached at an address.
  std::map<core::NodeId, core::NodeId> successors_;    // The present ids of introducers.
};

}
