#include "transport/link_buffer.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "core/limits.h"
#include "core/little_endian.h"
#include "core/prng.h"
#include "transport/limits.h"

namespace starling::transport::link_buffer_test {
namespace {

using Priority = LinkBuffer::Priority;

LinkBuffer::Message message(std::string text) {
  return std::make_shared<const core::Bytes>(std::move(text));
}

struct End {
  LinkBuffer buffer{1, {}};
  std::vector<std::string> heard;

  // Reads a frame that the other end has written.
  void read(core::BytesView frame) {
    FrameReader reader{transport::limits::link_part_bytes_max};
    REQUIRE(reader.read(frame, [&](core::BytesView payload) {
      CHECK(buffer.on_frame(reader.kind(), payload,
                            [&](core::BytesView text) { heard.emplace_back(text); }));
      return true;
    }));
  }
};

TEST_CASE("a small urgent message passes between the parts of a large one") {
  End a;
  End b;
  CHECK(a.buffer.push(message(std::string(10, 'x')), Priority::normal));
  b.read(*a.buffer.take_frame(4));
  CHECK(a.buffer.push(message("ack"), Priority::urgent));
  CHECK(a.buffer.push(message("next"), Priority::normal));
  while (const auto frame = a.buffer.take_frame(4)) b.read(*frame);
  CHECK(b.heard == std::vector<std::string>{"ack", std::string(10, 'x'), "next"});
  CHECK(a.buffer.unsent_bytes() == 0);
  CHECK(a.buffer.held_bytes() == 17);
  CHECK(a.buffer.on_confirmed(b.buffer.received()));
  CHECK(a.buffer.held_bytes() == 0);
}

TEST_CASE("both ends notice the parts of a repair's message, and of no other") {
  End a;
  End b;
  for (const auto priority : {Priority::normal, Priority::repair, Priority::normal}) {
    CHECK(a.buffer.push(message("parts"), priority));
    b.read(*a.buffer.take_frame(4));
    CHECK(b.buffer.take_has_repair_moved() == (priority == Priority::repair));
    CHECK_FALSE(a.buffer.take_has_repair_moved());
    CHECK(a.buffer.on_confirmed(b.buffer.received()));
    CHECK(a.buffer.take_has_repair_moved() == (priority == Priority::repair));
    b.read(*a.buffer.take_frame(4));
    CHECK(b.heard.back() == "parts");
  }
}

TEST_CASE("messages wait without a copy for each link") {
  const auto large = message(std::string(1000, 'x'));
  LinkBuffer one{1, {}};
  LinkBuffer other{2, {}};
  CHECK(one.push(large, Priority::normal));
  CHECK(other.push(large, Priority::normal));
  CHECK(one.take_frame(100)->size() == 100 + frame_header_bytes);
  CHECK(large.use_count() == 4);
}

TEST_CASE("a full queue refuses messages, and one that is not full takes any size") {
  LinkBuffer buffer{1, {.bytes_max = 100, .messages_max = 2}};
  CHECK(buffer.push(message(std::string(500, 'x')), Priority::normal));
  CHECK_FALSE(buffer.push(message("x"), Priority::normal));
  CHECK(buffer.push(message(std::string(13, 'x')), Priority::urgent));
  CHECK_FALSE(buffer.push(message("x"), Priority::urgent));  // The reserve is used up.
  while (buffer.take_frame(100)) continue;
  CHECK(buffer.is_full());  // What the peer has not received may have to be sent again.
  CHECK(buffer.on_confirmed(6));
  CHECK(buffer.is_below_half());
  CHECK(buffer.push(message(""), Priority::normal));
  CHECK(buffer.push(message(""), Priority::normal));
  CHECK_FALSE(buffer.push(message(""), Priority::normal));
}

TEST_CASE("counts that cannot be true are refused") {
  LinkBuffer buffer{1, {}};
  CHECK(buffer.push(message("x"), Priority::normal));
  CHECK_FALSE(buffer.on_confirmed(1));
  CHECK(buffer.take_frame(10));
  CHECK_FALSE(buffer.on_confirmed(2));
  CHECK(buffer.on_confirmed(1));
  CHECK_FALSE(buffer.on_confirmed(0));
  CHECK_FALSE(buffer.receive_from(1));
}

TEST_CASE("a message of too many parts is refused") {
  LinkBuffer buffer{1, {}};
  const std::string part(transport::limits::link_part_bytes_max, 'x');
  core::Result<void> good;
  std::size_t bytes = 0;
  while ((good = buffer.on_frame(FrameKind::part, part, [](auto) {}))) bytes += part.size();
  CHECK(good.error().code == core::Errc::over_limit);
  CHECK(bytes <= core::limits::frame_bytes_max);
}

TEST_CASE("frames that a broken connection was to repeat are not awaited on the next one") {
  End a;
  End b;
  for (const auto* const text : {"1", "2"}) {
    CHECK(a.buffer.push(message(text), Priority::normal));
    b.read(*a.buffer.take_frame(10));
  }
  // b has dialled, and its hello was out of date. Then that connection breaks, and a dials.
  REQUIRE(b.buffer.send_again_from(0));
  REQUIRE(b.buffer.receive_from(*a.buffer.send_again_from(0)));
  REQUIRE(b.buffer.send_again_from(0));
  REQUIRE(a.buffer.send_again_from(b.buffer.received()));
  CHECK(a.buffer.push(message("3"), Priority::normal));
  b.read(*a.buffer.take_frame(10));
  CHECK(b.heard == std::vector<std::string>{"1", "2", "3"});
}

// Connections break at any place. What was written and not received is lost; the count that the
// dialling end tells may be out of date.
TEST_CASE("every message arrives once and in order, however often the connection breaks") {
  core::Prng prng{7};
  for (int round = 0; round < 300; ++round) {
    End a;
    End b;
    std::vector<std::string> sent;
    std::uint64_t frames_left = 200;
    while (frames_left > 0 || b.heard.size() < sent.size()) {
      const bool is_last = frames_left == 0;
      const auto stale = prng.chance(1, 2) ? b.buffer.received() : 0;
      const auto begin = a.buffer.send_again_from(std::max(stale, b.buffer.received() / 2));
      REQUIRE(begin);
      REQUIRE(b.buffer.receive_from(*begin));
      for (auto steps = is_last ? 10'000 : prng.below(20); steps > 0; --steps) {
        if (frames_left > 0 && prng.chance(1, 3)) {
          --frames_left;
          sent.emplace_back(prng.below(50), static_cast<char>('a' + sent.size() % 26));
          REQUIRE(a.buffer.push(message(sent.back()), Priority::normal));
        }
        const auto frame = a.buffer.take_frame(1 + prng.below(20));
        if (!frame) continue;
        if (!is_last && prng.chance(1, 10)) break;  // Lost with the connection.
        b.read(*frame);
        if (!prng.chance(1, 4)) continue;
        const auto count = b.buffer.confirm().substr(frame_header_bytes);
        REQUIRE(a.buffer.on_confirmed(core::from_little_endian(count)));
      }
    }
    CHECK(b.heard == sent);
  }
}

TEST_CASE("one large message of a repair and one other do not fill the queue") {
  End a;
  const auto large = [] { return message(std::string(limits::link_queue_bytes_max, 'x')); };
  for (std::uint64_t round = 1; round <= 2; ++round) {
    CHECK(a.buffer.push(large(), Priority::repair));
    CHECK(a.buffer.push(large(), Priority::normal));
    CHECK_FALSE(a.buffer.is_full());
    CHECK(a.buffer.push(large(), Priority::repair));
    CHECK(a.buffer.is_full());
    while (a.buffer.take_frame(limits::link_queue_bytes_max / 256)) continue;
    CHECK(a.buffer.on_confirmed(round * 3 * 256));
  }
}

}
}
