#pragma once
// An encoded key identifies a record in the pure layers, in the store and on the wire. It consists
// of a key space byte, the user's key (escaped and terminated in a way that preserves order), and
// 's'. That addresses the key's base record. Element keys (crdt/README.md) are built from it:
//
//   base record  'u' + database  user key, 0x00 as 0x00 0xFF  0x00 0x01  's'
//   element      'u' + elements  base record  kind  sub-key, escaped likewise  0x00 0x01
//   share        the key of its element  generation  8 bytes for its node  8 for its series
//   TTL record   the key of an element of the kind `ttl`  generation
//
// A field has its own generations. Its TTL records are stored under the field's key, and its share
// keys contain the field's generation followed by the key's generation.
//
// Within a space, encoded keys sort like user keys, so ranges, scans and diffs are in user-key
// order.

#include <cstddef>
#include <cstdint>

#include "core/assert.h"
#include "core/bytes.h"
#include "core/generation.h"
#include "core/ids.h"
#include "core/result.h"

namespace starling::core {

// 0 to 15: the databases of the Redis protocol. After them come the system's own documents, which
// replicate like users' records, but which no client can read, write, list or delete.
using Space = std::uint8_t;
inline constexpr Space databases = 16;
inline constexpr Space documents = databases;
// Writes that the newest write of their key had not seen: core/siblings.h.
inline constexpr Space siblings = documents + 1;
// Fields of hashes, members of sets, shares of numbers, and their TTL records.
inline constexpr Space elements = siblings + 1;
inline constexpr std::size_t spaces = elements + 1;

// The first byte of a record's key in database 0. Smaller bytes are free for entries that the store
// keeps beside the records.
inline constexpr char first_space = 'u';

inline constexpr char kind_string = 's';

// Requires: `user_key` is at most limits::key_bytes_max long.
Bytes encode_key(BytesView user_key, Space space = 0);
// As above, but writes into `encoded` and reuses its memory.
void encode_key(BytesView user_key, Space space, Bytes& encoded);

// The key of a sibling: 'u' + siblings, the encoded key of its record, then 8 bytes for the node
// that wrote it. So siblings are in the order of their records.
Bytes encode_sibling(BytesView encoded, NodeId origin);
// The encoded key of the record. Requires that space_of(sibling) is `siblings`.
BytesView record_of_sibling(BytesView sibling);
// The encoded key under which users know a record. For a sibling or an element, that is the key of
// its base record. For any other record, it is `encoded` itself.
BytesView key_for_users(BytesView encoded);

enum class Kind : char {
  ttl = 'e',     // The TTL records of the key, under an empty sub-key. They sort before its data.
  field = 'h',   // A field of a hash.
  item = 'l',    // An item of a list. Its sub-key is its position.
  number = 'n',  // The key itself, as a counter. It has shares only, and an empty sub-key.
  member = 's',  // A member of a set.
  entry = 'x',   // An entry or group of a stream.
  scored = 'z',  // A member of a sorted set.
};

// The common prefix of the keys of all elements of a base record, or of its elements of one kind.
Bytes begin_of_elements(BytesView base);
Bytes begin_of_elements(BytesView base, Kind kind);
// Requires: `sub_key` is at most limits::sub_key_bytes_max long.
Bytes encode_element(BytesView base, Kind kind, BytesView sub_key);
void encode_element(BytesView base, Kind kind, BytesView sub_key, Bytes& key);  // Reuses memory.
inline constexpr std::size_t share_bytes = 16;  // Node and series, at the end of a share's key.
// `begin`: the key of the element; for a field, that of the TTL record of the field's generation.
Bytes encode_share(BytesView begin, const Generation& generation, NodeId origin,
                   std::uint64_t series);
// The key of the TTL record of a field's generation. The shares of that generation follow it.
Bytes encode_field_ttl(BytesView field, const Stamp& generation);
Bytes encode_key_ttl(BytesView base, const Stamp& generation);

// The parts of a key in the space `elements`. They refer to its bytes.
struct ElementKey {
  BytesView base;
  Kind kind;
  BytesView escaped;  // The sub-key as it is encoded: see unescape().
  // The whole key without the suffix. A share of a counter and a TTL record of the key keep the
  // suffix, because they belong to no other record.
  BytesView element;
  bool is_share;
  bool is_ttl;
  BytesView suffix;  // Of a share or TTL record.

  // For a share, returns the key's generation.
  Generation generation() const;
  // For a share or TTL record, returns the generation it sorts by (the field's, if under a field).
  Stamp first_generation() const;
  // For a share, these return the owning node, and the number that tells its shares apart.
  NodeId owner() const;
  std::uint64_t series() const;
};
// Requires that is_encoded_key() holds for the key, and that it is in the space `elements`.
ElementKey split_element(BytesView encoded);
// A faster form for callers that know the length of the base record's key.
ElementKey split_element(BytesView encoded, std::size_t base_bytes);
Bytes unescape(BytesView escaped);

// Extracts the user's key. Fails with `malformed` if the encoding is invalid, or with `over_limit`
// if the user's key is too long.
Result<Bytes> decode_key(BytesView encoded);
bool is_encoded_key(BytesView bytes);
constexpr bool is_in_a_space(BytesView bytes) {
  return !bytes.empty() && static_cast<Space>(bytes[0] - first_space) < spaces;
}
// Requires that the bytes begin like an encoded key, see is_in_a_space.
inline Space space_of(BytesView encoded) {
  STARLING_ASSERT(is_in_a_space(encoded));
  return static_cast<Space>(encoded[0] - first_space);
}
constexpr bool is_element(BytesView bytes) {
  return bytes.starts_with(static_cast<char>(first_space + elements));
}
inline bool is_share(BytesView encoded) {
  return is_element(encoded) && split_element(encoded).is_share;
}
inline bool is_ttl_record(BytesView encoded) {
  return is_element(encoded) && split_element(encoded).is_ttl;
}

// A node derives some entries from its records and stores them like records: key metadata, score
// indexes and expiry indexes (crdt/README.md). They lie outside the tree and never leave the node.
inline constexpr BytesView metadata_prefix = "sd";
inline constexpr BytesView index_prefix = "sz";
constexpr bool is_derived(BytesView bytes) {
  return bytes.starts_with(metadata_prefix) || bytes.starts_with(index_prefix);
}
Bytes metadata_key(BytesView base);
void metadata_key(BytesView base, Bytes& key);  // Reuses the memory of `key`.
// The base record of the key that a derived entry belongs to.
BytesView base_of_derived(BytesView derived);

// The smallest encoded key of any user key at or above `user_key`: the begin of a range of user
// keys. All user keys with prefix P are in [begin_of_user_keys(P),
// end_of_prefix(begin_of_user_keys(P))).
Bytes begin_of_user_keys(BytesView user_key, Space space = 0);

// The documents that record what each satellite has uploaded (satellite/receipt.h). Unlike all
// others, they change many times a second.
inline constexpr BytesView receipts_prefix = "satellites/upload/";
inline bool is_receipt(BytesView encoded) {
  return space_of(encoded) == documents && encoded.substr(1).starts_with(receipts_prefix);
}

// All spaces, [begin, end). The tree covers nothing else.
inline constexpr BytesView keys_begin = "u";
inline constexpr BytesView keys_end = "\x88";
static_assert(keys_begin[0] == first_space);
static_assert(keys_end[0] == static_cast<char>(first_space + spaces));

}
