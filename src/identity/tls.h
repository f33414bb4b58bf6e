#pragma once
// TLS 1.3.
//
// Between two nodes (Tls) both prove the possession of their key, and no certificate is sent (RFC
// 7250). Key exchange is X25519MLKEM768, signatures are ML-DSA-65; nothing else is accepted.
// Whether the peer's key is welcome is decided by the owner of the link, after the handshake.
//
// To applications (ServerTls) a node shows an ordinary certificate, since that is what Redis
// clients can check. They prove themselves by a password.
//
// A session works on memory: the owner moves the encrypted bytes. A handshake takes 2 to 3 ms of
// processor time on each side, so its steps run on a worker. Each connection leaves a secret at
// both ends, with which either of them can open the next one (session resumption). That costs a
// fifth of the time and a quarter of the bytes, and still exchanges new keys.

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

  // Goes on with the handshake as far as the received bytes allow. The error is a sentence for
  // people.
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

// A new key, and a certificate for it that signs itself and does not expire. Its key is of a kind
// that all clients know (ECDSA with P-256). `names`: host names and IP addresses.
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
