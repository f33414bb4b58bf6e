#pragma once
// Fills the sketch and the filter of stored keys in the background when the index is loaded. One
// listing runs at a time, and each is short enough not to delay the event loop. Sessions do not use
// the sketch until it is complete.

#include "replica/state/storage.h"

namespace starling::replica {

class SketchFiller {
 public:
  explicit SketchFiller(Storage& storage) : storage_{storage} {}

  // Starts a listing: see Storage::list.
  void end_turn();

 private:
  Storage& storage_;
  bool is_listing_ = false;
};

}
