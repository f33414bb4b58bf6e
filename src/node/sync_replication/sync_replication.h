#pragma once
// Holds the replies to two-host and two-site writes until another member has stored them durably.
// Any member that receives this node's rumours can confirm. The partner is merely the one that is
// asked to sync immediately, so a poor choice affects latency but never safety.
//
//   written ──own sync──▶ pending ──a receiver holds it──▶ answered
//                            └──timeout──▶ unconfirmed, or answered alone
//
// The node is "alone" while it has no link to an eligible member, or while a timed-out write
// remains unconfirmed.

#include <array>
#include <deque>
#include <functional>
#include <variant>

#include "gossip/heartbeats.h"
#include "membership/membership.h"
#include "node/context/shared.h"
#include "node/progress/peer_progress.h"
#include "node/sync_replication/coherence.h"

namespace starling::node {

class SyncReplication {
 public:
  using PairProblemOf = std::function<PairProblem(const membership::Member&)>;

  // The references outlive this.
  SyncReplication(Shared& shared, const membership::Membership& members,
                  const gossip::Heartbeats& heartbeats, const PeerProgress& progress,
                  const Persisted& persisted, PairProblemOf pair_problem_of);

  // ---- calls. Each `ack` but that of count_write() must need a second host.
  // Whether such a write must be refused now. The node remembers that a client has asked.
  bool turns_away(const CallTerms& call);
  bool is_refusing(Ack ack) const;
  Refused refusal(Ack ack) const {
    return {.why = Refusal::alone, .problem = lane_of(ack).problem};
  }
  // Backpressure: too many bytes wait for a second host, so writes of this level must pause.
  bool is_congested(Ack ack) const;
  // A write has paused for the whole timeout. Returns its refusal; none: it may run nevertheless.
  std::optional<Refused> on_pause_timed_out(Ack ack);
  void count_write(Ack ack, std::size_t bytes);
  // A call of this turn waits for AnswersDue.
  void hold_turn(Ack ack) { ++lane_of(ack).calls_of_turn; }
  // `reply` has an Answer. It becomes a refusal if the write stays unconfirmed.
  void hold_reply(Ack ack, Reply reply);
  // Call it when all calls of the turn have run.
  void end_calls(std::uint64_t turn);

  // ---- rumours
  // Links, or the states of members, may have changed.
  void on_members_changed() { must_choose_ = true; }
  // Releases answers. Call it in each turn. `has_news`: the log may show other holders.
  void review(bool has_news);
  bool is_waiting() const;
  // The setting, or a client of this process, has asked for a second host.
  bool is_in_use() const;
  // The same for a second site, but recent processes count, too. The link that such a write needs
  // must exist before it is made.
  bool needs_other_site() const;
  // Links lead to another site, but a write that asked for one has timed out and has no holder.
  bool is_other_site_overdue() const { return state_of(lane_of(Ack::two_sites)) == State::overdue; }
  core::NodeId partner() const { return partner_; }
  // Whether the peer should sync this node's rumours immediately.
  bool awaits(core::NodeId peer) const;
  // The oldest write for which awaits() has turned true since the last call.
  std::optional<core::Hlc> take_urgent() { return std::exchange(urgent_, std::nullopt); }
  std::optional<core::Instant> next_deadline() const;

  PairStatus status() const;
  const CoherenceHours& hours() const { return meter_.hours(); }

 private:
  using State = PairStatus::State;

  struct Pending {
    std::variant<AnswersDue, Reply> answer;
    std::uint64_t calls = 1;
    std::size_t bytes = 0;
    core::Hlc stamp{};
    core::Instant since{};  // When it was durable here.
  };
  // The writes that ask for two hosts, or those that ask for two sites.
  struct Lane {
    Ack ack;
    std::deque<Pending> pending{};  // The oldest comes first. The timeout bounds their number.
    std::uint64_t calls_of_turn = 0;
    std::size_t bytes = 0;      // Of all unanswered writes.
    std::size_t new_bytes = 0;  // The part that belongs to no Pending yet.
    core::Hlc held{};           // By a member that counts.
    core::Hlc overdue{};        // The newest write that has timed out; zero once it is held.
    bool has_link = false;
    PairProblem problem{};
    std::optional<core::Instant> timed_out_at{};
    bool asks_all = false;  // The partner is late.
    bool was_asked = false;
    bool fails_clients = false;  // A client has noticed that this node is alone.
  };

  Lane& lane_of(Ack ack) { return lanes_[ack == Ack::two_sites]; }
  const Lane& lane_of(Ack ack) const { return lanes_[ack == Ack::two_sites]; }
  State state_of(const Lane& lane) const;
  void note_asked(Lane& lane);
  bool is_at_other_site(core::NodeId peer) const;
  bool counts_in(const Lane& lane, core::NodeId peer) const;
  bool can_be_partner(const membership::Member& member) const;
  void choose_partner();
  void find_holders(Lane& lane);
  void hold(Lane& lane, Pending pending);
  void release(Lane& lane);
  bool needs_value(const ports::KeyedRecord& amendment) const;
  void answer(const Lane& lane, Pending pending, bool is_unconfirmed);
  void urge(core::Hlc stamp) { urgent_ = std::min(stamp, urgent_.value_or(stamp)); }
  void set_fails_clients(Lane& lane, bool fails);
  void measure_writes();

  Shared& shared_;
  const membership::Membership& members_;
  const gossip::Heartbeats& heartbeats_;
  const PeerProgress& progress_;
  const PairProblemOf pair_problem_of_;
  const PairOptions& options_ = shared_.options.pairs;
  std::array<Lane, 2> lanes_{Lane{Ack::two_hosts}, Lane{Ack::two_sites}};
  CoherenceMeter meter_;
  core::Hlc two_sites_asked_;  // As in ports::Meta.
  core::NodeId partner_;
  bool must_choose_ = true;
  std::optional<core::Hlc> urgent_;
  std::uint64_t awaited_writes_ = 0;  // These two count in one turn.
  std::uint64_t other_writes_ = 0;
};

}
