#include "transport/framing.h"

#include <string>

#include "core/assert.h"
#include "core/little_endian.h"

namespace starling::transport {
namespace {

// Buffers above this size are freed after use.
constexpr std::size_t buffer_bytes_kept = 64 * 1024;
constexpr std::size_t payload_bytes_end = 1 << 24;
constexpr std::size_t frame_length_bytes = frame_header_bytes - 1;

}

core::Bytes make_frame(core::BytesView payload, FrameKind kind) {
  STARLING_ASSERT(payload.size() < payload_bytes_end);
  core::Bytes frame;
  frame.reserve(frame_header_bytes + payload.size());
  core::append_little_endian(frame, payload.size(), frame_length_bytes);
  frame += static_cast<char>(kind);
  return frame += payload;
}

core::Result<void> FrameReader::read_header(core::BytesView& bytes) {
  const auto part = bytes.substr(0, frame_header_bytes - header_.size());
  header_.append(part);
  bytes.remove_prefix(part.size());
  if (header_.size() < frame_header_bytes) return {};
  payload_bytes_ = core::from_little_endian(core::BytesView{header_}.substr(0, frame_length_bytes));
  if (payload_bytes_ > payload_bytes_max_) {
    return core::fail(core::Errc::over_limit,
                      "frame too long: " + std::to_string(payload_bytes_) + " bytes");
  }
  if (static_cast<FrameKind>(header_.back()) > frame_kind_last) {
    return core::fail(core::Errc::malformed, "unrecognised frame type");
  }
  kind_ = static_cast<FrameKind>(header_.back());
  return {};
}

core::Result<void> FrameReader::read(core::BytesView bytes,
                                     const std::function<bool(core::BytesView)>& take) {
  while (!bytes.empty()) {
    if (header_.size() < frame_header_bytes) {
      STARLING_TRY(read_header(bytes));
      if (header_.size() < frame_header_bytes) return {};
    }
    const auto part = bytes.substr(0, payload_bytes_ - payload_.size());
    payload_.append(part);
    bytes.remove_prefix(part.size());
    if (payload_.size() < payload_bytes_) return {};

    header_.clear();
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
