// expose: lets clients on other hosts connect. It makes a password, changes the configuration, and
// restarts the service once. If the node does not start then, the former configuration returns.

#include <arpa/inet.h>
#include <fmt/core.h>
#include <openssl/rand.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <ranges>

#include "text/encoding.h"
#include "tools/starling/client/consent.h"
#include "tools/starling/client/daemon.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/files.h"
#include "tools/starling/format/json.h"

namespace starling::cli {
namespace {

struct Expose {
  std::string address = "0.0.0.0:7379";
  std::string config = standard_config;
  bool has_yes = false;
};

namespace fs = std::filesystem;
constexpr std::size_t config_bytes_max = 1024 * 1024;

std::string expose_hint(const std::string& address, const std::string& config) {
  return "starling node expose " + shell_word(address) +
         (config == standard_config ? "" : " --config " + shell_word(config));
}

// Why other hosts could never connect to this address; empty: they may.
std::string fault_of_address(const std::string& text) {
  const auto address = parse_address(text);
  if (!address || !address->socket.empty()) return "expected an IP address and a port";
  in_addr four{};
  in6_addr six{};
  bool is_loopback = false;
  bool is_of_no_host = false;
  if (!text.starts_with('[') && inet_pton(AF_INET, address->host.c_str(), &four) == 1) {
    const auto first = ntohl(four.s_addr) >> 24;
    is_loopback = first == 127;
    is_of_no_host = first >= 224 || (first == 0 && four.s_addr != INADDR_ANY);
  } else if (inet_pton(AF_INET6, address->host.c_str(), &six) == 1) {
    if (IN6_IS_ADDR_V4MAPPED(&six)) return "write an IPv4 address without brackets";
    is_loopback = IN6_IS_ADDR_LOOPBACK(&six);
    is_of_no_host = IN6_IS_ADDR_MULTICAST(&six);
  } else {
    return "the host must be an IP address";
  }
  if (is_loopback) return "other hosts cannot reach a loopback address";
  if (is_of_no_host) return "this is not a unicast address";
  return address->to_text() == text ? "" : "write it as " + address->to_text();
}

// The text with these settings of [resp]. All other lines stay as they are.
std::string with_settings(const std::string& text, const Json& settings) {
  std::string added;
  for (const auto& [key, value] : settings.items()) added += key + " = " + value.dump() + "\n";
  std::string changed;
  bool is_in_section = false;
  bool is_in_replaced_list = false;
  for (const auto piece : std::views::split(text, '\n')) {
    const std::string line{std::string_view{piece}};
    auto bare = line.substr(0, line.find('#'));
    std::erase_if(bare, [](char byte) { return byte == ' ' || byte == '\t' || byte == '\r'; });
    if (bare.starts_with('[')) is_in_section = bare == "[resp]";
    if (is_in_replaced_list ||
        (is_in_section && settings.contains(bare.substr(0, bare.find('='))))) {
      is_in_replaced_list = (is_in_replaced_list || bare.contains("=[")) && !bare.ends_with(']');
      continue;
    }
    changed += line + "\n" + (is_in_section ? std::exchange(added, {}) : "");
  }
  if (text.ends_with('\n')) changed.pop_back();
  return added.empty() ? changed : changed + "\n[resp]\n" + added;
}

// Adds `address` to the list. A wildcard address cannot share its port with another address, so the
// new address replaces those that it conflicts with.
std::vector<std::string> with_address(std::vector<std::string> listened,
                                      const std::string& address) {
  const auto is_any = [](const std::string& one) {
    return one.starts_with("0.0.0.0:") || one.starts_with("[::]:");
  };
  if (std::ranges::contains(listened, address)) return listened;
  const auto port = address.substr(std::min(address.rfind(':'), address.size()));
  const auto replaced = std::erase_if(listened, [&](const auto& one) {
    return one.ends_with(port) && (is_any(one) || is_any(address));
  });
  // Programs of this host keep their address.
  if (const auto own = "127.0.0.1" + port; replaced > 0 && !is_any(address) && address != own)
    listened.push_back(own);
  listened.push_back(address);
  return listened;
}

// Only the owner of the data directory, who runs the daemon, can read it.
Outcome<void> make_password(const fs::path& path, const std::string& data_dir) {
  std::string secret(24, '\0');
  if (RAND_bytes(reinterpret_cast<unsigned char*>(secret.data()),
                 static_cast<int>(secret.size())) != 1) {
    return failure("could not generate a random password");
  }
  auto password = text::to_base64(secret);
  std::erase_if(password, [](char byte) { return byte == '+' || byte == '/'; });  // For URLs.
  struct stat data{};
  const bool is_for_other = stat(data_dir.c_str(), &data) == 0 && data.st_uid != geteuid();
  if (!is_for_other) return write_new(path, password + "\n", 0600);
  return write_new(path, password + "\n", 0600, FileOwner{data.st_uid, data.st_gid});
}

// Changes nothing unless the daemon accepts the text.
Outcome<void> replace_config(const Expose& command, const std::string& text) {
  const auto& config = command.config;
  std::error_code error;
  const auto path = fs::weakly_canonical(config, error);
  const auto draft = path.string() + "." + std::to_string(getpid());
  struct stat former{};
  if (stat(path.c_str(), &former) != 0) return failure("cannot find " + config);
  STARLING_TRY(write_new(draft, text, former.st_mode & ACCESSPERMS,
                         FileOwner{former.st_uid, former.st_gid}));
  const auto checked = run_program({daemon_program(), "--config", draft, "check-config"});
  if (checked.exit_code == 0 && std::rename(draft.c_str(), path.c_str()) == 0) return {};
  fs::remove(draft, error);
  if (checked.exit_code == 0)
    return failure("cannot replace " + config,
                   "sudo " + expose_hint(command.address, command.config));
  return failure(
      config + " was not changed: " + checked.output.substr(0, checked.output.find('\n')),
      "starling node expose --help");
}

// Returns whether the node runs with the new settings.
Outcome<bool> put_in_force(const Expose& command, const Json& settings) {
  const auto before = STARLING_TRY(read_whole(command.config, config_bytes_max));
  STARLING_TRY(replace_config(command, with_settings(before, settings)));
  const auto service = [](const char* verb) {
    return run_program({"systemctl", verb, "starlingd"}).exit_code == 0;
  };
  if (command.config != standard_config || !service("is-active")) return false;
  if (service("restart")) return true;
  const bool is_back = replace_config(command, before) && service("restart");
  return failure("the node failed to start with " + command.address +
                     (is_back ? ", so it was restarted with its previous configuration"
                              : ", and could not be restarted with its previous configuration"),
                 "journalctl -u starlingd -n 20");
}

Outcome<Exit> run(const Expose& command, Context context) {
  if (const auto fault = fault_of_address(command.address); !fault.empty()) {
    return failure("cannot expose " + escaped(command.address) + ": " + fault,
                   expose_hint(Expose{}.address, command.config) +
                       "   # or specify one of this host's addresses and a port");
  }
  auto present = settings_in(command.config);
  if (!present.contains("name")) {
    return failure(escaped(command.config) +
                       " is missing or invalid, or refers to files that this user cannot read",
                   "sudo starling doctor --config " + shell_word(command.config));
  }
  if (!text::is_utf8(command.config)) return failure("the path must be UTF-8");
  const bool had_password = !present["resp.password_file"].empty();
  const auto password = had_password
                            ? fs::path{present["resp.password_file"]}
                            : fs::absolute(command.config).replace_filename("resp.password");
  const auto listened = addresses_in(present["resp.listen"]);
  const auto listen = with_address(listened, command.address);
  const bool changes = listen != listened || !had_password || present["resp.tls"] != "true";
  bool needs_restart = false;
  if (changes) {
    const auto is_agreed =
        STARLING_TRY(agreed(command.has_yes,
                            "The node will restart. All TCP clients, including those on this "
                            "host, will then need its password.",
                            expose_hint(command.address, command.config)));
    if (!is_agreed) return Exit::no;
    if (access(password.c_str(), F_OK) != 0) {
      STARLING_TRY(make_password(password, present["data_dir"]));
    }
    const auto runs = STARLING_TRY(put_in_force(
        command, {{"listen", listen}, {"password_file", password.native()}, {"tls", true}}));
    needs_restart = !runs;
  }
  const auto own = present["resp.tls_certificate"];
  const auto certificate = own.empty() ? present["data_dir"] + "/clients.crt" : own;
  auto& output = context.output;
  if (output.is_json()) {
    output.line(api::dump({{"type", "expose"},
                           {"changed", changes},
                           {"needs_restart", needs_restart},
                           {"password_file", password.native()},
                           {"certificate_file", certificate}}));
    return Exit::yes;
  }
  output.line(std::string{!changes        ? "nothing was changed: "
                          : needs_restart ? "after you restart starlingd, "
                                          : ""} +
              "other hosts can connect to " + command.address +
              " with TLS; local clients do not need TLS");
  output.line(fmt::format("give remote clients the certificate {} and the password in {}",
                          certificate, password.string()));
  output.next("REDISCLI_AUTH=PASSWORD redis-cli --tls --cacert clients.crt -h HOST -p " +
              command.address.substr(command.address.rfind(':') + 1) + " ping");
  return Exit::yes;
}

}

Command declare_expose() {
  Command command{"expose", "Let clients on other hosts connect, with TLS and a password", R"(
  starling node expose  # listen on all addresses, port 7379
  starling node expose 10.0.0.1:7400 --yes

Generates a password, updates the configuration and restarts the service. Programs on this host
do not need TLS, and on the unix socket they do not need the password either.
)"};
  auto& options = command.runs<Expose>(run);
  command.add("[ADDRESS]", options.address, "IP address and port to listen on");
  command.add("--config FILE", options.config, "The daemon's configuration file");
  command.add_yes(options.has_yes);
  return command;
}

}
