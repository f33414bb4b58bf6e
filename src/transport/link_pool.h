#pragma once
// Manages a node's links. Performs Dial, Undial, SendFrame and DropLink, and reports LinkUp,
// LinkDown, LinkEnded, LinkMoved, FrameReceived and LinkDrained. At most one link per peer is up.
//
//   greeting ──▶ up ──silence, connection lost──▶ asleep ──▶ ended (by time, by a new link)
//                 ▲                                 │
//                 └──heard again, new connection────┘
//
// A sleeping link keeps its messages (link_buffer.h). If it merely went silent, it also keeps its
// connection while the kernel retransmits. Meanwhile the pool tries to reconnect at least once a
// second. A metered link (PeerLink::uses_metered_retries) closes its connection and retries less
// often.
//
// If two nodes connect to each other concurrently, they keep the connection opened by the smaller
// id. A new connection from an already linked peer replaces the link: a peer only sends its hello
// when it has no link to this node, or wants to move the link to a better path.
//
// An address at which the handshake ends in a refusal is dialled less and less often
// (pacing/refusal_backoff.h), even if it is undialled and dialled again.

#include <bitset>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "core/ids.h"
#include "core/key.h"
#include "core/prng.h"
#include "core/result.h"
#include "core/time.h"
#include "net/address.h"
#include "net/event_loop.h"
#include "node/api/effect.h"
#include "node/api/event.h"
#include "pacing/traffic.h"
#include "transport/counters.h"
#include "transport/dialler.h"
#include "transport/peer_link.h"

namespace starling::transport {

// Urgent: the receiver may get this message before earlier ones that are larger.
LinkBuffer::Priority priority_of(const node::StreamBody& body, std::size_t bytes);

struct LinkOptions {
  core::ClusterId cluster;
  wire::Hello self;  // An empty address is replaced by that of listen().
  LinkTimes times;
  LinkQueueLimits queue;
  DialOptions dial;
  core::Duration path_switch_pause = limits::path_switch_pause_least;
  std::size_t silent_connections_max = limits::silent_connections_max;
  bool compresses = true;  // Compressed messages from peers are accepted in either case.
  // A message with any record of these databases is not compressed.
  std::bitset<core::databases> uncompressed_databases{};
  // Is offered each incoming connection first. After true, the pool closes it unless it was taken.
  std::function<bool(std::unique_ptr<net::ByteStream>& stream, core::BytesView first)>
      accept_satellite{};
  // Receives lines for the log. Required with a proxy.
  std::function<void(const std::string& text)> on_proxy_error{};
};

// Link details shown by `starling members` and `starling status`.
struct LinkReport {
  core::NodeId peer;
  bool was_dialled;
  std::size_t queued_bytes;
  std::optional<core::Duration> round_trip;
  std::string group;         // The group of the TLS key exchange.
  bool was_resumed = false;  // It continues an earlier TLS session.
};

struct ProxyFailure {
  std::string why;  // Names the proxy.
  core::Instant at;
};

class LinkPool {
 public:
  // `security` outlives this. `sink` is called only from the loop, never from inside a call of this
  // object.
  LinkPool(net::EventLoop& loop, LinkOptions options, const Security& security,
           const core::Prng& prng, std::move_only_function<void(node::Event)> sink);
  ~LinkPool();

  // Listens on `address`. Later outgoing connections use the same local address, so peers see one
  // address for this node whichever side connects. Errors are human-readable.
  core::Result<net::SocketAddress> listen(const net::SocketAddress& address);
  void stop_listening();
  // Before the process exits. Reports nothing, and dials nobody.
  void close_connections();

  // See node::Dial. Dialling an address again makes the next try start soon.
  void dial(const membership::Address& address, core::NodeId peer = {});
  // Dials an address that has refused this node once more, without waiting for its pause to end.
  void retry_refused(const membership::Address& address);
  // The same for all such addresses. For `period`, they are then dialled as if they did not answer.
  void retry_all_refused(core::Duration period = {});
  // See node::Dial::is_test.
  void test(const membership::Address& address);
  // Stops connecting to `address`, unless another peer is expected there. An established link stays
  // up; use drop() to close it.
  void undial(const membership::Address& address, core::NodeId peer = {});
  // False, and counted, if there is no link or its queue is full. After a full queue LinkDrained
  // follows. For a link that is asleep, the frame waits.
  bool send(core::NodeId peer, const node::Frame& frame) {
    return send(peer, std::span{&frame, 1});
  }
  // Consecutive rumours are compressed together. False if any frame was dropped.
  bool send(core::NodeId peer, std::span<const node::Frame> frames);
  // See node::SetMetered.
  void set_metered(core::NodeId peer, bool is_metered);
  // LinkDown follows.
  void drop(core::NodeId peer, const std::string& reason);
  // Closes all links and dials again: the peers must see a new key.
  void renew(const std::string& reason);
  // A datagram from the peer has arrived, so the network works: retries immediately where this node
  // or its TCP stack is waiting for a backoff to end.
  void on_datagram(core::NodeId peer);
  // Call when this host's addresses change. `address` is where peers can now reach this node. Drops
  // links whose local address no longer exists, and reconnects immediately.
  void move(const membership::Address& address);
  // Call about once a second. Moves links from fallback paths to preferred ones (path_switch.h).
  // `announced_by` returns the address that a peer announces now, or an empty one.
  void review_paths(const std::function<membership::Address(core::NodeId)>& announced_by);

  // The bytes of IP packets since the last call, including those of closed connections.
  pacing::TrafficByPeer take_traffic();
  std::vector<LinkReport> links() const;
  // The addresses whose last try has failed although it used the proxy.
  const std::map<membership::Address, ProxyFailure>& proxy_failures() const;
  const LinkCounters& counters() const;
  std::size_t queued_bytes() const;

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}
