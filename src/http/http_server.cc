#include "http/http_server.h"

#include <fmt/core.h>
#include <microhttpd.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdarg>
#include <cstdio>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/bytes.h"
#include "http/limits.h"
#include "net/native_address.h"
#include "net/watches.h"

namespace starling::http {
namespace {

constexpr std::size_t connection_bytes_max = 16 * 1024;  // For request line and headers, too.
constexpr std::size_t path_bytes_max = 1024;

// The page loads nothing from other hosts, runs no code but its own files, and cannot be framed.
constexpr auto content_policy =
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; "
    "img-src 'self' data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

// "localhost:7380" → "localhost", "[::1]:7380" → "[::1]".
std::string_view without_port(std::string_view host) {
  const auto end_of_ip = host.find(']');
  const auto colon = host.find(':', end_of_ip == std::string_view::npos ? 0 : end_of_ip);
  return host.substr(0, colon);
}

// The host of "http://host:port".
std::string_view host_of_origin(std::string_view origin) {
  const auto scheme = origin.find("://");
  return scheme == std::string_view::npos ? std::string_view{}
                                          : without_port(origin.substr(scheme + 3));
}

struct Headers {
  std::optional<std::string_view> host;
  std::optional<std::string_view> origin;
  std::size_t hosts = 0;
  std::size_t lengths = 0;  // Number of Content-Length and Transfer-Encoding headers.
};

MHD_Result note_header(void* context, MHD_ValueKind, const char* name, const char* value) {
  auto& headers = *static_cast<Headers*>(context);
  const std::string_view text = value == nullptr ? "" : value;
  if (core::equals_ignoring_case(name, "host")) {
    headers.host = text;
    ++headers.hosts;
  } else if (core::equals_ignoring_case(name, "origin")) {
    headers.origin = text;
  } else if (core::equals_ignoring_case(name, "content-length") ||
             core::equals_ignoring_case(name, "transfer-encoding")) {
    ++headers.lengths;
  }
  return MHD_YES;
}

struct OpenConnection {
  int socket;
  net::SocketAddress host;
};

// Keeps a slot free, so that slow clients cannot lock out a probe: the last slot costs the host
// with the most connections its oldest one.
void note_connection(void* context, MHD_Connection* connection, void**,
                     MHD_ConnectionNotificationCode code) {
  auto& open = *static_cast<std::vector<OpenConnection>*>(context);
  const int socket =
      MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
  std::erase_if(open, [socket](const OpenConnection& one) { return one.socket == socket; });
  if (code != MHD_CONNECTION_NOTIFY_STARTED) return;
  const auto* const info = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS);
  const auto peer = net::from_native(*info->client_addr).value_or(net::SocketAddress{});
  open.push_back({socket, {peer.ip(), 0}});
  if (open.size() <= limits::http_connections_max) return;
  const auto evicted = std::ranges::max_element(open, {}, [&](const OpenConnection& one) {
    return std::ranges::count(open, one.host, &OpenConnection::host);
  });
  ::shutdown(evicted->socket, SHUT_RDWR);  // The library closes it.
  open.erase(evicted);
}

// Error messages of the library. Almost all concern malformed requests.
struct LibraryErrors {
  std::uint64_t count = 0;
  std::array<char, 200> last{};
};

void note_library_error(void* context, const char* pattern, va_list values) {
  auto& library_errors = *static_cast<LibraryErrors*>(context);
  ++library_errors.count;
  std::vsnprintf(library_errors.last.data(), library_errors.last.size(), pattern, values);
}

}

struct HttpServer::Impl {
  net::EventLoop& loop;
  HttpSettings settings;
  HttpPages pages;
  std::uint64_t refused = 0;
  LibraryErrors library_errors{};
  std::vector<OpenConnection> open;  // The oldest first.
  MHD_Daemon* daemon = nullptr;
  std::optional<net::DescriptorWatch> watch;
  net::Timer timer;

  Impl(net::EventLoop& on, HttpSettings chosen, HttpPages given)
      : loop{on},
        settings{std::move(chosen)},
        pages{std::move(given)},
        timer{on, [this] { work(); }} {}

  ~Impl() {
    watch.reset();
    if (daemon != nullptr) MHD_stop_daemon(daemon);
  }

  core::Result<void> start() {
    const auto address = net::to_native(settings.address, net::family_of(settings.address));
    unsigned flags = MHD_USE_EPOLL | MHD_USE_NO_THREAD_SAFETY | MHD_USE_ERROR_LOG;
    if (!settings.address.is_ipv4()) flags |= MHD_USE_IPv6;
    const auto timeout = std::chrono::seconds{limits::http_timeout}.count();
    daemon = MHD_start_daemon(
        flags, settings.address.port(), nullptr, nullptr, &Impl::on_request, this,
        MHD_OPTION_EXTERNAL_LOGGER, &note_library_error, &library_errors,
        MHD_OPTION_NOTIFY_CONNECTION, &note_connection, &open, MHD_OPTION_SOCK_ADDR, address.get(),
        MHD_OPTION_CONNECTION_LIMIT, static_cast<unsigned>(limits::http_connections_max + 1),
        MHD_OPTION_CONNECTION_TIMEOUT, static_cast<unsigned>(timeout),
        MHD_OPTION_CONNECTION_MEMORY_LIMIT, connection_bytes_max, MHD_OPTION_CLIENT_DISCIPLINE_LVL,
        1, MHD_OPTION_END);
    if (daemon == nullptr) {
      std::string why = library_errors.last.data();
      while (why.ends_with('\n')) why.pop_back();
      return core::fail(core::Errc::unavailable, fmt::format("cannot listen on {} for HTTP: {}",
                                                             settings.address.to_text(), why));
    }
    const auto* info = MHD_get_daemon_info(daemon, MHD_DAEMON_INFO_EPOLL_FD);
    watch.emplace(loop, info->epoll_fd, net::Ready{.readable = true},
                  [this](net::Ready) { work(); });
    work();
    return {};
  }

  unsigned connections() const {
    return MHD_get_daemon_info(daemon, MHD_DAEMON_INFO_CURRENT_CONNECTIONS)->num_connections;
  }

  // Runs the library until it has nothing to do, and sets the timer for its next timeout. With the
  // most connections that it may have, the library stops listening. It listens again at the begin
  // of the run after one has ended, for which no event would come.
  void work() {
    unsigned before = 0;
    do {
      before = connections();
      MHD_run(daemon);
    } while (connections() < before);
    std::uint64_t milliseconds = 0;
    if (MHD_get_timeout64(daemon, &milliseconds) == MHD_YES) {
      timer.arm(loop.now().instant + std::chrono::milliseconds{milliseconds});
    } else {
      timer.disarm();
    }
  }

  static MHD_Result on_request(void* self, MHD_Connection* connection, const char* path,
                               const char* method, const char* version, const char*, std::size_t*,
                               void**) noexcept {
    auto& in = *static_cast<Impl*>(self);
    Headers headers;
    MHD_get_connection_values(connection, MHD_HEADER_KIND, &note_header, &headers);
    // Health checks of load balancers speak HTTP/1.0, which has no Host. Browsers always send one.
    if (headers.hosts == 0 && version == std::string_view{MHD_HTTP_VERSION_1_0}) {
      headers.hosts = 1;
      headers.host = "localhost";
    }
    auto answer = in.refuse(path, method, headers);
    if (!answer) answer = in.page(path);
    return in.respond(connection, *answer);
  }

  std::optional<HttpAnswer> refuse(std::string_view path, std::string_view method,
                                   const Headers& headers) {
    const auto no = [this](unsigned status, const char* why) {
      ++refused;
      return HttpAnswer{.status = status, .body = std::string{why} + "\n"};
    };
    if (headers.hosts != 1) return no(400, "exactly one Host header is required");
    if (headers.lengths > 1) return no(400, "more than one Content-Length or Transfer-Encoding");
    if (!is_known_host(without_port(*headers.host)))
      return no(403, "unknown Host: add it to the [admin] hosts setting");
    if (headers.origin && !is_known_host(host_of_origin(*headers.origin))) {
      return no(403, "requests from this Origin are not allowed");
    }
    if (path.size() > path_bytes_max) return no(414, "path too long");
    if (method != MHD_HTTP_METHOD_GET && method != MHD_HTTP_METHOD_HEAD) {
      return no(405, "this server is read-only: use GET or HEAD");
    }
    if (headers.lengths > 0) return no(413, "a request must not have a body");
    return std::nullopt;
  }

  bool is_known_host(std::string_view host) const {
    constexpr std::array loopback = {std::string_view{"localhost"}, std::string_view{"127.0.0.1"},
                                     std::string_view{"[::1]"}};
    const auto is = [host](std::string_view known) {
      return core::equals_ignoring_case(host, known);
    };
    return std::ranges::any_of(loopback, is) || std::ranges::any_of(settings.hosts, is) ||
           is(without_port(settings.address.to_text()));
  }

  HttpAnswer page(std::string_view path) {
    const auto found = pages.find(path);
    if (found == pages.end()) return {.status = 404, .body = "no such page\n"};
    return found->second();
  }

  MHD_Result respond(MHD_Connection* connection, const HttpAnswer& answer) {
    auto* const response = MHD_create_response_from_buffer(
        answer.body.size(), const_cast<char*>(answer.body.data()), MHD_RESPMEM_MUST_COPY);
    if (response == nullptr) return MHD_NO;
    MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, answer.content_type.c_str());
    MHD_add_response_header(response, MHD_HTTP_HEADER_CACHE_CONTROL, "no-store");
    MHD_add_response_header(response, "X-Content-Type-Options", "nosniff");
    MHD_add_response_header(response, "Content-Security-Policy", content_policy);
    if (answer.status == 405) MHD_add_response_header(response, MHD_HTTP_HEADER_ALLOW, "GET, HEAD");
    const auto queued = MHD_queue_response(connection, answer.status, response);
    MHD_destroy_response(response);
    return queued;
  }
};

core::Result<std::unique_ptr<HttpServer>> HttpServer::start(net::EventLoop& loop,
                                                            HttpSettings settings,
                                                            HttpPages pages) {
  auto impl = std::make_unique<Impl>(loop, std::move(settings), std::move(pages));
  STARLING_TRY(impl->start());
  return std::make_unique<HttpServer>(std::move(impl));
}

HttpServer::HttpServer(std::unique_ptr<Impl> impl) : impl_{std::move(impl)} {}
HttpServer::~HttpServer() = default;

std::uint16_t HttpServer::port() const {
  return MHD_get_daemon_info(impl_->daemon, MHD_DAEMON_INFO_BIND_PORT)->port;
}
std::uint64_t HttpServer::refused() const { return impl_->refused + impl_->library_errors.count; }

}
