#pragma once
// Repairs a damaged store by discarding the damaged parts. Everything that is still readable is
// copied to a fresh store, which then replaces the old one (takeover.h):
//
//   table files ──newest entry of each key──▶ records, facts, rescue list ──▶ fresh store
//        └─ unreadable ──▶ quarantine
//
// Data before and after the damaged part of a file is recovered. A node that loses a file may lose
// records that it has already acknowledged to peers, and the caller must handle this
// (app/data_dir/identity.h).

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/result.h"
#include "store/rocks_store.h"

namespace starling::store {

struct Salvage {
  std::vector<std::string> damaged;  // Files moved to quarantine.
  std::uint64_t records = 0;         // Records kept.
  std::uint64_t lost_values = 0;     // Records dropped because their value was unreadable.
};

struct Opened {
  std::unique_ptr<RocksStore> store;
  std::optional<Salvage> salvage;  // None: no repair was needed.
};

// Called before each batch is written, many times a second, with the number of records so far.
using Progress = std::function<void(std::uint64_t records)>;

// Blocks. Like RocksStore::open, but first repairs a store that is damaged or was marked as damaged
// (mark_damaged). A repaired store stays marked until the caller has recorded the loss in it and
// calls unmark_damaged(). So a crash in between repeats the repair, and cannot hide the loss.
core::Result<Opened> open_or_salvage(const RocksOptions& options, const Progress& progress);

}
