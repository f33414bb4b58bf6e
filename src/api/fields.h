#pragma once
// Declares how the structs of the operator API appear in JSON. `json.h` does the conversion.
//
//   struct Traffic {
//     std::uint64_t bytes_in = 0;
//     std::optional<std::uint64_t> monthly_bytes{};
//     STARLING_FIELDS(bytes_in, monthly_bytes)
//   };
//
//   member                                  JSON
//   bool, integer, double, std::string      the same
//   struct, std::vector                     object, array
//   std::optional                           null if it is empty
//   std::variant                            its alternative; std::monostate is null
//   the templates and structs below         see there

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace starling::api {

// A field that is left out if it is empty.
template <typename T>
struct Omittable : std::optional<T> {
  using std::optional<T>::optional;
  Omittable(std::optional<T> held) : std::optional<T>{std::move(held)} {}
};

// Arbitrary bytes: a string if they are UTF-8, or else base64 in a field whose name ends with
// `_b64`. Left out if it is empty, and read as empty if the base64 is invalid.
struct Binary : Omittable<std::string> {
  using Omittable::Omittable;
  bool prefers_base64 = false;  // Even for UTF-8, whose escapes can take more space.
};

// A struct whose fields appear directly in the enclosing object.
template <typename T>
struct Flat : T {
  Flat() = default;
  Flat(T fields) : T{std::move(fields)} {}
  // All its fields are left out, so that a reader finds their defaults.
  Flat(std::nullopt_t) : is_omitted{true} {}

  bool is_omitted = false;
};

// A struct that remembers the JSON from which it was decoded, so that it can be passed on with the
// fields that this release does not know. Encoding ignores `json`.
template <typename T>
struct Verbatim : T {
  std::string json{};

  Verbatim() = default;
  Verbatim(T fields) : T{std::move(fields)} {}
};

// A reason, state or outcome on which a program may act. It is one of a fixed set of strings, which
// `spellings(Enum)` lists in the order of the enumerators. A string from a newer release equals no
// enumerator, but can still be shown.
template <typename Enum>
struct Code {
  std::string text{};  // Empty if the field was missing.

  Code() = default;
  Code(Enum value) : text{spellings(value).at(static_cast<std::size_t>(value))} {}
  explicit Code(std::string_view spelling) : text{spelling} {}

  bool operator==(const Code&) const = default;
};

// An object with a number for each spelling of a Code.
template <typename Enum>
struct Counts {
  std::array<std::uint64_t, spellings(Enum{}).size()> numbers{};

  std::uint64_t operator[](Enum value) const { return numbers.at(std::to_underlying(value)); }
  void each_field(this auto& self, auto&& visitor) {
    for (std::size_t at = 0; at < self.numbers.size(); ++at)
      visitor(spellings(Enum{})[at], self.numbers[at]);
  }
};

}

// Lists all members of a struct, in the order in which they appear in JSON. A field has the name of
// its member, without a trailing underscore. The structured binding does not compile if a member
// has been forgotten.
#define STARLING_FIELDS(...)                            \
  template <typename Visitor>                           \
  void each_field(Visitor&& visitor) {                  \
    visitor(#__VA_ARGS__, __VA_ARGS__);                 \
  }                                                     \
  template <typename Visitor>                           \
  void each_field(Visitor&& visitor) const {            \
    visitor(#__VA_ARGS__, __VA_ARGS__);                 \
    _Pragma("GCC diagnostic push");                     \
    _Pragma("GCC diagnostic ignored \"-Wshadow\"");     \
    [[maybe_unused]] const auto& [__VA_ARGS__] = *this; \
    _Pragma("GCC diagnostic pop");                      \
  }
