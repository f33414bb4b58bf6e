#pragma once
// The keys that have changed under the prefixes of this member's satellites. The log is kept in
// memory, with one *topic* for each prefix. A write costs one search among the topics.
//
//   price:    ─────3──4──────7──▶        Positions count through all topics. A topic that has
//   to:s17:   ──2────────5──────▶        dropped entries has a gap for those who had not read them.
//
// A topic outlives its links, so that a satellite can resume after an outage.

#include <cstddef>
#include <deque>
#include <functional>
#include <map>
#include <span>
#include <utility>
#include <vector>

#include "core/bytes.h"
#include "core/stamp.h"
#include "ports/change_list.h"
#include "satellite/messages.h"

namespace starling::satellite {

class ChangeLog {
 public:
  struct Entry {
    LogPosition position;
    core::Stamp made;  // Of the record that was stored.
    core::Bytes key;
  };

  class Topic {
   public:
    bool has_gap_after(LogPosition position) const { return position < complete_after_; }
    // Also true if there is a gap.
    bool has_news_after(LogPosition position) const { return position < newest_; }

   private:
    friend class ChangeLog;

    std::deque<Entry> entries_;
    std::size_t bytes_ = 0;
    LogPosition complete_after_ = 0;
    LogPosition newest_ = 0;
    std::size_t followers_ = 0;
    LogPosition left_at_ = 0;  // When its last follower left.
    core::BytesView prefix_;
    Topic* outer_ = nullptr;  // The topic with the longest prefix of this one.
  };

  // `prefix`: see core::begin_of_user_keys. The topic is valid until the matching unfollow().
  const Topic& follow(const core::Bytes& prefix);
  void unfollow(const Topic& topic);

  // For a write prefix: the position of its last change that was not an upload through this member.
  // The result stays valid and current.
  const LogPosition& watch(const core::Bytes& prefix);
  // This node's stamps in (after, up_to] are those of an upload. The store does not have them yet.
  void note_upload(core::Hlc after, core::Hlc up_to);

  // The store has taken a batch with these changes. Sweeps and purges are not logged, because one
  // DEL of a large hash would flood the log.
  void on_stored(std::span<const ports::Change> changes);
  // Records may have left the store without a successor. Every topic gets a gap.
  void clear();

  // Whether a satellite is linked, or could still resume here.
  bool has_topics() const { return !topics_.empty(); }
  // The position of the newest change; never zero.
  LogPosition end() const { return end_; }
  // All writes of this node up to here are in the log, or precede its topics.
  core::Hlc own_writes_up_to() const { return own_writes_up_to_; }
  // The last entry of each key among those of these topics in (after, up_to], in order. They are
  // valid until the log changes.
  static std::vector<const Entry*> last_entries(LogPosition after, LogPosition up_to,
                                                std::span<const Topic* const> topics);
  std::size_t bytes() const { return bytes_; }

 private:
  void add(const ports::Change& change);
  void note_overwrites(std::span<const ports::Change> changes);
  void link_topics();
  void drop_oldest(Topic& topic);
  void make_space();

  std::map<core::Bytes, Topic, std::less<>> topics_;
  std::map<core::Bytes, LogPosition, std::less<>> overwritten_at_;  // No prefix contains another.
  std::deque<std::pair<core::Hlc, core::Hlc>> uploads_;
  bool are_topics_linked_ = true;
  bool has_useless_topic_ = false;
  LogPosition end_ = 1;
  core::Hlc own_writes_up_to_;
  std::size_t bytes_ = 0;
};

}
