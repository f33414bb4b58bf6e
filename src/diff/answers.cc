#include "diff/answers.h"

#include <algorithm>
#include <set>
#include <utility>

#include "diff/excerpts.h"
#include "diff/limits.h"
#include "diff/scope.h"
#include "reconcile/common/division.h"
#include "reconcile/common/estimate.h"
#include "reconcile/common/size.h"
#include "reconcile/initiator/sketch_decoder.h"

namespace starling::diff {
namespace {

Divided divide_pieces(const merkle::Index& index, const Divide& divide) {
  Divided divided;
  std::size_t bytes = 0;
  for (const auto& [range, level] : divide.pieces) {
    const auto piece = reconcile::piece_below(index, range, level + 1);
    divided.divisions.push_back(
        reconcile::divide(index, piece, {merkle::newest_records, divide.salt})
            .value_or(reconcile::Division{.range = range, .fingerprints = {0}}));
    bytes += reconcile::size_of(divided.divisions.back());
    if (bytes >= std::min<std::size_t>(divide.bytes_max, limits::answer_bytes_max)) break;
  }
  return divided;
}

Matched all_records(Chunk chunk, std::size_t bytes_max) {
  Matched matched{.all_up_to = std::move(chunk.end)};
  std::size_t bytes = 0;
  for (auto& record : chunk.records) {
    if (bytes > bytes_max) {
      matched.all_up_to = std::move(record.key);
      break;
    }
    bytes += size_of(record);
    matched.records.push_back(std::move(record));
  }
  return matched;
}

Matched match_chunk(const merkle::DigestKey& digest_key, const Match& match, Chunk chunk) {
  if (match.cells.empty() || chunk.end < match.ranges.back().end) {
    return all_records(std::move(chunk), match.bytes_max);
  }
  merkle::Sketch theirs{0, match.cells};
  std::ranges::copy(match.tallies, theirs.tallies.begin());
  const auto difference = merkle::difference_of(
      std::move(theirs), sketch_of(digest_key, chunk.records, match.cells.size()));
  reconcile::SketchDecoder decoder;
  decoder.add(difference.cells);
  if (decoder.state() != reconcile::SketchDecoder::State::decoded) {
    // The margin covers most errors of the estimate. A record costs as much as three cells.
    const auto cells =
        std::max<std::size_t>(reconcile::estimate_differences(difference.tallies) * 7 / 4 + 16,
                              match.cells.size() * 3 / 2);
    if (cells > std::min(chunk.records.size(), limits::cells_max)) {
      return all_records(std::move(chunk), match.bytes_max);
    }
    return {.cells_needed = static_cast<std::uint32_t>(cells)};
  }
  std::set<std::uint64_t> keys;
  for (const auto& found : decoder.found()) keys.insert(found.key.value);
  std::erase_if(chunk.records, [&](const Excerpt& record) {
    return keys.erase(sketched_key(digest_key, record.key)) == 0;
  });
  return {.records = std::move(chunk.records), .missing = {keys.begin(), keys.end()}};
}

}

bool is_well_formed(const Body& body) {
  if (const auto* run = std::get_if<Run>(&body)) return is_within_limits(run->query);
  const auto* match = std::get_if<Match>(&body);
  if (match == nullptr) return true;
  const auto overlap = [](const auto& one, const auto& next) { return one.end > next.begin; };
  return !match->ranges.empty() &&
         std::ranges::adjacent_find(match->ranges, overlap) == match->ranges.end();
}

void answer(Host& host, Body question, Purpose purpose,
            std::move_only_function<void(Body, std::size_t)> done) {
  if (const auto* divide = std::get_if<Divide>(&question)) {
    return done(divide_pieces(host.index(), *divide), 0);
  }
  if (auto* look = std::get_if<Look>(&question)) {
    return host.look_up(std::move(*look), [reply = std::move(done)](Looked looked) mutable {
      reply(std::move(looked), 0);
    });
  }
  auto& match = std::get<Match>(question);
  match.bytes_max = std::min<std::uint32_t>(match.bytes_max, limits::answer_bytes_max);
  const ChunkOptions options{
      .records_max = 2 * limits::chunk_records_max,
      .bytes_max = match.cells.empty() ? match.bytes_max : 2 * limits::chunk_bytes_max,
      .read_bytes_max = 2 * limits::chunk_read_bytes_max,
      .has_values = match.has_values,
      .purpose = purpose};
  read_chunk(host, match.ranges, options,
             [&host, match, reply = std::move(done)](Chunk chunk) mutable {
               const auto listed_bytes = chunk.read_bytes;
               reply(match_chunk(host.index().digest_key(), match, std::move(chunk)), listed_bytes);
             });
}

}
