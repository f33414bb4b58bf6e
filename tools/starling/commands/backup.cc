// backup and restore: copy the store of a running node, and fill a data directory from a copy.

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>

#include "tools/starling/client/daemon.h"
#include "tools/starling/commands/invocation.h"
#include "tools/starling/format/files.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

constexpr Milliseconds backup_timeout{10 * 60 * 1000};

// The daemon names the folder, so root removes it only with the rights of the daemon's user. If
// that fails, the next backup or start of the node removes it.
void remove_as(const struct stat& daemon, const std::string& folder) {
  const auto user = geteuid();
  const auto group = getegid();
  std::error_code ignored;
  if (user != 0 || (setegid(daemon.st_gid) == 0 && seteuid(daemon.st_uid) == 0))
    std::filesystem::remove_all(folder, ignored);
  if (seteuid(user) != 0 || setegid(group) != 0) std::abort();
}

}

// The daemon may write to its own directories only, and may see another /tmp. So it makes the
// backup there, and this program copies it with the rights of its user. On another host, the daemon
// writes to the directory itself.
Outcome<Exit> run(const Backup& command, Context context) {
  namespace fs = std::filesystem;
  const auto next = "starling restore DIR --data-dir D   (on the host that needs the data)";
  std::error_code error;
  const auto folder = fs::absolute(command.folder, error).lexically_normal();
  if (error) return trouble(escaped(command.folder) + ": " + error.message());
  auto access = context.access;
  access.timeout = std::max(access.timeout, backup_timeout);
  const auto& socket = access.address.socket;
  if (socket.empty()) {
    return carry_out({access, context.output}, {"STARLING", "BACKUP", folder.string()}, "backup",
                     next);
  }
  struct stat daemon{};
  const bool has_socket = lstat(socket.c_str(), &daemon) == 0;
  if (geteuid() != 0 && has_socket && !S_ISLNK(daemon.st_mode) && daemon.st_uid != geteuid()) {
    return trouble("only root and the user that runs starlingd may read its data",
                   "sudo starling backup " + shell_word(command.folder));
  }
  if (fs::exists(folder, error)) return trouble(escaped(folder.string()) + " exists already");
  const auto made = ask(access, {"STARLING", "BACKUP"});
  if (!made) return std::unexpected(made.error());
  const auto copied = copy_directory(made->text, folder, "manifest");
  if (!copied && !fs::exists(fs::path{made->text} / "manifest", error)) {
    return trouble("another backup or a restart of the node has ended this one",
                   "the same command again");
  }
  if (has_socket) remove_as(daemon, made->text);
  if (!copied) return std::unexpected(copied.error());
  return show_done(context, "backed up into " + folder.string(), "backup", folder.string(), next);
}

// Only `starlingd` can open a store, so it does the work.
Outcome<Exit> run(const Restore& command, Context context) {
  if (command.folder.contains("://")) {
    return trouble("restore takes a directory, no URL", "starling import redis://HOST:PORT");
  }
  std::vector<std::string> words{daemon_program(), "restore", command.folder};
  if (!command.data_dir.empty()) words.insert(words.end(), {"--data-dir", command.data_dir});
  if (!command.config.empty()) words.insert(words.end(), {"--config", command.config});
  context.output.flush();
  if (exit_code_of(words) != 0) {
    return trouble(
        "nothing was restored",
        "starling restore DIR --data-dir D, with a whole backup DIR and an empty directory D");
  }
  return Exit::yes;
}

}
