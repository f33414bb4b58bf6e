#pragma once
// TLS 1.3.
//
// Between nodes (Tls), each side proves that it holds its key, and no certificates are sent (RFC
// 7250). Only X25519MLKEM768 key exchange and ML-DSA-65 signatures are accepted. The owner of the
// link decides after the handshake whether to trust the peer's key.
//
// For applications (ServerTls), a node presents an ordinary certificate, because that is what Redis
// clients can verify. Clients authenticate with a password.
//
// A session does no I/O; its owner transfers the encrypted bytes. A handshake takes 2 to 3 ms of
// CPU time on each side, so it runs on a worker. Each connection leaves both ends with a secret
// that either can use to open the next one (session resumption). Resuming takes a fifth of the time
// and a quarter of the bytes, and still exchanges fresh keys.

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/bytes.h"
#include "core/result.h"
#include "core/time.h"
#include "identity/node_key.h"

namespace starling::identity {

class TlsSession {
 public:
  struct Impl;
  explicit TlsSession(std::unique_ptr<Impl> impl);
  ~TlsSession();

  // Takes encrypted bytes from the peer.
  void receive(core::BytesView bytes);
  // Encrypted bytes for the peer. Send them also after an error: they tell the peer the reason.
  core::Bytes take_output();

  // Advances the handshake as far as the received bytes allow. Errors are human-readable.
  core::Result<void> shake_hands();
  bool is_established() const;

  // After the handshake: decrypts all received bytes. `take` returns false to stop.
  core::Result<void> read(const std::function<bool(core::BytesView plain)>& take);
  // The peer has said that it will send nothing more. It may still read.
  bool has_ended() const;
  core::Result<void> write(core::BytesView plain);

  // The following are valid after the handshake.
  const core::Bytes& peer_key() const;  // The hash of the peer's key; empty for an application.
  // A value that only the two ends of this connection between nodes know, and that covers both
  // their keys (channel binding, as in RFC 9266).
  core::Bytes binding() const;
  std::string signature() const;  // The kind of the peer's key, such as "ML-DSA-65".
  bool was_resumed() const;
  std::string group() const;
  // A later connection to this address may begin with the secret of this one, whichever end has
  // dialled now.
  void resume_at(const std::string& address) const;
  // Secret bytes that both ends of this connection derive, and nobody else (RFC 8446, 7.5).
  core::Bytes shared_secret(const char* use, std::size_t size) const;

 private:
  std::unique_ptr<Impl> impl_;
};

// Certificate chain and private key, both as PEM.
struct Certificate {
  core::Bytes chain;
  core::Bytes key;

  friend bool operator==(const Certificate&, const Certificate&) = default;
};

// Generates a key and a self-signed certificate that never expires. Uses ECDSA with P-256, which
// all clients support. `names` lists host names and IP addresses.
core::Result<Certificate> make_certificate(const std::string& title,
                                           const std::vector<std::string>& names);

// When the first certificate of the chain expires; none if it cannot be read.
std::optional<core::WallTime> end_of_certificate(core::BytesView chain);
// Whether a client that connects to this name or IP address accepts that certificate.
bool is_certificate_for(core::BytesView chain, const std::string& host);

class ServerTls {
 public:
  // Fails if chain and key do not belong together.
  static core::Result<std::unique_ptr<ServerTls>> make(const Certificate& certificate);
  // For connections from now on. Changes nothing if the certificate cannot be used.
  core::Result<void> use(const Certificate& certificate);
  ~ServerTls();

  std::shared_ptr<TlsSession> accept();

  struct Impl;
  explicit ServerTls(std::unique_ptr<Impl> impl);  // For make().

 private:
  std::unique_ptr<Impl> impl_;
};

// The TLS context for all connections of a node with its peers.
class Tls {
 public:
  static core::Result<std::unique_ptr<Tls>> make(const NodeKey& key);
  ~Tls();

  std::shared_ptr<TlsSession> accept();
  // `address` names the peer, to find the secret of an earlier connection. `server_name` is sent
  // in clear, unless it is empty.
  std::shared_ptr<TlsSession> connect(const std::string& address,
                                      const std::string& server_name = {});

  struct Impl;
  explicit Tls(std::unique_ptr<Impl> impl);  // For make().
  // New sessions use the key of `other`. References to this context stay valid.
  void swap(Tls& other) { impl_.swap(other.impl_); }

 private:
  std::unique_ptr<Impl> impl_;
};

}
