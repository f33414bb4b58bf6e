#pragma once
// Every version of a record that has come to one disk, taken from its batches. The log shares the
// fate of its disk: a power loss shortens it, and an image contains it.

#include <cstdint>
#include <map>
#include <vector>

#include "ports/store.h"
#include "sim/type_book.h"

namespace starling::sim {

// A record whose value is reduced to numbers.
struct Version : core::Record {
  Version(core::BytesView key, const core::Record& record);

  core::Bytes place;
  Writes amount = 0;  // See amount_of(). Of a share: its sum.
  Writes taken = 0;
  core::Hlc added_at{};
  std::uint64_t process = 0;  // Of the host that has stored it.
  core::Stamp generation{};   // Of the key.
  bool is_own = false;        // This disk has it from its writer.
  bool is_new = false;        // Its place was empty.
  bool is_stub = false;
};

// The writes in the value of a typed key, or the hash of any other value. A member of a set is 1.
Writes amount_of(core::BytesView key, types::Type type, core::BytesView text, double score);

// These refer to the logs, and are valid until a host writes again.
using Places = std::map<core::BytesView, std::vector<const Version*>>;  // Each in merge order.
struct Versions {
  std::map<core::BytesView, Places> keys;  // By base record.

  void add(const Version& version);
  const Places& of(core::BytesView key) const;
};

class VersionLog {
 public:
  // `batch` is the number that store::Disk has given it.
  void on_batch(std::uint64_t batch, const ports::Batch& changes, std::uint64_t process);
  // The node has given up records, and with them its past up to `at`. It holds these now.
  void begin_again(std::uint64_t batch, core::Hlc at, const ports::Listing& held);
  void on_power_loss(std::uint64_t batches_left);
  // The log is now that of another disk, which has synced all of it.
  void on_copied();

  core::Hlc begun_again_at() const { return begins_.empty() ? core::Hlc{} : begins_.back().at; }
  Versions received() const;
  void add_own(Versions& made) const;
  // The strings and fields that were purged because they had expired, or that arrived as stubs.
  std::set<core::Stamp> expired() const;
  // The disk has taken a record of this key that is older than one which it had purged, or one of a
  // generation that had ended.
  bool has_returned(core::BytesView key) const;

 private:
  struct Entry {
    std::uint64_t batch;
    Version version;
  };
  struct Begin {
    std::uint64_t batch;
    core::Hlc at;
    std::size_t entry;
  };

  std::vector<Entry> entries_;
  std::vector<Entry> removed_;
  std::vector<Begin> begins_;
};

}
