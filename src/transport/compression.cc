#include "transport/compression.h"

#include <zstd.h>

#include <algorithm>
#include <array>

#include "core/assert.h"
#include "core/little_endian.h"
#include "transport/limits.h"

namespace starling::transport {
namespace {

constexpr int zstd_level = 1;
constexpr core::BytesView zstd_magic = "\x28\xB5\x2F\xFD";

// Each block can make the decoder build new tables, which takes microseconds however small the
// block is. `frame` is a complete frame (RFC 8878, section 3.1.1).
std::size_t count_zstd_blocks(core::BytesView frame) {
  constexpr std::size_t block_header_bytes = 3;
  constexpr std::array<std::size_t, 4> dictionary_id_bytes{0, 1, 2, 4};
  const auto descriptor = core::from_little_endian(frame.substr(zstd_magic.size(), 1));
  const std::size_t window_bytes = (descriptor & 0x20) == 0 ? 1 : 0;
  const auto size_bytes = std::size_t{1} << (descriptor >> 6);  // The frame states its size.
  auto at = zstd_magic.size() + 1 + window_bytes + dictionary_id_bytes[descriptor & 3] + size_bytes;
  std::size_t blocks = 0;
  for (bool is_last = false; !is_last && at < frame.size(); ++blocks) {
    const auto header = core::from_little_endian(frame.substr(at, block_header_bytes));
    const bool is_repeated_byte = (header >> 1 & 3) == 1;
    is_last = (header & 1) != 0;
    at += block_header_bytes + (is_repeated_byte ? 1 : header >> 3);
  }
  return blocks;
}

bool has_too_many_blocks(core::BytesView frame, std::size_t plain_bytes) {
  return count_zstd_blocks(frame) > 1 + plain_bytes / limits::compressed_block_bytes_least;
}

}

bool is_compressed(core::BytesView message) { return message.starts_with(zstd_magic); }

bool has_compressible_size(std::size_t plain_bytes) {
  return plain_bytes >= limits::compressible_bytes_least &&
         plain_bytes <= limits::compressible_bytes_max;
}

struct Compressor::Contexts {
  std::unique_ptr<ZSTD_CCtx, decltype(&ZSTD_freeCCtx)> encoder{nullptr, ZSTD_freeCCtx};
  std::unique_ptr<ZSTD_DCtx, decltype(&ZSTD_freeDCtx)> decoder{nullptr, ZSTD_freeDCtx};
};

Compressor::Compressor() : contexts_{std::make_unique<Contexts>()} {}
Compressor::~Compressor() = default;

std::optional<core::Bytes> Compressor::compress(core::BytesView plain) {
  if (!has_compressible_size(plain.size())) return std::nullopt;
  auto& encoder = contexts_->encoder;
  if (!encoder) encoder.reset(ZSTD_createCCtx());
  STARLING_ASSERT(encoder != nullptr);

  const auto capacity = plain.size() - plain.size() / 8;
  const auto buffer = std::make_unique_for_overwrite<char[]>(capacity);
  const auto size = ZSTD_compressCCtx(encoder.get(), buffer.get(), capacity, plain.data(),
                                      plain.size(), zstd_level);
  if (ZSTD_isError(size) != 0) return std::nullopt;
  const core::BytesView frame{buffer.get(), size};
  // A later version of zstd may choose smaller blocks.
  if (has_too_many_blocks(frame, plain.size())) return std::nullopt;
  core::Bytes message(std::max(size, (plain.size() - 1) / limits::expansion_max + 1), '\0');
  std::ranges::copy(frame, message.begin());
  return message;
}

core::Result<core::Bytes> Compressor::decompress(core::BytesView message) {
  const auto damaged = [] {
    return core::fail(core::Errc::malformed, "corrupt compressed message");
  };
  // This also keeps input away from zstd's decoders of legacy formats.
  if (!is_compressed(message)) return damaged();
  const auto size = ZSTD_getFrameContentSize(message.data(), message.size());
  if (size == ZSTD_CONTENTSIZE_UNKNOWN || size == ZSTD_CONTENTSIZE_ERROR) return damaged();
  if (size > std::min(limits::compressible_bytes_max, limits::expansion_max * message.size())) {
    return core::fail(core::Errc::over_limit, "a compressed message exceeds the expansion limit");
  }
  const auto frame_bytes = ZSTD_findFrameCompressedSize(message.data(), message.size());
  if (ZSTD_isError(frame_bytes) != 0) return damaged();
  const auto frame = message.substr(0, frame_bytes);
  if (has_too_many_blocks(frame, size)) {
    return core::fail(core::Errc::over_limit, "a compressed message has too many blocks");
  }

  auto& decoder = contexts_->decoder;
  if (!decoder) decoder.reset(ZSTD_createDCtx());
  STARLING_ASSERT(decoder != nullptr);
  // Unlike the streaming interface, this call allocates no window, whatever the frame asks for.
  core::Bytes plain(size, '\0');
  const auto written =
      ZSTD_decompressDCtx(decoder.get(), plain.data(), plain.size(), frame.data(), frame.size());
  if (written != plain.size()) return damaged();
  return plain;
}

}
