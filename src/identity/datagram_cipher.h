#pragma once
// Encrypts and authenticates datagrams in one direction: AES-256-GCM (NIST SP 800-38D).

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>

#include "core/bytes.h"

struct evp_cipher_ctx_st;  // An OpenSSL type.

namespace starling::identity {

inline constexpr std::size_t datagram_key_bytes = 32;
inline constexpr std::size_t datagram_tag_bytes = 16;

class DatagramCipher {
 public:
  enum class Use { seal, open };

  // `key` has datagram_key_bytes and serves one direction between two nodes.
  DatagramCipher(core::BytesView key, Use use);

  // Appends the tag. `number` must never repeat under one key. `head` is authenticated, too, but
  // not contained in the result.
  core::Bytes seal(std::uint64_t number, core::BytesView head, core::BytesView plain);
  // None if anything was altered.
  std::optional<core::Bytes> open(std::uint64_t number, core::BytesView head,
                                  core::BytesView sealed);

 private:
  std::unique_ptr<evp_cipher_ctx_st, void (*)(evp_cipher_ctx_st*)> context_;
};

}
