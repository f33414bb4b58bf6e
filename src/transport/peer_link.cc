#include "transport/peer_link.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "core/assert.h"
#include "core/little_endian.h"
#include "identity/dial_token.h"
#include "identity/voucher.h"
#include "transport/limits.h"

namespace starling::transport {
namespace {

using node::LinkRefusal;
using node::PeerTrust;
using node::Verdict;
using Side = PeerLink::Side;

constexpr std::size_t count_bytes = 8;
constexpr core::Duration confirm_interval = std::chrono::seconds{1};
constexpr core::Duration moved_interval = std::chrono::seconds{1};
constexpr core::Duration look_interval = std::chrono::seconds{1};
constexpr core::Duration follow_up_after = std::chrono::milliseconds{10};
// Long enough for the receiver to sync an awaited write and acknowledge it.
constexpr core::Duration follow_up_period = std::chrono::milliseconds{500};
constexpr core::Duration repetition_pause = std::chrono::seconds{1};
// After an outage the kernel may measure more, because it counts the outage.
constexpr core::Duration round_trip_most = std::chrono::milliseconds{1500};
constexpr core::Duration sign_pause_max = std::chrono::seconds{5};

core::Result<wire::Hello> decode_first_hello(core::BytesView payload, const LinkTerms& terms,
                                             Side side) {
  auto hello = wire::decode_hello(payload, terms.cluster, terms.self.versions);
  if (hello || side == Side::accepted) return hello;
  auto of_empty_host = wire::decode_hello(payload, unknown_cluster, terms.self.versions);
  return of_empty_host && !of_empty_host->token_proof.empty() ? of_empty_host : hello;
}

std::shared_ptr<identity::TlsSession> session_for(const LinkTerms& terms, Side side,
                                                  const net::ByteStream& stream) {
  const auto& security = terms.security;
  if (side == Side::accepted) return security.tls->accept();
  const auto token =
      security.secret.empty() ? "" : identity::DialToken::make(security.secret, security.key);
  return security.tls->connect(stream.peer(), token);
}

}

PeerLink::PeerLink(net::EventLoop& loop, std::uint64_t number, Side side,
                   std::unique_ptr<net::ByteStream> stream, LinkTerms& terms, LinkOwner& owner,
                   LinkCounters& counters)
    : loop_{loop},
      number_{number},
      side_{side},
      terms_{terms},
      owner_{owner},
      counters_{counters},
      follow_up_{loop, [this] { confirm_frames(); }},
      timer_{loop, [this] { on_time(); }},
      // The session is made first: it needs the stream's address.
      stream_{session_for(terms, side, *stream), std::move(stream), &terms.security.workers,
              counters} {}

void PeerLink::start() {
  STARLING_ASSERT(began_at_ == core::Instant{});
  began_at_ = heard_at_ = sent_at_ = loop_.now().instant;
  stream_.start({.on_ready = [this] { greet(); },
                 .on_bytes = [this](core::BytesView bytes) { on_bytes(bytes); },
                 .on_drained = [this] { pump(); },
                 .on_closed = [this](const std::string& reason) { on_stream_closed(reason); }});
  arm();
}

void PeerLink::greet() {
  if (side_ == Side::dialled) {
    const auto* const known = owner_.last_hello_of(*this);
    if (known == nullptr) return;
    peer_ = *known;
    peer_.wants_voucher = false;
    awaits_hello_ = true;
    return answer_hello();
  }
  auto ours = terms_.self;
  ours.wants_voucher = terms_.security.trust_of({}, tls().peer_key()) == PeerTrust::stranger;
  write(wire::encode_hello(ours, terms_.cluster));
}

void PeerLink::on_stream_closed(const std::string& reason) {
  if (stream_.has_tls_failed()) {
    ++counters_.tls_failed;
    if (side_ == Side::dialled) {
      owner_.on_refused(*this, LinkRefusal::not_encrypted, false);
    }
  }
  fail(reason);
}

bool PeerLink::send(LinkBuffer::Message message, LinkBuffer::Priority priority) {
  if (!buffer_) return false;
  if (!buffer_->push(std::move(message), priority)) {
    was_full_ = true;
    return false;
  }
  was_full_ = was_full_ || buffer_->is_full();
  pump();
  return true;
}

// Little is given to the connection at a time, because nothing can pass what is in there.
void PeerLink::pump() {
  if (state_ != State::up || buffer_->unsent_bytes() == 0) return;
  const auto part = part_bytes();
  while (stream().queued_bytes() < part) {
    auto frame = buffer_->take_frame(part);
    if (!frame) return follow_up_soon();
    if (buffer_->unconfirmed_bytes() > 0) frame->insert(0, buffer_->confirm());
    sent_at_ = loop_.now().instant;
    if (!stream_.write(std::move(*frame))) return;  // The stream has ended: on_closed follows.
  }
  stream_.call_when_below(part);
}

// If the network loses the last packet, the kernel notices it only when a timer ends, after several
// round trips. A small packet behind it tells after one. A metered link pays for that only while a
// client waits.
void PeerLink::follow_up_soon() {
  const auto now = loop_.now().instant;
  if (is_metered_ && now >= follows_up_until_) return;
  look_at_network();
  if (is_network_lossy_) follow_up_.arm(now + follow_up_after);
}

void PeerLink::note_waiting_client() { follows_up_until_ = loop_.now().instant + follow_up_period; }

void PeerLink::look_at_network() {
  const auto now = loop_.now().instant;
  if (now < looked_at_ + look_interval) return;
  looked_at_ = now;
  is_network_lossy_ =
      stream().has_lost_packets() &&
      stream().round_trip().value_or(core::Duration{}) >= terms_.times.long_round_trip;
}

// An eighth of a second of what the network carries.
std::size_t PeerLink::part_bytes() {
  constexpr auto least = limits::link_part_bytes_least;
  constexpr auto most = limits::link_part_bytes_max - 64;  // One TLS record, with headers.
  if (buffer_->unsent_bytes() <= least) return least;
  const auto rate = stream().bytes_per_second();
  // The kernel needs a reserve: this process may be busy for some milliseconds.
  const auto unsent = std::clamp<std::size_t>(rate / 8, 2 * least, 32 * most);
  if (unsent > 2 * unsent_max_ || unsent < unsent_max_ / 2) {
    unsent_max_ = unsent;
    stream_.limit_unsent(unsent);
  }
  return std::clamp<std::size_t>(rate / 8, least, most);
}

std::size_t PeerLink::queued_bytes() const {
  const auto in_stream = state_ == State::closed ? 0 : stream().queued_bytes();
  return in_stream + (buffer_ ? buffer_->unsent_bytes() : 0);
}

void PeerLink::report_traffic() {
  if (state_ == State::closed || keys_.empty() || peer_.node == terms_.self.node) return;
  owner_.on_traffic(peer_.node, stream_.take_traffic());
}

void PeerLink::close() {
  const bool is_refused = state_ == State::refusing || peer_.refusal != LinkRefusal::none;
  if (state_ != State::closed && (is_refused || keys_.empty())) {
    counters_.attempts.add(stream_);
  } else {
    report_traffic();
  }
  state_ = State::closed;
  timer_.disarm();
  follow_up_.disarm();
  stream_.close();
}

bool PeerLink::is_stuck() const {
  const auto sign_due_at = heard_at_ + terms_.times.ping_interval * 3 / 2 + extra_silence();
  return stream().is_stuck() || loop_.now().instant >= sign_due_at;
}

bool PeerLink::is_stuck_on_sign() {
  if (state_ == State::closed) return false;
  const auto pause = loop_.now().instant - std::exchange(sign_at_, loop_.now().instant);
  const auto before = std::exchange(packets_received_, stream().packets_received());
  if (!is_stuck() || packets_received_ != before) {
    signs_lasted_ = {};
    return false;
  }
  // After a pause the network was away meanwhile.
  if (pause < sign_pause_max) signs_lasted_ += pause;
  // Two repetitions, each with an answer.
  const auto round_trip = stream().round_trip().value_or(core::Duration{});
  const auto timeout = 2 * (repetition_pause + 2 * std::min(round_trip, round_trip_most));
  return !net::is_repetition_prompt() || signs_lasted_ >= timeout;
}

void PeerLink::on_bytes(core::BytesView bytes) {
  if (state_ == State::closed) return;
  if (has_lost_trust()) {
    ++counters_.strangers;
    buffer_.reset();
    return fail("its key or voucher is no longer valid");
  }
  heard_at_ = loop_.now().instant;
  signs_lasted_ = {};
  stuck_since_.reset();
  if (std::exchange(silence_, Silence::none) != Silence::none) {
    contact_began_at_ = heard_at_;
    owner_.on_heard_again(*this);
    confirm_frames();  // The peer has heard nothing either.
    arm();
  }
  if (state_ == State::up) measure_path();
  const auto taken =
      reader_.read(bytes, [this](core::BytesView payload) { return on_payload(payload); });
  if (taken) return;
  fail_by_peer(taken.error());
}

// Only the minimum counts: a queue, or a radio that sleeps, makes single round trips long.
void PeerLink::measure_path() {
  if (!is_metered_ || heard_at_ < measured_at_ + look_interval) return;
  measured_at_ = heard_at_;
  const auto least = stream().least_round_trip();
  if (!least || *least >= path_.least_round_trip) return;
  path_.least_round_trip = *least;
  owner_.on_measured(*this);
}

void PeerLink::set_metered(bool is_metered) {
  if (std::exchange(is_metered_, is_metered) == is_metered || state_ != State::up) return;
  // The silence so far was allowed.
  if (!is_metered && silence_ == Silence::none) heard_at_ = loop_.now().instant;
  arm();
}

// The link is not continued.
void PeerLink::fail_by_peer(const core::Error& error) {
  ++(state_ == State::up ? counters_.hostile_frames : counters_.foreign_malformed);
  buffer_.reset();
  fail(error.detail);
}

bool PeerLink::on_payload(core::BytesView payload) {
  const bool is_whole = reader_.kind() == FrameKind::whole;
  switch (state_) {
    case State::greeting:
      if (is_whole) {
        on_hello(payload);
      } else {
        fail_by_peer({core::Errc::unexpected, "expected a hello message"});
      }
      break;
    case State::confirming:
      if (is_whole && !payload.empty()) {
        awaits_hello_ ? on_late_hello(payload) : on_second_hello(payload);
      } else {
        on_confirmation(payload);
      }
      break;
    case State::up:
      if (auto good = on_frame(payload); !good) fail_by_peer(good.error());
      break;
    case State::refusing:
    case State::closed:
      break;
  }
  return state_ != State::closed;
}

void PeerLink::on_confirmation(core::BytesView payload) {
  if (awaits_hello_) return fail_by_peer({core::Errc::unexpected, "expected a hello message"});
  if (awaits_voucher_) return fail("the peer did not present a voucher");
  if (reader_.kind() == FrameKind::received) {
    buffer_ = continues_ == 0 ? nullptr : owner_.take_buffer_for(*this, continues_);
    if (!buffer_ || payload.size() != 2 * count_bytes) {
      return fail_by_peer({core::Errc::unexpected, "the peer tried to resume a different link"});
    }
    const auto begin = buffer_->send_again_from(core::from_little_endian(payload));
    if (!begin) return fail_by_peer(begin.error());
    const auto theirs = core::from_little_endian(payload.substr(count_bytes));
    if (auto good = buffer_->receive_from(theirs); !good) return fail_by_peer(good.error());
    has_continued_ = true;
  } else if (reader_.kind() != FrameKind::whole) {
    return fail_by_peer({core::Errc::unexpected, "expected a handshake confirmation"});
  }
  become_up();
}

core::Result<void> PeerLink::on_frame(core::BytesView payload) {
  const auto now = loop_.now().instant;
  switch (reader_.kind()) {
    case FrameKind::whole:
      if (!payload.empty())
        return core::fail(core::Errc::unexpected, "unexpected second hello message");
      // Our own keepalive, a little early: the same packet acknowledges theirs.
      if (now >= sent_at_ + terms_.times.ping_interval / 2) confirm_frames();
      return {};
    case FrameKind::received: {
      STARLING_TRY(buffer_->on_confirmed(core::from_little_endian(payload)));
      note_moved();
      if (was_full_ && buffer_->is_below_half()) {
        was_full_ = false;
        owner_.on_drained(*this);
      }
      return {};
    }
    default:
      break;
  }
  const bool is_part =
      reader_.kind() == FrameKind::part || reader_.kind() == FrameKind::repair_part;
  if (is_part) note_moved();
  auto good = buffer_->on_frame(reader_.kind(), payload, [this](core::BytesView message) {
    owner_.on_message(*this, message);
  });
  if (!good || !buffer_ || state_ != State::up) return good;
  const auto unconfirmed = buffer_->unconfirmed_bytes();
  // Within a large message, confirmations are the sender's only sign of progress.
  const bool may_wait = is_metered_ && !is_part;
  const auto least = may_wait ? limits::link_metered_confirm_bytes : limits::link_part_bytes_least;
  const bool is_due = unconfirmed >= least && now >= confirmed_at_ + confirm_interval;
  if (is_due || unconfirmed >= limits::link_confirm_bytes) confirm_frames();
  return {};
}

void PeerLink::note_moved() {
  const auto now = loop_.now().instant;
  if (now < moved_at_ + moved_interval) return;
  moved_at_ = now;
  owner_.on_moved(*this, buffer_->take_has_repair_moved());
}

// Also a keepalive.
void PeerLink::confirm_frames() {
  if (state_ != State::up) return;
  confirmed_at_ = sent_at_ = loop_.now().instant;
  static_cast<void>(
      stream_.write(buffer_->unconfirmed_bytes() > 0 ? buffer_->confirm() : make_frame({})));
}

void PeerLink::on_hello(core::BytesView payload) {
  auto hello = decode_first_hello(payload, terms_, side_);
  if (!hello) return on_foreign_hello(hello.error());
  peer_ = std::move(*hello);
  if (peer_.refusal != LinkRefusal::none) return on_refusal();
  const bool has_dialled = side_ == Side::dialled;
  if (!peer_.pass.empty() || !peer_.token_proof.empty()) {
    if (has_dialled) write(wire::encode_hello(terms_.self, terms_.cluster));
    state_ = State::refusing;  // One pass or proof for each connection.
    return owner_.on_pass(*this);
  }
  // The node that accepted has not been asked for its vouchers yet.
  if (is_welcome(has_dialled)) answer_hello();
}

void PeerLink::answer_hello() {
  const bool has_dialled = side_ == Side::dialled;
  auto ours = terms_.self;
  ours.is_tunnelled = stream().is_tunnel();
  if (peer_.wants_voucher) {
    ours.voucher = terms_.security.voucher;
    if (!has_dialled && ours.voucher.empty()) {
      owner_.on_refused(*this, LinkRefusal::stranger, true);
      return refuse(LinkRefusal::stranger);
    }
  }
  if (!owner_.admits(*this)) return fail("there is already a link to this peer");
  if (has_dialled) {
    ours.wants_voucher = awaits_voucher_;
    ours.link = link_number_ = owner_.draw_number();
    if (const auto* const buffer = owner_.buffer_for(*this)) {
      ours.continues = continues_ = buffer->number();
      ours.received = buffer->received();
    }
    write(wire::encode_hello(ours, terms_.cluster));
    state_ = State::confirming;
  } else if (peer_.wants_voucher) {
    write(wire::encode_hello(ours, terms_.cluster));
    write({});
    state_ = State::confirming;  // The vouchers may not convince the peer.
  } else {
    confirm();
  }
}

void PeerLink::confirm() {
  if (peer_.continues != 0) buffer_ = owner_.take_buffer_for(*this, peer_.continues);
  if (buffer_) {
    const auto begin = buffer_->send_again_from(peer_.received);
    if (!begin) return fail_by_peer(begin.error());
    const auto counts = core::little_endian(buffer_->received()) + core::little_endian(*begin);
    static_cast<void>(stream_.write(make_frame(counts, FrameKind::received)));
    has_continued_ = true;
  } else {
    write({});
  }
  become_up();
}

// The peer may be another process by now. Then it does not know the link that we have named, and
// begins a new one.
void PeerLink::on_late_hello(core::BytesView payload) {
  awaits_hello_ = false;
  auto hello = wire::decode_hello(payload, terms_.cluster, terms_.self.versions);
  if (!hello) return on_foreign_hello(hello.error());
  peer_ = std::move(*hello);
  if (peer_.refusal != LinkRefusal::none) return on_refusal();
  static_cast<void>(is_welcome(false));
}

void PeerLink::on_foreign_hello(const core::Error& error) {
  const bool is_other_cluster = error.code == core::Errc::foreign;
  if (!is_other_cluster && error.code != core::Errc::format_unknown) {
    ++counters_.foreign_malformed;
    return fail(error.detail);
  }
  ++counters_.foreign_cluster;
  const auto reason = is_other_cluster ? LinkRefusal::other_cluster : LinkRefusal::other_version;
  owner_.on_refused(*this, reason, false);
  // The peer has our hello already if it dialled.
  side_ == Side::dialled ? refuse(reason) : fail(error.detail);
}

// After the peer's first hello: its vouchers, or a refusal. The side that accepted the connection
// can only be refused.
void PeerLink::on_second_hello(core::BytesView payload) {
  auto hello = wire::decode_hello(payload, terms_.cluster, terms_.self.versions);
  if (hello && hello->refusal != LinkRefusal::none) {
    if (awaits_voucher_) peer_.voucher = std::move(hello->voucher);
    peer_.refusal = hello->refusal;
    return on_refusal();
  }
  if (!hello || !awaits_voucher_) {
    ++counters_.foreign_malformed;
    return fail("the peer's confirmation is malformed");
  }
  peer_.voucher = std::move(hello->voucher);
  if (is_welcome(false)) write({});  // The peer waits for it.
}

Verdict PeerLink::judge(bool may_be_asked) {
  node::Greeting greeting{.id = peer_.node, .run = peer_.run, .alive_after = began_at_};
  const auto& key = tls().peer_key();
  greeting.trust = terms_.security.trust_of(peer_.node, key);
  greeting.is_vouched_for = is_vouched_for(greeting.trust);
  // On the refusal `other_key`, the peer would give up its id.
  if (greeting.trust == PeerTrust::unknown_key && !greeting.is_vouched_for && has_missed_keys())
    greeting.trust = PeerTrust::stranger;
  if (greeting.trust == PeerTrust::forgotten)
    greeting.readmission = terms_.security.readmission_of(peer_.node);
  if (greeting.trust == PeerTrust::stranger && is_former_id_removed_)
    greeting.trust = PeerTrust::forgotten;
  greeting.is_outdated = terms_.security.is_outdated(peer_.release);
  greeting.may_be_asked = may_be_asked;
  return terms_.greetings.judge(greeting, loop_.now().instant);
}

bool PeerLink::is_welcome(bool may_be_asked) {
  const auto [act, reason] = judge(may_be_asked);
  awaits_voucher_ = act == Verdict::Reaction::ask_for_voucher;
  switch (act) {
    case Verdict::Reaction::link:
      owner_.on_member(*this);
      return true;
    case Verdict::Reaction::ask_for_voucher:
      return true;
    case Verdict::Reaction::hang_up:
      ++counters_.foreign_own_id;
      owner_.on_member(*this);
      fail("this node connected to itself");
      return false;
    case Verdict::Reaction::refuse:
      break;
  }
  ++(reason == LinkRefusal::copied                              ? counters_.foreign_own_id
     : reason == LinkRefusal::forgotten || is_temporary(reason) ? counters_.forgotten
                                                                : counters_.strangers);
  owner_.on_refused(*this, reason, false);
  refuse(reason);
  return false;
}

// A host could delay its confirmation or its introduction, unseen by operators, until it has been
// expelled or its token has been revoked. The node itself ends the links of members.
bool PeerLink::has_lost_trust() {
  const bool is_confirming = state_ == State::confirming && !keys_.empty();
  if (!is_confirming && state_ != State::up) return false;
  const auto trust = terms_.security.trust_of(peer_.node, tls().peer_key());
  // The node does not end the silent link of an id that was never in its roster.
  if (trust == PeerTrust::forgotten && silence_ != Silence::none) return true;
  const bool needs_voucher =
      is_confirming ? trust != PeerTrust::member : trust == PeerTrust::stranger;
  return needs_voucher && !is_vouched_for(trust);
}

bool PeerLink::is_vouched_for(PeerTrust trust) {
  const auto& key = tls().peer_key();
  if (trust == PeerTrust::member) keys_ = {key};
  if (trust == PeerTrust::member || trust == PeerTrust::forgotten) return false;
  const auto facts_of = [&security = terms_.security](const identity::Voucher& voucher) {
    const auto signer = security.trust_of(voucher.signer, voucher.signer_key);
    const auto readmission = security.readmission_of(voucher.signer);
    return identity::VoucherFacts{.is_signer_member = signer == PeerTrust::member,
                                  .expulsions = security.expulsions(),
                                  .is_token_revoked = security.is_revoked(voucher.token),
                                  .is_signer_listed = signer != PeerTrust::stranger,
                                  .is_signer_removed = signer == PeerTrust::forgotten,
                                  .has_return_key = readmission.has_key(),
                                  .is_return_key = readmission.accepts(voucher.signer_key)};
  };
  const identity::Bearer bearer{.id = peer_.node, .is_listed = trust != PeerTrust::stranger};
  auto proved = identity::follow_vouchers(peer_.voucher, key, bearer, facts_of);
  keys_ = std::move(proved.keys);
  is_former_id_removed_ = proved.is_removed;
  if (proved.inviter) inviter_ = proved.inviter;
  return !keys_.empty();
}

// Whether the peer shows changes of its key, and none begins with a key that this node knows.
bool PeerLink::has_missed_keys() const {
  bool has_changes = false;
  const auto by_replaced_keys = [&](const identity::Voucher& voucher) {
    has_changes |=
        voucher.kind == identity::VoucherKind::key_change && voucher.signer == peer_.node;
    const auto trust = terms_.security.trust_of(peer_.node, voucher.signer_key);
    return identity::VoucherFacts{.is_signer_member = trust == PeerTrust::other_key};
  };
  const auto branch = identity::follow_vouchers(
      peer_.voucher, tls().peer_key(), {.id = peer_.node, .is_listed = true}, by_replaced_keys);
  return has_changes && branch.keys.empty();
}

bool PeerLink::is_member() const {
  return terms_.security.trust_of(peer_.node, tls().peer_key()) == PeerTrust::member;
}

bool PeerLink::has_key_of(const PeerLink& other) const {
  return tls().peer_key() == other.tls().peer_key();
}

// Only a member is believed. Of any other peer this node says what it knows itself.
void PeerLink::on_refusal() {
  const bool is_by_member =
      is_member() || is_vouched_for(terms_.security.trust_of(peer_.node, tls().peer_key()));
  owner_.on_refused(*this, is_by_member ? peer_.refusal : judge(false).reason, is_by_member);
  fail("the peer refused the link");
}

// Sends a last hello, so that the peer's operator learns the reason, too.
void PeerLink::refuse(LinkRefusal reason) {
  auto last = terms_.self;
  last.refusal = reason;
  // A host that was away may not know this node's key, and believes only a member.
  if (is_temporary(reason) && peer_.wants_voucher) last.voucher = terms_.security.voucher;
  write(wire::encode_hello(last, terms_.cluster));
  state_ = State::refusing;
  stream_.finish(terms_.times.handshake_timeout);
}

void PeerLink::answer(const wire::Welcome& welcome) {
  if (state_ != State::refusing) return;
  write(wire::encode_welcome(welcome));
  if (welcome.voucher.empty()) return stream_.finish(terms_.times.handshake_timeout);
  // A large roster needs time on a slow link.
  timer_.disarm();
  stream_.finish(terms_.times.handshake_longest);
}

void PeerLink::become_up() {
  if (!buffer_) {
    const auto number = side_ == Side::dialled ? link_number_ : peer_.link;
    buffer_ = std::make_unique<LinkBuffer>(number, terms_.queue);
  }
  reader_.limit_payload(limits::link_part_bytes_max);
  was_full_ = buffer_->is_full();
  path_ = {stream().least_round_trip().value_or(core::Duration{}),
           stream().is_tunnel() || peer_.is_tunnelled};
  state_ = State::up;
  began_at_ = contact_began_at_ = loop_.now().instant;
  arm();
  owner_.on_up(*this);
  pump();
}

void PeerLink::on_time() {
  const auto now = loop_.now().instant;
  if (state_ != State::up) {
    const auto end = began_at_ + terms_.times.handshake_longest;
    if (now < end && state_ != State::refusing && owner_.may_take_longer(*this)) {
      return timer_.arm(end);
    }
    ++counters_.handshakes_timed_out;
    return fail("handshake timed out");
  }
  if (stays_unacknowledged() || now >= silent_at()) {
    on_silence();
    if (state_ != State::up) return;
  } else if (silence_ == Silence::none && now >= ping_at()) {
    // Queued data will show the peer that we are alive, once it gets through.
    if (stream().queued_bytes() == 0) confirm_frames();
    sent_at_ = now;
  }
  arm();
}

void PeerLink::on_silence() {
  if (silence_ == Silence::none) {
    // The peer may not notice the outage, but it answers a keepalive when the network is back.
    if (is_metered_) write({});
    silence_ = Silence::noticed;
    silent_since_ = loop_.now().instant;
    packets_before_silence_ = stream().packets_received();
  } else if (uses_metered_retries() && stream().packets_received() == packets_before_silence_) {
    // The kernel retransmits a whole packet every second. A new handshake soon costs less.
    return fail("timed out waiting for data");
  } else {
    silence_ = Silence::lasting;
  }
  owner_.on_silent(*this);
}

bool PeerLink::uses_metered_retries() const {
  return is_metered_ && heard_at_ >= contact_began_at_ + terms_.times.short_contact;
}

// When the owner must learn of the silence, for the first or the second time.
core::Instant PeerLink::silent_at() const {
  const auto& times = terms_.times;
  if (silence_ != Silence::none) return silent_since_ + (times.dial_silence - times.silence_max);
  return heard_at_ + times.silence_max + extra_silence();
}

core::Instant PeerLink::ping_at() const {
  return sent_at_ + terms_.times.ping_interval + extra_silence();
}

core::Duration PeerLink::extra_silence() const {
  return is_metered_ ? terms_.times.metered_extra : core::Duration{};
}

// Whether the kernel has retransmitted in vain for a whole ping interval. Asking it costs no
// traffic.
bool PeerLink::stays_unacknowledged() {
  if (!is_metered_ || silence_ != Silence::none || !stream().is_stuck()) {
    stuck_since_.reset();
    return false;
  }
  const auto now = loop_.now().instant;
  if (!stuck_since_) stuck_since_ = now;
  return now >=
         std::max(*stuck_since_ + terms_.times.ping_interval, heard_at_ + terms_.times.silence_max);
}

void PeerLink::arm() {
  const auto& times = terms_.times;
  if (state_ != State::up) return timer_.arm(began_at_ + times.handshake_timeout);
  const auto look_at = loop_.now().instant + times.ping_interval;
  if (silence_ == Silence::none) return timer_.arm(std::min({silent_at(), ping_at(), look_at}));
  silence_ == Silence::lasting ? timer_.disarm() : timer_.arm(silent_at());
}

// Messages of the handshake. They are small, and an empty queue always accepts them.
void PeerLink::write(core::BytesView payload) {
  sent_at_ = loop_.now().instant;
  // A closed stream is reported by on_closed.
  static_cast<void>(stream_.write(make_frame(payload)));
}

void PeerLink::fail(const std::string& reason) {
  if (state_ == State::closed) return;
  close();
  owner_.on_closed(*this, reason);
}

}
