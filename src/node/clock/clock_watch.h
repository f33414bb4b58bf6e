#pragma once
// Decides whether our clock is wrong, by comparing our HLC with the readings in recent packets of
// members. A node whose clock is wrong refuses its own writes, but still merges records of peers.
//
// Hosts often boot with a wrong clock. So after a start, one peer that has run for longer is enough
// to doubt our clock. Once such a peer has confirmed our clock, only the median of at least three
// peers counts: a newcomer with a wrong clock must not stop the others.
//
// Delay makes a peer's clock look behind, never ahead. So of the readings of the last 10 to 20 s
// the one furthest ahead counts (like the minimum delay filter of NTP, RFC 5905 section 10).
// Readings are stored relative to the steady clock, so that a step of our own clock shows at once.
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
#include "stability/clock_vote.h"

namespace starling::node {

class ClockWatch {
 public:
  explicit ClockWatch(std::uint64_t ahead_ms_max)
      : bound_ms_{static_cast<std::int64_t>(ahead_ms_max)} {}

  // `over_wall`: the lead of this reading over the peer's wall clock. `may_have_waited`: the
  // reading came over a link, where a message can be queued for minutes.
  void on_heard(core::NodeId peer, core::Hlc theirs, const core::ClockLead& over_wall,
                core::Instant now, bool may_have_waited = false);
  void on_introduced(core::NodeId peer, bool has_run_for_longer);
  // Drops the readings of all peers for which `counts` returns false.
  void keep_only(const std::function<bool(core::NodeId)>& counts);
  // Some peer has introduced itself: the clock has been judged, as far as that is possible.
  bool has_met_peer() const { return has_met_peer_; }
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

  // The peer's reading minus ours; none if the peer was never heard.
  std::optional<std::int64_t> offset_ms(core::NodeId peer, core::Hlc ours, core::Instant now) const;
  // The peer's wall clock minus `ours`.
  std::optional<std::int64_t> wall_offset_ms(core::NodeId peer, core::Hlc ours,
                                             core::Instant now) const;
  // The median offset of the peers heard recently; none if there are fewer than three.
  std::optional<std::int64_t> median_ms(core::Hlc ours, core::Instant now) const;

 private:
  // The clock of the peers with a longer uptime minus ours, in milliseconds. None if no such peer
  // was heard lately, or once one of them has confirmed our clock.
  std::optional<std::int64_t> doubt_of_elders(core::Hlc ours, core::Instant now);
  // The offset of our wall clock, if it has long differed from most peers' although stamps agree.
  std::optional<std::int64_t> wall_off_by(core::Hlc ours, core::Now now);
  std::vector<stability::HeardClock> heard_lately(core::Instant now, core::Hlc common,
                                                  core::Hlc wall) const;

  // A lead over the steady clock is an HLC reading minus that clock, in milliseconds.
  struct Heard {
    std::int64_t lead;         // The largest since `since`.
    std::int64_t lead_before;  // The largest of the period before.
    core::Instant since;
    core::Instant last;
    core::ClockLead over_wall{};  // The newest one.
    core::Instant shown_at{};     // The newest reading that showed about this lead.
    core::Instant datagram_at{};
  };

  std::int64_t bound_ms_;
  std::optional<std::uint64_t> off_by_ms_;
  bool has_met_peer_ = false;
  bool is_confirmed_ = false;
  std::set<core::NodeId> elders_;  // Peers that have run for longer; empty once one has confirmed.
  core::IdMap<Heard> heard_;

  std::optional<core::Instant> started_at_;
  std::optional<core::Instant> ahead_since_;  // Our stamps are far ahead of our clock since then.
  bool was_right_ = false;                    // They were not ahead for a while since the start.
  std::optional<core::Instant> outvoted_since_;
  std::optional<core::Instant> trial_until_;
  std::optional<core::Instant> walls_differ_since_;
};

}
