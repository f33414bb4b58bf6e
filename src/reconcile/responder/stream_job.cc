#include "reconcile/responder/stream_job.h"

#include <algorithm>
#include <utility>

#include "core/limits.h"
#include "reconcile/common/size.h"
#include "reconcile/limits.h"

namespace starling::reconcile {

StreamJob::StreamJob(const merkle::Index& index, Pull pull, const stability::RepairTerms& terms)
    : index_{index},
      terms_{terms},
      bytes_left_{pull.answer_bytes()},
      chunks_left_{limits::answer_spare_chunks},
      reply_{.session = pull.session, .request = pull.request},
      defers_large_{pull.defers_large} {
  for (auto& [range, keys] : pull.wanted) {
    if (!ranges_.empty() && ranges_.back().end == range.begin) {
      ranges_.back().end = std::move(range.end);
    } else {
      ranges_.push_back(std::move(range));
    }
  }
  if (pull.deletes_only) withhold();
}

void StreamJob::ask(Effects& effects, const Done<>& go_on) {
  const auto done = [this, go_on](core::Instant now, Effects& next, ports::Listing listing) {
    handle_listing(std::move(listing));
    go_on(now, next);
  };
  const auto records_left = core::limits::batch_records_max - reply_.records.size();
  effects.push_back(List{
      ranges_.front(), {ports::Want::values, records_left, bytes_left_}, lifetime_.guard(done)});
}

void StreamJob::handle_listing(ports::Listing listing) {
  if (!listing.corrupt.empty()) return withhold();
  auto& records = reply_.records;
  records.reserve(records.size() + listing.records.size());
  for (auto& [key, record, value_bytes] : listing.records) {
    if (index_.has_passed(key, record.head)) continue;
    if (!terms_.may_give(record.head)) return withhold();
    const auto context_bytes = core::encoded_size(record.context);
    const auto bytes =
        size_of(records.emplace_back(std::move(key), std::move(record))) + context_bytes;
    if (defers_large_ && bytes > core::limits::large_message_bytes) {
      records.pop_back();
      reply_.is_complete = false;
      return ranges_.clear();
    }
    if (bytes > bytes_left_ && records.size() > 1) {
      records.pop_back();
      return stop();
    }
    bytes_left_ -= std::min(bytes, bytes_left_);
  }
  ranges_.front().begin = std::move(listing.covered.end);
  const bool is_whole = ranges_.front().is_empty();
  if (is_whole) ranges_.pop_front();
  const bool is_full = bytes_left_ == 0 || records.size() == core::limits::batch_records_max ||
                       (!is_whole && !records.empty());
  if (!is_done() && (is_full || --chunks_left_ == 0)) stop();
}

// The peer continues behind the last record, so there must be one.
void StreamJob::stop() {
  if (reply_.records.empty()) return withhold();
  reply_.is_complete = false;
  ranges_.clear();
}

void StreamJob::withhold() {
  reply_.withholds = true;
  reply_.records.clear();
  ranges_.clear();
}

}
