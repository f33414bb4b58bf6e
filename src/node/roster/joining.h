#pragma once
// Maintains the roster, the replicated member list. When a link comes up, the two nodes exchange
// introductions that contain their rosters, and a pure function (stability/history_merge.h) merges
// them. The result is persisted before it is sent to other nodes.
//
// roster_store.h stores the roster. node/api/entry.h describes how a store gets a new id.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "core/prng.h"
#include "membership/membership.h"
#include "membership/roster.h"
#include "node/api/event.h"
#include "node/context/shared.h"
#include "node/horizon/horizon_tracker.h"
#include "node/overlay/discovery.h"
#include "node/overlay/neighbours.h"
#include "node/roster/absent_hubs.h"
#include "node/roster/readiness_tracker.h"
#include "node/roster/roster_store.h"
#include "node/roster/upgrade_tracker.h"
#include "stability/history_merge.h"

namespace starling::node {

class Joining {
 public:
  Joining(Shared& shared, HorizonTracker& tracker, membership::Membership& members,
          Neighbours& neighbours, ReadinessTracker& readiness, const Persisted& persisted,
          core::Prng prng);

  void start();
  void on_link(core::NodeId peer, LinkChange change);
  // The peer has proved the last of these keys; see LinkUp.
  void on_keys_proved(core::NodeId peer, std::span<const core::Bytes> keys);
  void on_refused(const PeerRefused& refused);
  bool is_worth_reporting(const PeerRefused& refused) const;
  void on_dial_answered(const DialAnswered& answer);
  void on_beacon(const BeaconReceived& beacon);
  // Other nodes reach this one at another address from now on.
  void on_address_changed();
  // On an error the caller drops the link.
  core::Result<void> on_introduction(core::NodeId peer, const membership::Introduction& theirs,
                                     membership::Effects& effects);
  void on_changed(const membership::Changed& change);
  // Another process uses a copy of this store, and with it our id. Both take a new id, because one
  // may lack records that the other has acknowledged.
  void on_copy_found() { renew("another process is using a copy of its data directory"); }
  // A member knows a newer key of ours. This store may be older than stamps that have been issued
  // under our id. The old key must not vouch for the next id, since it may have been stolen: an
  // operator has to let this node in.
  void on_newer_key_known();
  // The peer's heartbeat had the hash of another roster: sends it an introduction.
  void on_other_roster(core::NodeId peer);
  // Commands of an operator. Answered by AdminResult when they are carried out.
  void on_forget(const LocalForget& request);
  void on_invitation_revoked(InvitationRevoked&& event);
  // Removes other members from the roster, closes their links and logs the removal. For an id that
  // was already removed, only the stricter reason is recorded. The change is persisted in this
  // turn's batch. Fails without changing anything if the list of forgotten ids is full.
  // Those of `ids` that are also in `deferred` may return only when the horizon has passed this
  // moment.
  core::Result<void> remove_members(std::span<const core::NodeId> ids,
                                    stability::RemovalReason reason,
                                    std::span<const core::NodeId> deferred = {});
  // Merges these into the roster, and commits it if that is a change.
  void raise_standings(const std::map<core::NodeId, membership::VoterStanding>& standings);
  // Adds to the roster what this node has stored of removed members, if it is about to acknowledge
  // or purge something. Call it in each turn, before HorizonTracker::end_turn.
  void publish_stored_writes();
  void on_meet(const LocalMeet& request);
  void on_welcomed(Welcomed&& event);
  void on_key_rotated(KeyRotated&& event);
  void on_token(const LocalToken& request);
  // Restarts this node at an earlier time, under a new id. Records that are stamped above `bound`
  // move to the rescue list.
  void set_clock_back(core::Hlc bound);
  // Restarts at this node time under the same id. Nothing above it may have been stored or
  // promised.
  void rewind_clock(core::Hlc bound, std::string why);
  // A restored node begins a new cluster.
  void forget_all_others();
  void on_time();
  void end_turn();
  std::optional<core::Instant> next_deadline() const;

  const membership::Roster& roster() const { return rosters_.committed(); }
  // With the changes that are not durable yet.
  const membership::Roster& newest_roster() const { return rosters_.newest(); }
  // The name in the committed roster, or else the id.
  std::string name_of(core::NodeId id) const;
  // Whether the peer's last introduction has shown that it holds this node's newest entry.
  bool has_our_entry(core::NodeId peer) const;
  bool is_large() const { return neighbours_.is_large(); }
  std::uint32_t hash_of_keys() const { return rosters_.hash_of_keys(); }
  // Whether the node `id`, which has proved that it owns the key with this hash, may have a link.
  // Zero stands for any id.
  PeerTrust trust_of(core::NodeId id, core::BytesView key) const;
  // How the host of a removed id may return.
  Readmission readmission_of(core::NodeId id) const;
  // The members that keep the roster from being marked as upgraded, in order of ids.
  std::vector<core::NodeId> awaited_upgrades() const { return upgrades_.awaited(roster()); }
  // Whether there is a link to the member with this key.
  bool is_linked_to(core::BytesView key) const;
  // The error text is shown to the user.
  core::Result<void> may_rotate_key() const;
  // All messages of a forgotten node are ignored.
  bool is_forgotten(core::NodeId id) const { return rosters_.is_forgotten(id); }
  // Whether the timestamps of `id` count. Those of members do, and for a joiner, those of the
  // nodes that it joins.
  bool hears(core::NodeId id) const;
  // This node has entered a cluster, and has not seen its new id in a peer's roster yet.
  bool is_joiner() const { return identity_.phase == Phase::entered && roster().size() > 1; }
  // No other node is known to count this one as a member.
  bool is_alone() const { return roster().size() == 1 || is_joiner(); }
  // A member has told this process that its id was removed as absent.
  bool must_rejoin() const { return must_rejoin_; }
  // A change of the members is not durable yet. Meanwhile this node acknowledges nothing.
  bool is_committing() const { return rosters_.newest().hash() != roster().hash(); }
  // The previous id of this store, if it is still a member; else zero.
  core::NodeId former_origin() const {
    return rosters_.committed().contains(identity_.former_id) ? identity_.former_id
                                                              : core::NodeId{};
  }

  // See Status::earlier_ids.
  std::size_t count_earlier_ids() const;

  // For tests: checks the roster, and aborts if this node waits for something that cannot happen.
  void check_invariants() const;

 private:
  using Phase = StoredIdentity::Phase;

  stability::Position position() const;
  // Why this join needs --force; empty: it does not.
  std::string reasons_not_to_join(const Welcomed& join, const membership::Roster& there) const;
  membership::PartSet parts_to_send(core::NodeId peer) const;
  void on_link_up(const LinkUp& link);
  void on_link_paused(core::NodeId peer);

  // Sends our introduction, as a request for the peer's or as the answer to it.
  void introduce_to(core::NodeId peer, bool wants_answer);
  membership::Introduction introduction_for(core::NodeId peer, membership::PartSet parts,
                                            bool wants_answer) const;
  // `theirs`: the hashes that the peer has just sent.
  void request_whole_roster(core::NodeId peer, membership::PartHashes theirs);
  // Answers when the changes of this turn are durable, with the roster that is then in force.
  void answer(core::NodeId peer);
  // Whether the introduction has all parts in which its roster differs from ours. If not, asks for
  // them.
  bool has_all_parts(core::NodeId peer, const membership::Introduction& theirs);
  // The peer's whole roster; none if it equals ours.
  core::Result<std::optional<membership::Roster>> roster_of(core::NodeId peer,
                                                            const membership::Introduction& theirs);
  bool may_ask_again(core::NodeId peer) const;
  bool has_gone_back_in_time(core::Hlc seen) const;
  void log_separate(core::NodeId peer);
  void log_namesakes();
  bool may_be_alive(core::NodeId id) const;
  void log_vouched_for(const membership::Roster& next);
  void log_second_successors(const membership::Roster& next);

  // Forgets the membership::unvouched_members of both rosters. `peer` has sent `theirs`.
  core::Result<void> forget_unvouched(core::NodeId peer, const membership::Roster& theirs);
  // `other`: the result of roster_of().
  core::Result<void> check_and_merge(const membership::Introduction& theirs,
                                     const std::optional<membership::Roster>& other,
                                     membership::Effects& effects);
  core::Result<void> merge_roster(const membership::Introduction& theirs,
                                  const std::optional<membership::Roster>& other,
                                  membership::Effects& effects);
  // Adopts the merged membership history in `next`. `next` is none if this node has it already.
  void unite(const stability::MergedHistory& met, std::optional<membership::Roster> next);
  void adopt_members(membership::Roster next);
  // Commits the newest roster, and then sends the introductions that have waited for that.
  void commit();
  // As commit(), but a large roster first collects the changes of the next seconds. Meanwhile this
  // node acknowledges nothing and answers no introduction, as with a slow disk.
  void commit_soon();
  // The peer with the keys that this node knows, and those that it has proved.
  membership::Contact with_keys(core::NodeId peer, std::span<const core::Bytes> keys) const;
  void on_committed();
  void note_loss();
  void announce_early_purge(stability::MembershipHistory& history, bool has_published);
  void publish_on_removal(membership::Roster& next) const;
  // The entry of a removed id, with what this node knows of its writes.
  stability::MembershipInterval with_stored_writes(stability::MembershipInterval removed) const;
  // The same, for an id that this node is just removing from its roster.
  stability::MembershipInterval at_removal(const stability::MembershipInterval& removed) const;
  void expel_forgotten(core::NodeId id, const ReplyTo& reply_to);
  // Whether every other member has shown a roster that equals ours. Asks those that have not.
  bool confirm_roster();
  void drop_member(core::NodeId id, bool closes_link = true);

  bool misses_member() const;
  // Call it before the claim and the addresses of a removed member are dropped.
  void remember_if_hub(core::NodeId id);
  bool needs_absent_hubs() const;
  // The roster with the addresses where members were met: announced ones may be unreachable.
  membership::RosterContents roster_as_met(membership::PartSet parts) const;
  // Notes where the peer has met the members that are new to this node.
  void recall_addresses_in(const membership::Roster& theirs);
  void dial_last_addresses();
  core::Bytes last_addresses() const;
  void save_last_addresses();
  void save_address_of_refuser(const PeerRefused& refused);
  // The roster still lists the id that a member has reported as removed.
  bool is_returning() const { return roster().contains(identity_.removed_id); }

  // Retires this node's id, and requests a restart when that is durable.
  void renew(const std::string& why);
  // The same, for a store that is older than what the members know of its id.
  void renew_as_copy(const std::string& why);
  // The same, for a node that the members have removed as absent, and will admit on its key.
  void renew_after_removal(const PeerRefused& refused);
  // Returns false if the id was retired already.
  bool retire_id();
  // Call it before the id is retired.
  void remember_early_writes();
  void save_identity();
  void reply(const ReplyTo& reply_to, bool is_done, std::string text);
  // These complete the LocalMeet that waits for a link, with success or with an error.
  void meet_with(core::NodeId peer);
  void end_meeting(bool is_done, std::string text);

  Shared& shared_;
  replica::Replica& replica_ = shared_.replica;
  replica::Storage& storage_ = shared_.replica.storage;
  replica::Clock& clock_ = shared_.clock;
  Outgoing& out_ = shared_.out;
  Links& links_ = shared_.links;
  const NodeOptions& options_ = shared_.options;
  HorizonTracker& tracker_;
  membership::Membership& members_;
  Neighbours& neighbours_;
  ReadinessTracker& readiness_;
  StoredIdentity identity_;
  const bool has_started_as_joiner_ = identity_.phase == Phase::entered;
  bool may_have_sent_writes_ = false;  // By this process.
  bool must_rejoin_ = false;
  RosterStore rosters_;
  UpgradeTracker upgrades_;
  std::map<core::NodeId, membership::PartHashes> parts_of_peers_;  // In their last introductions.
  std::set<core::NodeId> answers_waiting_;  // They get an introduction after the deferred commit.
  std::map<core::NodeId, core::Instant> asked_;
  std::map<core::NodeId, core::Instant> whole_roster_due_at_;  // For the next request.
  Discovery discovery_;
  core::Bytes last_addresses_;  // Meta::last_addresses, as last written to the store.
  // The member that has reported this node's removal, if the old roster has never heard of it. Its
  // address is dialled until this node has returned.
  std::optional<std::pair<core::NodeId, membership::Address>> unlisted_member_;
  AbsentHubs absent_hubs_{links_};
  std::optional<core::Instant> save_addresses_at_;
  std::optional<core::Instant> dial_addresses_at_;
  std::set<core::NodeId> apart_;  // Nodes with a separate membership history.
  std::optional<core::Instant> logged_separate_at_;
  core::Instant next_loss_at_{};
  std::pair<core::Cut, std::uint64_t> published_at_;  // The acknowledgement and roster hash.
  struct Meeting {
    LocalMeet request;
    core::Instant until;
  };
  std::optional<Meeting> meeting_;  // Waits for a link to its address.
};

}
