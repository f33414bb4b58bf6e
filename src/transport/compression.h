#pragma once
// Compresses individual messages with zstd. No state carries over between messages, so links can
// share a compressed message and need no compression memory of their own.
//
// A compressed message is one zstd frame that declares its uncompressed size, plus optional
// padding. No wire/ encoding starts with zstd's magic number, so uncompressed messages need no
// marker.

#include <cstddef>
#include <memory>
#include <optional>

#include "core/bytes.h"
#include "core/result.h"

namespace starling::transport {

bool is_compressed(core::BytesView message);
bool has_compressible_size(std::size_t plain_bytes);

// Holds zstd's working memory: up to 700 KiB, allocated on first use.
class Compressor {
 public:
  Compressor();
  ~Compressor();

  // Returns nothing if the size is outside the limits, or if compression saves less than an eighth.
  std::optional<core::Bytes> compress(core::BytesView plain);
  // Accepts any bytes. Checks the stated size against the limits before it allocates memory.
  core::Result<core::Bytes> decompress(core::BytesView message);

 private:
  struct Contexts;
  std::unique_ptr<Contexts> contexts_;
};

}
