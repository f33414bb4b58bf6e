#pragma once
// The failure detector: SWIM with Lifeguard, run among neighbours. In each period, one neighbour is
// probed by datagram, and then over its link if it does not respond. The caller forwards claims
// over all links. A member is declared dead only after it has had a chance to refute the suspicion.
// See node/ for admission to the roster, and roster.h for whose records count.
//
//   resting ──start──▶ running ──leave──▶ left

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
  // Handles `part`, which `sender` sent from the address `from`, or over its link if `from` is
  // empty. Replies use the same path as the request. On error, nothing changes.
  core::Result<void> on_part(const Address& from, core::NodeId sender, const Part& part,
                             core::Instant now, Effects& effects);
  // Any other packet from a member also shows that it is alive.
  void on_heard(core::NodeId id, core::Instant at) { table_.heard(id, at); }
  // Applies claims that came over a link. An error changes nothing.
  core::Result<void> add(std::span<const MemberUpdate> updates, core::Instant now,
                         Effects& effects);
  core::Result<void> add(const MemberUpdate& update, core::Instant now, Effects& effects) {
    return add({&update, 1}, now, effects);
  }
  // A metered member sends little on purpose, so it is probed only after `metered_silence`.
  void set_metered(core::NodeId id, bool is_metered) { table_.set_metered(id, is_metered); }
  // A round trip that was measured without a probe.
  void on_round_trip(core::NodeId id, core::Duration rtt) { table_.measured(id, rtt); }
  // Removes the member for good: its row is deleted, and what it sends or others say about it is
  // ignored from now on. The number of forgotten ids is bounded by the roster.
  void forget(core::NodeId id);
  // Changes the address at which other members reach this node.
  void move(const Address& address, Effects& effects);
  // Announces that this node is leaving. It stops responding afterwards.
  void leave();

  // Probes only `neighbours` from now on. Those that are gone or not reachable are pinged, but a
  // missing answer has no consequence.
  void watch(std::vector<core::NodeId> neighbours);
  // The claims that the caller has yet to send over all links.
  bool has_news() const { return !news_.empty(); }
  std::vector<MemberUpdate> take_news();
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
  // Ranges from 0 (healthy) to 7. A high value means that so many probes fail that this node may be
  // at fault, so it waits longer before suspecting others.
  std::int64_t poor_health() const { return poor_health_; }
  // How often a claim about a known member has been replaced. Each restart of a member does that,
  // and so does each suspicion.
  std::uint64_t claims_replaced() const { return claims_replaced_; }

 private:
  struct Probe {
    core::NodeId target;
    std::uint32_t sequence = 0;
    core::Instant begun_at;
    std::optional<core::Instant> repeat_at;  // None: it was repeated over the link.
  };

  void spread(const MemberUpdate& claim);
  void apply(MemberUpdate update, core::Instant now, Effects& effects);
  void confirm(const MemberUpdate& update, const Member& member);
  void on_claim_about_self(const MemberUpdate& update, core::Instant now, Effects& effects);
  void raise_incarnation(std::uint64_t above, Effects& effects);
  bool may_correct_address(core::Instant now);

  void speak_up(const Address& from, core::NodeId sender, core::Instant now, Effects& effects);
  void on_question(const Address& from, core::NodeId sender, const Question& question,
                   core::Instant now, Effects& effects);
  void on_ack(const Ack& ack, core::NodeId sender, core::Instant now);

  void begin_period(core::Instant now, Effects& effects);
  core::Duration silence_allowed() const;
  core::Instant heard_longest_ago(core::Instant now) const;
  bool needs_probe(const Member& member, core::Instant now) const;
  const Member* next_target(core::Instant now);
  void ping_unreachable(Effects& effects);
  void repeat_probe(Effects& effects);
  void conclude_probe(core::Instant now, Effects& effects);
  bool are_others_silent(const Probe& probe) const;
  void accuse(const Member& member, core::Instant now, Effects& effects);
  void declare_overdue_dead(core::Instant now, Effects& effects);
  void restart_after_sleep(core::Instant now);

  void answer(core::NodeId to, const Address& from, Question question, Effects& effects);
  void send(core::NodeId to, const Address& address, Question question, Effects& effects,
            bool by_link = false);
  std::uint32_t next_sequence();
  bool is_small() const;
  std::size_t group_size() const { return table_.alive_count() + 1; }
  core::Duration stretched(core::Duration duration) const { return duration * (poor_health_ + 1); }
  void change_health(std::int64_t worse);

  MembershipOptions options_;
  MemberUpdate self_;
  core::Prng prng_;
  State state_ = State::resting;
  MemberTable table_;
  std::map<core::NodeId, MemberUpdate> news_;
  std::optional<Probe> probe_;
  std::map<core::NodeId, Suspicion> suspicions_;  // One for each member in state suspect.
  std::uint32_t sequence_;
  std::uint64_t claims_replaced_ = 0;
  core::Instant next_period_;
  std::int64_t poor_health_ = 0;  // 0 to health_multiplier_max - 1.
  bool must_object_ = false;      // The part being handled accuses this node.
  // When this node last corrected a claim that it has another address.
  std::optional<core::Instant> corrected_at_;
  std::set<core::NodeId> forgotten_;
  std::vector<core::NodeId> neighbours_;  // See watch().
  std::size_t neighbours_probed_ = 0;
  std::size_t neighbours_pinged_ = 0;
  core::NodeId doubted_;  // The neighbour that has missed its last probe, but not the one before.
};

}
