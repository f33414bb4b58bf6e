#include "identity/signed_text.h"

#include <algorithm>

namespace starling::identity {
namespace {

// The first byte, for the format. Then public key, signature, and text.
constexpr char mark = '1';
constexpr std::size_t before_text = 1 + public_key_bytes + signature_bytes;

}

core::Result<core::Bytes> sign_text(const NodeKey& key, core::BytesView text, const char* use) {
  auto signature = STARLING_TRY(key.sign(text, use));
  return core::Bytes(1, mark).append(key.public_key()).append(signature).append(text);
}

core::BytesView text_of_signed(core::BytesView bytes) {
  return bytes.substr(std::min(before_text, bytes.size()));
}

core::Result<SignedText> read_signed_text(core::BytesView bytes, const char* use) {
  if (!bytes.starts_with(mark) || bytes.size() < before_text) {
    return core::fail(core::Errc::malformed, "the text is not signed");
  }
  const auto key = bytes.substr(1, public_key_bytes);
  const auto signature = bytes.substr(1 + public_key_bytes, signature_bytes);
  const auto text = bytes.substr(before_text);
  if (!is_signed_by(key, text, use, signature)) {
    return core::fail(core::Errc::malformed, "the signature does not match the text");
  }
  return SignedText{hash_of_key(key), core::Bytes{text}};
}

}
