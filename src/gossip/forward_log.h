#pragma once
// Queues the messages that this node forwards for other nodes. Each link carries at most one window
// of unacknowledged messages, so a slow link does not block the others. A slow link also skips
// overwritten versions (gossip/coalescing.h). Messages that overflow the log are left to repair.
//
// This log is separate from the log of local writes (gossip/rumours.h) because forwarded messages
// do not need a sync and no client waits for them. They are not resent on a new link, because by
// then the peer has a different parent.

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "core/ids.h"
#include "core/stamp.h"
#include "core/time.h"
#include "gossip/coalescing.h"
#include "gossip/messages.h"

namespace starling::gossip {

class ForwardLog {
 public:
  // `message` must not be empty. Returns the number of records dropped to free space.
  std::size_t add(const Rumours& message, std::vector<core::NodeId> receivers);
  // The next message for this peer, or none. `segment_end`: as in RumourLog::take.
  std::optional<Rumours> take(core::NodeId peer, core::Instant now,
                              std::optional<core::Hlc> segment_end = std::nullopt);
  // See RumourLog::coalesce_backlog.
  void coalesce_backlog(core::NodeId peer, core::Hlc segment_end);
  // The peer has handled all messages up to this number.
  void on_ack(core::NodeId peer, std::uint64_t through, core::Instant now);
  // The peer holds the writes of all members up to this timestamp, so a segment need not send them.
  void on_complete(core::NodeId peer, core::Hlc bound);
  // Reports that data is flowing on the link.
  void on_link_moved(core::NodeId peer, core::Instant now);
  void on_link_ended(core::NodeId peer);
  // Gives up on the link if it has been silent since `bound`: its frames may have been dropped.
  void give_up_if_silent(core::NodeId peer, core::Instant bound);

  // The peer must acknowledge messages before it gets the next one.
  bool is_window_full(core::NodeId peer) const;
  // Whether a record stamped at or below `bound` is in transit to the peer or next in line.
  bool is_behind(core::NodeId peer, core::Hlc bound) const;
  // The number of the newest message.
  std::uint64_t newest() const { return numbers_; }
  // Whether a message up to `number`, or a successor of its records, is still queued for the peer.
  bool has_unsent(core::NodeId peer, std::uint64_t number) const;
  // A lower bound on the stamps queued for the peer, or none if nothing is queued.
  std::optional<core::Hlc> oldest_unsent(core::NodeId peer) const;
  std::size_t unsent_messages(core::NodeId peer) const;
  // Whether queues of this length on every link would fill a large part of the log.
  bool has_long_queue(core::NodeId peer) const;
  // The size of all records that were ever added.
  std::uint64_t added_bytes() const { return added_bytes_; }
  std::size_t bytes() const { return bytes_; }

 private:
  struct Waiting : LoggedRumours {
    Route route = Route::tree;
    core::NodeId origin{};
    std::size_t bytes = 0;
    std::vector<core::NodeId> receivers{};  // Peers that have not been sent it yet.
  };
  struct OnItsWay {
    std::uint64_t number;
    std::size_t bytes;
    core::Hlc oldest;
  };
  struct Segment {
    core::Hlc end{};
    std::uint64_t first = 0;  // The segment's lowest message number.
    std::uint64_t seen = 0;   // The newest number when it began.
    core::Hlc oldest{};
    std::set<std::pair<core::NodeId, std::uint64_t>> left{};  // Origins and numbers.
  };
  struct Link {
    Segment segment;
    std::set<std::uint64_t> queue;  // Numbers of the queued messages outside the segment.
    core::Hlc oldest_queued;        // No message in the queue is older.
    // A compaction has removed records from this number on. Their successors are in the queue
    // until a segment reaches the timestamp.
    std::map<core::Hlc, std::uint64_t> coalesced_from;
    std::deque<OnItsWay> on_its_way;
    std::size_t bytes_on_its_way = 0;
    core::Instant moved_at;
  };

  void begin_segment(core::NodeId peer, Link& link, core::Hlc end);
  // Takes the next messages out of the segment, or one out of the queue. None: all were skipped.
  std::optional<Rumours> pack(core::NodeId peer, Link& link, core::Instant now);
  void release(std::uint64_t number, core::NodeId peer);
  void drop(std::uint64_t number);
  bool is_too_large() const;
  void compact();

  std::map<std::uint64_t, Waiting> waiting_;  // By number.
  std::size_t bytes_ = 0;
  std::uint64_t added_bytes_ = 0;
  std::uint64_t numbers_ = 0;
  std::map<core::NodeId, Link> links_;
  CompactionSchedule compaction_;
};

}
