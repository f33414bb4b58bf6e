#pragma once
// Persists Merkle tree leaves so that a restart does not have to recount all records. At each cut
// it saves a few leaves that have not changed recently, which adds little write traffic. A batch
// that changes a record also deletes that record's saved leaf (merkle/saved_leaf.h). Saved leaves
// are therefore always correct, and after a crash only the others are recounted, in the background
// (loader.h).

#include <cstdint>
#include <optional>

#include "core/bytes.h"
#include "core/stamp.h"
#include "replica/state/options.h"
#include "replica/state/outbox.h"
#include "replica/state/storage.h"

namespace starling::replica {

class LeafSaver {
 public:
  // Fills the index from the saved leaves.
  LeafSaver(Storage& storage, const Persisted& persisted);

  // Called before the batch of the turn is taken.
  void end_turn();
  // Saves all leaves before the node stops. `done` runs when they are durable.
  void finish(Outbox::Continuation done);

 private:
  void save(std::size_t leaves_max);
  std::size_t allowance();

  Storage& storage_;
  core::Bytes next_{core::keys_begin};  // The walk over the leaves continues here.
  core::Cut saved_at_;
  std::uint64_t bytes_seen_ = 0;  // RecordTable::bytes_written() at the last step of the walk.
  std::optional<Outbox::Continuation> done_;
};

}
