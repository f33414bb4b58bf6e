#include "transport/satellite_acceptor.h"

#include <algorithm>
#include <array>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "identity/join_token.h"
#include "identity/satellite_invitation.h"
#include "net/watches.h"
#include "net/worker_pool.h"
#include "pacing/token_bucket.h"
#include "transport/admission.h"
#include "transport/limits.h"
#include "wire/limits.h"
#include "wire/satellite_codec.h"

namespace starling::transport {
namespace {

using satellite::LinkId;
using satellite::Refusal;

// Far more than any satellite sends, and too few to keep the event loop busy.
constexpr pacing::BucketOptions keepalive_allowance{.per_second = 50, .burst = 100};

// A rule for other keys would reveal their prefix.
satellite::Grant without_other_rules(satellite::Grant grant) {
  const auto ranges = grant.scope.ranges();
  std::erase_if(grant.conflict_rules, [&](const auto& entry) {
    return std::ranges::none_of(ranges, [&](const core::Range& keys) {
      return keys.begin.starts_with(entry.first) || entry.first.starts_with(keys.begin);
    });
  });
  return grant;
}

}

struct SatelliteAcceptor::Impl {
  enum class Stage : std::uint8_t {
    greeting,
    enrolling,  // The registry is storing the admission.
    answered,   // The host closes the connection.
    up,
  };

  struct LaneState {
    bool has_open_request = false;
    std::size_t last_reply_bytes = 0;
  };
  struct Link {
    std::unique_ptr<SatelliteConnection> connection;
    SatellitePeer peer;
    Stage stage = Stage::greeting;
    satellite::Grant grant{};
    std::uint64_t run = 0;
    std::vector<std::uint64_t> displaced_runs{};  // Of the same key; the oldest first.
    std::array<LaneState, satellite::lanes> lanes{};
    bool has_token = false;  // It has the digest key, so it was a satellite once.
    bool may_hurry = false;  // Once for each request.
    pacing::TokenBucket keepalives{keepalive_allowance, {}};
  };
  // Its peer has been reported as up.
  struct EndedLink {
    SatellitePeer peer;
    std::string reason;
    bool is_known_to_node;
  };

  net::EventLoop& loop;
  identity::Tls& tls;
  const SatelliteAcceptorOptions options;
  std::move_only_function<void(node::Event)> sink;
  SatelliteRegistry* registry = nullptr;
  SatelliteCounters counters{};
  HandshakeLimiter handshakes{loop.now().instant};
  SatelliteCompression compression{options.compression};
  // Members never wait for this thread. It starts with the first satellite.
  std::optional<net::WorkerPool> workers{};

  LinkId last_id{};
  std::map<LinkId, Link> links{};
  std::map<core::Bytes, LinkId> up_by_key{};
  std::set<LinkId> sending{};    // Includes all links with queued bytes.
  std::set<LinkId> receiving{};  // Includes all links that are receiving a large request.
  std::deque<std::pair<LinkId, satellite::Request>> delayed{};
  // These two are handled from the loop: a closed connection may still be running a callback.
  std::vector<EndedLink> ended{};
  std::vector<std::unique_ptr<SatelliteConnection>> closed{};
  net::Timer clean_up_soon{loop, [this] {
                             closed.clear();
                             report_ended();
                           }};
  net::Timer deliver_soon{loop, [this] { deliver_delayed(); }};
  std::shared_ptr<int> alive = std::make_shared<int>(0);  // An enrolment may end after this.

  Impl(net::EventLoop& on, identity::Tls& own_tls, SatelliteAcceptorOptions chosen,
       std::move_only_function<void(node::Event)> told)
      : loop{on}, tls{own_tls}, options{std::move(chosen)}, sink{std::move(told)} {}

  Link* find(LinkId id) {
    const auto found = links.find(id);
    return found == links.end() ? nullptr : &found->second;
  }

  // ---- admission --------------------------------------------------------------------------------

  void accept(std::unique_ptr<net::ByteStream> stream, core::BytesView first) {
    const LinkId id{++last_id.value};
    const auto now = loop.now().instant;
    const auto& address = stream->peer();
    // A removed thief keeps the digest key, and may use up that budget. The other one is shared
    // fairly among networks.
    const bool has_capacity = links.size() < options.links_max;
    const bool has_token = has_capacity && handshakes.accept_token(first, options.digest_key);
    const bool may_begin = (has_token && handshakes.begin(id.value, address, true, now)) ||
                           (has_capacity && handshakes.begin(id.value, address, false, now));
    if (!may_begin) {
      ++counters.postponed;
      return;
    }
    if (const auto displaced = handshakes.displaced()) {
      ++counters.postponed;
      close({*displaced}, {});
    }
    if (!workers)
      workers.emplace(
          loop, net::WorkerOptions{
                    .threads = 1, .jobs_max = 2 * limits::links_half_open_max, .niceness = 10});
    // Without the port, so that the log can fold the lines about a satellite that keeps connecting.
    const auto host = address.substr(0, address.rfind(':'));
    SatellitePeer peer{.link = id, .key = {}, .name = {}, .release = {}, .address = host};
    auto connection = std::make_unique<SatelliteConnection>(
        loop, *workers, tls.accept(), std::move(stream), options.times, counters.traffic);
    auto& link = links.emplace(id, Link{std::move(connection), std::move(peer)}).first->second;
    link.has_token = has_token;
    link.connection->start(
        wire::limits::satellite_hello_bytes_max,
        {.on_ready = [&link] { link.connection->send_keepalive(); },
         .on_keepalive = [this, &link] { on_keepalive(link); },
         .on_message = [this, &link](core::Bytes message) { on_message(link, std::move(message)); },
         .on_closed =
             [this, id](SatelliteConnection::End end, const std::string& reason) {
               if (end != SatelliteConnection::End::lost) ++counters.violations;
               close(id, reason);
             },
         .on_part = [this, &link] { on_part(link); }});
  }

  void on_part(const Link& link) {
    const auto is_large = [this](LinkId id) {
      return links.at(id).connection->incoming_bytes() > satellite::limits::usual_request_bytes;
    };
    const auto id = link.peer.link;
    if (!is_large(id) || !receiving.insert(id).second) return;
    std::erase_if(receiving, std::not_fn(is_large));
    if (receiving.size() > limits::satellite_large_requests_max)
      close(id, "too many satellites are sending large entries");
  }

  void on_keepalive(Link& link) {
    if (link.stage == Stage::up && link.keepalives.take(1, loop.now().instant)) return;
    ++counters.violations;
    close(link.peer.link, "it sent too many keepalives");
  }

  void on_message(Link& link, core::Bytes message) {
    const auto handled =
        link.stage == Stage::up ? on_request(link, std::move(message)) : on_hello(link, message);
    if (handled) return;
    ++counters.violations;
    close(link.peer.link, "it sent an invalid message: " + handled.error().detail);
  }

  core::Result<void> on_hello(Link& link, core::BytesView message) {
    if (link.stage != Stage::greeting) return core::fail(core::Errc::malformed, "a second hello");
    const auto hello = STARLING_TRY(wire::decode_satellite_hello(message));
    link.peer.key = link.connection->tls().peer_key();
    link.peer.release = hello.release;
    std::erase_if(link.peer.release, [](char letter) { return letter < ' ' || letter > '~'; });
    link.run = hello.run;
    if (registry == nullptr || !registry->is_loaded()) {
      refuse(link, {}, Refusal::busy);
    } else if (hello.invitation_proof.empty()) {
      admit(link, hello);
    } else {
      enrol(link, hello);
    }
    return {};
  }

  bool is_compatible(const wire::SatelliteHello& hello) const {
    return hello.version == wire::satellite_protocol_version &&
           hello.digest_version == options.digest_version;
  }

  void enrol(Link& link, const wire::SatelliteHello& hello) {
    auto invitation = identity::satellite_invitation_proved_by(hello.invitation_proof,
                                                               link.connection->tls().binding());
    const auto answer_key = invitation.empty() ? std::nullopt : registry->answer_key_of(invitation);
    if (!answer_key) return refuse(link, {}, Refusal::unknown);
    if (!is_compatible(hello)) return refuse(link, *answer_key, Refusal::other_version);
    if (!satellite::is_name(hello.wanted_name)) return refuse(link, *answer_key, Refusal::bad_name);
    link.stage = Stage::enrolling;
    registry->enrol({std::move(invitation), link.peer.key, hello.wanted_name},
                    [this, id = link.peer.link, proof_key = *answer_key,
                     is_alive = std::weak_ptr{alive}](Refusal refusal) {
                      if (is_alive.expired()) return;
                      if (auto* const waiting = find(id)) on_enrolled(*waiting, proof_key, refusal);
                    });
  }

  void on_enrolled(Link& link, core::BytesView answer_key, Refusal refusal) {
    if (refusal != Refusal::none) return refuse(link, answer_key, refusal);
    auto known = registry->find(link.peer.key);
    if (!known) return refuse(link, answer_key, Refusal::busy);
    if (!known->grant) return refuse(link, answer_key, known->grant.error());
    link.grant = without_other_rules(*std::move(known->grant));
    auto answer = granting(link);
    answer.secret = std::move(known->secret);
    send_answer(link, answer_key, std::move(answer));
  }

  void admit(Link& link, const wire::SatelliteHello& hello) {
    auto known = registry->find(link.peer.key);
    if (!known) {
      if (link.has_token) registry->on_unknown(link.peer.key);
      return refuse(link, {}, Refusal::unknown);
    }
    if (!known->grant) return refuse(link, known->secret, known->grant.error());
    if (!is_compatible(hello)) return refuse(link, known->secret, Refusal::other_version);
    if (const auto linked = up_by_key.find(link.peer.key); linked != up_by_key.end()) {
      auto& old = links.at(linked->second);
      if (std::ranges::contains(old.displaced_runs, link.run)) {
        registry->on_copy_refused(old.peer, link.peer.address);
        return refuse(link, known->secret, Refusal::copied);
      }
      displace(old, link);
    }
    link.grant = without_other_rules(*std::move(known->grant));
    link.peer.name = link.grant.name;
    send_answer(link, known->secret, granting(link));
    bring_up(link);
  }

  void displace(Link& old, Link& link) {
    auto& runs = link.displaced_runs;
    runs = std::move(old.displaced_runs);
    if (old.run != link.run) runs.push_back(old.run);
    if (runs.size() > limits::satellite_runs_remembered_max) runs.erase(runs.begin());
    close(old.peer.link, "it has connected again");
  }

  wire::SatelliteAnswer granting(const Link& link) const {
    return {.grant = link.grant,
            .digest_key = options.digest_key,
            .upstream_name = options.name,
            .process = options.process};
  }

  void refuse(Link& link, core::BytesView proof_key, Refusal refusal) {
    ++counters.refused;
    send_answer(link, proof_key, {.refusal = refusal});
  }

  // `proof_key` is empty if this member has none for the host.
  static void send_answer(Link& link, core::BytesView proof_key, wire::SatelliteAnswer answer) {
    auto& connection = *link.connection;
    if (!proof_key.empty())
      answer.proof = identity::token_answer(proof_key, connection.tls().binding());
    link.stage = Stage::answered;
    connection.send(wire::encode_satellite_answer(answer));
  }

  void bring_up(Link& link) {
    report_ended();
    const auto id = link.peer.link;
    handshakes.end(id.value);
    link.stage = Stage::up;
    link.connection->keep_alive(link.grant.scope.has_uploads()
                                    ? satellite::limits::request_bytes_max
                                    : satellite::limits::usual_request_bytes);
    up_by_key[link.peer.key] = id;
    registry->on_link_up(link.peer);
    sink(node::SatelliteLinkUp{.link = id,
                               .scope = std::make_shared<const satellite::Scope>(link.grant.scope),
                               .sender = link.grant.sender()});
  }

  void review_links() {
    for (const auto& [key, id] : auto{up_by_key}) {
      auto known = registry->find(key);
      if (!known || !known->grant) {
        close(id, "it is no longer admitted");
        continue;
      }
      const auto& granted = links.at(id).grant;
      auto present = without_other_rules(*std::move(known->grant));
      present.scope.version = granted.scope.version;  // Setting an equal scope changes only this.
      if (present != granted) close(id, "its scope or a conflict rule has changed");
    }
  }

  // ---- requests and replies ---------------------------------------------------------------------

  core::Result<void> on_request(Link& link, core::Bytes message) {
    const auto plain = STARLING_TRY(compression.expand(std::move(message)));
    auto request = STARLING_TRY(wire::decode_satellite_request(plain));
    if (plain.size() > satellite::limits::usual_request_bytes &&
        !std::holds_alternative<satellite::Upload>(request))
      return core::fail(core::Errc::malformed, "a request that is too large");
    const auto id = link.peer.link;
    const bool is_hurry = std::holds_alternative<satellite::Hurry>(request);
    if (!std::exchange(link.may_hurry, !is_hurry) && is_hurry)
      return core::fail(core::Errc::malformed, "a request was hurried twice");
    const auto lane = satellite::lane_of(request);
    if (!is_hurry && !open_request(link, lane))
      return core::fail(core::Errc::malformed, "a request before the end of the last reply");
    if (std::holds_alternative<satellite::Leave>(request)) {
      registry->remove(link.peer, [this, id, is_alive = std::weak_ptr{alive}] {
        if (!is_alive.expired()) close(id, "it has asked to leave");
      });
      return {};
    }
    // Polls keep the other satellites up to date. Most replies to polls and uploads are tiny.
    const bool is_urgent = is_hurry || std::holds_alternative<satellite::Poll>(request) ||
                           lane == satellite::Lane::upload;
    if (is_urgent || (delayed.empty() && !is_congested())) {
      sink(node::SatelliteMessageReceived{id, std::move(request)});
    } else {
      delayed.emplace_back(id, std::move(request));
      if (delayed.size() == 1) deliver_soon.arm(loop.now().instant + limits::delayed_request_pause);
    }
    return {};
  }

  // Replies would pile up here if a satellite could ask without reading.
  static bool open_request(Link& link, satellite::Lane lane) {
    auto& state = link.lanes[std::to_underlying(lane)];
    state.last_reply_bytes = 0;
    auto unread_bytes_max = limits::satellite_part_bytes;
    // Twice, to allow for the overhead of TLS.
    for (const auto& other : link.lanes) unread_bytes_max += 2 * other.last_reply_bytes;
    return !std::exchange(state.has_open_request, true) &&
           link.connection->queued_bytes() <= unread_bytes_max;
  }

  bool is_congested() { return queued_bytes() > options.queued_bytes_max / 2; }

  // One at a time, so that each reply is counted before many more requests are on their way.
  void deliver_delayed() {
    if (!delayed.empty() && !is_congested()) {
      auto [id, request] = std::move(delayed.front());
      delayed.pop_front();
      sink(node::SatelliteMessageReceived{id, std::move(request)});
    }
    if (!delayed.empty()) deliver_soon.arm(loop.now().instant + limits::delayed_request_pause);
  }

  void send(Link& link, const satellite::Reply& reply) {
    const auto id = link.peer.link;
    auto message = compression.compress(wire::encode_satellite_reply(reply), link.grant.scope);
    // One large write can answer all waiting polls together. The satellite asks again later.
    if (message.size() > limits::satellite_part_bytes &&
        queued_bytes() + message.size() > options.queued_bytes_max)
      return close(id, "too many replies are waiting for slow satellites");
    link.lanes[std::to_underlying(satellite::lane_of(reply))] = {.last_reply_bytes =
                                                                     message.size()};
    link.connection->send(std::move(message));
    sending.insert(id);
  }

  std::size_t queued_bytes() {
    std::size_t total = 0;
    std::erase_if(sending, [&](LinkId id) {
      const auto bytes = links.at(id).connection->queued_bytes();
      total += bytes;
      return bytes == 0;
    });
    return total;
  }

  // ---- the end ----------------------------------------------------------------------------------

  void close(LinkId id, const std::string& reason, bool is_known_to_node = true) {
    auto entry = links.extract(id);
    if (entry.empty()) return;
    auto& link = entry.mapped();
    handshakes.end(id.value);
    sending.erase(id);
    receiving.erase(id);
    std::erase_if(delayed, [id](const auto& one) { return one.first == id; });
    link.connection->close();
    closed.push_back(std::move(link.connection));
    if (link.stage == Stage::up) {
      up_by_key.erase(link.peer.key);
      ended.push_back({std::move(link.peer), reason, is_known_to_node});
    }
    clean_up_soon.arm(loop.now().instant);
  }

  void report_ended() {
    for (const auto& [peer, reason, is_known_to_node] : std::exchange(ended, {})) {
      if (is_known_to_node) sink(node::SatelliteLinkDown{peer.link});
      registry->on_link_down(peer, reason);
    }
  }
};

SatelliteAcceptor::SatelliteAcceptor(net::EventLoop& loop, identity::Tls& tls,
                                     SatelliteAcceptorOptions options,
                                     std::move_only_function<void(node::Event)> sink)
    : impl_{std::make_unique<Impl>(loop, tls, std::move(options), std::move(sink))} {}

SatelliteAcceptor::~SatelliteAcceptor() = default;

void SatelliteAcceptor::use(SatelliteRegistry& registry) { impl_->registry = &registry; }

void SatelliteAcceptor::review_links() { impl_->review_links(); }

bool SatelliteAcceptor::accept(std::unique_ptr<net::ByteStream>& stream, core::BytesView first) {
  if (!is_from_satellite(first)) return false;
  impl_->accept(std::move(stream), first);
  return true;
}

void SatelliteAcceptor::send(LinkId id, const satellite::Reply& reply) {
  if (auto* const link = impl_->find(id)) impl_->send(*link, reply);
}

void SatelliteAcceptor::drop(LinkId id, const std::string& reason) {
  impl_->close(id, reason, false);
}

const SatelliteCounters& SatelliteAcceptor::counters() {
  for (auto& [id, link] : impl_->links) link.connection->count_traffic();
  return impl_->counters;
}

std::size_t SatelliteAcceptor::queued_bytes() const { return impl_->queued_bytes(); }

}
