#pragma once
// Reads each key as it was at one moment, from a node or from Redis since 7.0.
//
//   a string             in one transaction
//   a small collection   in one script
//   a large one          in parts under WATCH. If it has changed meanwhile: in one script if that
//                        is possible, else in parts again
//
// A node shows two versions of a collection together while a peer's replacement is arriving. Such a
// key is read again later, too.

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
  // These two return the keys that need the next way of reading.
  Outcome<std::vector<Key>> read_strings(std::vector<Key> keys);
  Outcome<std::vector<Key>> read_by_script(std::vector<Key> keys);
  Outcome<void> take_whole(const std::string& name, std::vector<Reply>& reply);
  Outcome<void> read_in_parts(Key key);
  Outcome<void> postpone(Key key);

  Client& client_;
  Takers takers_;
  std::vector<Key> postponed_;
  Spool commands_;  // Of the key that is being read.
};

}
