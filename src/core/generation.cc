#include "core/generation.h"

#include <array>
#include <bit>

#include "core/little_endian.h"

namespace starling::core {
namespace {

constexpr char with_origin = 1;
constexpr char with_deadline = 2;

}

void append_generation(Bytes& to, const Generation& generation) {
  const auto& [id, deadline_ms] = generation;
  std::array<char, generation_bytes_max> bytes;
  char* end = put_little_endian(bytes.data(), std::byteswap(id.hlc.value));
  *end++ = static_cast<char>((id.origin ? with_origin : 0) | (deadline_ms ? with_deadline : 0));
  if (id.origin) end = put_little_endian(end, id.origin.value);
  if (deadline_ms != 0) end = put_little_endian(end, deadline_ms);
  to.append(bytes.data(), static_cast<std::size_t>(end - bytes.data()));
}

std::optional<Generation> take_generation(BytesView& bytes) {
  if (bytes.size() < generation_bytes_min) return std::nullopt;
  Generation generation{{{std::byteswap(little_endian_at(bytes))}, {}}};
  const auto flags = bytes[8];
  bytes.remove_prefix(generation_bytes_min);
  const auto take = [&](char flag, std::uint64_t& number) {
    if ((flags & flag) == 0) return true;
    if (bytes.size() < 8) return false;
    number = little_endian_at(bytes);
    bytes.remove_prefix(8);
    return number != 0;
  };
  const bool is_whole = (flags & ~(with_origin | with_deadline)) == 0 &&
                        take(with_origin, generation.id.origin.value) &&
                        take(with_deadline, generation.deadline_ms);
  return is_whole ? std::optional{generation} : std::nullopt;
}

}
