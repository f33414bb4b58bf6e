#include "node/api/options.h"

#include <algorithm>

#include "core/byte_reader.h"
#include "core/little_endian.h"

namespace starling::node {

std::uint64_t decode_meta_number(core::BytesView bytes) {
  return bytes.size() == 8 ? core::from_little_endian(bytes) : 0;
}

core::Bytes encode_meta_list(const std::vector<core::Bytes>& items) {
  core::Bytes bytes;
  for (const auto& item : items) bytes.append(core::little_endian(item.size())).append(item);
  return bytes;
}

std::vector<core::Bytes> decode_meta_list(core::BytesView bytes) {
  std::vector<core::Bytes> items;
  core::ByteReader in{bytes};
  while (!in.is_at_end()) items.emplace_back(in.length_prefixed(8));
  if (in.is_truncated()) return {};
  return items;
}

core::Bytes encode_meta_lines(const std::set<std::string>& lines) {
  core::Bytes bytes;
  for (const auto& line : lines) bytes += line + '\n';
  return bytes;
}

std::set<std::string> decode_meta_lines(core::BytesView bytes) {
  std::set<std::string> lines;
  for (const auto line : core::split(bytes, '\n')) {
    if (!line.empty()) lines.emplace(line);
  }
  return lines;
}

std::vector<std::pair<core::NodeId, membership::Address>> decode_last_addresses(
    core::BytesView bytes) {
  std::vector<std::pair<core::NodeId, membership::Address>> addresses;
  for (const auto& line : decode_meta_lines(bytes)) {
    const auto space = std::min(line.find(' '), line.size() - 1);
    addresses.emplace_back(core::NodeId{core::from_hex(line.substr(0, space)).value_or(0)},
                           line.substr(space + 1));
  }
  return addresses;
}

}
