#pragma once
// Checks the hashes by which operators name decisions.

#include <cstddef>

#include "core/bytes.h"

namespace starling::resp::commands {

// Whether `text` is the beginning of a decision's hash, with at least this many digits.
inline bool is_decision_hash(core::BytesView text, std::size_t digits_min) {
  return text.size() >= digits_min && text.size() <= 64 &&
         text.find_first_not_of("0123456789abcdef") == text.npos;
}

}
