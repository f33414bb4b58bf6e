#pragma once
// Decides whether applications can rely on this node's data.
//
//   starting ──empty or salvaged──▶ loading ──caught up, or `adopt`──▶ ready ◀─▶ forgotten
//       └──has data──▶ searching ◀─▶ catching_up ──caught up, or cannot──▲
//
// A node is `forgotten` from when a member says so until the roster changes or that member accepts
// a link. A node in contact with a majority stays ready regardless. Both `loading` and `forgotten`
// survive a restart. See "The first sync" and "Catching up after startup" in ../README.md.

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "gossip/messages.h"
#include "membership/membership.h"
#include "node/api/event.h"
#include "node/context/shared.h"

namespace starling::node {

class ReadinessTracker {
 public:
  // The state of this node's repairs.
  struct Repairs {
    bool is_open = false;               // A session is open, in either role.
    core::Duration backlog_moved_at{};  // See Sessions::backlog_moved_at.
  };

  // `shared` and `members` outlive this.
  ReadinessTracker(Shared& shared, const membership::Membership& members,
                   const Persisted& persisted);

  // This turn's batch stores a join. The next process runs the first sync. `is_known_empty`: the
  // store has no live keys, even if the node has not finished counting them.
  void on_join(bool is_known_empty);
  // Call it after the clock has observed the message that carried the heartbeat.
  void on_heartbeat(core::NodeId peer, const gossip::Heartbeat& heartbeat);
  void on_refused(const PeerRefused& refused);
  void on_link(core::NodeId peer, LinkChange change);
  // The driver is still looking for members, so this node must not conclude that it is offline.
  void await_members();
  // A member has put off a repair with this node, because it is busy with others.
  void on_repair_deferred();
  // The site's gateway is still catching up, and this node with it.
  void on_gateway_busy();
  // This node has taken over the bounds of a source: see replication/bound_exchange.h.
  void on_bounds_taken() { has_bounds_ = true; }
  // The conflict rules in force reflect this many changes of the fleet's documents.
  void on_rules(std::uint64_t document_changes) {
    rules_reflect_ = std::max(rules_reflect_.value_or(0), document_changes);
  }
  // Ends the first sync when this turn's batch is durable. Returns false if none was running.
  bool end_first_sync();
  // Returns a member through which this node should now try to become current, or zero.
  [[nodiscard]] core::NodeId end_turn(Repairs repairs);

  Readiness readiness() const;
  // Whether clients must be refused access to the data. This can also be true while `starting`.
  bool is_loading() const { return is_missing_keys() && !shared_.options.serves_while_loading; }
  bool is_forgotten() const { return forgotten_by() && !is_with_majority(); }
  // The member that says that it has forgotten this node; zero: none.
  core::NodeId forgotten_by() const {
    return forgotten_in_ == storage_.stability.roster_hash() ? forgotten_by_ : core::NodeId{};
  }
  // Whether this node has received the data of its cluster, and still follows it.
  bool is_source() const { return first_sync_ == FirstSync::done && !is_forgotten(); }
  bool is_in_first_sync() const { return first_sync_ != FirstSync::done; }
  bool is_catching_up() const { return catch_up_.has_value(); }
  // This node has taken a new id after its removal as absent, and its roster still predates that
  // removal. So any peers that it has are out of date, too.
  bool is_returning() const {
    return storage_.stability.membership_history().contains(removed_id_);
  }
  // The first sync waits for the bounds of one of these linked members, if there are any.
  std::vector<core::NodeId> sources_of_bounds() const;
  // None if no first sync is running.
  std::optional<FirstSyncProgress> progress() const;

 private:
  // A member whose heartbeat has arrived.
  struct Source {
    core::Cut target;  // Contains all that it held when it first reported this `is_ready`.
    bool is_ready = false;
    bool is_frozen = false;
    std::uint64_t records = 0;  // In its newest root.
  };

  // The times are uptimes.
  struct CatchUp {
    core::Duration expected_at{};  // When there last was something to wait for.
    // The time without an open session, since repair last brought records or was deferred.
    core::Duration stalled_for{};
    std::optional<core::Duration> idle_at{};  // The last turn, if it left no session open.
    std::uint64_t repaired = 0;               // Records, by the last turn.
  };

  // The moment at which all records had arrived.
  struct CaughtUp {
    std::string with;  // For the log.
    std::uint64_t document_changes = 0;
    core::Instant awaits_currency_until;
  };

  bool is_missing_keys() const {
    return first_sync_ == FirstSync::blocking || first_sync_ == FirstSync::after_loss;
  }
  bool is_with_majority() const;
  bool has_covered(core::NodeId member) const;
  core::NodeId covered_ready_member() const;  // Zero: none.
  std::vector<core::NodeId> linked_ready_members() const;

  // These two return the same as end_turn().
  core::NodeId continue_first_sync();
  core::NodeId check_caught_up();
  bool has_settled(const CaughtUp& caught_up) const;

  void continue_catch_up(Repairs repairs);
  bool expects_records() const;
  void end_catch_up(core::Severity severity, const std::string& why);

  void write_first_sync(FirstSync next);
  void set_forgotten_by(core::NodeId member);

  Shared& shared_;
  replica::Storage& storage_ = shared_.replica.storage;
  const membership::Membership& members_;
  FirstSync first_sync_;
  bool has_bounds_ = false;
  bool is_ending_ = false;  // The end of the first sync is written, but may not be durable yet.
  std::map<core::NodeId, Source> sources_;  // Only during a first sync or catch-up.
  std::optional<CatchUp> catch_up_;
  std::optional<CaughtUp> caught_up_;
  std::optional<std::uint64_t> rules_reflect_;  // None: the driver supplies no rules.
  // See ports::Meta.
  core::NodeId forgotten_by_;
  std::uint64_t forgotten_in_;
  const core::NodeId removed_id_;  // See StoredIdentity.
};

}
