#pragma once
// Tracks the keys that a watcher has seen under its prefix, and the changes that it has not handled
// yet. Does no I/O.

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "tools/starling/format/elements.h"
#include "tools/starling/format/failure.h"

namespace starling::cli {

// Limits the changes that are kept with their values. Beyond it, only has_more() is set.
inline constexpr std::size_t changes_bytes_max = 1 << 20;

class Watched {
 public:
  struct Contents {
    Contents(const char* text) : bytes{text} {}
    Contents(std::string text) : bytes{std::move(text)} {}
    explicit Contents(const KeyPart& whole) : bytes{elements_json(whole)}, type{whole.type->name} {}

    std::string bytes;   // A string, or the elements as JSON.
    std::string type{};  // Empty: a string.
  };
  using Value = std::optional<Contents>;  // None: there is no such key.

  // Records the current value. It counts as a change if it differs from the last one, or if the key
  // was changed and changed back: an application may have read it in between.
  void see(const std::string& key, const Value& value, bool was_changed_back = false);
  // Records an initial value, which does not count as a change.
  void accept(const std::string& key, const Value& value);
  // Returns the known keys that are not in `present`.
  std::set<std::string> missing(const std::set<std::string>& present) const;

  // Increases with each change.
  std::uint64_t version() const { return version_; }
  bool has_changes() const { return has_more_ || !changes_.empty(); }
  // One JSON object for each changed key, in their order; or one that says only that more has
  // changed.
  std::string changes_as_json() const;
  const std::map<std::string, Value>& changes() const { return changes_; }
  bool has_more() const { return has_more_; }
  void forget_changes();

  // The id of the watched node.
  std::string node;

  // Saves and loads the state, with fingerprints instead of values. A pending change is reported
  // again after loading, whatever the key holds then: the command may have handled it in part.
  std::string to_text() const;
  static Outcome<Watched> from_text(const std::string& text);

 private:
  std::map<std::string, std::string> seen_;  // Key and fingerprint.
  std::map<std::string, Value> changes_;
  std::size_t changes_bytes_ = 0;
  bool has_more_ = false;
  std::uint64_t version_ = 0;
};

}
