#include "transport/compression.h"

#include <doctest/doctest.h>

#include <string>

#include "core/little_endian.h"
#include "core/prng.h"
#include "support/records.h"
#include "transport/bundle.h"
#include "transport/limits.h"

namespace starling::transport::compression_test {
namespace {

core::Bytes prices(std::size_t bytes) {
  core::Prng random{1};
  core::Bytes text;
  while (text.size() < bytes) text += "{\"price\":" + std::to_string(random.next() % 5000) + "}";
  return text.substr(0, bytes);
}

// A zstd frame that claims `stated` bytes. Each of its blocks repeats one byte.
core::Bytes runs(std::uint64_t stated, std::size_t blocks, std::size_t block_bytes) {
  auto frame = "\x28\xB5\x2F\xFD\xE0" + core::little_endian(stated);
  for (std::size_t i = 1; i <= blocks; ++i) {
    core::append_little_endian(frame, block_bytes << 3 | (i == blocks ? 3U : 2U), 3);
    frame += 'x';
  }
  return frame;
}

TEST_CASE("a compressed message is decompressed to the same bytes") {
  Compressor compressor;
  for (const auto bytes :
       {limits::compressible_bytes_least, std::size_t{70'001}, limits::compressible_bytes_max}) {
    for (const auto& plain : {prices(bytes), core::Bytes(bytes, 'x')}) {
      const auto message = compressor.compress(plain).value();
      CHECK(is_compressed(message));
      CHECK(message.size() < bytes * 2 / 3);
      CHECK((compressor.decompress(message).value() == plain));
    }
  }
}

TEST_CASE("small, huge and random messages are not compressed") {
  Compressor compressor;
  CHECK_FALSE(compressor.compress(core::Bytes(limits::compressible_bytes_least - 1, 'x')));
  CHECK_FALSE(compressor.compress(core::Bytes(limits::compressible_bytes_max + 1, 'x')));
  CHECK_FALSE(compressor.compress(starling::testing::make_noise(10'000, 1)));
  CHECK(compressor.compress(prices(10'000)));
}

TEST_CASE("decompression bombs are refused") {
  Compressor compressor;
  const auto padded = [&](core::Bytes frame, std::size_t bytes) {
    frame.resize(bytes);
    return compressor.decompress(frame);
  };
  using enum core::Errc;
  CHECK(padded(runs(16'000, 1, 16'000), 1000));
  CHECK(padded(runs(16'000, 1, 16'000), 999).error().code == over_limit);
  CHECK(padded(runs(5'000'000, 50, 100'000), 1'000'000).error().code == over_limit);
  CHECK(padded(runs(1ULL << 60, 1, 1), 1000).error().code == over_limit);
  CHECK(padded(runs(16'000, 4, 4000), 1000));
  CHECK(padded(runs(16'000, 5, 3200), 1000).error().code == over_limit);
  CHECK(padded(runs(16'000, 2, 16'000), 1000).error().code == malformed);
  CHECK(padded(runs(16'000, 1, 15'999), 1000).error().code == malformed);
}

TEST_CASE("a damaged message stays within the limits, and does not affect the next one") {
  Compressor compressor;
  const auto plain = prices(2000);
  const auto message = compressor.compress(plain).value();
  for (std::size_t bit = 0; bit < 8 * message.size(); ++bit) {
    CHECK_FALSE(compressor.decompress(message.substr(0, bit / 8)));
    auto damaged = message;
    damaged[bit / 8] ^= static_cast<char>(1 << bit % 8);
    const auto result = compressor.decompress(damaged);
    if (result) CHECK(result->size() <= limits::expansion_max * message.size());
  }
  CHECK(compressor.decompress(message).value() == plain);
}

TEST_CASE("a bundle is refused if it is truncated or has too many frames") {
  core::Bytes bundle;
  for (std::size_t i = 0; i < limits::bundle_frames_max; ++i) append_to_bundle(bundle, "frame");
  CHECK(split_bundle(bundle).value() ==
        std::vector<core::BytesView>(limits::bundle_frames_max, "frame"));
  for (std::size_t missing = 1; missing < 9; ++missing) {
    CHECK_FALSE(split_bundle(bundle.substr(0, bundle.size() - missing)));
  }
  append_to_bundle(bundle, "frame");
  CHECK_FALSE(split_bundle(bundle));
}

}
}
