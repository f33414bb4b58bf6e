#include "app/data_dir/permissions.h"

#include <fcntl.h>
#include <fmt/core.h>
#include <grp.h>
#include <pwd.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <climits>
#include <csignal>
#include <cstring>
#include <deque>
#include <filesystem>
#include <set>
#include <system_error>
#include <utility>

#include "store/durable_files.h"

namespace starling::app {
namespace {

namespace fs = std::filesystem;

constexpr mode_t group_and_others = S_IRWXG | S_IRWXO;

// The last directory on a path that exists.
struct PathEnd {
  net::Descriptor directory;
  struct stat status{};
  int error = 0;  // Why the rest of the path could not be followed.
};

std::string user_name(uid_t user) {
  const auto* const account = ::getpwuid(user);
  return account != nullptr ? account->pw_name : std::to_string(user);
}

fs::path target_of_link(const net::Descriptor& link) {
  std::string target(PATH_MAX, '\0');
  const auto size = ::readlinkat(link.number(), "", target.data(), target.size());
  return target.substr(0, size < 0 ? 0 : static_cast<std::size_t>(size));
}

// Opens one name at a time, so that no link can appear between the check and the use.
core::Result<PathEnd> follow_path(const std::string& path) {
  constexpr int links_max = 40;  // As in Linux.
  std::error_code ignored;
  const auto whole = fs::absolute(path, ignored);
  std::deque<fs::path> names{whole.begin(), whole.end()};
  std::set<uid_t> link_owners;
  PathEnd end;
  for (int links = 0; !names.empty() && end.error == 0;) {
    const auto name = names.front().empty() ? fs::path{"."} : names.front();
    names.pop_front();
    net::Descriptor next{
        ::openat(end.directory.number(), name.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC)};
    struct stat status{};
    if (!next || ::fstat(next.number(), &status) != 0) {
      end.error = errno;
    } else if (S_ISDIR(status.st_mode)) {
      end = {.directory = std::move(next), .status = status};
    } else if (!S_ISLNK(status.st_mode)) {
      end.error = ENOTDIR;
    } else if (++links > links_max) {
      end.error = ELOOP;
    } else {
      link_owners.insert(status.st_uid);
      const auto target = target_of_link(next);
      names.insert(names.begin(), target.begin(), target.end());
    }
  }
  link_owners.erase(0);
  link_owners.erase(end.status.st_uid);
  if (link_owners.empty() || !is_root()) return end;
  return core::fail(core::Errc::bad_setting,
                    fmt::format("root does not follow {}, because a symbolic link of user {} leads "
                                "to another account's directory",
                                path, user_name(*link_owners.begin())));
}

core::Result<void> switch_to_owner(const struct stat& directory, const std::string& path) {
  const uid_t user = directory.st_uid;
  if (user == 0) return {};
  // The user of a container may have no account on the host. It never gets root's group.
  constexpr gid_t no_group = 65534;
  const auto* const account = ::getpwuid(user);
  gid_t group = directory.st_gid != 0 ? directory.st_gid : no_group;
  if (account != nullptr) group = account->pw_gid;

  const auto parent = ::getppid();
  int parent_death_signal = 0;
  ::prctl(PR_GET_PDEATHSIG, &parent_death_signal);
  const int grouped =
      account != nullptr ? ::initgroups(account->pw_name, group) : ::setgroups(0, nullptr);
  if (grouped != 0 || ::setresgid(group, group, group) != 0 || ::setresuid(user, user, user) != 0) {
    const std::string why = std::strerror(errno);
    return core::fail(
        core::Errc::bad_setting,
        fmt::format("cannot switch to user {}, who owns {}: {}; run the command as that user",
                    user_name(user), path, why));
  }
  // The switch has cleared this signal.
  ::prctl(PR_SET_PDEATHSIG, parent_death_signal);
  if (parent_death_signal != 0 && ::getppid() != parent) std::raise(parent_death_signal);
  return {};
}

// In a sticky directory, such as /tmp, other accounts cannot replace root's entries.
core::Result<void> check_closed_to_writers(const struct stat& directory, const fs::path& path) {
  if ((directory.st_mode & S_ISVTX) != 0) return {};
  const bool is_open_to_group = (directory.st_mode & S_IWGRP) != 0 && directory.st_gid != 0;
  if (!is_open_to_group && (directory.st_mode & S_IWOTH) == 0) return {};
  return core::fail(core::Errc::bad_setting,
                    fmt::format("root keeps no data under {}, because other accounts can write to "
                                "that directory; run: chmod go-w {}",
                                path.string(), path.string()));
}

// The name of what follow_path() finds. It may be outdated, so use it only in messages.
fs::path nearest_existing(const std::string& path) {
  std::error_code ignored;
  auto nearest = fs::weakly_canonical(fs::absolute(path, ignored), ignored);
  while (nearest.has_relative_path() && !fs::exists(nearest, ignored))
    nearest = nearest.parent_path();
  return nearest;
}

// A data directory may be a mount point, and Starling creates no hidden files.
bool is_unrelated_file(const fs::path& path) {
  return path.filename() == "lost+found" || path.filename().native().starts_with('.');
}

// Returns whether the file is now closed to all users. Follows no link.
bool restrict_file(const fs::path& path) {
  struct stat status{};
  if (::lstat(path.c_str(), &status) != 0) return true;
  if (!S_ISREG(status.st_mode) && !S_ISDIR(status.st_mode)) return true;
  const net::Descriptor file{::open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)};
  if (file && ::fchmod(file.number(), status.st_mode & S_IRWXU) == 0) return true;
  return (status.st_mode & S_IRWXO) == 0;
}

// The entry of `data_dir` that is the socket or contains it. Empty if the socket is elsewhere.
fs::path entry_with_socket(const std::string& data_dir, const std::string& socket) {
  if (socket.empty()) return {};
  std::error_code ignored;
  const auto inside = fs::relative(fs::absolute(socket, ignored), data_dir, ignored);
  return inside.empty() || *inside.begin() == ".." ? fs::path{} : *inside.begin();
}

}

bool is_root() {
  return ::geteuid() == 0 && store::first_line_of("/proc/self/setgroups") != "deny";
}

core::Result<net::Descriptor> open_directory(const std::string& path) {
  auto end = STARLING_TRY(follow_path(path));
  if (end.error != 0) return core::fail(core::Errc::io, path + ": " + std::strerror(end.error));
  return std::move(end.directory);
}

core::Result<void> become_owner_of(const std::string& path) {
  if (!is_root()) return {};
  const auto end = STARLING_TRY(follow_path(path));
  return switch_to_owner(end.status, path);
}

core::Result<void> become_owner_of_data(const std::string& data_dir) {
  if (!is_root()) return {};
  const auto end = STARLING_TRY(follow_path(data_dir));
  if (end.status.st_uid != 0) return switch_to_owner(end.status, data_dir);

  // The process stays root, so nobody else may change the directory or replace it.
  const auto nearest = nearest_existing(data_dir);
  STARLING_TRY(check_closed_to_writers(end.status, nearest));
  struct stat parent{};
  if (end.error != 0 || ::fstatat(end.directory.number(), "..", &parent, 0) != 0) return {};
  if (parent.st_uid != 0) {
    const auto user = user_name(parent.st_uid);
    return core::fail(core::Errc::bad_setting,
                      fmt::format("{} belongs to root, but user {} can replace it. Move it, or "
                                  "give it to that user: chown -R {} {}",
                                  data_dir, user, user, data_dir));
  }
  return check_closed_to_writers(parent, nearest.parent_path());
}

core::Result<void> check_owner_of_files(const std::string& data_dir) {
  const auto user = ::geteuid();
  std::error_code ignored;
  for (const auto& entry : fs::directory_iterator{data_dir, ignored}) {
    struct stat status{};
    if (is_unrelated_file(entry.path()) || ::lstat(entry.path().c_str(), &status) != 0) continue;
    if (status.st_uid == user) continue;
    const auto found = fmt::format("{} belongs to user {}, but contains files of user {}", data_dir,
                                   user_name(user), user_name(status.st_uid));
    // Root must not adopt a link that has been planted.
    if (user == 0) return core::fail(core::Errc::bad_setting, found + "; start as that user");
    return core::fail(core::Errc::bad_setting,
                      found + "; run: chown -R " + user_name(user) + " " + data_dir);
  }
  return {};
}

bool restrict_data_dir(const std::string& data_dir, const std::string& socket) {
  const bool is_new = ::mkdir(data_dir.c_str(), S_IRWXU) == 0;
  struct stat status{};
  // The store reports a directory that cannot be used.
  if (::stat(data_dir.c_str(), &status) != 0 || !S_ISDIR(status.st_mode)) return true;

  // The mode of the socket decides who may connect.
  const auto socket_entry = entry_with_socket(data_dir, socket);
  const mode_t passage = socket_entry.empty() ? 0 : S_IXGRP | S_IXOTH;
  mode_t mode = status.st_mode & ALLPERMS;
  const mode_t wanted = (mode & ~group_and_others) | (is_new ? passage : mode & passage);
  const bool is_shared = (mode & S_ISVTX) != 0;  // Such as /tmp.
  if (!is_shared && ::chmod(data_dir.c_str(), wanted) == 0) mode = wanted;
  if ((mode & group_and_others) == 0) return true;

  bool is_private = (mode & S_IWOTH) == 0;
  std::error_code ignored;
  for (const auto& entry : fs::directory_iterator{data_dir, ignored}) {
    if (is_unrelated_file(entry.path()) || entry.path().filename() == socket_entry) continue;
    if (!restrict_file(entry.path())) is_private = false;
  }
  return is_private || (mode & S_IXOTH) == 0;
}

}
