#pragma once
// The log from which this node pushes its own writes to peers. A single log serves all links and
// tracks what each peer has been sent and has acknowledged. Unacknowledged records stay in the log
// and are sent first after a reconnect. Records that overflow the log are left to repair.
//
//   front of the log ── acknowledged ── in flight (at most a window) ── next ── end of the log
//
// A message stays open until a sync that covers its records begins. While it is open, a newer
// version of a record takes over the older version's position and sequence number, so a hot key is
// sent once per sync. Both versions belong to the same message and share its status (sent,
// acknowledged, refused or dropped).
//
// A peer that has fallen behind skips overwritten versions, and a full log frees them before it
// drops anything: see gossip/coalescing.h.
//
// A peer *holds* a stamp when every write that this process stamped at or below it, or a newer
// record for the same key, is durable on the peer. Acknowledgements prove this as long as no record
// was dropped or refused. After such a gap, only a comparison can prove it.

#include <algorithm>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <ranges>
#include <set>
#include <span>

#include "core/function_ref.h"
#include "core/ids.h"
#include "core/result.h"
#include "core/stamp.h"
#include "core/time.h"
#include "gossip/coalescing.h"
#include "gossip/messages.h"

namespace starling::gossip {

// Record counts, cumulative since startup.
struct RumourCounts {
  std::uint64_t sent = 0;  // Counted once for each peer.
  std::uint64_t resent = 0;
  std::uint64_t skipped = 0;  // Overwritten before their turn on a link. Once for each peer.
  std::uint64_t acknowledged = 0;
  std::uint64_t declined = 0;  // Refused by a peer.
  std::uint64_t dropped = 0;   // Left the log before every peer had acknowledged them.
};

// The approximate size of the message in memory, in bytes. It is smaller on the wire.
std::size_t size_of(const Rumours& message);
// The newest timestamp among the writes that the message covers, or zero if there are none.
core::Hlc newest_of(const Rumours& message);
// Whether the successors of all versions that were left out are in this message or before it.
bool has_all_successors(const Rumours& message);

class RumourLog {
 public:
  // The members that must hold our writes: all others, or in a large cluster the neighbours.
  // Rumours go only to them.
  void set_peers(std::span<const core::NodeId> peers);
  // Adds a local write that is already in the store. Stamps must increase. For the first record of
  // a call, `call_bytes` is the size of the call. A call that fits in one message is never split.
  // `withheld`: the stamp of an earlier version that no peer has been sent, and that this record
  // must replace. All messages from that version on become one, so the caller limits their size.
  void add(ports::KeyedRecord record, std::size_t call_bytes = 0, core::Hlc withheld = {});
  // The same. Copies the record only if there are peers.
  void add_write(const ports::Change& write, std::size_t call_bytes, core::Hlc withheld);
  // An amendment to a large value is sent without the value, unless this returns true.
  using NeedsValue = std::function<bool(const ports::KeyedRecord&)>;
  void resend_values_if(NeedsValue needs_value) { needs_value_ = std::move(needs_value); }
  // A sync has begun that covers all records added so far. Later ones go into another message, so
  // that linked peers get these when the sync is done.
  void on_sync_begun();
  // Leaves the messages whose records are all stamped below `bound` to repair sessions.
  void drop_before(core::Hlc bound);

  void on_link_up(core::NodeId peer);
  void on_link_down(core::NodeId peer);
  // Stops sending until the link resumes. Messages already sent will still be delivered if it does.
  void on_link_paused(core::NodeId peer) { linked_.erase(peer); }
  void on_link_resumed(core::NodeId peer, core::Instant now);
  // The link carries data, so the peer is not silent.
  void on_link_moved(core::NodeId peer, core::Instant now);
  // Returns the next message for a linked peer, or none if everything was sent or the window is
  // full. It contains only records stamped below `bound`, because this node could still lose later
  // ones. Set `segment_end` if the link is lagging: its next segment ends at that timestamp, and
  // later writes wait. `segment_end` must be at or after the last cut, and not in the future.
  std::optional<Rumours> take(core::NodeId peer, core::Hlc bound, core::Instant now,
                              std::optional<core::Hlc> segment_end = std::nullopt);
  // Sends the backlog up to this timestamp as one segment, unless a segment is in progress.
  void coalesce_backlog(core::NodeId peer, core::Hlc segment_end);
  // The peer must acknowledge rumours before it gets the next message.
  bool is_window_full(core::NodeId peer) const;
  // Returns an empty message that asks the peer to sync the rumours in flight. Returns none if no
  // rumour is in flight or the peer is not linked.
  std::optional<Rumours> hurry(core::NodeId peer) const;
  // Fails when `ack` covers rumours that were never sent.
  core::Result<void> on_ack(core::NodeId peer, const RumourAck& ack);
  // The peer durably holds all writes of this node at or below `bound`, or newer records.
  void on_equal(core::NodeId peer, core::Hlc bound);

  // The ids of set_peers(), in order.
  auto peers() const { return std::views::keys(peers_); }
  // The number of peers that hold `stamp`.
  std::size_t held_by(core::Hlc stamp) const;
  // Every peer holds the records up to here; zero if there is no peer.
  core::Hlc held_by_all() const;
  // The highest stamp held by any peer for which `counts` is true, or zero if there is no such
  // peer.
  core::Hlc held_by_one(core::FunctionRef<bool(core::NodeId)> counts) const;
  // Whether the peer has yet to acknowledge a record stamped at or below `bound`.
  bool is_behind(core::NodeId peer, core::Hlc bound) const;
  // Whether such a record, or its successor, has yet to be sent to the peer.
  bool has_unsent(core::NodeId peer, core::Hlc bound) const;
  std::optional<core::Hlc> oldest_unsent(core::NodeId peer) const;
  std::uint64_t unsent_records(core::NodeId peer) const;
  // Whether such a record was dropped while the peer was linked, with no root match since.
  bool has_overflowed(core::NodeId peer, core::Hlc bound) const;
  // The records that the peer has not acknowledged, and will get from the log.
  std::uint64_t backlog_of(core::NodeId peer) const;
  // Whether the backlog of any linked peer fills half of the log.
  bool is_half_full() const;
  // Whether the peer may be missing records that the log will not resend.
  bool has_gap(core::NodeId peer) const;
  // The newest of these records; zero: there is no gap.
  core::Hlc gap_end(core::NodeId peer) const;
  // The oldest write that some peer is not known to hold; none when there is no such write.
  std::optional<core::Hlc> oldest_not_held() const;
  // Whether the peer is linked, its oldest unacknowledged message was sent before `bound`, and the
  // link has carried no data since.
  bool is_silent_since(core::NodeId peer, core::Instant bound) const;

  std::size_t bytes() const { return bytes_; }
  // The size of all records that were ever appended.
  std::uint64_t added_bytes() const { return added_bytes_; }
  // The sequence that the next record will get.
  std::uint64_t end() const { return end_; }
  const RumourCounts& counts() const { return counts_; }

  // For tests: aborts if sequences, stamps or sizes are inconsistent, or if a peer counts as
  // holding a write that it has missed. Of a long log it checks only the newest messages.
  void check_invariants() const;

 private:
  // Consecutive records that one message carries. Records are added until it is closed.
  struct Chunk : LoggedRumours {
    std::uint64_t first = 0;    // Sequence of its first record.
    std::uint64_t removed = 0;  // The number of overwritten records that were freed.
    std::size_t bytes = 0;
    // Until it is closed: the index of the newest version of each key, by the key's hash. If two
    // keys have the same hash, one of them may be sent in several versions.
    std::map<std::size_t, std::size_t> index_by_key{};
    bool is_closed = false;

    std::uint64_t end() const { return first + records->size() + removed; }
    void close();
  };
  struct OnItsWay {
    std::uint64_t end;  // One after its last sequence.
    std::size_t records;
    std::size_t bytes;
    core::Hlc oldest;
    core::Hlc newest;
    core::Instant sent_at;
    bool has_all_successors;
  };
  struct Peer {
    std::uint64_t next = 1;      // Sequence to be sent next.
    std::uint64_t answered = 1;  // All below is acknowledged, or left to repair sessions.
    std::uint64_t told = 1;      // All below has been sent at least once.
    std::deque<OnItsWay> on_its_way;
    std::size_t bytes_on_its_way = 0;
    core::Instant moved_at{};  // When the link last carried data.
    core::Hlc held;
    core::Hlc newest_answered;  // Stamp of the newest acknowledged record.
    core::Hlc gap_begin;        // Range of dropped or refused records; zero: none.
    core::Hlc gap_end;
    core::Hlc overflow_end;  // The newest record that was dropped while the peer was linked.
    core::Hlc segment_end;
    // Versions from the first timestamp on were skipped for successors up to the second one.
    core::Hlc coalesced_from;
    core::Hlc coalesced_until;
    bool has_acknowledged = false;  // On the present link.
  };

  bool supersede(ports::KeyedRecord& record);
  bool replace_withheld(ports::KeyedRecord& record, core::Hlc withheld);
  void join_chunks_from(std::deque<Chunk>::iterator first);
  void append(ports::KeyedRecord record);
  auto chunk_at(this auto& self, std::uint64_t sequence) {
    return std::ranges::upper_bound(self.chunks_, sequence, {}, &Chunk::end);
  }
  std::uint64_t begin() const { return chunks_.empty() ? end_ : chunks_.front().first; }
  bool is_too_large() const;
  void find_successors(std::uint64_t from, core::Hlc up_to);
  void compact();
  static bool has_capacity_for(const Peer& peer, const Chunk& chunk);
  void note_sent(Peer& peer, Rumours& message, core::Hlc oldest, std::uint64_t end,
                 core::Instant now);
  void skip_small_remainder(core::NodeId peer);
  void give_up_front();
  void drop_front();
  void trim();
  static void note_gap(Peer& peer, core::Hlc begin, core::Hlc end);
  void check_chunks() const;
  void check_peer(const Peer& peer) const;

  std::deque<Chunk> chunks_;
  std::uint64_t end_ = 1;
  std::size_t records_ = 0;
  std::size_t bytes_ = 0;
  std::uint64_t added_bytes_ = 0;
  core::Hlc gone_;  // The newest stamp that has left the log.
  std::map<core::NodeId, Peer> peers_;
  std::set<core::NodeId> linked_;  // May contain nodes that are not peers yet.
  CompactionSchedule compaction_;
  NeedsValue needs_value_;
  RumourCounts counts_;
};

}
