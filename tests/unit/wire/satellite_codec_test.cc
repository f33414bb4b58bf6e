#include "wire/satellite_codec.h"

#include <doctest/doctest.h>

#include "golden/satellite_messages.h"
#include "satellite/limits.h"

namespace starling::wire::satellite_codec_test {
namespace {

const core::Stamp written{{core::Hlc::from_ms(1'798'312'860'412).value + 1}, {0x1122334455667788}};

// Whatever a damaged message decodes to must survive another round trip.
void damage(const core::Bytes& bytes, auto encode, auto decode) {
  const auto check = [&](const core::Bytes& damaged) {
    const auto decoded = decode(damaged);
    if (decoded) CHECK((decode(encode(*decoded)).value() == *decoded));
  };
  for (std::size_t at = 0; at < bytes.size(); ++at) {
    check(bytes.substr(0, at));
    for (const int bits : {0x01, 0x10, 0xFF}) {
      auto changed = bytes;
      changed[at] = static_cast<char>(changed[at] ^ bits);
      check(changed);
    }
  }
}

}

TEST_CASE("an idle poll and its reply take 50 bytes, and one write adds 55 to its key and value") {
  const auto poll = encode_satellite_request(satellite::Poll{.after = 70'000});
  satellite::Changed changed{.position = 70'000, .is_at_end = true};
  const auto idle = encode_satellite_reply({written.hlc, {}, changed});
  CHECK(poll.size() + idle.size() <= 50);

  auto record = testing::make_value(0, core::Bytes(100, 'v'));
  record.head.stamp = written;
  changed.records = {{core::encode_key("price:4711"), record}};
  changed.bounds = {written};
  const auto busy = encode_satellite_reply({written.hlc, {}, changed});
  CHECK(busy.size() - idle.size() <= 10 + 100 + 55);
}

TEST_CASE("a reply carries the largest value") {
  const auto value = testing::make_value(1, core::Bytes(core::limits::value_bytes_max, 'v'));
  const satellite::Reply reply{.body = satellite::Fetched{1, {{core::encode_key("k"), value}}}};
  CHECK((decode_satellite_reply(encode_satellite_reply(reply)).value() == reply));
}

TEST_CASE("a request may name as many short keys as the limit allows, but no more and no others") {
  satellite::Fetch fetch;
  fetch.keys.assign(satellite::limits::fetched_keys_max, core::encode_key(""));
  CHECK(decode_satellite_request(encode_satellite_request(fetch)));
  fetch.keys.push_back(core::encode_key("k"));
  CHECK_FALSE(decode_satellite_request(encode_satellite_request(fetch)));
  CHECK_FALSE(decode_satellite_request(encode_satellite_request(satellite::Fetch{{"no key"}})));
}

TEST_CASE("a grant needs a name, a valid scope and a whole digest key") {
  const auto is_accepted = [](auto change) {
    auto answer = golden::satellite_answers().at("grant");
    change(answer);
    return decode_satellite_answer(encode_satellite_answer(answer)).has_value();
  };
  CHECK(is_accepted([](SatelliteAnswer&) {}));
  CHECK_FALSE(is_accepted([](SatelliteAnswer& answer) { answer.grant.name = "S 17"; }));
  CHECK_FALSE(is_accepted([](SatelliteAnswer& answer) { answer.grant.scope.database = 200; }));
  CHECK_FALSE(is_accepted([](SatelliteAnswer& answer) { answer.digest_key.pop_back(); }));
}

TEST_CASE("a damaged message of a satellite's link is refused, or is another valid message") {
  damage(encode_satellite_hello(golden::satellite_hello()), encode_satellite_hello,
         decode_satellite_hello);
  for (const auto& [name, answer] : golden::satellite_answers())
    damage(encode_satellite_answer(answer), encode_satellite_answer, decode_satellite_answer);
  for (const auto& [name, request] : golden::satellite_requests())
    damage(encode_satellite_request(request), encode_satellite_request, decode_satellite_request);
  for (const auto& [name, reply] : golden::satellite_replies())
    damage(encode_satellite_reply(reply), encode_satellite_reply, decode_satellite_reply);
}

}
