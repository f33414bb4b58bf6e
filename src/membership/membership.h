#pragma once
// The failure detector: SWIM with Lifeguard. Each period one member is probed, and other members
// are asked to probe it when it does not answer. Updates are piggybacked on the same datagrams. A
// member is declared dead only after it had a chance to object. Not here: which nodes are taken
// into the roster (node/ decides), and whose records count (roster.h).
//
//   resting ──start──▶ running ──leave──▶ left
//
// In a large cluster a node probes only its neighbours, and asks no helpers: it shares keys for
// datagrams with few members. Claims then travel over links; see watch().
//
// Parts: member_table (beliefs) · probe_order, probe, relays (probing) · suspicion (how long a
// member is suspected) · spread (passing claims on).

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "core/prng.h"
#include "core/result.h"
#include "core/time.h"
#include "membership/effects.h"
#include "membership/member_table.h"
#include "membership/messages.h"
#include "membership/options.h"
#include "membership/probe.h"
#include "membership/probe_order.h"
#include "membership/relays.h"
#include "membership/spread.h"
#include "membership/suspicion.h"

namespace starling::membership {

struct Identity {
  core::NodeId id;
  std::string name;
  Address address;                  // Where other nodes reach this node.
  std::uint64_t incarnation = 0;    // The number that was persisted last, plus one.
  std::uint16_t sync_later_ms = 0;  // As in MemberUpdate.
  std::string site{};
  std::string release{};
  Role role = Role::unknown;
};

class Membership {
 public:
  enum class State { resting, running, left };

  Membership(MembershipOptions options, Identity self, core::Prng prng);

  void start(core::Instant now, Effects& effects);
  // `sender` sent `part` from the address `from`, or over its link if that is empty. An answer goes
  // the way that its question came. An error changes nothing.
  core::Result<void> on_part(const Address& from, core::NodeId sender, const Part& part,
                             core::Instant now, Effects& effects);
  // Any other packet from a member also shows that it is alive, and so does one that other members
  // received at that time.
  void on_heard(core::NodeId id, core::Instant at) { table_.heard(id, at); }
  // The member's own link carries data, so it needs no helper.
  void on_frame(core::NodeId id, core::Instant now) {
    table_.heard(id, now);
    table_.reached_through(id, {});
  }
  // Applies the claims of a peer's Introduction. An error changes nothing.
  core::Result<void> add(std::span<const MemberUpdate> updates, core::Instant now,
                         Effects& effects);
  core::Result<void> add(const MemberUpdate& update, core::Instant now, Effects& effects) {
    return add({&update, 1}, now, effects);
  }
  // A quiet member sends little on purpose, so it is probed only after `quiet_silence`.
  void set_quiet(core::NodeId id, bool is_quiet) { table_.set_quiet(id, is_quiet); }
  // Removes the member for good: its row is deleted, and what it sends or others say about it is
  // ignored from now on. The number of forgotten ids is bounded by the roster.
  void forget(core::NodeId id);
  // Others reach this node at another address from now on.
  void move(const Address& address, Effects& effects);
  // Announces to other members that this node leaves. Afterwards it answers nothing.
  void leave(Effects& effects);

  // ---- large clusters ---------------------------------------------------------------------------
  // Probes only `neighbours` from now on, or all members again if none is passed. While neighbours
  // are set, datagrams carry no news: the caller sends the result of take_news() over all links.
  void watch(std::optional<std::vector<core::NodeId>> neighbours);
  bool has_news() const { return spread_.size() > 0; }
  std::vector<MemberUpdate> take_news() { return spread_.take_all(); }
  // The hashes of all claims that this node holds, its own included.
  PartHashes parts() const;
  std::vector<MemberUpdate> claims_in(PartSet parts) const;
  // Suspects a member that cannot be probed. Does nothing if it is gone, or not known.
  void suspect(core::NodeId id, core::Instant now, Effects& effects);
  void set_condition(Condition condition, Effects& effects);
  void set_role(Role role, Effects& effects);

  void on_time(core::Instant now, Effects& effects);
  std::optional<core::Instant> next_deadline() const;
  State state() const { return state_; }

  // The claim that this node makes about itself.
  const MemberUpdate& self() const { return self_; }
  // All other members.
  const MemberTable& members() const { return table_; }
  // Members that are neither dead nor left, in order of their ids.
  std::vector<core::NodeId> alive_peers() const { return table_.alive(); }
  // The largest MemberUpdate::sync_later_ms of these members and this node.
  std::uint16_t sync_later_ms() const {
    return std::max(self_.sync_later_ms, table_.sync_later_ms());
  }
  // 0 is healthy. Up to 7: our own probes fail so often that this node may be at fault; it then
  // waits longer before it suspects others.
  std::int64_t poor_health() const { return poor_health_; }

 private:
  void apply(MemberUpdate update, core::Instant now, Effects& effects);
  void confirm(const MemberUpdate& update, const Member& member);
  void on_claim_about_self(const MemberUpdate& update, core::Instant now, Effects& effects);
  void raise_incarnation(std::uint64_t above, Effects& effects);
  bool may_correct_address(core::Instant now);

  void speak_up(const Address& from, core::NodeId sender, core::Instant now, Effects& effects);
  void on_question(const Address& from, core::NodeId sender, const Question& question,
                   core::Instant now, Effects& effects);
  void on_ack(const Ack& ack, core::NodeId sender, core::Instant now, Effects& effects);
  void on_ping_request(const Address& from, core::NodeId sender, const PingRequest& request,
                       core::Instant now, Effects& effects);

  void begin_period(core::Instant now, Effects& effects);
  core::Duration silence_allowed() const;
  std::optional<core::NodeId> next_target(core::Instant now);
  std::optional<core::NodeId> next_neighbour(core::Instant now);
  bool needs_probe(const Member& member, core::Instant now) const;
  void ask_helpers(core::Instant now, Effects& effects);
  void ask_helper(const Member& helper, const Member& target, std::uint32_t sequence,
                  std::uint8_t hops, Effects& effects);
  // The living member through which the last answer of `target` came; null: none.
  const Member* helper_of(const Member& target) const;
  void conclude_probe(core::Instant now, Effects& effects);
  std::vector<core::NodeId> pick_helpers(const Member& target);
  bool were_helpers_silent() const;
  void accuse(const Member& member, core::Instant now, Effects& effects);
  void declare_overdue_dead(core::Instant now, Effects& effects);
  void restart_after_sleep(core::Instant now);

  void answer(core::NodeId to, const Address& from, Question question, Effects& effects);
  void send(core::NodeId to, const Address& address, Question question, Effects& effects,
            bool by_link = false);
  std::uint32_t next_sequence();
  std::size_t transmissions_max() const;
  // Beyond this, nobody waits for the answer to a ping.
  core::Duration round_trip_max() const { return options_.period * health_multiplier_max; }
  std::size_t group_size() const { return table_.alive_count() + 1; }
  core::Duration stretched(core::Duration duration) const { return duration * (poor_health_ + 1); }
  void change_health(std::int64_t worse);

  MembershipOptions options_;
  MemberUpdate self_;
  core::Prng prng_;
  State state_ = State::resting;
  MemberTable table_;
  Spread spread_;
  ProbeOrder order_;
  Probe probe_;
  Relays relays_;
  std::map<core::NodeId, Suspicion> suspicions_;  // One for each member in state suspect.
  std::uint32_t sequence_;
  core::NodeId gone_probed_;  // The dead or left member that was probed last.
  core::Instant next_period_;
  std::int64_t poor_health_ = 0;  // 0 to health_multiplier_max - 1.
  bool must_object_ = false;      // The part being handled accuses this node.
  // When this node last corrected a claim that it has another address.
  std::optional<core::Instant> corrected_at_;
  std::set<core::NodeId> forgotten_;
  std::optional<std::vector<core::NodeId>> neighbours_;  // See watch().
  std::size_t neighbours_probed_ = 0;
  core::NodeId doubted_;  // The neighbour that has missed its last probe, but not the one before.
};

}
