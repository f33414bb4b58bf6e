#include "app/data_dir/backup.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <map>
#include <set>
#include <sstream>
#include <utility>
#include <vector>

#include "app/data_dir/credentials.h"
#include "app/data_dir/identity.h"
#include "core/little_endian.h"
#include "merkle/hash.h"
#include "store/durable_files.h"

namespace starling::app {
namespace {

namespace fs = std::filesystem;
using store::make_durable;
using store::write_file;

constexpr auto format = "3";  // Raise it with store::format_version: see parse_manifest.
constexpr auto manifest_name = "manifest";
constexpr auto store_name = "store";
constexpr auto mark_name = "RESTORING";
constexpr auto for_client_name = "backup-for-client";
constexpr auto current_name = "CURRENT";  // Each store of RocksDB has this file.
constexpr std::size_t manifest_bytes_max = 4096;
constexpr std::size_t checksum_block_bytes = 64 * 1024;  // Part of the format.

std::unexpected<core::Error> failure(const std::string& what, const std::error_code& error) {
  return core::fail(core::Errc::io, what + ": " + error.message());
}

std::error_code last_error() { return {errno, std::generic_category()}; }

core::Result<void> copy_files(const fs::path& from, const fs::path& to) {
  std::error_code error;
  for (const auto& entry : fs::directory_iterator{from, error}) {
    if (!entry.is_regular_file()) continue;
    // Root would hand the target of a link to the daemon's user.
    if (entry.is_symlink())
      return core::fail(core::Errc::malformed, "the backup has a symbolic link: use a plain copy");
    const auto target = to / entry.path().filename();
    if (!fs::copy_file(entry.path(), target, fs::copy_options::overwrite_existing, error)) {
      return failure(target, error);
    }
    if (auto durable = make_durable(target); !durable) return durable;
  }
  if (error) return failure(from, error);
  return make_durable(to);
}

// Gives all files to the owner of `data_dir`: root may restore for a daemon that runs as another
// user.
core::Result<void> give_to_owner(const fs::path& data_dir) {
  if (::geteuid() != 0) return {};
  struct stat owner{};
  if (::stat(data_dir.c_str(), &owner) != 0) return failure(data_dir, last_error());
  std::error_code error;
  for (const auto& entry : fs::recursive_directory_iterator{data_dir, error}) {
    if (::lchown(entry.path().c_str(), owner.st_uid, owner.st_gid) != 0) {
      return failure(entry.path(), last_error());
    }
  }
  if (error) return failure(data_dir, error);
  return {};
}

// RocksDB takes a damaged log for one that a crash has cut off, and silently drops the rest of it.
core::Result<std::string> checksum_of(const fs::path& folder) {
  std::error_code error;
  std::set<fs::path> files;
  for (const auto& entry : fs::directory_iterator{folder, error}) {
    // File managers and network drives add hidden files and folders.
    if (entry.is_regular_file() && !entry.path().filename().string().starts_with('.'))
      files.insert(entry.path());
  }
  if (error) return failure(folder, error);
  std::uint64_t sum = 0;
  const auto add = [&sum](core::BytesView bytes) {
    sum = merkle::value_hash(core::little_endian(sum) +
                             core::little_endian(merkle::value_hash(bytes)));
  };
  std::string block(checksum_block_bytes, '\0');
  for (const auto& path : files) {
    add(path.filename().string());
    std::ifstream file{path, std::ios::binary};
    while (file) {
      file.read(block.data(), static_cast<std::streamsize>(block.size()));
      add({block.data(), static_cast<std::size_t>(file.gcount())});
    }
    if (!file.eof()) return failure(path, last_error());
  }
  return core::to_hex(sum);
}

// Also verifies the checksum.
core::Result<Manifest> read_manifest(const fs::path& path) {
  std::ifstream file{path / manifest_name, std::ios::binary};
  std::string text(manifest_bytes_max, '\0');
  file.read(text.data(), static_cast<std::streamsize>(text.size()));
  text.resize(static_cast<std::size_t>(file.gcount()));
  auto manifest = parse_manifest(text);
  if (!manifest || manifest->checksum.empty()) return manifest;
  const auto found = checksum_of(path / store_name);
  if (!found) return std::unexpected(found.error());
  if (*found == manifest->checksum) return manifest;
  return core::fail(
      core::Errc::corrupt,
      "it is damaged: a file in store/ was changed, added or lost. Use another backup. If there is "
      "none, remove the line \"checksum\" from its manifest: writes and deletes may then be "
      "missing");
}

bool is_backup(const fs::path& folder) {
  std::error_code error;
  return fs::exists(folder / manifest_name, error) &&
         fs::exists(folder / store_name / current_name, error);
}

bool has_whole_store(const fs::path& data_dir) {
  std::error_code error;
  return fs::exists(data_dir / current_name, error) && !fs::exists(data_dir / mark_name, error);
}

// Removes the logs of a store that an interrupted restore has left, or its restored records would
// be mixed with them.
void remove_old_logs(const fs::path& data_dir) {
  std::error_code error;
  std::vector<fs::path> logs;
  for (const auto& entry : fs::directory_iterator{data_dir, error}) {
    const auto& path = entry.path();
    const bool is_log =
        path.extension() == ".log" || path.filename().string().starts_with("MANIFEST-");
    if (entry.is_regular_file() && is_log) logs.push_back(path);
  }
  for (const auto& log : logs) fs::remove(log, error);
}

// Creates `data_dir` if necessary and puts the marker file into it. Fails if it is not empty,
// unless `holds_backup`.
core::Result<void> prepare(const fs::path& data_dir, bool holds_backup) {
  std::error_code error;
  fs::create_directories(data_dir, error);
  if (error) return failure(data_dir, error);
  fs::permissions(data_dir, fs::perms::owner_all, error);
  if (error) return failure(data_dir, error);
  const bool is_empty = fs::is_empty(data_dir, error);
  if (error) return failure(data_dir, error);
  if (!is_empty && !holds_backup) {
    return core::fail(
        core::Errc::bad_setting,
        data_dir.string() + " is not empty: restore needs an empty or a new directory");
  }
  if (auto written =
          write_file(data_dir / mark_name, "the restore into this directory is not complete\n");
      !written) {
    return written;
  }
  return make_durable(data_dir);
}

core::Result<void> revoke_stored_tokens(ports::Store& store) {
  auto roster = read_roster(store);
  if (!roster) return std::unexpected(roster.error());
  roster->distrust_tokens();
  ports::Batch batch;
  batch.meta.emplace_back(ports::Meta::roster, roster->encode());
  return write_durably(store, batch);
}

// A restored store that had other members must join them. Any other begins a new cluster.
core::Result<void> await_members(ports::Store& store, const std::string& data_dir,
                                 const Manifest& manifest) {
  const auto was_alone = forget_id_if_alone(store);
  if (!was_alone) return std::unexpected(was_alone.error());
  if (*was_alone) return revoke_stored_tokens(store);
  return set_restored_from(data_dir, manifest.cluster);
}

}

std::string to_text(const Manifest& manifest) {
  std::ostringstream text;
  text << "format " << format << "\nchecksum " << manifest.checksum << "\ncluster "
       << core::to_hex(manifest.cluster.value) << "\nnode " << core::to_text(manifest.node)
       << "\nname " << manifest.name << "\ncut " << manifest.cut.second << "\ntime "
       << manifest.time.ms << "\nversion " << manifest.version << "\n";
  return text.str();
}

core::Result<Manifest> parse_manifest(const std::string& text) {
  std::map<std::string, std::string> words;
  std::istringstream lines{text};
  for (std::string line; std::getline(lines, line);) {
    std::ranges::replace_if(line, [](char byte) { return byte < ' ' || byte > '~'; }, '?');
    const auto space = line.find(' ');
    if (space != std::string::npos) words[line.substr(0, space)] = line.substr(space + 1);
  }
  if (words["format"].empty())
    return core::fail(core::Errc::format_unknown, "it has no manifest, so it is no backup");
  // The store checks its own format, too, but only after restore() has copied it.
  if (words["format"] != format) {
    return core::fail(core::Errc::format_unknown,
                      "its format is " + words["format"] + ", this program knows " + format +
                          ". Restore it with starlingd " + words["version"] +
                          ", which wrote it, and run `starling export FILE` there; then run "
                          "`starling import FILE` here");
  }
  const auto cluster = core::from_hex(words["cluster"]);
  const auto node = core::from_hex(words["node"]);
  if (!cluster || !node || *node == 0) {
    return core::fail(core::Errc::malformed, "its manifest does not name the cluster and the node");
  }
  const auto number = [&](const char* word) {
    return std::strtoull(words[word].c_str(), nullptr, 10);
  };
  return Manifest{.cluster = {*cluster},
                  .node = {*node},
                  .name = words["name"],
                  .cut = {number("cut")},
                  .time = {static_cast<std::int64_t>(number("time"))},
                  .version = words["version"],
                  .checksum = words["checksum"]};
}

core::Result<void> back_up(const store::RocksStore& store, const std::string& folder,
                           Manifest manifest) {
  const fs::path path{folder};
  std::error_code error;
  if (!fs::create_directory(path, error)) {
    if (!error) return core::fail(core::Errc::bad_setting, folder + " exists already");
    return failure(folder, error);
  }
  fs::permissions(path, fs::perms::owner_all, error);
  if (error) return failure(folder, error);
  if (auto made = store.checkpoint((path / store_name).string()); !made) return made;
  const auto checksum = checksum_of(path / store_name);
  if (!checksum) return std::unexpected(checksum.error());
  manifest.checksum = *checksum;
  if (auto written = write_file(path / manifest_name, to_text(manifest)); !written) return written;
  if (auto durable = make_durable(path); !durable) return durable;
  return make_durable(path / "..");  // Holds the entry of the new directory.
}

core::Result<std::string> back_up_for_client(const store::RocksStore& store,
                                             const std::string& data_dir,
                                             const Manifest& manifest) {
  remove_backup_for_client(data_dir);
  const auto parent = fs::absolute(fs::path{data_dir} / for_client_name);
  std::error_code error;
  if (fs::create_directory(parent, error); error) return failure(parent, error);
  // A name of its own: an earlier client may still copy, and then remove, its backup.
  const auto folder = (parent / std::to_string(manifest.time.ms)).string();
  if (auto made = back_up(store, folder, manifest); !made) return std::unexpected(made.error());
  return folder;
}

void remove_backup_for_client(const std::string& data_dir) {
  std::error_code error;
  const auto parent = fs::path{data_dir} / for_client_name;
  // A client copies the manifest last. So it fails if any other file has gone.
  for (const auto& entry : fs::directory_iterator{parent, error}) {
    fs::remove(entry.path() / manifest_name, error);
  }
  fs::remove_all(parent, error);
}

core::Result<Manifest> restore(const std::string& folder, const std::string& data_dir) {
  const fs::path path{folder};
  auto manifest = read_manifest(path);
  if (!manifest) {
    return core::fail(manifest.error().code,
                      folder + " cannot be restored: " + manifest.error().detail);
  }
  if (!is_backup(path))
    return core::fail(core::Errc::corrupt, folder + " cannot be restored: its store is missing");
  const bool is_in_place = folder == data_dir && !has_whole_store(data_dir);
  if (auto prepared = prepare(data_dir, is_in_place); !prepared) {
    return std::unexpected(prepared.error());
  }
  if (is_in_place) remove_old_logs(data_dir);
  if (auto copied = copy_files(path / store_name, data_dir); !copied) {
    return std::unexpected(copied.error());
  }
  {
    auto store = store::RocksStore::open({.path = data_dir});
    if (!store) return std::unexpected(store.error());
    if (auto renewed = renew_identity(**store); !renewed) {
      return std::unexpected(renewed.error());
    }
    ports::Batch thaw;
    thaw.meta.emplace_back(ports::Meta::frozen, core::Bytes(1, '\0'));
    if (auto written = write_durably(**store, thaw); !written)
      return std::unexpected(written.error());
    if (auto noted = await_members(**store, data_dir, *manifest); !noted) {
      return std::unexpected(noted.error());
    }
  }
  std::error_code error;
  fs::remove(fs::path{data_dir} / mark_name, error);
  if (error) return failure(data_dir, error);
  if (auto owned = give_to_owner(data_dir); !owned) return std::unexpected(owned.error());
  if (auto durable = make_durable(data_dir); !durable) return std::unexpected(durable.error());
  return *std::move(manifest);
}

core::Result<void> link_backup(const std::string& folder, const std::string& data_dir) {
  if (::access(folder.c_str(), R_OK | X_OK) != 0) return failure(folder, last_error());
  if (auto manifest = read_manifest(folder); !manifest) return std::unexpected(manifest.error());
  if (!is_backup(folder)) return core::fail(core::Errc::corrupt, "its store is missing");
  std::error_code error;
  for (const auto& entry : fs::directory_iterator{fs::absolute(folder) / store_name, error}) {
    const auto& path = entry.path();
    const auto target = data_dir / path.filename();
    if (path.extension() == ".sst" || path.extension() == ".blob") {
      fs::create_symlink(path, target, error);
    } else if (fs::copy_file(path, target, error)) {
      fs::permissions(target, fs::perms::owner_write, fs::perm_options::add, error);
    }
    if (error) return failure(path, error);
  }
  if (error) return failure(folder, error);
  return {};
}

core::Result<void> check_whole(const std::string& data_dir) {
  std::error_code error;
  const bool is_half_restored = fs::exists(fs::path{data_dir} / mark_name, error);
  if (is_backup(data_dir) && !has_whole_store(data_dir)) {
    const auto restored = restore(data_dir, data_dir);
    if (!restored) return std::unexpected(restored.error());
    return {};
  }
  if (!is_half_restored) return {};
  return core::fail(core::Errc::bad_setting,
                    data_dir + " is half restored: delete it and run starlingd restore DIR again");
}

}
