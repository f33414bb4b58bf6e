#include "transport/upstream_link.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"
#include "identity/join_token.h"
#include "satellite/limits.h"
#include "wire/limits.h"

namespace starling::transport {
namespace {

using FailureKind = satellite::ConnectionFailure::Kind;

// Whether the member is expected to admit the satellite without an operator's help.
bool may_pass(const satellite::ConnectionFailure& failure) {
  if (failure.kind != FailureKind::refused) return failure.kind != FailureKind::outdated;
  return satellite::is_temporary(failure.refusal);
}

}

UpstreamLink::UpstreamLink(net::EventLoop& loop, net::WorkerPool& workers, identity::Tls& tls,
                           UpstreamLinkOptions options, const core::Prng& prng, Callbacks callbacks)
    : loop_{loop},
      workers_{workers},
      tls_{tls},
      options_{std::move(options)},
      prng_{prng},
      callbacks_{std::move(callbacks)} {
  redirect(options_.addresses);
}

// ---- dialling -----------------------------------------------------------------------------------

void UpstreamLink::redirect(const std::vector<std::string>& addresses) {
  STARLING_ASSERT(stage_ != Stage::up && !addresses.empty());
  close();
  targets_.clear();
  for (const auto& address : addresses) {
    DialHandlers handlers{.on_connected = std::bind_front(&UpstreamLink::on_connected, this),
                          .on_failed = [this](const std::string& why) {
                            fail({.kind = FailureKind::unreachable, .detail = why});
                          }};
    const auto prng = prng_.fork(address);
    targets_.push_back(
        {std::make_unique<Dialler>(loop_, address, options_.dial, prng, std::move(handlers)),
         pacing::Backoff{options_.dial.retry, prng}});
  }
  current_ = 0;
  wait();
}

// The address that is due first is next. Among equals, the present one stays.
void UpstreamLink::wait() {
  const auto first = std::ranges::min_element(targets_, {}, &Target::due_at);
  if (first->due_at < target().due_at)
    current_ = static_cast<std::size_t>(first - targets_.begin());
  stage_ = Stage::waiting;
  dial_.arm(target().due_at);
}

void UpstreamLink::retry_now() {
  for (auto& one : targets_) one.due_at = {};
  if (stage_ == Stage::waiting) wait();
}

void UpstreamLink::on_connected(std::unique_ptr<net::ByteStream> stream) {
  stage_ = Stage::greeting;
  has_greeted_ = false;
  const auto* const secrets = std::get_if<SatelliteSecrets>(&options_.credential);
  auto session = tls_.connect(target().dialler->address(),
                              satellite_server_name(secrets ? secrets->digest_key : ""));
  connection_ = std::make_unique<SatelliteConnection>(loop_, workers_, std::move(session),
                                                      std::move(stream), options_.times, traffic_);
  connection_->start(wire::limits::satellite_answer_bytes_max,
                     {.on_ready = [] {},
                      .on_keepalive = [this] { greet(); },
                      .on_message =
                          [this](core::Bytes message) {
                            stage_ == Stage::up ? on_reply(std::move(message)) : on_answer(message);
                          },
                      .on_closed = std::bind_front(&UpstreamLink::on_closed, this)});
}

// ---- greeting -----------------------------------------------------------------------------------

// The member speaks first. One that does not know satellites would close the connection on this
// hello before its own has left, and look like a network fault.
void UpstreamLink::greet() {
  if (std::exchange(has_greeted_, true)) return;
  auto hello = options_.hello;
  if (const auto* const invitation =
          std::get_if<identity::SatelliteInvitation>(&options_.credential))
    hello.invitation_proof = invitation->prove(connection_->tls().binding()).value_or("");
  connection_->send(wire::encode_satellite_hello(hello));
}

void UpstreamLink::on_answer(core::BytesView message) {
  const auto answer = wire::decode_satellite_answer(message);
  const auto* const invitation = std::get_if<identity::SatelliteInvitation>(&options_.credential);
  // An enrolled satellite never accepts the proof of an invitation, which others may hold.
  const auto key = invitation ? invitation->answer_key()
                              : std::get<SatelliteSecrets>(options_.credential).secret;
  // This comparison need not take constant time: each connection has another proof.
  if (!answer || answer->proof != identity::token_answer(key, connection_->tls().binding())) {
    return fail({.kind = FailureKind::unproven,
                 .detail = invitation ? "it does not know the invitation"
                                      : "it does not know this satellite"});
  }
  if (answer->refusal != satellite::Refusal::none) {
    return fail({.kind = FailureKind::refused,
                 .refusal = answer->refusal,
                 .detail = std::string{satellite::text_of(answer->refusal)}});
  }
  if (invitation && answer->secret.size() != satellite::secret_bytes)
    return fail({.kind = FailureKind::unproven, .detail = "it sent no secret"});
  const auto address = target().dialler->address();
  if (invitation) stop();
  callbacks_.on_granted(*answer, address);
  if (stage_ == Stage::greeting) bring_up(*answer);
}

// ---- the link -----------------------------------------------------------------------------------

void UpstreamLink::bring_up(const wire::SatelliteAnswer& answer) {
  stage_ = Stage::up;
  ++link_.value;
  scope_ = std::make_shared<const satellite::Scope>(answer.grant.scope);
  upstream_name_ = answer.upstream_name;
  upstream_address_ = target().dialler->address();
  up_at_ = loop_.now().instant;
  target().failure = {};
  connection_->keep_alive(satellite::limits::reply_bytes_max);
  callbacks_.sink(node::SatelliteLinkUp{.link = link_,
                                        .scope = scope_,
                                        .process = answer.process,
                                        .sender = answer.grant.sender(),
                                        .has_other_upstreams = targets_.size() > 1});
}

void UpstreamLink::send(satellite::LinkId link, const satellite::Request& request) {
  if (stage_ != Stage::up || link != link_) return;
  connection_->send(compression_.compress(wire::encode_satellite_request(request), *scope_));
}

void UpstreamLink::on_reply(core::Bytes message) {
  const auto plain = compression_.expand(std::move(message));
  auto reply = plain ? wire::decode_satellite_reply(*plain) : std::unexpected(plain.error());
  if (reply) return callbacks_.sink(node::SatelliteMessageReceived{link_, *std::move(reply)});
  on_closed(SatelliteConnection::End::violation, "its reply was invalid: " + reply.error().detail);
}

void UpstreamLink::drop(satellite::LinkId link, const std::string& reason) {
  if (stage_ == Stage::up && link == link_) fail({.kind = FailureKind::dropped, .detail = reason});
}

// ---- failures -----------------------------------------------------------------------------------

void UpstreamLink::on_closed(SatelliteConnection::End end, const std::string& reason) {
  if (stage_ == Stage::up) callbacks_.sink(node::SatelliteLinkDown{link_});
  using enum SatelliteConnection::End;
  const auto kind = end == lost           ? FailureKind::unreachable
                    : end == member_hello ? FailureKind::outdated
                    : stage_ == Stage::up ? FailureKind::dropped
                                          : FailureKind::unproven;
  fail({.kind = kind, .detail = reason});
}

void UpstreamLink::fail(Failure failure) {
  const auto now = loop_.now().instant;
  auto& failed = target();
  failure.address = failed.dialler->address();
  const bool was_up = stage_ == Stage::up;
  close();
  // A link that ends right after its start must not cause a storm of handshakes.
  if (was_up && now >= up_at_ + limits::satellite_link_stable_after) {
    failed.backoff.reset();
    refusals_.on_accepted(failure.address);
  }
  auto pause = failed.backoff.next();
  if (failure.kind != FailureKind::unreachable) {
    const auto cause = std::to_string(std::to_underlying(failure.kind)) +
                       std::string{satellite::word_of(failure.refusal)};
    pause = std::max(pause, refusals_.on_refused(failure.address, {cause, may_pass(failure)}, now));
  }
  failed.due_at = now + pause;
  // The same member comes first after a lost link, because any other one costs a comparison.
  if (was_up && failure.kind == FailureKind::unreachable) {
    const auto soon = now + std::min<core::Duration>(pause, limits::link_try_spacing);
    for (auto& other : targets_) other.due_at = std::max(other.due_at, soon);
  }
  failed.failure = failure;
  wait();
  callbacks_.on_failed(failure);
}

void UpstreamLink::close() {
  if (connection_) connection_->close();
  for (auto& one : targets_) one.dialler->rest();
  dial_.disarm();
}

void UpstreamLink::stop() {
  close();
  stage_ = Stage::idle;
}

satellite::ConnectionStatus UpstreamLink::status() {
  using State = satellite::ConnectionStatus::State;
  if (connection_) connection_->count_traffic();
  const bool is_enrolled = std::holds_alternative<SatelliteSecrets>(options_.credential);
  satellite::ConnectionStatus status{.state = is_enrolled ? State::connecting : State::enrolling,
                                     .upstream_name = upstream_name_,
                                     .upstream_address = upstream_address_,
                                     .traffic = traffic_};
  for (const auto& one : targets_) {
    status.addresses.push_back(one.dialler->address());
    if (stage_ != Stage::up && one.failure.kind > status.failure.kind) status.failure = one.failure;
  }
  if (stage_ == Stage::up) status.state = State::linked;
  if (stage_ == Stage::waiting)
    status.retry_in = std::max(target().due_at, loop_.now().instant) - loop_.now().instant;
  return status;
}

}
