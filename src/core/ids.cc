#include "core/ids.h"

#include <fmt/core.h>

#include "text/numbers.h"

namespace starling::core {

std::string to_hex(std::uint64_t value) { return fmt::format("{:016x}", value); }

std::optional<std::uint64_t> from_hex(std::string_view text) {
  return text.size() > 16 ? std::nullopt : text::parse_number(text, 16);
}

}
