#include "identity/join_token.h"

#include <fmt/core.h>

#include <algorithm>
#include <set>
#include <string>

#include "identity/limits.h"

namespace starling::identity {
namespace {

constexpr auto token_proof_use = "starling/token-proof/v1";

std::unexpected<core::Error> bad_token(const std::string& rule) {
  return core::fail(core::Errc::malformed,
                    "a token must " + rule + "; generate one with starling cluster token create");
}

}

core::Result<JoinToken> JoinToken::parse(std::string_view text) {
  text = core::trimmed(text);
  if (text.size() < limits::token_bytes_min || text.size() > limits::token_bytes_max) {
    return bad_token(
        fmt::format("have {} to {} characters", limits::token_bytes_min, limits::token_bytes_max));
  }
  if (!std::ranges::all_of(text, [](char letter) { return letter > ' ' && letter <= '~'; }))
    return bad_token("be one word of printable ASCII characters");
  if (std::set<char>(text.begin(), text.end()).size() < limits::token_distinct_min)
    return bad_token("be random");
  const auto key = STARLING_TRY(NodeKey::from_seed(hmac_sha256("starling/token/v1", text)));
  return JoinToken{key};
}

core::Result<core::Bytes> JoinToken::prove(core::BytesView binding) const {
  const auto signature = STARLING_TRY(key_.sign(binding, token_proof_use));
  return key_.public_key() + signature;
}

core::Bytes token_proved_by(core::BytesView proof, core::BytesView binding) {
  if (proof.size() != token_proof_bytes) return {};
  const auto public_key = proof.substr(0, public_key_bytes);
  if (!is_signed_by(public_key, binding, token_proof_use, proof.substr(public_key_bytes)))
    return {};
  return hash_of_key(public_key);
}

core::Bytes token_answer(core::BytesView answer_key, core::BytesView binding) {
  return hmac_sha256(answer_key, binding);
}

}
