#pragma once
// Byte strings. Keys and values are raw bytes with no character encoding. Both types are aliases of
// standard types, so literals, maps and views work as usual.

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "text/words.h"

namespace starling::core {

using Bytes = std::string;
using BytesView = std::string_view;

// Sets `to` to these parts, one after the other, and reuses its memory. No part may lie in `to`.
// It allocates at most once.
template <typename... Views>
void assign_concatenation(Bytes& to, const Views&... parts) {
  to.clear();
  to.resize_and_overwrite((parts.size() + ...), [&](char* out, std::size_t bytes) {
    ((out += BytesView{parts.data(), parts.size()}.copy(out, parts.size())), ...);
    return bytes;
  });
}
template <typename... Views>
Bytes concatenate(const Views&... parts) {
  Bytes whole;
  assign_concatenation(whole, parts...);
  return whole;
}

// The smallest string above every string that starts with `prefix`. Empty if there is none (every
// byte of `prefix` is 0xFF); as the end of a range, an empty string means "no upper end".
Bytes end_of_prefix(BytesView prefix);

using text::split;

// Without the spaces, tabs and line ends around it.
BytesView trimmed(BytesView text);

// Ignores the case of ASCII letters only. `lower_case` must not contain upper-case letters.
bool equals_ignoring_case(BytesView text, std::string_view lower_case);

}
