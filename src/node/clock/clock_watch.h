#pragma once
// Decides whether our clock is wrong, by comparing our HLC with the readings in recent packets of
// members. A node whose clock is wrong refuses its own writes, but still merges records of peers.
//
// Hosts often boot with a wrong clock. So after a start, one peer that has run for longer is enough
// to doubt our clock. Once such a peer has confirmed our clock, only the median of at least three
// peers counts: a newcomer with a wrong clock must not stop the others.
//
// Only the part of an offset counts that delay cannot explain (peer_clock.h). When clocks differ,
// each peer names its witnesses: the members that share its clock. Each member counts once, so a
// host with one link is outvoted by the members behind that link.
//
// When our stamps are far ahead of our clock, the members vote on whose clock was wrong.
// stability/clock_vote.h has the rules; this class has the timeouts.

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <vector>

#include "core/common_clock.h"
#include "core/id_map.h"
#include "core/ids.h"
#include "core/stamp.h"
#include "core/time.h"
#include "node/api/messages.h"
#include "node/clock/peer_clock.h"
#include "stability/clock_vote.h"

namespace starling::node {

class ClockWatch {
 public:
  explicit ClockWatch(std::uint64_t ahead_ms_max)
      : bound_ms_{static_cast<std::int64_t>(ahead_ms_max)} {}

  // `over_wall`: the lead of this reading over the peer's wall clock.
  void on_heard(core::NodeId peer, core::Hlc theirs, const core::ClockLead& over_wall,
                core::Instant now);
  // Call it after on_heard() for the frame of the answer.
  void on_answer(core::NodeId peer, ClockProbe answer, core::Instant now);
  // The probes to send now, to peers for which `is_linked` returns true.
  std::vector<std::pair<core::NodeId, ClockProbe>> take_probes(
      core::Hlc ours, core::Instant now, const std::function<bool(core::NodeId)>& is_linked);
  // Members whose clock is proven to agree with ours; at most ClockProbe::witnesses_max.
  std::vector<core::NodeId> witnesses(core::Hlc ours, core::Instant now) const;
  void on_introduced(core::NodeId peer, bool has_run_for_longer);
  // Drops the readings of all peers for which `counts` returns false.
  void keep_only(const std::function<bool(core::NodeId)>& counts);
  // Some peer has introduced itself: the clock has been judged, as far as that is possible.
  bool has_met_peer() const { return has_met_peer_ && !awaits_elder_; }
  // Judges our clock anew. With hysteresis: a clock that is off counts as right again only within
  // half the limit.
  void judge(core::Hlc ours, core::Now now);
  // How far our clock is off, in milliseconds, as the peers show it; none while it is right.
  std::optional<std::uint64_t> off_by_ms() const { return off_by_ms_; }

  struct Ours {
    core::Hlc common;          // The common clock, see core/common_clock.h.
    core::Hlc stamped;         // Our newest stamps are up to here.
    bool has_others = false;   // This node is not the only member, or joins others.
    bool is_joiner = false;    // This node joins a cluster, whose clocks count as right.
    std::int64_t lead_ms = 0;  // How far the common clock is ahead of the wall clock.
  };
  // Decides what to do if the common clock differs from our stamps or from the members' clocks.
  stability::ClockVerdict vote(const Ours& ours, core::Now now);
  // This node has decided alone to continue from stamps that are ahead of its clock, and no member
  // has confirmed that with a matching reading. Members must not follow its clock meanwhile.
  bool is_on_trial(core::Instant now) const { return trial_until_ && now < *trial_until_; }
  // Whether any peer was heard lately.
  bool hears_any(core::Instant now) const { return !heard_lately(now, {}, {}).empty(); }
  // The largest lead of the peers heard lately.
  std::uint64_t lead_ms_max(core::Instant now) const;

  // The peer's reading minus ours, as far as that is proven. None if the peer was never heard, or
  // seems behind and has answered no probe.
  std::optional<std::int64_t> offset_ms(core::NodeId peer, core::Hlc ours, core::Instant now) const;
  // The peer's wall clock minus `ours`.
  std::optional<std::int64_t> wall_offset_ms(core::NodeId peer, core::Hlc ours,
                                             core::Instant now) const;
  // The median offset of the peers heard recently and their witnesses; none if there are fewer than
  // three.
  std::optional<std::int64_t> median_ms(core::Hlc ours, core::Instant now) const;

 private:
  // The clock of the peers with a longer uptime minus ours, in milliseconds. None if no such peer
  // was heard lately, or once one of them has confirmed our clock.
  std::optional<std::int64_t> doubt_of_elders(core::Hlc ours, core::Instant now);
  // The offset of our wall clock, if it has long differed from most peers' although stamps agree.
  std::optional<std::int64_t> wall_off_by(core::Hlc ours, core::Now now);
  std::vector<stability::HeardClock> heard_lately(core::Instant now, core::Hlc common,
                                                  core::Hlc wall) const;

  std::optional<std::int64_t> proven(const PeerClock::Offset& offset) const;
  // For each peer heard lately: the number of members that it stands for, itself included.
  std::vector<std::pair<core::NodeId, std::size_t>> voters(core::Instant now) const;

  struct Heard {
    PeerClock clock{};
    std::optional<core::Instant> probed_at{};
    std::vector<core::NodeId> witnesses{};
    core::Instant answered_at{};
  };

  std::int64_t bound_ms_;
  std::optional<std::uint64_t> off_by_ms_;
  bool has_met_peer_ = false;
  bool awaits_elder_ = false;  // One seems behind, and its answer to a probe will tell.
  bool is_confirmed_ = false;
  std::set<core::NodeId> elders_;  // Peers that have run for longer; empty once one has confirmed.
  core::IdMap<Heard> heard_;

  std::optional<core::Instant> started_at_;
  std::optional<core::Instant> ahead_since_;  // Our stamps are far ahead of our clock since then.
  bool was_right_ = false;                    // They were not ahead for a while since the start.
  std::optional<core::Instant> outvoted_since_;
  std::optional<core::Instant> disputed_since_;  // The clock of some peer differs since then.
  std::optional<core::Instant> trial_until_;
  std::optional<core::Instant> walls_differ_since_;
};

}
