#pragma once
// Remembers the newest write of each origin that this node has ever stored, even if that record has
// been replaced or purged since. A later write cannot have been deleted here, which is what lets a
// removed host bring it back. See "Hosts that return" in stability/README.md.
//
// The answer may be too high, which sends more writes to the rescue list, but must never be too
// low. An orderly stop saves it exactly. After a crash, the stamps of the stored records are found
// again, so a running node saves a stamp only in the batch in which its record disappears.

#include <cstdint>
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

  // The records that the store held at startup have no later stamps than these.
  void on_loaded(const core::IdMap<core::Hlc>& newest);
  // The process is about to end. Saves all stamps with the open batch, and with any later one.
  void on_stopping();
  // A change was added to the open batch.
  void on_change(const ports::Change& change);
  // A peer's record has replaced these writes, which may never have arrived here.
  void on_context(const core::Context& context);
  // A peer's record has lost here. The winner need not name the writes that it had replaced.
  void on_loser(const core::Record& loser);
  // Adds what must be saved to the batch that is being closed.
  void end_batch(ports::Batch& batch);

  // Zero if no write of that origin was stored.
  core::Hlc newest(core::NodeId origin) const;

 private:
  enum class Phase : std::uint8_t {
    recovering,  // The previous process did not save everything, so on_loaded() must add to it.
    restored,    // It did, and the store still says so.
    running,
    stopping,
  };
  struct Writer {
    core::Hlc newest;
    core::Hlc saved;
  };

  // Null if the stamp has no origin, or if there are too many.
  Writer* raise(const core::Stamp& write);
  void save(const core::Stamp& write);

  core::IdMap<Writer> writers_;
  std::set<core::NodeId> unsaved_;
  Phase phase_ = Phase::recovering;
};

}
