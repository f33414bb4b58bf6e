// backup and restore: copy the store of a running node, and fill a data directory from a copy.

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <functional>

#include "tools/starling/client/daemon.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/copy/backup_archive.h"
#include "tools/starling/format/files.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

struct Restore {
  std::string folder;
  std::string data_dir;
  std::string config;
};

constexpr Milliseconds backup_timeout{10 * 60 * 1000};

// The daemon may write to its own directories only, and may see another /tmp. So it makes the
// backup there, and `take` reads it with the permissions of this program's user. Then it is
// removed.
Outcome<void> take_backup(const std::string& target, const Access& access,
                          const std::function<Outcome<void>(const std::string&)>& take) {
  struct stat daemon{};
  const bool has_socket = lstat(access.address.socket.c_str(), &daemon) == 0;
  if (geteuid() != 0 && has_socket && !S_ISLNK(daemon.st_mode) && daemon.st_uid != geteuid()) {
    return failure("only root and the user that runs starlingd may read its data",
                   "sudo starling backup create " + shell_word(target));
  }
  // The node removes the backup when this connection ends, even if this program is killed.
  auto client = STARLING_TRY(Client::connect(access));
  const auto made = STARLING_TRY(client.ask({"STARLING", "BACKUP"}));
  const auto taken = take(made.text);
  if (std::error_code error; !taken && !std::filesystem::exists(made.text + "/manifest", error)) {
    return failure(
        "the backup was cancelled by another backup or a node restart, or the node's data "
        "directory is not mounted here",
        "the same command again, on the host where starlingd runs");
  }
  return taken;
}

Outcome<Exit> stream_backup(const Access& access, const Output& output) {
  if (isatty(STDOUT_FILENO) != 0) {
    return failure("refusing to write a backup archive to a terminal",
                   "starling backup create - > FILE.tar   (ssh, docker and kubectl: without -t)");
  }
  if (access.address.socket.empty()) {
    return failure("a backup to standard output needs the node's unix socket",
                   "starling --addr SOCKET backup create -   (on the host where starlingd runs)");
  }
  restrict_output_file();
  BackupArchive archive;
  STARLING_TRY(
      take_backup("-", access, [&](const std::string& made) { return archive.open(made); }));
  const auto bytes = STARLING_TRY(archive.write());
  output.note("backed up " + std::to_string(bytes) + " bytes");
  return Exit::yes;
}

Outcome<Exit> create_backup(const std::string& target, Context context) {
  namespace fs = std::filesystem;
  auto access = context.access;
  access.timeout = std::max(access.timeout, backup_timeout);
  if (target == "-") return stream_backup(access, context.output);
  const auto next = "starling backup restore DIR --data-dir D   (on the host that needs the data)";
  std::error_code error;
  const auto folder = fs::absolute(target, error).lexically_normal();
  if (error) return failure(escaped(target) + ": " + error.message());
  if (access.address.socket.empty()) {  // On another host, the daemon writes the directory itself.
    return carry_out({access, context.output}, {"STARLING", "BACKUP", folder.string()}, "backup",
                     next);
  }
  if (fs::exists(folder, error)) return failure(escaped(folder.string()) + " already exists");
  STARLING_TRY(take_backup(target, access, [&](const std::string& made) {
    return copy_directory(made, folder, "manifest");
  }));
  return show_done(context, "backed up into " + folder.string(), "backup", folder.string(), next);
}

// Only `starlingd` can open a store, so it does the work.
Outcome<Exit> run(const Restore& command, Context context) {
  if (command.folder.contains("://")) {
    return failure("a backup is restored from a directory, not from a URL",
                   "starling kv import redis://HOST:PORT");
  }
  const bool is_archive = command.folder == "-";
  if (std::error_code error;
      !is_archive && std::filesystem::is_regular_file(command.folder, error)) {
    return failure("to restore an archive, pass it on standard input",
                   "starling backup restore - --data-dir D < " + shell_word(command.folder));
  }
  std::vector<std::string> words{daemon_program(), "restore", command.folder};
  if (!command.data_dir.empty()) words.insert(words.end(), {"--data-dir", command.data_dir});
  if (!command.config.empty()) words.insert(words.end(), {"--config", command.config});
  context.output.flush();
  if (exit_code_of(words) != 0) {
    return failure("nothing was restored",
                   is_archive ? "starling backup restore - --data-dir D < FILE.tar   "
                                "(docker and kubectl: with -i, without -t)"
                              : "starling backup restore DIR --data-dir D, where DIR is a complete "
                                "backup and D is an empty directory");
  }
  return Exit::yes;
}

Command declare_backup_create() {
  Command command{"create", "Copy the running node's store to a new directory or a tar archive", R"(
  starling backup create /var/backups/starling/monday
  starling backup create - > monday.tar
  kubectl exec POD -- starling backup create - > monday.tar

Writing an archive requires the node's unix socket. If --addr points to another host, the daemon
creates the directory on that host.
)"};
  auto& target = command.runs<std::string>(create_backup);
  command.add("DIR", target, "The directory to create, or - for a tar archive on standard output");
  return command;
}

Command declare_backup_restore() {
  Command command{"restore", "Restore a backup into an empty data directory", R"(
  starling backup restore /var/backups/starling/monday --data-dir /var/lib/starling
  starling backup restore - --data-dir /var/lib/starling < monday.tar

Stop the daemon first. A truncated or damaged backup is rejected. If a restore is interrupted,
run it again. The restored node gets a new id, because the original node may still be running.
)"};
  auto& options = command.runs<Restore>(run);
  command.add("DIR", options.folder,
              "The backup directory, or - for a tar archive on standard input");
  command.add("--data-dir DIR", options.data_dir, "The empty data directory to restore into");
  command.add("--config FILE", options.config,
              "Restore into the data_dir of this configuration file");
  return command;
}

}

Command declare_backup() {
  Command command{"backup", "Create and restore backups", R"(
  starling backup create /var/backups/starling/monday
  starling backup restore /var/backups/starling/monday --data-dir /var/lib/starling

To recover keys that were deleted by mistake, try starling history first.
)"};
  command.subcommands = {declare_backup_create(), declare_backup_restore()};
  return command;
}

}
