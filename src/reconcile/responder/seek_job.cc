#include "reconcile/responder/seek_job.h"

#include <algorithm>
#include <utility>

#include "core/limits.h"
#include "reconcile/common/pieces.h"
#include "reconcile/limits.h"

namespace starling::reconcile {
namespace {

using core::Errc;
using core::fail;

std::vector<core::Range> ranges_to_search(const merkle::Index& index, const Seek& seek) {
  if (seek.pieces.empty()) return {core::all_keys()};
  // A tree that is being counted again may keep no cut.
  if (!index.is_kept(index.newest_cut())) return {};
  const auto pieces = Pieces::of(index, seek.level, index.newest_cut());
  return pieces ? pieces->ranges_at(seek.pieces) : std::vector<core::Range>{};
}

}

core::Result<void> SeekJob::check(const Seek& seek) {
  if (seek.keys.size() > core::limits::sketch_cells_max ||
      seek.pieces.size() > core::limits::piece_cells_max) {
    return fail(Errc::over_limit, "a search for more entries than a sketch can hold");
  }
  return {};
}

SeekJob::SeekJob(const merkle::Index& index, Seek first, core::Instant now)
    : index_{index},
      session_{first.session},
      search_{index, ranges_to_search(index, first), std::move(first.keys)},
      questions_{{first.request, first.bytes_max, first.defers_large}},
      now_{now} {
  begin_answer();
}

core::Result<void> SeekJob::on_question(const Seek& seek, core::Instant now) {
  if (!seek.keys.empty()) return fail(Errc::unexpected, "a second search in one session");
  if (questions_.size() >= limits::session_credit) {
    return fail(Errc::over_limit, "more open questions than the credit allows");
  }
  now_ = now;
  questions_.push_back({seek.request, seek.bytes_max, seek.defers_large});
  if (questions_.size() == 1) begin_answer();
  return {};
}

void SeekJob::begin_answer() {
  const auto bytes = questions_.front().bytes_max;
  found_.set_batch_bytes(bytes == 0 ? core::limits::batch_bytes_max
                                    : std::min(bytes, core::limits::batch_bytes_max));
  late_at_ = now_ + limits::answer_time;
}

void SeekJob::handle_answers(core::Instant now) {
  now_ = now;
  while (auto found = search_.take()) {
    for (auto& one : *found) found_.offer({std::move(one.key), one.value_bytes});
  }
}

bool SeekJob::is_answer_due() const {
  return !questions_.empty() && !is_fetching_ &&
         (search_.is_done() || found_.has_full_batch() || now_ >= late_at_);
}

void SeekJob::ask(Effects& effects, const Done<>& go_on) {
  if (is_answer_due()) {
    std::vector<core::Bytes> keys;
    auto offers = found_.take_batch();
    for (const auto& offer : offers) keys.push_back(offer.key);
    is_fetching_ = true;
    auto take = [this, offers = std::move(offers), go_on](core::Instant now, Effects& next,
                                                          Fetch::Records records) mutable {
      on_fetched(std::move(offers), std::move(records));
      go_on(now, next);
    };
    effects.push_back(Fetch{std::move(keys), lifetime_.guard(std::move(take))});
  }
  if (!found_.has_full_batch()) search_.ask(effects, go_on);
}

void SeekJob::on_fetched(std::vector<Pushes::Offer> offers, Fetch::Records records) {
  std::vector<ports::KeyedRecord> batch;
  for (std::size_t i = 0; i < std::min(offers.size(), records.size()); ++i) {
    // Corrupt records count as missing and are never sent.
    if (!records[i] || index_.has_passed(offers[i].key, records[i]->head)) continue;
    batch.push_back({std::move(offers[i].key), std::move(*records[i])});
  }
  for (auto i = records.size(); i < offers.size(); ++i) found_.offer(std::move(offers[i]));
  fetched_ = found_.fit(std::move(batch), 0);
  is_fetching_ = false;
}

bool SeekJob::is_done() const {
  if (fetched_) return true;
  if (!is_answer_due()) return false;
  return found_.waiting() == 0 || (questions_.front().defers_large &&
                                   found_.batch_bytes() > core::limits::large_message_bytes);
}

SeekReply SeekJob::take_reply() {
  SeekReply reply{session_, questions_.front().request, is_complete()};
  if (fetched_) reply.records = *std::exchange(fetched_, std::nullopt);
  questions_.pop_front();
  if (!questions_.empty()) begin_answer();
  return reply;
}

}
