#include "tools/starling/format/signature.h"

#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/params.h>

#include <array>
#include <memory>

#include "tools/starling/format/checksum.h"

namespace starling::cli {
namespace {

const unsigned char* raw(std::string_view bytes) {
  return reinterpret_cast<const unsigned char*>(bytes.data());
}

}

bool is_signed_by(std::string_view public_key, std::string_view text, std::string_view use,
                  std::string_view signature) {
  const std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)> key{
      EVP_PKEY_new_raw_public_key_ex(nullptr, "ML-DSA-65", nullptr, raw(public_key),
                                     public_key.size()),
      EVP_PKEY_free};
  const std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)> context{EVP_MD_CTX_new(),
                                                                        EVP_MD_CTX_free};
  std::string context_string{use};
  const std::array parameters{
      OSSL_PARAM_construct_octet_string(OSSL_SIGNATURE_PARAM_CONTEXT_STRING, context_string.data(),
                                        context_string.size()),
      OSSL_PARAM_construct_end()};
  const bool is_valid = key &&
                        EVP_DigestVerifyInit_ex(context.get(), nullptr, nullptr, nullptr, nullptr,
                                                key.get(), parameters.data()) == 1 &&
                        EVP_DigestVerify(context.get(), raw(signature), signature.size(), raw(text),
                                         text.size()) == 1;
  ERR_clear_error();
  return is_valid;
}

std::string hash_text(std::string_view bytes) {
  Checksum checksum;
  checksum.add(bytes);
  return checksum.text();
}

}
