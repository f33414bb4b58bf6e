#pragma once
// Loads element ranges into the RangeCache, using a worker thread. The requesting operation pins
// the loaded chunks until it finishes, so every listing lets it make progress.
//
// Any operation may pin a small amount of memory. Only one at a time, the "large operation", may
// pin more; the others release their chunks and wait in order. The large operation gets
// progressively longer listings, which limits how often it is retried.
//
// An operation whose range was listed for another one while it waited uses that result. Otherwise
// all workers of a queue would scan the tombstones of the jobs that have been popped.
//
// Only a few loads run concurrently, because each may need much memory. Short listings are exempt.

#include <cstddef>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "core/range.h"
#include "core/time.h"
#include "replica/state/clock.h"
#include "replica/state/storage.h"

namespace starling::replica {

struct RangeWanted {
  core::Range range;
  core::Direction direction = core::Direction::forwards;
  bool needs_rows = true;  // False: their number is enough.

  friend bool operator==(const RangeWanted&, const RangeWanted&) = default;
};

// The chunks that one operation keeps in the cache.
struct HeldChunks {
  std::vector<std::shared_ptr<const void>> parts;
  std::size_t bytes = 0;
  std::size_t listings = 0;
  // The next listing is short, and waits for no other. The operation's owner limits their number.
  bool wants_short_listing = false;
};

class RangeLoader {
 public:
  using Continuation = std::move_only_function<void()>;

  // The references must outlive this object.
  RangeLoader(Storage& storage, Clock& clock) : storage_{storage}, clock_{clock} {}

  // Runs `done` once the data that a transaction missed is in memory. `keys` holds the keys from
  // all attempts so far. Any corrupt records among them are noted.
  void when_supplied(std::vector<core::Bytes> keys, std::vector<RangeWanted> ranges,
                     std::shared_ptr<HeldChunks> held, PendingReads::Operation done);
  // Makes this the large operation. Returns false if another one is, or waits to become it.
  bool try_become_large(const std::shared_ptr<HeldChunks>& held);
  // Releases the chunks in `held`, and runs `done` when this has become the large operation.
  void wait_to_become_large(std::shared_ptr<HeldChunks> held, Continuation done);
  // An operation that holds more must be refused.
  std::size_t held_bytes_max() const;
  // Starts the listings that may start.
  void end_turn();
  void on_time();
  std::optional<core::Instant> next_deadline() const;

 private:
  struct Load {
    std::vector<RangeWanted> ranges;
    std::shared_ptr<HeldChunks> held;
    Continuation done;
    std::size_t listings_out = 0;
    std::size_t next = 0;  // The first range that is still to be listed.
  };

  // Lists the start of each range and then runs `done` (immediately if there are no ranges). `held`
  // is shared by the operation and its listings. Stops early if `held` uses too much memory.
  void load(std::vector<RangeWanted> ranges, std::shared_ptr<HeldChunks> held, Continuation done);
  // The cached chunk at which the listing would begin, or null.
  RangeCache::Chunk* first_chunk_of(const RangeWanted& wanted);
  void start(Load load);
  void start_short(Load load);
  void on_group_listed(Load load);

  Storage& storage_;
  Clock& clock_;
  std::deque<Load> waiting_;
  std::vector<Load> short_;
  std::deque<Load> already_listed_;  // These count as running until the next turn.
  std::deque<Load> waiting_to_become_large_;
  std::weak_ptr<HeldChunks> large_;  // The chunks of the large operation.
  std::size_t running_ = 0;
};

}
