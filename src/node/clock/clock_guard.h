#pragma once
// Applies stability/clock_rules.h to the timestamp in every message, and to the checks of the
// wall clock. The node may take the sender's date, follow its node time, restart at an earlier
// time, or report that the two are apart. Writes are never refused or delayed.
//
// Every message has the sender's node time and date. The evidence for that date would add 15 bytes,
// so it is sent only when the receiver may need it, and the receiver remembers it.

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "core/id_map.h"
#include "node/context/shared.h"
#include "node/roster/joining.h"
#include "stability/clock_rules.h"

namespace starling::node {

class ClockGuard {
 public:
  // Stands for the upstream of a satellite, whichever member that is. It is the only member that a
  // satellite hears, and is followed as an inviter is.
  static constexpr core::NodeId upstream{~std::uint64_t{0}};

  // The references outlive this.
  ClockGuard(Shared& shared, Joining& joining) : shared_{shared}, joining_{joining} {}

  // Call it for each message, before its records are merged. Only members count.
  void on_heard(core::NodeId peer, core::Hlc timestamp, const ClockState& state);
  // The sender of an introduction may not be a member yet, and its roster may be slightly ahead.
  void on_introduced(core::NodeId peer, core::Hlc timestamp, const ClockState& state);
  void on_wall_checked(const WallClockChecked& check);
  void on_follow(const LocalFollowClock& request);
  // Drops old timestamps, and raises or ends the alarm. Call it about once a second.
  void poll();
  // Gives each message of the turn the final timestamp, and the clock's state at that time.
  void fill_state(Effects& effects);

  // None unless this node and the peer are apart.
  std::optional<ClockGap> gap_to(core::NodeId peer) const;
  // The peer's wall clock minus ours, without the part that delay can explain. None if the peer was
  // not heard lately.
  std::optional<std::int64_t> wall_offset_ms(core::NodeId peer) const;
  // At the last poll(), this node was apart from a member, and its own time was the wrong one.
  // If a lead was the cause, this lasts until the lead has ended.
  bool is_off() const { return verdict_ == Verdict::off; }
  // Also true in the seconds that this verdict takes, unless a member has confirmed the time,
  // and while a lead puts this node over ten seconds ahead of a member.
  bool may_be_off() const;

  // Asked before the writes of a clock that was far ahead are set aside. After false, it is asked
  // again with each timestamp that demands this.
  std::function<bool()> may_set_aside = [] { return true; };

 private:
  enum class Verdict : std::uint8_t { in_step, member_is_off, off };

  // The last message of a peer.
  struct Heard {
    core::Instant at{};
    stability::NodeTime time{};
    ClockState state{};
    std::int64_t wall_offset_ms = 0;
    std::int64_t steady_offset_ms = 0;  // Of the dates, in all messages since `steady_since`.
    core::Instant steady_since{};
    std::optional<core::Instant> apart_since{};

    stability::NodeTime time_at(core::Instant now) const;
  };
  // What a peer has last told of its date.
  struct Evidence {
    std::int64_t vouched_ms = 0;
    std::int64_t epoch_ms = 0;
    std::optional<core::Instant> agreed_at{};  // When it was last in step with this node.
  };
  // What this node has last told a peer.
  struct Told {
    core::Instant at{};
    std::int64_t epoch_ms = 0;
    bool has_source = false;
  };

  bool hears(core::NodeId peer) const;
  stability::OwnClock own_clock() const;
  void remember(core::NodeId peer, core::Hlc timestamp, const ClockState& state);
  // As the peer's clock reads now. None if this node lacks the evidence for its date.
  std::optional<stability::HeardClock> clock_of(core::NodeId peer) const;
  void adopt_date(core::NodeId peer, const stability::Date& date, stability::DateRule rule);
  void confirm_if_in_step(core::NodeId peer, const stability::HeardClock& theirs);
  void rewind_if_due();
  void go_back_to(std::int64_t time_ms);
  void ask_for_timestamps();
  void ask_for_timestamp(core::NodeId peer);
  // How many milliseconds this node is ahead of that member because of its own lead.
  std::int64_t lead_over(const Heard& heard) const;
  // Whether the present verdict still holds for this member, although gap_to() finds no gap.
  bool upholds_verdict(const Heard& heard) const;
  void update_verdict();
  void warn_of_assumed_error();
  bool must_tell_evidence(core::NodeId peer) const;
  AdminResult follow_by_command(const std::string& member);

  Shared& shared_;
  replica::Clock& clock_ = shared_.clock;
  Joining& joining_;
  core::IdMap<Heard> heard_;
  core::IdMap<Evidence> evidence_;
  core::IdMap<Told> told_;
  std::optional<core::Instant> synchronised_at_;  // The last check, if the wall clock passed it.
  core::Duration error_bound_{};                  // At that check.
  core::Instant ntp_seen_at_{};                   // The last check that has shown an update by NTP.
  core::Instant asked_at_{};
  bool had_lead_ = false;  // These two: at the last poll().
  bool was_confirmed_ = false;
  bool has_warned_of_error_ = false;
  Verdict verdict_ = Verdict::in_step;
};

}
