#pragma once
// Fills the index from the store in the background, and lists the records of leaves that the index
// wants to split. Meanwhile the node serves applications and merges records from peers, but sends
// no roots.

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
