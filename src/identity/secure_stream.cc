#include "identity/secure_stream.h"

#include <chrono>
#include <utility>

#include "core/assert.h"
#include "identity/limits.h"

namespace starling::identity {
namespace {

constexpr core::Duration alert_timeout = std::chrono::seconds{1};

}

struct SecureStream::HandshakeStep {
  std::shared_ptr<TlsSession> tls;
  core::Bytes bytes;  // Received before the step, to be sent after it.
  std::size_t size;   // Of what was received.
  core::Result<void> outcome;
};

SecureStream::SecureStream(std::shared_ptr<TlsSession> tls, std::unique_ptr<net::ByteStream> stream,
                           net::WorkerPool* workers, StreamTraffic& traffic)
    : stream_{std::move(stream)},
      tls_{std::move(tls)},
      workers_{workers},
      traffic_{traffic},
      is_ready_{tls_ == nullptr} {}

void SecureStream::start(SecureHandlers handlers) {
  handlers_ = std::move(handlers);
  const auto on_ended = [this]() -> std::move_only_function<void()> {
    if (!handlers_.on_ended) return {};
    return [this] { is_ready_ ? on_end() : end("closed by the peer"); };
  };
  stream_->start({.on_bytes = [this](core::BytesView bytes) { on_received(bytes); },
                  .on_drained = [this] { handlers_.on_drained(); },
                  .on_ended = on_ended(),
                  .on_closed = [this](const std::string& reason) { end(reason); }});
  if (!is_ready_) shake_hands({});
}

bool SecureStream::write(core::Bytes plain) {
  if (!stream_ || !is_ready_) return false;
  // TLS takes nothing back, so the queue must have room before the bytes are encrypted.
  if (tls_) {
    if (stream_->is_full() || !tls_->write(plain)) return false;
    plain = tls_->take_output();
  }
  const auto size = plain.size();
  if (!stream_->write(std::move(plain))) return false;
  traffic_.bytes_out += size;
  return true;
}

void SecureStream::finish(core::Duration timeout) { stream_->finish(timeout); }

void SecureStream::close() { stream_.reset(); }

void SecureStream::pause_reading() {
  is_paused_ = true;
  stream_->pause_reading();
}

void SecureStream::resume_reading() {
  is_paused_ = false;
  if (!is_stepping_) stream_->resume_reading();
}

void SecureStream::on_received(core::BytesView bytes) {
  traffic_.bytes_in += bytes.size();
  if (!tls_) return handlers_.on_bytes(bytes);
  // After its end TLS would keep these bytes for good. During a step they come only after finish().
  if (has_ended_ || is_stepping_) return;
  if (is_ready_) {
    tls_->receive(bytes);
    return decrypt();
  }
  if (!failure_.empty()) return;
  shake_hands(core::Bytes{bytes});
}

void SecureStream::shake_hands(core::Bytes received) {
  STARLING_ASSERT(!is_stepping_);
  is_stepping_ = true;
  stream_->pause_reading();
  const auto size = received.size();
  auto step =
      std::make_shared<HandshakeStep>(tls_, std::move(received), size, core::Result<void>{});
  const bool is_taken = workers_->submit(
      [step] {
        step->tls->receive(step->bytes);
        step->outcome = step->tls->shake_hands();
        step->bytes = step->tls->take_output();
      },
      [this, step, alive = std::weak_ptr{alive_}] {
        if (!alive.expired() && stream_) on_step(*step);
      });
  if (!is_taken) end("too many concurrent handshakes");
}

void SecureStream::on_step(HandshakeStep& step) {
  is_stepping_ = false;
  if (!is_paused_) stream_->resume_reading();
  send(std::move(step.bytes));
  if (!step.outcome) {
    // The last bytes tell the peer the reason.
    failure_ = step.outcome.error().detail;
    return stream_->finish(alert_timeout);
  }
  if (!tls_->is_established()) {
    handshake_bytes_ += step.size;
    if (handshake_bytes_ > limits::handshake_bytes_max) {
      end("the handshake exceeded the size limit");
    }
    return;
  }
  is_ready_ = true;
  handlers_.on_ready();
  if (!stream_) return;
  decrypt();
}

void SecureStream::decrypt() {
  const auto outcome = tls_->read([this](core::BytesView plain) {
    handlers_.on_bytes(plain);
    return stream_ != nullptr;
  });
  if (!stream_) return;
  send(tls_->take_output());
  if (outcome) return;
  const bool is_end = handlers_.on_ended && tls_->has_ended();
  is_end ? on_end() : end(outcome.error().detail);
}

void SecureStream::on_end() {
  if (!std::exchange(has_ended_, true)) handlers_.on_ended();
}

void SecureStream::send(core::Bytes bytes) {
  if (bytes.empty()) return;
  traffic_.bytes_out += bytes.size();
  static_cast<void>(stream_->write(std::move(bytes)));  // A closed stream is reported by on_closed.
}

void SecureStream::end(const std::string& reason) {
  handlers_.on_closed(failure_.empty() ? reason : failure_);
}

}
