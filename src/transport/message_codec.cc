#include "transport/message_codec.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "gossip/coalescing.h"
#include "transport/bundle.h"
#include "transport/limits.h"
#include "wire/codec.h"

namespace starling::transport {
namespace {

// Null unless the frame has rumours with records. Only such frames are bundled and shared.
const gossip::Rumours* rumours_in(const node::Frame& frame) {
  const auto* const rumours = std::get_if<gossip::Rumours>(&frame.body);
  return rumours != nullptr && !rumours->records->empty() ? rumours : nullptr;
}

// Empty unless the frame has rumours, a delta or a repair batch.
std::span<const ports::KeyedRecord> records_in(const node::Frame& frame) {
  if (const auto* rumours = std::get_if<gossip::Rumours>(&frame.body)) return *rumours->records;
  if (const auto* delta = std::get_if<gossip::Delta>(&frame.body)) return delta->records;
  const auto* const message = std::get_if<reconcile::Message>(&frame.body);
  if (message == nullptr) return {};
  if (const auto* const records = reconcile::records_in(*message)) return *records;
  return {};
}

}

std::span<const node::Frame> first_bundle(std::span<const node::Frame> frames) {
  std::size_t count = 0;
  for (std::size_t bytes = 0; count < std::min(frames.size(), limits::bundle_frames_max); ++count) {
    const auto* const rumours = rumours_in(frames[count]);
    if (rumours == nullptr) break;
    bytes += gossip::size_of(rumours->records);
    if (bytes > limits::bundle_bytes_max) break;
  }
  return frames.first(std::max<std::size_t>(count, 1));
}

MessageCodec::MessageCodec(const CodecOptions& options, core::Instant now)
    : options_{options},
      rumour_budget_{{.per_second = limits::compressed_rumour_bytes_per_second,
                      .burst = limits::compressed_rumour_bytes_per_second},
                     now} {}

LinkBuffer::Message MessageCodec::encode(std::span<const node::Frame> bundle, std::uint16_t version,
                                         core::Instant now) {
  if (rumours_in(bundle.front()) == nullptr) return make(bundle, version, now);
  std::vector<SharingKey> keys;
  keys.reserve(bundle.size());
  for (const auto& frame : bundle) keys.push_back(key_of(frame));

  std::erase_if(recent_, [](const Recent& one) { return one.message.expired(); });
  for (auto one = recent_.begin(); one != recent_.end(); ++one) {
    if (one->keys != keys || one->version != version) continue;
    std::rotate(one, one + 1, recent_.end());
    return recent_.back().message.lock();
  }
  auto message = make(bundle, version, now);
  if (recent_.size() >= limits::shared_messages_max) recent_.erase(recent_.begin());
  recent_.push_back({.keys = std::move(keys), .version = version, .message = message});
  return message;
}

MessageCodec::SharingKey MessageCodec::key_of(const node::Frame& frame) const {
  // This stops compiling when Frame gets another field, which then belongs in the key.
  const auto& [hlc, body, clock] = frame;
  const auto& rumours = std::get<gossip::Rumours>(body);
  SharingKey key{.records = rumours.records.identity(), .rumours = rumours, .clock = clock};
  key.rumours.records = no_records_;
  // Like `hlc`, these change with time. A link that is ready later must not need its own copy.
  key.clock.wall_behind_ms = key.clock.wall_ahead_ms = key.clock.lead_ms = 0;
  return key;
}

LinkBuffer::Message MessageCodec::make(std::span<const node::Frame> bundle, std::uint16_t version,
                                       core::Instant now) {
  core::Bytes bytes;
  for (const auto& frame : bundle) {
    auto encoded = wire::encode_link_frame(frame, version);
    if (bundle.size() == 1) {
      bytes = std::move(encoded);
    } else {
      append_to_bundle(bytes, encoded);
    }
  }
  if (may_compress(bundle, bytes.size(), now)) {
    if (auto compressed = compressor_.compress(bytes)) bytes = *std::move(compressed);
  }
  return std::make_shared<const core::Bytes>(std::move(bytes));
}

// Repair needs no budget here: its own rate limit protects clients.
bool MessageCodec::may_compress(std::span<const node::Frame> bundle, std::size_t bytes,
                                core::Instant now) {
  if (!options_.compresses || !has_compressible_size(bytes)) return false;
  if (records_in(bundle.front()).empty() || has_uncompressed_database(bundle)) return false;
  return !std::holds_alternative<gossip::Rumours>(bundle.front().body) ||
         rumour_budget_.take(bytes, now);
}

bool MessageCodec::has_uncompressed_database(std::span<const node::Frame> bundle) const {
  if (options_.uncompressed_databases.none()) return false;
  for (const auto& frame : bundle) {
    for (const auto& record : records_in(frame)) {
      const auto space = core::space_of(core::key_for_users(record.key));
      if (space < core::databases && options_.uncompressed_databases[space]) return true;
    }
  }
  return false;
}

core::Result<void> MessageCodec::decode(core::BytesView message, std::uint16_t version,
                                        core::FunctionRef<void(node::Frame&)> take) {
  core::Bytes plain;
  if (is_compressed(message)) {
    plain = STARLING_TRY(compressor_.decompress(message));
    message = plain;
  }
  const auto parts = STARLING_TRY(split_bundle(message));
  for (const auto part : parts) {
    auto frame = STARLING_TRY(wire::decode_link_frame(part, version));
    take(frame);
  }
  return {};
}

}
