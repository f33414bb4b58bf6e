#pragma once
// Builds the sketch and the stored-key filter in the background once the index has loaded. It runs
// one listing at a time, each short enough not to delay the event loop. Sessions do not use the
// sketch until it is complete.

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
