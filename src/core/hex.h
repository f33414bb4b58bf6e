#pragma once
// Formats bytes as hexadecimal text. For numbers, see core/ids.h.

#include <string>

#include "core/bytes.h"

namespace starling::core {

// Two lower-case digits for each byte.
std::string to_hex(BytesView bytes);

}
