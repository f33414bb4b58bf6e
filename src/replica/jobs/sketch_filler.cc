#include "replica/jobs/sketch_filler.h"

namespace starling::replica {
namespace {

// Takes half a millisecond of the event loop.
constexpr std::size_t sketched_at_once = 2 * 1024;

}

void SketchFiller::end_turn() {
  if (!storage_.is_loaded()) return;
  const auto range = storage_.index.take_sketch_request();
  if (!range) return;
  storage_.list_heads(*range, sketched_at_once,
                      [this](core::BytesView covered_end, const auto& records) {
                        storage_.index.on_sketch_listed(covered_end, records);
                      });
}

}
