#include "transport/enrolment.h"

#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "core/limits.h"
#include "identity/dial_token.h"
#include "transport/security.h"

namespace starling::transport {
namespace {

// For the handshake, and then between two parts of the answer. The member signs the voucher
// meanwhile.
constexpr core::Duration answer_timeout = std::chrono::seconds{10};
// An operator waits until one of several addresses answers.
constexpr core::Duration connect_timeout = std::chrono::seconds{3};
constexpr core::Duration round_pause = std::chrono::seconds{2};
// A member closes the connections that exceed its budget for strangers. A host with a token tries
// again, because "nobody is there" can lead to a new cluster.
constexpr std::size_t drops_max = 3;
constexpr std::uint64_t drop_pause_ms_max = 1000;

std::vector<std::string> addresses_in(const JoinCredential& credential) {
  if (const auto* const at = std::get_if<TokenAt>(&credential)) return {at->address};
  if (const auto* const caller = std::get_if<TokenForCaller>(&credential)) return {caller->address};
  return std::get<identity::Invitation>(credential).addresses;
}

}

struct Enrolment::Proof {
  core::Result<core::Bytes> bytes{};
  bool is_wanted = true;  // Only the loop uses this.
};

Enrolment::Enrolment(net::EventLoop& loop, net::WorkerPool& workers, identity::Tls& tls,
                     JoinCredential credential, wire::Hello self, const core::Prng& prng,
                     std::move_only_function<void(Outcome)> callback, core::Duration wait,
                     ProxyOptions proxy, EnrolmentHistory history)
    : loop_{loop},
      workers_{workers},
      tls_{tls},
      credential_{std::move(credential)},
      addresses_{addresses_in(credential_)},
      self_{std::move(self)},
      prng_{prng},
      callback_{std::move(callback)},
      waits_until_{loop.now().instant + wait},
      proxy_{proxy},
      counters_{history.counters != nullptr ? *history.counters : own_counters_},
      refusals_{history.refusals},
      timeout_{loop, [this] { on_unreachable("timed out waiting for a response"); }},
      next_try_{loop, [this] { try_address(); }},
      report_{loop, [this] {
                auto callback_now = std::exchange(callback_, nullptr);
                callback_now(*std::exchange(outcome_, std::nullopt));
              }} {
  caller() ? timeout_.arm(waits_until_) : try_address();
}

Enrolment::~Enrolment() { abandon_proof(); }

const identity::JoinToken& Enrolment::token() const {
  return caller() ? caller()->token : std::get<TokenAt>(credential_).token;
}

const core::Bytes* Enrolment::expected_key() const {
  if (invitation()) return &invitation()->key;
  return caller() && !caller()->key.empty() ? &caller()->key : nullptr;
}

void Enrolment::abandon_proof() {
  if (proof_) proof_->is_wanted = false;
}

void Enrolment::try_address() {
  const auto& address = addresses_[tried_];
  is_incoming_ = false;
  DialOptions options{.timeout = connect_timeout, .proxy = proxy_};
  if (const auto* const at = std::get_if<TokenAt>(&credential_)) options.from = at->from;
  dialler_ = std::make_unique<Dialler>(
      loop_, address, options, prng_.fork(address),
      DialHandlers{
          [this](std::unique_ptr<net::ByteStream> stream) { on_connected(std::move(stream)); },
          [this](const std::string& why) { on_unreachable(why); }});
  const auto now = loop_.now().instant;
  if (refusals_ != nullptr && now < refusals_->retry_at(address))
    return on_unreachable("not tried, because its recent handshakes have failed");
  timeout_.arm(now + answer_timeout);
  dialler_->try_soon();
}

bool Enrolment::accept_incoming(std::unique_ptr<net::ByteStream>& stream, core::BytesView first) {
  if (std::holds_alternative<TokenAt>(credential_)) return false;
  if (outcome_ || !callback_ || is_connected_) return false;
  const auto dial_token = identity::DialToken::find(first);
  if (!dial_token) return false;
  if (expected_key() && !dial_token->is_of_key(*expected_key())) return false;
  is_incoming_ = true;
  if (dialler_) dialler_->rest();
  next_try_.disarm();
  on_connected(std::move(stream));
  return true;
}

void Enrolment::on_connected(std::unique_ptr<net::ByteStream> stream) {
  timeout_.arm(loop_.now().instant + answer_timeout);
  is_connected_ = true;
  connected_at_ = loop_.now().instant;
  has_greeted_ = false;
  reader_ =
      FrameReader{self_.is_probe ? core::limits::hello_bytes_max : core::limits::welcome_bytes_max};
  auto session = is_incoming_ ? tls_.accept() : tls_.connect(stream->peer());
  stream_ = std::make_unique<identity::SecureStream>(std::move(session), std::move(stream),
                                                     &workers_, counters_);
  stream_->start({.on_ready = [this] { on_ready(); },
                  .on_bytes = [this](core::BytesView bytes) { on_bytes(bytes); },
                  .on_drained = [] {},
                  .on_closed = [this](const std::string& reason) { on_unreachable(reason); }});
}

// Before anything secret is sent.
void Enrolment::on_ready() {
  member_key_ = stream_->tls()->peer_key();
  if (!expected_key() || member_key_ == *expected_key()) {
    // The end that has accepted sends the first hello.
    if (is_incoming_) invitation() ? show_pass() : prove_token(unknown_cluster);
    return;
  }
  // An address inside the member's host or network may exist here, too.
  if (is_incoming_ || addresses_.size() > 1 || address() == self_.address) {
    return on_unreachable("a different node responded");
  }
  end(core::fail(core::Errc::refused,
                 "the node at " + addresses_[tried_] +
                     " did not create the invitation, or has changed its key since"));
}

void Enrolment::show_pass() {
  greet(invitation()->cluster,
        [work = before_pass_, pass = invitation()->pass]() -> core::Result<core::Bytes> {
          STARLING_TRY(work());
          return pass;
        });
}

void Enrolment::prove_token(core::ClusterId cluster) {
  greet(cluster,
        [token = token(), binding = stream_->tls()->binding()] { return token.prove(binding); });
}

void Enrolment::greet(core::ClusterId cluster,
                      std::function<core::Result<core::Bytes>()> make_proof) {
  proof_ = std::make_shared<Proof>();
  const bool is_taken = workers_.submit(
      [proof = proof_, make_proof = std::move(make_proof)] { proof->bytes = make_proof(); },
      [this, proof = proof_, cluster] {
        if (!proof->is_wanted) return;
        if (!proof->bytes) return end(core::fail(core::Errc::refused, proof->bytes.error().detail));
        auto ours = self_;
        auto& field = invitation() ? ours.pass : ours.token_proof;
        field = *proof->bytes;
        // A closed stream is reported by on_closed.
        static_cast<void>(stream_->write(make_frame(wire::encode_hello(ours, cluster))));
      });
  if (!is_taken) end(core::fail(core::Errc::refused, "this node is busy, try again"));
}

void Enrolment::on_bytes(core::BytesView bytes) {
  // A stranger at a seed's address must not hold this host for ever by sending slowly.
  const core::Duration longest =
      self_.is_probe ? 2 * answer_timeout : core::Duration{limits::link_handshake_longest};
  timeout_.arm(std::min(loop_.now().instant + answer_timeout, connected_at_ + longest));
  const auto read =
      reader_.read(bytes, [this](core::BytesView payload) { return on_payload(payload); });
  if (!read) end(core::fail(read.error().code, read.error().detail));
}

bool Enrolment::on_payload(core::BytesView payload) {
  if (outcome_) return false;
  if (!std::exchange(has_greeted_, true)) return on_hello(payload);
  end(judge_answer(payload));
  return false;
}

bool Enrolment::on_hello(core::BytesView payload) {
  const auto cluster = invitation() ? invitation()->cluster
                                    : wire::cluster_of_hello(payload).value_or(core::ClusterId{});
  const auto theirs = wire::decode_hello(payload, cluster, self_.versions);
  if (!theirs) {
    end(core::fail(theirs.error().code, fmt::format("the node at {} cannot invite this node: {}",
                                                    address(), theirs.error().detail)));
    return false;
  }
  announced_address_ = theirs->address;
  if (!is_incoming_) invitation() ? show_pass() : prove_token(cluster);
  return !outcome_;
}

Enrolment::Outcome Enrolment::judge_answer(core::BytesView payload) const {
  auto welcome = STARLING_TRY(wire::decode_welcome(payload));
  // This comparison need not take constant time: the right value is new in each session.
  if (!invitation() && welcome.token_proof != identity::token_answer(token().answer_key(),
                                                                     stream_->tls()->binding())) {
    return core::fail(core::Errc::foreign,
                      fmt::format("the node at {} does not know the token {}; check starling "
                                  "cluster token list on that node",
                                  address(), core::to_hex(token().id())));
  }
  if (!welcome.refusal.empty()) return core::fail(core::Errc::refused, welcome.refusal);
  return welcome;
}

void Enrolment::on_unreachable(const std::string& why) {
  if (outcome_) return;
  if (dialler_) dialler_->rest();
  const bool was_connected = is_connected_;
  close_stream();
  abandon_proof();
  timeout_.disarm();
  const auto now = loop_.now().instant;
  if (caller()) {
    if (now < waits_until_) return timeout_.arm(waits_until_);  // It may call again.
    return end(core::fail(core::Errc::unavailable, address() + ": " + why));
  }
  if (refusals_ != nullptr && was_connected && !is_incoming_) {
    // Each attempt has a new TLS context, so its handshake is about three times a resumed one.
    refusals_->on_refused(address(), {.cause = member_key_, .is_temporary = true, .shares = 3},
                          now);
  }
  if (!invitation()) {
    // A peer that has timed out instead must not hold this host up several times.
    const bool is_dropped = was_connected && now < connected_at_ + connect_timeout;
    if (!is_dropped || ++drops_ > drops_max)
      return end(core::fail(was_connected ? core::Errc::io : core::Errc::unavailable,
                            address() + ": " + why));
    return next_try_.arm(
        now + std::chrono::milliseconds{static_cast<std::int64_t>(prng_.below(drop_pause_ms_max))});
  }
  failure_ += (failure_.empty() ? "" : "; ") + addresses_[tried_] + ": " + why;
  tried_ = (tried_ + 1) % addresses_.size();
  if (tried_ != 0) return next_try_.arm(now);
  if (now < waits_until_) {
    failure_.clear();
    return next_try_.arm(now + round_pause);
  }
  end(core::fail(core::Errc::unavailable, "the inviting member cannot be reached: " + failure_));
}

void Enrolment::close_stream() {
  if (!std::exchange(is_connected_, false)) return;
  counters_.attempts.add(*stream_);
  stream_->close();
}

void Enrolment::end(Outcome outcome) {
  if (outcome_) return;
  outcome_ = std::move(outcome);
  abandon_proof();
  timeout_.disarm();
  if (dialler_) dialler_->rest();
  close_stream();
  report_.arm(loop_.now().instant);
}

}
