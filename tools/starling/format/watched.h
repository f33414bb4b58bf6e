#pragma once
// What a watcher has seen of the keys under its prefix, and the changes that it has not handled
// yet. Pure.

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "tools/starling/format/elements.h"
#include "tools/starling/format/trouble.h"

namespace starling::cli {

// Of changes that are kept with their values. Of more, only the fact is known.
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

  // The key is like this now. It becomes a change if that is news, or if it has changed since and
  // was changed back: somebody may have read it in between.
  void see(const std::string& key, const Value& value, bool was_changed_back = false);
  // The same without a change: the state from which the watcher begins.
  void accept(const std::string& key, const Value& value);
  // Keys that were there, and are not among these any more.
  std::set<std::string> missing(const std::set<std::string>& present) const;

  // Grows with each difference that it sees.
  std::uint64_t version() const { return version_; }
  bool has_changes() const { return has_more_ || !changes_.empty(); }
  // One JSON object for each changed key, in their order; or one that says only that more has
  // changed.
  std::string changes_as_json() const;
  const std::map<std::string, Value>& changes() const { return changes_; }
  bool has_more() const { return has_more_; }
  void forget_changes();

  // The node whose keys these are: its id.
  std::string node;

  // The state as text, and back. It contains fingerprints of the values, not the values. What is a
  // change now will be one again, whatever the keys are like then: somebody may have handled it
  // in part.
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
