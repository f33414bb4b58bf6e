// Frozen bytes of a counter share. They are stored, sent and hashed.

#include "crdt/share.h"

#include <doctest/doctest.h>

namespace starling::crdt::share_test {
namespace {

using namespace std::string_view_literals;
using core::Hlc;

void check_form(const Share& share, core::BytesView bytes) {
  CHECK(share.encode() == bytes);
  CHECK(Share::decode(bytes) == share);
}

}

TEST_CASE("a share with one increment") {
  check_form(Share::of({Decimal::from_integer(-2)}, Hlc::from_ms(1000)),
             "\x01\x01\xA0\x1F\x0C\x00\x00\x00"sv);
  check_form(Share::of({Decimal::from_bits(3)}, {7}), "\x01\x01\x01\x07\x01\x06\x01\x07\x00\x00"sv);
  check_form(Share::of({.score = 2}, Hlc::from_ms(1)), "\x01\x01\x04\x02\x40\x00\x00\x00"sv);
}

TEST_CASE("a withdrawn share") {
  auto share = Share::of({Decimal::from_integer(1)}, Hlc::from_ms(1));
  share.withdraw();
  check_form(share,
             "\x0C"                      // Flags.
             "\x01\x04\x08\x00\x00\x00"  // The newest run.
             "\x00\x00\x00\x08"          // The summary of the tail.
             "\x00"                      // No base.
             "\x01\x01\x00"              // Taken: the base,
             "\x01\x00\x08\x00\x00\x00"  // and the newest run.
             "\x00\x01"sv);              // Replaced: only the base.
}

TEST_CASE("a share with a base and two runs, partly taken") {
  const auto run = [](std::uint64_t began_ms, std::uint8_t count) {
    return Run{{Hlc::from_ms(began_ms), 0xBBAA},
               {count, Hlc::from_ms(began_ms + count), {Decimal::from_integer(count)}}};
  };
  check_form({.added = {run(1, 1), {run(5, 2), run(10, 3)}},
              .taken = {run(1, 1), {run(5, 2), run(10, 1)}},
              .heard = run(1, 1).total},
             "\x07"                          // Flags.
             "\x03\x34\x18\x0A\xAA\xBB"      // The newest run.
             "\x01\x03\x0A\x18\x00\x08"      // The summary of the tail.
             "\x01\x12\x08\x00"              // Heard and sent.
             "\x01\x1E\x08\x02\xAA\xBB"      // The base.
             "\x02\x18\x10\x06\xAA\xBB"      // The older run.
             "\x02\x01\x02\x00"              // Taken: these two,
             "\x01\x18\x08\x02\xAA\xBB"sv);  // and a part of the newest run.
}

}
