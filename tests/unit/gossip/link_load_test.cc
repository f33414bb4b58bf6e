#include "gossip/link_load.h"

#include <doctest/doctest.h>

#include <chrono>
#include <vector>

namespace starling::gossip::link_load_test {
namespace {

using namespace std::chrono_literals;
using enum Load;
using L = LinkLoad;

constexpr core::Instant start = core::Instant{} + 1h;
constexpr L::RepairEnded partial_repair{.is_partial = true};
constexpr L::Tick long_backlog{{.lag = 20s, .size = 1'000}};

// A link that has entered this state at `start`. If it is not light, it coalesces for ten minutes.
LinkLoad link_that_is(Load load) {
  LinkLoad link;
  if (load >= full) link.on(L::Coalescing{start + 10min}, start);
  for (auto before = 8s; before >= 0s; --before) link.on(L::Delivered{}, start - before);
  if (load >= saturated) link.on(L::RootsOverdue{}, start);
  if (load == draining) link.on(long_backlog, start);
  if (load == left_to_repair) link.on(partial_repair, start);
  REQUIRE(link.state(start) == load);
  return link;
}

TEST_CASE("a backlog that the writes outpace is left to repair") {
  const auto load_after = [](std::uint64_t sent_bytes) {
    LinkLoad link;
    link.on(L::Tick{.written_bytes = 1'000}, start - 9s);
    link.on(L::Coalescing{start + 10min}, start);
    for (auto before = 8s; before >= 0s; --before) link.on(L::Delivered{}, start - before);
    link.on(L::RootsOverdue{}, start);
    link.on(L::Sent{sent_bytes}, start);
    link.on(L::Tick{.backlog = long_backlog.backlog, .written_bytes = 2'000}, start);
    return link.state(start);
  };
  CHECK(load_after(500) == draining);
  CHECK(load_after(499) == left_to_repair);
}

TEST_CASE("each event moves a link along the diagram of its load") {
  struct Row {
    Load before;
    core::Duration later;
    L::Event event;
    Load after;
  };
  const std::vector<Row> rows{
      {light, 0s, L::Coalescing{start + 2s}, full},
      {light, 0s, L::PeerCoalesced{}, full},
      {light, 0s, L::RootsOverdue{}, light},
      {light, 0s, partial_repair, light},
      {light, 0s, long_backlog, light},
      {full, 10min, L::Tick{}, light},
      {full, 0s, L::RootsOverdue{}, saturated},
      {full, 4s, L::RootsOverdue{}, full},
      {full, 0s, partial_repair, full},
      {full, 0s, long_backlog, full},
      {saturated, 63s, L::Tick{}, saturated},
      {saturated, 64s, L::Tick{}, full},
      {saturated, 0s, long_backlog, draining},
      {saturated, 0s, L::RepairTraffic{}, saturated},
      {saturated, 0s, L::RepairTraffic{.will_be_partial = true}, left_to_repair},
      {saturated, 0s, partial_repair, left_to_repair},
      {saturated, 0s, L::RepairEnded{.cuts = 30}, saturated},
      {draining, 1s, L::Tick{}, saturated},
      {draining, 1s, L::Resumed{}, saturated},
      {draining, 15s, L::Tick{{.lag = 20s, .size = 999}}, draining},
      {draining, 15s, long_backlog, saturated},
      {draining, 1s, L::RepairTraffic{}, draining},
      {draining, 1s, L::RepairTraffic{.will_be_partial = true}, left_to_repair},
      {draining, 1s, partial_repair, left_to_repair},
      {light, 0s, L::DeltasPossible{}, light},
      {full, 0s, L::DeltasPossible{}, full},
      {saturated, 0s, L::DeltasPossible{}, left_to_repair},
      {draining, 1s, L::DeltasPossible{}, left_to_repair},
      {saturated, 0s, L::DeltaDelivered{1min}, saturated},
      {left_to_repair, 1s, L::RumoursWanted{}, saturated},
      {left_to_repair, 59s, long_backlog, left_to_repair},
      {left_to_repair, 60s, long_backlog, saturated},
  };
  for (std::size_t row = 0; row < rows.size(); ++row) {
    CAPTURE(row);
    const auto& [before, later, event, after] = rows[row];
    auto link = link_that_is(before);
    link.on(event, start + later);
    CHECK(link.state(start + later) == after);
  }
}

TEST_CASE("after a stall, a link must deliver for several cuts before it counts as saturated") {
  auto link = link_that_is(full);
  for (auto after = 14s; after <= 21s; ++after) {
    link.on(L::Delivered{}, start + after);
    link.on(L::RootsOverdue{}, start + after);
    CHECK(link.state(start + after) == (after == 21s ? saturated : full));
  }
}

TEST_CASE("a link is left to repair while most writes are overwritten before they can leave") {
  struct Row {
    Load before;
    std::uint64_t cuts;
    std::uint64_t sent_of_1000_bytes;
    bool is_left_to_repair;
  };
  const std::vector<Row> rows{
      {saturated, 16, 400, true},       {saturated, 16, 900, false},
      {saturated, 15, 400, false},      {full, 16, 400, false},
      {left_to_repair, 9, 400, true},   {left_to_repair, 8, 400, false},
      {left_to_repair, 30, 900, false},
  };
  for (std::size_t row = 0; row < rows.size(); ++row) {
    CAPTURE(row);
    const auto& [before, cuts, sent, is_left_to_repair] = rows[row];
    auto link = link_that_is(before);
    link.on(L::RepairEnded{.written_bytes = 5'000}, start);
    link.on(L::Sent{sent}, start);
    link.on(L::RepairEnded{.cuts = cuts, .written_bytes = 6'000}, start + 30s);
    link.on(L::Tick{}, start + 70s);
    CHECK((link.state(start + 70s) == left_to_repair) == is_left_to_repair);
  }
}

TEST_CASE("only the side that lags leaves its link to repair") {
  auto link = link_that_is(light);
  link.on(L::PeerCoalesced{}, start);
  link.on(L::RootsOverdue{}, start);
  link.on(partial_repair, start);
  CHECK(link.state(start) == saturated);
  CHECK(link.state(start + 10s) == light);
}

TEST_CASE("only a slow repair extends the time for which a link is left to repair") {
  for (const std::uint64_t cuts : {15u, 16u}) {
    auto link = link_that_is(left_to_repair);
    link.on(L::RepairEnded{.cuts = cuts, .is_partial = true}, start + 30s);
    link.on(L::Tick{}, start + 70s);
    CHECK(link.state(start + 70s) == (cuts == 16 ? left_to_repair : full));
  }
}

TEST_CASE("only the side that lags gives up its rumours for deltas") {
  auto link = link_that_is(saturated);
  link.on(L::Coalescing{start}, start);
  link.on(L::PeerCoalesced{}, start);
  link.on(L::DeltasPossible{}, start);
  CHECK(link.state(start) == saturated);
}

TEST_CASE("a slow delta extends the pause of rumours, and a fast one lets it run out") {
  const auto state_after = [](core::Duration took) {
    auto link = link_that_is(left_to_repair);
    link.on(L::DeltaDelivered{took}, start + 30s);
    link.on(L::Tick{}, start + 60s);
    return link.state(start + 60s);
  };
  CHECK(state_after(10s) == left_to_repair);
  CHECK(state_after(1s) == saturated);
}

TEST_CASE("rumours and repairs take turns on a saturated link whose last proof was a repair") {
  struct Row {
    Load load;
    std::uint64_t covered_at;
    std::uint64_t present;
    Turn turn;
  };
  const std::vector<Row> rows{
      {saturated, 0, 1'004, Turn::rumours},     {saturated, 998, 999, Turn::rumours},
      {saturated, 998, 1'002, Turn::rumours},   {saturated, 998, 1'003, Turn::repair},
      {saturated, 1'000, 1'009, Turn::repair},  {saturated, 1'000, 1'010, Turn::both},
      {saturated, 1'000, 1'046, Turn::rumours}, {full, 1'000, 1'004, Turn::rumours},
      {draining, 1'000, 1'004, Turn::rumours},  {left_to_repair, 0, 1'000, Turn::repair},
  };
  for (std::size_t row = 0; row < rows.size(); ++row) {
    CAPTURE(row);
    const auto& [load, covered_at, present, turn] = rows[row];
    CHECK(turn_of(load, {covered_at}, {present}) == turn);
  }
}

TEST_CASE("only a saturated link has rounds") {
  CHECK(round_end(full, {1'004}).second == 1'004);
  CHECK(round_end(saturated, {1'004}).second == 1'000);
  CHECK(round_end(left_to_repair, {1'005}).second == 1'005);
}

}
}
