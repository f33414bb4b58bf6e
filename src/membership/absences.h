#pragma once
// Tracks how long each member has been absent, as observed by this node. A duration in
// `forget_after` counts only the time in which this node is running, so that neither a wrong date
// nor its own downtime makes a member appear absent. The automatic rules are about dead records,
// which accumulate by the date, so they use node time (removal_policy.h).
//
// It also tracks whether one member is this host's only path to the others. An outage must not pass
// for that, so a single link to a second member rules it out for good, even after a new id:
//
//   none ──a link──▶ one ──an hour without links to the others──▶ sole_path
//                     └──────▶ several ◀──a link to another member──────┘

#include <map>
#include <span>

#include "core/age_histogram.h"
#include "core/bytes.h"
#include "core/ids.h"
#include "core/stamp.h"
#include "core/time.h"
#include "membership/removal_policy.h"

namespace starling::membership {

class Absences {
 public:
  // `stored` is the output of save(). Malformed input is ignored, which only delays removals.
  // `stopped_at` is when the previous process last saw the members that it did not save as absent.
  explicit Absences(core::BytesView stored = {}, core::Hlc stopped_at = {});

  // Drops the entries of all but `members`, which are in order of ids.
  void keep_only(std::span<const core::NodeId> members);
  void on_seen(core::NodeId id, core::Hlc now);
  // Reports a link to the member. `can_dial_us` means that the member connected to this node,
  // either for the link or as a test.
  void on_linked(core::NodeId id, bool can_dial_us);
  // This node has been running for `elapsed` without seeing the member.
  void on_missed(core::NodeId id, core::Duration elapsed, core::Hlc now);

  // This store has a link to the member, or had one.
  void on_met(core::NodeId id);
  // For `elapsed`, further members were present, but only `id` had a link to this node.
  void on_only_link(core::NodeId id, core::Duration elapsed);

  // `heads`: the dead records of this node.
  Absence absence_of(core::NodeId id, core::Hlc now, const core::AgeHistogram& heads) const;
  bool was_ever_seen(core::NodeId id) const;
  // Whether the member has had links to this node but has never initiated a connection to it.
  bool is_one_way(core::NodeId id) const;
  // The only member that this store has ever met, although it had time to meet others; or zero.
  core::NodeId sole_path() const { return met_ == Met::sole_path ? first_met_ : core::NodeId{}; }

  enum class Stored {
    exact,
    lagging,    // Only running times have grown, which matters if `forget_after` is a duration.
    too_short,  // A crash would delay a removal.
    outdated,   // A crash could cause a wrong removal, or prevent a right one.
  };
  // How the last result of save() compares with the present state.
  Stored stored() const { return stored_; }
  // Little-endian: 8 zero bytes. If a member was met, the first one (8) and Met (1); the size shows
  // this. Then, for each member, its id (8), seconds away (4), its Acquaintance (1), and when it
  // was last seen (8; zero: it is present). Release 0.4 wrote only the entries, without that time.
  core::Bytes save();

 private:
  // These two only grow.
  enum class Acquaintance : std::uint8_t { none, seen, linked, has_dialled_us };
  enum class Met : std::uint8_t { none, one, sole_path, several };
  struct Entry {
    core::Duration away_for{};  // In running time.
    core::Duration observed{};  // The part of it in this process.
    core::Hlc last_seen{};      // If it was never seen: when it was first missed.
    Acquaintance acquaintance = Acquaintance::none;
    bool is_stored_as_away = false;
  };

  std::map<core::NodeId, Entry> entries_;
  Met met_ = Met::none;
  core::NodeId first_met_{};
  core::Duration only_link_for_{};  // In this process.
  Stored stored_ = Stored::exact;
};

}
