#pragma once
// Validates the values in a received message, tracks allocations and records the first error. After
// an error every function returns an empty value, so a decoder can run to the end and its caller
// only needs to check refusal() once.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/bytes.h"
#include "core/ids.h"
#include "core/record.h"
#include "core/result.h"
#include "core/stamp.h"

namespace starling::wire {

// A decoded message takes at most this many times the memory of its bytes. A list of records may
// also take one struct for each record: at most 608 KiB, and at most 17 times its bytes.
inline constexpr std::size_t memory_per_byte = 3;

class Intake {
 public:
  explicit Intake(std::size_t message_bytes);

  const std::optional<core::Error>& refusal() const { return refusal_; }
  void refuse(core::Errc code, std::string_view why);
  // Refuses the message as `malformed` unless `holds`.
  void require(bool holds, std::string_view otherwise);

  // How many elements to take from a list that claims to have `count`: all or none.
  std::size_t admit(std::size_t count, std::size_t max, std::size_t element_bytes,
                    std::string_view what);

  // Counts a string of `size` bytes as allocated. False if the message is refused.
  bool keep_string(std::size_t size);

  core::Bytes bytes(core::BytesView from, std::size_t max, std::string_view what);
  // Display text. Control characters are rejected to prevent log injection.
  std::string text(std::string_view from, std::size_t max, std::string_view what);
  // "host:port", or empty.
  std::string address(std::string_view from);
  // An encoded key.
  core::Bytes key(core::BytesView from);
  core::Record record(core::BytesView from);
  // Refuses a record that no node can have written.
  void check(const core::Record& record);
  // A record without its value.
  core::RecordHead head(core::BytesView from);
  // Not 0.
  core::NodeId node_id(std::uint64_t from);
  core::Cut cut(std::uint64_t from);
  // An enumerator up to `last`; the schema and C++ number them alike.
  template <typename Enum>
  Enum enumerator(std::uint16_t from, Enum last) {
    require(from <= static_cast<std::uint16_t>(last), "unknown enumerator");
    return refusal_ ? Enum{} : static_cast<Enum>(from);
  }

 private:
  bool charge(std::size_t bytes);
  void check(const core::RecordHead& head);

  std::size_t allowance_;  // Bytes that may still be allocated.
  std::optional<core::Error> refusal_;
};

// All elements of a list of the schema, or none. `take(element, there)` reads each of them.
template <typename T, typename List, typename Take>
std::vector<T> read_list(const List& list, std::size_t max, std::string_view what, Intake& intake,
                         Take take) {
  std::vector<T> taken;
  const auto count = intake.admit(list.size(), max, sizeof(T), what);
  taken.reserve(count);
  for (std::size_t i = 0; i < count && !intake.refusal(); ++i) {
    take(taken.emplace_back(), list[static_cast<unsigned>(i)]);
  }
  return taken;
}

}
