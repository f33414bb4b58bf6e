#include "net/listener.h"

#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <memory>
#include <optional>
#include <utility>

#include "net/native_address.h"
#include "net/polled.h"
#include "net/sockets.h"
#include "net/watches.h"

namespace starling::net {
namespace {

using namespace std::chrono_literals;

constexpr int accepts_per_turn = 64;
constexpr auto pause_for_descriptors = 100ms;

struct FileIdentity {
  dev_t device;
  ino_t file;

  friend bool operator==(const FileIdentity&, const FileIdentity&) = default;
};

std::optional<FileIdentity> identity_of(const std::string& path) {
  struct stat found;
  if (lstat(path.c_str(), &found) != 0) return std::nullopt;
  return FileIdentity{found.st_dev, found.st_ino};
}

}

struct Listener::Impl final : Polled {
  EventLoop& loop;
  Descriptor socket;
  const StreamLimits limits;
  Acceptor on_accept;
  std::string path;  // Empty for TCP.
  std::optional<FileIdentity> identity;
  Timer resume;

  Impl(EventLoop& on, Descriptor listening, StreamLimits chosen, Acceptor called)
      : Polled{on, listening.number()},
        loop{on},
        socket{std::move(listening)},
        limits{chosen},
        on_accept{std::move(called)},
        resume{on, [this] { want({.readable = true}); }} {
    want({.readable = true});
  }

  void on_ready(Ready) override {
    for (int i = 0; i < accepts_per_turn && !is_retired(); ++i) {
      sockaddr_storage from{};
      socklen_t length = sizeof from;
      auto* const address = reinterpret_cast<sockaddr*>(&from);
      Descriptor accepted{accept4(socket.number(), address, &length, SOCK_NONBLOCK | SOCK_CLOEXEC)};
      if (!accepted) {
        if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM) pause();
        return;  // Other errors concern a single connection, or no connection is waiting.
      }
      if (path.empty()) tune_stream(accepted.number());
      const auto numeric = path.empty() ? from_native(*address) : std::nullopt;
      auto peer = numeric ? numeric->to_text() : path;
      on_accept(std::make_unique<ByteStream>(loop, std::move(accepted), limits, std::move(peer)));
    }
  }

  // Waiting connections stay in the kernel's queue. Polling for them now would cause a busy loop.
  void pause() {
    want({});
    resume.arm(loop.now().instant + pause_for_descriptors);
  }
};

void Listener::Close::operator()(Impl* impl) const {
  impl->resume.disarm();
  if (impl->identity && identity_of(impl->path) == impl->identity) {
    unlink(impl->path.c_str());
  }
  Polled::retire(std::unique_ptr<Polled>{impl});
  impl->socket.close();
}

Listener::Listener(std::unique_ptr<Impl, Close> impl) : impl_{std::move(impl)} {}

core::Result<std::unique_ptr<Listener>> Listener::on_tcp(EventLoop& loop,
                                                         const SocketAddress& address,
                                                         StreamLimits limits, Acceptor on_accept) {
  auto socket = STARLING_TRY(open_bound(address, SocketKind::tcp_listener));
  limit_segments(socket.number(), limits.segment_bytes_max);  // Connections inherit it.
  return std::make_unique<Listener>(std::unique_ptr<Impl, Close>{
      std::make_unique<Impl>(loop, std::move(socket), limits, std::move(on_accept)).release()});
}

core::Result<std::unique_ptr<Listener>> Listener::on_unix(EventLoop& loop, const UnixSocket& at,
                                                          StreamLimits limits, Acceptor on_accept) {
  auto socket = STARLING_TRY(open_unix_listener(at.path, at.mode));
  auto impl = std::make_unique<Impl>(loop, std::move(socket), limits, std::move(on_accept));
  impl->path = at.path;
  impl->identity = identity_of(at.path);
  return std::make_unique<Listener>(std::unique_ptr<Impl, Close>{impl.release()});
}

SocketAddress Listener::address() const {
  return impl_->path.empty() ? local_address(impl_->socket.number()) : SocketAddress{};
}

}
