#pragma once
// What a satellite stores about its uploads, in ports::Meta::uploads.

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/bytes.h"
#include "core/stamp.h"
#include "satellite/upload_messages.h"

namespace starling::satellite {

// Which entries of one stream the members have taken, and when. An upstream's receipt overrules it.
class Deliveries {
 public:
  const StreamPosition& position() const { return position_; }
  // The entries up to here were delivered by this time, according to an upstream's clock.
  StreamPosition delivered_by(core::Hlc time) const;

  // An upstream has the entries up to `position`, and no later ones, as of its time `now`.
  // `keep_ms`: see Scope.
  void move_to(StreamPosition position, core::Hlc now, std::uint64_t keep_ms);
  // The entries up to here have left the stream.
  void on_trimmed(const StreamPosition& up_to);
  // The entries delivered so far must never be sent again, because they would have another sender.
  void seal() { floor_ = position_; }
  const StreamPosition& floor() const { return floor_; }

 private:
  friend struct UploadState;
  struct Mark {
    core::Hlc time;
    StreamPosition position;
  };

  StreamPosition position_;
  StreamPosition floor_;
  std::vector<Mark> marks_;  // In the order of their positions. They cover all untrimmed entries.
};

struct RowsState {
  enum class Ownership : std::uint8_t {
    owning,
    // These two upload no rows, because that could erase newer ones.
    old_copy,
    damaged,
    claiming,  // An operator has decided that this disk's rows win.
    // It has no rows yet. The host was a member, and its writes may not have reached all others.
    converted,
  };

  std::set<core::Bytes> prefixes{};  // Encoded. This disk has their rows.
  Ownership ownership = Ownership::owning;
  bool was_loaded = false;  // It has once had all prefixes of its scope.
  // Set while the members may lack a write that is over a minute old: about when that was made.
  std::optional<core::Hlc> unsent_since{};
};

struct UploadState {
  std::string name{};  // Under which the satellite has last uploaded.
  // By the encoded key. A stream that has left the scope stays until it is empty.
  std::map<core::Bytes, Deliveries, std::less<>> streams{};
  bool has_left = false;  // `starling cluster leave` has delivered everything.
  RowsState rows{};

  core::Bytes encode() const;
  // Empty or invalid bytes give a satellite that has never uploaded. It keeps its keys.
  static UploadState decode(core::BytesView bytes);
};

}
