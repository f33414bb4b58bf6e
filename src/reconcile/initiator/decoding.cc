#include "reconcile/initiator/decoding.h"

#include <algorithm>
#include <utility>

#include "core/limits.h"
#include "reconcile/common/planner.h"
#include "reconcile/limits.h"

namespace starling::reconcile {
namespace {

using core::Errc;
using core::fail;
using Peeled = SketchDecoder::State;

constexpr std::size_t peeled_per_step = 1024;
// By then the cells are twice the estimate, which is seldom wrong by a third.
constexpr std::uint64_t decoding_rounds_max = 7;

CellSpan first_cells(const std::vector<merkle::SketchCell>& cells) {
  return {0, static_cast<std::uint32_t>(cells.size())};
}

}

void Decoding::Part::receive(const std::vector<merkle::SketchCell>& theirs) {
  for (auto cell : theirs) {
    cell -= open[received];
    open[received++] = cell;
  }
}

void Decoding::Part::close() {
  if (missing() == 0) decoder.add(open, peeled_per_step);
  open = std::vector<merkle::SketchCell>{};
  received = 0;
}

CellSpan Decoding::Part::next(std::size_t expected_cells, std::size_t cells_max) const {
  if (is(Peeled::decoded)) return {};
  const auto from = decoder.cells();
  const auto to = from < expected_cells ? expected_cells : from + from / 6 + 24;
  return {static_cast<std::uint32_t>(from),
          static_cast<std::uint32_t>(std::max(from, std::min(to, cells_max)))};
}

core::Result<void> Decoding::check(const SketchOpening& opening) {
  if (opening.level >= core::limits::tree_levels)
    return fail(Errc::malformed, "pieces above the root");
  if (opening.expected > limits::sketch_differences_max ||
      opening.cells.of_keys.size() > core::limits::cells_per_message_max ||
      opening.cells.of_pieces.size() > core::limits::piece_cells_max) {
    return fail(Errc::over_limit, "a sketch for too many differences");
  }
  return {};
}

Decoding::Decoding(const merkle::Index& index, SketchOpening opening, core::Cut cut)
    : index_{index}, plan_{std::move(opening)} {
  const auto theirs = std::exchange(plan_.cells, {});
  has_failed_ = !open(first_cells(theirs.of_keys), first_cells(theirs.of_pieces), cut);
  if (has_failed_) return;
  keys_.receive(theirs.of_keys);
  pieces_.receive(theirs.of_pieces);
  keys_.close();
  pieces_.close();
}

bool Decoding::open(CellSpan of_keys, CellSpan of_pieces, core::Cut cut) {
  if (of_keys.from < of_keys.to) {
    auto ours = index_.sketch_part(of_keys.from, of_keys.to, cut);
    if (!ours) return false;
    keys_.open = std::move(ours->cells);
  }
  if (of_pieces.from < of_pieces.to) {
    our_pieces_ = Pieces::of(index_, plan_.level, cut);
    if (!our_pieces_) return false;
    pieces_.open = our_pieces_->cells(of_pieces);
  }
  return true;
}

Decoding::State Decoding::state() const {
  if (has_failed_ || keys_.is(Peeled::senseless) || pieces_.is(Peeled::senseless)) {
    return State::failed;
  }
  if (request_) return State::waiting;
  if (keys_.is(Peeled::peeling) || pieces_.is(Peeled::peeling)) return State::peeling;
  const bool knows_pieces = pieces_.is(Peeled::decoded);
  if (keys_.is(Peeled::decoded) && (knows_pieces || !plan_.needs_pieces)) return State::decoded;
  if (knows_pieces && is_dense(plan_, pieces_.decoder.keys())) return State::dense;
  return rounds_ < decoding_rounds_max ? State::needs_cells : State::failed;
}

void Decoding::peel() {
  keys_.decoder.peel(peeled_per_step);
  pieces_.decoder.peel(peeled_per_step);
}

std::optional<MoreCells> Decoding::take_question(core::Cut cut, std::uint32_t request) {
  MoreCells more{.cut = cut, .request = request, .level = plan_.level};
  const auto expected_cells = cells_for(plan_.expected);
  const auto telling_cells = cells_to_tell_dense(plan_);
  if (keys_.decoder.cells() == 0 && pieces_.decoder.cells() < telling_cells) {
    more.of_pieces = pieces_.next(telling_cells, core::limits::piece_cells_max);
  }
  // The cells of keys are asked for once the differences are known not to be dense.
  if (more.of_pieces == CellSpan{}) {
    more.of_keys = keys_.next(expected_cells,
                              std::min<std::size_t>(plan_.sketch_cells, index_.sketch_cells()));
    if (plan_.needs_pieces)
      more.of_pieces = pieces_.next(expected_cells, core::limits::piece_cells_max);
  }
  has_failed_ =
      !open(more.of_keys, more.of_pieces, cut) || keys_.missing() + pieces_.missing() == 0;
  if (has_failed_) return std::nullopt;
  request_ = request;
  ++rounds_;
  return more;
}

core::Result<void> Decoding::on_reply(const CellsReply& reply) {
  const auto& [of_keys, of_pieces] = reply.cells;
  if (reply.request != request_) return fail(Errc::unexpected, "unrequested cells");
  if (of_keys.size() > keys_.missing() || of_pieces.size() > pieces_.missing()) {
    return fail(Errc::unexpected, "more cells than requested");
  }
  if (reply.gone != (of_keys.empty() && of_pieces.empty())) {
    return fail(Errc::malformed, "a reply must either contain cells or report that they are gone");
  }

  // Every check has passed. From here on nothing can fail.
  keys_.receive(of_keys);
  pieces_.receive(of_pieces);
  if (!reply.gone && keys_.missing() + pieces_.missing() > 0) return {};
  keys_.close();
  pieces_.close();
  request_.reset();
  return {};
}

Decoded Decoding::result() const {
  Decoded decoded{keys_.decoder.found(), plan_.level, {}, {core::all_keys()}};
  if (!pieces_.is(Peeled::decoded)) return decoded;
  for (const auto& piece : pieces_.decoder.found()) {
    decoded.pieces.push_back(static_cast<std::uint32_t>(piece.key.value));
  }
  decoded.ranges = our_pieces_->ranges_at(decoded.pieces);
  return decoded;
}

}
