#pragma once
// Fills the index from the store in the background, and lists the records of leaves that the index
// wants to split. Meanwhile the node serves applications and merges records from peers, but sends
// no roots.

#include <cstdint>

#include "replica/state/storage.h"

namespace starling::replica {

class Loader {
 public:
  explicit Loader(Storage& storage) : storage_{storage} {}

  // Starts listings: see Storage::list.
  void end_turn();

  std::uint64_t records_loaded() const { return records_loaded_; }

 private:
  void count_next();
  void list_splits();

  Storage& storage_;
  std::uint64_t records_loaded_ = 0;
};

}
