#pragma once
// The simulated network. Datagrams can be lost, duplicated and reordered. Links carry frames in
// order. A link stands still while either direction of its path is blocked. After a while the hosts
// notice that, one after the other. Then the link goes on when the path is open, or it closes after
// a longer time. The network carries bytes and does not look into them.
//
//   link:  down ──dialled, both hosts up, path open──▶ up
//          up ──blocked too long, dropped, or a host died──▶ down
//          up ──a host has another address──▶ cut off ──dialled again──▶ up, without a loss

#include <algorithm>
#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "core/bytes.h"
#include "core/prng.h"
#include "node/api/metering.h"
#include "pacing/token_bucket.h"
#include "sim/plan.h"
#include "sim/timeline.h"
#include "transport/link_buffer.h"

namespace starling::sim {

// Receives what the network delivers to a host.
class Receiver {
 public:
  virtual ~Receiver() = default;
  virtual void on_datagram(std::size_t to, std::size_t from, const core::Bytes& bytes) = 0;
  virtual void on_frame(std::size_t to, std::size_t from, const core::Bytes& bytes) = 0;
  // Whether both hosts, which are up, accept a connection between them as a link.
  virtual bool is_link_admitted(std::size_t one, std::size_t other) = 0;
  // `connection`: its number among those of the two hosts.
  virtual void on_link_up(std::size_t host, std::size_t peer, std::uint64_t connection) = 0;
  virtual void on_link_down(std::size_t host, std::size_t peer, const std::string& reason) = 0;
  // The link is silent. It goes on with all its frames, or on_link_down follows.
  virtual void on_link_paused(std::size_t host, std::size_t peer) = 0;
  virtual void on_link_resumed(std::size_t host, std::size_t peer) = 0;
  virtual void on_link_drained(std::size_t host, std::size_t peer) = 0;
  // The link goes on over a new connection.
  virtual void on_link_continued(std::size_t host, std::size_t peer, std::uint64_t connection) = 0;
  // The link carries data, but slowly. At most once a second.
  virtual void on_link_moved(std::size_t host, std::size_t peer, bool has_repair_moved) = 0;
};

class Network {
 public:
  using Priority = transport::LinkBuffer::Priority;

  static constexpr std::int64_t narrow_bytes_per_second = 100'000 / 8;

  // Every host is down until host_up().
  Network(Timeline& timeline, Receiver& receiver, const Knobs& knobs, std::size_t hosts,
          core::Prng prng);

  void send_datagram(std::size_t from, std::size_t to, core::Bytes bytes);
  // Drops the frame if there is no link or its queue is full. On a thin link, urgent frames pass
  // between the parts of others. The frame takes `size` bytes in the queue and on a thin link.
  void send_frame(std::size_t from, std::size_t to, core::Bytes bytes, std::size_t size,
                  Priority priority);
  void dial(std::size_t from, std::size_t to);
  void undial(std::size_t from, std::size_t to);
  bool has_dialled(std::size_t from, std::size_t to) const { return dialled_.contains({from, to}); }
  void drop_link(std::size_t from, std::size_t to, const std::string& reason);
  // The two hosts learn of a change a little later.
  bool has_link(std::size_t one, std::size_t other) { return link_of(pair_of(one, other)).is_up; }
  node::LinkPath path_between(std::size_t one, std::size_t other) const;
  // The hosts notice the silence of a metered link later.
  void set_metered(std::size_t from, std::size_t to, bool is_metered) {
    link_of(pair_of(from, to)).is_metered = is_metered;
  }

  bool is_path_open(std::size_t one, std::size_t other) const {
    return path_works(pair_of(one, other));
  }
  // Blocks one direction of a path. Blocks are counted: each one needs its own unblock.
  void block(std::size_t from, std::size_t to);
  void unblock(std::size_t from, std::size_t to);
  // `from` cannot open connections to `to` from now on. Datagrams pass only as answers: for a while
  // after one that went in the other direction.
  void shut(std::size_t from, std::size_t to) { shut_.insert({from, to}); }
  // The same for all other hosts.
  void shut_in(std::size_t to) { shut_in_.insert(to); }
  void open_in(std::size_t to) { shut_in_.erase(to); }
  // The hosts of a site share one LAN, whatever the knobs say, and can dial each other.
  void set_site(std::size_t host, std::size_t site) { sites_[host] = site; }
  bool are_at_site(std::size_t one, std::size_t other) const {
    return sites_.contains(one) && sites_.contains(other) && sites_.at(one) == sites_.at(other);
  }
  bool can_dial(std::size_t from, std::size_t to) const {
    if (are_at_site(from, to)) return true;
    return !shut_.contains({from, to}) && !shut_in_.contains(to);
  }
  // Whether a connection from `from` would come up now.
  bool connects(std::size_t from, std::size_t to) const {
    return can_dial(from, to) && is_path_open(from, to) && !down_.contains(to);
  }
  // Packets to the host, or from it, wait this much longer from now on.
  void set_queue(std::size_t host, bool is_outgoing, core::Duration wait) {
    queues_[{host, is_outgoing}] = wait;
  }
  // Blocks all paths between the hosts below this number and the others; 0: none any more.
  void split(std::size_t first_of_other_side);
  // The host has another address. Its connections carry nothing more, and its links go on over new
  // ones. `is_noticed`: by the host itself, immediately.
  void cut_off(std::size_t host, bool is_noticed);
  // The host sends and receives at 100 kbit/s, until widen() was called as often.
  void narrow(std::size_t host) { narrow_.insert(host); }
  void widen(std::size_t host) { narrow_.erase(narrow_.find(host)); }
  // Another rate for all narrow hosts.
  void set_narrow_rate(std::int64_t bytes_per_second) { narrow_rate_ = bytes_per_second; }
  // Loses all datagrams from and to the host.
  void mute(std::size_t host) { mute_.insert(host); }
  void unmute(std::size_t host) { mute_.erase(mute_.find(host)); }
  // Delays all frames between the two hosts until release(), without closing the link.
  void hold(std::size_t a, std::size_t b) { held_.insert(pair_of(a, b)); }
  void release(std::size_t a, std::size_t b);
  // The host can be reached from now on.
  void host_up(std::size_t host);
  // Closes the links of the host. Its peers notice immediately (a process died) or later (a machine
  // died).
  void host_down(std::size_t host, bool is_noticed_immediately);
  // Ends loss, duplicates, delays and short queues.
  void heal();

  std::uint64_t datagrams() const { return datagrams_; }
  std::uint64_t datagrams_lost() const { return lost_; }
  std::uint64_t frames() const { return frames_; }
  std::uint64_t frames_dropped() const { return frames_dropped_; }

 private:
  struct Waiting {
    core::Instant ready;
    core::Bytes bytes;
    std::size_t size = 0;
    Priority priority = Priority::normal;
    std::size_t sent = 0;  // Of `size`, over a thin link.
  };
  // One direction of a link.
  struct Lane {
    std::deque<Waiting> queue;
    std::size_t bytes = 0;
    bool was_full = false;
    bool is_moving = false;  // A delivery of the first frame is scheduled.
  };
  struct Link {
    bool is_up = false;
    std::uint64_t epoch = 0;  // Number of the connection; frames of earlier ones are dropped.
    bool is_trying = false;
    bool is_metered = false;
    int failed_tries = 0;
    std::uint64_t stalls = 0;           // Number of times the path was blocked.
    std::map<std::size_t, Lane> lanes;  // By sender.
    std::map<std::size_t, std::uint64_t>
        believed;                   // By host: the connection it believes to be open.
    std::set<std::size_t> paused;   // Hosts that know of the silence.
    bool is_cut_off = false;        // The connection is dead, but the link may go on.
    core::Instant moved_at{};       // The last on_link_moved().
    bool has_repair_moved = false;  // Since then.
  };
  struct LinkTo {
    std::size_t other;
    Link* link;
  };
  using Pair = std::pair<std::size_t, std::size_t>;

  static Pair pair_of(std::size_t a, std::size_t b) { return std::minmax(a, b); }
  bool is_blocked(std::size_t from, std::size_t to) const {
    return blocks_.contains({from, to}) || (from < split_) != (to < split_);
  }
  bool path_works(const Pair& pair) const;
  // Whether the connection of the link carries data.
  bool carries(const Pair& pair);
  Link& link_of(const Pair& pair);
  bool is_wanted(const Pair& pair) const;
  bool is_redialled(const Pair& pair) const;
  core::Duration delay(std::size_t from, std::size_t to);
  core::Duration extra_silence(const Pair& pair);
  void stall(const Pair& pair);
  void end_stall(const Pair& pair);
  core::Duration between(core::Duration low, core::Duration high);

  void try_later(const Pair& pair);
  bool accepts_handshake(const Pair& pair);
  void connect(const Pair& pair);
  void go_on(const Pair& pair);
  void report_paused(std::size_t host, const Pair& pair);
  void close(const Pair& pair, const std::string& reason, core::Duration noticed_within);
  void leave_on_the_way(std::size_t from, const Pair& pair);
  void report_down(std::size_t host, std::size_t peer, std::uint64_t epoch,
                   const std::string& reason);
  void pause(const Pair& pair);
  void resume(std::size_t host, const Pair& pair);
  void set_in_motion(const Pair& pair);
  void move(std::size_t from, std::size_t to);
  void deliver_front(std::size_t from, std::size_t to, std::uint64_t epoch);
  bool is_thin(std::size_t from, std::size_t to) const {
    return narrow_.contains(from) || narrow_.contains(to);
  }
  core::Instant pass(std::size_t from, std::size_t to, std::size_t bytes);
  void send_part(std::size_t from, std::size_t to);
  void end_part(std::size_t from, std::size_t to, std::size_t bytes);

  Timeline& timeline_;
  Receiver& receiver_;
  Knobs knobs_;
  core::Prng prng_;
  std::map<Pair, Link> links_;
  std::vector<std::vector<LinkTo>> links_of_;  // The same by their first host, to find them fast.
  std::set<Pair> dialled_;                     // (from, to)
  std::map<Pair, int> blocks_;                 // (from, to)
  std::multiset<Pair> held_;
  std::multiset<std::size_t> mute_;
  std::set<Pair> shut_;  // (from, to)
  std::set<std::size_t> shut_in_;
  std::map<std::size_t, std::size_t> sites_;  // By host.
  std::size_t split_ = 0;
  std::map<Pair, core::Instant> asked_;  // (from, to): the last datagram, if the way back is shut.
  std::multiset<std::size_t> narrow_;
  std::int64_t narrow_rate_ = narrow_bytes_per_second;
  std::map<std::pair<std::size_t, bool>, core::Duration> queues_;  // Of a host, out and in.
  std::map<std::size_t, pacing::TokenBucket> handshakes_;
  std::map<std::pair<std::size_t, bool>, core::Instant> busy_until_;  // Of a host, out and in.
  std::set<std::size_t> down_;
  std::uint64_t datagrams_ = 0;
  std::uint64_t lost_ = 0;
  std::uint64_t frames_ = 0;
  std::uint64_t frames_dropped_ = 0;
};

}
