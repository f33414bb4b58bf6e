#include "identity/join_token.h"

#include <fmt/core.h>

#include <algorithm>
#include <set>
#include <string>

#include "identity/limits.h"
#include "identity/satellite_invitation.h"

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
  // All satellites of a scope may know that, so it must never admit a member.
  if (SatelliteInvitation::is_one(text))
    return bad_token("not be an invitation for satellites, which belongs in [peers] join");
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
  return key_proved_by(proof, binding, token_proof_use);
}

core::Bytes key_proved_by(core::BytesView proof, core::BytesView binding, const char* use) {
  if (proof.size() != token_proof_bytes) return {};
  const auto public_key = proof.substr(0, public_key_bytes);
  if (!is_signed_by(public_key, binding, use, proof.substr(public_key_bytes))) return {};
  return hash_of_key(public_key);
}

core::Bytes token_answer(core::BytesView answer_key, core::BytesView binding) {
  return hmac_sha256(answer_key, binding);
}

}
