#include "transport/enrolment.h"

#include <chrono>
#include <utility>

#include "core/limits.h"
#include "identity/dial_token.h"

namespace starling::transport {
namespace {

// For the handshake, and then between two parts of the answer. The member signs the voucher
// meanwhile.
constexpr core::Duration answer_timeout = std::chrono::seconds{10};
// An operator waits until one of several addresses answers.
constexpr core::Duration connect_timeout = std::chrono::seconds{3};
constexpr core::Duration round_pause = std::chrono::seconds{2};

}

Enrolment::Enrolment(net::EventLoop& loop, net::WorkerPool& workers, identity::Tls& tls,
                     identity::Invitation invitation, wire::Hello self, const core::Prng& prng,
                     std::move_only_function<void(Outcome)> callback, core::Duration wait,
                     ProxyOptions proxy)
    : loop_{loop},
      workers_{workers},
      tls_{tls},
      invitation_{std::move(invitation)},
      self_{std::move(self)},
      prng_{prng},
      callback_{std::move(callback)},
      waits_until_{loop.now().instant + wait},
      proxy_{proxy},
      timeout_{loop, [this] { on_unreachable("no answer in time"); }},
      next_try_{loop, [this] { try_address(); }},
      report_{loop, [this] {
                auto callback_now = std::exchange(callback_, nullptr);
                callback_now(*std::exchange(outcome_, std::nullopt));
              }} {
  try_address();
}

Enrolment::~Enrolment() = default;

void Enrolment::try_address() {
  const auto& address = invitation_.addresses[tried_];
  is_incoming_ = false;
  dialler_ = std::make_unique<Dialler>(
      loop_, address, DialOptions{.timeout = connect_timeout, .proxy = proxy_}, prng_.fork(address),
      DialHandlers{
          [this](std::unique_ptr<net::ByteStream> stream) { on_connected(std::move(stream)); },
          [this](const std::string& why) { on_unreachable(why); }});
  timeout_.arm(loop_.now().instant + answer_timeout);
  dialler_->try_soon();
}

bool Enrolment::take(std::unique_ptr<net::ByteStream>& stream, core::BytesView first) {
  if (outcome_ || !callback_ || is_connected_) return false;
  const auto token = identity::DialToken::find(first);
  if (!token || !token->is_of_key(invitation_.key)) return false;
  is_incoming_ = true;
  dialler_->rest();
  next_try_.disarm();
  on_connected(std::move(stream));
  return true;
}

void Enrolment::on_connected(std::unique_ptr<net::ByteStream> stream) {
  timeout_.arm(loop_.now().instant + answer_timeout);
  is_connected_ = true;
  has_greeted_ = false;
  reader_ = FrameReader{core::limits::welcome_bytes_max};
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
  if (stream_->tls()->peer_key() == invitation_.key) {
    if (is_incoming_) show_pass();  // The end that has accepted sends the first hello.
    return;
  }
  // An address inside the member's host or network may exist here, too.
  if (is_incoming_ || invitation_.addresses.size() > 1 || address() == self_.address) {
    return on_unreachable("another node is there");
  }
  end(core::fail(core::Errc::refused,
                 "the node at " + invitation_.addresses[tried_] +
                     " is not the one that made the invitation, or has a new key since"));
}

bool Enrolment::show_pass() {
  auto ours = self_;
  ours.pass = invitation_.pass;
  return stream_->write(make_frame(wire::encode_hello(ours, invitation_.cluster)));
}

void Enrolment::on_bytes(core::BytesView bytes) {
  timeout_.arm(loop_.now().instant + answer_timeout);
  const auto read =
      reader_.read(bytes, [this](core::BytesView payload) { return on_payload(payload); });
  if (!read) end(core::fail(read.error().code, read.error().detail));
}

bool Enrolment::on_payload(core::BytesView payload) {
  if (outcome_) return false;
  if (!std::exchange(has_greeted_, true)) {
    const auto theirs = wire::decode_hello(payload, invitation_.cluster, self_.versions);
    if (!theirs) {
      end(core::fail(theirs.error().code, "the node at " + invitation_.addresses[tried_] +
                                              " cannot invite this one: " + theirs.error().detail));
      return false;
    }
    return is_incoming_ || show_pass();
  }
  auto welcome = wire::decode_welcome(payload);
  if (welcome && !welcome->refusal.empty()) {
    end(core::fail(core::Errc::refused, welcome->refusal));
  } else {
    end(std::move(welcome));
  }
  return false;
}

void Enrolment::on_unreachable(const std::string& why) {
  if (outcome_) return;
  trouble_ += (trouble_.empty() ? "" : "; ") + invitation_.addresses[tried_] + ": " + why;
  dialler_->rest();
  if (stream_) stream_->close();
  is_connected_ = false;
  timeout_.disarm();
  const auto now = loop_.now().instant;
  tried_ = (tried_ + 1) % invitation_.addresses.size();
  if (tried_ != 0) return next_try_.arm(now);
  if (now < waits_until_) {
    trouble_.clear();
    return next_try_.arm(now + round_pause);
  }
  end(core::fail(core::Errc::unavailable, "the inviting member cannot be reached: " + trouble_));
}

void Enrolment::end(Outcome outcome) {
  if (outcome_) return;
  outcome_ = std::move(outcome);
  timeout_.disarm();
  dialler_->rest();
  if (stream_) stream_->close();
  report_.arm(loop_.now().instant);
}

}
