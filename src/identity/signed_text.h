#pragma once
// Text signed by a node, which is the form in which policy documents are replicated. It includes
// the signer's public key, so its integrity can be checked without other data. A valid signature
// does not imply that the signer is a member.

#include "core/bytes.h"
#include "core/result.h"
#include "identity/node_key.h"

namespace starling::identity {

struct SignedText {
  core::Bytes signer;  // The hash of its key.
  core::Bytes text;
};

// Takes 1 ms.
core::Result<core::Bytes> sign_text(const NodeKey& key, core::BytesView text, const char* use);
// Fails with `malformed` if a byte was changed, or the text was signed for another use.
core::Result<SignedText> read_signed_text(core::BytesView bytes, const char* use);
// The text alone, for readers to whom the signature does not matter. Empty if there is none.
core::BytesView text_of_signed(core::BytesView bytes);

}
