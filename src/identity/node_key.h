#pragma once
// A node's ML-DSA-65 key pair (FIPS 204). Other nodes identify it by the SHA-256 hash of the public
// key, and the node id is a prefix of that hash.

#include <cstddef>
#include <memory>

#include "core/bytes.h"
#include "core/ids.h"
#include "core/limits.h"
#include "core/result.h"

struct evp_pkey_st;  // An OpenSSL type.

namespace starling::identity {

inline constexpr std::size_t key_hash_bytes = core::limits::key_hash_bytes;
inline constexpr std::size_t public_key_bytes = 1952;
inline constexpr std::size_t signature_bytes = 3309;
inline constexpr std::size_t stored_key_bytes = 54;

class NodeKey {
 public:
  // Generates a new key. Fails only if OpenSSL does.
  static core::Result<NodeKey> make();
  // `stored` is the result of stored().
  static core::Result<NodeKey> from_stored(core::BytesView stored);
  // The same 32 secret bytes always give the same key.
  static core::Result<NodeKey> from_seed(core::BytesView seed);

  // Secret: the seed as PKCS #8, which `openssl pkey -inform DER` can read.
  core::Bytes stored() const;
  const core::Bytes& public_key() const { return public_key_; }
  const core::Bytes& hash() const { return hash_; }
  core::NodeId id() const;

  // Takes 1 ms, sometimes 5: call it on a worker. A signature that was made for one use is not
  // valid for another.
  core::Result<core::Bytes> sign(core::BytesView message, const char* use) const;
  // 32 secret bytes that only the owner of this key can derive, different for each use.
  core::Bytes secret_for(const char* use) const;

  evp_pkey_st* handle() const { return key_.get(); }

 private:
  explicit NodeKey(evp_pkey_st* key);

  std::shared_ptr<evp_pkey_st> key_;  // Shared by copies. OpenSSL never changes it.
  core::Bytes public_key_;
  core::Bytes hash_;
};

core::Bytes hash_of_key(core::BytesView public_key);
core::NodeId id_of_key(core::BytesView key_hash);
// The hash of the public part of an OpenSSL key; empty if it is not an ML-DSA-65 key.
core::Bytes hash_of_key(evp_pkey_st* key);

// Takes 0.2 ms.
bool is_signed_by(core::BytesView public_key, core::BytesView message, const char* use,
                  core::BytesView signature);

core::Bytes sha256(core::BytesView bytes);
// Returns 40 lower-case hex digits. SHA-1 is insecure, but Redis uses it to identify scripts.
std::string sha1_in_hex(core::BytesView bytes);
core::Bytes hmac_sha256(core::BytesView key, core::BytesView message);
// From the system's random generator. Ends the process if there are none.
core::Bytes random_bytes(std::size_t count);

}
