#include "identity/voucher.h"

#include "core/little_endian.h"

namespace starling::identity {
namespace {

constexpr auto voucher_use = "starling/voucher/v2";
constexpr std::size_t voucher_head_bytes = voucher_bytes - public_key_bytes - signature_bytes;

// The two numbers in the head are the token and the count of expulsions. The digest takes the place
// that the kind leaves unused, which release 0.4 ignores.
core::Bytes head_of(const VoucherTerms& terms) {
  const auto& [count, digest] = terms.expulsions;
  const bool is_token = terms.kind == VoucherKind::token;
  return core::little_endian(terms.signer.value) +
         core::little_endian(is_token ? terms.token : digest) +
         core::little_endian(is_token ? digest : count) + static_cast<char>(terms.kind);
}

VoucherTerms terms_of(core::BytesView head, core::BytesView key) {
  const auto kind = static_cast<VoucherKind>(head.back());
  const core::NodeId signer{core::little_endian_at(head, 0)};
  const auto first = core::little_endian_at(head, 8);
  const auto second = core::little_endian_at(head, 16);
  if (kind == VoucherKind::token)
    return {kind, signer, core::Bytes{key}, {.digest = second}, first};
  return {kind, signer, core::Bytes{key}, {.count = second, .digest = first}};
}

// A member that has missed an expulsion still trusts the expelled host, which can give it a token
// of its own, or forged expulsions that raise its count. Only equal digests rule that out.
bool may_have_missed_expulsion(const VoucherTerms& voucher, const KnownExpulsions& ours) {
  if (ours.count == 0) return false;
  if (voucher.expulsions.digest != 0) return voucher.expulsions.digest != ours.digest;
  // The signer ran release 0.4.
  return voucher.kind == VoucherKind::invitation && voucher.expulsions.count < ours.count;
}

}

core::Result<core::Bytes> make_voucher(const NodeKey& signer_key, const VoucherTerms& terms) {
  const auto head = head_of(terms);
  const auto signature = STARLING_TRY(signer_key.sign(head + terms.key, voucher_use));
  return head + signer_key.public_key() + signature;
}

core::Result<Voucher> first_voucher(core::BytesView chain, core::BytesView key) {
  if (chain.size() < voucher_bytes)
    return core::fail(core::Errc::malformed, "no member vouches for this node");
  const auto head = chain.substr(0, voucher_head_bytes);
  const auto public_key = chain.substr(head.size(), public_key_bytes);
  const auto signature = chain.substr(head.size() + public_key.size(), signature_bytes);
  if (!is_signed_by(public_key, core::Bytes{head}.append(key), voucher_use, signature))
    return core::fail(core::Errc::refused, "its voucher is for another key");
  return Voucher{terms_of(head, key), hash_of_key(public_key)};
}

VoucherVerdict judge(const VoucherTerms& voucher, Bearer bearer, const VoucherFacts& facts) {
  using enum VoucherVerdict;
  if (!voucher.signer) return refused;  // In a roster, the id zero matches any member.
  const bool is_own = voucher.signer == bearer.id;
  // A listed member is not admitted again: that would bring back a key that it has replaced.
  const bool is_new = !is_own && !bearer.is_listed && bearer.id == id_of_key(voucher.key);
  const bool can_admit = is_new && facts.is_signer_member;
  switch (voucher.kind) {
    case VoucherKind::key_change:
      if (!is_own) return refused;
      // A host may have changed its key while it was away.
      return facts.is_signer_member || facts.is_return_key ? changes_key : needs_earlier;
    case VoucherKind::new_id:
      if (!is_new) return refused;
      if (facts.is_return_key) return admits;
      if (facts.has_return_key) return needs_earlier;
      if (facts.is_signer_removed) return removed;
      return can_admit ? admits : needs_earlier;
    // A thief could collect the next two kinds, and use them after its expulsion.
    case VoucherKind::token:
      if (facts.is_token_revoked) return refused;
      [[fallthrough]];
    case VoucherKind::invitation:
      return can_admit && !may_have_missed_expulsion(voucher, facts.expulsions) ? admits : refused;
  }
  return refused;
}

ProvedKeys follow_vouchers(core::BytesView chain, const core::Bytes& key, Bearer bearer,
                           const std::function<VoucherFacts(const Voucher&)>& facts_of) {
  using enum VoucherVerdict;
  ProvedKeys proved{{key}};
  auto signed_key = key;
  bool has_removed_id = false;
  while (const auto voucher = first_voucher(chain, signed_key)) {
    const auto facts = facts_of(*voucher);
    const auto verdict = judge(*voucher, bearer, facts);
    has_removed_id |= verdict != refused && facts.is_signer_removed;
    if (verdict == refused || verdict == removed) break;
    // Beyond the bearer's admission, the chain concerns its former ids.
    if (voucher->kind != VoucherKind::key_change) {
      if (!proved.inviter) proved.inviter = voucher->signer;
      bearer = {voucher->signer, facts.is_signer_listed};
    } else if (!proved.inviter) {
      proved.keys.insert(proved.keys.begin(), voucher->signer_key);
    }
    // The caller must know whose key was used, so that it cannot be used again.
    if (facts.is_return_key) proved.inviter = voucher->signer;
    if (verdict != needs_earlier) return proved;
    signed_key = voucher->signer_key;
    chain.remove_prefix(voucher_bytes);
  }
  return {.is_removed = has_removed_id};
}

}
