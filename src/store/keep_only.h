#pragma once
// Erases most of a store by copying the rest into a fresh one, which then replaces it (takeover.h).
// Unlike deletes and compactions, this leaves nothing in any file that it has not been told to
// keep.

#include <memory>
#include <utility>
#include <vector>

#include "core/range.h"
#include "store/salvage.h"

namespace starling::store {

struct StorePart {
  // Ranges of base records. Their siblings, elements and derived entries are kept with them.
  std::vector<core::Range> keys{};
  std::vector<std::pair<ports::Meta, core::Bytes>> facts{};
};

// Blocks. Closes `store`, which was opened with `options`, and opens the fresh one in its place.
// After a crash or an error, open_or_salvage() finds either the old store or the whole fresh one.
// If the copy does not fit on the disk, the error is `no_space`, and `store` stays open for
// another call. An error after the copy closes it.
core::Result<void> keep_only(std::unique_ptr<RocksStore>& store, const RocksOptions& options,
                             StorePart part, const Progress& progress);

}
