#pragma once
// Fills the index from the store in the background, and lists the records of leaves that the index
// wants to split. Meanwhile the node serves applications and merges records from peers, but sends
// no roots.

#include <cstdint>

#include "core/stamp.h"

namespace starling::replica {

class Replica;

class Loader {
 public:
  explicit Loader(Replica& replica) : replica_{replica} {}

  // Updates is_done(): the index has counted everything, or must count some leaves again.
  void update();
  // Starts listings: see Replica::list.
  void end_turn();
  bool is_done() const { return is_done_; }

  std::uint64_t records_loaded() const { return records_loaded_; }
  // No root of an earlier cut may be sent: the store may hold stamps up to this cut.
  core::Cut first_sendable() const { return first_sendable_; }

 private:
  void count_next();
  void list_splits();

  Replica& replica_;
  bool is_done_ = false;
  std::uint64_t records_loaded_ = 0;
  core::Cut first_sendable_;
};

}
