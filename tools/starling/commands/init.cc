// init: creates a configuration and a data directory for a node. It checks everything before it
// writes, and never touches existing files. The daemon makes the node's key at its first start.

#include <fmt/core.h>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <filesystem>

#include "text/encoding.h"
#include "tools/starling/client/daemon.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/files.h"
#include "tools/starling/format/json.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

namespace fs = std::filesystem;
constexpr std::size_t name_bytes_max = 64;

struct InitPaths {
  fs::path folder;
  fs::path config = folder / "starling.toml";
  fs::path data = folder / "data";
  fs::path socket = folder / "resp.sock";
  bool is_service = false;  // The service creates its directories itself.
};

// Where the service of the Debian package expects everything.
Outcome<InitPaths> paths_of_service() {
  if (getpwnam("starling") == nullptr) {
    return failure("the Starling package is not installed on this host (there is no user starling)",
                   "starling init DIR --name NAME, to run a node without installing the package");
  }
  return InitPaths{.folder = "/etc/starling",
                   .data = "/var/lib/starling",
                   .socket = "/run/starling/resp.sock",
                   .is_service = true};
}

bool is_name(const std::string& name) {
  return !name.empty() && name.size() <= name_bytes_max && text::is_utf8(name) &&
         escaped(name) == name && !name.contains('"') && !name.contains(' ');
}

// A TOML string. JSON quoting is valid TOML here: names and paths contain no control characters.
std::string quoted(const std::string& text) { return Json(text).dump(); }

std::string configuration(const Init& command, const InitPaths& paths) {
  auto text =
      fmt::format(R"(# {}, a Starling node. All settings: starlingd --help
name = {}
data_dir = {}

[resp]                                # for applications
socket = {}
listen = ["127.0.0.1:7379"]

[admin]
listen = "127.0.0.1:7380"             # HTTP, read-only

[peers]                               # encrypted; only members are accepted
# listen = "10.0.0.1:7381"           # UDP and TCP; default: port 7381 of all IPv4 addresses
# advertise = "edge-a.example:7381"  # address for peers, if they cannot detect it
)",
                  command.name, quoted(command.name), quoted(paths.data), quoted(paths.socket));
  if (command.awaits_join)
    text += "await_join = true                     # never serve an empty data directory\n";
  return text;
}

Outcome<void> write_all(const Init& command, const InitPaths& paths) {
  // The service must reach its configuration, and applications the socket. Nobody else may write.
  const auto inherited = umask(S_IWGRP | S_IWOTH);
  std::error_code error;
  fs::create_directories(paths.folder, error);
  umask(inherited);
  if (error) return failure("cannot create " + paths.folder.string() + ": " + error.message());
  if (!paths.is_service && mkdir(paths.data.c_str(), 0700) != 0) {
    return failure("cannot create " + paths.data.string() + ": " + std::strerror(errno));
  }
  return write_new(paths.config, configuration(command, paths), 0644);
}

Outcome<InitPaths> paths_of(const Init& command) {
  if (!is_name(command.name)) {
    return failure("--name " + escaped(command.name) +
                       ": a name must be 1 to 64 bytes long, with no spaces or quotes",
                   "starling init " + escaped(command.folder) + " --name edge-a");
  }
  std::error_code error;
  if (command.folder.empty()) return paths_of_service();
  auto folder = fs::absolute(command.folder, error).lexically_normal();
  if (!folder.has_filename()) folder = folder.parent_path();
  if (error || !text::is_utf8(folder.native()) || escaped(folder.native()) != folder.native()) {
    return failure("the path is not printable UTF-8: " + escaped(command.folder));
  }
  const InitPaths paths{.folder = folder};
  if (const auto address = parse_address(paths.socket.native()); !address) {
    return failure(folder.string() + " is too long: the socket path would exceed 107 bytes",
                   "a shorter path");
  }
  return paths;
}

// False: this node was created before, so a configuration tool may repeat the command.
Outcome<bool> create(const Init& command, const InitPaths& paths) {
  std::error_code error;
  const bool has_config = fs::exists(fs::symlink_status(paths.config, error));
  if (has_config && settings_in(paths.config)["name"] == command.name) return false;
  if (has_config || (!paths.is_service && fs::exists(fs::symlink_status(paths.data, error)))) {
    return failure((has_config ? paths.config : paths.data).string() +
                       " already exists, and init never overwrites files",
                   "starling init ANOTHER_DIR --name " + command.name);
  }
  // That user could replace a data directory of root, so the daemon would refuse to start.
  if (struct stat folder{}; geteuid() == 0 && !paths.is_service &&
                            stat(paths.folder.c_str(), &folder) == 0 && folder.st_uid != 0) {
    return failure(paths.folder.string() + " belongs to another user, so root does not write there",
                   "the same command as that user");
  }
  STARLING_TRY(write_all(command, paths));
  return true;
}

}

Outcome<Exit> initialise(const Init& command, Context context) {
  const auto paths = STARLING_TRY(paths_of(command));
  const auto is_new = STARLING_TRY(create(command, paths));

  if (context.output.is_json()) {
    context.output.line(api::dump({{"type", "init"},
                                   {"name", command.name},
                                   {"config", paths.config.native()},
                                   {"data_dir", paths.data.native()},
                                   {"socket", paths.socket.native()},
                                   {"changed", is_new}}));
    return Exit::yes;
  }
  if (!is_new) {
    context.output.line(fmt::format("{} already configures {}; nothing was changed",
                                    paths.config.string(), command.name));
    return Exit::yes;
  }
  if (context.output.is_quiet()) return Exit::yes;
  context.output.line(
      fmt::format("created {}; data directory: {}", paths.config.string(), paths.data.string()));
  if (paths.is_service) {
    context.output.next("systemctl enable --now starlingd");
    context.output.next("starling status");
    return Exit::yes;
  }
  context.output.next("starlingd --config " + paths.config.string());
  context.output.next("starling --addr " + paths.socket.string() + " status");
  return Exit::yes;
}

Command declare_init() {
  Command command{"init", "Create a configuration file and a data directory for a new node", R"(
  starling init                   # for the installed service
  starling init n1 --name edge-a  # in the directory n1

Existing files are never overwritten.
)"};
  auto& options = command.runs<Init>(initialise);
  command.add("[DIR]", options.folder,
              "Where to create the node (default: the paths of the installed service)");
  command.add("--name NAME", options.name, "Name of the node (default: the host name)");
  std::array<char, 65> host{};
  if (gethostname(host.data(), host.size() - 1) == 0) options.name = host.data();
  return command;
}

}
