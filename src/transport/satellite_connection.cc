#include "transport/satellite_connection.h"

#include <algorithm>
#include <utility>

#include "identity/dial_token.h"

namespace starling::transport {
namespace {

constexpr std::string_view satellite_name_suffix = ".satellite";

std::unique_ptr<net::ByteStream> tuned(std::unique_ptr<net::ByteStream> stream) {
  stream->use_bbr();
  stream->outlive_outages();
  stream->limit_unsent(limits::satellite_unsent_bytes_max);
  return stream;
}

}

std::string satellite_server_name(core::BytesView digest_key) {
  // Members never look for the key of a satellite in its token.
  constexpr core::BytesView any_key = "satellite";
  return identity::DialToken::make(digest_key.empty() ? any_key : digest_key, any_key) +
         std::string{satellite_name_suffix};
}

bool is_from_satellite(core::BytesView first) { return first.contains(satellite_name_suffix); }

core::Bytes SatelliteCompression::compress(core::Bytes message, const satellite::Scope& scope) {
  if (!options_.compresses || options_.uncompressed_databases[scope.database]) return message;
  if (auto compressed = compressor_.compress(message)) return *std::move(compressed);
  return message;
}

core::Result<core::Bytes> SatelliteCompression::expand(core::Bytes message) {
  if (is_compressed(message)) return compressor_.decompress(message);
  return message;
}

SatelliteConnection::SatelliteConnection(net::EventLoop& loop, net::WorkerPool& workers,
                                         std::shared_ptr<identity::TlsSession> tls,
                                         std::unique_ptr<net::ByteStream> stream,
                                         SatelliteTimes times, pacing::Traffic& traffic)
    : loop_{loop},
      times_{times},
      traffic_{traffic},
      address_{stream->peer()},
      stream_{std::move(tls), tuned(std::move(stream)), &workers, stream_traffic_} {}

void SatelliteConnection::start(std::size_t message_bytes_max, Handlers handlers) {
  message_bytes_max_ = message_bytes_max;
  handlers_ = std::move(handlers);
  timer_.arm(loop_.now().instant + times_.greeting);
  stream_.start({.on_ready = [this] { handlers_.on_ready(); },
                 .on_bytes = [this](core::BytesView bytes) { on_bytes(bytes); },
                 .on_drained = [this] { pump(); },
                 .on_closed = [this](const std::string& reason) { end(End::lost, reason); }});
}

void SatelliteConnection::keep_alive(std::size_t message_bytes_max) {
  message_bytes_max_ = message_bytes_max;
  is_greeting_ = false;
  timer_.arm(loop_.now().instant + times_.keepalive);
}

// ---- receiving ----------------------------------------------------------------------------------

void SatelliteConnection::on_bytes(core::BytesView bytes) {
  heard_at_ = loop_.now().instant;
  has_uncounted_traffic_ = true;
  const auto read = reader_.read(bytes, [this](core::BytesView payload) {
    on_frame(reader_.kind(), payload);
    return is_open_;
  });
  if (!read) end(End::violation, "it sent an invalid frame: " + read.error().detail);
}

void SatelliteConnection::on_frame(FrameKind kind, core::BytesView payload) {
  if (kind == FrameKind::whole && payload.empty()) return handlers_.on_keepalive();
  if (kind == FrameKind::whole && is_greeting_)
    return end(End::member_hello, "its release does not support satellites");
  if (kind != FrameKind::part && kind != FrameKind::end)
    return end(End::violation, "it sent a frame of the wrong kind");
  if (kind == FrameKind::part && payload.size() < limits::satellite_part_bytes)
    return end(End::violation, "it sent a part that is too short");
  if (incoming_.size() + payload.size() > message_bytes_max_)
    return end(End::violation, "it sent a message that is too long");
  incoming_ += payload;
  kind == FrameKind::end ? handlers_.on_message(std::exchange(incoming_, {})) : handlers_.on_part();
}

// ---- sending ------------------------------------------------------------------------------------

void SatelliteConnection::send(core::Bytes message) {
  if (!is_open_) return;
  outgoing_.push_back({std::move(message)});
  pump();
}

void SatelliteConnection::send_keepalive() { write({}, FrameKind::whole); }

// A message is encrypted piece by piece, as the network accepts it.
void SatelliteConnection::pump() {
  while (!outgoing_.empty()) {
    auto& [message, sent] = outgoing_.front();
    const auto part = core::BytesView{message}.substr(sent, limits::satellite_part_bytes);
    const bool is_last = sent + part.size() == message.size();
    if (!write(part, is_last ? FrameKind::end : FrameKind::part)) return;
    sent += part.size();
    if (is_last) outgoing_.pop_front();
  }
}

bool SatelliteConnection::write(core::BytesView payload, FrameKind kind) {
  if (!stream_.write(make_frame(payload, kind))) return false;
  sent_at_ = loop_.now().instant;
  has_uncounted_traffic_ = true;
  return true;
}

std::size_t SatelliteConnection::queued_bytes() const {
  if (!is_open_) return 0;
  auto bytes = stream_.stream().queued_bytes();
  for (const auto& one : outgoing_) bytes += one.message.size();
  return bytes;
}

// ---- time, and the end --------------------------------------------------------------------------

void SatelliteConnection::on_time() {
  const auto now = loop_.now().instant;
  if (is_greeting_) return end(End::lost, "timed out waiting for a response");
  if (now >= heard_at_ + times_.silence) return end(End::lost, "timed out waiting for data");
  // Otherwise a peer that only sends keepalives could keep a large message in memory for ever.
  const bool is_full = stream_.stream().is_full() || !outgoing_.empty();
  if (is_full && now >= sent_at_ + 2 * times_.silence)
    return end(End::lost, "it has stopped reading");
  if (!is_full && now >= sent_at_ + times_.keepalive) send_keepalive();
  const auto keepalive_at = sent_at_ + times_.keepalive;
  timer_.arm(std::min(heard_at_ + times_.silence,
                      keepalive_at > now ? keepalive_at : now + times_.keepalive));
}

void SatelliteConnection::count_traffic() {
  if (is_open_ && std::exchange(has_uncounted_traffic_, false)) traffic_ += stream_.take_traffic();
}

void SatelliteConnection::close() {
  if (!std::exchange(is_open_, false)) return;
  traffic_ += stream_.take_traffic();
  timer_.disarm();
  stream_.close();
  outgoing_.clear();
}

void SatelliteConnection::end(End how, const std::string& reason) {
  if (!is_open_) return;
  close();
  handlers_.on_closed(how, reason);
}

}
