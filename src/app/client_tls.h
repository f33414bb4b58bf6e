#pragma once
// TLS for clients on non-loopback addresses, using either the operator's certificate or a
// self-signed one.

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "config/settings.h"
#include "net/worker_pool.h"
#include "resp/resp_server.h"

namespace starling::app {

class ClientTls {
 public:
  // `loop` and `settings` outlive this.
  ClientTls(net::EventLoop& loop, const config::Settings& settings,
            std::function<void(const core::Notice&)> notice)
      : loop_{loop}, settings_{settings}, notice_{std::move(notice)} {}

  // Blocks. Loads or reloads the certificate, if TLS is on; after an error the old one stays. A new
  // certificate covers `addresses`.
  core::Result<void> load(const std::vector<std::string>& addresses, const std::string& announced);
  // Call it when the address that this node announces has changed.
  void check_address(const std::string& announced);

  // None: clients at this address use plain text.
  std::optional<resp::Encryption> encryption_for(const net::SocketAddress& address) const;
  std::optional<core::WallTime> certificate_ends() const { return certificate_ends_; }
  // An address of this node that its own certificate does not cover; empty: none.
  const std::string& uncertified_address() const { return uncertified_address_; }

 private:
  core::Result<identity::Certificate> certificate_for(const std::vector<std::string>& addresses);

  net::EventLoop& loop_;
  const config::Settings& settings_;
  std::function<void(const core::Notice&)> notice_;
  std::unique_ptr<net::WorkerPool> handshakes_;
  std::unique_ptr<identity::ServerTls> tls_;  // Null while TLS is off.
  core::Bytes chain_;
  std::optional<core::WallTime> certificate_ends_;
  std::string uncertified_address_;
};

}
