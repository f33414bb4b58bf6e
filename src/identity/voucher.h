#pragma once
// A voucher is a member's signature over a key that other members do not know yet. Only judge()
// decides what a voucher proves. See README.md for a table of the rules.

#include <cstdint>
#include <functional>
#include <vector>

#include "core/bytes.h"
#include "core/ids.h"
#include "core/result.h"
#include "identity/node_key.h"

namespace starling::identity {

enum class VoucherKind : std::uint8_t {
  key_change,  // The signer keeps its id, and takes the key.
  new_id,      // The signer's store takes the id of the key: see node/api/entry.h.
  invitation,  // The host with the key has shown an invitation.
  token,       // The host with the key has proved a join token.
};

// The expulsions that a roster contains.
struct KnownExpulsions {
  std::uint64_t count = 0;
  // A one-way hash of them, because strangers can see vouchers. Zero in a voucher of release 0.4.
  std::uint64_t digest = 0;
};

// All of this is signed. It also determines the subject: the signer for a change of key, and
// otherwise the id that follows from `key`.
struct VoucherTerms {
  VoucherKind kind;
  core::NodeId signer;
  core::Bytes key;               // The hash of the subject's key.
  KnownExpulsions expulsions{};  // For an invitation: the signer's. For a token: their digest.
  std::uint64_t token = 0;       // For a token: its id.
};

struct Voucher : VoucherTerms {
  core::Bytes signer_key;  // The hash of the key that signed.

  // The member that has admitted the subject. Zero for a change of key, and if self-signed.
  core::NodeId inviter() const {
    return kind == VoucherKind::key_change || signer_key == key ? core::NodeId{} : signer;
  }
};

// Signer, two numbers that depend on the kind, and the kind; the signer's public key; the
// signature.
inline constexpr std::size_t voucher_bytes = 8 + 8 + 8 + 1 + public_key_bytes + signature_bytes;

// Signs: call it on a worker.
core::Result<core::Bytes> make_voucher(const NodeKey& signer_key, const VoucherTerms& terms);
// Fails unless the chain begins with a voucher for `key`. Checks only the signature.
core::Result<Voucher> first_voucher(core::BytesView chain, core::BytesView key);

// The node that shows a voucher.
struct Bearer {
  core::NodeId id;
  bool is_listed = false;  // The roster has this id, with another key.
};

// What the judging node's roster says about a voucher.
struct VoucherFacts {
  bool is_signer_member = false;  // With the key that signed.
  KnownExpulsions expulsions{};
  bool is_token_revoked = false;
  bool is_signer_listed = false;  // With any key.
  bool is_signer_removed = false;
  bool has_return_key = false;  // The signer was removed as absent, and its host may return.
  bool is_return_key = false;   // That is the key that signed.
};

enum class VoucherVerdict : std::uint8_t {
  refused,
  admits,         // The bearer is a new member, and this is its first key.
  changes_key,    // The bearer is a member, and this is its next key.
  needs_earlier,  // A change of key or id. It counts if another voucher proves the signer's key.
  removed,        // A new id for the store of a removed member.
};
VoucherVerdict judge(const VoucherTerms& voucher, Bearer bearer, const VoucherFacts& facts);

struct ProvedKeys {
  std::vector<core::Bytes> keys{};  // Oldest first. Empty: the chain proves nothing.
  core::NodeId inviter{};           // Zero if the roster has the oldest key.
  bool is_removed = false;          // The chain claims a former id that was removed.
};
// Follows a chain back from the bearer's present `key` to a key that the roster has, or to its
// admission. The bearer may have changed its key or id several times since this node last heard of
// it.
ProvedKeys follow_vouchers(core::BytesView chain, const core::Bytes& key, Bearer bearer,
                           const std::function<VoucherFacts(const Voucher&)>& facts_of);

}
