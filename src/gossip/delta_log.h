#pragma once
// The newest version of each record that this node has stored lately, whoever wrote it. A *delta*
// is the part of this log from some moment on. It is a consistent snapshot: a peer that holds what
// was stored earlier, and merges the delta, holds all that this node does. Unlike a coalesced
// backlog of rumours, it omits the versions that another writer has overwritten or deleted.
//
// See Almeida, Shoker and Baquero, "Delta state replicated data types" (2018), algorithm 2.

#include <cstddef>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "core/bytes.h"
#include "core/ids.h"
#include "core/stamp.h"
#include "merkle/listing.h"
#include "ports/store.h"

namespace starling::gossip {

class DeltaLog {
 public:
  // The log costs a copy of every write, so it runs only while a link may need it. `newest` is at
  // or after the present time, and after every stamp in the store. Does nothing if it is running.
  void start(core::Hlc newest);
  void stop() { *this = {}; }
  bool is_running() const { return complete_from_.has_value(); }

  // The store has taken a batch. A full log forgets its older half.
  void on_stored(std::span<const ports::Change> changes, core::Hlc now);

  // These two keep records from going back to the peer that has sent them. Take the heads before
  // the merge, and report them afterwards. There are none while the log is not running.
  std::vector<merkle::KeyHead> heads_of(std::span<const ports::KeyedRecord> records) const;
  void on_held_by(core::NodeId peer, std::span<const merkle::KeyHead> heads);

  // The records that were stored at `from` or later and that the peer may lack, in key order. It
  // holds the local writes up to `own_held`. Returns none if the log does not reach back that far,
  // or if they would not fit in one message.
  std::optional<std::vector<ports::KeyedRecord>> delta_for(core::NodeId peer, core::Hlc from,
                                                           core::Hlc own_held) const;
  std::size_t bytes() const { return bytes_; }

 private:
  struct Entry {
    core::Record record;
    core::Hlc stored_at;  // Never before the record was made, so no earlier cut contains it.
    bool is_ours = false;
    core::NodeId holder{};
  };

  void on_change(const ports::Change& change, core::Hlc now);
  void erase(core::BytesView key);
  void forget_up_to(core::Hlc bound);

  std::optional<core::Hlc> complete_from_;  // None: the log is not running.
  std::map<core::Bytes, Entry, std::less<>> entries_;
  std::size_t bytes_ = 0;
};

}
