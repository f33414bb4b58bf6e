#pragma once
// An error from a command: what failed, why, and what to run next.

#include <expected>
#include <string>
#include <utility>

#include "core/result.h"

namespace starling::cli {

struct Failure {
  std::string what;    // Without a full stop; names the file, key, node or option.
  std::string remedy;  // A command to run or something to check; may be empty.
  // The node replied LOADING, which does not say why: see with_loading_reason().
  bool is_loading = false;
  bool is_disconnected = false;  // The connection to the node was lost.
};

template <typename T>
class [[nodiscard]] Outcome : public std::expected<T, Failure> {
 public:
  using std::expected<T, Failure>::expected;
};

inline std::unexpected<Failure> failure(std::string what, std::string remedy = "") {
  return std::unexpected(Failure{std::move(what), std::move(remedy)});
}

// The error for a malformed reply. `what`: "the node's reply to STARLING WHY".
inline std::unexpected<Failure> cannot_parse(const std::string& what) {
  return failure("cannot parse " + what,
                 "starling version   (the daemon must have the same version)");
}

// Exit codes are part of the interface: scripts depend on them.
enum class Exit : int {
  yes = 0,      // Done, equal, ready.
  no = 1,       // A negative answer: not equal, not found, not ready.
  failure = 2,  // An error: wrong usage, node unreachable, timeout.
};

}
