#pragma once
// Every version of a record that has come to one disk, taken from its batches. The log shares the
// fate of its disk: a power loss shortens it, and an image contains it.

#include <cstdint>
#include <map>
#include <vector>

#include "history/ledger.h"
#include "ports/store.h"
#include "sim/type_book.h"

namespace starling::sim {

inline constexpr core::Hlc last_timestamp{~std::uint64_t{0}};

// A record whose value is reduced to numbers.
struct Version : core::Record {
  Version(core::BytesView key, const core::Record& record);

  core::Bytes record_key;
  Writes amount = 0;  // See amount_of(). Of a share: its sum.
  Writes taken = 0;
  core::Hlc added_at{};
  core::Stamp generation{};            // Of the key.
  core::Hlc left_at = last_timestamp;  // When another version took its place, by the stamps.
};

// The writes in the value of a typed key, or the hash of any other value. A member of a set is 1.
Writes amount_of(core::BytesView key, crdt::Type type, core::BytesView text, double score);

template <typename Map>
const Map::mapped_type& at_or_empty(const Map& map, core::BytesView key) {
  static const typename Map::mapped_type empty;
  return map.contains(key) ? map.at(key) : empty;
}

// These refer to the logs, and are valid until a host writes again.
using Chains = std::map<core::BytesView, std::vector<const Version*>>;  // Each in merge order.
struct Versions {
  std::map<core::BytesView, Chains> keys;  // By base record.

  void add(const Version& version);
  const Chains& of(core::BytesView key) const { return at_or_empty(keys, key); }
};

class VersionLog {
 public:
  // `batch` is the number that store::Disk has given it.
  void on_batch(std::uint64_t batch, const ports::Batch& changes, core::Hlc now);
  // Call it at each start, and before a batch that has a ledger.
  void on_ledger(const history::Ledger& ledger) { purged_ = ledger.purged; }
  // The node has given up records, and with them its past up to `at`. It holds these now.
  void begin_again(std::uint64_t batch, core::Hlc at, const ports::Listing& held);
  void on_power_loss(std::uint64_t batches_left);
  // The log is now that of another disk, which has synced all of it.
  void on_copied();

  core::Hlc begun_again_at() const { return begins_.empty() ? core::Hlc{} : begins_.back().at; }
  // Leaves out the versions that the disk had purged or lost by `up_to`. That changes what a key
  // reads as only after corruption, or if a join brings back what these versions had ended.
  Versions received(core::Hlc up_to = {}) const;

 private:
  struct Entry {
    Version version;
    std::size_t begins = 0;  // How often the log had begun again.
    core::Hlc gone_at = last_timestamp;
    // The batches that have added it, and have set `left_at` and `gone_at`.
    std::uint64_t batch = 0;
    std::uint64_t left_in = 0;
    std::uint64_t gone_in = 0;
  };
  struct Begin {
    std::uint64_t batch;
    core::Hlc at;
  };

  std::vector<Entry>& entries_of(core::BytesView record_key);
  Entry& add(core::BytesView record_key, const core::Record& record);
  void leave(core::BytesView record_key, core::Hlc at);
  void forget(const ports::Change& change, core::Hlc at);

  std::map<core::Bytes, std::vector<Entry>> entries_;  // By base record.
  std::vector<Begin> begins_;
  // By record key: the node's own timestamp for when it last removed a record without a successor.
  std::map<core::Bytes, core::Hlc> removed_at_;
  std::uint64_t batch_ = 0;
  core::Hlc purged_;
};
}
