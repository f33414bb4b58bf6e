#pragma once
// A join token is a random secret that lets hosts join through any member. It is never sent to a
// peer. Two keys are derived from it:
//
//   an ML-DSA-65 key pair   the host signs the session; members store the hash of the public key
//   the answer key          the member answers with an HMAC of the session; members store this key
//
// This means that a roster or a backup is not enough to join, even with a captured proof. Both
// proofs cover TlsSession::binding(), so they cannot be replayed or relayed.

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "core/bytes.h"
#include "core/result.h"
#include "identity/node_key.h"

namespace starling::identity {

inline constexpr std::size_t token_proof_bytes = public_key_bytes + signature_bytes;

class JoinToken {
 public:
  // Ignores white space around `text`. The error is a sentence that does not quote it.
  static core::Result<JoinToken> parse(std::string_view text);

  // The public name of the token.
  std::uint64_t id() const { return key_.id().value; }
  const core::Bytes& key_hash() const { return key_.hash(); }
  core::Bytes answer_key() const { return key_.secret_for("starling/token-answer/v1"); }
  // Signs: call it on a worker.
  core::Result<core::Bytes> prove(core::BytesView binding) const;

 private:
  explicit JoinToken(const NodeKey& key) : key_{key} {}

  NodeKey key_;
};

// The key_hash() of the token that has made `proof` for this binding; empty if there is none.
core::Bytes token_proved_by(core::BytesView proof, core::BytesView binding);
// The same for a proof that was signed for another `use`.
core::Bytes key_proved_by(core::BytesView proof, core::BytesView binding, const char* use);
// The member's proof.
core::Bytes token_answer(core::BytesView answer_key, core::BytesView binding);

}
