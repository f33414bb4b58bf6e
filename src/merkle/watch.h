#pragma once
// Records the newest version of every key that changes while a listing is in progress. These
// versions take precedence over the listed ones.

#include <functional>
#include <map>
#include <optional>
#include <utility>

#include "core/assert.h"
#include "core/bytes.h"
#include "core/record.h"
#include "merkle/limits.h"

namespace starling::merkle {

class Watch {
 public:
  using Changes = std::map<core::Bytes, std::optional<core::RecordHead>, std::less<>>;

  bool is_on() const { return changes_.has_value(); }
  void begin() {
    STARLING_ASSERT(!changes_);
    changes_.emplace();
  }
  // `now`: the newest version; none: the key is gone. Ignored unless a watch is on.
  void on_change(core::BytesView key, const std::optional<core::RecordHead>& now) {
    if (!changes_ || is_too_much(*changes_)) return;
    changes_->insert_or_assign(core::Bytes{key}, now);
  }
  // Returns the changes, or none if there were too many to track, which invalidates the listing.
  std::optional<Changes> end() {
    STARLING_ASSERT(changes_);
    auto changes = std::exchange(changes_, std::nullopt);
    if (is_too_much(*changes)) return std::nullopt;
    return changes;
  }

 private:
  static bool is_too_much(const Changes& changes) {
    return changes.size() > limits::watched_changes_max;
  }

  std::optional<Changes> changes_;
};

}
