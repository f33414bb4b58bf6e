// rot_value DIRECTORY KEY simulates a disk error: it changes one byte of KEY's value in a store
// that no process has open. The stored hash remains that of the old value. Exit code 0 on success;
// 1 after an error message.

#include <cstdio>
#include <string>

#include "core/key.h"
#include "ports/store.h"
#include "store/rocks_store.h"

namespace {

int print_error(const char* what, const starling::core::Error& error) {
  std::fprintf(stderr, "rot_value: %s: %s\n", what, error.detail.c_str());
  return 1;
}

int rot(const std::string& directory, const std::string& user_key) {
  const auto store = starling::store::RocksStore::open({.path = directory});
  if (!store) return print_error(directory.c_str(), store.error());
  const auto key = starling::core::encode_key(user_key);
  auto read = (*store)->fetch(key, starling::ports::Want::values);
  if (!read) return print_error(user_key.c_str(), read.error());
  if (read->presence != starling::ports::Presence::found || read->record.value.empty()) {
    std::fprintf(stderr, "rot_value: %s has no value\n", user_key.c_str());
    return 1;
  }
  auto rotten = read->record;
  rotten.value.front() = static_cast<char>(rotten.value.front() ^ 1);
  starling::ports::Batch batch;
  batch.records.add_write(key, read->record.head, rotten);
  const auto written = (*store)->write_blocking(batch);
  if (!written) return print_error(user_key.c_str(), written.error());
  const auto synced = (*store)->sync();
  return synced ? 0 : print_error("sync", synced.error());
}

}

int main(int count, char** words) {
  if (count != 3) {
    std::fputs("usage: rot_value DIRECTORY KEY\n", stderr);
    return 1;
  }
  return rot(words[1], words[2]);
}
