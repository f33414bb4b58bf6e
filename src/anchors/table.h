#pragma once
// Layout of the local `anchored` table. Hours are big-endian so that they sort chronologically. All
// reads block.
//
//   'a' hour             an anchor that this node has signed
//   'h' hour             the anchors that it has verified: policy::AnchoredHour
//   'l' position hour    the inner hash of an item from that hour on; empty: the item is gone

#include <deque>
#include <optional>
#include <vector>

#include "policy/anchors.h"
#include "ports/store.h"

namespace starling::anchors {

inline constexpr const char* anchor_use = "starling/anchor/v1";

// SHA-256, in hexadecimal digits.
std::string hash_text(core::BytesView bytes);

// Without a value, these remove the entry.
ports::TableChange anchor_change(core::Cut hour, std::optional<core::Bytes> signed_text);
ports::TableChange hour_change(core::Cut hour, std::optional<core::Bytes> encoded);
ports::TableChange leaf_change(core::BytesView position, core::Cut hour,
                               std::optional<core::Bytes> inner);

// The oldest comes first. The table has the leaves of each.
core::Result<std::vector<policy::Anchor>> read_own_anchors(const ports::Snapshot& store);
// Empty: there is none.
core::Result<core::Bytes> read_own_signed(const ports::Snapshot& store, core::Cut hour);
core::Result<policy::AnchoredHours> read_hours(const ports::Snapshot& store);

struct KeptItem {
  struct Version {
    core::Cut hour;
    core::Bytes inner;
  };

  core::Bytes position;
  std::vector<Version> versions{};  // The oldest first.

  // Empty: the item was not there.
  core::BytesView inner_at(core::Cut hour) const;
};

// Goes through the leaves in the order of positions.
class LeafCursor {
 public:
  // `store` outlives this.
  explicit LeafCursor(const ports::Snapshot& store) : store_{store} {}

  // Null at the end, and after an error. Valid until pop().
  KeptItem* peek();
  void pop() { items_.pop_front(); }
  const core::Result<void>& status() const { return status_; }

 private:
  void read_chunk();

  const ports::Snapshot& store_;
  std::deque<KeptItem> items_;
  std::optional<core::Bytes> next_ = "";  // A position. None: all are read.
  core::Result<void> status_;
};

}
