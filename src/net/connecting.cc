#include "net/connecting.h"

#include <sys/socket.h>

#include <cerrno>
#include <cstring>
#include <utility>

#include "net/proxy.h"
#include "net/sockets.h"

namespace starling::net {

Connecting::Connecting(EventLoop& loop, const SocketAddress& address, ConnectOptions options,
                       std::move_only_function<void(Outcome)> callback,
                       std::optional<TunnelRequest> tunnel)
    : loop_{loop},
      address_{address},
      options_{options},
      callback_{std::move(callback)},
      tunnel_{std::move(tunnel)},
      timeout_{loop, [this] { end_with(std::unexpected{failed(timeout_reason_)}); }} {
  auto socket = open_connecting(address, options.from, options.limits.segment_bytes_max);
  if (!socket) {
    timeout_reason_ = socket.error().detail;
    timeout_.arm(loop.now().instant);
    return;
  }
  socket_ = std::move(*socket);
  watch_ = std::make_unique<DescriptorWatch>(loop, socket_.number(), Ready{.writable = true},
                                             [this](Ready) { on_writable(); });
  timeout_.arm(loop.now().instant + options.timeout);
}

void Connecting::on_writable() {
  int error = 0;
  socklen_t length = sizeof error;
  if (getsockopt(socket_.number(), SOL_SOCKET, SO_ERROR, &error, &length) != 0) error = errno;
  if (error != 0) return end_with(std::unexpected{failed(std::strerror(error))});
  tunnel_ ? request_tunnel() : succeed();
}

void Connecting::request_tunnel() {
  const auto& text = tunnel_->text;
  if (::send(socket_.number(), text.data(), text.size(), MSG_NOSIGNAL) != std::ssize(text)) {
    return end_with(std::unexpected{failed("cannot send the request")});
  }
  watch_.reset();  // A descriptor can have only one watch.
  watch_ = std::make_unique<DescriptorWatch>(loop_, socket_.number(), Ready{.readable = true},
                                             [this](Ready) { read_reply(); });
  timeout_reason_ =
      "no reply to CONNECT before the timeout; the proxy may be unable to reach this address";
  timeout_.arm(loop_.now().instant + tunnel_->timeout);
}

void Connecting::read_reply() {
  const auto buffer = loop_.read_buffer();
  const auto count = ::recv(socket_.number(), buffer.data(), buffer.size(), 0);
  if (count < 0 && (errno == EINTR || errno == EAGAIN)) return;
  if (count <= 0) return end_with(std::unexpected{failed("the proxy closed the connection")});
  reply_.append(buffer.data(), static_cast<std::size_t>(count));
  const auto is_open = parse_tunnel_reply(reply_);
  if (!is_open) return end_with(std::unexpected{failed(is_open.error().detail)});
  if (*is_open) succeed();
}

void Connecting::succeed() {
  watch_.reset();  // The stream will poll the same descriptor.
  tune_stream(socket_.number());
  end_with(std::make_unique<ByteStream>(loop_, std::move(socket_), options_.limits,
                                        tunnel_ ? tunnel_->target : address_.to_text(),
                                        tunnel_.has_value()));
}

void Connecting::end_with(Outcome outcome) {
  timeout_.disarm();
  watch_.reset();
  socket_.close();
  // The callback may destroy this object.
  auto callback = std::move(callback_);
  callback(std::move(outcome));
}

core::Error Connecting::failed(const std::string& why) const {
  if (tunnel_) return {core::Errc::unavailable, why};  // The caller names the proxy.
  return {core::Errc::unavailable, "cannot connect to " + address_.to_text() + ": " + why};
}

}
