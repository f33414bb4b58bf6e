#pragma once
// The private state of Index: the tree, the changes in recent cuts, and records that are not yet in
// the tree.

#include <functional>
#include <optional>
#include <vector>

#include "merkle/boundary.h"
#include "merkle/counting.h"
#include "merkle/cut_sums.h"
#include "merkle/index.h"
#include "merkle/kept_sketch.h"
#include "merkle/leaf_index.h"
#include "merkle/splits.h"

namespace starling::merkle {

struct Index::Impl {
  Impl(const DigestKey& digest_key, std::size_t cut_sums_bytes_max, std::size_t sketch_cells)
      : key{digest_key},
        settling{tree, key, cut_sums_bytes_max},
        splits{tree, key},
        counting{tree, key},
        sketch{key, sketch_cells} {}

  const DigestKey key;
  LeafIndex tree;
  CutSums settling;
  Splits splits;
  Counting counting;
  core::PurgePoint passed;
  core::Hlc largest_hlc;
  KeptSketch sketch;

  bool is_boundary(core::BytesView record_key) const {
    return boundary_level(key.key_hash(record_key)) != no_boundary;
  }
  Summary summary_of(core::BytesView record_key, const core::RecordHead* head) const;
  void leave(core::BytesView record_key, const core::RecordHead& head);
  void recount(core::BytesView record_key);

  bool can_cut_at(core::BytesView end) const;
  // Divides `range` at those boundaries of `level` or above for which `is_wanted` returns true.
  std::optional<std::vector<Segment>> cut(
      const core::Range& range, int level, core::Cut at, std::size_t pieces_max,
      const std::function<bool(const LeafIndex::Subtree&)>& is_wanted) const;
  // Changes the summaries of `pieces` from the newest records to the set as of cut `to`.
  void roll_back(const core::Range& range, std::vector<Segment>& pieces, core::Cut to) const;
};

}
