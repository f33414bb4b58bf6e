#include "policy/pop_permissions.h"

#include <algorithm>

#include "core/byte_reader.h"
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
  core::ByteReader in{bytes};
  PopPermissions permissions{.databases = in.number()};
  while (!in.is_at_end() && permissions.prefixes.size() < pop_prefixes_max) {
    const auto prefix = in.length_prefixed(1);
    if (in.is_truncated() || prefix.size() > pop_prefix_bytes_max) break;
    permissions.prefixes.emplace_back(prefix);
  }
  return permissions;
}

}
