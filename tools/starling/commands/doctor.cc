// doctor: checks the configuration, this host and the node, and says what helps. Changes nothing,
// and works while the node does not.

#include <arpa/inet.h>
#include <pwd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <cstring>
#include <filesystem>

#include "api/json.h"
#include "api/monitor.h"
#include "tools/starling/client/daemon.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

namespace fs = std::filesystem;
constexpr Milliseconds doctor_timeout{3'000};

using api::Level;
using Findings = std::vector<api::Finding>;

std::string first_line(const std::string& text) { return text.substr(0, text.find('\n')); }

api::Finding configuration(const std::string& config, Settings& settings) {
  if (access(config.c_str(), F_OK) != 0) {
    return {"config", Level::warning, "cannot find " + config,
            "starling init, or specify the file: starling doctor --config FILE"};
  }
  if (access(config.c_str(), R_OK) != 0) {
    return {"config", Level::warning, config + " cannot be read by this user",
            "sudo starling doctor"};
  }
  const auto checked = run_program({daemon_program(), "--config", config, "check-config"});
  if (checked.exit_code == 127) {
    return {"config", Level::failure, "starlingd is not installed", "apt install ./starling_*.deb"};
  }
  if (checked.exit_code != 0) {
    auto why = first_line(checked.output);
    if (why.starts_with("starlingd: ")) why = why.substr(11);
    return {"config", Level::failure, why, "edit " + config};
  }
  settings = settings_in(config);
  const auto warning = checked.output.find("warning: ");
  if (warning != std::string::npos) {
    return {"config", Level::warning, first_line(checked.output.substr(warning + 9)),
            "edit " + config};
  }
  return {"config", Level::ok, config + " is valid"};
}

// In a container, flags and the environment replace the standard file. But an enabled service needs
// the file for its next start.
bool runs_without(const std::string& config) {
  constexpr const char* service = "/etc/systemd/system/multi-user.target.wants/starlingd.service";
  return config == standard_config && access(standard_config, F_OK) != 0 && errno == ENOENT &&
         access(service, F_OK) != 0;
}

// ---- while no node answers: why it may not run --------------------------------------------------

// Whether another program has this port. Only for IPv4 addresses; others count as free.
bool is_taken(const std::string& address) {
  const auto colon = address.rfind(':');
  sockaddr_in wanted{};
  wanted.sin_family = AF_INET;
  wanted.sin_port = htons(static_cast<std::uint16_t>(std::atoi(address.c_str() + colon + 1)));
  if (inet_pton(AF_INET, address.substr(0, colon).c_str(), &wanted.sin_addr) != 1) return false;
  const int probe = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  const int on = 1;
  setsockopt(probe, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  const bool is_refused =
      bind(probe, reinterpret_cast<const sockaddr*>(&wanted), sizeof wanted) != 0;
  const int why = errno;
  close(probe);
  return is_refused && why == EADDRINUSE;
}

Findings ports(const Settings& settings) {
  Findings taken;
  for (const auto* const name : {"resp.listen", "admin.listen", "peers.listen"}) {
    const auto listen = settings.find(name);
    if (listen == settings.end()) continue;
    for (const auto& address : addresses_in(listen->second)) {
      if (!is_taken(address)) continue;
      const auto port = address.substr(address.rfind(':') + 1);
      taken.push_back({"port", Level::failure, address + " is in use by another program",
                       "ss -ltnp 'sport = :" + port +
                           "' shows which one; or change the address in the configuration"});
    }
  }
  if (taken.empty()) taken.push_back({"port", Level::ok, "the configured ports are free"});
  return taken;
}

// Who owns the data directory, and whether it has free space. `service`: the user of the unit file.
api::Finding data_directory(const std::string& folder) {
  struct stat status{};
  if (stat(folder.c_str(), &status) != 0) {
    return {"data", Level::failure, folder + ": " + std::strerror(errno),
            "install -d -o starling -g starling -m 0700 " + shell_word(folder)};
  }
  const auto* const service = getpwnam("starling");
  const bool is_service_folder = service != nullptr && folder.starts_with("/var/lib/");
  if (is_service_folder && status.st_uid != service->pw_uid) {
    return {"data", Level::failure, folder + " is not owned by the user starling",
            "chown -R starling: " + shell_word(folder)};
  }
  if (access(folder.c_str(), W_OK) != 0) {
    return {"data", Level::failure, folder + " cannot be written by this user",
            "if the node runs as another user: sudo starling doctor"};
  }
  struct statvfs disk{};
  // Only a running node knows what its store needs. No store of a usual disk needs less than this.
  constexpr std::uint64_t free_bytes_least = 16 * 1024 * 1024;
  if (statvfs(folder.c_str(), &disk) == 0 && disk.f_blocks > 0 &&
      disk.f_bavail * disk.f_frsize < free_bytes_least) {
    return {"disk", Level::failure, "the disk that holds " + folder + " has less than 16 MiB free",
            "free up disk space: df -h " + shell_word(folder)};
  }
  constexpr std::uint64_t free_inodes_least = 32;
  if (disk.f_files > 0 && disk.f_favail < free_inodes_least) {
    return {"disk", Level::failure, "the disk that holds " + folder + " has no free inodes",
            "delete other files from it: df -i " + shell_word(folder)};
  }
  return {"data", Level::ok, folder + " is usable"};
}

// A board without a battery for its clock boots in 1970, or when its image was made.
api::Finding host_clock(fs::file_time_type written) {
  if (written > fs::file_time_type::clock::now() + std::chrono::minutes{1}) {
    return {"clock", Level::warning, "the system time is earlier than the node's last write",
            "correct the clock: timedatectl status, chronyc tracking"};
  }
  return {"clock", Level::ok, "the system time is later than the node's last write"};
}

Findings from_node(Outcome<Client> client) {
  if (!client) {
    return {{"node", Level::failure, client.error().what,
             "systemctl status starlingd; journalctl -u starlingd -n 20"}};
  }
  const auto reply = client->ask({"STARLING", "MONITOR"});
  if (!reply) return {{"node", Level::failure, reply.error().what, reply.error().remedy}};
  auto monitor = api::parse<api::Monitor>(reply->text);
  // Every node has something to say about its health.
  if (!monitor || monitor->findings.empty()) {
    return {{"node", Level::failure, "cannot parse the node's reply",
             "starling version; starlingd --version"}};
  }
  return std::move(monitor->findings);
}

std::string shown(const Output& output, const api::Code<Level>& level) {
  if (level == Level::ok) return output.painted(Paint::good, "ok");
  return output.painted(Paint::bad, level == Level::warning ? "warn" : "fail");
}

// Prints all lines and the verdict.
Outcome<Exit> show_findings(const Findings& lines, Output& output) {
  const auto failures = std::ranges::count(lines, api::Code{Level::failure}, &api::Finding::level);
  const auto warnings = std::ranges::count(lines, api::Code{Level::warning}, &api::Finding::level);
  const auto exit = failures > 0 ? Exit::no : Exit::yes;
  if (output.is_json()) {
    output.line(api::dump({{"type", "doctor"},
                           {"failures", failures},
                           {"warnings", warnings},
                           {"findings", api::encode(lines)}}));
    return exit;
  }
  std::vector<std::vector<std::string>> rows;
  for (const auto& [raw_topic, level, text, fix] : lines) {
    const auto topic = escaped(raw_topic);
    if (output.is_plain()) {
      rows.push_back({escaped(level.text), topic, escaped(text), escaped(fix)});
    } else {
      output.line(shown(output, level) + std::string(level == Level::ok ? 4 : 2, ' ') + topic +
                  std::string(13 - std::min<std::size_t>(topic.size(), 12), ' ') + escaped(text));
      if (!fix.empty()) output.line(std::string(19, ' ') + "fix: " + targeted(escaped(fix)));
    }
  }
  if (output.is_plain()) {
    output.table({}, rows);
    return exit;
  }
  output.line(failures + warnings == 0
                  ? "no problems found"
                  : plural(static_cast<std::uint64_t>(failures), "failure", "failures") + ", " +
                        plural(static_cast<std::uint64_t>(warnings), "warning", "warnings"));
  return exit;
}

Outcome<Exit> diagnose(const std::string& config, Context context) {
  Settings settings;
  Findings lines{configuration(config, settings)};
  auto access_to_node = context.access;
  access_to_node.timeout = std::min(access_to_node.timeout, doctor_timeout);
  // Without --addr, the node of this configuration is meant.
  if (access_to_node.address.socket == standard_address && !settings["resp.socket"].empty()) {
    access_to_node.address.socket = settings["resp.socket"];
    set_hint_target(node_options(access_to_node), database_option(access_to_node));
  }
  const auto& socket = access_to_node.address.socket;
  if (!socket.empty() && access(socket.c_str(), W_OK) != 0 && errno == EACCES) {
    lines.push_back({"node", Level::failure, "this user does not have permission to use " + socket,
                     "sudo starling doctor"});
    return show_findings(lines, context.output);
  }
  auto client = Client::connect(access_to_node);
  const bool is_down = !client;
  if (!is_down && runs_without(config)) {
    lines.front() = {"config", Level::ok, "the node is running without " + config};
  }
  std::ranges::move(from_node(std::move(client)), std::back_inserter(lines));
  if (is_down && settings.contains("data_dir")) {
    std::ranges::move(ports(settings), std::back_inserter(lines));
    lines.push_back(data_directory(settings["data_dir"]));
    std::error_code error;
    const auto written = fs::last_write_time(settings["data_dir"], error);
    if (!error) lines.push_back(host_clock(written));
  }
  return show_findings(lines, context.output);
}

}

Command declare_doctor() {
  Command command{"doctor", "Diagnose problems on this host and in the cluster, and suggest fixes",
                  R"(
  starling doctor
  starling doctor --json | jq '.findings[] | select(.level != "ok")'

Start here when something is wrong. The command examines the configuration, ports, clock, disk,
members and replication. It changes nothing, and works even while the node is down. Exits with 1
if it finds a failure; warnings do not affect the exit code. A check is omitted if there is not
enough information for it.

Three other commands each answer one narrower question:
  starling health        Is this node ready for clients?
  starling check         Do the members hold the same data?
  starling node verify   Is the data on this node's disk intact?
)"};
  auto& config = command.runs<std::string>(diagnose);
  config = standard_config;
  command.add("--config FILE", config, "The daemon's configuration file");
  return command;
}

}
