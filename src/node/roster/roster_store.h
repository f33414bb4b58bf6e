#pragma once
// Stores the roster, the replicated member list. A change goes through three stages:
//
//   newest ──commit()──▶ persisted (Meta::roster) ──sync──▶ committed
//
// Invariant: only the committed roster is sent to peers or used for the horizon. If a power failure
// rolled back a roster that peers had seen, the horizon could advance without its new members.
// Links are checked against the newest roster, so a forgotten member or an old key is refused
// immediately.

#include <cstdint>
#include <functional>
#include <optional>
#include <utility>

#include "core/guards.h"
#include "membership/membership.h"
#include "membership/roster.h"
#include "node/context/shared.h"
#include "node/horizon/horizon_tracker.h"
#include "node/overlay/neighbours.h"

namespace starling::node {

class RosterStore {
 public:
  using OnCommitted = std::move_only_function<void()>;

  // Loads the stored roster. If that contains this node, it is the committed one, and the replica
  // begins to serve. `on_committed` runs after each later commit. The references outlive this.
  RosterStore(Shared& shared, HorizonTracker& tracker, membership::Membership& members,
              Neighbours& neighbours, const Persisted& persisted, OnCommitted on_committed);

  const membership::Roster& committed() const { return committed_; }
  // Hashes of the committed roster: of its members' keys, and of each of its parts.
  std::uint32_t hash_of_keys() const { return hash_of_keys_; }
  const membership::PartHashes& parts() const { return parts_; }
  // A caller that changes the newest roster then calls commit() or defer_commit().
  membership::Roster& newest() { return newest_; }
  const membership::Roster& newest() const { return newest_; }
  bool is_forgotten(core::NodeId id) const {
    return newest_.membership_history().is_forgotten(id) &&
           core::holds(core::Guard::forgotten_unheard);
  }

  // This node's own entry.
  membership::Contact self() const;
  // The hash of this node's key.
  const core::Bytes& own_key() const { return own_key_; }
  void set_own_key(core::Bytes key) { own_key_ = std::move(key); }

  // Persists the newest roster with this turn's batch, and commits it when that is durable.
  void commit();
  // A large roster collects the changes of some seconds. Returns true if the commit is deferred:
  // the caller then calls commit() at commit_due_at(). Otherwise it calls commit() now.
  bool defer_commit();
  // None if no commit is deferred.
  std::optional<core::Instant> commit_due_at() const;
  // Drops the links of peers that use another key than the newest roster has for them.
  void drop_old_keys();

  // For tests: aborts if the three versions contradict each other, or if a change of the members
  // was neither committed nor deferred. Visits every member.
  void check_invariants() const;

 private:
  void set_committed(membership::Roster roster);
  void drop_unlisted_peers();
  void drop_outdated_peers();

  Shared& shared_;
  replica::Storage& storage_ = shared_.replica.storage;
  const NodeOptions& options_ = shared_.options;
  HorizonTracker& tracker_;
  const membership::Membership& members_;
  Neighbours& neighbours_;
  OnCommitted on_committed_;
  const membership::Image image_;
  core::Bytes own_key_ = options_.key;
  membership::Roster committed_{self()};
  membership::Roster newest_ = committed_;
  membership::Roster persisted_;
  std::uint32_t hash_of_keys_ = 0;
  membership::PartHashes parts_ = committed_.parts();
  std::optional<core::Instant> persisted_at_;
  bool is_commit_deferred_ = false;
};

}
