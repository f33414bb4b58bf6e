#include "policy/pop_permissions.h"

#include <algorithm>
#include <cstdint>

#include "core/little_endian.h"

namespace starling::policy {

bool PopPermissions::covers(core::Space database, core::BytesView key) const {
  const auto matches = [&](const std::string& prefix) { return key.starts_with(prefix); };
  return databases[database] && std::ranges::any_of(prefixes, matches);
}

bool PopPermissions::overlaps(const PopPermissions& other) const {
  if ((databases & other.databases).none()) return false;
  for (const auto& ours : prefixes) {
    for (const auto& theirs : other.prefixes) {
      if (ours.starts_with(theirs) || theirs.starts_with(ours)) return true;
    }
  }
  return false;
}

// The databases as 64 bits, then each prefix after one byte with its size.
core::Bytes encode(const PopPermissions& permissions) {
  core::Bytes bytes = core::little_endian(permissions.databases.to_ullong());
  for (const auto& prefix : permissions.prefixes)
    bytes += static_cast<char>(prefix.size()) + prefix;
  return bytes;
}

PopPermissions decode_pop_permissions(core::BytesView bytes) {
  const auto databases = bytes.substr(0, sizeof(std::uint64_t));
  PopPermissions permissions{.databases = core::from_little_endian(databases)};
  bytes.remove_prefix(databases.size());
  while (!bytes.empty() && permissions.prefixes.size() < pop_prefixes_max) {
    const std::size_t size = static_cast<unsigned char>(bytes.front());
    if (size >= bytes.size() || size > pop_prefix_bytes_max) break;
    permissions.prefixes.emplace_back(bytes.substr(1, size));
    bytes.remove_prefix(1 + size);
  }
  return permissions;
}

}
