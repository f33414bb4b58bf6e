#pragma once
// The notation that *_fields.h use to describe messages. A description maps each schema field to a
// C++ member, optionally with a rule for validating received values:
//
//   void fields(auto& pass, Is<gossip::LastPublication> auto& last) {
//     pass(FIELD(Origin), last.origin);
//     pass(FIELD(Number), last.number);
//   }
//
// A pass (passes.h) uses it to write, to read or to measure a message.

#include <concepts>
#include <cstddef>
#include <string_view>
#include <type_traits>

#include "core/limits.h"
#include "core/stamp.h"

namespace starling::wire {

// The accessors that Cap'n Proto generates: getX, setX, initX, hasX, isX.
enum class Access { get, set, init, has, is };
template <Access access>
using To = std::integral_constant<Access, access>;

// Wraps a field's generated accessors in an object: FIELD(Cut)(To<Access::get>{}, heartbeat) calls
// heartbeat.getCut(). This is a macro because it needs token pasting. A group has no hasX and needs
// no initialisation, because it is stored inline.
#define FIELD(Name)                                                           \
  [](auto access, auto& there, auto... given) {                               \
    using enum ::starling::wire::Access;                                      \
    if constexpr (access == set) {                                            \
      there.set##Name(given...);                                              \
    } else if constexpr (access == has) {                                     \
      return there.has##Name();                                               \
    } else if constexpr (access == is) {                                      \
      return there.is##Name();                                                \
    } else if constexpr (access == init && requires { there.has##Name(); }) { \
      return there.init##Name(given...);                                      \
    } else {                                                                  \
      return there.get##Name();                                               \
    }                                                                         \
  }

// A message is const while it is written.
template <typename T, typename Message>
concept Is = std::same_as<std::remove_const_t<T>, Message>;

// One field of every element of a list, sent as a list of its own.
template <typename Field, typename Member>
struct Column {
  Field field;
  Member member;
};

// ---- rules --------------------------------------------------------------------------------------
// By default, numbers are unrestricted, node ids must be non-zero and cuts must be in range.

struct OrNone {};  // A node id may be 0.
inline constexpr OrNone or_none;

template <typename Enum>
struct UpTo {  // The last enumerator. The schema and C++ number them alike.
  Enum last;
};

struct AtMost {  // Limits the length of a list. Rules for its elements may follow.
  std::size_t count;
  std::string_view what;
};

struct RecordList {  // Records in the compact encoding of record_list.h.
  core::Stamp base{};
};

struct Blob {
  std::size_t bytes_max;
  std::string_view what;
};
struct Text {  // Display text. Control characters are rejected to prevent log injection.
  std::size_t bytes_max;
  std::string_view what;
};
inline constexpr Text node_name{core::limits::node_name_bytes_max, "name"};

struct Address {};  // "host:port", or empty.
inline constexpr Address address;

struct Key {};  // An encoded key.
inline constexpr Key encoded_key;

}
