#include "config/validation.h"

#include <algorithm>

#include "config/catalogue.h"
#include "config/text_file.h"
#include "identity/join_token.h"
#include "identity/satellite_invitation.h"

namespace starling::config {
namespace {

using core::Errc;

// This many values of the largest size must fit into the setting `memory`. Measured: a node with
// "32MiB" that read a value of 16 MiB took 69 MiB.
constexpr std::size_t values_in_memory = 6;

class Validation {
 public:
  Validation(Settings& settings, std::span<const Assignment> assignments,
             const std::map<std::string, std::string>& environment)
      : settings_{settings}, assignments_{assignments}, environment_{environment} {}

  core::Result<std::vector<std::string>> run() {
    for (const auto rule : {&Validation::resp, &Validation::admin, &Validation::token,
                            &Validation::seeds, &Validation::proxy}) {
      STARLING_TRY((this->*rule)());
    }
    return std::move(warnings_);
  }

 private:
  // "starling.toml:12: [resp] listen: WHAT"; without the location when the value is a default.
  std::string at(std::string_view section, std::string_view key, const std::string& what) const {
    const auto found = std::ranges::find_if(assignments_, [&](const Assignment& assignment) {
      return assignment.section == section && assignment.key == key;
    });
    const bool was_said = found->source != Source::standard;
    return (was_said ? found->location + ": " : "") + title_of(section, key) + ": " + what;
  }

  std::unexpected<core::Error> broken(std::string_view section, std::string_view key,
                                      const std::string& what) const {
    return core::fail(Errc::bad_setting, at(section, key, what));
  }
  void warn(std::string_view section, std::string_view key, const std::string& what) {
    warnings_.push_back(at(section, key, what));
  }

  core::Result<void> resp() {
    auto& resp = settings_.resp;
    const auto value_bytes_max = settings_.memory_bytes / values_in_memory;
    if (resp.value_bytes_max > value_bytes_max) {
      return broken(
          "resp", "value_max",
          "must be at most a sixth of the memory setting, which allows " +
              std::to_string(value_bytes_max >> 10) +
              " KiB, because reading or writing a value keeps several copies of it in memory");
    }
    if (resp.ack == node::Ack::two_sites && settings_.peers.site.empty()) {
      return broken(
          "resp", "ack",
          "\"2 sites\" requires this host to have a site: set [peers] site, or ack = \"2\"");
    }
    if (!resp.password_file.empty()) {
      auto password = read_password(resp.password_file);
      if (!password) return broken("resp", "password_file", password.error().detail);
      resp.password = *std::move(password);
    }
    if (is_open_to_others(resp.acl_file))
      warn("resp", "acl_file",
           "the file is accessible to all users; run chmod o= " + resp.acl_file);
    // app::read_users checks that each user has a password.
    const bool has_logins = resp.password || !resp.acl_file.empty();
    STARLING_TRY(certificate());
    const auto exposed = std::ranges::find_if_not(resp.listen, &net::SocketAddress::is_loopback);
    if (exposed == resp.listen.end() || (has_logins && resp.tls)) return {};
    const auto address = exposed->to_text() + " is not loopback";
    if (!resp.insecure_clients) {
      return broken("resp", "listen",
                    address +
                        ": set password_file and tls = true, or insecure_clients = true; starling "
                        "node expose sets up a password and TLS for you");
    }
    warn("resp", "listen",
         address + (has_logins ? ": client passwords and data are not encrypted"
                               : ": anyone who can connect can read and write all data"));
    return {};
  }

  core::Result<void> certificate() {
    auto& resp = settings_.resp;
    if (resp.certificate_file.empty() != resp.key_file.empty()) {
      const bool has_key = !resp.key_file.empty();
      return broken("resp", has_key ? "tls_key" : "tls_certificate",
                    std::string{"also set "} + (has_key ? "tls_certificate" : "tls_key"));
    }
    if (resp.key_file.empty()) return {};
    constexpr std::size_t pem_bytes_max = 256 * 1024;
    auto chain = read_file(resp.certificate_file, pem_bytes_max, Privacy::any);
    if (!chain) return broken("resp", "tls_certificate", chain.error().detail);
    auto key = read_file(resp.key_file, pem_bytes_max, Privacy::closed_to_others);
    if (!key) return broken("resp", "tls_key", key.error().detail);
    resp.certificate = {*std::move(chain), *std::move(key)};
    if (const auto tried = identity::ServerTls::make(resp.certificate); !tried) {
      return broken("resp", "tls_certificate", tried.error().detail);
    }
    return {};
  }

  core::Result<void> admin() {
    const auto& listen = settings_.admin.listen;
    if (!listen.is_loopback()) {
      warn(
          "admin", "listen",
          listen.to_text() +
              " is not loopback: anyone who can connect can see the status, metrics and key names");
    }
    return {};
  }

  core::Result<void> token() {
    const auto& peers = settings_.peers;
    if (!peers.has_token()) return {};
    const bool is_file = !peers.token_file.empty();
    const auto* const key = is_file ? "token_file" : "token";
    if (identity::SatelliteInvitation::is_one(peers.join)) {
      return broken("peers", key,
                    "a satellite must not have a token, with which a thief could make it a member");
    }
    if (is_file && !peers.token.empty())
      return broken("peers", key, "set either token or token_file");
    const auto text =
        is_file ? read_token(peers.token_file) : core::Result<core::Bytes>{peers.token};
    // A token may contain any character, so load() cannot recognise every one in an error.
    if (!text && !peers.token_file.starts_with('/') && identity::JoinToken::parse(peers.token_file))
      return broken("peers", key,
                    "must name a readable file that other users cannot access; the token itself "
                    "belongs in [peers] token");
    if (!text) return broken("peers", key, text.error().detail);
    const auto parsed = identity::JoinToken::parse(*text);
    if (!parsed) return broken("peers", key, parsed.error().detail);
    return {};
  }

  core::Result<void> seeds() {
    const auto& peers = settings_.peers;
    if (!peers.has_token() && !(peers.seeds.empty() && peers.founders.empty())) {
      return broken("peers", peers.seeds.empty() ? "founders" : "seeds",
                    "needs a token: run starling cluster token create, and set [peers] token_file");
    }
    if (peers.seeds.empty() && peers.founders.size() > 1)
      return broken("peers", "founders",
                    "the founders must be able to find each other: list them all in [peers] seeds");
    return {};
  }

  // The value of the first of these variables that is set.
  std::string variable(std::initializer_list<const char*> names) const {
    for (const auto* const name : names) {
      if (const auto found = environment_.find(name); found != environment_.end())
        return found->second;
    }
    return {};
  }

  core::Result<void> proxy() {
    auto& peers = settings_.peers;
    const auto url = variable({"https_proxy", "HTTPS_PROXY"});
    if (peers.use_proxy == UseProxy::never) {
      peers.proxy.reset();
    } else if (!peers.proxy && !url.empty()) {
      peers.proxy = net::Proxy::parse(url);
      // The variable may be meant for other programs, so it must not prevent the start.
      if (!peers.proxy) {
        warn("peers", "proxy",
             "https_proxy is ignored, because it is not http://[USER:PASSWORD@]HOST:PORT");
      }
    }
    if (peers.proxy) {
      peers.proxy->exceptions = from_words(Shape::list, variable({"no_proxy", "NO_PROXY"})).items;
    } else if (peers.use_proxy == UseProxy::always) {
      return broken(
          "peers", "use_proxy",
          "\"always\" needs a proxy: set [peers] proxy or https_proxy to http://HOST:PORT");
    }
    return {};
  }

  Settings& settings_;
  std::span<const Assignment> assignments_;
  const std::map<std::string, std::string>& environment_;
  std::vector<std::string> warnings_;
};

}

core::Result<std::vector<std::string>> validate(
    Settings& settings, std::span<const Assignment> assignments,
    const std::map<std::string, std::string>& environment) {
  return Validation{settings, assignments, environment}.run();
}

}
