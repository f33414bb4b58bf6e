#include "replica/jobs/sketch_filler.h"

namespace starling::replica {
namespace {

// Takes half a millisecond of the event loop.
constexpr std::size_t sketched_per_batch = 2 * 1024;

}

void SketchFiller::end_turn() {
  if (!storage_.is_loaded()) return;
  auto& stored_keys = storage_.records.stored_keys();
  stored_keys.review(storage_.records.size() + storage_.records.missing_count());
  if (is_listing_) return;
  const auto for_sketch = storage_.index.take_sketch_request();
  // Storage::list shows each listing to the filter, so after a start one pass fills both.
  const auto range = for_sketch ? for_sketch : stored_keys.unlisted();
  if (!range) return;
  is_listing_ = true;
  storage_.list_heads(*range, sketched_per_batch,
                      [this, is_for_sketch = for_sketch.has_value()](core::BytesView covered_end,
                                                                     const auto& records) {
                        is_listing_ = false;
                        if (is_for_sketch) storage_.index.on_sketch_listed(covered_end, records);
                      });
}

}
