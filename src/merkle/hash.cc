#include "merkle/hash.h"

#include "core/assert.h"
#include "core/limits.h"
#include "core/little_endian.h"
#include "core/prng.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

namespace starling::merkle {
namespace {

char* put_stamp(char* out, const core::Stamp& stamp) {
  return core::put_little_endian(core::put_little_endian(out, stamp.hlc.value), stamp.origin.value);
}

// Length of the key, two stamps, value hash, expiry; the tombstone flag.
constexpr std::size_t item_bytes_beside_key = 7 * 8 + 1;

unsigned flags_of(const core::RecordHead& head) {
  return static_cast<unsigned>(head.kind) << 1 | unsigned{head.tombstone};
}

}

std::uint64_t value_hash(core::BytesView value) { return XXH3_64bits(value.data(), value.size()); }

DigestKey::DigestKey(core::BytesView secret) {
  static_assert(bytes >= XXH3_SECRET_SIZE_MIN);
  STARLING_ASSERT(!secret.empty());
  char* out = secret_.data();
  for (std::uint64_t counter = 0; out != secret_.data() + bytes; ++counter) {
    out = core::put_little_endian(out, XXH3_64bits_withSeed(secret.data(), secret.size(), counter));
  }
}

DigestKey DigestKey::from_stored(core::BytesView stored) {
  STARLING_ASSERT(stored.size() == bytes);
  DigestKey key;
  stored.copy(key.secret_.data(), bytes);
  return key;
}

Digest DigestKey::item(core::BytesView key, const core::RecordHead& head) const {
  STARLING_ASSERT(key.size() <= core::limits::encoded_key_bytes_max);
  char buffer[core::limits::encoded_key_bytes_max + item_bytes_beside_key];
  char* end = core::put_little_endian(buffer, key.size());
  end += key.copy(end, key.size());
  end = put_stamp(end, head.stamp);
  end = put_stamp(end, head.amended);
  end = core::put_little_endian(end, head.value_hash);
  end = core::put_little_endian(end, head.expiry_ms);
  *end++ = static_cast<char>(flags_of(head));
  const auto size = static_cast<std::size_t>(end - buffer);
  const auto hash = XXH3_128bits_withSecret(buffer, size, secret_.data(), bytes);
  return {hash.low64, hash.high64};
}

std::uint64_t DigestKey::key_hash(core::BytesView key) const {
  return XXH3_64bits_withSecret(key.data(), key.size(), secret_.data(), bytes);
}

core::ClusterId DigestKey::cluster_id() const {
  // Uses a hash of the secret, so that the id reveals nothing about the digest key.
  const auto seed = XXH3_64bits(secret_.data(), bytes);
  return {XXH3_64bits_withSeed("", 0, seed)};
}

std::uint32_t rest_hash(const core::RecordHead& head) {
  auto hash = core::mix(head.stamp.origin.value);
  hash = core::mix(hash ^ head.value_hash);
  hash = core::mix(hash ^ head.expiry_ms);
  hash = core::mix(hash ^ flags_of(head));
  if (head.is_amended()) {
    hash = core::mix(hash ^ head.amended.hlc.value);
    hash = core::mix(hash ^ head.amended.origin.value);
  }
  return static_cast<std::uint32_t>(hash);
}

}
