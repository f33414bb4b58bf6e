#include "app/data_dir/backup.h"

#include <fcntl.h>
#include <fmt/core.h>
#include <fnmatch.h>
#include <sys/file.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <functional>
#include <map>
#include <set>
#include <sstream>
#include <utility>
#include <vector>

#include "app/data_dir/credentials.h"
#include "app/data_dir/identity.h"
#include "app/data_dir/permissions.h"
#include "app/data_dir/tar_reader.h"
#include "core/little_endian.h"
#include "merkle/hash.h"
#include "net/descriptor.h"
#include "store/durable_files.h"

namespace starling::app {
namespace {

namespace fs = std::filesystem;
using store::file_error;
using store::make_durable;
using store::write_file;

constexpr auto format = "4";           // Raise it with store::format_version: see parse_manifest.
constexpr auto previous_format = "3";  // That of release 0.4.
constexpr auto manifest_name = "manifest";
constexpr auto store_name = "store";
constexpr auto mark_name = "RESTORING";
constexpr auto for_client_name = "backup-for-client";
constexpr auto current_name = "CURRENT";  // Each store of RocksDB has this file.
constexpr std::size_t manifest_bytes_max = 4096;
constexpr std::size_t checksum_block_bytes = 64 * 1024;  // Part of the format.
constexpr auto lost_and_found_name = "lost+found";       // The data directory may be a mount point.
// Dirty pages count towards the memory limit of a container.
constexpr std::size_t unsynced_restore_bytes_max = 4 * 1024 * 1024;

std::error_code last_error() { return {errno, std::generic_category()}; }

bool has_name_like(const fs::path& path, std::initializer_list<const char*> patterns) {
  return std::ranges::any_of(patterns, [&](const char* pattern) {
    return ::fnmatch(pattern, path.filename().c_str(), FNM_EXTMATCH) == 0;
  });
}

// File managers and network drives add hidden files.
bool is_hidden_file(const fs::path& path) { return has_name_like(path, {".*"}); }

bool is_checkpoint_file(const fs::path& path) {
  return has_name_like(path,
                       {current_name, "@(MANIFEST|OPTIONS)-[0-9]*", "[0-9]*.@(sst|blob|log)"});
}

bool is_made_by_restore(const fs::path& path) {
  return is_checkpoint_file(path) ||
         has_name_like(path, {mark_name, "IDENTITY", "LOCK", "LOG", "LOG.old.*", "*.dbtmp",
                              "[0-9]*.trash", "FORMAT", "ballast", "restored-from*"});
}

core::Result<std::vector<fs::path>> contents_of(const fs::path& data_dir) {
  std::error_code error;
  std::vector<fs::path> paths;
  for (const auto& entry : fs::directory_iterator{data_dir, error}) {
    if (entry.path().filename() != lost_and_found_name) paths.push_back(entry.path().filename());
  }
  if (error) return file_error(data_dir, error);
  return paths;
}

// RocksDB takes a damaged log for one that a crash has cut off, and silently drops the rest of it.
// `manifest` is its text with an empty checksum.
core::Result<std::string> checksum_of(const std::string& manifest, const fs::path& folder) {
  std::error_code error;
  std::set<std::string> names;
  for (const auto& entry : fs::directory_iterator{folder, error}) {
    if (entry.is_regular_file() && is_checkpoint_file(entry.path()))
      names.insert(entry.path().filename());
  }
  if (error) return file_error(folder, error);
  std::uint64_t sum = 0;
  const auto add = [&sum](core::BytesView bytes) {
    sum = merkle::value_hash(core::little_endian(sum) +
                             core::little_endian(merkle::value_hash(bytes)));
  };
  std::string block(checksum_block_bytes, '\0');
  add(manifest);
  for (const auto& name : names) {
    const auto path = folder / name;
    add(name);
    std::ifstream file{path, std::ios::binary};
    while (file) {
      file.read(block.data(), static_cast<std::streamsize>(block.size()));
      add({block.data(), static_cast<std::size_t>(file.gcount())});
    }
    if (!file.eof()) return file_error(path, last_error());
  }
  return core::to_hex(sum);
}

// Parses the manifest, and checks it and the files in `store` against its checksum.
core::Result<Manifest> verify_backup(std::string text, const fs::path& store) {
  auto manifest = STARLING_TRY(parse_manifest(text));
  if (std::error_code error; !fs::exists(store / current_name, error))
    return core::fail(core::Errc::corrupt, "its store is missing");
  if (manifest.checksum == no_checksum) return manifest;
  const std::string label = "\nchecksum ";
  if (const auto at = text.find(label); at != text.npos)
    text.erase(at + label.size(), manifest.checksum.size());
  const auto found = STARLING_TRY(checksum_of(text, store));
  if (found == manifest.checksum) return manifest;
  return core::fail(core::Errc::corrupt,
                    "it is damaged: one of its files was changed, added or removed. Use another "
                    "backup. If you have no other, change the second line of its manifest to "
                    "\"checksum none\"; some writes and deletes may then be missing");
}

// Also verifies the backup.
core::Result<Manifest> read_manifest(const fs::path& path) {
  std::ifstream file{path / manifest_name, std::ios::binary};
  std::string text(manifest_bytes_max, '\0');
  file.read(text.data(), static_cast<std::streamsize>(text.size()));
  text.resize(static_cast<std::size_t>(file.gcount()));
  return verify_backup(text, path / store_name);
}

// Returns the next part of a file, which is empty at the end.
using PartReader = std::function<core::Result<std::string>()>;

core::Result<void> create_store_file(const fs::path& target, const PartReader& read) {
  const net::Descriptor file{::open(target.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600)};
  if (!file && errno == EEXIST)
    return core::fail(core::Errc::malformed,
                      "it contains " + target.filename().string() + " twice");
  if (!file) return file_error(target, last_error());
  for (std::size_t unsynced = 0;;) {
    const auto part = STARLING_TRY(read());
    for (std::string_view rest = part; !rest.empty();) {
      const auto size = ::write(file.number(), rest.data(), rest.size());
      if (size < 0) return file_error(target, last_error());
      rest.remove_prefix(static_cast<std::size_t>(size));
    }
    unsynced += part.size();
    if (part.empty() || unsynced >= unsynced_restore_bytes_max) {
      if (::fdatasync(file.number()) != 0) return file_error(target, last_error());
      ::posix_fadvise(file.number(), 0, 0, POSIX_FADV_DONTNEED);
      unsynced = 0;
    }
    if (part.empty()) return {};
  }
}

using OpenFiles = std::map<fs::path, net::Descriptor>;  // By name.

core::Result<OpenFiles> open_store_files(const fs::path& store) {
  const auto directory = STARLING_TRY(open_directory(store));
  OpenFiles files;
  std::error_code error;
  for (const auto& entry : fs::directory_iterator{store, error}) {
    const auto name = entry.path().filename();
    if (!entry.is_regular_file() || !is_checkpoint_file(name)) continue;
    // Root would hand the target of a link to the daemon's user.
    net::Descriptor file{
        ::openat(directory.number(), name.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)};
    if (!file && errno == ELOOP)
      return core::fail(core::Errc::malformed,
                        "the backup contains a symbolic link; use a copy without links");
    if (!file) return file_error(entry.path(), last_error());
    files.emplace(name, std::move(file));
  }
  if (error) return file_error(store, error);
  return files;
}

core::Result<void> copy_files(OpenFiles files, const fs::path& to) {
  std::string block(checksum_block_bytes, '\0');
  for (const auto& [name, file] : files) {
    const auto read = [&]() -> core::Result<std::string> {
      const auto size = ::read(file.number(), block.data(), block.size());
      if (size < 0) return file_error(name, last_error());
      return block.substr(0, static_cast<std::size_t>(size));
    };
    ::unlink((to / name).c_str());  // An interrupted restore in place has left it.
    STARLING_TRY(create_store_file(to / name, read));
  }
  return make_durable(to);
}

// Puts the files of the store into `data_dir`, and verifies them there.
core::Result<Manifest> extract_backup(TarReader& archive, const fs::path& data_dir) {
  std::optional<std::string> manifest;
  std::optional<fs::path> root;  // The directory of the backup within the archive.
  while (true) {
    const auto file = STARLING_TRY(archive.next());
    if (!file) return verify_backup(manifest.value_or(""), data_dir);
    const auto& [path, bytes] = *file;
    if (is_hidden_file(path)) continue;
    const auto name = path.filename();
    if (!root) root = (name == manifest_name ? path : path.parent_path()).parent_path();
    if (path == *root / manifest_name && !manifest && bytes <= manifest_bytes_max) {
      manifest = STARLING_TRY(archive.read());
    } else if (path == *root / store_name / name && is_checkpoint_file(name)) {
      STARLING_TRY(create_store_file(data_dir / name, [&] { return archive.read(); }));
    } else {
      return core::fail(core::Errc::malformed, path.string() + " does not belong to the backup");
    }
  }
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

// Creates `data_dir` if necessary, and keeps other restores out while the result lives.
core::Result<net::Descriptor> lock_for_restore(const fs::path& data_dir) {
  std::error_code error;
  if (fs::create_directories(data_dir, error); error) return file_error(data_dir, error);
  net::Descriptor lock{::open(data_dir.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
  if (!lock) return file_error(data_dir, last_error());
  // Waits for 3 s: a restore that was just killed keeps its lock until its last sync has ended.
  for (int attempt = 0; attempt < 60; ++attempt, ::usleep(50'000)) {
    // Some network file systems cannot lock a directory.
    if (::flock(lock.number(), LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK) return lock;
  }
  return core::fail(core::Errc::locked,
                    "another restore into " + data_dir.string() + " is running");
}

// Removes the files of an incomplete restore, except for its marker. Fails without a change if
// `data_dir` contains anything else.
core::Result<void> clear_for_restore(const fs::path& data_dir) {
  const auto names = STARLING_TRY(contents_of(data_dir));
  std::error_code error;
  const bool is_incomplete = fs::exists(data_dir / mark_name, error);
  for (const auto& name : names) {
    if (is_incomplete && is_made_by_restore(name)) continue;
    return core::fail(core::Errc::bad_setting,
                      data_dir.string() + " is not empty; restore into an empty or new directory");
  }
  for (const auto& name : names) {
    if (name != mark_name) fs::remove(data_dir / name, error);
    if (error) return file_error(data_dir / name, error);
  }
  return make_durable(data_dir);
}

core::Result<void> begin_restore(const fs::path& data_dir) {
  if (std::error_code error; fs::is_symlink(data_dir / mark_name, error))
    return core::fail(core::Errc::bad_setting, data_dir.string() + " contains a symbolic link");
  STARLING_TRY(
      write_file(data_dir / mark_name, "the restore into this directory is not complete\n"));
  return make_durable(data_dir);
}

core::Result<void> revoke_stored_tokens(ports::Store& store) {
  auto roster = STARLING_TRY(read_roster(store));
  roster.distrust_tokens();
  return write_meta(store, {{ports::Meta::roster, roster.encode()}});
}

// A restored store that had other members must join them. Any other begins a new cluster.
core::Result<void> await_members(ports::Store& store, const std::string& data_dir,
                                 const Manifest& manifest) {
  const auto was_alone = STARLING_TRY(forget_id_if_alone(store));
  if (was_alone) return revoke_stored_tokens(store);
  return set_restored_from(data_dir, manifest.cluster);
}

core::Result<void> renew_restored_store(const std::string& data_dir, const Manifest& manifest) {
  auto store = STARLING_TRY(store::RocksStore::open({.path = data_dir}));
  STARLING_TRY(renew_identity(*store));
  STARLING_TRY(write_meta(*store, {{ports::Meta::frozen, core::Bytes(1, '\0')}}));
  return await_members(*store, data_dir, manifest);
}

core::Result<void> end_restore(const fs::path& data_dir) {
  STARLING_TRY(make_durable(data_dir));
  if (::unlink((data_dir / mark_name).c_str()) != 0) return file_error(data_dir, last_error());
  return make_durable(data_dir);
}

// Puts the verified files of a backup's store into the data directory.
using BackupSource = std::function<core::Result<Manifest>()>;

core::Result<Manifest> fill_from(const BackupSource& source, const std::string& data_dir) {
  STARLING_TRY(begin_restore(data_dir));
  auto manifest = STARLING_TRY(source());
  STARLING_TRY(renew_restored_store(data_dir, manifest));
  STARLING_TRY(end_restore(data_dir));
  return manifest;
}

core::Result<Manifest> fill_or_leave_empty(const BackupSource& source,
                                           const std::string& data_dir) {
  const auto lock = STARLING_TRY(lock_for_restore(data_dir));
  STARLING_TRY(clear_for_restore(data_dir));
  restrict_data_dir(data_dir, "");
  // Until now, its group may have been able to add a link.
  STARLING_TRY(clear_for_restore(data_dir));
  auto manifest = fill_from(source, data_dir);
  if (!manifest && clear_for_restore(data_dir)) static_cast<void>(end_restore(data_dir));
  return manifest;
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
    return core::fail(core::Errc::format_unknown, "it has no manifest, so it is not a backup");
  // The store checks its own format, too, but only after restore() has copied it.
  if (words["format"] != format && words["format"] != previous_format) {
    return core::fail(core::Errc::format_unknown,
                      fmt::format("its format is {}, but this version supports format {}. Restore "
                                  "it with starlingd {}, which wrote it, and run `starling export "
                                  "FILE` there; then run `starling kv import FILE` here",
                                  words["format"], format, words["version"]));
  }
  const auto cluster = core::from_hex(words["cluster"]);
  const auto node = core::from_hex(words["node"]);
  if (!cluster || !node || *node == 0) {
    return core::fail(core::Errc::malformed,
                      "its manifest does not identify the cluster and the node");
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
    if (!error) return core::fail(core::Errc::bad_setting, folder + " already exists");
    return file_error(folder, error);
  }
  fs::permissions(path, fs::perms::owner_all, error);
  if (error) return file_error(folder, error);
  STARLING_TRY(store.checkpoint((path / store_name).string()));
  manifest.checksum.clear();
  manifest.checksum = STARLING_TRY(checksum_of(to_text(manifest), path / store_name));
  STARLING_TRY(write_file(path / manifest_name, to_text(manifest)));
  STARLING_TRY(make_durable(path));
  return make_durable(path / "..");  // Holds the entry of the new directory.
}

core::Result<std::string> back_up_for_client(const store::RocksStore& store,
                                             const std::string& data_dir,
                                             const Manifest& manifest) {
  remove_backup_for_client(data_dir);
  const auto parent = fs::absolute(fs::path{data_dir} / for_client_name);
  std::error_code error;
  if (fs::create_directory(parent, error); error) return file_error(parent, error);
  // A name of its own: an earlier client may still copy, and then remove, its backup.
  const auto folder = (parent / std::to_string(manifest.time.ms)).string();
  STARLING_TRY(back_up(store, folder, manifest));
  return folder;
}

void remove_backup(const std::string& folder) {
  std::error_code error;
  // A client copies the manifest last. So it fails if any other file has gone.
  fs::remove(fs::path{folder} / manifest_name, error);
  fs::remove_all(folder, error);
}

void remove_backup_for_client(const std::string& data_dir) {
  std::error_code error;
  const auto parent = fs::path{data_dir} / for_client_name;
  for (const auto& entry : fs::directory_iterator{parent, error}) remove_backup(entry.path());
  fs::remove_all(parent, error);
}

core::Result<Manifest> restore(const std::string& folder, const std::string& data_dir) {
  const fs::path path{folder};
  auto manifest = read_manifest(path);
  if (!manifest) {
    return core::fail(manifest.error().code,
                      folder + " cannot be restored: " + manifest.error().detail);
  }
  // The owner of `data_dir` may have no access to the backup.
  auto files = STARLING_TRY(open_store_files(path / store_name));
  STARLING_TRY(become_owner_of_data(data_dir));
  const bool is_in_place = folder == data_dir && !has_whole_store(data_dir);
  const auto copy = [&]() -> core::Result<Manifest> {
    if (is_in_place) remove_old_logs(data_dir);
    STARLING_TRY(copy_files(std::move(files), data_dir));
    return manifest;
  };
  return is_in_place ? fill_from(copy, data_dir) : fill_or_leave_empty(copy, data_dir);
}

core::Result<Manifest> restore_archive(int descriptor, const std::string& data_dir) {
  STARLING_TRY(become_owner_of_data(data_dir));
  const auto extract = [&] {
    TarReader archive{descriptor};
    auto manifest = extract_backup(archive, data_dir);
    if (!manifest) manifest.error().detail.insert(0, "the archive cannot be restored: ");
    return manifest;
  };
  return fill_or_leave_empty(extract, data_dir);
}

core::Result<void> link_backup(const std::string& folder, const std::string& data_dir) {
  if (::access(folder.c_str(), R_OK | X_OK) != 0) return file_error(folder, last_error());
  STARLING_TRY(read_manifest(folder));
  std::error_code error;
  for (const auto& entry : fs::directory_iterator{fs::absolute(folder) / store_name, error}) {
    const auto& path = entry.path();
    if (!is_checkpoint_file(path)) continue;
    const auto target = data_dir / path.filename();
    if (path.extension() == ".sst" || path.extension() == ".blob") {
      fs::create_symlink(path, target, error);
    } else if (fs::copy_file(path, target, error)) {
      fs::permissions(target, fs::perms::owner_write, fs::perm_options::add, error);
    }
    if (error) return file_error(path, error);
  }
  if (error) return file_error(folder, error);
  return {};
}

core::Result<void> check_whole(const std::string& data_dir) {
  std::error_code error;
  const bool is_half_restored = fs::exists(fs::path{data_dir} / mark_name, error);
  if (is_backup(data_dir) && !has_whole_store(data_dir)) {
    STARLING_TRY(restore(data_dir, data_dir));
    return {};
  }
  if (!is_half_restored) return {};
  return core::fail(core::Errc::bad_setting,
                    data_dir + " is only partly restored; run starling backup restore again");
}

}
