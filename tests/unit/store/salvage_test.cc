#include "store/salvage.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <set>
#include <thread>

#include "store/keep_only.h"
#include "store/takeover.h"
#include "support/fault_disk.h"
#include "support/records.h"
#include "support/temporary_directory.h"
#include "support/writes.h"

namespace starling::store::salvage_test {
namespace {

namespace fs = std::filesystem;

constexpr std::uint64_t records = 4000;
constexpr std::size_t unbounded = 1 << 30;

core::Bytes name_of(std::uint64_t number) {
  auto digits = std::to_string(number);
  return "key " + std::string(6 - digits.size(), '0') + digits;
}

core::Record record_of(std::uint64_t number) {
  if (number % 7 == 0) return testing::make_tombstone(number + 1);
  const std::size_t bytes = number % 50 == 1 ? 5000 : 150;
  return testing::make_value(number + 1, testing::make_noise(bytes, number));
}

// A closed store with several table files.
class Damaged {
 public:
  explicit Damaged(std::uint64_t count = records) {
    auto store = open().store;
    for (std::uint64_t number = 0; number < count; ++number) {
      ports::Batch batch;
      testing::add_write(batch.records, testing::make_change(name_of(number), record_of(number)));
      if (number == 0) {
        batch.meta.emplace_back(ports::Meta::identity, "12345678");
        batch.rescues.push_back({core::encode_key("aside"), record_of(1)});
      }
      REQUIRE(store->write_blocking(batch).has_value());
    }
    store.reset();
    open();  // Replaying the log moves all records into table files.
  }

  Opened open() {
    auto opened = open_or_salvage(options_, [](std::uint64_t) {});
    REQUIRE_MESSAGE(opened.has_value(), (opened ? "" : opened.error().detail));
    return *std::move(opened);
  }
  core::Result<Opened> try_open() {
    return open_or_salvage(options_, [](std::uint64_t) {});
  }
  std::vector<fs::path> tables() const {
    std::vector<fs::path> found;
    for (const auto& entry : fs::directory_iterator{options_.path}) {
      if (entry.path().extension() == ".sst") found.push_back(entry.path());
    }
    // The largest table holds records.
    std::ranges::sort(found, std::ranges::greater{}, [](const auto& f) { return file_size(f); });
    return found;
  }
  std::ptrdiff_t manifests() const {
    return std::ranges::count_if(fs::directory_iterator{options_.path}, [](const auto& entry) {
      return entry.path().filename().string().starts_with("MANIFEST-");
    });
  }
  static void flip(const fs::path& path, std::uint64_t offset) {
    std::fstream file{path, std::ios::in | std::ios::out | std::ios::binary};
    file.seekg(static_cast<std::streamoff>(offset));
    const auto byte = static_cast<char>(file.get() ^ 0x40);
    file.seekp(static_cast<std::streamoff>(offset));
    file.put(byte);
  }
  const std::string& path() const { return options_.path; }
  const RocksOptions& options() const { return options_; }
  void use(rocksdb::Env* env) { options_.env = env; }

 private:
  testing::TemporaryDirectory directory_;
  RocksOptions options_{directory_.file("store"), 4 * 1024 * 1024};
};

// Counts the records present, and checks their content.
std::size_t count_right(const RocksStore& store) {
  const auto listing =
      store.snapshot()->list(core::all_keys(), {ports::Want::values, unbounded, unbounded});
  REQUIRE(listing.has_value());
  CHECK(listing->corrupt.empty());
  std::set<core::Bytes> names;
  for (std::uint64_t number = 0; number < records; ++number) {
    names.insert(core::encode_key(name_of(number)));
  }
  for (const auto& listed : listing->records) {
    REQUIRE(names.contains(listed.key));
    const auto number = std::stoull(core::decode_key(listed.key)->substr(4));
    REQUIRE(listed.record == record_of(number));
  }
  return listing->records.size();
}

TEST_CASE("an intact store is opened unchanged") {
  Damaged damaged;
  const auto opened = damaged.open();
  CHECK_FALSE(opened.salvage.has_value());
  CHECK(count_right(*opened.store) == records);
}

TEST_CASE("a store that is only marked as damaged keeps everything") {
  Damaged damaged;
  REQUIRE(mark_damaged(damaged.path(), "a test").has_value());
  const auto opened = damaged.open();
  REQUIRE(opened.salvage.has_value());
  CHECK(opened.salvage->records == records);
  CHECK(opened.salvage->lost_values == 0);
  CHECK(opened.salvage->damaged.empty());
  CHECK(count_right(*opened.store) == records);
  CHECK(*opened.store->read_meta(ports::Meta::identity) == "12345678");
  CHECK(opened.store->count_rescued()->total() == 1);
  const auto purgeable =
      opened.store->snapshot()->list_purgeable({}, {~std::uint64_t{0}}, unbounded);
  CHECK(purgeable->records.size() == (records + 6) / 7);
}

TEST_CASE("a power cut that has emptied CURRENT loses nothing") {
  Damaged damaged;
  for (const auto& text : {std::string{}, std::string(16, '\0')}) {
    {
      const auto running = damaged.open();
      while (damaged.manifests() > 1)
        std::this_thread::yield();  // It deletes that of the last run.
    }
    std::ofstream{fs::path{damaged.path()} / "CURRENT"} << text;
    const auto opened = damaged.open();
    CHECK_FALSE(opened.salvage.has_value());
    CHECK(count_right(*opened.store) == records);
  }
}

TEST_CASE("a repair without enough space names the disk, and succeeds later") {
  Damaged damaged;
  REQUIRE(mark_damaged(damaged.path(), "for a test").has_value());
  const auto files = std::make_shared<testing::FaultFileSystem>(rocksdb::FileSystem::Default());
  const auto env = rocksdb::NewCompositeEnv(files);
  damaged.use(env.get());
  files->orders.set([](testing::DiskOrders::Act act, const std::string& name) {
    const bool is_meant = act == testing::DiskOrders::Act::append && name.contains("/mended/") &&
                          name.ends_with(".log");
    return is_meant ? rocksdb::IOStatus::NoSpace("no room") : rocksdb::IOStatus::OK();
  });
  const auto opened = damaged.try_open();
  REQUIRE_FALSE(opened.has_value());
  CHECK(opened.error().detail.contains("there is no space to repair it"));
  CHECK(opened.error().code == core::Errc::no_space);
  CHECK_FALSE(fs::exists(mended_directory(damaged.path())));
  files->orders.set({});
  CHECK(damaged.open().salvage->records == records);
}

TEST_CASE("keeping a part of a store changes nothing on a full disk, and succeeds later") {
  Damaged whole;
  const auto files = std::make_shared<testing::FaultFileSystem>(rocksdb::FileSystem::Default());
  const auto env = rocksdb::NewCompositeEnv(files);
  whole.use(env.get());
  files->orders.set([](testing::DiskOrders::Act act, const std::string& name) {
    const bool is_meant = act == testing::DiskOrders::Act::append && name.contains("/mended/") &&
                          name.ends_with(".log");
    return is_meant ? rocksdb::IOStatus::NoSpace("no room") : rocksdb::IOStatus::OK();
  });
  const StorePart part{.keys = {core::range_of_prefix("key 001")}};
  auto store = whole.open().store;
  const auto refused = keep_only(store, whole.options(), part, [](std::uint64_t) {});
  REQUIRE_FALSE(refused.has_value());
  CHECK(refused.error().detail.contains("there is no space"));

  files->orders.set({});
  store.reset();
  store = whole.open().store;
  CHECK(count_right(*store) == records);
  REQUIRE(keep_only(store, whole.options(), part, [](std::uint64_t) {}).has_value());
  CHECK(count_right(*store) == 1000);
  CHECK(store->count_rescued().value().total() == 0);
  CHECK_FALSE(store->read_meta(ports::Meta::identity).value().has_value());
}

TEST_CASE("a part that was copied but cannot be declared whole is not mixed with the next one") {
  Damaged whole;
  auto store = whole.open().store;
  // The declaration is an empty file, so it is the sync of this device that fails.
  const auto break_declaration = [&](std::uint64_t) {
    std::error_code exists_already;
    fs::create_symlink("/dev/full", mended_directory(whole.path()) + "/WHOLE.tmp", exists_already);
  };
  const StorePart part{.keys = {core::range_of_prefix("key 001")}};
  const auto refused = keep_only(store, whole.options(), part, break_declaration);
  REQUIRE_FALSE(refused.has_value());
  CHECK(refused.error().detail.contains("WHOLE"));
  REQUIRE(store == nullptr);  // Otherwise the caller tries again with a smaller part.

  store = whole.open().store;
  CHECK(count_right(*store) == records);
  REQUIRE(keep_only(store, whole.options(), {}, [](std::uint64_t) {}).has_value());
  CHECK(count_right(*store) == 0);
}

TEST_CASE("a flipped bit in a table loses only the records around it") {
  Damaged damaged;
  const auto victim = damaged.tables().front();
  damaged.flip(victim, file_size(victim) / 2);
  REQUIRE(mark_damaged(damaged.path(), "a listing has failed").has_value());
  auto opened = damaged.open();
  REQUIRE(opened.salvage.has_value());
  CHECK(opened.salvage->damaged == std::vector<std::string>{victim.filename()});
  CHECK(files_in_quarantine(damaged.path()) == 1);
  CHECK(count_right(*opened.store) < records);
  CHECK(count_right(*opened.store) > records - 200);

  REQUIRE(unmark_damaged(damaged.path()).has_value());
  opened.store.reset();
  CHECK_FALSE(damaged.open().salvage.has_value());
}

TEST_CASE("a table that cannot be opened is moved to quarantine") {
  Damaged damaged;
  const auto victim = damaged.tables().front();
  damaged.flip(victim, file_size(victim) - 4);  // In the magic number.
  const auto opened = damaged.open();
  REQUIRE(opened.salvage.has_value());
  CHECK(opened.salvage->damaged == std::vector<std::string>{victim.filename()});
  CHECK(count_right(*opened.store) < records);
}

TEST_CASE("damaged blob files lose only the values whose bytes are damaged") {
  Damaged damaged;
  for (const auto& entry : fs::directory_iterator{damaged.path()}) {
    if (entry.path().extension() != ".blob") continue;
    for (std::uint64_t offset = 2000; offset < file_size(entry.path()); offset += 5000) {
      damaged.flip(entry.path(), offset);
    }
  }
  REQUIRE(mark_damaged(damaged.path(), "a test").has_value());
  const auto opened = damaged.open();
  REQUIRE(opened.salvage.has_value());
  CHECK(opened.salvage->lost_values > 0);
  CHECK(opened.salvage->lost_values <= records / 50);
  CHECK(count_right(*opened.store) == records - opened.salvage->lost_values);
}

TEST_CASE("a damaged database that Starling did not create is left unchanged") {
  testing::TemporaryDirectory directory;
  const auto path = directory.file("theirs");
  fs::create_directories(path);
  std::ofstream{path + "/CURRENT"} << "MANIFEST-000001\n";
  const auto opened = open_or_salvage({.path = path}, [](std::uint64_t) {});
  CHECK_FALSE(opened.has_value());
  CHECK(fs::exists(path + "/CURRENT"));
}

TEST_CASE("a crash before the loss is recorded does not hide the repair") {
  Damaged damaged{100};
  const auto victim = damaged.tables().front();
  damaged.flip(victim, file_size(victim) - 4);
  CHECK(damaged.open().salvage.has_value());
  CHECK(damaged.open().salvage.has_value());
}

TEST_CASE("if damage hides the format, only a store that names this one in a file is repaired") {
  Damaged damaged{100};
  const auto tables = damaged.tables();
  for (const auto& table : tables) damaged.flip(table, file_size(table) - 4);
  const auto copy = damaged.path() + "/FORMAT";
  fs::rename(copy, copy + ".saved");
  for (const auto* const text : {"", "11\n"}) {
    std::ofstream{copy} << text;
    const auto opened = damaged.try_open();
    REQUIRE_FALSE(opened.has_value());
    CHECK(opened.error().code == core::Errc::format_unknown);
    CHECK(damaged.tables() == tables);
  }
  fs::rename(copy + ".saved", copy);
  CHECK(damaged.open().salvage.has_value());
}

}
}
