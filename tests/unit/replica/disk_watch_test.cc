#include "replica/state/disk_watch.h"

#include <doctest/doctest.h>

#include "replica/state/disk_admission.h"

namespace starling::replica::disk_watch_test {
namespace {

using State = DiskWatch::State;

constexpr std::uint64_t mebibyte = 1024 * 1024;
constexpr std::uint64_t gibibyte = 1024 * mebibyte;

TEST_CASE("a disk that was never measured counts as roomy") {
  CHECK(DiskWatch{}.state() == State::normal);
  CHECK(DiskWatch{}.used_percent() == 0);
}

TEST_CASE("a compaction that uses the reserve does not make a disk full, or end that state") {
  DiskWatch watch;
  const auto measure = [&](std::uint64_t free_mib, std::uint64_t transient_mib) {
    watch.on_measured({.free_bytes = free_mib * mebibyte,
                       .total_bytes = 100 * mebibyte,
                       .transient_bytes = transient_mib * mebibyte});
    return watch.state();
  };
  CHECK(measure(5, 6) == State::low);
  CHECK(watch.free_bytes() == 5 * mebibyte);  // Repair must not count on that space.
  CHECK(measure(1, 6) == State::full);
  CHECK(measure(5, 6) == State::full);
  CHECK(measure(11, 0) == State::low);
}

TEST_CASE("a small disk is tight or full by the percentage that is free") {
  DiskWatch watch;
  CHECK_FALSE(watch.on_measured({15 * mebibyte, 100 * mebibyte, false}));
  CHECK(watch.state() == State::normal);
  CHECK(watch.on_measured({15 * mebibyte - 1, 100 * mebibyte, false}));
  CHECK(watch.state() == State::low);
  CHECK_FALSE(watch.is_almost_full());
  CHECK_FALSE(watch.on_measured({8 * mebibyte, 100 * mebibyte, false}));
  CHECK(watch.is_almost_full());
  CHECK(watch.state() == State::low);
  CHECK(watch.on_measured({8 * mebibyte - 1, 100 * mebibyte, false}));
  CHECK(watch.state() == State::full);
  CHECK(watch.used_percent() == 93);
}

TEST_CASE("a large disk is tight or full by the bytes that are free, not by the percentage") {
  DiskWatch watch;
  watch.on_measured({5 * gibibyte, 1000 * gibibyte, false});
  CHECK(watch.state() == State::normal);
  watch.on_measured({gibibyte - 1, 1000 * gibibyte, false});
  CHECK(watch.state() == State::low);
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
  CHECK(watch.state() == State::low);
  watch.on_measured({18 * mebibyte, 100 * mebibyte, false});
  CHECK(watch.state() == State::low);
  watch.on_measured({19 * mebibyte, 100 * mebibyte, false});
  CHECK(watch.state() == State::normal);
}

TEST_CASE("if the store needs less than its share of the disk, that decides") {
  DiskWatch watch;
  const auto measure = [&](std::uint64_t free_mebibytes) {
    watch.on_measured({free_mebibytes * mebibyte, 4 * gibibyte, false, 60 * mebibyte});
    return watch.state();
  };
  CHECK(measure(200) == State::normal);
  CHECK(measure(119) == State::low);
  CHECK(measure(60) == State::low);
  CHECK(measure(59) == State::full);
}

TEST_CASE("an operator may set both limits") {
  DiskWatch watch{{.full = 20 * mebibyte, .low = 30 * mebibyte}};
  watch.on_measured({30 * mebibyte, 100 * mebibyte, false});
  CHECK(watch.state() == State::normal);
  watch.on_measured({30 * mebibyte - 1, 100 * mebibyte, false});
  CHECK(watch.state() == State::low);
  watch.on_measured({20 * mebibyte - 1, 100 * mebibyte, false});
  CHECK(watch.state() == State::full);
}

TEST_CASE("peers may write until half of what keeps applications from writing is left") {
  DiskWatch watch;
  CHECK(watch.has_space_for_peers());
  watch.on_measured({4 * mebibyte, 100 * mebibyte, false});
  CHECK(watch.is_full());
  CHECK(watch.has_space_for_peers());
  watch.on_measured({4 * mebibyte - 1, 100 * mebibyte, false});
  CHECK_FALSE(watch.has_space_for_peers());
  watch.on_measured({50 * mebibyte, 100 * mebibyte, true});
  CHECK_FALSE(watch.has_space_for_peers());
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
  CHECK(watch.state() == State::normal);
}

TEST_CASE("space that is lent from the reserve does not make the disk full") {
  DiskWatch watch;
  const auto measure = [&](std::uint64_t free_mebibytes, std::uint64_t times_freed) {
    DiskMeasured measured{free_mebibytes * mebibyte, 100 * mebibyte, false};
    measured.times_freed = times_freed;
    watch.on_measured(measured);
  };
  measure(12, 7);
  watch.lend_reserve(6 * mebibyte);
  measure(6, 8);
  CHECK(watch.state() == State::low);
  CHECK_FALSE(watch.can_lend_reserve());
  SUBCASE("but other data does") { measure(1, 8); }
  SUBCASE("unless it does not come back") {
    measure(6, 9);
    measure(6, 10);
  }
  CHECK(watch.is_full());
}

TEST_CASE("a large value that loses is admitted even if its history does not fit") {
  DiskWatch watch;
  watch.on_measured({20 * mebibyte, 100 * mebibyte, false});
  const DiskUsage disk{.measured = watch};
  const PeerChange journal_entry{.bytes = 7 * mebibyte, .is_repair = true};
  CHECK(admit(disk, journal_entry) == Admission::accept_into_reserve);
  CHECK_FALSE(has_space_for_rows(disk, journal_entry, 7 * mebibyte));
  CHECK(has_space_for_rows(disk, {}, 7 * mebibyte));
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
  const auto repair = [](std::uint64_t bytes, std::uint64_t replaced_bytes = 0) {
    return PeerChange{.bytes = bytes, .replaced_bytes = replaced_bytes, .is_repair = true};
  };
  const Row rows[] = {
      {"a repair on a roomy disk", 50, repair(mebibyte), accept},
      {"a repair on a tight disk", 12, repair(2 * mebibyte), accept},
      {"a repair that would take the margin", 12, repair(3 * mebibyte), refuse},
      {"a repair whose second copy needs the reserve", 20, repair(7 * mebibyte),
       accept_into_reserve},
      {"a repair whose second copy exceeds the disk", 30, repair(16 * mebibyte), refuse},
      {"a large value that moves to the journal", 11, repair(5 * mebibyte + 100, 5 * mebibyte),
       accept_into_reserve},
      {"a small value that can wait for a compaction", 9, repair(600'000, 600'000), refuse},
      {"a small repair within the margin", 9, repair(1000), accept_into_margin},
      {"the same, after many others", 9, repair(1000), refuse, mebibyte / 8},
      {"a repair that replaces as much", 9, repair(mebibyte / 2, mebibyte / 2), accept},
      {"a repair on a full disk", 5, repair(mebibyte), accept},
      {"a repair that would cross half of the reserve", 5, repair(2 * mebibyte), refuse},
      {"a rumour that takes the margin", 12, {.bytes = 6 * mebibyte}, accept},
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
