#pragma once
// The sketch of the newest records. It is updated on every change, so serving it to a peer requires
// no scan. It starts out empty and is filled from listings in key order. Until it is complete, how
// a change is handled depends on where its key falls:
//
//   users' keys  ──filled──▶│filled_to ──being listed──▶ … ──not yet──▶│ end
//     changes:     applied         remembered               ignored

#include <cstddef>
#include <optional>
#include <span>

#include "core/bytes.h"
#include "core/range.h"
#include "merkle/hash.h"
#include "merkle/listing.h"
#include "merkle/sketch.h"
#include "merkle/watch.h"

namespace starling::merkle {

class KeptSketch {
 public:
  // `key` must outlive this object. Without cells the sketch is switched off and all calls do
  // nothing.
  KeptSketch(const DigestKey& key, std::size_t cells);

  // The newest version of `key` was `before` and is now `after` (null: absent, or passed by a
  // horizon).
  void on_change(core::BytesView key, const core::RecordHead* before,
                 const core::RecordHead* after);

  // ---- filling ----------------------------------------------------------------------------------
  // Empties the sketch. The answer to an open request is ignored.
  void start_again();
  // The range to list next, from a snapshot that contains exactly the changes reported so far. The
  // listing may end early. None while a request is open, and when nothing is left.
  std::optional<core::Range> take_request();
  // Delivers the newest records from the start of the requested range to `covered_end`.
  void on_listed(core::BytesView covered_end, std::span<const KeyHead> records);

  // Whether the sketch contains every newest record.
  bool is_complete() const { return !sketch_.cells.empty() && filled_to_ >= core::keys_end; }
  const Sketch& whole() const { return sketch_; }
  std::size_t bytes() const { return sketch_.cells.capacity() * sizeof(SketchCell); }

 private:
  void add(core::BytesView key, const core::RecordHead& head);

  const DigestKey& key_;
  Sketch sketch_;
  core::Bytes filled_to_{core::keys_begin};
  Watch watch_;  // Covers keys after filled_to_ while a listing is running.
  bool is_request_void_ = false;
};

}
