#include "identity/dial_token.h"

#include "core/hex.h"
#include "identity/node_key.h"

namespace starling::identity {
namespace {

constexpr std::size_t field_digits = 16;
constexpr std::size_t token_digits = 3 * field_digits;
constexpr std::string_view token_suffix = ".starling";

std::string token_field(core::BytesView secret, core::BytesView nonce) {
  return core::to_hex(hmac_sha256(secret, "starling/dial/v1" + core::Bytes{nonce}))
      .substr(0, field_digits);
}

}

std::string DialToken::make(core::BytesView cluster_secret, core::BytesView key_hash) {
  const auto fresh = core::to_hex(random_bytes(field_digits / 2));
  return fresh + token_field(cluster_secret, fresh) + token_field(key_hash, fresh) +
         std::string{token_suffix};
}

std::optional<DialToken> DialToken::find(core::BytesView bytes) {
  const auto end = bytes.find(token_suffix, token_digits);
  if (end == bytes.npos) return std::nullopt;
  return DialToken{bytes.substr(end - token_digits, token_digits)};
}

core::BytesView DialToken::nonce() const {
  return core::BytesView{digits_}.substr(0, field_digits);
}

bool DialToken::is_of_cluster(core::BytesView cluster_secret) const {
  return digits_.substr(field_digits, field_digits) == token_field(cluster_secret, nonce());
}

bool DialToken::is_of_key(core::BytesView key_hash) const {
  return digits_.ends_with(token_field(key_hash, nonce()));
}

}
