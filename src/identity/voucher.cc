#include "identity/voucher.h"

#include <utility>

#include "core/little_endian.h"

namespace starling::identity {
namespace {

constexpr auto voucher_use = "starling/voucher/v2";
constexpr std::size_t voucher_head_bytes = voucher_bytes - public_key_bytes - signature_bytes;

}

core::Result<core::Bytes> make_voucher(const NodeKey& signer_key, const VoucherTerms& terms) {
  const auto head = core::little_endian(terms.signer.value) + core::little_endian(terms.token) +
                    core::little_endian(terms.expulsions) + static_cast<char>(terms.kind);
  const auto signature = signer_key.sign(head + terms.key, voucher_use);
  if (!signature) return signature;
  return head + signer_key.public_key() + *signature;
}

core::Result<Voucher> first_voucher(core::BytesView chain, core::BytesView key) {
  if (chain.size() < voucher_bytes)
    return core::fail(core::Errc::malformed, "no member vouches for this node");
  const auto head = chain.substr(0, voucher_head_bytes);
  const auto public_key = chain.substr(head.size(), public_key_bytes);
  const auto signature = chain.substr(head.size() + public_key.size(), signature_bytes);
  if (!is_signed_by(public_key, core::Bytes{head}.append(key), voucher_use, signature))
    return core::fail(core::Errc::refused, "its voucher is for another key");
  return Voucher{{.kind = static_cast<VoucherKind>(head.back()),
                  .signer = core::NodeId{core::little_endian_at(head, 0)},
                  .key = core::Bytes{key},
                  .expulsions = core::little_endian_at(head, 16),
                  .token = core::little_endian_at(head, 8)},
                 hash_of_key(public_key)};
}

VoucherVerdict judge(const VoucherTerms& voucher, Bearer bearer, const VoucherFacts& facts) {
  using enum VoucherVerdict;
  if (!voucher.signer) return refused;  // In a roster, the id zero matches any member.
  const bool is_own = voucher.signer == bearer.id;
  // A listed member is not admitted again: that would bring back a key that it has replaced.
  const bool can_admit =
      facts.is_signer_member && !is_own && !bearer.is_listed && bearer.id == id_of_key(voucher.key);
  switch (voucher.kind) {
    case VoucherKind::key_change:
      if (!is_own) return refused;
      return facts.is_signer_member ? changes_key : needs_earlier;
    case VoucherKind::new_id:
      return can_admit ? admits : refused;
    // A thief could collect the next two kinds, and use them after its expulsion.
    case VoucherKind::invitation:
      return can_admit && facts.expulsions <= voucher.expulsions ? admits : refused;
    case VoucherKind::token:
      return can_admit && !facts.is_token_revoked ? admits : refused;
  }
  return refused;
}

ProvedKeys follow_vouchers(core::BytesView chain, const core::Bytes& key, Bearer bearer,
                           const std::function<VoucherFacts(const Voucher&)>& facts_of) {
  std::vector<core::Bytes> keys{key};
  while (const auto voucher = first_voucher(chain, keys.front())) {
    const auto verdict = judge(*voucher, bearer, facts_of(*voucher));
    if (verdict == VoucherVerdict::refused) break;
    if (verdict == VoucherVerdict::admits) return {std::move(keys), voucher->signer};
    keys.insert(keys.begin(), voucher->signer_key);
    if (verdict == VoucherVerdict::changes_key) return {std::move(keys)};
    chain.remove_prefix(voucher_bytes);
  }
  return {};
}

}
