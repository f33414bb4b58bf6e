#pragma once
// Formats bytes as hexadecimal text. For numbers, see core/ids.h.

#include "text/encoding.h"

namespace starling::core {

using text::to_hex;

}
