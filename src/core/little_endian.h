#pragma once
// Encodes unsigned integers for the storage and wire formats, least significant byte first.

#include <algorithm>
#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <cstring>

#include "core/bytes.h"

namespace starling::core {

// Appends the low `width` bytes of `number`; at most 8.
inline void append_little_endian(Bytes& to, std::uint64_t number, std::size_t width) {
  if constexpr (std::endian::native == std::endian::big) number = std::byteswap(number);
  to.append(reinterpret_cast<const char*>(&number), width);
}

// Writes 8 bytes at `out`, and returns their end.
inline char* put_little_endian(char* out, std::uint64_t number) {
  if constexpr (std::endian::native == std::endian::big) number = std::byteswap(number);
  std::memcpy(out, &number, sizeof number);
  return out + sizeof number;
}

inline std::array<char, 8> little_endian_array(std::uint64_t number) {
  std::array<char, 8> bytes;
  put_little_endian(bytes.data(), number);
  return bytes;
}

// Reads the 8 bytes at `offset`. The caller has checked that they exist.
inline std::uint64_t little_endian_at(BytesView bytes, std::size_t offset = 0) {
  std::uint64_t number = 0;
  std::memcpy(&number, bytes.data() + offset, sizeof number);
  return std::endian::native == std::endian::big ? std::byteswap(number) : number;
}

// Within keys the highest byte comes first, so that they sort like their numbers.
inline std::array<char, 8> big_endian_array(std::uint64_t number) {
  return little_endian_array(std::byteswap(number));
}
inline std::uint64_t big_endian_at(BytesView bytes, std::size_t offset = 0) {
  return std::byteswap(little_endian_at(bytes, offset));
}

inline Bytes little_endian(std::uint64_t number) {
  Bytes bytes;
  append_little_endian(bytes, number, 8);
  return bytes;
}

// Reads `bytes` as one number. Only the first 8 bytes count; no bytes give 0.
constexpr std::uint64_t from_little_endian(BytesView bytes) {
  std::uint64_t number = 0;
  for (auto at = std::min<std::size_t>(bytes.size(), 8); at > 0; --at) {
    number = number << 8 | static_cast<unsigned char>(bytes[at - 1]);
  }
  return number;
}

}
