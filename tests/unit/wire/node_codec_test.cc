#include <doctest/doctest.h>
#include <rapidcheck.h>

#include <cstddef>
#include <cstdint>
#include <string>

#include "core/limits.h"
#include "core/record.h"
#include "golden/messages.h"
#include "unit/wire/any_message.h"
#include "wire/codec.h"
#include "wire/limits.h"

namespace starling::wire::node_codec_test {
namespace {

using core::Errc;
using golden::cluster;

constexpr core::ClusterId another_cluster{cluster.value + 1};
constexpr std::size_t version_at = 16;  // Offset of the protocol version: table, root pointer.

}

TEST_CASE("every datagram within the size limit decodes to the original") {
  const auto law = [] {
    const auto datagram = any_message<node::Datagram>();
    const auto encoded = encode_sealed_datagram(datagram, {});
    RC_PRE(encoded.has_value());
    const auto decoded = decode_sealed_datagram(*encoded, datagram.sender, {});
    RC_ASSERT(decoded.has_value());
    RC_ASSERT(*decoded == datagram);
  };
  CHECK(rc::check("datagrams round trip", law));
}

TEST_CASE("every frame decodes to the original and has one segment") {
  const auto law = [] {
    const auto frame = any_message<node::Frame>();
    const auto encoded = encode_frame(frame);
    RC_ASSERT(encoded.substr(0, 4) == std::string(4, '\0'));
    const auto decoded = decode_link_frame(encoded);
    RC_ASSERT(decoded.has_value());
    RC_ASSERT(*decoded == frame);
  };
  CHECK(rc::check("frames round trip", law));
}

TEST_CASE("frames of links decode to the original, and short ones are a fifth shorter or more") {
  const auto law = [] {
    const auto frame = any_message<node::Frame>();
    const auto decoded = decode_link_frame(encode_link_frame(frame));
    RC_ASSERT(decoded.has_value());
    RC_ASSERT(*decoded == frame);
  };
  CHECK(rc::check("frames of links round trip", law));
  for (const auto& [file, frame] : golden::frames()) {
    CAPTURE(file);
    const auto bytes = encode_frame(frame).size();
    const bool is_short = bytes <= core::limits::link_urgent_bytes_max / 2;
    CHECK(encode_link_frame(frame).size() <= (is_short ? bytes * 4 / 5 : bytes));
  }
}

TEST_CASE("frames around the limit of packing decode, also if they omit many fields") {
  membership::Introduction ours{.self = golden::update()};
  for (std::uint64_t id = 1; id <= 20; ++id) {
    CAPTURE(id);
    ours.roster.entries.push_back({{{id}}, "edge", "10.0.0.1:7381"});
    for (std::size_t bytes = 1; bytes < 160; bytes += 8) {
      ours.self.address.assign(bytes, 'a');
      CHECK(decode_link_frame(encode_link_frame({{1}, ours})));
    }
  }
}

TEST_CASE("a frame decodes although its size was underestimated") {
  membership::Introduction ours{.self = golden::update()};
  for (std::uint64_t id = 1; id <= 40; ++id) {
    CAPTURE(id);
    ours.roster.removals.push_back({{id}, {1}});
    ours.roster.return_keys.push_back({{id}});  // Revoked, so it omits all its pointers.
    ours.roster.expulsions.push_back({{id}, {1}, 1});
    for (std::size_t bytes = 1; bytes < 160; bytes += 8) {
      ours.self.address.assign(bytes, 'a');
      CHECK(decode_link_frame(encode_link_frame({{1}, ours})));
    }
  }
}

TEST_CASE("a packed frame that is cut short, or claims many zeros, is refused") {
  const auto sent = encode_link_frame(golden::frames().front().message);
  CHECK_FALSE(decode_link_frame(core::BytesView{sent}.substr(0, 3)));
  CHECK_FALSE(decode_link_frame(core::BytesView{sent}.substr(0, sent.size() - 1)));
  CHECK_FALSE(decode_link_frame("\x10\x01" + std::string(64, '\xFF')));
  CHECK_FALSE(decode_link_frame(core::BytesView{"\x30\xFF\xFF\0\xFF\0\xFF", 7}));
}

TEST_CASE("every hello decodes to the original") {
  const auto law = [] {
    auto hello = any_message<Hello>();
    hello.versions = {.newer = *rc::gen::inRange<std::uint16_t>(0, 3)};  // Others are refused.
    const auto decoded = decode_hello(encode_hello(hello, cluster), cluster);
    RC_ASSERT(decoded.has_value());
    RC_ASSERT(*decoded == hello);
  };
  CHECK(rc::check("hellos round trip", law));
}

TEST_CASE("bytes at an unaligned address decode too") {
  const auto frame = golden::frames().front().message;
  const auto shifted = "x" + encode_frame(frame);
  const auto decoded = decode_link_frame(core::BytesView{shifted}.substr(1));
  REQUIRE(decoded);
  CHECK(*decoded == frame);
}

TEST_CASE("messages of another cluster are foreign") {
  CHECK(decode_hello(encode_hello(golden::hello(), another_cluster), cluster).error().code ==
        Errc::foreign);
}

TEST_CASE("messages of another protocol version are refused as such, whatever else is wrong") {
  auto bytes = encode_frame(golden::frames().front().message);
  ++bytes[version_at];
  bytes.replace(bytes.size() - 64, 64, 64, '\xFF');
  CHECK(decode_link_frame(bytes).error().code == Errc::format_unknown);
}

TEST_CASE("the hello of release 0.3 is refused, and the error names both protocol versions") {
  auto hello = golden::hello();
  hello.versions = {.oldest = 12, .newer = 1};
  const auto decoded = decode_hello(encode_hello(hello, cluster), cluster);
  REQUIRE_FALSE(decoded.has_value());
  CHECK(decoded.error().code == Errc::format_unknown);
  CHECK(decoded.error().detail.contains("protocol version 13, this node speaks 14"));
}

TEST_CASE("a node speaks with the release before and after its own, and with no other") {
  const auto heard_by = [](Versions ours, Versions theirs) {
    auto hello = golden::hello();
    hello.versions = theirs;
    const auto decoded = decode_hello(encode_hello(hello, cluster), cluster, ours);
    return decoded ? ours.common_with(decoded->versions) : 0;
  };
  CHECK(heard_by({10, 1}, {8, 1}) == 0);
  CHECK(heard_by({10, 1}, {9, 1}) == 10);
  CHECK(heard_by({10, 1}, {10, 1}) == 11);
  CHECK(heard_by({10, 1}, {11, 1}) == 11);
  CHECK(heard_by({10, 1}, {12, 1}) == 0);
  const auto frame = encode_link_frame(golden::frames().front().message, 11);
  CHECK(decode_link_frame(frame, 11));
  CHECK(decode_link_frame(frame, 10).error().code == Errc::format_unknown);
}

TEST_CASE("a hello cannot carry a reason in words of its sender") {
  auto hello = golden::hello();
  hello.refusal = node::LinkRefusal::forgotten;
  auto bytes = encode_hello(hello, cluster);
  const auto at = bytes.find("forgotten");
  REQUIRE(at != core::Bytes::npos);
  bytes.replace(at, 9, "sudo sh -");
  CHECK(decode_hello(bytes, cluster).error().code == Errc::malformed);
}

TEST_CASE("a message from node id zero is malformed") {
  auto hello = golden::hello();
  hello.node = {};
  CHECK(decode_hello(encode_hello(hello, cluster), cluster).error().code == Errc::malformed);
}

TEST_CASE("a datagram above the size limit is refused by encoder and decoder") {
  auto datagram = golden::datagrams().front().message;
  datagram.membership.updates.resize(40, golden::update());
  CHECK(encode_sealed_datagram(datagram, {6}).error().code == Errc::over_limit);
  // Packed: a segment table that announces 4,096 words, and then as many zero words.
  core::Bytes large{"\x20\x10"};
  for (int run = 0; run < 16; ++run) large += core::BytesView{"\0\xff", 2};
  CHECK(decode_sealed_datagram(large, {5}, {6}).error().detail.contains("too large"));
}

TEST_CASE("a value of the maximum size is accepted, a larger one is not") {
  ports::KeyedRecord record = golden::records().front();
  record.record.value.resize(core::limits::value_bytes_max, 'v');
  const node::Frame frame{{1}, gossip::Rumours{1, {record}}};
  const auto decoded = decode_link_frame(encode_frame(frame));
  REQUIRE(decoded);
  CHECK(*decoded == frame);

  record.record.value.push_back('v');
  const auto refused = decode_link_frame(encode_frame({{1}, gossip::Rumours{1, {record}}}));
  CHECK(refused.error().code == Errc::over_limit);
  const core::Bytes larger(core::limits::frame_bytes_max + 8, '\0');
  CHECK(decode_link_frame(larger).error().code == Errc::over_limit);
}

TEST_CASE("a page of a comparison has valid keys, and bounded texts and lists") {
  const auto with = [](auto change) {
    auto page = golden::page();
    change(page);
    const auto decoded =
        decode_link_frame(encode_frame({{1}, diff::Message{1, {1}, {2}, {}, page}}));
    return decoded ? std::optional<Errc>{} : decoded.error().code;
  };
  CHECK_FALSE(with([](auto&) {}));
  CHECK(with([](auto& page) { page.entries[0].key = "no key"; }) == Errc::malformed);
  CHECK(with([](auto& page) { page.entries[0].kind = diff::Kind{7}; }) == Errc::malformed);
  CHECK(with([](auto& page) { page.entries[0].a.value.resize(1025); }) == Errc::over_limit);
  CHECK(with([](auto& page) { page.entries.resize(513, page.entries[0]); }) == Errc::over_limit);
  CHECK(with([](auto& page) { page.summary->failure.assign(257, 'x'); }) == Errc::over_limit);
  CHECK(with([](auto& page) { page.summary->failure = "\n"; }) == Errc::malformed);
}

TEST_CASE("a head that includes its value is refused") {
  auto bytes =
      encode_frame({{1}, node::SurveyReply{.requester = {1}, .versions = {{golden::finding()}}}});
  const auto head = core::encode_record({.head = *golden::finding().head, .is_bare = true});
  const auto at = bytes.find(head);
  REQUIRE(at != std::string::npos);
  CHECK(decode_link_frame(bytes));
  bytes[at + 1] &= ~4;  // Clears the flag "value dropped".
  CHECK_FALSE(decode_link_frame(bytes));
}

TEST_CASE("a key report has a record exactly when it says found") {
  const auto refusal_of = [](const node::StreamBody& body) {
    const auto decoded = decode_link_frame(encode_frame({{1}, body}));
    return decoded ? std::optional<Errc>{} : decoded.error().code;
  };
  const auto with = [&](node::Holding holding, bool has_head) {
    auto finding = golden::finding();
    finding.holding = holding;
    if (!has_head) finding.head.reset();
    return refusal_of(node::SurveyReply{.requester = {1}, .versions = {{finding}}});
  };
  CHECK_FALSE(with(node::Holding::found, true));
  CHECK(with(node::Holding::found, false) == Errc::malformed);
  CHECK_FALSE(with(node::Holding::absent, false));
  CHECK(with(node::Holding::absent, true) == Errc::malformed);
  CHECK_FALSE(with(node::Holding::corrupt, true));
  CHECK_FALSE(with(node::Holding::corrupt, false));
  CHECK(with(node::Holding::busy, true) == Errc::malformed);
  CHECK(with(static_cast<node::Holding>(5), false) == Errc::malformed);
  CHECK(refusal_of(
            node::Survey{.requester = {1}, .topic = node::Survey::Topic::key, .key = "no key"}) ==
        Errc::malformed);
}

TEST_CASE("a hello has its own, smaller size limit") {
  CHECK(decode_hello(core::Bytes(core::limits::hello_bytes_max + 8, '\0'), cluster).error().code ==
        Errc::over_limit);
}

}
