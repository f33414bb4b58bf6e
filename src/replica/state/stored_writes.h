#pragma once
// Remembers the newest write of each origin that this node has ever stored, even if that record has
// been replaced or purged since. A later write cannot have been deleted here, which is what lets a
// removed host bring it back. See "Hosts that return" in stability/README.md.
//
// The answer may be too high, but must never be too low, even after a crash. Stored records are
// found again at startup, so a stamp is saved only in the batch in which its record disappears.

#include <set>
#include <vector>

#include "core/id_map.h"
#include "core/record.h"
#include "core/result.h"
#include "ports/store.h"

namespace starling::replica {

class StoredWrites {
 public:
  // Reads what earlier processes have saved. Blocks.
  static core::Result<std::vector<core::Stamp>> read(const ports::Snapshot& store);
  explicit StoredWrites(const std::vector<core::Stamp>& saved);

  // The store held a record with this stamp when the process started.
  void on_loaded(const core::Stamp& write);
  // A change was added to the open batch.
  void on_change(const ports::Change& change);
  // A peer's record has replaced these writes, which may never have arrived here.
  void on_context(const core::Context& context);
  // Adds what must be saved to the batch that is being closed.
  void end_batch(ports::Batch& batch);

  // Zero if no write of that origin was stored.
  core::Hlc newest(core::NodeId origin) const;

 private:
  struct Writer {
    core::Hlc newest;
    core::Hlc saved;
  };

  // Null if the stamp has no origin, or if there are too many.
  Writer* raise(const core::Stamp& write);
  void save(const core::Stamp& write);

  core::IdMap<Writer> writers_;
  std::set<core::NodeId> unsaved_;
};

}
