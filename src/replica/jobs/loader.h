#pragma once
// Loads the index from the store in the background, and lists the records in leaves that need to be
// split. While loading, the node serves applications and merges records from peers, but does not
// send Merkle roots.

#include <cstdint>

#include "replica/state/storage.h"

namespace starling::replica {

class Loader {
 public:
  Loader(Storage& storage, const Clock& clock) : storage_{storage}, clock_{clock} {}

  // Starts listings: see Storage::list.
  void end_turn();

  std::uint64_t records_loaded() const { return records_loaded_; }

 private:
  void count_next();
  void list_splits();

  Storage& storage_;
  const Clock& clock_;
  std::size_t splits_listing_ = 0;  // Also those that the index has cancelled.
  core::Instant splits_paused_until_{};
  std::uint64_t records_loaded_ = 0;
};

}
