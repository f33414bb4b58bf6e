#include "transport/bundle.h"

#include "core/byte_reader.h"
#include "core/little_endian.h"
#include "transport/limits.h"

namespace starling::transport {
namespace {

// The successor of zstd's magic number.
constexpr core::BytesView bundle_marker = "\x28\xB5\x2F\xFE";
constexpr std::size_t bundled_length_bytes = 4;

}

void append_to_bundle(core::Bytes& bundle, core::BytesView frame) {
  if (bundle.empty()) bundle = bundle_marker;
  core::append_little_endian(bundle, frame.size(), bundled_length_bytes);
  bundle += frame;
}

core::Result<std::vector<core::BytesView>> split_bundle(core::BytesView message) {
  if (!message.starts_with(bundle_marker)) return std::vector{message};
  core::ByteReader in{message.substr(bundle_marker.size())};
  std::vector<core::BytesView> frames;
  while (!in.is_at_end()) {
    if (frames.size() == limits::bundle_frames_max) {
      return core::fail(core::Errc::over_limit, "too many frames in a bundle");
    }
    frames.push_back(in.length_prefixed(bundled_length_bytes));
    if (in.is_truncated()) return core::fail(core::Errc::malformed, "truncated bundle");
  }
  return frames;
}

}
