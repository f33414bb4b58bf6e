// Single shares. The laws of their join are in tests/property, and their histories in tests/model.

#include "crdt/share.h"

#include <doctest/doctest.h>

namespace starling::crdt::share_test {
namespace {

constexpr std::uint64_t hour_ms = 3'600'000;

// A node with its share of one number.
struct Writer {
  core::Kind kind = core::Kind::number;
  std::size_t runs_kept = Tally::runs_kept;
  std::uint64_t now_ms = 1'800'000'000'000;
  std::uint64_t heard_ms = UINT64_MAX;
  RunId run{};
  core::Bytes bytes{};

  Share share() const { return Share::decode(bytes).value(); }
  void restart() { run.began = core::Hlc::from_ms(now_ms += 12 * hour_ms); }
  void add(Amount amount) {
    const auto is_heard = [this](core::Hlc at) { return at.ms() <= heard_ms; };
    bytes =
        incremented(bytes, {kind, amount, core::Hlc::from_ms(++now_ms), run, runs_kept}, is_heard);
  }
  void work_for_days(int days) {
    for (; days > 0; --days) {
      restart();
      add({Decimal::from_integer(1)});
      now_ms += 12 * hour_ms;
      add({Decimal::from_integer(1)});
    }
  }
};

Share reset(Share share) {
  share.take_all();
  return share;
}

}

TEST_CASE("a reset takes the increments that it has seen, even if they are folded meanwhile") {
  Writer writer;
  writer.work_for_days(3);
  const auto seen = reset(writer.share());
  CHECK_FALSE(seen.has_gain());
  writer.work_for_days(10);
  CHECK(join(seen, writer.share()).gain().decimal.text() == "20");
}

TEST_CASE("increments that a command has taken do not count as withdrawn") {
  for (const int days_between : {0, 10}) {
    Writer writer;
    const auto withdraw = [&] {
      auto share = writer.share();
      share.withdraw();
      writer.bytes = share.encode();
    };
    writer.add({Decimal::from_integer(5)});
    const auto first = writer.share();
    writer.add({Decimal::from_integer(30)});
    const auto second = writer.share();
    writer.bytes = join(second, reset(first)).encode();
    writer.work_for_days(days_between);
    withdraw();
    CHECK_FALSE(withdrawn_between(first, writer.share()));
    CHECK(withdrawn_between(second, writer.share()).value().gain().decimal.text() == "30");

    writer.add({Decimal::from_integer(100)});
    const Share unaware{writer.share().added};
    CHECK(withdrawn_between(unaware, writer.share()).value().gain().decimal ==
          Decimal::from_integer(30 + 2 * days_between));
    CHECK_FALSE(withdrawn_between(unaware, reset(writer.share())));
  }
}

TEST_CASE("a share stays small, and shrinks when its node keeps fewer runs") {
  Writer writer{.runs_kept = Tally::runs_kept_offline};
  writer.work_for_days(1);
  CHECK(writer.bytes.size() <= 24);
  writer.work_for_days(1000);
  CHECK(writer.bytes.size() <= 900);
  CHECK(reset(writer.share()).encode().size() <= 1000);
  writer.runs_kept = Tally::runs_kept;
  writer.add({});
  CHECK(writer.bytes.size() <= 100);
  CHECK(writer.share().gain().decimal.text() == "2002");
}

TEST_CASE("a join keeps the runs of two offline copies, and stays bounded with more") {
  Share joined;
  for (std::uint16_t copy = 1; copy <= 3; ++copy) {
    Writer writer{.runs_kept = Tally::runs_kept_offline, .run = {.nonce = copy}};
    writer.work_for_days(Tally::runs_kept_offline);
    joined = Share::decode(join(joined, writer.share()).encode()).value();
    if (copy == 2) CHECK(joined.gain().decimal.text() == "256");
  }
  CHECK(joined.added.runs.size() == Tally::runs_max);
}

TEST_CASE("a node does not add to a newer run that it has forgotten") {
  Writer forgotten{.run = {.nonce = 1}};
  forgotten.work_for_days(1);
  Writer restored{.now_ms = forgotten.now_ms, .run = {.nonce = 2}, .bytes = forgotten.bytes};
  forgotten.add({Decimal::from_integer(10)});
  restored.add({Decimal::from_integer(100)});
  CHECK(join(forgotten.share(), restored.share()).gain().decimal.text() == "112");
}

TEST_CASE("the sum of all increments may overflow between resets") {
  Writer writer;
  const auto large = Decimal::from_integer(INT64_MAX);
  for (int resets = 0; resets < 1000; ++resets) {
    writer.add({large});
    REQUIRE(gain_of(writer.bytes).value().amount.decimal == large);
    writer.bytes = reset(writer.share()).encode();
  }
}

TEST_CASE("a score that was reset leaves no rounding error") {
  Writer writer{core::Kind::scored};
  writer.add({.score = 1e18});
  for (int resets = 0; resets < 10; ++resets) {
    writer.bytes = reset(writer.share()).encode();
    writer.add({.score = 0.1});
    CHECK(gain_of(writer.bytes).value().amount.score == 0.1);
  }
}

TEST_CASE("a share remembers what the members have heard, even if its increments never pause") {
  Writer writer{.now_ms = 100};
  while (writer.now_ms < 200) {
    writer.heard_ms = std::min<std::uint64_t>(writer.now_ms - 4, 180);
    writer.add({Decimal::from_integer(1)});
  }
  writer.work_for_days(10);
  CHECK(writer.share().heard.count >= 75);
  CHECK(writer.share().heard.count <= 80);
}

TEST_CASE("a share that has taken more than was added is malformed") {
  auto share = Share::of({}, {1});
  share.taken = Share::of({}, {2}).added;
  CHECK_FALSE(Share::decode(share.encode()).has_value());
}

}
