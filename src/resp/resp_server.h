#pragma once
// The Redis protocol server. It accepts clients, moves data between each socket and its Connection,
// and disconnects clients that exceed their limits.
//
// In one turn of the event loop:
//
//   bytes ─▶ Connection ─▶ node │ driver: replies ─▶ Connection │ end of turn: one write per client

#include <cstdint>
#include <memory>
#include <optional>

#include "core/result.h"
#include "identity/tls.h"
#include "net/address.h"
#include "net/event_loop.h"
#include "net/listener.h"
#include "net/worker_pool.h"
#include "resp/dispatch/service.h"

namespace starling::resp {

// TLS for clients of an address other than loopback. Both outlive the server.
struct Encryption {
  identity::ServerTls& tls;
  net::WorkerPool& workers;  // For handshakes.
};

class RespServer {
 public:
  RespServer(net::EventLoop& loop, RespSettings settings, World& world,
             Administration& administration);
  ~RespServer();

  // Both may be called several times. Without `encryption`, connections use plain text.
  core::Result<void> listen_on(const net::SocketAddress& address,
                               std::optional<Encryption> encryption = {});
  core::Result<void> listen_on(const net::UnixSocket& socket);
  // The port of the first TCP address; 0 when there is none.
  std::uint16_t tcp_port() const;

  // Applies the settings that can change while clients are connected: the largest value, the number
  // of clients, the users and whether flushing is allowed. See Connection::renew_user.
  void reload(const RespSettings& settings);

  // For node::Node::resume_split_call.
  node::PartBody body_of_parts(core::BytesView description);

  // Sends the answers that waited until the writes of their turn were safe.
  void on_due(const node::AnswersDue& due);

  // A message of a member, for the subscribers of this node.
  void on_published(const node::Published& message);
  void on_keys_changed(const node::KeysChanged& changed);

  // Stops accepting clients and commands, and closes each connection once its running commands have
  // been answered.
  void drain();
  // No client is owed a reply. Idle clients may still be connected: they notice the end of the
  // connection only when they use it again.
  bool is_drained() const;

  const ClientStatistics& statistics() const;
  // Such a client would miss its own write if the reply came before the invalidation.
  bool has_caching_clients() const;
  std::size_t clients() const;
  std::size_t buffered_bytes() const;

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}
