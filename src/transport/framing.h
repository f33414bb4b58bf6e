#pragma once
// Stream framing. A frame consists of a three-byte little-endian length, one byte for the kind, and
// the payload. An empty frame is a keepalive.

#include <cstddef>
#include <functional>

#include "core/bytes.h"
#include "core/result.h"

namespace starling::transport {

inline constexpr std::size_t frame_header_bytes = 4;

enum class FrameKind : unsigned char {
  whole = 0,  // A message of the handshake, or a keepalive.
  // The following belong to links that are up: see link_buffer.h.
  part = 1,         // A part of a message; more parts follow.
  end = 2,          // The last part of a message.
  urgent = 3,       // A whole small message. It may pass between the parts of a large one.
  received = 4,     // How many parts, ends and urgent messages have arrived, in up to 8 bytes.
  repair_part = 5,  // Like `part`, for a message of a repair.
};
inline constexpr auto frame_kind_last = FrameKind::repair_part;

// `payload` preceded by its header. The payload is below 16 MiB.
core::Bytes make_frame(core::BytesView payload, FrameKind kind = FrameKind::whole);

// Reassembles frames from received bytes. Uses at most twice the memory of what has arrived,
// whatever length a header claims.
class FrameReader {
 public:
  explicit FrameReader(std::size_t payload_bytes_max) : payload_bytes_max_{payload_bytes_max} {}

  // Applies to frames whose header has not been read yet.
  void limit_payload(std::size_t bytes_max) { payload_bytes_max_ = bytes_max; }

  // Passes each complete payload to `take`. The payload is valid during the call and starts at a
  // multiple of eight bytes; kind() is that of its frame. If `take` returns false, or after an
  // error, the stream must not be read further.
  core::Result<void> read(core::BytesView bytes,
                          const std::function<bool(core::BytesView payload)>& take);
  FrameKind kind() const { return kind_; }

 private:
  core::Result<void> read_header(core::BytesView& bytes);

  std::size_t payload_bytes_max_;
  core::Bytes header_;
  std::size_t payload_bytes_ = 0;  // This and the kind are known once the header is complete.
  FrameKind kind_ = FrameKind::whole;
  core::Bytes payload_;
};

}
