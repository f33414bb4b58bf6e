#include <doctest/doctest.h>

#include "core/limits.h"
#include "golden/messages.h"
#include "wire/codec.h"

namespace starling::wire::gossip_codec_test {
namespace {

using core::Errc;

std::optional<Errc> refusal_of(gossip::Rumours rumours) {
  const auto decoded = decode_link_frame(encode_frame({{1}, std::move(rumours)}));
  if (decoded) return {};
  return decoded.error().code;
}

}

TEST_CASE("a heartbeat whose cut is out of range is malformed") {
  auto datagram = golden::datagrams().front().message;
  const auto refusal_at = [&](std::uint64_t second) -> std::optional<Errc> {
    datagram.heartbeat->cut = {second};
    const auto decoded =
        decode_sealed_datagram(encode_sealed_datagram(datagram, {}).value(), datagram.sender, {});
    if (decoded) return {};
    return decoded.error().code;
  };
  const auto last = core::Hlc::ms_max / 1000;
  CHECK_FALSE(refusal_at(last));
  CHECK(refusal_at(last + 1) == Errc::malformed);
}

TEST_CASE("the sequence numbers of rumours start at one") {
  CHECK_FALSE(refusal_of({1, golden::records()}));
  CHECK(refusal_of({0, golden::records()}) == Errc::malformed);
  const auto end = std::uint64_t{1} << 63;  // Beyond it, adding a length could wrap around.
  CHECK_FALSE(refusal_of({end - 1, golden::records()}));
  CHECK(refusal_of({end, golden::records()}) == Errc::malformed);
}

TEST_CASE("a rumours message may hold as many records as a batch, not more") {
  const auto rumours_of = [](std::size_t records) {
    return gossip::Rumours{1, std::vector<ports::KeyedRecord>(records, golden::records().back())};
  };
  CHECK_FALSE(refusal_of(rumours_of(core::limits::batch_records_max)));
  CHECK(refusal_of(rumours_of(core::limits::batch_records_max + 1)) == Errc::over_limit);
}

TEST_CASE("a message full of small records is accepted, whatever the length of their keys") {
  for (std::size_t key_bytes = 1; key_bytes < 40; ++key_bytes) {
    for (const std::size_t value_bytes : {0U, 1U, 6U, 7U, 15U, 16U}) {
      CAPTURE(key_bytes);
      CAPTURE(value_bytes);
      auto record = golden::records().front();
      record.key = core::encode_key(std::string(key_bytes, 'k'));
      record.record.value = std::string(value_bytes, 'v');
      record.record.head.expiry_ms = 0;
      CHECK_FALSE(refusal_of({1, std::vector<ports::KeyedRecord>(core::limits::batch_records_max,
                                                                 std::move(record))}));
    }
  }
}

}
