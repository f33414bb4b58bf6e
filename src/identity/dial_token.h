#pragma once
// A hint at who has dialled, which costs the receiver one HMAC instead of a handshake. It travels
// as the server name of TLS (SNI), in the first packet:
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
