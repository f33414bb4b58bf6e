#pragma once
// Reads a consistent snapshot of each key from a node, or from Redis 7.0 or later.
//
//   a string             in one transaction
//   a small collection   in one script
//   a large collection   in parts under WATCH. If it changes during the read, it is retried in
//                        one script if possible, and otherwise in parts
//
// While a peer's replacement of a collection is still arriving, a node shows a mix of both
// versions. Such keys are also retried later.

#include <chrono>
#include <functional>
#include <string>
#include <vector>

#include "tools/starling/client/client.h"
#include "tools/starling/copy/spool.h"

namespace starling::cli {

class SnapshotReader {
 public:
  struct Takers {
    // The commands that write one key (copy/exported.h).
    std::function<Outcome<void>(Spool&)> key;
    std::function<void(const std::string& key, const std::string& why)> left_out;
    std::function<void()> progress;
  };

  // `client` must outlive the reader.
  SnapshotReader(Client& client, Takers takers) : client_{client}, takers_{std::move(takers)} {}

  // Reads keys of the selected database, or postpones them. Skips those that do not exist.
  Outcome<void> read(std::vector<std::string> names);
  // Reads the postponed keys, and gives up on those that keep changing.
  Outcome<void> finish();

 private:
  struct Key {
    std::string name;
    int torn_reads = 0;     // How often it has changed while it was read in parts.
    std::string version{};  // By STARLING ARRIVING, and since when the node names it.
    std::chrono::steady_clock::time_point version_since{};

    // `arriving`: the reply to STARLING ARRIVING.
    bool may_be_mixed(const Reply& arriving);
  };

  Outcome<void> read_once(std::vector<Key> keys);
  // Both return the keys that must be read with the next method.
  Outcome<std::vector<Key>> read_strings(std::vector<Key> keys);
  Outcome<std::vector<Key>> read_by_script(std::vector<Key> keys);
  Outcome<void> handle_whole(const std::string& name, std::vector<Reply>& reply);
  Outcome<void> read_in_parts(Key key);
  Outcome<void> postpone(Key key);

  Client& client_;
  Takers takers_;
  std::vector<Key> postponed_;
  Spool commands_;  // Of the key that is being read.
};

}
