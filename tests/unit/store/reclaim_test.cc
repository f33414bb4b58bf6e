// The steps in which a nearly full disk gets the space of deleted records back.

#include "store/reclaim.h"

#include <doctest/doctest.h>
#include <rocksdb/db.h>

#include <memory>
#include <set>
#include <string>

#include "store/rocks_options.h"
#include "support/records.h"
#include "support/temporary_directory.h"

namespace starling::store::reclaim_test {
namespace {

using testing::make_noise;

constexpr std::uint64_t mebibyte = 1024 * 1024;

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
  for (std::uint64_t number = 0; number < 80; ++number) {
    REQUIRE(store.db->Put({}, std::to_string(number), make_noise(20'000, number)).ok());
    if (number % 10 == 9) REQUIRE(store.db->Flush({}).ok());
  }
  const auto before = store.blob_files();
  REQUIRE(store.db->Delete({}, "79").ok());
  store.merge(100'000);
  CHECK(store.deletions() == 0);
  CHECK(store.blob_files() == before);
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

}
}
