// Ranges that one side lacks are streamed: each record is read once, and crosses the link once.

#include <doctest/doctest.h>

#include <format>
#include <variant>

#include "core/key.h"
#include "support/reconcile_pair.h"

namespace starling::reconcile_stream_test {
namespace {

using namespace std::chrono_literals;
using testing::Pair;
using testing::Records;
using testing::Side;

constexpr std::size_t many = 20'000;

core::Bytes key_at(std::size_t number) { return core::encode_key(std::format("{:08}", number)); }

Records numbered(std::size_t count = many) {
  Records records;
  for (std::size_t at = 0; at < count; ++at)
    records[key_at(at)] = testing::value_record(1000 + at, 2, core::Bytes(at % 200, 'v'));
  return records;
}

void repair(Pair& pair, Side& opener) {
  pair.heartbeat(opener);
  REQUIRE(pair.run());
  CHECK(pair.errors.empty());
}

TEST_CASE("an empty side is filled by a stream, whichever side notices it") {
  Pair pair{{}, numbered()};
  SUBCASE("the empty side") { repair(pair, pair.a); }
  SUBCASE("the full side") { repair(pair, pair.b); }
  CHECK(pair.a.store == numbered());
  CHECK(pair.a.ended.at(0).outcome == reconcile::Outcome::repaired);
  CHECK(pair.a.ended.at(0).stats.records_received == many);
  CHECK(pair.b.records_listed < many * 11 / 10);
  CHECK(pair.bytes_beside_records < many);  // Lists and hashes take 20 bytes a record.
}

TEST_CASE("a gap between equal ranges is streamed") {
  auto ours = numbered();
  ours.erase(ours.find(key_at(5'000)), ours.find(key_at(15'000)));
  Pair pair{ours, numbered()};
  repair(pair, pair.a);
  CHECK(pair.a.store == numbered());
  CHECK(pair.bytes_beside_records < 2 * many);
}

TEST_CASE("a peer that knows no outlines lists as before") {
  Pair pair{{}, numbered()};
  pair.on_the_way = [](Side&, reconcile::Message& message) {
    if (auto* descend = std::get_if<reconcile::Descend>(&message)) descend->outline_records = 0;
    if (auto* pull = std::get_if<reconcile::Pull>(&message)) CHECK_FALSE(pull->is_stream());
    return true;
  };
  repair(pair, pair.a);
  CHECK(pair.a.store == numbered());
}

TEST_CASE("after a break, the stream continues where it was") {
  Pair pair{{}, numbered()};
  pair.heartbeat(pair.a);
  for (int i = 0; i < 1000 && pair.a.store.size() < many / 3; ++i) pair.run_for(10ms);
  pair.cut_line();
  pair.run_for(20s);
  const auto missing = many - pair.a.store.size();
  REQUIRE(missing > many / 4);
  repair(pair, pair.a);
  CHECK(pair.a.store == numbered());
  CHECK(pair.a.ended.back().stats.records_received < missing + 200);
  CHECK(pair.bytes_beside_records < 4 * many);
}

TEST_CASE("large records that both sides hold do not cross the link") {
  auto theirs = numbered();
  Records ours;
  for (std::size_t at = 0; at < 30; ++at)
    ours[key_at(at)] = theirs[key_at(at)] = testing::value_record(7, 2, core::Bytes(5'000, 'L'));
  Pair pair{ours, theirs};
  repair(pair, pair.a);
  CHECK(pair.a.ended.at(0).stats.records_sent == 0);
  CHECK(pair.a.ended.at(0).stats.records_received == many - 30);
  CHECK(pair.a.ended.at(0).stats.descent_received < 10'000);  // Only their items are listed.
}

TEST_CASE("when the probes of an empty and a full side cross, one session continues") {
  for (const bool is_a_empty : {true, false}) {
    Pair pair{numbered(is_a_empty ? 0 : many), numbered(is_a_empty ? many : 0), {.one_way = 800ms}};
    pair.heartbeat(pair.a);
    repair(pair, pair.b);
    CHECK(pair.a.store == pair.b.store);
  }
}

TEST_CASE("ranges that the peer does not stream are listed") {
  Pair pair{{}, numbered()};
  pair.on_the_way = [](Side&, reconcile::Message& message) {
    auto* const pull = std::get_if<reconcile::Pull>(&message);
    if (pull != nullptr) pull->deletes_only = pull->is_stream();
    return true;
  };
  repair(pair, pair.a);
  CHECK(pair.a.store == numbered());
}

TEST_CASE("a stream neither brings nor revives what the horizon has passed") {
  auto theirs = numbered();
  theirs[key_at(7'000)] = testing::tombstone(50'000, 2);
  const Records ours{{core::encode_key("00009000x"), testing::value_record(5, 1, "purged there")}};
  Pair pair{ours, theirs, {.horizon = {100'000}, .is_a_current = false}};
  repair(pair, pair.a);
  CHECK(pair.b.store == theirs);
  theirs.erase(key_at(7'000));
  CHECK(pair.a.store == theirs);
}

TEST_CASE("a stream leaves both sides with the join, whatever lies in its way") {
  for (std::uint64_t seed = 1; seed <= 60; ++seed) {
    INFO("seed ", seed);
    core::Prng prng{seed};
    auto theirs = numbered(2'000 + prng.below(4'000));
    const auto any_key = [&] { return key_at(prng.below(7'000)); };
    for (auto left = prng.below(4); left > 0; --left)
      theirs[any_key()] = testing::value_record(7, 2, core::Bytes(prng.below(600'000), 'L'));
    Records ours;
    for (auto left = prng.below(1U << prng.below(11)); left > 0; --left) {
      const auto hlc = 1 + prng.below(8'000);
      ours[any_key()] =
          prng.chance(1, 4) ? testing::tombstone(hlc, 1) : testing::value_record(hlc, 1, "");
    }
    Pair pair{
        ours,
        theirs,
        {.seed = seed, .store_delay_us_max = 5'000, .bytes_per_second = 65'536 * prng.below(2)}};
    repair(pair, pair.a);
    for (const auto& [key, record] : ours) theirs[key] = core::merge(theirs[key], record);
    CHECK(pair.a.store == theirs);
    CHECK(pair.b.store == theirs);
  }
}

}
}
