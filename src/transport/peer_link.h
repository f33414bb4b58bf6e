#pragma once
// One connection to a peer. Both ends send a Hello. The connecting end waits for the peer's Hello
// first, so that it can close the connection silently if it already has a link to that peer. The
// accepting end confirms with an empty frame, after which both know that this is their only link.
//
//   dialled:   greeting ──valid hello, admitted: send ours──▶ confirming ──any frame──▶ up
//   accepted:  greeting (ours was sent) ──valid hello, admitted: confirm─────────────▶ up
//              greeting ──the same, with a request for vouchers: send them, confirm──▶ confirming
//   any end:   greeting or confirming ──refused: send a last hello with the reason──▶ refusing
//   any state ──error, refusal or close by the peer──▶ closed: on_closed, once
//
// An idle link sends empty frames as keepalives, and notifies its owner if it receives nothing for
// too long. Both intervals are longer on a metered link, unless the kernel's retransmissions are
// going unacknowledged.
//
// A link outlives its connection; link_buffer.h holds the data still to be delivered. To resume a
// link, the connecting end identifies it in its hello and says how many frames it has received. If
// the accepting end knows the link, its confirmation carries two counts: the frames it has
// received, and the frames that precede the next one it will send. When resuming, the connecting
// end saves a round trip by not waiting for the peer's hello, since the key identifies the peer.
//
// The whole exchange is encrypted, and each end has the other's key before it reads the hello. An
// end that does not recognise the key requests vouchers in its own hello. The connecting end
// responds to vouchers with an empty frame or a refusal. node/api/greeting.h decides whether to
// accept a hello, and README.md lists what a peer can do before then.

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/bytes.h"
#include "core/limits.h"
#include "core/time.h"
#include "identity/secure_stream.h"
#include "net/byte_stream.h"
#include "net/event_loop.h"
#include "net/watches.h"
#include "node/api/greeting.h"
#include "node/api/metering.h"
#include "transport/counters.h"
#include "transport/framing.h"
#include "transport/limits.h"
#include "transport/link_buffer.h"
#include "transport/security.h"
#include "wire/codec.h"

namespace starling::transport {

struct LinkTimes {
  core::Duration handshake_timeout = core::limits::link_handshake_timeout;
  core::Duration handshake_longest = limits::link_handshake_longest;
  core::Duration ping_interval = limits::link_ping_interval;
  core::Duration silence_max = core::limits::link_silence_max;
  core::Duration dial_silence = limits::link_dial_silence;
  core::Duration resume_timeout = limits::link_resume_timeout;
  core::Duration metered_extra = limits::link_metered_extra;
  core::Duration short_contact = limits::link_short_contact;
  core::Duration long_round_trip = limits::link_long_round_trip;
};

// Shared by all links of one pool; outlives them.
struct LinkTerms {
  core::ClusterId cluster;
  wire::Hello self;
  LinkTimes times;
  const Security& security;
  node::Greetings greetings;
  LinkQueueLimits queue;
};

class PeerLink;

// Owns links and is notified by them. A handler may close the link, but not destroy it.
class LinkOwner {
 public:
  virtual ~LinkOwner() = default;

  // May this become the link with the peer? It may still have to show a voucher.
  virtual bool admits(const PeerLink& link) = 0;
  // The peer is a member, or this node itself, whatever becomes of the link.
  virtual void on_member(const PeerLink& link) = 0;
  // There can be no link. `is_by_peer`: the peer, a member, has refused this node.
  virtual void on_refused(const PeerLink& link, node::LinkRefusal reason, bool is_by_peer) = 0;
  // Called after handshake_timeout. Returns whether to extend the handshake, which may need to span
  // several brief periods of connectivity.
  virtual bool may_take_longer(const PeerLink& link) = 0;
  // The peer is not a member and presented an invitation or token. Reply with answer().
  virtual void on_pass(PeerLink& link) = 0;
  // The last hello of the peer that has proved this key, if its link is asleep; otherwise null.
  virtual const wire::Hello* last_hello_of(const PeerLink& link) = 0;
  // The buffer of an earlier link with the same peer that a new connection may continue, or null.
  virtual const LinkBuffer* buffer_for(const PeerLink& link) = 0;
  // Hands over that buffer if it has this number. The earlier connection ends.
  virtual std::unique_ptr<LinkBuffer> take_buffer_for(const PeerLink& link,
                                                      std::uint64_t number) = 0;
  virtual std::uint64_t draw_number() = 0;
  virtual void on_up(PeerLink& link) = 0;
  virtual void on_message(PeerLink& link, core::BytesView message) = 0;
  // The link makes progress: part of a large message has arrived here, or any data has arrived at
  // the peer. Called at most once a second.
  virtual void on_moved(PeerLink& link, bool has_repair_moved) = 0;
  virtual void on_traffic(core::NodeId member, pacing::Traffic bytes) = 0;
  // PeerLink::path() has changed.
  virtual void on_measured(PeerLink& link) = 0;
  virtual void on_drained(PeerLink& link) = 0;
  // Nothing has arrived for silence_max, and again after dial_silence. The connection stays open,
  // except that a link with metered retries calls on_closed instead of the second call.
  virtual void on_silent(PeerLink& link) = 0;
  virtual void on_heard_again(PeerLink& link) = 0;
  virtual void on_closed(PeerLink& link, const std::string& reason) = 0;
};

class PeerLink {
 public:
  enum class State { greeting, confirming, refusing, up, closed };
  enum class Side { dialled, accepted };

  // `number` distinguishes this link from all others of its owner.
  PeerLink(net::EventLoop& loop, std::uint64_t number, Side side,
           std::unique_ptr<net::ByteStream> stream, LinkTerms& terms, LinkOwner& owner,
           LinkCounters& counters);

  // Begins the handshake. Exactly once.
  void start();

  // False if the queue is full or the link was never up; then nothing is sent. Without a connection
  // the message waits for the next one.
  bool send(LinkBuffer::Message message, LinkBuffer::Priority priority);
  // A client at either end waits for a write on this link. For a short time, the link spends extra
  // packets to detect a loss sooner.
  void note_waiting_client();
  // See node::SetMetered.
  void set_metered(bool is_metered);
  bool is_metered() const { return is_metered_; }

  // Replies to an invitation and ends the connection.
  void answer(const wire::Welcome& welcome);

  // Reports new traffic to the owner, once the peer has proved to be a member. So does close().
  void report_traffic();

  // Does not call on_closed.
  void close();
  // For the connection that continues the link.
  std::unique_ptr<LinkBuffer> release_buffer() { return std::move(buffer_); }
  // Null before the link is up, and after an error of the peer.
  const LinkBuffer* buffer() const { return buffer_.get(); }
  bool has_continued() const { return has_continued_; }

  std::uint64_t number() const { return number_; }
  State state() const { return state_; }
  Side side() const { return side_; }
  // Valid once the link is up.
  const node::LinkPath& path() const { return path_; }
  // The peer's hello, once received.
  const wire::Hello& peer() const { return peer_; }
  // The newest protocol version that both hellos allow.
  std::uint16_t version() const { return terms_.self.versions.common_with(peer_.versions); }
  // When the handshake began or, once the link is up, when it came up.
  core::Instant began_at() const { return began_at_; }
  // Valid until the link is closed.
  const net::ByteStream& stream() const { return stream_.stream(); }
  // Valid once the peer's hello has arrived.
  const identity::TlsSession& tls() const { return *stream_.tls(); }
  // See node::LinkUp.
  const std::vector<core::Bytes>& keys() const { return keys_; }
  // The member that has vouched for the peer; zero if this node knew the peer's key.
  core::NodeId inviter() const { return inviter_; }
  // Whether the peers of both links have proved the same key.
  bool has_key_of(const PeerLink& other) const;
  // Call on any sign that the network works, such as a datagram from the peer. Returns true if this
  // connection is still stuck, meaning that retransmissions go unacknowledged or a keepalive is
  // overdue. A kernel that retransmits promptly gets a grace period, which only runs while such
  // signs continue, because connectivity may be brief.
  bool is_stuck_on_sign();
  // Whether to save traffic during an outage, at the cost of reconnecting a few seconds later. True
  // for a metered link unless its last contact was short, since the next one may be short too.
  bool uses_metered_retries() const;
  // The bytes not written to the network yet.
  std::size_t queued_bytes() const;

 private:
  enum class Silence {
    none,
    noticed,  // on_silent was called.
    lasting,  // on_silent was called again, after dial_silence.
  };

  void greet();
  bool is_stuck() const;
  void on_bytes(core::BytesView bytes);
  void on_stream_closed(const std::string& reason);
  bool on_payload(core::BytesView payload);
  void on_confirmation(core::BytesView payload);
  core::Result<void> on_frame(core::BytesView payload);
  void on_hello(core::BytesView payload);
  void on_time();
  void on_silence();
  void on_foreign_hello(const core::Error& error);
  void on_second_hello(core::BytesView payload);
  void on_late_hello(core::BytesView payload);
  void answer_hello();
  void on_refusal();
  // `may_be_asked`: the peer may still be asked for vouchers.
  node::Verdict judge(bool may_be_asked);
  // Carries out the verdict. If false, the link ends, and both nodes report the reason.
  bool is_welcome(bool may_be_asked);
  // Sets keys_ if the peer is a member, or if its vouchers say so.
  bool is_vouched_for(node::PeerTrust trust);
  bool has_missed_keys() const;
  bool has_lost_trust();
  // Whether the peer's key is that of the member that its hello names.
  bool is_member() const;
  void refuse(node::LinkRefusal reason);
  // The accepting end: continues the link that the peer has named, or begins a new one.
  void confirm();
  void become_up();
  // Writes what is waiting, as long as the connection takes it immediately.
  void pump();
  void confirm_frames();
  void follow_up_soon();
  void look_at_network();
  void note_moved();
  std::size_t part_bytes();
  void write(core::BytesView payload);
  void fail(const std::string& reason);
  void fail_by_peer(const core::Error& error);
  void measure_path();
  bool stays_unacknowledged();
  core::Duration extra_silence() const;
  core::Instant ping_at() const;
  core::Instant silent_at() const;
  void arm();

  net::EventLoop& loop_;
  const std::uint64_t number_;
  const Side side_;
  LinkTerms& terms_;
  LinkOwner& owner_;
  LinkCounters& counters_;
  State state_ = State::greeting;
  wire::Hello peer_;
  std::vector<core::Bytes> keys_;
  core::NodeId inviter_;
  FrameReader reader_{core::limits::hello_bytes_max};
  bool is_former_id_removed_ = false;  // According to the peer's vouchers.
  bool awaits_voucher_ = false;        // While confirming: the peer's key is not accepted yet.
  bool awaits_hello_ = false;          // While confirming: `peer_` is from the last connection.
  std::unique_ptr<LinkBuffer> buffer_;
  std::uint64_t link_number_ = 0;  // The link that this connection begins.
  std::uint64_t continues_ = 0;    // The link that our hello has named; zero: none.
  bool has_continued_ = false;
  bool was_full_ = false;  // on_drained is due.
  Silence silence_ = Silence::none;
  std::size_t unsent_max_ = 0;  // The last value passed to limit_unsent().
  // Since the connection is stuck: the last sign of a network that works, and how long there have
  // been such signs.
  core::Instant sign_at_{};
  core::Duration signs_lasted_{};
  std::uint32_t packets_received_ = 0;  // At the last sign.
  bool is_metered_ = false;
  std::optional<core::Instant> stuck_since_;  // Of a metered link; see stays_unacknowledged().
  node::LinkPath path_;
  core::Instant measured_at_{};
  core::Instant confirmed_at_{};
  core::Instant moved_at_{};
  core::Instant looked_at_{};  // When `is_network_lossy_` was last updated.
  bool is_network_lossy_ = false;
  core::Instant follows_up_until_{};
  net::Timer follow_up_;
  core::Instant began_at_{};
  core::Instant heard_at_{};
  core::Instant contact_began_at_{};  // When the link came up, or its last silence ended.
  core::Instant silent_since_{};      // When the silence was noticed.
  std::uint32_t packets_before_silence_ = 0;
  core::Instant sent_at_{};
  net::Timer timer_;
  identity::SecureStream stream_;
};

}
