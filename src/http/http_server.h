#pragma once
// A read-only HTTP server for probes, metrics and status, on its own port. It serves a fixed set of
// pages, each generated on request.
//
// To stop other websites from reading these pages through a browser on this host, the Host header
// (and the Origin header, if present) must contain a known name for this server.

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "core/result.h"
#include "net/address.h"
#include "net/event_loop.h"

namespace starling::http {

struct HttpAnswer {
  unsigned status = 200;
  std::string content_type = "text/plain; charset=utf-8";
  std::string body;
};

using HttpPages = std::map<std::string, std::function<HttpAnswer()>, std::less<>>;

struct HttpSettings {
  net::SocketAddress address;
  // Allowed in Host and Origin, besides the names of loopback and the address itself.
  std::vector<std::string> hosts;
};

class HttpServer {
 public:
  // An error names the address.
  static core::Result<std::unique_ptr<HttpServer>> start(net::EventLoop& loop,
                                                         HttpSettings settings, HttpPages pages);
  ~HttpServer();

  std::uint16_t port() const;
  // The number of requests that were malformed, or refused before a page was looked up.
  std::uint64_t refused() const;

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;

 public:
  // For start().
  explicit HttpServer(std::unique_ptr<Impl> impl);
};

}
