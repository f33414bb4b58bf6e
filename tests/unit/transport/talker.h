#pragma once

#include <doctest/doctest.h>

#include <chrono>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "identity/secure_stream.h"
#include "identity/tls.h"
#include "net/connecting.h"
#include "net/worker_pool.h"

namespace starling::transport::testing {

inline identity::NodeKey key_of(std::size_t index) {
  static std::vector<identity::NodeKey> keys;
  while (keys.size() <= index) keys.push_back(identity::NodeKey::make().value());
  return keys[index];
}

// One end of a connection. It proves the key of this index, and then says what it likes.
struct Talker {
  std::unique_ptr<identity::Tls> tls;
  net::WorkerPool workers;
  identity::StreamTraffic traffic;
  core::Bytes says;
  std::unique_ptr<identity::SecureStream> stream;
  std::string heard;
  bool is_closed = false;
  std::unique_ptr<net::Connecting> connecting;

  // Waits for accept().
  Talker(net::EventLoop& loop, std::size_t index, core::Bytes first_bytes)
      : tls{identity::Tls::make(key_of(index)).value()},
        workers{loop, {.threads = 1, .jobs_max = 100}},
        says{std::move(first_bytes)} {}
  // Dials `to`.
  Talker(net::EventLoop& loop, std::size_t index, const std::string& to, core::Bytes first_bytes)
      : Talker{loop, index, std::move(first_bytes)} {
    connecting = std::make_unique<net::Connecting>(
        loop, net::SocketAddress::parse(to).value(),
        net::ConnectOptions{std::chrono::seconds{5}, {.queue_bytes_max = 1 << 20}},
        [this](auto outcome) { start(tls->connect("it"), std::move(outcome.value())); });
  }

  void accept(std::unique_ptr<net::ByteStream> accepted) {
    start(tls->accept(), std::move(accepted));
  }

 private:
  void start(std::shared_ptr<identity::TlsSession> session, std::unique_ptr<net::ByteStream> from) {
    stream = std::make_unique<identity::SecureStream>(std::move(session), std::move(from), &workers,
                                                      traffic);
    stream->start({.on_ready = [this] { CHECK((says.empty() || stream->write(says))); },
                   .on_bytes = [this](core::BytesView bytes) { heard += bytes; },
                   .on_drained = [] {},
                   .on_closed = [this](const std::string&) { is_closed = true; }});
  }
};

}
