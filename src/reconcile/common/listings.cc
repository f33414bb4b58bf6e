#include "reconcile/common/listings.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"
#include "core/limits.h"

namespace starling::reconcile {
namespace {

// Enough to keep a worker busy while the event loop processes the last chunk.
constexpr std::size_t ahead_max = 8;

}

void Listings::ask(Effects& effects, const Done<>& go_on) {
  const auto window = std::min(slots_.size(), ahead_max);
  for (std::size_t i = 0; i < window; ++i) {
    auto& slot = slots_[i];
    if (std::exchange(slot.is_asked, true)) continue;
    const auto keep = [&slot, go_on](core::Instant now, Effects& next, ports::Listing listing) {
      slot.listing = std::move(listing);
      go_on(now, next);
    };
    effects.push_back(List{slot.range,
                           {.want = slot.want,
                            .records_max = core::limits::batch_records_max,
                            .bytes_max = core::limits::listing_bytes_max},
                           slot.lifetime.guard(keep)});
  }
}

std::optional<Listings::Chunk> Listings::take() {
  if (slots_.empty() || !slots_.front().listing) return std::nullopt;
  auto& slot = slots_.front();
  Chunk chunk{std::move(*slot.listing), true};
  chunk.is_whole = chunk.listing.covered.end >= slot.range.end;
  if (chunk.is_whole) {
    slots_.pop_front();
    return chunk;
  }
  STARLING_ASSERT(slot.range.begin < chunk.listing.covered.end);  // Else we would ask for ever.
  slot.range.begin = chunk.listing.covered.end;
  slot.is_asked = false;
  slot.listing.reset();
  return chunk;
}

}
