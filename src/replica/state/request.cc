#include "replica/state/request.h"

#include <algorithm>
#include <iterator>

namespace starling::replica {

core::Result<ports::Listing> ListRange::read(const ports::Snapshot& from) const {
  if (passed_below == core::Hlc{}) return from.list(range, options);
  constexpr std::size_t part_records = 1024;
  ports::Listing whole{{}, {}, range};
  for (auto rest = range; !rest.is_empty();) {
    auto part = STARLING_TRY(from.list(rest, {options.want, part_records, options.bytes_max}));
    std::erase_if(part.records, [this](const ports::Listed& one) {
      return core::purgeable_from(one.record.head).value_or(passed_below) < passed_below;
    });
    std::ranges::move(part.records, std::back_inserter(whole.records));
    std::ranges::move(part.corrupt, std::back_inserter(whole.corrupt));
    std::ranges::move(part.corrupt_heads, std::back_inserter(whole.corrupt_heads));
    rest.begin = std::move(part.covered.end);
  }
  return whole;
}

}
