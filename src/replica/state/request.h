#pragma once
// The storage engine's disk requests and their responses. The driver issues requests in order and
// never waits for a response. Each read request carries a callback for its result, which the driver
// returns in a StoreRead.

#include <cstdint>
#include <functional>
#include <utility>
#include <variant>
#include <vector>

#include "core/bytes.h"
#include "core/notice.h"
#include "core/purge_point.h"
#include "core/range.h"
#include "core/stamp.h"
#include "history/query.h"
#include "ports/store.h"

namespace starling::replica {

// Answered by Written, in this turn or later. There is one batch at a time: meanwhile the node
// collects further changes for the next one.
struct WriteBatch {
  std::uint64_t batch;
  ports::Batch changes;
};
// On a worker: make everything written so far survive power loss. At most one sync is in flight.
// Answered by Synced.
struct SyncStore {
  std::uint64_t sync;
};
// Runs on a worker. With many keys, it reads values up to store::limits::fetch_bytes_max, and only
// the heads of the remaining records: see ReadResult::bytes_left_out.
struct FetchRecords {
  using Found = std::vector<std::pair<core::Bytes, ports::ReadResult>>;

  std::vector<core::Bytes> keys;
  ports::Want want = ports::Want::values;
  std::move_only_function<void(Found)> done{};
};

// The following read a snapshot that is taken when the request is performed. `read` runs on a
// worker.
struct ListRange {
  core::Range range;
  ports::ListOptions options;
  std::move_only_function<void(ports::Listing)> done{};
  // If set, the whole range is listed, without the records that were purgeable before this.
  core::Hlc passed_below{};

  core::Result<ports::Listing> read(const ports::Snapshot& from) const;
};
struct ListPurgeable {
  core::PurgePoint after;
  core::Hlc up_to;
  std::size_t entries_max;
  std::move_only_function<void(ports::PurgeListing)> done{};

  auto read(const ports::Snapshot& from) const {
    return from.list_purgeable(after, up_to, entries_max);
  }
};
struct ListKept {
  ports::KeptList list;
  core::Range range;
  ports::ListOptions options;
  std::move_only_function<void(ports::KeptListing)> done{};

  auto read(const ports::Snapshot& from) const { return from.list_kept(list, range, options); }
};

struct ListPast {
  // On the heap, so that it does not make every effect large.
  struct Question {
    history::Query query;
    history::Circumstances circumstances;
  };

  std::unique_ptr<Question> question;
  std::move_only_function<void(history::Page)> done{};

  auto read(const ports::Snapshot& from) const {
    return history::read_page(from, question->query, question->circumstances);
  }
};

using Request = std::variant<WriteBatch, SyncStore, FetchRecords, ListRange, ListPurgeable,
                             ListKept, core::Notice>;
using Requests = std::vector<Request>;

// Written and Synced carry the number of their request.
struct Written {
  std::uint64_t batch;
};
struct Synced {
  std::uint64_t sync;
};
// The answer to any request that reads. Calling `take` hands the result to the replica.
struct StoreRead {
  std::move_only_function<void()> take;
};

// The answer to a request that has read `found`, or the error.
template <typename Request, typename Found>
core::Result<StoreRead> answer_to(Request request, core::Result<Found> found) {
  if (!found) return std::unexpected(found.error());
  return StoreRead{[done = std::move(request.done), found = *std::move(found)]() mutable {
    done(std::move(found));
  }};
}

// The free space of the store's disk, measured about once a second, and more often while it is
// full.
struct DiskMeasured {
  std::uint64_t free_bytes = 0;
  std::uint64_t total_bytes = 0;
  // The disk has refused changes, and the store waits for space.
  bool is_out_of_space = false;
  // The space that the store needs to flush, to compact and to delete. The maximum means unknown.
  std::uint64_t needed_bytes = ~std::uint64_t{0};
  std::uint64_t times_freed = 0;  // How often the store has tried to free space.
  ports::HistoryUsage history{};
  // Not free now, but again as soon as the running flushes and compactions are done.
  std::uint64_t transient_bytes = 0;
  bool is_out_of_inodes = false;  // That is why it is out of space, however many bytes are free.
};

}
