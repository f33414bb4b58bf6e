#pragma once
// The collection types: their elements, the commands that write them, and how they are displayed.
// Does no I/O.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/keys.h"

namespace starling::cli {

struct CollectionType {
  std::string_view name;  // The reply to TYPE.
  std::string_view adds;  // The commands that add elements, list them, and count them.
  std::string_view scans;
  std::string_view counts;
  std::string_view element;  // What users call an element, and its value if it has one.
  std::string_view value;
};
inline constexpr CollectionType hash_type{"hash", "HSET", "HSCAN", "HLEN", "field", "value"};
inline constexpr CollectionType set_type{"set", "SADD", "SSCAN", "SCARD", "member", ""};
inline constexpr CollectionType zset_type{"zset", "ZADD", "ZSCAN", "ZCARD", "member", "score"};
inline constexpr CollectionType list_type{"list", "RPUSH", "LRANGE", "LLEN", "index", "value"};
inline constexpr CollectionType stream_type{"stream", "XADD", "XRANGE", "XLEN", "id", "fields"};
inline constexpr const CollectionType* collection_types[] = {&hash_type, &set_type, &zset_type,
                                                             &list_type, &stream_type};
// Null: a key of this type has no elements, or Starling does not have the type.
const CollectionType* collection_type(std::string_view name);

// A TTL is in milliseconds: the Unix time of expiry (absolute), or the remaining time (relative).
enum class TtlForm : std::uint8_t { absolute, relative };

// An item of a list needs no name. For the elements of a stream, see entries.h.
struct Element {
  std::string name;
  std::string value{};                 // A field's value, or a member's score.
  std::optional<std::uint64_t> ttl{};  // Only fields have their own TTL.
};

// Some elements of one key. A key of any size is read and written as a series of parts.
struct KeyPart {
  std::string key;
  const CollectionType* type = nullptr;
  bool is_first = true;
  std::vector<Element> elements{};
  std::optional<std::uint64_t> ttl{};  // The TTL of the whole key.

  std::size_t bytes() const;
};
// A node writes a part in one transaction. Only a part with one element may have more bytes.
inline constexpr std::size_t part_elements_max = 500;
inline constexpr std::size_t part_bytes_max = 256 << 10;

// The commands that add the elements and set the TTLs. Each part sets the TTL of the
// key, so that a key which expires between two parts does not come back without one.
std::vector<std::vector<std::string>> commands_of(const KeyPart& part, TtlForm ttl_form);

// Sorts the elements by name, or by score, and removes those that a scan has listed twice.
// A list keeps its order, and its items get their indexes as names. A stream keeps only its
// entries.
void put_in_order(KeyPart& whole);
// An array with one object for each element: {"field": …, "value": …, "expiry": …}, {"member": …}
// or {"member": …, "score": …}. A score is a text, because JSON has no infinity.
// An item is {"value": …}, and an entry {"id": …, "fields": [{"field": …, "value": …}]}.
std::string elements_json(const KeyPart& whole);

// False if the record holds only an element, a share or a TTL.
bool is_whole_key(const api::Key& subject);
// `key`, which is escaped, followed in brackets by the part that the record holds, if any:
// "field price", "member tea", "score of ada", "increments of edge-a".
std::string with_element(const std::string& key, const api::Key& subject);
// The row with type, element and `share_of` as further columns, unless is_whole_key().
std::vector<std::string> with_element_columns(std::vector<std::string> row,
                                              const api::Key& subject);

}
