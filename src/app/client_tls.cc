#include "app/client_tls.h"

#include <unistd.h>

#include <array>

#include "app/data_dir/credentials.h"

namespace starling::app {
namespace {

constexpr std::size_t handshake_jobs_max = 256;

std::string name_of_host() {
  std::array<char, 256> name{};
  return gethostname(name.data(), name.size() - 1) == 0 ? name.data() : "";
}

// "[::1]:7379" → "::1"
std::string host_of(const std::string& address) {
  auto host = address.substr(0, address.rfind(':'));
  if (host.starts_with('[')) host = host.substr(1, host.size() - 2);
  return host;
}

}

core::Result<identity::Certificate> ClientTls::certificate_for(
    const std::vector<std::string>& addresses) {
  if (!settings_.resp.certificate.key.empty()) return settings_.resp.certificate;
  std::vector<std::string> names{settings_.name, name_of_host()};
  for (const auto& address : addresses) names.push_back(host_of(address));
  for (const auto& address : settings_.resp.listen) names.push_back(host_of(address.to_text()));
  notice_({core::Severity::info, "start",
           "clients on non-loopback addresses must use TLS and trust the certificate " +
               settings_.data_dir + "/clients.crt"});
  return recall_client_certificate(settings_.data_dir, settings_.name, names);
}

core::Result<void> ClientTls::load(const std::vector<std::string>& addresses,
                                   const std::string& announced) {
  if (!settings_.resp.tls) return {};
  const auto certificate = STARLING_TRY(certificate_for(addresses));
  if (tls_) {
    STARLING_TRY(tls_->use(certificate));
  } else {
    tls_ = STARLING_TRY(identity::ServerTls::make(certificate));
    handshakes_ =
        std::make_unique<net::WorkerPool>(loop_, net::WorkerOptions{1, handshake_jobs_max});
  }
  chain_ = certificate.chain;
  certificate_ends_ = identity::end_of_certificate(chain_);
  check_address(announced);
  return {};
}

// A node does not replace its own certificate by itself, because clients trust that very one.
void ClientTls::check_address(const std::string& announced) {
  uncertified_address_.clear();
  if (!tls_ || !settings_.resp.certificate.key.empty()) return;
  for (const auto& address : settings_.resp.listen) {
    const auto host = host_of(address.is_any() ? announced : address.to_text());
    if (!address.is_loopback() && !identity::is_certificate_for(chain_, host))
      uncertified_address_ = host;
  }
}

std::optional<resp::Encryption> ClientTls::encryption_for(const net::SocketAddress& address) const {
  if (!tls_ || address.is_loopback()) return std::nullopt;
  return resp::Encryption{*tls_, *handshakes_};
}

}
