#pragma once
// Verifies a node's signature offline.

#include <string>
#include <string_view>

namespace starling::cli {

// ML-DSA-65 (FIPS 204) over the whole text, with `use` as its context.
bool is_signed_by(std::string_view public_key, std::string_view text, std::string_view use,
                  std::string_view signature);
// The SHA-256 in hexadecimal digits.
std::string hash_text(std::string_view bytes);

}
