#pragma once
// Node and cluster identifiers. The same id identifies a node, the origin of its writes and its
// roster entry. Node names exist only for people's convenience.

#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace starling::core {

// The first 8 bytes of the hash of the node's first key. Zero means "no node".
struct NodeId {
  std::uint64_t value = 0;

  explicit constexpr operator bool() const { return value != 0; }
  friend constexpr auto operator<=>(const NodeId&, const NodeId&) = default;
};

// Identifies the cluster in every datagram and stream. Derived from the cluster's secret.
struct ClusterId {
  std::uint64_t value = 0;

  friend auto operator<=>(const ClusterId&, const ClusterId&) = default;
};

// 16 lower-case hexadecimal digits.
std::string to_hex(std::uint64_t value);
inline std::string to_text(NodeId id) { return to_hex(id.value); }

// Accepts 1 to 16 hexadecimal digits and nothing else.
std::optional<std::uint64_t> from_hex(std::string_view text);

}
