// Promises of RocksStore alone: its directory, lock, format and files.

#include "store/rocks_store.h"

#include <doctest/doctest.h>
#include <fcntl.h>
#include <rocksdb/env.h>
#include <rocksdb/file_system.h>
#include <sys/statvfs.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <functional>
#include <map>
#include <set>
#include <sstream>
#include <thread>
#include <utility>

#include "contract/store_homes.h"
#include "store/reclaim.h"
#include "support/writes.h"

namespace starling::store::rocks_store_test {
namespace {

namespace fs = std::filesystem;

using core::encode_key;
using core::Errc;
using ports::Presence;
using testing::make_change;
using testing::make_noise;
using testing::make_tombstone;
using testing::make_value;
using testing::RawStore;
using testing::RocksHome;

// All files with their content.
std::map<std::string, std::string> files_of(const std::string& path) {
  std::map<std::string, std::string> files;
  for (const auto& entry : fs::directory_iterator{path}) {
    std::stringstream bytes;
    bytes << std::ifstream{entry.path(), std::ios::binary}.rdbuf();
    files[entry.path().filename()] = bytes.str();
  }
  return files;
}

core::Error error_of_opening(const std::string& path) {
  const auto opened = RocksStore::open({path});
  REQUIRE_FALSE(opened.has_value());
  return opened.error();
}

ports::Batch batch_of(std::vector<testing::Write> changes) {
  ports::Batch batch;
  batch.records = testing::change_list(changes);
  return batch;
}

void write(ports::Store& store, const testing::Write& change) {
  const auto outcome = store.write(batch_of({change}));
  REQUIRE(outcome.has_value());
  REQUIRE(*outcome == ports::WriteOutcome::written);
}

std::uint64_t bytes_on_disk(const std::string& path) {
  std::uint64_t bytes = 0;
  for (const auto& entry : fs::directory_iterator{path}) {
    // Logs and the ballast are no data.
    if (entry.path().extension() == ".sst" || entry.path().extension() == ".blob") {
      std::error_code gone;  // RocksDB may delete the file meanwhile.
      const auto size = entry.file_size(gone);
      if (!gone) bytes += size;
    }
  }
  return bytes;
}

// Waits for that: RocksDB deletes files on a thread of its own.
bool shrinks_below(std::uint64_t bytes, const std::string& path) {
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::minutes{3};
  while (bytes_on_disk(path) >= bytes) {
    if (std::chrono::steady_clock::now() > deadline) return false;
    std::this_thread::yield();
  }
  return true;
}

// Also false if the file system cannot read without waiting.
bool are_tables_in_page_cache(const std::string& path) {
  bool are_all = true;
  for (const auto& entry : fs::directory_iterator{path}) {
    if (entry.path().extension() != ".sst") continue;
    const int table = open(entry.path().c_str(), O_RDONLY | O_CLOEXEC);
    char byte = 0;
    const iovec into{&byte, 1};
    are_all &= preadv2(table, &into, 1, 0, RWF_NOWAIT) == 1;
    close(table);
  }
  return are_all;
}

TEST_CASE("the loop reads small blocks from the page cache, as many as it is allowed") {
  RocksHome home;
  std::vector<testing::Write> changes;
  for (std::size_t i = 1000; i < 2000; ++i) {
    changes.push_back(make_change(std::to_string(i), make_value(i, make_noise(1000, i))));
  }
  changes.push_back(make_change("large", make_value(1, make_noise(100'000, 1))));
  REQUIRE(home.store().write_blocking(batch_of(changes)).has_value());
  home.chill();
  home.chill();  // The first start has written the tables, and has cached their blocks.
  auto& store = home.rocks();
  const auto read = [&](std::size_t at) {
    return store.read(changes[at].key, ports::Want::values);
  };
  REQUIRE(store.fetch(changes[0].key, ports::Want::values).has_value());
  CHECK(read(100).presence == Presence::not_in_memory);

  store.allow_cached_reads(2);
  for (const std::size_t at : {100, 200}) {
    const bool is_cached = are_tables_in_page_cache(home.path());
    CHECK(read(at).record == (is_cached ? changes[at].after : core::Record{}));
  }
  CHECK(read(300).presence == Presence::not_in_memory);
  store.allow_cached_reads(100);
  CHECK(read(1000).presence == Presence::not_in_memory);
  CHECK(store.fetch(changes[1000].key, ports::Want::values)->record == changes[1000].after);

  const auto list = [&](std::size_t at) {
    return store.list_in_memory({changes[at].key, changes[at + 20].key},
                                {ports::Want::values, 100, 100'000});
  };
  store.allow_cached_reads(0);
  CHECK_FALSE(list(500).has_value());
  store.allow_cached_reads(2);
  CHECK_FALSE(list(500).has_value());
  store.allow_cached_reads(100);
  if (are_tables_in_page_cache(home.path())) CHECK(list(500).value().records.size() == 20);
}

TEST_CASE("the loop does not keep a large value that was compressed into a small block") {
  RocksHome home;
  const auto large = make_change("large", make_value(1, std::string(100'000, 'v')));
  const auto neighbour = make_change("neighbour", make_value(2, make_noise(5000, 2)));
  REQUIRE(home.store().write_blocking(batch_of({large, neighbour})).has_value());
  home.chill();
  home.chill();
  auto& store = home.rocks();
  REQUIRE(store.fetch(neighbour.key, ports::Want::values).has_value());  // Opens their blob file.
  store.allow_cached_reads(100);
  SUBCASE("from a read") {
    CHECK(store.read(large.key, ports::Want::values).presence == Presence::not_in_memory);
  }
  SUBCASE("from a listing") {
    CHECK_FALSE(store.list_in_memory(core::all_keys(), {ports::Want::values, 100, 1'000'000}));
  }
}

TEST_CASE("a checkpoint copies a new log that gets its first write meanwhile") {
  struct Files final : rocksdb::FileSystemWrapper {
    Files() : FileSystemWrapper{rocksdb::FileSystem::Default()} {}
    const char* Name() const override { return "Files"; }
    // The checkpoint has listed its files, and copies the log last.
    rocksdb::IOStatus LinkFile(const std::string& from, const std::string& to,
                               const rocksdb::IOOptions& options,
                               rocksdb::IODebugContext* context) override {
      if (on_link) std::exchange(on_link, nullptr)();
      return target()->LinkFile(from, to, options, context);
    }
    std::function<void()> on_link;
  };
  const auto files = std::make_shared<Files>();
  const auto env = rocksdb::NewCompositeEnv(files);
  const testing::TemporaryDirectory directory;
  const auto open = [&](const char* name) {
    return RocksStore::open({directory.file(name), 8 * 1024 * 1024, env.get()}).value();
  };
  auto store = open("store");
  const auto put = [&](const char* key) {
    ports::Batch batch;
    testing::add_write(batch.records, make_change(key, make_value(1, "v")));
    REQUIRE(store->write_blocking(batch).has_value());
  };
  put("before");
  store.reset();
  store = open("store");  // Begins a new log.
  files->on_link = [&] { put("meanwhile"); };
  const auto made = store->checkpoint(directory.file("backup"));
  REQUIRE_MESSAGE(made.has_value(), (made ? "" : made.error().detail));
  CHECK_FALSE(files->on_link);
  CHECK(open("backup")->fetch(encode_key("before"), ports::Want::values)->presence ==
        Presence::found);
}

TEST_CASE("discarded rescue entries give their space back") {
  constexpr std::size_t count = 2'000;
  constexpr std::size_t size = 1'000;
  RocksHome home;
  ports::Batch added;
  ports::Batch dropped;
  for (std::size_t i = 0; i < count; ++i) {
    const auto [key, record, mark] =
        added.rescues.emplace_back(std::to_string(i), make_value(i + 1, make_noise(size, i)));
    dropped.rescues_dropped.push_back(ports::rescue_key(key, record.head, mark));
  }
  REQUIRE(home.rocks().write_blocking(added).has_value());
  home.chill();
  REQUIRE(home.rocks().write_blocking(dropped).has_value());
  REQUIRE(home.rocks().free_space(true).has_value());
  CHECK(shrinks_below(count * size / 4, home.path()));
}

TEST_CASE("deleted records give their space back, whatever their size") {
  for (const std::size_t size : {100, 1'000, 10'000, 100'000}) {
    CAPTURE(size);
    RocksHome home;
    auto& store = home.rocks();
    const auto count = 20'000'000 / size / (size < 1'000 ? 10 : 1);
    std::vector<testing::Write> changes;
    for (std::size_t i = 0; i < count; ++i) {
      changes.push_back(make_change(std::to_string(i), make_value(i + 1, make_noise(size, i))));
    }
    REQUIRE(store.write_blocking(batch_of(changes)).has_value());
    REQUIRE(store.free_space(true).has_value());
    ports::Batch removal;
    for (std::size_t i = 0; i < count; ++i) {
      if (i % 20 != 0) removal.removals.push_back({changes[i].key, changes[i].after.head});
    }
    REQUIRE(store.write_blocking(removal).has_value());
    // Each call may leave something to the next one.
    for (int call = 0; call < 4; ++call) REQUIRE(store.free_space(true).has_value());
    CHECK(shrinks_below(count * (size + 100) / 10, home.path()));
    for (std::size_t i = 0; i < count; i += 20) {
      const auto found = store.fetch(changes[i].key, ports::Want::values);
      REQUIRE(found.has_value());
      CHECK(found->record.value == changes[i].after.value);
    }
  }
}

TEST_CASE("records that were deleted before a restart give their space back") {
  constexpr std::size_t count = 200;
  for (const std::size_t size : {1'000, 10'000}) {
    CAPTURE(size);
    RocksHome home;
    std::vector<testing::Write> changes;
    ports::Batch removal;
    for (std::size_t i = 0; i < count; ++i) {
      changes.push_back(make_change(std::to_string(i), make_value(i + 1, make_noise(size, i))));
      removal.removals.push_back({changes[i].key, changes[i].after.head});
    }
    REQUIRE(home.rocks().write_blocking(batch_of(changes)).has_value());
    home.chill();
    REQUIRE(home.rocks().write_blocking(removal).has_value());
    home.chill();
    REQUIRE(home.rocks().free_space(true).has_value());
    CHECK(shrinks_below(count * size / 4, home.path()));
  }
}

TEST_CASE("a ballast that was used up takes back the space that becomes free") {
  const testing::TemporaryDirectory directory;
  REQUIRE(fs::create_directory(directory.file("store")));
  const Ballast ballast{directory.file("store")};
  ballast.allocate();
  const auto full = ballast.bytes();
  REQUIRE(ballast.lend(full));
  CHECK(ballast.drop());
  ballast.regrow();
  CHECK(ballast.bytes() == full);
}

TEST_CASE("a disk that reports no free inodes but creates files is not out of inodes") {
  const testing::TemporaryDirectory directory;
  const Ballast ballast{directory.file("store")};
  struct statvfs disk{};
  disk.f_files = 1000;
  disk.f_bavail = 1000;
  CHECK(ballast.is_out_of_inodes(disk));  // No file can be created in a missing directory.

  REQUIRE(fs::create_directory(directory.file("store")));
  CHECK_FALSE(ballast.is_out_of_inodes(disk));
  CHECK(fs::is_empty(directory.file("store")));
  disk.f_favail = 31;
  CHECK(ballast.is_out_of_inodes(disk));
}

TEST_CASE("only the table and blob files that the store does not use count as transient") {
  RocksHome home;
  const auto change = make_change("large", make_value(1, make_noise(100'000, 1)));
  REQUIRE(home.rocks().write_blocking(batch_of({change})).has_value());
  home.chill();
  home.close();
  RawStore raw{home.path()};
  CHECK(transient_bytes(raw.db()) == 0);
  for (const auto* name : {"999998.sst", "999999.blob", "other"})
    std::ofstream{fs::path{home.path()} / name} << make_noise(100'000, 2);
  CHECK(transient_bytes(raw.db()) >= 200'000);
  CHECK(transient_bytes(raw.db()) < 300'000);
}

// This much is always free on it.
class SmallDisk final : public rocksdb::FileSystemWrapper {
 public:
  explicit SmallDisk(std::uint64_t free)
      : FileSystemWrapper{rocksdb::FileSystem::Default()}, free_{free} {}
  const char* Name() const override { return "SmallDisk"; }
  rocksdb::IOStatus GetFreeSpace(const std::string&, const rocksdb::IOOptions&, std::uint64_t* free,
                                 rocksdb::IODebugContext*) override {
    *free = free_;
    return rocksdb::IOStatus::OK();
  }

 private:
  const std::uint64_t free_;
};

TEST_CASE("new files are merged although there is no room to rewrite the level below them") {
  constexpr std::size_t count = 5'000;
  constexpr std::size_t bytes = 1'000;
  const auto env = rocksdb::NewCompositeEnv(std::make_shared<SmallDisk>(count * bytes * 2));
  const testing::TemporaryDirectory directory;
  const auto path = directory.file("store");
  auto opened =
      RocksStore::open({.path = path, .memory_bytes = 128 * 1024 * 1024, .env = env.get()});
  REQUIRE(opened.has_value());
  auto& store = **opened;
  ports::Batch removal;
  for (const std::uint64_t first : {0, 1}) {
    std::vector<testing::Write> changes;
    for (std::size_t i = 0; i < count; ++i) {
      changes.push_back(make_change(std::to_string(2 * i + first),
                                    make_value(i + 1, make_noise(bytes, 2 * i + first))));
    }
    removal.removals.push_back({changes[0].key, changes[0].after.head});
    REQUIRE(store.write_blocking(batch_of(changes)).has_value());
    REQUIRE(store.write_blocking(removal).has_value());
    removal = {};
    for (const auto& change : changes) removal.removals.push_back({change.key, change.after.head});
    REQUIRE(store.free_space(true).has_value());
  }
  CHECK(shrinks_below(count * bytes * 3 / 2, path));
}

std::set<fs::path> tables_in(const std::string& path) {
  std::set<fs::path> tables;
  for (const auto& entry : fs::directory_iterator{path}) {
    if (entry.path().extension() == ".sst") tables.insert(entry.path());
  }
  return tables;
}

TEST_CASE("a full store is rewritten only for deletes that add noticeably to its free space") {
  constexpr std::size_t count = 20'000;
  constexpr std::size_t large_count = 300;  // Less than 1/64 of the records.
  const auto env = rocksdb::NewCompositeEnv(std::make_shared<SmallDisk>(16'000'000));
  const testing::TemporaryDirectory directory;
  const auto path = directory.file("store");
  auto opened = RocksStore::open({.path = path, .env = env.get()});
  REQUIRE(opened.has_value());
  auto& store = **opened;
  std::vector<testing::Write> changes;
  for (std::size_t i = 0; i < count; ++i) {
    const auto value = make_noise(i < large_count ? 4'000 : 10, i);
    changes.push_back(make_change(std::to_string(i), make_value(i + 1, value)));
  }
  REQUIRE(store.write_blocking(batch_of(changes)).has_value());
  // An automatic compaction may hold the new files, and free_space() would then try again later.
  while (!store.compact_removed().value()) std::this_thread::yield();
  REQUIRE(store.free_space(true).has_value());
  const auto delete_key = [&](std::size_t i) {
    const auto& old = changes[i].after;
    const testing::Write change{changes[i].key, old.head, make_tombstone(2 * count),
                                old.value.size()};
    REQUIRE(store.write_blocking(batch_of({change})).has_value());
  };

  const auto tables = tables_in(path);
  delete_key(0);
  REQUIRE(store.free_space(true).has_value());
  CHECK(std::ranges::includes(tables, tables_in(path)));

  const auto bytes = bytes_on_disk(path);
  for (std::size_t i = 1; i < large_count; ++i) delete_key(i);
  REQUIRE(store.free_space(true).has_value());
  CHECK(shrinks_below(bytes - 900'000, path));
}

TEST_CASE("a removed large value that there is no space to erase is not reported as erased") {
  const auto env = rocksdb::NewCompositeEnv(std::make_shared<SmallDisk>(500'000));
  const testing::TemporaryDirectory directory;
  auto opened = RocksStore::open({.path = directory.file("store"), .env = env.get()});
  REQUIRE(opened.has_value());
  auto& store = **opened;
  std::vector<testing::Write> changes;
  for (std::size_t i = 0; i < 10; ++i)
    changes.push_back(make_change(std::to_string(i), make_value(i + 1, make_noise(100'000, i))));
  REQUIRE(store.write_blocking(batch_of(changes)).has_value());
  REQUIRE(store.compact_removed().value());
  ports::Batch removal;
  removal.removals.push_back({changes[0].key, changes[0].after.head});
  REQUIRE(store.write_blocking(removal).has_value());
  CHECK_FALSE(store.compact_removed().value());
}

TEST_CASE("a new store has all column families and its format") {
  RocksHome home;
  home.close();
  RawStore raw{home.path()};
  for (const auto* name : {"records", "values", "meta", "leaves", "rescue"}) raw.family(name);
  std::string format;
  REQUIRE(raw.db().Get({}, raw.family("meta"), "format", &format).ok());
  CHECK(format == "13");
}

TEST_CASE("a store of release 0.4 is opened, and gets a format that release 0.4 refuses") {
  RocksHome home;
  home.close();
  {
    RawStore raw{home.path()};
    REQUIRE(raw.db().Put({}, raw.family("meta"), "format", "12").ok());
  }
  REQUIRE(RocksStore::open({.path = home.path()}));
  RawStore raw{home.path()};
  std::string format;
  REQUIRE(raw.db().Get({}, raw.family("meta"), "format", &format).ok());
  CHECK(format == "13");
}

TEST_CASE("a store of an unknown format is refused with its number and left unchanged") {
  RocksHome home;
  write(home.store(), make_change("k", make_value(1, "v")));
  home.close();
  for (const auto& [format, said] :
       std::map<std::string, std::string>{{"10", "has format 10"},
                                          {"14", "has format 14"},
                                          {"", "has format ;"},
                                          {"\x01\xFF", "has format (unreadable)"}}) {
    {
      RawStore raw{home.path()};
      REQUIRE(raw.db().Put({}, raw.family("meta"), "format", format).ok());
    }
    const auto before = files_of(home.path());
    const auto error = error_of_opening(home.path());
    CHECK(error.code == Errc::format_unknown);
    CHECK(error.detail.contains(said));
    CHECK(error.detail.contains("supports format 13"));
    CHECK(error.detail.contains(home.path()));
    CHECK(files_of(home.path()) == before);
  }
}

TEST_CASE("a database that Starling did not create is refused and left unchanged") {
  const testing::TemporaryDirectory directory;
  const auto path = directory.file("theirs");
  rocksdb::DB* db = nullptr;
  rocksdb::Options options;
  options.create_if_missing = true;
  REQUIRE(rocksdb::DB::Open(options, path, &db).ok());
  REQUIRE(db->Put({}, "their", "data").ok());
  delete db;
  const auto before = files_of(path);
  CHECK(error_of_opening(path).code == Errc::format_unknown);
  CHECK(files_of(path) == before);
}

TEST_CASE("a store whose creation was interrupted is completed") {
  const testing::TemporaryDirectory directory;
  rocksdb::DB* db = nullptr;
  rocksdb::Options options;
  options.create_if_missing = true;
  REQUIRE(rocksdb::DB::Open(options, directory.file("store"), &db).ok());
  delete db;
  CHECK(RocksStore::open({directory.file("store")}).has_value());
  CHECK(RocksStore::open({directory.file("store")}).has_value());
}

TEST_CASE("a store that is open cannot be opened again, and the error names its path") {
  RocksHome home;
  const auto error = error_of_opening(home.path());
  CHECK(error.code == Errc::locked);
  CHECK(error.detail == "the store at " + home.path() + " is locked by another process");
  home.close();
  home.open();
}

TEST_CASE("a store that cannot be created gives the reason") {
  const testing::TemporaryDirectory directory;
  const auto error = error_of_opening(directory.file("no/such/parent"));
  CHECK(error.code == Errc::io);
  CHECK(error.detail.contains("No such file or directory"));
}

TEST_CASE("an unsynced write survives SIGKILL, because the operating system has it") {
  RocksHome home;
  for (int i = 0; i < 100; ++i) {
    write(home.store(), make_change(std::to_string(i), make_value(1, make_noise(i * 100, 1))));
  }
  // A copy of the files is exactly what a killed process leaves.
  const testing::TemporaryDirectory directory;
  fs::copy(home.path(), directory.file("left"));
  const auto survivor = RocksStore::open({directory.file("left")});
  REQUIRE(survivor.has_value());
  for (int i = 0; i < 100; ++i) {
    const auto fetched = (*survivor)->fetch(encode_key(std::to_string(i)), ports::Want::values);
    REQUIRE(fetched.has_value());
    CHECK(fetched->record == make_value(1, make_noise(i * 100, 1)));
  }
}

TEST_CASE("no large value remains when its record becomes small or is removed") {
  RocksHome home;
  const auto large = make_value(1, make_noise(9000, 1));
  const auto small = make_value(2, "small");
  write(home.store(), make_change("shrinks", large));
  write(home.store(), make_change("shrinks later", large));
  write(home.store(), make_change("goes", large));
  write(home.store(), make_change("stays", large));
  write(home.store(), make_change("shrinks", small, large));
  home.restart();
  write(home.store(), make_change("shrinks later", small, large));
  write(home.store(), make_change("goes", make_tombstone(2), large));
  const auto twice = batch_of({make_change("twice", large), make_change("twice", small, large)});
  REQUIRE(home.store().write(twice).has_value());
  home.close();
  RawStore raw{home.path()};
  CHECK(raw.keys("values").size() == 1);
  CHECK(raw.values_of(encode_key("stays")).size() == 1);
}

TEST_CASE("an overwrite between reading header and value does not look like corruption") {
  RocksHome home;
  const std::vector sides{make_value(1, make_noise(5000, 1)), make_value(2, make_noise(6000, 2))};
  write(home.store(), make_change("k", sides[0]));
  std::atomic<bool> is_done{false};
  std::jthread writer{[&] {
    for (std::size_t i = 1; i < 4000; ++i) {
      if (!home.store().write_blocking(
              batch_of({make_change("k", sides[i % 2], sides[(i + 1) % 2])})))
        break;
    }
    is_done = true;
  }};
  while (!is_done) {
    const auto fetched = home.store().fetch(encode_key("k"), ports::Want::values);
    REQUIRE(fetched.has_value());
    REQUIRE(fetched->presence == Presence::found);
    const auto presence = home.store().read(encode_key("k"), ports::Want::values).presence;
    REQUIRE((presence == Presence::found || presence == Presence::not_in_memory));
  }
}

TEST_CASE("a flipped bit in a blob file corrupts only its own record") {
  RocksHome home;
  const auto large = make_value(1, make_noise(9000, 1));
  write(home.store(), make_change("large", large));
  write(home.store(), make_change("other", make_value(1, make_noise(9000, 2))));
  home.restart();  // Replaying the WAL has put the values into a blob file.
  home.close();
  std::size_t flipped = 0;
  for (const auto& entry : fs::directory_iterator{home.path()}) {
    if (entry.path().extension() != ".blob") continue;
    std::fstream file{entry.path(), std::ios::in | std::ios::out | std::ios::binary};
    file.seekp(5000);
    file.put('!');
    flipped += 1;
  }
  REQUIRE(flipped == 1);
  home.open();
  const auto fetched = home.store().fetch(encode_key("large"), ports::Want::values);
  REQUIRE(fetched.has_value());
  CHECK(fetched->presence == Presence::corrupt);
  CHECK(fetched->record.head == large.head);
  CHECK(home.store().fetch(encode_key("other"), ports::Want::values)->presence == Presence::found);
  const auto listing =
      home.store().snapshot()->list(core::all_keys(), {ports::Want::values, 100, 1'000'000});
  REQUIRE(listing.has_value());
  CHECK(listing->corrupt == std::vector{encode_key("large")});
  CHECK(listing->records.size() == 1);
}

TEST_CASE("a read of a damaged block fails, so that its table is salvaged") {
  RocksHome home;
  write(home.store(), make_change("small", make_value(1, make_noise(500, 1))));
  home.restart();  // Replaying the WAL has put the record into a table.
  home.close();
  for (const auto& entry : fs::directory_iterator{home.path()}) {
    if (entry.path().extension() != ".sst") continue;
    std::fstream file{entry.path(), std::ios::in | std::ios::out | std::ios::binary};
    const std::string bytes{std::istreambuf_iterator{file}, {}};
    const auto offset = bytes.find(make_noise(500, 1).substr(200, 16));
    if (offset == std::string::npos) continue;
    file.seekp(static_cast<std::streamoff>(offset));
    file.put(static_cast<char>(~bytes[offset]));
  }
  home.open();
  const auto fetched = home.store().fetch(encode_key("small"), ports::Want::values);
  REQUIRE_FALSE(fetched.has_value());
  CHECK(fetched.error().code == core::Errc::corrupt);
}

TEST_CASE("a header whose value is missing is reported as corrupt, not as absent") {
  RocksHome home;
  const auto large = make_value(1, make_noise(9000, 1));
  write(home.store(), make_change("large", large));
  home.close();
  {
    RawStore raw{home.path()};
    REQUIRE(
        raw.db().Delete({}, raw.family("values"), raw.values_of(encode_key("large")).at(0)).ok());
  }
  home.open();
  const auto fetched = home.store().fetch(encode_key("large"), ports::Want::values);
  REQUIRE(fetched.has_value());
  CHECK(fetched->presence == Presence::corrupt);
  CHECK(fetched->record.head == large.head);
}

TEST_CASE("old files do not accumulate over restarts") {
  RocksHome home;
  for (int i = 0; i < 20; ++i) home.restart();
  CHECK(files_of(home.path()).size() < 20);
}

}
}
