// Measures the sketch: nanoseconds per overwrite, alone and as a part of the index; the time to
// read the cells of a cut; and for several numbers of differences the decoding time, cells and
// bytes.

#include <algorithm>
#include <cstdio>
#include <optional>
#include <vector>

#include "core/key.h"
#include "core/limits.h"
#include "core/prng.h"
#include "measures.h"
#include "merkle/index.h"
#include "merkle/limits.h"
#include "merkle/sketch.h"
#include "reconcile/common/estimate.h"
#include "reconcile/initiator/sketch_decoder.h"
#include "replica/limits.h"

namespace {

using namespace starling;
using bench::head_at;
using bench::nanoseconds_each;

const merkle::DigestKey digests{"bench"};

// Size of a cell on the wire: three sums.
constexpr double cell_bytes = 3 * 8;

void measure_moves() {
  core::Prng prng{1};
  for (const std::size_t cells : {64, 1'024, 4'096, 16'384, 65'536}) {
    merkle::Sketch sketch{.cells = std::vector<merkle::SketchCell>(cells)};
    const auto each = nanoseconds_each(
        1'000'000, [&](std::size_t) { sketch.move(prng.next(), {prng.next()}, {prng.next()}); });
    std::printf("  one change, %6zu cells               %8.0f ns, %7.0f KiB\n", cells, each,
                static_cast<double>(cells * sizeof(merkle::SketchCell)) / 1024);
  }
}

// Overwrites random keys, one every 20 microseconds of HLC time, with a sketch of this many cells.
struct Overwriting {
  Overwriting(std::size_t records, std::size_t cells)
      : index{digests, replica::limits::cut_sums_bytes_max, {.cells = cells}} {
    for (std::size_t i = 0; i < records; ++i) {
      keys.push_back(core::encode_key("customer/" + std::to_string(1'000'000'000 + i)));
      heads.push_back(head_at(start_ms - 60'000, i % 60'000));
      index.load({keys[i], heads[i]});
    }
    index.finish_loading();
    index.advance(core::Hlc::from_ms(start_ms));
    if (!index.take_sketch_request()) return;
    std::vector<merkle::KeyHead> listed;
    for (std::size_t i = 0; i < records; ++i) listed.push_back({keys[i], heads[i]});
    fill_ns =
        nanoseconds_each(1, [&](std::size_t) { index.on_sketch_listed(core::keys_end, listed); }) /
        static_cast<double>(records);
  }

  double run(std::size_t times) {
    return nanoseconds_each(times, [&](std::size_t) {
      const auto ms = start_ms + ++changes / 50;
      const auto which = prng.below(keys.size());
      const auto after = head_at(ms, changes % 50);
      index.on_change(keys[which], heads[which], after);
      heads[which] = after;
      if (changes % 50 == 0) index.advance(core::Hlc::from_ms(ms));
    });
  }

  static constexpr std::uint64_t start_ms = 1'700'000'000'000;
  std::vector<core::Bytes> keys;
  std::vector<core::RecordHead> heads;
  merkle::Index index;
  core::Prng prng{1};
  std::uint64_t changes = 0;
  double fill_ns = 0;
};

void measure_index(std::size_t records) {
  Overwriting without{records, 0};
  Overwriting with{records, 65'536};
  without.run(records);
  with.run(records);
  double alone = 0;
  double both = 0;
  constexpr int turns = 5;  // Measured in turn, so that other load affects both.
  for (int i = 0; i < turns; ++i) {
    alone += without.run(100'000) / turns;
    both += with.run(100'000) / turns;
  }
  std::printf("  an overwrite, index alone            %8.0f ns\n", alone);
  std::printf("  an overwrite, index and sketch       %8.0f ns: the sketch %.0f ns\n", both,
              both - alone);
  std::printf("  filled from a listing                %8.0f ns a record\n", with.fill_ns);
  const auto cut = with.index.newest_cut();
  const auto newer = with.index.changes_above(cut);
  const auto cells =
      nanoseconds_each(3, [&](std::size_t) { with.index.sketch_part(64, 2'000, cut); });
  std::printf("  cells 64 to 2,000 of the newest cut  %8.0f us, %zu versions are newer\n",
              cells / 1e3, newer);
}

void measure_decoding(std::size_t differences) {
  core::Prng prng{differences};
  double nanoseconds = 0;
  double cells = 0;
  double estimate = 0;
  const std::size_t sets = 200'000 / differences / 4 + 1;
  for (std::size_t set = 0; set < sets; ++set) {
    merkle::Sketch sketch{.cells = std::vector<merkle::SketchCell>(
                              std::min(differences * 4 + 256, core::limits::sketch_cells_max))};
    for (std::size_t i = 0; i < differences; ++i) {
      sketch.move(prng.next(), {prng.chance(1, 2) ? prng.next() : 0}, {prng.next()});
    }
    estimate += static_cast<double>(reconcile::estimate_differences(sketch.tallies));
    // The smallest number of cells that decodes all differences, to one percent.
    reconcile::SketchDecoder streamed;
    const auto portion = differences / 100 + 1;
    while (streamed.state() != reconcile::SketchDecoder::State::decoded) {
      const auto rest = std::span{sketch.cells}.subspan(streamed.cells());
      if (rest.empty()) break;  // One of very many, and few differences: all cells count.
      streamed.add(rest.first(std::min(portion, rest.size())));
    }
    cells += static_cast<double>(streamed.cells());
    // The number of cells that a session would request first.
    const auto asked = std::span{sketch.cells}.first(differences * 13 / 10 + 40);
    nanoseconds += nanoseconds_each(1, [&](std::size_t) {
      reconcile::SketchDecoder decoder;
      decoder.add(asked);
    });
  }
  const auto all = static_cast<double>(sets * differences);
  std::printf(
      "  %6zu differences: %8.0f us, %5.2f us each; %.3f cells and %.1f bytes each; %.0f %%\n",
      differences, nanoseconds / 1e3 / static_cast<double>(sets), nanoseconds / 1e3 / all,
      cells / all, cells / all * cell_bytes, estimate / all * 100);
}

}

int main() {
  std::printf("upkeep\n");
  measure_moves();
  std::printf("as a part of the index, 1,000,000 records\n");
  measure_index(1'000'000);
  std::printf("decoding (bytes without message headers; last: mean estimate)\n");
  for (const std::size_t differences : {10, 100, 1'000, 10'000, 40'000}) {
    measure_decoding(differences);
  }
}
