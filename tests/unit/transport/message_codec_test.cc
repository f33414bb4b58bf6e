#include "transport/message_codec.h"

#include <doctest/doctest.h>

#include <cstdint>
#include <span>
#include <utility>
#include <variant>
#include <vector>

#include "core/key.h"
#include "wire/hello.h"

namespace starling::transport::message_codec_test {
namespace {

using Frames = std::vector<node::Frame>;

node::Frame rumour_of(core::Bytes value) {
  core::Record record{{}, std::move(value)};
  record.head.stamp = {core::Hlc::from_ms(5), {1}};
  return {core::Hlc::from_ms(6),
          gossip::Rumours{.records = {{core::encode_key("k"), std::move(record)}}}};
}

struct Links {
  LinkBuffer::Message encode(std::span<const node::Frame> frames) {
    return codec.encode(frames, version, core::Instant{});
  }
  Frames decode(const LinkBuffer::Message& message) {
    Frames frames;
    const auto good =
        codec.decode(*message, version, [&](node::Frame& frame) { frames.push_back(frame); });
    REQUIRE(good.has_value());
    return frames;
  }

  const std::uint16_t version = wire::Versions{}.newest();
  MessageCodec codec{CodecOptions{}, core::Instant{}};
};

TEST_CASE_FIXTURE(Links, "links share the message of equal rumours, even if one is ready later") {
  Frames frames{rumour_of("a"), rumour_of("b")};
  const auto first = encode(frames);
  CHECK(decode(first) == frames);
  for (auto& frame : frames) {
    frame.hlc = core::Hlc::from_ms(900);
    frame.clock.lead_ms = 7;
  }
  CHECK((encode(frames) == first));
}

TEST_CASE_FIXTURE(Links, "a link never gets what was meant for another receiver") {
  const Frames for_one{rumour_of("a"), rumour_of("b")};
  auto for_other = for_one;
  auto& clock = for_other.back().clock;
  auto& rumours = std::get<gossip::Rumours>(for_other.back().body);
  SUBCASE("has_source") { clock.has_source = true; }
  SUBCASE("epoch_ms") { clock.epoch_ms = 1; }
  SUBCASE("is_confirmed") { clock.is_confirmed = true; }
  SUBCASE("is_synchronised") { clock.is_synchronised = true; }
  SUBCASE("first_sequence") { rumours.first_sequence = 2; }
  SUBCASE("records") { for_other.back() = rumour_of("c"); }
  SUBCASE("is_awaited") { rumours.is_awaited = true; }
  SUBCASE("route") { rumours.route = gossip::Route::repair; }
  SUBCASE("origin") { rumours.origin = core::NodeId{1}; }
  SUBCASE("follows") { rumours.follows = core::Hlc::from_ms(4); }
  SUBCASE("coalesced") { rumours.coalesced = gossip::Coalesced{.newest = core::Hlc::from_ms(5)}; }
  SUBCASE("has_predecessor") { rumours.has_predecessor = true; }

  const auto one = encode(for_one);
  const auto other = encode(for_other);
  CHECK(decode(one) == for_one);
  CHECK(decode(other) == for_other);
  // Each kind of receiver still shares its message.
  CHECK((encode(for_one) == one));
  CHECK((encode(for_other) == other));
}

// A lagging link gets a list of its own, which is freed as soon as it is encoded.
TEST_CASE_FIXTURE(Links, "a new list of records is not mistaken for one that was freed") {
  std::vector<LinkBuffer::Message> unconfirmed;
  for (char value = 'a'; value <= 'z'; ++value) {
    const Frames frames{rumour_of(core::Bytes(1, value))};
    unconfirmed.push_back(encode(frames));
    CHECK(decode(unconfirmed.back()) == frames);
  }
}

}
}
