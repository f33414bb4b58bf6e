#pragma once
// A hint about who is connecting, which the receiver can check with one HMAC instead of a full
// handshake. It is sent in the first packet as the TLS server name (SNI):
//
//   nonce | HMAC with the cluster's secret | HMAC with the hash of the sender's key | ".starling"
//
// A token only decides which connections get a handshake. The handshake authenticates the peer.

#include <optional>
#include <string>

#include "core/bytes.h"

namespace starling::identity {

class DialToken {
 public:
  static std::string make(core::BytesView cluster_secret, core::BytesView key_hash);
  // Searches the first bytes of a connection.
  static std::optional<DialToken> find(core::BytesView bytes);

  core::BytesView nonce() const;
  bool is_of_cluster(core::BytesView cluster_secret) const;
  bool is_of_key(core::BytesView key_hash) const;

 private:
  explicit DialToken(core::BytesView digits) : digits_{digits} {}

  std::string digits_;
};

}
