#pragma once
// The result of a call that can fail for external reasons. It holds either a value or an error that
// describes what happened. The CLI uses STARLING_TRY, so this header includes nothing from src/.

#include <expected>
#include <string>
#include <utility>

namespace starling::core {

// A code exists only if some caller acts on it; the detail is text for people.
enum class Errc {
  malformed,       // Bytes from outside do not decode. Drop, count.
  over_limit,      // Well-formed, but larger than we accept. Drop, count.
  unexpected,      // Well-formed, but not at this moment, e.g. a reply without a question.
  foreign,         // Another cluster or digest version.
  refused,         // The peer, or a rule, does not allow it now.
  unavailable,     // Cannot be reached, or is not open.
  locked,          // Another process holds the store.
  format_unknown,  // Stored or sent by another version, in a format that this one does not know.
  corrupt,         // Stored bytes fail their check.
  io,              // The disk or the network failed.
  bad_setting,     // The configuration is wrong.
  no_space,        // The disk has no free block or no free inode.
};

const char* name_of(Errc code);

struct Error {
  Errc code;
  std::string detail;

  friend bool operator==(const Error&, const Error&) = default;
};

// A thin class over std::expected: libstdc++ lets a bare std::expected be ignored, and an ignored
// error can be a lost write.
template <typename T>
class [[nodiscard]] Result : public std::expected<T, Error> {
 public:
  using std::expected<T, Error>::expected;
};

inline std::unexpected<Error> fail(Errc code, std::string detail) {
  return std::unexpected<Error>(Error{code, std::move(detail)});
}

}

// Evaluates to the value of any std::expected, or returns its error from the enclosing function.
// It is a statement expression, which both GCC and Clang support.
//
//   const auto roster = STARLING_TRY(decode_roster(bytes));
//   STARLING_TRY(store.sync());
#define STARLING_TRY(...)                                                           \
  ({                                                                                \
    auto starling_tried = (__VA_ARGS__);                                            \
    if (!starling_tried) return std::unexpected(std::move(starling_tried).error()); \
    *std::move(starling_tried);                                                     \
  })
