#include "identity/hash_tree.h"

#include <openssl/core_names.h>
#include <openssl/evp.h>

#include <algorithm>

#include "core/assert.h"

namespace starling::identity {

struct Hasher::Impl {
  std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)> hash{EVP_MD_CTX_new(), EVP_MD_CTX_free};
  std::unique_ptr<EVP_MAC, decltype(&EVP_MAC_free)> algorithm{
      EVP_MAC_fetch(nullptr, "HMAC", nullptr), EVP_MAC_free};
  std::unique_ptr<EVP_MAC_CTX, decltype(&EVP_MAC_CTX_free)> mac{EVP_MAC_CTX_new(algorithm.get()),
                                                                EVP_MAC_CTX_free};
};

Hasher::Hasher(core::BytesView hmac_key) : impl_{std::make_unique<Impl>()} {
  char name[] = "SHA256";
  const std::array parameters{OSSL_PARAM_construct_utf8_string(OSSL_MAC_PARAM_DIGEST, name, 0),
                              OSSL_PARAM_construct_end()};
  STARLING_ASSERT(EVP_DigestInit_ex2(impl_->hash.get(), EVP_sha256(), nullptr) == 1);
  STARLING_ASSERT(EVP_MAC_init(impl_->mac.get(),
                               reinterpret_cast<const unsigned char*>(hmac_key.data()),
                               hmac_key.size(), parameters.data()) == 1);
}

Hasher::~Hasher() = default;

Digest Hasher::sha256(core::BytesView bytes) {
  Digest digest;
  auto* const context = impl_->hash.get();
  const bool is_done =
      EVP_DigestInit_ex2(context, nullptr, nullptr) == 1 &&
      EVP_DigestUpdate(context, bytes.data(), bytes.size()) == 1 &&
      EVP_DigestFinal_ex(context, reinterpret_cast<unsigned char*>(digest.data()), nullptr) == 1;
  STARLING_ASSERT(is_done);
  return digest;
}

Digest Hasher::hmac(core::BytesView bytes) {
  Digest digest;
  auto* const context = impl_->mac.get();
  const bool is_done = EVP_MAC_init(context, nullptr, 0, nullptr) == 1 &&
                       EVP_MAC_update(context, reinterpret_cast<const unsigned char*>(bytes.data()),
                                      bytes.size()) == 1 &&
                       EVP_MAC_final(context, reinterpret_cast<unsigned char*>(digest.data()),
                                     nullptr, digest.size()) == 1;
  STARLING_ASSERT(is_done);
  return digest;
}

void HashTree::add(Digest leaf) {
  for (auto bits = size_++; bits % 2 == 1; bits /= 2) {
    leaf = parent_of(subtrees_.back(), leaf);
    subtrees_.pop_back();
  }
  subtrees_.push_back(leaf);
}

Digest HashTree::root() const {
  if (subtrees_.empty()) return hasher_->sha256("");
  auto right = subtrees_.back();
  for (auto at = subtrees_.size() - 1; at-- > 0;) right = parent_of(subtrees_[at], right);
  return right;
}

Digest HashTree::parent_of(const Digest& left, const Digest& right) const {
  std::array<char, 65> input{1};
  std::ranges::copy(right, std::ranges::copy(left, input.begin() + 1).out);
  return hasher_->sha256({input.data(), input.size()});
}

}
