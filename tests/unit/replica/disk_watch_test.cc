#include "replica/state/disk_watch.h"

#include <doctest/doctest.h>

#include "replica/state/disk_admission.h"

namespace starling::replica::disk_watch_test {
namespace {

using State = DiskWatch::State;

constexpr std::uint64_t mebibyte = 1024 * 1024;
constexpr std::uint64_t gibibyte = 1024 * mebibyte;

TEST_CASE("a disk that was never measured counts as roomy") {
  CHECK(DiskWatch{}.state() == State::roomy);
  CHECK(DiskWatch{}.used_percent() == 0);
}

TEST_CASE("a small disk is tight or full by the percentage that is free") {
  DiskWatch watch;
  CHECK_FALSE(watch.on_measured({15 * mebibyte, 100 * mebibyte, false}));
  CHECK(watch.state() == State::roomy);
  CHECK(watch.on_measured({15 * mebibyte - 1, 100 * mebibyte, false}));
  CHECK(watch.state() == State::tight);
  CHECK_FALSE(watch.is_almost_full());
  CHECK_FALSE(watch.on_measured({8 * mebibyte, 100 * mebibyte, false}));
  CHECK(watch.is_almost_full());
  CHECK(watch.state() == State::tight);
  CHECK(watch.on_measured({8 * mebibyte - 1, 100 * mebibyte, false}));
  CHECK(watch.state() == State::full);
  CHECK(watch.used_percent() == 93);
}

TEST_CASE("a large disk is tight or full by the bytes that are free, not by the percentage") {
  DiskWatch watch;
  watch.on_measured({5 * gibibyte, 1000 * gibibyte, false});
  CHECK(watch.state() == State::roomy);
  watch.on_measured({gibibyte - 1, 1000 * gibibyte, false});
  CHECK(watch.state() == State::tight);
  watch.on_measured({gibibyte / 2 - 1, 1000 * gibibyte, false});
  CHECK(watch.state() == State::full);
  CHECK(watch.used_percent() == 100);
}

TEST_CASE("a state is left only when a quarter more than its limit is free") {
  DiskWatch watch;
  watch.on_measured({7 * mebibyte, 100 * mebibyte, false});
  watch.on_measured({10 * mebibyte - 1, 100 * mebibyte, false});
  CHECK(watch.state() == State::full);
  watch.on_measured({10 * mebibyte, 100 * mebibyte, false});
  CHECK(watch.state() == State::tight);
  watch.on_measured({18 * mebibyte, 100 * mebibyte, false});
  CHECK(watch.state() == State::tight);
  watch.on_measured({19 * mebibyte, 100 * mebibyte, false});
  CHECK(watch.state() == State::roomy);
}

TEST_CASE("if the store needs less than its share of the disk, that decides") {
  DiskWatch watch;
  const auto measure = [&](std::uint64_t free_mebibytes) {
    watch.on_measured({free_mebibytes * mebibyte, 4 * gibibyte, false, 60 * mebibyte});
    return watch.state();
  };
  CHECK(measure(200) == State::roomy);
  CHECK(measure(119) == State::tight);
  CHECK(measure(60) == State::tight);
  CHECK(measure(59) == State::full);
}

TEST_CASE("an operator may set both limits") {
  DiskWatch watch{{.full = 20 * mebibyte, .tight = 30 * mebibyte}};
  watch.on_measured({30 * mebibyte, 100 * mebibyte, false});
  CHECK(watch.state() == State::roomy);
  watch.on_measured({30 * mebibyte - 1, 100 * mebibyte, false});
  CHECK(watch.state() == State::tight);
  watch.on_measured({20 * mebibyte - 1, 100 * mebibyte, false});
  CHECK(watch.state() == State::full);
}

TEST_CASE("peers may write until half of what keeps applications from writing is left") {
  DiskWatch watch;
  CHECK(watch.has_room_for_peers());
  watch.on_measured({4 * mebibyte, 100 * mebibyte, false});
  CHECK(watch.is_full());
  CHECK(watch.has_room_for_peers());
  watch.on_measured({4 * mebibyte - 1, 100 * mebibyte, false});
  CHECK_FALSE(watch.has_room_for_peers());
  watch.on_measured({50 * mebibyte, 100 * mebibyte, true});
  CHECK_FALSE(watch.has_room_for_peers());
}

TEST_CASE("between two measurements only a part of the free space may be used") {
  DiskWatch watch;
  CHECK(watch.allowance() > 1000 * gibibyte);
  watch.on_measured({88 * mebibyte, 100 * mebibyte, false});
  CHECK(watch.allowance() == 20 * mebibyte);
  watch.on_measured({6 * mebibyte, 100 * mebibyte, false});
  CHECK(watch.allowance() < mebibyte);
  CHECK(watch.allowance() > 0);
}

TEST_CASE("a disk that has refused changes is full, whatever was measured") {
  DiskWatch watch;
  CHECK(watch.on_measured({50 * mebibyte, 100 * mebibyte, true}));
  CHECK(watch.is_full());
  CHECK(watch.on_measured({50 * mebibyte, 100 * mebibyte, false}));
  CHECK(watch.state() == State::roomy);
}

TEST_CASE("a new TTL for a large value needs no space for history") {
  DiskWatch watch;
  watch.on_measured({20 * mebibyte, 100 * mebibyte, false});
  const DiskUsage disk{.measured = watch, .keeps_history = true};
  CHECK(admit(disk, {.bytes = 6 * mebibyte}) == Admission::accept);
  CHECK(admit(disk, {.bytes = 7 * mebibyte}) == Admission::refuse);
  CHECK(admit(disk, {.bytes = 7 * mebibyte, .grows = false}) == Admission::accept);
}

TEST_CASE("a peer's change is admitted by its kind and the free space") {
  using enum Admission;
  struct Row {
    const char* name;
    std::uint64_t free_mebibytes;  // Of 100. The reserve is 8, and the margin ends at 10.
    PeerChange change;
    Admission expected;
    std::uint64_t margin_used_bytes = 0;
  };
  const auto repair = [](std::uint64_t bytes) { return PeerChange{bytes, true}; };
  const Row rows[] = {
      {"a repair on a roomy disk", 50, repair(mebibyte), accept},
      {"a repair on a tight disk", 12, repair(2 * mebibyte), accept},
      {"a repair that would take the margin", 12, repair(3 * mebibyte), refuse},
      {"a repair whose second copy would reach the reserve", 20, repair(7 * mebibyte), refuse},
      {"a small repair within the margin", 9, repair(1000), accept_into_margin},
      {"the same, after many others", 9, repair(1000), refuse, mebibyte / 8},
      {"a repair that replaces as much",
       9,
       {.bytes = mebibyte / 2, .is_repair = true, .grows = false},
       accept},
      {"a repair on a full disk", 5, repair(mebibyte), accept},
      {"a repair that would cross half of the reserve", 5, repair(2 * mebibyte), refuse},
      {"a rumour that takes the margin", 12, {.bytes = 8 * mebibyte}, accept},
      {"a rumour below half of the reserve", 3, {.bytes = 1000}, refuse},
      {"a delete", 0, {.is_delete = true}, accept},
      {"a delete whose loser fits", 3, {.bytes = mebibyte, .is_delete = true}, accept},
      {"a delete whose loser is too large", 3, {.bytes = 4 * mebibyte, .is_delete = true}, refuse},
      {"a smaller value", 3, {.bytes = 1000, .frees_space = true}, accept_to_free_space},
      {"a smaller value that is large", 3, {.bytes = mebibyte, .frees_space = true}, refuse},
  };
  for (const auto& row : rows) {
    INFO(doctest::String{row.name});
    DiskWatch watch;
    watch.on_measured({row.free_mebibytes * mebibyte, 100 * mebibyte, false});
    const DiskUsage disk{.measured = watch, .margin_used_bytes = row.margin_used_bytes};
    CHECK(admit(disk, row.change) == row.expected);
    CHECK(admit(disk, repair(space_for_backlog(disk) + 1)) == refuse);
  }
}

}
}
