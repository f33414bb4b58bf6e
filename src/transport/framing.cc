#include "transport/framing.h"

#include <algorithm>
#include <cstdint>
#include <string>

#include "core/assert.h"

namespace starling::transport {
namespace {

// Buffers above this size are freed after use.
constexpr std::size_t buffer_bytes_kept = 64 * 1024;
constexpr std::size_t payload_bytes_end = 1 << 24;

}

core::Bytes make_frame(core::BytesView payload, FrameKind kind) {
  STARLING_ASSERT(payload.size() < payload_bytes_end);
  core::Bytes frame;
  frame.reserve(frame_header_bytes + payload.size());
  for (std::size_t i = 0; i < frame_header_bytes - 1; ++i) {
    frame += static_cast<char>(payload.size() >> (8 * i));
  }
  frame += static_cast<char>(kind);
  return frame += payload;
}

core::Result<void> FrameReader::read_header(core::BytesView& bytes) {
  while (header_bytes_ < header_.size() && !bytes.empty()) {
    header_[header_bytes_++] = static_cast<unsigned char>(bytes.front());
    bytes.remove_prefix(1);
  }
  if (header_bytes_ < header_.size()) return {};
  payload_bytes_ = 0;
  for (std::size_t i = 0; i < header_.size() - 1; ++i) {
    payload_bytes_ |= std::size_t{header_[i]} << (8 * i);
  }
  if (payload_bytes_ > payload_bytes_max_) {
    return core::fail(core::Errc::over_limit,
                      "frame too long: " + std::to_string(payload_bytes_) + " bytes");
  }
  if (header_.back() > static_cast<unsigned char>(frame_kind_last)) {
    return core::fail(core::Errc::malformed, "unrecognised frame type");
  }
  kind_ = static_cast<FrameKind>(header_.back());
  return {};
}

core::Result<void> FrameReader::read(core::BytesView bytes,
                                     const std::function<bool(core::BytesView)>& take) {
  while (!bytes.empty()) {
    if (header_bytes_ < header_.size()) {
      STARLING_TRY(read_header(bytes));
      if (header_bytes_ < header_.size()) return {};
    }
    const auto part = bytes.substr(0, payload_bytes_ - payload_.size());
    payload_.append(part);
    bytes.remove_prefix(part.size());
    if (payload_.size() < payload_bytes_) return {};

    header_bytes_ = 0;
    if (!take(payload_)) return {};
    if (payload_.capacity() > buffer_bytes_kept) {
      payload_ = {};
    } else {
      payload_.clear();
    }
  }
  return {};
}

}
