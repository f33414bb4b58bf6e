// The steps in which a nearly full disk gets the space of deleted records back.

#include "store/reclaim.h"

#include <doctest/doctest.h>
#include <rocksdb/db.h>
#include <rocksdb/snapshot.h>

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "store/rocks_options.h"
#include "support/records.h"
#include "support/temporary_directory.h"

namespace starling::store::reclaim_test {
namespace {

using testing::make_noise;

constexpr std::uint64_t mebibyte = 1024 * 1024;
constexpr std::size_t last_level = 6;

// 250 of them take a mebibyte. They are ordered by their numbers, as in the purge index.
std::string long_key(std::uint64_t number) {
  return std::to_string(1'000'000 + number) + make_noise(4'000, number);
}

// A database with the options of one family, on a disk of 64 MiB that is short of space.
class ShortStore {
 public:
  explicit ShortStore(Family family) {
    rocksdb::Options options{{}, family_options(family, memory_, mebibyte)};
    options.create_if_missing = true;
    options.disable_auto_compactions = true;
    rocksdb::DB* opened = nullptr;
    REQUIRE(rocksdb::DB::Open(options, directory_.file("store"), &opened).ok());
    db.reset(opened);
  }

  void merge(std::uint64_t free_bytes) {
    REQUIRE(db->Flush({}).ok());
    Reclaimer reclaimer{*db, {mebibyte, [=] { return free_bytes; }, is_cancelled_}};
    REQUIRE(reclaimer.merge(db->DefaultColumnFamily()).ok());
  }
  // `meanwhile` runs after the round has begun, and what it writes is flushed.
  void merge_beside(const std::function<void()>& meanwhile) {
    Reclaimer reclaimer{*db, {mebibyte, [] { return 1024 * mebibyte; }, is_cancelled_}};
    meanwhile();
    REQUIRE(db->Flush({}).ok());
    REQUIRE(reclaimer.merge(db->DefaultColumnFamily()).ok());
  }
  void combine() {
    REQUIRE(db->Flush({}).ok());
    Reclaimer reclaimer{*db, {mebibyte, [] { return 4 * mebibyte; }, is_cancelled_}};
    REQUIRE(reclaimer.combine(db->DefaultColumnFamily()).ok());
  }
  // Each file gets ten values of 20 kB.
  void put_blob_files(std::uint64_t count) {
    for (std::uint64_t number = 0; number < 10 * count; ++number) {
      REQUIRE(db->Put({}, std::to_string(number), make_noise(20'000, number)).ok());
      if (number % 10 == 9) REQUIRE(db->Flush({}).ok());
    }
  }
  void rewrite(std::uint64_t free_bytes, std::uint64_t cost_max) {
    merge(free_bytes);
    Reclaimer reclaimer{*db, {mebibyte, [=] { return free_bytes; }, is_cancelled_}};
    REQUIRE(reclaimer.rewrite(db->DefaultColumnFamily(), cost_max).ok());
  }
  std::uint64_t blob_bytes() const {
    rocksdb::ColumnFamilyMetaData found;
    db->GetColumnFamilyMetaData(&found);
    return found.blob_file_size;
  }
  void put_long_keys(std::uint64_t begin, std::uint64_t end) {
    for (auto number = begin; number < end; ++number)
      REQUIRE(db->Put({}, long_key(number), "").ok());
  }
  void delete_long_keys(std::uint64_t begin, std::uint64_t end) {
    REQUIRE(db->DeleteRange({}, db->DefaultColumnFamily(), long_key(begin), long_key(end)).ok());
  }
  // The sizes of the table files in a level, by their numbers.
  std::map<std::uint64_t, std::uint64_t> files_at(std::size_t level) const {
    rocksdb::ColumnFamilyMetaData found;
    db->GetColumnFamilyMetaData(&found);
    std::map<std::uint64_t, std::uint64_t> sizes;
    for (const auto& file : found.levels[level].files) sizes[file.file_number] = file.size;
    return sizes;
  }
  std::set<std::uint64_t> blob_files() const {
    rocksdb::ColumnFamilyMetaData found;
    db->GetColumnFamilyMetaData(&found);
    std::set<std::uint64_t> numbers;
    for (const auto& file : found.blob_files) numbers.insert(file.blob_file_number);
    return numbers;
  }
  std::uint64_t deletions() const {
    std::vector<rocksdb::LiveFileMetaData> files;
    db->GetLiveFilesMetaData(&files);
    std::uint64_t count = 0;
    for (const auto& file : files) count += file.num_deletions;
    return count;
  }
  std::uint64_t table_bytes() const {
    std::uint64_t bytes = 0;
    db->GetIntProperty(rocksdb::DB::Properties::kLiveSstFilesSize, &bytes);
    return bytes;
  }

 private:
  const testing::TemporaryDirectory directory_;
  const Memory memory_ = divide(64 * mebibyte, 0);
  const std::atomic<bool> is_cancelled_ = false;

 public:
  std::unique_ptr<rocksdb::DB> db;
};

TEST_CASE("a merge copies no large values, because it has no space for them") {
  ShortStore store{values};
  store.put_blob_files(8);
  const auto before = store.blob_files();
  REQUIRE(store.db->Delete({}, "79").ok());
  store.merge(100'000);
  CHECK(store.deletions() == 0);
  CHECK(store.blob_files() == before);
}

TEST_CASE("deleted large values are freed although more older ones precede them than fit") {
  ShortStore store{values};
  store.put_blob_files(20);
  store.merge(1024 * mebibyte);
  const auto before = store.blob_bytes();
  for (std::uint64_t number = 120; number < 200; number += 2)
    REQUIRE(store.db->Delete({}, std::to_string(number)).ok());
  store.rewrite(mebibyte, 8);
  CHECK(store.blob_bytes() <= before - 40 * 20'000);
}

TEST_CASE("one deleted large value is freed only if copying the older ones is worth it") {
  ShortStore store{values};
  store.put_blob_files(8);
  store.merge(1024 * mebibyte);
  const auto files = store.blob_files();
  const auto before = store.blob_bytes();
  REQUIRE(store.db->Delete({}, "79").ok());
  store.rewrite(1024 * mebibyte, 8);
  CHECK(store.blob_files() == files);
  store.rewrite(1024 * mebibyte, 256);
  CHECK(store.blob_bytes() <= before - 20'000);
}

TEST_CASE("a few deletes of long keys are merged although they are spread over the whole store") {
  constexpr std::uint64_t count = 3'000;
  const auto key = [](std::uint64_t number) { return make_noise(4'000, number); };
  ShortStore store{records};
  for (std::uint64_t number = 0; number < count; ++number)
    REQUIRE(store.db->Put({}, key(number), "").ok());
  store.merge(1024 * mebibyte);
  const auto before = store.table_bytes();
  for (std::uint64_t number = 0; number < 20; ++number)
    REQUIRE(store.db->Delete({}, key(number)).ok());
  store.merge(3 * mebibyte);
  CHECK(store.deletions() == 0);
  CHECK(store.table_bytes() < before);
}

TEST_CASE("a range delete is merged although it covers more than the free space") {
  ShortStore store{records};
  store.put_long_keys(0, 3'000);
  store.merge(1024 * mebibyte);
  store.delete_long_keys(100, 2'900);
  store.merge(3 * mebibyte);
  CHECK(store.deletions() == 0);
  CHECK(store.table_bytes() < 2 * mebibyte);
}

TEST_CASE("adjacent range deletes are not merged while a snapshot needs more than the free space") {
  ShortStore store{records};
  store.put_long_keys(0, 3'000);
  store.merge(1024 * mebibyte);
  const auto before = store.files_at(last_level);
  {
    const rocksdb::ManagedSnapshot reader{store.db.get()};
    for (std::uint64_t number = 0; number < 2'900; number += 100)
      store.delete_long_keys(number, number + 100);
    store.merge(4 * mebibyte);
    CHECK(store.files_at(last_level) == before);
  }
  store.merge(4 * mebibyte);
  CHECK(store.deletions() == 0);
  CHECK(store.table_bytes() < mebibyte);
}

TEST_CASE("a value that is replaced during a round gives its space back in the next one") {
  ShortStore store{records};
  REQUIRE(store.db->Put({}, "key", make_noise(500'000, 1)).ok());
  store.merge(1024 * mebibyte);
  store.merge_beside([&] { REQUIRE(store.db->Put({}, "key", "").ok()); });
  store.merge(1024 * mebibyte);
  CHECK(store.table_bytes() < 100'000);
}

TEST_CASE("many small flushes are combined without rewriting older records") {
  ShortStore store{records};
  store.put_long_keys(0, 500);
  store.merge(1024 * mebibyte);
  const auto before = store.files_at(last_level);
  for (std::uint64_t number = 0; number < 50; ++number) {
    REQUIRE(store.db->Put({}, long_key(7), std::to_string(number)).ok());
    store.combine();
    CHECK(store.files_at(0).size() < 4);
  }
  CHECK(store.files_at(last_level) == before);
  std::string value;
  REQUIRE(store.db->Get({}, long_key(7), &value).ok());
  CHECK(value == "49");
}

TEST_CASE("files that overlap no older ones do not keep new files from being merged") {
  ShortStore store{records};
  for (std::uint64_t number = 0; number < 5'000; number += 250) {
    store.put_long_keys(number, number + 250);
    store.merge(4 * mebibyte);
  }
  store.delete_long_keys(0, 5'000);
  store.merge(4 * mebibyte);
  CHECK(store.files_at(0).empty());
  CHECK(store.table_bytes() < mebibyte);
}

}
}
