#include "app/data_dir/backup.h"

#include <doctest/doctest.h>
#include <sys/inotify.h>
#include <unistd.h>

#include <array>
#include <cstddef>
#include <filesystem>
#include <fstream>

#include "app/data_dir/identity.h"
#include "core/key.h"
#include "core/little_endian.h"
#include "support/temporary_directory.h"

namespace starling::app::backup_test {
namespace {

namespace fs = std::filesystem;

const Manifest manifest{.cluster = {5},
                        .node = {7},
                        .name = "edge a",
                        .cut = {1'800'000'000},
                        .time = {1'800'000'001'500},
                        .version = "0.1"};

void give_id(ports::Store& store, std::uint64_t id) {
  REQUIRE(write_identity(store, {node::StoredIdentity::Phase::member, {id}}));
}

TEST_CASE("a manifest can be read back, and an invalid one is refused") {
  const auto read = parse_manifest(to_text(manifest));
  REQUIRE(read.has_value());
  CHECK(read->node == manifest.node);
  CHECK(read->name == manifest.name);
  CHECK(read->cut == manifest.cut);
  CHECK(read->time.ms == manifest.time.ms);
  CHECK(parse_manifest("").error().code == core::Errc::format_unknown);
  CHECK(parse_manifest("format 1\n").error().code == core::Errc::format_unknown);
  CHECK(parse_manifest("format 3\ncluster 5\nnode 0\n").error().code == core::Errc::malformed);
}

TEST_CASE("a manifest cannot send escape sequences to the terminal") {
  auto hostile = manifest;
  hostile.name = "a\x1b[2J\x9b";
  CHECK(parse_manifest(to_text(hostile))->name == "a?[2J?");
  CHECK_FALSE(parse_manifest("format \x1b[2J\nversion \x1b[2J\n").error().detail.contains('\x1b'));
}

TEST_CASE("a restore follows no symbolic link, even if the checksum is right") {
  const testing::TemporaryDirectory home;
  auto store = store::RocksStore::open({.path = home.file("live")});
  REQUIRE(store.has_value());
  give_id(**store, 7);
  REQUIRE(back_up(**store, home.file("backup"), manifest).has_value());
  fs::rename(home.file("backup/store/CURRENT"), home.file("secret"));
  fs::create_symlink(home.file("secret"), home.file("backup/store/CURRENT"));
  const auto restored = restore(home.file("backup"), home.file("new"));
  REQUIRE_FALSE(restored.has_value());
  CHECK(restored.error().detail.contains("symbolic link"));
  CHECK_FALSE(fs::exists(home.file("new")));
}

TEST_CASE("a restored store holds the records of the backup and gets a new node id") {
  const testing::TemporaryDirectory home;
  const auto path = [&](const char* name) { return home.file(name); };
  {
    auto store = store::RocksStore::open({.path = path("live")});
    REQUIRE(store.has_value());
    give_id(**store, 7);
    ports::Batch batch;
    core::Record record;
    record.head.stamp = {{9}, {7}};
    record.head.tombstone = true;
    batch.records.add_write(core::encode_key("k"), std::nullopt, record);
    REQUIRE((*store)->write_blocking(batch).has_value());
    REQUIRE(back_up(**store, path("backup"), manifest).has_value());
    CHECK(back_up(**store, path("backup"), manifest).error().code == core::Errc::bad_setting);
  }
  REQUIRE(restore(path("backup"), path("new")).has_value());
  CHECK(check_whole(path("new")).has_value());
  CHECK(restore(path("backup"), path("new")).error().code == core::Errc::bad_setting);
  auto store = store::RocksStore::open({.path = path("new")});
  REQUIRE(store.has_value());
  const auto identity = recall_identity(**store);
  CHECK(identity->persisted.identity.phase == node::StoredIdentity::Phase::retired);
  CHECK(identity->id == core::NodeId{7});
  CHECK((*store)->fetch(core::encode_key("k"), ports::Want::values)->presence ==
        ports::Presence::found);
}

TEST_CASE("a backup is refused if any byte of its manifest is changed or cut off") {
  const testing::TemporaryDirectory home;
  auto store = store::RocksStore::open({.path = home.file("live")});
  REQUIRE(store.has_value());
  REQUIRE(back_up(**store, home.file("backup"), manifest).has_value());
  std::string whole;
  std::getline(std::ifstream{home.file("backup/manifest")}, whole, '\0');
  fs::create_directory(home.file("new"));
  const auto is_accepted = [&](const std::string& text) {
    std::ofstream{home.file("backup/manifest")} << text;
    return link_backup(home.file("backup"), home.file("new")).has_value();
  };
  for (std::size_t at = 0; at < whole.size(); ++at) {
    auto changed = whole;
    changed[at] ^= 1;
    CHECK_FALSE(is_accepted(changed));
    CHECK_FALSE(is_accepted(whole.substr(0, at)));
  }
  CHECK(is_accepted(whole));
}

// Whether anything has opened the directory itself since the watch began.
class OpenWatch {
 public:
  explicit OpenWatch(const std::string& directory) {
    CHECK(inotify_add_watch(events_, directory.c_str(), IN_OPEN | IN_ONLYDIR) >= 0);
  }
  ~OpenWatch() { close(events_); }

  bool has_seen_it() const {
    alignas(inotify_event) std::array<char, 4096> bytes;
    const auto size = read(events_, bytes.data(), bytes.size());
    for (std::ptrdiff_t at = 0; at < size;) {
      const auto& event = *reinterpret_cast<const inotify_event*>(&bytes[static_cast<size_t>(at)]);
      if (event.len == 0) return true;  // Events about entries of the directory carry a name.
      at += static_cast<std::ptrdiff_t>(sizeof event + event.len);
    }
    return false;
  }

 private:
  int events_ = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
};

TEST_CASE("a backup also syncs the directory that contains it") {
  const testing::TemporaryDirectory home;
  auto store = store::RocksStore::open({.path = home.file("live")});
  REQUIRE(store.has_value());
  fs::create_directory(home.file("backups"));
  const OpenWatch watch{home.file("backups")};
  REQUIRE(back_up(**store, home.file("backups/today"), manifest).has_value());
  CHECK(watch.has_seen_it());
}

TEST_CASE("a data directory that is a backup is restored in place, once") {
  const testing::TemporaryDirectory home;
  const auto folder = home.file("backup");
  core::Record record;
  record.head.stamp = {{9}, {7}};
  record.head.tombstone = true;
  {
    auto store = store::RocksStore::open({.path = home.file("live")});
    REQUIRE(store.has_value());
    give_id(**store, 7);
    ports::Batch batch;
    batch.records.add_write(core::encode_key("k"), std::nullopt, record);
    REQUIRE((*store)->write_blocking(batch).has_value());
    REQUIRE(back_up(**store, folder, manifest).has_value());
  }
  const auto start = [&](const std::string& key, const std::string& written) {
    REQUIRE(check_whole(folder).has_value());
    auto store = store::RocksStore::open({.path = folder});
    REQUIRE(store.has_value());
    CHECK((*store)->fetch(core::encode_key(key), ports::Want::heads)->presence ==
          ports::Presence::found);
    ports::Batch batch;
    batch.records.add_write(core::encode_key(written), std::nullopt, record);
    REQUIRE((*store)->write_blocking(batch).has_value());
  };
  start("k", "later");
  CHECK(restore(folder, folder).error().code == core::Errc::bad_setting);
  start("later", "k");
  // An interrupted restore begins again.
  std::ofstream{fs::path{folder} / "RESTORING"} << "x";
  REQUIRE(check_whole(folder).has_value());
  auto store = store::RocksStore::open({.path = folder});
  REQUIRE(store.has_value());
  CHECK((*store)->fetch(core::encode_key("later"), ports::Want::heads)->presence ==
        ports::Presence::absent);
}

TEST_CASE("a failed restore leaves nothing, and the directory of an interrupted one is refused") {
  const testing::TemporaryDirectory home;
  const auto backup = fs::path{home.file("backup")};
  fs::create_directories(backup);  // Without the store.
  auto unverified = manifest;
  unverified.checksum = no_checksum;
  std::ofstream{backup / "manifest"} << to_text(unverified);
  const auto target = home.file("new");
  fs::create_directory(backup / "store");
  CHECK(restore(backup.string(), target).error().code == core::Errc::corrupt);
  std::ofstream{backup / "store" / "CURRENT"} << "damaged";
  CHECK_FALSE(restore(backup.string(), target).has_value());
  CHECK(fs::is_empty(target));
  std::ofstream{fs::path{target} / "RESTORING"} << "x";
  CHECK(check_whole(target).error().code == core::Errc::bad_setting);
}

}
}
