#pragma once
// Maintains the overlay network by choosing which members to stay connected to. In a small cluster
// it chooses all of them, and skips only connection attempts that the roles show to be futile.
// Every linked member is a neighbour and receives rumours, claims, probes and heartbeats. In a
// large cluster, the rings (membership/rings.h) make the choice:
//
//   chosen ──link up──▶ linked ──neither side wants it for a minute──▶ closed
//     │                   └──link lost──▶ dialled for 10 min, also when the member is dead
//     └──no link after 15 s──▶ skipped for 10 min: the next member in the ring is chosen
//
// For each chosen member without a link, one other link is kept. Where hosts have roles
// (dial_tests.h), the hubs form the rings, and each spoke links to two of them: neighbours_hubs.cc.
// At any size, metered links that another path makes unnecessary are spared: link_economy.h.

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "core/prng.h"
#include "membership/membership.h"
#include "membership/rings.h"
#include "membership/roster.h"
#include "node/context/shared.h"
#include "node/overlay/link_economy.h"

namespace starling::node {

class Neighbours {
 public:
  // The references outlive this.
  Neighbours(Shared& shared, membership::Membership& members, const Persisted& persisted,
             core::Prng prng);

  // `roster` is in force, and outlives this.
  void on_roster(const membership::Roster& roster);
  // The member says that it is at this address.
  void on_address(core::NodeId id, const membership::Address& told);
  void on_changed(const membership::Changed& change);
  // An earlier process had a link to this member.
  void recall(core::NodeId id);
  // This node has dialled the member with success.
  void on_dialled(core::NodeId id);
  // Whether it is among the last few members that this node has dialled with success.
  bool has_dialled(core::NodeId id) const { return std::ranges::contains(reached_, id); }
  void on_link(core::NodeId peer, LinkChange change);
  // Whether neither side has a use for the link, so that nobody would miss it.
  bool is_link_unwanted(core::NodeId peer) const;
  void on_link_use(core::NodeId peer, LinkUse use);
  core::Result<void> on_claims(core::NodeId peer, membership::Claims claims,
                               membership::Effects& effects);
  // A command needs a link to this member. It is kept for a minute.
  void visit(core::NodeId id);

  // Checks the timeouts of all members and links. Call it at least once a second.
  void poll(membership::Effects& effects);
  // Call it before poll() while no neighbour at another site confirms writes in time.
  void on_other_site_overdue();
  // Call it about once a second.
  void set_health(LinkEconomy::Health health);
  void end_turn();
  std::optional<core::Instant> next_deadline() const;
  // Sends the new claims now.
  void send_claims();

  bool is_large() const { return is_large_; }
  // Whether this is a member without a link, and no link is expected soon.
  bool is_distant(core::NodeId id) const;
  // Whether this node has no link to the member, although it is dialling it or has lately given up.
  bool has_tried_in_vain(core::NodeId id) const;
  // Whether other members must forward what this node sends to all.
  bool needs_forwarding() const;
  // The members to which there is a link, in order of ids.
  const std::vector<core::NodeId>& linked() const { return linked_; }
  // False if neither side has ever wanted this link. Many such links appear when addresses change,
  // and the first message of each origin would travel over all of them.
  bool may_forward_to(core::NodeId peer) const;
  // Neither side wants this link, and it will be closed within a few seconds.
  bool is_closing(core::NodeId peer) const;
  // False if this node is a spoke between two hubs, and the second one has another path.
  bool may_pass(core::NodeId from, core::NodeId to) const;
  // A temporary hub counts as a hub.
  membership::Role role_of(core::NodeId id) const;
  // A temporary hub counts as a spoke.
  membership::Role permanent_role_of(core::NodeId id) const;
  // Whether this node, if it is a spoke, should be a temporary hub now.
  bool is_needed_as_hub() const;
  // These three as in LinkEconomy.
  core::NodeId gateway() const { return economy_.gateway(); }
  bool awaits_gateway() const { return economy_.awaits_gateway(); }
  bool is_repaired_by_gateway(core::NodeId peer) const;
  // Whether this node could link to the member, but reaches it more cheaply through others.
  bool is_spared(core::NodeId id) const;
  // If this node is the gateway of other spokes: the hubs to which it has metered links.
  std::vector<core::NodeId> hubs_of_site() const;
  // See Status::metered_mesh_links.
  std::size_t count_metered_mesh_links() const;
  // Whether the member is a spoke, and this node is not on its network.
  bool is_remote_spoke(core::NodeId id) const;
  // This node is a spoke, or may be one: it has no role yet, and hubs exist.
  bool acts_as_spoke() const { return acts_as_spoke_; }
  // No member has a role, and none has been out of reach lately.
  bool seems_meshed() const;
  // Whether a chosen member is gone or has no link.
  bool misses_neighbour() const;
  // At most half of the members are alive, and this node has the lowest id of them. Spokes do not
  // count. When a cluster splits, this is true for one node of each part without a majority.
  bool is_first_of_minority() const;
  // More than half of all members are alive.
  bool is_in_majority() const;
  // Whether the link to this neighbour leads to the rest of the cluster, not only into a site.
  bool leads_out(core::NodeId peer) const;
  // When the link to this peer began. A link that has paused is the same link.
  core::Instant linked_since(core::NodeId peer) const;
  // The members for which this node keeps its writes, and a number that changes with them.
  std::vector<core::NodeId> receivers() const;
  std::uint64_t version() const { return version_; }
  // When this node lost its last link to the rest of the cluster. While isolated, it receives no
  // news of other members.
  std::optional<core::Instant> isolated_since() const {
    return is_isolated_ && roster_ != nullptr && roster_->size() > 1 ? std::optional{linked_at_}
                                                                     : std::nullopt;
  }
  // Returns a number for a message to all members, larger than any that this node has used.
  std::uint64_t next_number();

 private:
  struct Peer {
    LinkUse theirs{};
    LinkUse ours{};           // As last sent to the peer.
    bool was_wanted = false;  // By either side, at any time.
    bool is_spared = false;   // These two are as of the last update.
    bool is_metered = false;
    core::Instant wanted_at;
    core::Instant began_at;
    core::Instant up_at;             // When it began, or last went on.
    membership::PartHashes parts{};  // The hashes of its claims when the link came up.
    bool knows_our_parts = false;
  };
  struct Chosen {
    bool follows_gone = false;
    std::optional<core::Instant> unlinked_since{};
  };
  using Deadlines = std::map<core::NodeId, core::Instant>;
  // A link to another site, while no other link leaves this site.
  struct Bridge {
    core::NodeId member;
    core::Instant due_at{};  // When the choice is reviewed next.
    Deadlines failed;        // Former bridges.
    Deadlines too_slow;      // Neighbours that have not confirmed writes for two sites in time.
    std::optional<core::Instant> overdue_since;
  };
  using Choices = std::vector<membership::Rings::Choice>;

  core::Instant instant() const { return shared_.clock.instant(); }
  void on_link_up(core::NodeId peer, bool continues);
  void on_link_paused(core::NodeId peer);
  void on_link_ended(core::NodeId peer);
  void on_link_drained(core::NodeId peer);

  bool is_member(core::NodeId id) const { return roster_ != nullptr && roster_->contains(id); }
  bool is_gone(core::NodeId id) const;
  membership::Rings::Fit fit_of(core::NodeId id) const;
  bool is_of_site(core::NodeId id) const;
  // `accepts_any`: also members that probably cannot be dialled.
  Choices choose_among_all(bool accepts_any) const;
  Choices choices() const;
  void choose();
  std::set<core::NodeId> wanted_links() const;
  std::set<core::NodeId> choose_dialled(std::set<core::NodeId> wanted) const;
  std::vector<core::NodeId> choose_probed() const;
  void update();
  void send_link_uses(const std::set<core::NodeId>& wanted);
  void dial(core::NodeId id);
  void lose(core::NodeId id);
  void skip_unreachable(membership::Effects& effects);
  void end_watches(membership::Effects& effects);
  static core::Instant closing_time_of(const Peer& peer);
  void close_unwanted();

  // neighbours_searches.cc
  void search();
  void try_dead_member();
  void look_for_hub();
  void look_for_current_member();
  void look_for_other_site();

  // neighbours_hubs.cc
  void note_role(const membership::Changed& change);
  void update_hubs();
  Choices choose_hubs() const;
  std::vector<core::NodeId> missing_hubs() const;
  std::set<core::NodeId> choose_relays() const;
  std::vector<core::NodeId> dependants() const;
  bool is_worth_dialling(core::NodeId id) const;
  core::Duration skip_time_of(core::NodeId id) const;
  void save_reached();
  std::set<core::NodeId> inherited_spokes() const;
  void suspect_unwatched(membership::Effects& effects);

  // neighbours_costs.cc
  bool spares_links() const;
  LinkEconomy::Link economy_link(core::NodeId peer) const;
  void update_economy();
  void watch_metering();

  Shared& shared_;
  Links& links_;
  membership::Membership& members_;
  core::Prng prng_;
  const membership::Roster* roster_ = nullptr;
  bool is_large_ = false;
  bool must_update_ = false;
  std::uint64_t version_ = 0;
  std::uint64_t number_ = 0;
  membership::Rings rings_;
  std::map<core::NodeId, Chosen> chosen_;
  std::map<core::NodeId, Peer> peers_;  // Links that are up, or may go on.
  std::vector<core::NodeId> linked_;
  bool is_isolated_ = true;
  core::Instant
      linked_at_;  // When this node was last seen with a link that leads out, or the start.
  std::set<core::NodeId> dialled_;
  // Neighbours of an earlier process that this one has neither linked to nor suspected.
  std::set<core::NodeId> recalled_;
  std::set<core::NodeId> were_metered_;  // Their last link was metered. Only in small clusters.
  std::map<core::NodeId, core::Instant> skipped_;  // When they were found unreachable.
  Deadlines lost_;                                 // Their link was lost: dialled.
  Deadlines watched_;                              // Probed without a link.
  Deadlines visited_;                              // Dialled for a command, or for a try.
  core::NodeId giver_;  // A current member, while this node and all its neighbours are behind.
  Bridge bridge_;
  std::optional<core::Instant> next_try_;  // When this node dials a dead member next.
  core::Instant claims_sent_at_{};
  std::map<core::NodeId, core::NodeId> claim_sources_;  // By member: the hub that brought its news.

  LinkEconomy economy_{shared_.options.id};
  bool has_looked_for_gateway_ = false;

  // Of this node, at the last update. A temporary hub counts as a hub.
  membership::Role role_ = membership::Role::unknown;
  bool acts_as_spoke_ = false;
  std::set<core::NodeId> hubs_;                 // Other members, dead ones too.
  std::optional<membership::Rings> hub_rings_;  // None: `hubs_` has changed.
  std::vector<core::NodeId> linked_hubs_;
  // As in LinkUse, by member. Kept when its link ends.
  std::map<core::NodeId, std::vector<core::NodeId>> dependants_of_;
  std::uint8_t hops_ = 0;              // As in LinkUse.
  std::vector<core::NodeId> reached_;  // Dialled with success; the newest is last.
  bool is_reached_saved_ = true;
  std::optional<core::Instant> unwatched_due_at_;  // See suspect_unwatched().
};

}
