#pragma once
// Removes the records of a prefix that has left a satellite's scope. It needs no link.

#include <functional>
#include <vector>

#include "core/range.h"
#include "replica/state/storage.h"

namespace starling::satellite {

// Calls `done` once these records, their base records and their keys' metadata are pinned, as
// replica::Storage::discard() requires.
void when_discardable(replica::Storage& storage, std::vector<core::Bytes> keys,
                      std::move_only_function<void()> done, ports::Want want = ports::Want::heads);

class Eraser {
 public:
  struct Callbacks {
    // The scope may have gained a part of the prefix, also while this job is running.
    std::function<bool(core::BytesView key)> is_in_scope;
    // See Download::Callbacks.
    std::function<void(const core::Bytes& key, bool was_visible)> on_removed;
  };

  // `storage` must outlive this object, which must not be destroyed before it is done. `prefix`:
  // see core::begin_of_user_keys.
  Eraser(replica::Storage& storage, core::Bytes prefix, Callbacks callbacks);

  // Starts the next listing, if that is due. Returns true once the store has all removals.
  bool advance();
  bool is_waiting() const { return is_waiting_; }
  const core::Bytes& prefix() const { return prefix_; }

 private:
  void on_listed(const ports::Listing& listing);

  replica::Storage& storage_;
  const core::Bytes prefix_;
  Callbacks callbacks_;
  std::vector<core::Range> ranges_;  // The last one comes first, so elements leave before guards.
  bool is_waiting_ = false;
};

}
