#pragma once
// Queues operations that are waiting for records to be read from disk. An operation runs
// immediately if all of its keys are in memory and no other operation is waiting for any of them.
// Otherwise it runs once its last key has been fetched. Operations on the same key run in arrival
// order, so no write can come between a fetch and its use.

#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "replica/state/record_table.h"

namespace starling::replica {

class PendingReads {
 public:
  using Operation = std::move_only_function<void()>;

  explicit PendingReads(RecordTable& records) : records_{records} {}

  // Runs `operation` now with its keys pinned, or queues it. Returns the keys that the caller must
  // fetch; keys that another operation waits for are being fetched already. `bytes`: memory that
  // the operation holds while it waits.
  std::vector<core::Bytes> admit(std::vector<core::Bytes> keys, ports::Want want, std::size_t bytes,
                                 Operation operation);
  // Runs the operations that now have all their keys, in order. Returns the keys whose values must
  // be fetched as well, for an operation that waited behind another one.
  std::vector<core::Bytes> on_fetched(const core::Bytes& key, ports::ReadResult result);

  // An operation waits for this key, so the stored record must not be changed or removed.
  bool is_waited_for(core::BytesView key) const { return queues_.contains(key); }

  // Divides results of on_fetched() by the operation that waits for them.
  std::vector<std::vector<core::Bytes>> by_operation(std::vector<core::Bytes> keys) const;

  std::size_t operations() const { return operations_; }
  bool is_full() const;

 private:
  struct Waiting {
    std::vector<core::Bytes> keys;
    ports::Want want;
    std::size_t missing;  // Number of keys that are not fetched, or in use by an earlier operation.
    std::size_t bytes;
    Operation operation;
  };
  struct KeyQueue {
    bool is_fetched = false;
    bool is_held = false;  // The record is pinned for this queue.
    // Shared by the queues of all its keys. Usually just one, so a vector takes the least memory.
    std::vector<std::shared_ptr<Waiting>> queue;
  };

  std::vector<core::Bytes> enqueue(std::vector<core::Bytes> keys, ports::Want want,
                                   std::size_t bytes, Operation operation);
  std::vector<core::Bytes> settle(std::vector<core::Bytes> keys);

  RecordTable& records_;
  std::map<core::Bytes, KeyQueue, std::less<>> queues_;
  std::size_t operations_ = 0;
  std::size_t bytes_ = 0;
};

}
