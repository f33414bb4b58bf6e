#include "config/load.h"

#include <doctest/doctest.h>

#include "identity/invitation.h"
#include "net/host_addresses.h"
#include "unit/config/temporary_file.h"

namespace starling::config::load_test {
namespace {

using testing::TemporaryFile;
using Environment = std::map<std::string, std::string>;

const std::string named = "name = \"edge-a\"\n";

core::Result<StartOptions> load_with(const std::string& text,
                                     std::vector<std::string> arguments = {},
                                     Environment environment = {}) {
  const TemporaryFile file{text};
  arguments.insert(arguments.end(), {"--config", file.path()});
  auto start_options = load({std::move(arguments), std::move(environment), "1.2.3"});
  if (start_options) return start_options;
  auto error = start_options.error();
  // Replace the random name of the file by a fixed one.
  for (auto at = error.detail.find(file.path()); at != std::string::npos;
       at = error.detail.find(file.path())) {
    error.detail.replace(at, file.path().size(), "starling.toml");
  }
  return std::unexpected(error);
}

std::string error_of(const std::string& text, std::vector<std::string> arguments = {},
                     Environment environment = {}) {
  const auto start_options = load_with(text, std::move(arguments), std::move(environment));
  if (start_options) return "";
  CHECK(start_options.error().code == core::Errc::bad_setting);
  CHECK(start_options.error().detail.find('\n') == std::string::npos);
  return start_options.error().detail;
}

bool warns_of(const core::Result<StartOptions>& start_options, std::string_view words) {
  REQUIRE(start_options);
  for (const auto& warning : start_options->warnings) {
    if (warning.contains(words)) return true;
  }
  return false;
}

}

TEST_CASE("the proxy comes from the setting, or else from https_proxy") {
  const Environment variables{{"https_proxy", "a:1"}, {"HTTPS_PROXY", "b:1"}, {"NO_PROXY", "x, y"}};
  const auto proxy_with = [&](std::vector<std::string> arguments) {
    return load_with(named, std::move(arguments), variables).value().settings.peers.proxy;
  };
  CHECK(proxy_with({}).value().address == "a:1");
  CHECK_FALSE(proxy_with({}).value().applies_to("y:1"));
  CHECK(proxy_with({"--peers-proxy", "c:1"}).value().address == "c:1");
  CHECK_FALSE(proxy_with({"--peers-use-proxy", "never"}));
  CHECK(error_of(named, {"--peers-use-proxy", "always"}).contains("needs a proxy"));
}

TEST_CASE("--print-config hides what is evidently a secret, whichever setting holds it") {
  const auto printed_with = [](const std::string& host_id) {
    return load_with(named, {"--print-config", "--host-id", host_id}).value().to_print.value();
  };
  const auto invitation = identity::to_line(identity::Invitation{.cluster = {1},
                                                                 .key = std::string(32, 'k'),
                                                                 .pass = std::string(32, 'p'),
                                                                 .addresses = {"office:7381"}});
  const std::string half = "0123456789abcdef0123456789abcdef";
  const std::vector<std::string> secrets{half + half, half + half + "\n", invitation,
                                         "sat1" + half + "@office:7381", "http://a:sesame@b:1"};
  for (const auto& secret : secrets) CHECK(printed_with(secret).contains("host_id = \"***\""));
  const std::string uuid = "4c4c4544-0042-3510-8052-b4c04f564433";
  CHECK(printed_with(uuid).contains(uuid));
}

TEST_CASE("the password of a proxy is in no error, warning or printed configuration") {
  const auto printed = load_with(named, {"--print-config", "--peers-proxy", "a:sesame@b:1"});
  CHECK(printed.value().to_print.value().contains("proxy = \"***\""));
  for (const std::string value : {"'socks5://a:sesame@b:1'", "'a:sesame'", "['a:sesame@b:1']"}) {
    CHECK(
        error_of(named + "[peers]\nproxy = " + value + "\n")
            .contains("proxy: \"***\" is not a URL of the form http://[USER:PASSWORD@]HOST:PORT"));
  }
  const auto foreign = load_with(named, {}, {{"https_proxy", "socks5://a:sesame@b:1"}});
  CHECK(warns_of(foreign, "https_proxy is ignored"));
  CHECK_FALSE(warns_of(foreign, "sesame"));
}

TEST_CASE("the defaults are the documented ones") {
  const auto start_options = load_with(named);
  REQUIRE(start_options);
  const auto& settings = start_options->settings;
  CHECK(settings.name == "edge-a");
  CHECK(settings.data_dir == "/var/lib/starling");
  CHECK(settings.memory_bytes == 96 * 1024 * 1024);
  CHECK(settings.resp.socket == "/run/starling/resp.sock");
  CHECK(settings.resp.socket_mode == 0660);
  REQUIRE(settings.resp.listen.size() == 1);
  CHECK(settings.resp.listen.at(0).to_text() == "127.0.0.1:7379");
  CHECK(settings.resp.ack == node::Ack::fast);
  CHECK(settings.resp.value_bytes_max == 1024 * 1024);
  CHECK(settings.resp.clients_max == 1000);
  CHECK_FALSE(settings.resp.password);
  CHECK_FALSE(settings.resp.allow_flush);
  CHECK(settings.admin.listen.to_text() == "127.0.0.1:7380");
  CHECK(settings.peers.listen == net::any_address(7381));
  CHECK(settings.peers.repair_bytes_per_second == 0);
  CHECK(settings.log.level == core::Severity::info);
  CHECK(settings.log.format == LogFormat::logfmt);
  CHECK_FALSE(start_options->to_print);
}

TEST_CASE("flags take precedence over the environment, then the file, then defaults") {
  const auto text = named + "[resp]\nack = \"durable\"\nmax_clients = 1\nvalue_max = \"2MiB\"\n";
  const auto start_options =
      load_with(text, {"--resp-max-clients", "3"},
                {{"STARLING_RESP_MAX_CLIENTS", "2"}, {"STARLING_RESP_ACK", "fast"}});
  REQUIRE(start_options);
  CHECK(start_options->settings.resp.clients_max == 3);
  CHECK(start_options->settings.resp.ack == node::Ack::fast);
  CHECK(start_options->settings.resp.value_bytes_max == 2 * 1024 * 1024);
}

TEST_CASE("the largest value must fit into the memory several times") {
  const auto value = named + "[resp]\nvalue_max = \"16MiB\"\n";
  CHECK(load_with("memory = \"96MiB\"\n" + value));
  CHECK(error_of("memory = \"48MiB\"\n" + value) ==
        "starling.toml:4: [resp] value_max: must be at most a sixth of the memory setting, which "
        "allows "
        "8192 KiB, because reading or writing a value keeps several copies of it in memory");
}

TEST_CASE("a configuration file is not required") {
  const auto start_options =
      load({{},
            {{"STARLING_NAME", "edge-a"}, {"STARLING_RESP_LISTEN", "127.0.0.1:1,127.0.0.1:2"}},
            "1"});
  REQUIRE(start_options);
  CHECK(start_options->settings.resp.listen.size() == 2);
}

TEST_CASE("an invalid value is reported with its location, its setting and what is allowed") {
  CHECK(error_of(named + "[resp]\nmax_clients = \"many\"\n") ==
        "starling.toml:3: [resp] max_clients: \"many\" is not a whole number (1 to 100000)");
  CHECK(error_of("name = 7") == "starling.toml:1: name: 7 is not a name of 1 to 64 bytes");
  CHECK(error_of("memory = 1.5\n" + named) ==
        "starling.toml:1: memory: 1.5 is not a size from 32MiB to 1TiB, such as \"96MiB\"");
  CHECK(error_of(named, {"--resp-ack", "slow"}) ==
        "--resp-ack: [resp] ack: \"slow\" is not \"fast\", \"durable\", \"2\" or \"2 sites\"");
  CHECK(error_of(named, {}, {{"STARLING_RESP_TLS", "yes"}}) ==
        "STARLING_RESP_TLS: [resp] tls: \"yes\" is not true or false");
  CHECK(error_of("") == "name: missing; specify a name of 1 to 64 bytes");
}

TEST_CASE("an unknown key is reported with a suggestion, an unknown section with all names") {
  CHECK(error_of("nane = \"x\"") == "starling.toml:1: nane: no such setting; did you mean name?");
  CHECK(error_of("[resp]\nacks = \"fast\"") ==
        "starling.toml:2: [resp] acks: no such setting; did you mean [resp] ack?");
  CHECK(error_of("ack = \"fast\"") ==
        "starling.toml:1: ack: no such setting; did you mean [resp] ack?");
  CHECK(error_of("[rsp]\n") ==
        "starling.toml:1: [rsp]: no such section; valid sections are [admin] [log] [peers] "
        "[queues] [resp]");
  CHECK(error_of("[resp.cipher]\nx = 1") ==
        "starling.toml:2: [resp.cipher]: no such section; valid sections are [admin] [log] [peers] "
        "[queues] [resp]");
  CHECK(error_of(named, {}, {{"STARLING_RESP_ACKS", "x"}}) ==
        "STARLING_RESP_ACKS: no such setting; did you mean STARLING_RESP_ACK?");
}

TEST_CASE("empty sections and variables of other programs are accepted") {
  CHECK(load_with(named + "[resp]\n[log]\n", {}, {{"STARLING_IMAGE", "x"}, {"HOME", "/"}}));
}

TEST_CASE("an error names the file that cannot be read") {
  const auto start_options = load({{"--config", "/nonexistent.toml"}, {}, "1"});
  REQUIRE_FALSE(start_options);
  CHECK(start_options.error().detail ==
        "cannot read /nonexistent.toml: No such file or directory; run starling init to create a "
        "configuration");
}

TEST_CASE("serving clients beyond loopback needs password and TLS, or insecure_clients") {
  const auto exposed = named + "[resp]\nlisten = [\"127.0.0.1:1\", \"10.0.0.1:7379\"]\n";
  CHECK(error_of(exposed) ==
        "starling.toml:3: [resp] listen: 10.0.0.1:7379 is not loopback: set password_file "
        "and tls = true, or insecure_clients = true; starling node expose sets up a password and "
        "TLS for you");
  CHECK(warns_of(load_with(exposed + "insecure_clients = true\n"), "10.0.0.1:7379"));

  const TemporaryFile password{"open sesame\n"};
  const auto half_guarded = exposed + "password_file = \"" + password.path() + "\"\n";
  CHECK_FALSE(load_with(half_guarded));
  CHECK(warns_of(load_with(half_guarded + "insecure_clients = true\n"), "are not encrypted"));
  const auto guarded = load_with(half_guarded + "tls = true\n");
  REQUIRE(guarded);
  CHECK(guarded->settings.resp.password == "open sesame");
  CHECK_FALSE(warns_of(guarded, "10.0.0.1:7379"));
}

TEST_CASE("a certificate for clients is read, checked, and taken over by a reload") {
  const auto certificate = identity::make_certificate("a", {"a.example"}).value();
  const auto other = identity::make_certificate("b", {"10.0.0.2"}).value();
  const TemporaryFile chain{certificate.chain};
  const TemporaryFile key{certificate.key};
  const auto with = [&](const std::string& chain_path, const std::string& key_path) {
    return load_with(named, {"--resp-tls-certificate", chain_path, "--resp-tls-key", key_path});
  };
  auto running = with(chain.path(), key.path());
  REQUIRE(running);
  CHECK(running->settings.resp.certificate == certificate);

  CHECK(with(chain.path(), "").error().detail ==
        "--resp-tls-certificate: [resp] tls_certificate: also set tls_key");
  const TemporaryFile other_key{other.key};
  CHECK(with(chain.path(), other_key.path()).error().detail.contains("cannot be used"));

  auto renewed = *running;
  renewed.settings.resp.certificate = other;  // The files have new contents.
  CHECK(reload(*running, renewed).applied ==
        std::vector<std::string>{"[resp] tls_certificate", "[resp] tls_key"});
  CHECK(running->settings.resp.certificate == other);
}

TEST_CASE("serving the admin pages beyond loopback causes a warning") {
  CHECK(warns_of(load_with(named + "[admin]\nlisten = \"0.0.0.0:7380\"\n"), "[admin] listen"));
}

TEST_CASE("an invitation is checked, and white space around it is dropped") {
  const auto line = identity::to_line({.cluster = {7},
                                       .key = std::string(32, 'k'),
                                       .pass = std::string(32, 'p'),
                                       .addresses = {"host:1"}});
  const auto join = "join = \"" + line + "\"\n";
  CHECK(load_with("name = \"a\"\n[peers]\n" + join)->settings.peers.join == line);
  // The store remembers the hash of this text, so white space must not make it a new invitation.
  CHECK(load_with(named, {"--peers-join", " " + line + "\r\n"}).value().settings.peers.join ==
        line);
  CHECK(error_of("name = \"a\"\n[peers]\njoin = \"s1x@host:1\"\n")
            .contains("an invitation printed by starling invite"));
}

TEST_CASE(
    "--print-config shows each value with its origin, and its output loads to the same settings") {
  const TemporaryFile secret{std::string(32, 'S')};
  const auto text = named + "[resp]\npassword_file = \"" + secret.path() + "\"\n";
  const auto start_options = load_with(text, {"--print-config", "--resp-ack", "durable"},
                                       {{"STARLING_ADMIN_HOSTS", "b,c"}});
  REQUIRE(start_options);
  REQUIRE(start_options->to_print);
  const auto& printed = *start_options->to_print;
  CHECK(printed.contains("ack = \"durable\"                         # --resp-ack\n"));
  CHECK(printed.contains("max_clients = 1000                      # default\n"));
  CHECK(printed.contains("hosts = [\"b\", \"c\"]                      # STARLING_ADMIN_HOSTS\n"));
  CHECK(printed.contains(":3\n"));
  CHECK_FALSE(printed.contains(std::string(32, 'S')));

  const auto again = load_with(printed, {"--print-config"});
  REQUIRE(again);
  CHECK(again->settings.resp.ack == node::Ack::durable);
  CHECK(again->settings.admin.hosts == start_options->settings.admin.hosts);
}

TEST_CASE("check-config confirms a valid configuration and counts the origins of its settings") {
  const auto start_options = load_with(named + "[admin]\nlisten = \"0.0.0.0:7380\"\n",
                                       {"check-config"}, {{"STARLING_LOG_LEVEL", "debug"}});
  REQUIRE(start_options);
  REQUIRE(start_options->to_print);
  CHECK(start_options->to_print->starts_with(
      "the configuration is valid: 2 settings from the file, 1 from "
      "the environment, 0 from flags"));
  CHECK(start_options->to_print->contains("warning: "));
  CHECK_FALSE(error_of("", {"check-config"}).empty());
}

TEST_CASE("--help and --version need no configuration") {
  CHECK(load({{"--version"}, {}, "1.2.3"})->to_print == "starlingd 1.2.3\n");
  CHECK(load({{"--help"}, {}, "1.2.3"})->to_print->contains("--resp-ack"));
}

TEST_CASE("the arguments and environment of main() are copied unchanged") {
  const char* const arguments[] = {"starlingd", "--name", "a"};
  const char* const environment[] = {"A=1=2", "B=", "C", nullptr};
  const auto surroundings = surroundings_of(3, arguments, environment, "1");
  CHECK(surroundings.arguments == std::vector<std::string>{"--name", "a"});
  CHECK(surroundings.environment == Environment{{"A", "1=2"}, {"B", ""}, {"C", ""}});
}

TEST_CASE("a reload applies what it can and names what needs a restart") {
  auto running = load_with(named);
  REQUIRE(running);
  const auto fresh = load_with("memory = \"64MiB\"\n" + named +
                               "[resp]\nmax_clients = 5\n[log]\nlevel = \"debug\"\n");
  REQUIRE(fresh);

  const auto changes = reload(*running, *fresh);
  CHECK(changes.applied == std::vector<std::string>{"[resp] max_clients", "[log] level"});
  CHECK(changes.need_restart == std::vector<std::string>{"memory"});
  CHECK(running->settings.resp.clients_max == 5);
  CHECK(running->settings.log.level == core::Severity::debug);
  CHECK(running->settings.memory_bytes == 96 * 1024 * 1024);

  const auto again = reload(*running, *fresh);
  CHECK(again.applied.empty());
  CHECK(again.need_restart == changes.need_restart);
}

TEST_CASE("a reload replaces the password but never removes it") {
  const TemporaryFile old_password{"old\n", 0600};
  const TemporaryFile new_password{"new\n", 0600};
  const auto with = [](const std::string& path) {
    return load_with(named, {"--resp-password-file", path});
  };
  auto running = with(old_password.path());
  REQUIRE(running);
  CHECK(reload(*running, *with(new_password.path())).applied ==
        std::vector<std::string>{"[resp] password_file"});
  CHECK(running->settings.resp.password == "new");
  CHECK(reload(*running, *with("")).need_restart ==
        std::vector<std::string>{"[resp] password_file"});
  CHECK(running->settings.resp.password == "new");

  auto changed = *with(new_password.path());
  changed.settings.resp.password = "newer";  // The file has new contents.
  CHECK(reload(*running, changed).applied == std::vector<std::string>{"[resp] password_file"});
  CHECK(running->settings.resp.password == "newer");
}

}
