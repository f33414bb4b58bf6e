#include "tools/starling/format/checksum.h"

#include <openssl/evp.h>

#include <array>
#include <cstdlib>

#include "text/encoding.h"

namespace starling::cli {
namespace {

// These calls fail only if memory runs out.
void demand_success(int result) {
  if (result != 1) std::abort();
}

}

void Checksum::Free::operator()(EVP_MD_CTX* context) const { EVP_MD_CTX_free(context); }

Checksum::Checksum() : context_{EVP_MD_CTX_new()} {
  demand_success(EVP_DigestInit_ex(context_.get(), EVP_sha256(), nullptr));
}

void Checksum::add(std::string_view bytes) {
  demand_success(EVP_DigestUpdate(context_.get(), bytes.data(), bytes.size()));
}

std::string Checksum::text() const {
  const std::unique_ptr<EVP_MD_CTX, Free> copy{EVP_MD_CTX_dup(context_.get())};
  std::array<unsigned char, 32> digest{};
  demand_success(EVP_DigestFinal_ex(copy.get(), digest.data(), nullptr));
  return text::to_hex(std::string{digest.begin(), digest.end()});
}

}
