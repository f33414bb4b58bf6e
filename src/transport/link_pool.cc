#include "transport/link_pool.h"

#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <map>
#include <set>
#include <utility>

#include "core/assert.h"
#include "core/limits.h"
#include "identity/invitation.h"
#include "net/listener.h"
#include "pacing/refusal_backoff.h"
#include "transport/admission.h"
#include "transport/limits.h"
#include "transport/message_codec.h"
#include "transport/path_switch.h"

namespace starling::transport {
namespace {

// What all links that are asleep may hold, a sixth of the usual memory. The newest one may hold
// more. Checked once a second.
constexpr std::size_t asleep_bytes_max = 16 * 1024 * 1024;
constexpr core::Duration asleep_looked_at = std::chrono::seconds{1};

bool is_repair_batch(const node::StreamBody& body) {
  const auto* const message = std::get_if<reconcile::Message>(&body);
  return message != nullptr && reconcile::records_in(*message) != nullptr;
}

bool is_awaited_by_client(const node::StreamBody& body) {
  const auto* const rumours = std::get_if<gossip::Rumours>(&body);
  return rumours != nullptr && rumours->is_awaited;
}

}

LinkBuffer::Priority priority_of(const node::StreamBody& body, std::size_t bytes) {
  bool may_overtake = !std::holds_alternative<gossip::Rumours>(body) &&
                      !std::holds_alternative<node::Publication>(body) &&
                      !std::holds_alternative<membership::Introduction>(body);
  if (const auto* const echo = std::get_if<gossip::RumourEcho>(&body))
    may_overtake = echo->is_answer;
  if (const auto* const message = std::get_if<reconcile::Message>(&body)) {
    may_overtake = !is_repair_batch(body) &&
                   // These continue earlier messages of their kind.
                   !std::holds_alternative<reconcile::Seek>(*message) &&
                   !std::holds_alternative<reconcile::CellsReply>(*message);
  }
  if (may_overtake && bytes <= core::limits::link_urgent_bytes_max)
    return LinkBuffer::Priority::urgent;
  return std::holds_alternative<reconcile::Message>(body) ? LinkBuffer::Priority::repair
                                                          : LinkBuffer::Priority::normal;
}

struct LinkPool::Impl final : LinkOwner {
  using Links = std::vector<std::unique_ptr<PeerLink>>;

  struct Dialled {
    std::unique_ptr<Dialler> dialler;
    std::set<core::NodeId> wanted{};  // Who is looked for; zero: whichever node is there.
    PeerLink* link = nullptr;         // Made by this dialler; null once closed.
    core::NodeId peer{};              // Last seen at this address.
    bool has_called_back = false;     // See pace_after_token().
  };
  struct Switching {
    std::unique_ptr<PathSwitch> attempts;
    PeerLink* link = nullptr;  // On the preferred path, during its handshake.
  };
  struct Asleep {
    std::unique_ptr<PeerLink> link;
    core::Instant since;
  };

  net::EventLoop& loop;
  LinkOptions options;
  LinkTerms terms;
  core::Prng prng;
  std::move_only_function<void(node::Event)> sink;
  LinkCounters counters;
  pacing::TrafficByPeer traffic;

  std::map<membership::Address, Dialled> dialled;
  pacing::RefusalBackoff refusals{limits::refused_pause_most};
  std::map<core::NodeId, Switching> switching;
  Links greeting;  // Connections in their handshake.
  std::uint64_t connections = 0;
  SilentConnections silent;
  HandshakeLimiter handshakes;
  std::set<std::string> hosts_of_members;
  std::map<std::string, core::Instant> proxy_errors;  // When each was logged.
  std::map<membership::Address, ProxyFailure> proxy_failures;
  std::map<core::NodeId, std::unique_ptr<PeerLink>> up;
  std::map<core::NodeId, Asleep> asleep;
  Links closed;                   // May still be running a callback: freed at the end of the turn.
  std::vector<node::Event> owed;  // Of calls from outside: reported from the loop.
  net::AtTurnEnd free_closed;
  net::Timer report_owed_soon;
  net::Timer end_asleep;
  MessageCodec codec{
      {.compresses = options.compresses, .uncompressed_databases = options.uncompressed_databases},
      loop.now().instant};
  std::unique_ptr<net::Listener> listener;

  Impl(net::EventLoop& on, LinkOptions chosen, const Security& security, const core::Prng& seeded,
       std::move_only_function<void(node::Event)> told)
      : loop{on},
        options{std::move(chosen)},
        terms{options.cluster,
              options.self,
              options.times,
              security,
              {options.self.node, options.self.run},
              options.queue},
        prng{seeded.fork("dial")},
        sink{std::move(told)},
        silent{on, options.silent_connections_max, options.times.handshake_timeout,
               std::bind_front(&Impl::on_incoming, this)},
        handshakes{on.now().instant},
        free_closed{on, [this] { closed.clear(); }},
        report_owed_soon{on, [this] { report_owed(); }},
        end_asleep{on, [this] { end_oldest(); }} {}

  // ---- incoming connections -------------------------------------------------------------------
  void on_incoming(std::unique_ptr<net::ByteStream> stream, SilentConnections::End how,
                   core::BytesView first) {
    using End = SilentConnections::End;
    const auto& security = terms.security;
    if (how == End::closed || !listener) return;
    if (options.accept_satellite && options.accept_satellite(stream, first)) return;
    if (security.accept_inviter && security.accept_inviter(stream, first)) return;
    const bool is_member = handshakes.accept_token(first, security.secret) ||
                           is_host_of_member(host_of(stream->peer()));
    // A member's first bytes may come in its next short contact.
    if (how != End::spoke && !is_member) {
      ++(how == End::timed_out ? counters.handshakes_timed_out : counters.half_open_refused);
    } else if (up.size() >= core::limits::links_max ||
               !handshakes.begin(connections + 1, stream->peer(), is_member, loop.now().instant)) {
      ++counters.half_open_refused;
    } else if (security.accept_caller && security.accept_caller(stream, first)) {
      handshakes.end(connections + 1);
    } else {
      if (const auto number = handshakes.displaced()) displace(*number);
      greet(PeerLink::Side::accepted, std::move(stream));
    }
  }

  void displace(std::uint64_t number) {
    const auto found = std::ranges::find(greeting, number, &PeerLink::number);
    STARLING_ASSERT(found != greeting.end());
    ++counters.half_open_refused;
    bury(take(**found));
  }

  // With the colon before the port.
  static std::string host_of(const std::string& peer) {
    return peer.substr(0, peer.rfind(':') + 1);
  }

  // Whether this node dials that host, or a member has come from there.
  bool is_host_of_member(const std::string& host) {
    if (hosts_of_members.contains(host)) return true;
    const bool is_dialled = std::ranges::any_of(
        dialled, [&](const auto& entry) { return entry.first.starts_with(host); });
    if (is_dialled) note_host_of_member(host);
    return is_dialled;
  }

  void note_host_of_member(const std::string& host) {
    if (hosts_of_members.size() >= 2 * core::limits::links_max) hosts_of_members.clear();
    hosts_of_members.insert(host);
  }

  PeerLink& greet(PeerLink::Side side, std::unique_ptr<net::ByteStream> stream) {
    stream->use_bbr();
    stream->outlive_outages();
    greeting.push_back(std::make_unique<PeerLink>(loop, ++connections, side, std::move(stream),
                                                  terms, *this, counters));
    auto& link = *greeting.back();
    link.start();
    return link;
  }

  // ---- LinkOwner -------------------------------------------------------------------------------
  bool admits(const PeerLink& link) override {
    const auto peer = link.peer().node;
    const bool was_dialled = link.side() == PeerLink::Side::dialled;
    if (const auto expected = switched_by(link)) {
      if (peer != expected) return false;
      if (up.contains(peer)) return true;
    }
    if (const auto found = up.find(peer); found != up.end()) {
      // The old link may be that of a copy with an old key: both keys cannot be the newest.
      if (!link.has_key_of(*found->second)) return true;
      return !was_dialled && !has_crossed(*found->second);
    }
    // Of two connections that the peer has dialled, the newer one counts.
    const bool being_confirmed = std::ranges::any_of(greeting, [&](const auto& other) {
      return other->state() == PeerLink::State::confirming && other->peer().node == peer &&
             (was_dialled || other->side() == PeerLink::Side::dialled) && link.has_key_of(*other);
    });
    // Both nodes have dialled each other and sent hellos: the connection dialled by the smaller id
    // stays.
    return !being_confirmed || (!was_dialled && peer < terms.self.node);
  }

  // The peer sent its hello on its own connection before it accepted ours, which is new. It will
  // close its own one.
  bool has_crossed(const PeerLink& link) const {
    return link.side() == PeerLink::Side::dialled && terms.self.node < link.peer().node &&
           loop.now().instant < link.began_at() + terms.times.handshake_timeout;
  }

  bool may_take_longer(const PeerLink& link) override {
    if (link.side() == PeerLink::Side::dialled) return !switched_by(link);
    const auto since = loop.now().instant - terms.times.handshake_timeout;
    const auto slow = std::ranges::count_if(greeting, [&](const auto& other) {
      return other->side() == PeerLink::Side::accepted && other->began_at() < since;
    });
    return handshakes.is_of_member(link.number()) &&
           static_cast<std::size_t>(slow) < limits::links_slow_greeting_max;
  }

  void on_member(const PeerLink& link) override {
    const auto peer = link.peer().node;
    if (auto* const entry = dialled_by(link)) entry->peer = peer;
    sink(node::DialAnswered{address_dialled(link), peer});
  }

  void on_refused(const PeerLink& link, node::LinkRefusal reason, bool is_by_peer) override {
    const auto peer = link.peer().node;
    const auto pause = back_off(link, reason);
    const bool is_copied = reason == node::LinkRefusal::copied;
    // The peer has a link. Its private address may belong to any host in this network.
    if (switched_by(link) && !is_copied) return;
    if (is_copied && (is_by_peer || peer == terms.self.node)) return sink(node::CopyFound{});
    if (is_copied) close_other_links(link);
    auto where = address_dialled(link);
    // The port of an incoming connection says nothing about the peer.
    if (where.empty()) {
      where = host_of(link.stream().peer());
      where.pop_back();
    }
    const bool is_member = is_copied || is_by_peer;
    sink(node::PeerRefused{std::move(where), is_member ? peer : core::NodeId{}, reason, is_by_peer,
                           is_copied ? link.keys() : std::vector<core::Bytes>{}, pause});
  }

  // Returns the pause before the link's address is dialled again; zero if the peer has dialled.
  core::Duration back_off(const PeerLink& link, node::LinkRefusal reason) {
    const auto* const entry = dialled_by(link);
    if (entry == nullptr) return {};
    const auto& address = entry->dialler->address();
    std::string cause{node::word_of(reason)};
    if (reason != node::LinkRefusal::not_encrypted) cause += link.tls().peer_key();
    const auto now = loop.now().instant;
    const bool is_foreign =
        reason == node::LinkRefusal::other_cluster || reason == node::LinkRefusal::not_encrypted;
    const auto shares = likely_callers() * (is_foreign ? 1 : limits::refused_voucher_factor);
    const auto pause = refusals.on_refused(
        address, {.cause = cause, .is_temporary = is_temporary(reason), .shares = shares}, now);
    entry->dialler->hold_until(now + pause);
    return pause;
  }

  // The nodes that this one has links to probably dial the same address, and the host there pays
  // for all of them. But a site that is cut off must find its way back soon.
  std::size_t likely_callers() const {
    const auto is_metered = [](const auto& one) { return one.second->is_metered(); };
    if (std::ranges::none_of(up, is_metered)) return 1;
    return std::min(up.size() + 1, limits::refused_callers_max);
  }

  // Call it when `refusals` may have ended the pause of this address.
  void update_hold(const membership::Address& address) {
    const auto found = dialled.find(address);
    if (found == dialled.end()) return;
    auto& entry = found->second;
    const bool was_held = entry.dialler->is_held();
    entry.dialler->hold_until(refusals.retry_at(address));
    if (was_held && entry.link == nullptr && misses_peer(entry)) entry.dialler->try_soon();
  }

  // The other process of a copied store must learn of it from its next hello. Its last one may have
  // been accepted on a connection that is not up yet.
  void close_other_links(const PeerLink& refused) {
    const auto peer = refused.peer().node;
    if (up.contains(peer)) lose(peer, "two processes are using copies of its data directory");
    end(peer);
    for (auto i = greeting.size(); i-- > 0;) {
      const auto& other = *greeting[i];
      const bool is_accepted = other.state() == PeerLink::State::confirming;
      if (&other != &refused && is_accepted && other.peer().node == peer) bury(take(other));
    }
  }

  void on_pass(PeerLink& link) override {
    const bool is_question = link.peer().pass == identity::membership_question;
    const auto answer = [this, is_question, number = link.number()](const wire::Welcome& welcome) {
      const bool is_admitted = !welcome.voucher.empty();
      if (!welcome.refusal.empty() && !is_question) ++counters.passes_refused;
      const auto found = std::ranges::find(greeting, number, &PeerLink::number);
      if (found == greeting.end()) return;
      auto& asker = **found;
      if (auto* const entry = dialled_by(asker)) {
        if (asker.peer().pass.empty()) {
          pace_after_token(*entry, asker, welcome);
        } else if (is_admitted) {
          // The host restarts as a member, and may have no way to this node.
          entry->dialler->on_good();
          forget_refusals_at(entry->dialler->address());
        }
      }
      asker.answer(welcome);
    };
    const auto& hello = link.peer();
    const auto& key = link.tls().peer_key();
    const bool is_outdated = terms.security.is_outdated(hello.release);
    // The invitation stays valid.
    if (is_outdated && !hello.pass.empty() && !is_question)
      return answer({.refusal = upgrade_first});
    if (!hello.pass.empty()) return terms.security.welcome(hello.pass, key, answer);
    terms.security.answer_token({hello.token_proof, link.tls().binding(), key, hello.node,
                                 hello.is_probe, hello.wants_signature, is_outdated},
                                answer);
  }

  void forget_refusals_at(const membership::Address& address) {
    refusals.on_accepted(address);
    update_hold(address);
  }

  // A host that this node has dialled needs three connections: to probe, to join, and to link. If
  // it probes again instead, or this node has not signed its report, it is not going to join.
  void pace_after_token(Dialled& entry, const PeerLink& link, const wire::Welcome& answer) {
    if (!answer.token_signature.empty()) {
      if (!link.peer().is_probe) return entry.dialler->on_good();
      if (!std::exchange(entry.has_called_back, true)) return entry.dialler->on_good();
    }
    entry.has_called_back = false;
    on_refused(link, node::LinkRefusal::other_cluster, false);
  }

  // Empty when the peer dialled.
  membership::Address address_dialled(const PeerLink& link) const {
    if (const auto peer = switched_by(link)) return switching.at(peer).attempts->address();
    for (const auto& [address, entry] : dialled) {
      if (entry.link == &link) return address;
    }
    return {};
  }

  // ---- links that continue ---------------------------------------------------------------------
  PeerLink* earlier_link_of(const PeerLink& link) {
    auto* const earlier = link_to(link.peer().node);
    // Another process of the peer, or one with another key, does not know the link.
    const bool is_same = earlier != nullptr && earlier->buffer() != nullptr &&
                         earlier->peer().run == link.peer().run && link.has_key_of(*earlier);
    return is_same ? earlier : nullptr;
  }

  const wire::Hello* last_hello_of(const PeerLink& link) override {
    const auto found = std::ranges::find_if(
        asleep, [&](const auto& one) { return link.has_key_of(*one.second.link); });
    return found == asleep.end() ? nullptr : &found->second.link->peer();
  }

  const LinkBuffer* buffer_for(const PeerLink& link) override {
    const auto* const earlier = earlier_link_of(link);
    return earlier == nullptr ? nullptr : earlier->buffer();
  }

  std::unique_ptr<LinkBuffer> take_buffer_for(const PeerLink& link, std::uint64_t number) override {
    auto* const earlier = earlier_link_of(link);
    if (earlier == nullptr || earlier->buffer()->number() != number) return nullptr;
    earlier->close();  // What it still received would not be counted.
    if (is_up(*earlier)) {
      sink(put_to_sleep(link.peer().node, "replaced by a newer connection"));
    }
    return earlier->release_buffer();
  }

  std::uint64_t draw_number() override { return std::max<std::uint64_t>(prng.next(), 1); }

  void on_up(PeerLink& link) override {
    report_owed();
    const auto peer = link.peer().node;
    if (up.contains(peer)) {
      lose(peer, "replaced by a newer connection");
    } else if (auto old = asleep.extract(peer); !old.empty()) {
      bury(std::move(old.mapped().link));
      if (!link.has_continued()) sink(node::LinkEnded{peer});
    }
    up[peer] = take(link);
    terms.security.channels.open(
        peer, link.tls().peer_key(),
        link.tls().shared_secret("datagrams", SealedChannels::secret_bytes),
        link.side() == PeerLink::Side::dialled, loop.now().instant);
    if (link.side() == PeerLink::Side::accepted && !link.peer().is_tunnelled)
      note_host_of_member(host_of(link.stream().peer()));
    if (auto* const entry = dialled_by(link)) {
      entry->has_called_back = false;
      entry->dialler->on_good();
      entry->dialler->set_hurried(false);
      entry->dialler->set_metered_retries({});
    }
    forget_refusals_at(link.peer().address);
    forget_refusals_at(met_at(link));
    report_up(link, link.has_continued());
    if (switched_by(link)) finish_switch(link);
    note_resumption(link);
  }

  // This node may be the one that dials the next time.
  void note_resumption(const PeerLink& link) {
    if (link.peer().is_tunnelled) return;
    const auto host = host_of(link.stream().peer());
    for (const auto& [address, entry] : dialled) {
      if (entry.peer == link.peer().node) {
        link.tls().resume_at(host + address.substr(address.rfind(':') + 1));
      }
    }
  }

  void report_up(PeerLink& link, bool continues) {
    const auto peer = link.peer().node;
    for (auto& [address, entry] : dialled) {
      // Skip addresses that lead to `link` or to another linked peer.
      if (entry.link != nullptr && entry.link->state() == PeerLink::State::up) continue;
      if (address == link.peer().address) entry.peer = peer;
      // Another linked peer may be waiting for a dial test.
      if (leads_to(entry, peer) && !misses_peer(entry)) stop_trying(entry);
    }
    sink(node::LinkUp{peer,
                      link.peer().address,
                      link.peer().name,
                      {link.tls().group(), link.tls().signature()},
                      link.keys(),
                      link.inviter(),
                      met_at(link),
                      continues,
                      {link.peer().release, link.version()},
                      link.path()});
  }

  // The source address is not the peer's if it has come through an HTTP proxy, or through a relay
  // on this host's loopback.
  membership::Address met_at(const PeerLink& link) const {
    const auto& told = link.peer().address;
    if (link.side() == PeerLink::Side::accepted && link.peer().is_tunnelled) return told;
    const auto port = told.substr(std::min(told.rfind(':') + 1, told.size()));
    const auto there = link.side() == PeerLink::Side::dialled
                           ? address_dialled(link)
                           : host_of(link.stream().peer()) + port;
    const auto is_loopback = [](const membership::Address& address) {
      const auto numeric = net::SocketAddress::parse(address);
      return numeric && numeric->is_loopback();
    };
    const bool is_elsewhere = membership::has_host(told) && !is_loopback(told);
    return is_loopback(there) && is_elsewhere ? told : there;
  }

  void on_message(PeerLink& link, core::BytesView message) override {
    const auto good = codec.decode(message, link.version(), [&](node::Frame& frame) {
      if (is_awaited_by_client(frame.body)) link.note_waiting_client();
      sink(node::FrameReceived{link.peer().node, std::move(frame)});
    });
    if (good) return;
    ++counters.hostile_frames;
    lose(link.peer().node, good.error().detail);
  }

  void on_moved(PeerLink& link, bool has_repair_moved) override {
    sink(node::LinkMoved{link.peer().node, has_repair_moved});
  }

  void on_traffic(core::NodeId member, pacing::Traffic bytes) override { traffic[member] += bytes; }

  void on_measured(PeerLink& link) override {
    sink(node::LinkMeasured{link.peer().node, link.path()});
  }

  void on_drained(PeerLink& link) override { sink(node::LinkDrained{link.peer().node}); }

  void on_silent(PeerLink& link) override {
    const auto peer = link.peer().node;
    if (is_up(link)) {
      sink(put_to_sleep(peer, "timed out waiting for data"));
    } else {
      dial_beside(peer);
    }
  }

  void on_heard_again(PeerLink& link) override {
    const auto found = asleep.find(link.peer().node);
    if (found == asleep.end() || found->second.link.get() != &link) return;
    report_owed();
    up[link.peer().node] = std::move(found->second.link);
    asleep.erase(found);
    report_up(link, true);
  }

  void on_closed(PeerLink& link, const std::string& reason) override {
    const auto peer = link.peer().node;
    if (is_up(link)) {
      if (link.buffer() == nullptr) return lose(peer, reason);
      return sink(put_to_sleep(peer, reason));
    }
    const auto found = asleep.find(peer);
    if (found != asleep.end() && found->second.link.get() == &link) {
      if (link.buffer() == nullptr) return end(peer);
      dial_beside(peer);
    } else {
      bury(take(link));
      // The link may have taken the messages of an earlier one with it.
      if (found != asleep.end() && found->second.link->buffer() == nullptr) end(peer);
    }
  }

  bool is_up(const PeerLink& link) const {
    const auto found = up.find(link.peer().node);
    return found != up.end() && found->second.get() == &link;
  }

  // The link to the peer, whether it is up or asleep, or null.
  PeerLink* link_to(core::NodeId peer) const {
    if (const auto old = asleep.find(peer); old != asleep.end()) return old->second.link.get();
    const auto found = up.find(peer);
    return found == up.end() ? nullptr : found->second.get();
  }

  // Returns the event that the caller must report.
  [[nodiscard]] node::LinkDown put_to_sleep(core::NodeId peer, const std::string& reason) {
    auto link = std::move(up.extract(peer).mapped());
    const bool is_open = link->state() == PeerLink::State::up;
    asleep[peer] = {std::move(link), loop.now().instant};
    if (asleep.size() == 1) {
      const auto pause = std::min(asleep_looked_at, terms.times.resume_timeout);
      end_asleep.arm(loop.now().instant + pause);
    }
    if (!is_open) dial_beside(peer);
    return {peer, reason, true};
  }

  // Dials again, whether the old connection is open or not. The first one that works is used.
  void dial_beside(core::NodeId peer) {
    const auto* const old = asleep.at(peer).link.get();
    for (auto& [address, entry] : dialled) {
      if (entry.link == old) entry.link = nullptr;
      if (!needs_redial(entry, peer)) continue;
      entry.dialler->set_hurried(true);
      entry.dialler->set_metered_retries(
          old->uses_metered_retries() ? std::optional{old->path().least_round_trip} : std::nullopt);
      entry.dialler->try_later();
    }
  }

  void end(core::NodeId peer) {
    if (remove_asleep(peer)) sink(node::LinkEnded{peer});
  }

  // The caller reports LinkEnded.
  bool remove_asleep(core::NodeId peer) {
    auto old = asleep.extract(peer);
    if (old.empty()) return false;
    for (auto& [address, entry] : dialled) {
      if (!leads_to(entry, peer)) continue;
      entry.dialler->set_hurried(false);
      if (needs_redial(entry, peer)) entry.dialler->try_later();
    }
    bury(std::move(old.mapped().link));
    return true;
  }

  // Also those that do not fit beside the newer ones.
  void end_oldest() {
    const auto now = loop.now().instant;
    std::vector<std::pair<core::Instant, core::NodeId>> newest_first;
    for (const auto& [peer, old] : asleep) newest_first.emplace_back(old.since, peer);
    std::ranges::sort(newest_first, std::greater{});
    std::vector<core::NodeId> late;
    std::set<const core::Bytes*> counted;
    std::size_t bytes = 0;
    std::size_t kept = 0;
    auto next = now + asleep_looked_at;
    for (const auto& [since, peer] : newest_first) {
      const auto* const buffer = asleep.at(peer).link->buffer();
      const auto more = buffer == nullptr ? 0 : buffer->memory(counted);
      const bool has_capacity = bytes + more <= asleep_bytes_max && kept < core::limits::links_max;
      const auto at = since + terms.times.resume_timeout;
      if (now >= at || (kept > 0 && !has_capacity)) {
        late.push_back(peer);
      } else {
        ++kept;
        bytes += more;
        next = std::min(next, at);
      }
    }
    if (kept > 0) end_asleep.arm(next);
    for (const auto peer : late) end(peer);
  }

  // ---- links that change their path ------------------------------------------------------------
  // The peer whose link this connection should take over; zero for any other connection.
  core::NodeId switched_by(const PeerLink& link) const {
    for (const auto& [peer, one] : switching) {
      if (one.link == &link) return peer;
    }
    return {};
  }

  void review_path(core::NodeId peer, const DialledPath& path) {
    const auto fallback = fallback_of(path, options.dial);
    if (!fallback) return;
    auto& [attempts, link] = switching[peer];
    if (!attempts) {
      attempts = std::make_unique<PathSwitch>(loop, options.dial, options.path_switch_pause,
                                              core::Prng{prng.next()},
                                              std::bind_front(&Impl::begin_switch, this, peer));
    }
    if (link == nullptr) attempts->on_fallback(*fallback, path);
  }

  void begin_switch(core::NodeId peer, std::unique_ptr<net::ByteStream> stream) {
    if (!up.contains(peer)) return;  // The usual dials have taken over.
    switching.at(peer).link = &greet(PeerLink::Side::dialled, std::move(stream));
  }

  // From now on, the connection counts as made by the dialler of its address.
  void finish_switch(PeerLink& link) {
    const auto found = dialled.find(address_dialled(link));
    switching.at(link.peer().node).link = nullptr;
    if (found == dialled.end() || found->second.link != nullptr) return;
    auto& entry = found->second;
    stop_trying(entry);
    entry.link = &link;
    entry.peer = link.peer().node;
  }

  // ---- closing links ---------------------------------------------------------------------------
  void lose(core::NodeId peer, const std::string& reason) {
    close_up(peer);
    sink(node::LinkDown{peer, reason});
  }

  void close_up(core::NodeId peer) {
    auto link = std::move(up.extract(peer).mapped());
    if (terms.security.trust_of(peer, link->tls().peer_key()) == node::PeerTrust::forgotten) {
      terms.security.channels.close(peer);
    }
    for (auto& [address, entry] : dialled) {
      if (needs_redial(entry, peer)) entry.dialler->try_later();
    }
    bury(std::move(link));
  }

  // Dials the address of a dialled link again, unless the peer has another link.
  void bury(std::unique_ptr<PeerLink> link) {
    link->close();
    if (const auto peer = switched_by(*link)) switching.at(peer).link = nullptr;
    if (auto* const entry = dialled_by(*link)) {
      entry->link = nullptr;
      misses_peer(*entry) ? entry->dialler->try_later() : entry->dialler->rest();
    }
    closed.push_back(std::move(link));
    free_closed.request();
  }

  // Another connection serves this address now.
  void stop_trying(Dialled& entry) {
    entry.dialler->set_hurried(false);
    entry.dialler->set_metered_retries({});
    entry.dialler->rest();
    if (entry.link != nullptr) bury(take(*entry.link));
  }

  std::unique_ptr<PeerLink> take(const PeerLink& link) {
    const auto found = std::ranges::find(greeting, &link, &std::unique_ptr<PeerLink>::get);
    STARLING_ASSERT(found != greeting.end());
    auto taken = std::move(*found);
    greeting.erase(found);
    handshakes.end(taken->number());
    return taken;
  }

  void report_owed() {
    for (auto& event : std::exchange(owed, {})) sink(std::move(event));
  }
  void report_soon(node::Event event) {
    owed.push_back(std::move(event));
    report_owed_soon.arm(loop.now().instant);
  }

  // ---- dialling --------------------------------------------------------------------------------
  // Whether a try at this address may bring a link that is wanted.
  bool misses_peer(const Dialled& entry) const {
    return std::ranges::any_of(entry.wanted, [&](core::NodeId wanted) {
      return !up.contains(wanted ? wanted : entry.peer);
    });
  }
  // A connection to this address is in its handshake.
  static bool is_greeting(const Dialled& entry) {
    return entry.link != nullptr && entry.link->state() != PeerLink::State::up;
  }
  static bool leads_to(const Dialled& entry, core::NodeId peer) {
    return entry.peer == peer || entry.wanted.contains(peer);
  }
  // Hosts behind different routers often announce the same private address. So the address of a
  // lost peer may be kept only for other peers, which still have their links.
  bool needs_redial(const Dialled& entry, core::NodeId lost) const {
    return entry.link == nullptr && leads_to(entry, lost) && misses_peer(entry);
  }

  Dialled* dialled_by(const PeerLink& link) {
    if (link.side() == PeerLink::Side::accepted) return nullptr;
    for (auto& [address, entry] : dialled) {
      if (entry.link == &link) return &entry;
    }
    return nullptr;  // Undialled in the meantime.
  }

  // Whether the open connection of a link that is asleep may still go on by itself. That is sooner
  // than a new one, which takes four round trips, and on a slow link both would be in each other's
  // way.
  bool may_wake_up(const Dialled& entry) {
    return std::ranges::any_of(asleep, [&](const auto& one) {
      auto& link = *one.second.link;
      return leads_to(entry, one.first) && link.state() == PeerLink::State::up &&
             !link.is_stuck_on_sign();
    });
  }

  void on_proxy_failed(const membership::Address& address, const std::string& why) {
    const auto now = loop.now().instant;
    std::erase_if(proxy_errors,
                  [&](const auto& one) { return now >= one.second + limits::proxy_error_pause; });
    std::erase_if(proxy_failures, [&](const auto& one) {
      return now >= one.second.at + limits::proxy_error_pause;
    });
    proxy_failures[address] = {why, now};
    if (proxy_errors.emplace(why, now).second) {
      options.on_proxy_error(fmt::format("cannot reach {} through {}", address, why));
    }
  }

  void on_connected(const membership::Address& address, std::unique_ptr<net::ByteStream> stream) {
    proxy_failures.erase(address);
    if (auto& entry = dialled[address]; may_wake_up(entry)) return entry.dialler->try_later();
    auto& link = greet(PeerLink::Side::dialled, std::move(stream));
    dialled[address].link = &link;
  }
};

LinkPool::LinkPool(net::EventLoop& loop, LinkOptions options, const Security& security,
                   const core::Prng& prng, std::move_only_function<void(node::Event)> sink)
    : impl_{std::make_unique<Impl>(loop, std::move(options), security, prng, std::move(sink))} {}

LinkPool::~LinkPool() = default;

core::Result<net::SocketAddress> LinkPool::listen(const net::SocketAddress& address) {
  auto* const impl = impl_.get();
  impl->listener = STARLING_TRY(net::Listener::on_tcp(
      impl->loop, address, impl->options.dial.limits,
      [impl](std::unique_ptr<net::ByteStream> stream) { impl->silent.add(std::move(stream)); }));
  const auto bound = impl->listener->address();
  impl->options.dial.from = bound;
  if (impl->terms.self.address.empty()) impl->terms.self.address = bound.to_text();
  return bound;
}

const std::map<membership::Address, ProxyFailure>& LinkPool::proxy_failures() const {
  return impl_->proxy_failures;
}

void LinkPool::stop_listening() { impl_->listener.reset(); }

void LinkPool::close_connections() {
  while (!impl_->greeting.empty()) impl_->bury(impl_->take(*impl_->greeting.front()));
  for (auto& [peer, link] : std::exchange(impl_->up, {})) impl_->bury(std::move(link));
  impl_->dialled.clear();
  impl_->switching.clear();
}

void LinkPool::dial(const membership::Address& address, core::NodeId peer) {
  auto& in = *impl_;
  auto& entry = in.dialled[address];
  entry.wanted.insert(peer);
  if (!entry.dialler) {
    entry.dialler = std::make_unique<Dialler>(
        in.loop, address, in.options.dial, in.prng.fork(address),
        DialHandlers{[&in, address](std::unique_ptr<net::ByteStream> stream) {
                       in.on_connected(address, std::move(stream));
                     },
                     [&in](const std::string&) { ++in.counters.dials_failed; },
                     std::bind_front(&Impl::on_proxy_failed, &in, address)});
    for (const auto& [linked, link] : in.up) {
      if (link->peer().address != address) continue;
      entry.peer = linked;
      in.note_resumption(*link);
    }
  }
  // If the roster has a new member there, this node may have been the one to refuse.
  if (peer) in.refusals.on_change(address, core::to_text(peer));
  entry.dialler->hold_until(in.refusals.retry_at(address));
  if (entry.link == nullptr && in.misses_peer(entry)) entry.dialler->try_soon();
}

void LinkPool::retry_refused(const membership::Address& address) {
  impl_->refusals.end_pause(address);
  impl_->update_hold(address);
}

void LinkPool::retry_all_refused(core::Duration period) {
  impl_->refusals.suspend(impl_->loop.now().instant + period);
  for (const auto& [address, entry] : impl_->dialled) impl_->update_hold(address);
}

void LinkPool::test(const membership::Address& address) {
  dial(address);
  auto& entry = impl_->dialled.at(address);
  if (entry.link == nullptr) return entry.dialler->try_soon();
  if (impl_->is_up(*entry.link)) impl_->report_soon(node::DialAnswered{address, entry.peer});
}

void LinkPool::undial(const membership::Address& address, core::NodeId peer) {
  auto& in = *impl_;
  const auto found = in.dialled.find(address);
  if (found == in.dialled.end()) return;
  found->second.wanted.erase(peer);
  if (auto& entry = found->second; !entry.wanted.empty()) {
    if (entry.link == nullptr && !in.misses_peer(entry)) in.stop_trying(entry);
    return;
  }
  auto* const link = found->second.link;
  in.dialled.erase(found);
  if (link != nullptr && link->state() != PeerLink::State::up) in.bury(in.take(*link));
}

bool LinkPool::send(core::NodeId peer, std::span<const node::Frame> frames) {
  auto& in = *impl_;
  auto* const link = in.link_to(peer);
  if (link == nullptr) {
    in.counters.dropped_no_link += frames.size();
    return false;
  }
  for (const auto& frame : frames) {
    if (is_awaited_by_client(frame.body)) link->note_waiting_client();
  }
  bool has_sent_all = true;
  while (!frames.empty()) {
    const auto bundle = first_bundle(frames);
    frames = frames.subspan(bundle.size());
    auto message = in.codec.encode(bundle, link->version(), in.loop.now().instant);
    const auto priority = priority_of(bundle.front().body, message->size());
    if (message->size() > core::limits::frame_bytes_max) {
      has_sent_all = false;
    } else if (!link->send(std::move(message), priority)) {
      in.counters.dropped_queue_full += bundle.size();
      has_sent_all = false;
    }
  }
  return has_sent_all;
}

void LinkPool::set_metered(core::NodeId peer, bool is_metered) {
  const auto found = impl_->up.find(peer);
  if (found != impl_->up.end()) found->second->set_metered(is_metered);
}

void LinkPool::drop(core::NodeId peer, const std::string& reason) {
  auto& in = *impl_;
  if (in.up.contains(peer)) {
    in.close_up(peer);
    in.report_soon(node::LinkDown{peer, reason});
  } else if (in.remove_asleep(peer)) {
    in.report_soon(node::LinkEnded{peer});
  }
}

void LinkPool::renew(const std::string& reason) {
  // A handshake that has begun proves the old key, which members may refuse by now.
  while (!impl_->greeting.empty()) impl_->bury(impl_->take(*impl_->greeting.front()));
  while (!impl_->asleep.empty()) drop(impl_->asleep.begin()->first, reason);
  while (!impl_->up.empty()) drop(impl_->up.begin()->first, reason);
  retry_all_refused();
}

void LinkPool::on_datagram(core::NodeId peer) {
  auto& in = *impl_;
  if (const auto found = in.up.find(peer); found != in.up.end()) {
    if (!found->second->is_stuck_on_sign()) return;
    found->second->close();
    in.report_soon(
        in.put_to_sleep(peer, "the connection is stuck, although datagrams still arrive"));
  } else if (const auto old = in.asleep.find(peer); old != in.asleep.end()) {
    auto& link = *old->second.link;
    if (link.state() == PeerLink::State::up) {
      if (!link.is_stuck_on_sign()) return;
      link.close();
      in.dial_beside(peer);
    }
  }
  for (auto& [address, entry] : in.dialled) {
    if (!in.leads_to(entry, peer)) continue;
    if (in.is_greeting(entry) && entry.link->is_stuck_on_sign()) in.bury(in.take(*entry.link));
    if (in.needs_redial(entry, peer)) entry.dialler->try_soon();
  }
}

void LinkPool::move(const membership::Address& address) {
  auto& in = *impl_;
  in.terms.self.address = address;
  retry_all_refused();  // In another network, the same address may be another host.
  std::vector<core::NodeId> cut_off;
  for (const auto& [peer, link] : in.up) {
    if (link->stream().is_cut_off()) cut_off.push_back(peer);
  }
  for (const auto peer : cut_off) {
    in.up.find(peer)->second->close();
    in.report_soon(in.put_to_sleep(peer, "this host's address changed"));
  }
  for (const auto& [peer, old] : in.asleep) {
    if (old.link->state() != PeerLink::State::up || !old.link->stream().is_cut_off()) continue;
    old.link->close();
    in.dial_beside(peer);
  }
  for (auto& [dialled, entry] : in.dialled) {
    if (in.is_greeting(entry) && entry.link->stream().is_cut_off()) in.bury(in.take(*entry.link));
    if (entry.link != nullptr || !in.misses_peer(entry)) continue;
    entry.dialler->on_good();
    entry.dialler->try_soon();
  }
}

void LinkPool::review_paths(const std::function<membership::Address(core::NodeId)>& announced_by) {
  auto& in = *impl_;
  for (const auto& [address, entry] : in.dialled) {
    if (entry.link == nullptr || !in.is_up(*entry.link)) continue;
    const auto peer = entry.link->peer().node;
    in.review_path(peer, {.stream = entry.link->stream(),
                          .dialled = address,
                          .announced = announced_by(peer),
                          .is_metered = entry.link->is_metered()});
  }
  std::erase_if(in.switching, [](const auto& one) {
    return one.second.link == nullptr && one.second.attempts->is_settled();
  });
}

pacing::TrafficByPeer LinkPool::take_traffic() {
  for (const auto& [peer, link] : impl_->up) link->report_traffic();
  for (const auto& [peer, old] : impl_->asleep) old.link->report_traffic();
  return std::exchange(impl_->traffic, {});
}

std::vector<LinkReport> LinkPool::links() const {
  std::vector<LinkReport> reports;
  for (const auto& [peer, link] : impl_->up) {
    reports.push_back({.peer = peer,
                       .was_dialled = link->side() == PeerLink::Side::dialled,
                       .queued_bytes = link->queued_bytes(),
                       .round_trip = link->stream().round_trip(),
                       .group = link->tls().group(),
                       .was_resumed = link->tls().was_resumed()});
  }
  return reports;
}

const LinkCounters& LinkPool::counters() const { return impl_->counters; }

std::size_t LinkPool::queued_bytes() const {
  std::size_t bytes = 0;
  for (const auto& [peer, link] : impl_->up) bytes += link->queued_bytes();
  return bytes;
}

}
