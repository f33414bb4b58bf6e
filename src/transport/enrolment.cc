#include "transport/enrolment.h"

#include <chrono>
#include <utility>

#include "core/limits.h"

namespace starling::transport {
namespace {

// For one address. The member signs the voucher meanwhile.
constexpr core::Duration answer_timeout = std::chrono::seconds{10};
// An operator waits until one of several addresses answers.
constexpr core::Duration connect_timeout = std::chrono::seconds{3};

}

Enrolment::Enrolment(net::EventLoop& loop, net::WorkerPool& workers, identity::Tls& tls,
                     identity::Invitation invitation, wire::Hello self, const core::Prng& prng,
                     std::move_only_function<void(Outcome)> callback)
    : loop_{loop},
      workers_{workers},
      tls_{tls},
      invitation_{std::move(invitation)},
      self_{std::move(self)},
      prng_{prng},
      callback_{std::move(callback)},
      timeout_{loop, [this] { on_unreachable("no answer in time"); }},
      report_{loop, [this] {
                auto callback_now = std::move(callback_);
                callback_now(*std::exchange(outcome_, std::nullopt));
              }} {
  try_address();
}

Enrolment::~Enrolment() = default;

void Enrolment::try_address() {
  const auto& address = invitation_.addresses[tried_];
  has_greeted_ = false;
  reader_ = FrameReader{core::limits::welcome_bytes_max};
  dialler_ = std::make_unique<Dialler>(
      loop_, address, DialOptions{.timeout = connect_timeout}, prng_.fork(address),
      DialHandlers{
          [this](std::unique_ptr<net::ByteStream> stream) { on_connected(std::move(stream)); },
          [this](const std::string& why) { on_unreachable(why); }});
  timeout_.arm(loop_.now().instant + answer_timeout);
  dialler_->try_soon();
}

void Enrolment::on_connected(std::unique_ptr<net::ByteStream> stream) {
  const auto address = stream->peer();
  stream_ = std::make_unique<identity::SecureStream>(tls_.connect(address), std::move(stream),
                                                     &workers_, counters_);
  stream_->start({.on_ready = [this] { on_ready(); },
                  .on_bytes = [this](core::BytesView bytes) { on_bytes(bytes); },
                  .on_drained = [] {},
                  .on_closed = [this](const std::string& reason) { on_unreachable(reason); }});
}

// Before anything secret is sent.
void Enrolment::on_ready() {
  if (stream_->tls()->peer_key() == invitation_.key) return;
  // An address inside the member's host may exist here, too.
  if (invitation_.addresses.size() > 1) return on_unreachable("another node is there");
  end(core::fail(core::Errc::refused,
                 "the node at " + invitation_.addresses[tried_] +
                     " is not the one that made the invitation, or has a new key since"));
}

void Enrolment::on_bytes(core::BytesView bytes) {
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
    auto ours = self_;
    ours.pass = invitation_.pass;
    return stream_->write(make_frame(wire::encode_hello(ours, invitation_.cluster)));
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
  if (++tried_ < invitation_.addresses.size()) return try_address();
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
