#include "identity/node_key.h"

#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/params.h>
#include <openssl/rand.h>
#include <openssl/sha.h>
#include <openssl/x509.h>

#include <array>
#include <cstring>

#include "core/assert.h"
#include "core/hex.h"
#include "core/little_endian.h"

namespace starling::identity {
namespace {

constexpr auto algorithm = "ML-DSA-65";
constexpr std::size_t seed_bytes = 32;
// The fixed beginning of a PKCS #8 document that holds only the seed of an ML-DSA-65 key (RFC
// 9881).
constexpr std::array<unsigned char, stored_key_bytes - seed_bytes> stored_head{
    0x30, 0x34, 0x02, 0x01, 0x00, 0x30, 0x0b, 0x06, 0x09, 0x60, 0x86,
    0x48, 0x01, 0x65, 0x03, 0x04, 0x03, 0x12, 0x04, 0x22, 0x80, 0x20};

const unsigned char* raw(core::BytesView bytes) {
  return reinterpret_cast<const unsigned char*>(bytes.data());
}
unsigned char* raw(core::Bytes& bytes) { return reinterpret_cast<unsigned char*>(bytes.data()); }

using DigestContext = std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)>;

// FIPS 204 calls this the context of a signature.
std::array<OSSL_PARAM, 2> parameters_for(const char* use) {
  return {OSSL_PARAM_construct_octet_string(OSSL_SIGNATURE_PARAM_CONTEXT_STRING,
                                            const_cast<char*>(use), std::strlen(use)),
          OSSL_PARAM_construct_end()};
}

core::Bytes public_part(evp_pkey_st* key) {
  core::Bytes bytes(public_key_bytes, '\0');
  auto size = bytes.size();
  if (EVP_PKEY_get_raw_public_key(key, raw(bytes), &size) != 1) size = 0;
  bytes.resize(size);
  return bytes;
}

core::Bytes stored_form_of(core::BytesView seed) {
  STARLING_ASSERT(seed.size() == seed_bytes);
  core::Bytes bytes{reinterpret_cast<const char*>(stored_head.data()), stored_head.size()};
  return bytes += seed;
}

core::Bytes seed_of(evp_pkey_st* key) {
  core::Bytes seed(seed_bytes, '\0');
  std::size_t size = 0;
  const bool is_read = EVP_PKEY_get_octet_string_param(key, OSSL_PKEY_PARAM_ML_DSA_SEED, raw(seed),
                                                       seed.size(), &size) == 1;
  STARLING_ASSERT(is_read && size == seed_bytes);
  return seed;
}

}

NodeKey::NodeKey(evp_pkey_st* key)
    : key_{key, EVP_PKEY_free}, public_key_{public_part(key)}, hash_{hash_of_key(public_key_)} {
  STARLING_ASSERT(public_key_.size() == public_key_bytes);
}

core::Result<NodeKey> NodeKey::make() {
  auto* const key = EVP_PKEY_Q_keygen(nullptr, nullptr, algorithm);
  if (key == nullptr) {
    ERR_clear_error();
    return core::fail(core::Errc::unavailable,
                      "OpenSSL cannot generate an ML-DSA-65 key; version 3.5 or later is required");
  }
  return NodeKey{key};
}

core::Result<NodeKey> NodeKey::from_stored(core::BytesView stored) {
  const auto* at = raw(stored);
  auto* const key = d2i_AutoPrivateKey(
      nullptr, &at, static_cast<long>(stored.size()));  // NOLINT: OpenSSL's type.
  ERR_clear_error();
  if (key == nullptr) return core::fail(core::Errc::malformed, "it does not contain a private key");
  if (EVP_PKEY_is_a(key, algorithm) != 1) {
    EVP_PKEY_free(key);
    return core::fail(core::Errc::malformed, "its key is not an ML-DSA-65 key");
  }
  return NodeKey{key};
}

core::Result<NodeKey> NodeKey::from_seed(core::BytesView seed) {
  return from_stored(stored_form_of(seed));
}

core::Bytes NodeKey::stored() const { return stored_form_of(seed_of(key_.get())); }

core::NodeId NodeKey::id() const { return id_of_key(hash_); }

core::Result<core::Bytes> NodeKey::sign(core::BytesView message, const char* use) const {
  const DigestContext context{EVP_MD_CTX_new(), EVP_MD_CTX_free};
  const auto parameters = parameters_for(use);
  core::Bytes signature(signature_bytes, '\0');
  auto size = signature.size();
  if (EVP_DigestSignInit_ex(context.get(), nullptr, nullptr, nullptr, nullptr, key_.get(),
                            parameters.data()) != 1 ||
      EVP_DigestSign(context.get(), raw(signature), &size, raw(message), message.size()) != 1) {
    ERR_clear_error();
    return core::fail(core::Errc::unavailable, "OpenSSL could not create a signature");
  }
  signature.resize(size);
  return signature;
}

core::Bytes NodeKey::secret_for(const char* use) const {
  return hmac_sha256(seed_of(key_.get()), use);
}

core::Bytes hash_of_key(core::BytesView public_key) { return sha256(public_key); }

core::Bytes hash_of_key(evp_pkey_st* key) {
  if (key == nullptr || EVP_PKEY_is_a(key, algorithm) != 1) return {};
  return hash_of_key(public_part(key));
}

core::NodeId id_of_key(core::BytesView key_hash) {
  return {core::from_little_endian(key_hash.substr(0, 8))};
}

bool is_signed_by(core::BytesView public_key, core::BytesView message, const char* use,
                  core::BytesView signature) {
  const std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)> key{
      EVP_PKEY_new_raw_public_key_ex(nullptr, algorithm, nullptr, raw(public_key),
                                     public_key.size()),
      EVP_PKEY_free};
  const DigestContext context{EVP_MD_CTX_new(), EVP_MD_CTX_free};
  const auto parameters = parameters_for(use);
  const bool is_valid = key &&
                        EVP_DigestVerifyInit_ex(context.get(), nullptr, nullptr, nullptr, nullptr,
                                                key.get(), parameters.data()) == 1 &&
                        EVP_DigestVerify(context.get(), raw(signature), signature.size(),
                                         raw(message), message.size()) == 1;
  ERR_clear_error();
  return is_valid;
}

core::Bytes sha256(core::BytesView bytes) {
  core::Bytes hash(SHA256_DIGEST_LENGTH, '\0');
  SHA256(raw(bytes), bytes.size(), raw(hash));
  return hash;
}

std::string sha1_in_hex(core::BytesView bytes) {
  core::Bytes hash(SHA_DIGEST_LENGTH, '\0');
  SHA1(raw(bytes), bytes.size(), raw(hash));
  return core::to_hex(hash);
}

core::Bytes hmac_sha256(core::BytesView key, core::BytesView message) {
  core::Bytes code(SHA256_DIGEST_LENGTH, '\0');
  unsigned size = 0;
  const auto* const made = HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
                                raw(message), message.size(), raw(code), &size);
  STARLING_ASSERT(made != nullptr && size == code.size());
  return code;
}

core::Bytes random_bytes(std::size_t count) {
  core::Bytes bytes(count, '\0');
  STARLING_ASSERT(RAND_bytes(raw(bytes), static_cast<int>(count)) == 1);
  return bytes;
}

}
