#pragma once
// The language in which *_fields.h describe messages. A description names each field of the schema,
// the member that holds it, and the rule that a received value must keep:
//
//   void fields(auto& pass, Is<gossip::HeardHeartbeat> auto& heard) {
//     pass(FIELD(Member), heard.member);
//     pass(FIELD(Heartbeat), heard.heartbeat);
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

// The generated functions of one field as an object: FIELD(Cut)(To<Access::get>{}, heartbeat) calls
// heartbeat.getCut(). Only a macro can put their names together. A group, which has no hasX, is a
// part of its struct: there is nothing to initialise.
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
// Without one, a number may have any value, a node id is not 0, and a cut is in range.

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
struct Text {  // For people: no control characters, so that it cannot forge a line in a log.
  std::size_t bytes_max;
  std::string_view what;
};
inline constexpr Text node_name{core::limits::node_name_bytes_max, "name"};

struct Address {};  // "host:port", or empty.
inline constexpr Address address;

struct Key {};  // An encoded key.
inline constexpr Key encoded_key;

}
