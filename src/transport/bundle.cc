#include "transport/bundle.h"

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
  message.remove_prefix(bundle_marker.size());
  std::vector<core::BytesView> frames;
  while (!message.empty()) {
    if (frames.size() == limits::bundle_frames_max) {
      return core::fail(core::Errc::over_limit, "too many frames in a bundle");
    }
    const auto length = core::from_little_endian(message.substr(0, bundled_length_bytes));
    if (message.size() < bundled_length_bytes + length) {
      return core::fail(core::Errc::malformed, "truncated bundle");
    }
    frames.push_back(message.substr(bundled_length_bytes, length));
    message.remove_prefix(bundled_length_bytes + length);
  }
  return frames;
}

}
