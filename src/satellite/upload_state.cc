#include "satellite/upload_state.h"

#include <algorithm>
#include <utility>

#include "core/time.h"
#include "satellite/fields.h"
#include "satellite/limits.h"

namespace starling::satellite {

StreamPosition Deliveries::delivered_by(core::Hlc time) const {
  const auto later = std::ranges::find_if(marks_, [time](auto& mark) { return mark.time > time; });
  return later == marks_.begin() ? StreamPosition{} : std::prev(later)->position;
}

void Deliveries::move_to(StreamPosition position, core::Hlc now, std::uint64_t keep_ms) {
  position_ = std::max(position, floor_);
  // The members have lost these entries, so they must not be trimmed before their next delivery.
  std::erase_if(marks_, [this](const Mark& mark) { return mark.position > position_; });
  if (position_ == (marks_.empty() ? StreamPosition{} : marks_.back().position)) return;

  marks_.push_back({now, position_});
  // Dropping a mark only makes its entries count as delivered later. Recent marks stay closer
  // together, because a failover resumes at one of them.
  for (auto after = marks_.size() - 1; after >= 2; --after) {
    const auto age_ms = now.signed_ms() - marks_[after].time.signed_ms();
    const auto gap_ms = marks_[after].time.signed_ms() - marks_[after - 2].time.signed_ms();
    const auto period_ms = static_cast<std::int64_t>(keep_ms / limits::delivery_marks);
    if (gap_ms <= std::min(age_ms + core::ms_of(limits::upload_pause), period_ms))
      marks_.erase(marks_.begin() + static_cast<std::ptrdiff_t>(after) - 1);
  }
  if (marks_.size() > 4 * limits::delivery_marks) marks_.erase(marks_.begin());
}

void Deliveries::on_trimmed(const StreamPosition& up_to) {
  std::erase_if(marks_, [&](const Mark& mark) { return mark.position <= up_to; });
}

// A later release may append fields.
core::Bytes UploadState::encode() const {
  core::Bytes out;
  append_text(out, name);
  core::append_little_endian(out, has_left, 1);
  append_list(out, streams, [](core::Bytes& to, const auto& stream) {
    const auto& [key, deliveries] = stream;
    append_text(to, key);
    append_position(to, deliveries.position_);
    append_position(to, deliveries.floor_);
    append_list(to, deliveries.marks_, [](core::Bytes& bytes, const Deliveries::Mark& mark) {
      bytes += core::little_endian(mark.time.value);
      append_position(bytes, mark.position);
    });
  });
  append_texts(out, rows.prefixes);
  core::append_little_endian(out, std::to_underlying(rows.ownership), 1);
  core::append_little_endian(out, rows.was_loaded, 1);
  out += core::little_endian(rows.unsent_since.value_or(core::Hlc{}).value);
  return out;
}

UploadState UploadState::decode(core::BytesView bytes) {
  core::ByteReader in{bytes};
  UploadState state{.name = read_text(in), .has_left = in.number(1) != 0};
  read_list(in, [&] {
    auto& deliveries = state.streams[read_text(in)];
    deliveries.position_ = read_position(in);
    deliveries.floor_ = read_position(in);
    read_list(in, [&] { deliveries.marks_.push_back({in.timestamp(), read_position(in)}); });
  });
  state.rows = {.prefixes = read_texts<std::set<core::Bytes>>(in),
                .ownership = static_cast<RowsState::Ownership>(in.number(1)),
                .was_loaded = in.number(1) != 0};
  if (const auto since = in.timestamp(); since != core::Hlc{}) state.rows.unsent_since = since;
  return in.is_truncated() ? UploadState{} : state;
}

}
