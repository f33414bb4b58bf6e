#pragma once
// Tracks how long each member has been absent, as observed by this node. Time counts only while
// this node is running, so neither a wrong date nor its own downtime makes a member appear absent.

#include <map>
#include <span>

#include "core/bytes.h"
#include "core/ids.h"
#include "core/time.h"

namespace starling::membership {

class Absences {
 public:
  // `stored` is the output of save(). Malformed input is ignored, which only delays removals.
  explicit Absences(core::BytesView stored = {});

  // Drops the entries of all but `members`, which are in order of ids.
  void keep_only(std::span<const core::NodeId> members);
  void on_seen(core::NodeId id);
  // Reports a link to the member. `can_dial_us` means that the member connected to this node,
  // either for the link or as a test.
  void on_linked(core::NodeId id, bool can_dial_us);
  void on_missed(core::NodeId id, core::Duration elapsed);

  core::Duration away_for(core::NodeId id) const;
  // False for a member that this node has never seen: a new host does not prolong an absence.
  bool was_seen_within(core::NodeId id, core::Duration time) const;
  // Whether the member has had links to this node but has never initiated a connection to it.
  bool is_one_way(core::NodeId id) const;

  enum class Stored {
    exact,
    too_short,  // A crash would delay a removal.
    outdated,   // A crash could cause a wrong removal, or prevent a right one.
  };
  // How the last result of save() compares with the present state.
  Stored stored() const { return stored_; }
  // For each member, little-endian: its id (8 bytes), seconds away (4), its Acquaintance (1).
  core::Bytes save();

 private:
  // Only grows.
  enum class Acquaintance : std::uint8_t { none, seen, linked, has_dialled_us };
  struct Entry {
    core::Duration away_for{};
    Acquaintance acquaintance = Acquaintance::none;
    bool is_stored_as_away = false;
  };

  std::map<core::NodeId, Entry> entries_;
  Stored stored_ = Stored::exact;
};

}
