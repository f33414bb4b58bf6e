#pragma once
// Decodes the peer's cells into the hashes of the differing keys and the pieces of the tree that
// contain them. This is the initiator's half of MoreCells.
//
//   first cells ──▶ peeling ──▶ decoded, or dense: walk the pieces that differ
//                    ▲   ├────▶ failed: walk the tree
//                    │   ▼
//              waiting ◀─ needs_cells
//
// Our own cells are captured when a request is sent, so the reply may arrive after the cut has been
// dropped. Each request may use a different cut, because writes that reach both sides cancel out.
// Other writes can make decoding fail or miss keys, which the final probe detects.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "core/range.h"
#include "core/result.h"
#include "merkle/index.h"
#include "reconcile/common/messages.h"
#include "reconcile/common/pieces.h"
#include "reconcile/initiator/sketch_decoder.h"

namespace starling::reconcile {

struct Decoded {
  std::vector<SketchDecoder::Difference> keys;
  std::uint8_t level = 0;
  std::vector<std::uint32_t> pieces;  // The boundaries of differing pieces; empty: unknown.
  std::vector<core::Range> ranges;    // They contain every key that differs.
};

class Decoding {
 public:
  enum class State { peeling, needs_cells, waiting, decoded, dense, failed };

  static core::Result<void> check(const SketchOpening& opening);
  // `opening` has passed check(). `index` keeps the cut, and must outlive this object.
  Decoding(const merkle::Index& index, SketchOpening opening, core::Cut cut);

  State state() const;
  // Does a millisecond or two of decoding. Requires the state `peeling`.
  void peel();
  // In the state `needs_cells`, with a cut that is kept. None: the decoding has failed.
  std::optional<MoreCells> take_question(core::Cut cut, std::uint32_t request);
  // An error changes nothing. After `gone` the cells are needed again.
  core::Result<void> on_reply(const CellsReply& reply);
  // In the states `decoded` and `dense`.
  Decoded result() const;

  std::uint64_t rounds() const { return rounds_; }

 private:
  // One of the two sketches.
  struct Part {
    SketchDecoder decoder;
    // The cells of the open question. The first `received` hold the difference, the rest are ours.
    std::vector<merkle::SketchCell> open;
    std::size_t received = 0;

    bool is(SketchDecoder::State state) const { return decoder.state() == state; }
    std::size_t missing() const { return open.size() - received; }
    void receive(const std::vector<merkle::SketchCell>& theirs);
    // Ends the question; the decoder gets the cells if all are there.
    void close();
    // The cells to ask for next. Empty if it is decoded.
    CellSpan next(std::size_t expected_cells, std::size_t cells_max) const;
  };

  // Returns false if this node does not have these cells.
  bool open(CellSpan of_keys, CellSpan of_pieces, core::Cut cut);

  const merkle::Index& index_;
  SketchOpening plan_;  // Without its cells.
  Part keys_;
  Part pieces_;
  std::optional<Pieces> our_pieces_;
  std::optional<std::uint32_t> request_;
  std::uint64_t rounds_ = 1;  // The probe is the first.
  bool has_failed_ = false;
};

}
