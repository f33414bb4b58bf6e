#include "reconcile/responder/pull_job.h"

#include <algorithm>
#include <utility>

#include "core/limits.h"
#include "reconcile/common/division.h"
#include "reconcile/common/exchange.h"
#include "reconcile/common/size.h"
#include "reconcile/limits.h"

namespace starling::reconcile {

core::Result<void> PullJob::check(const Pull& pull) {
  const auto tree = core::all_keys();
  if (pull.wanted.size() > core::limits::ranges_per_message_max) {
    return core::fail(core::Errc::over_limit, "too many ranges in one question");
  }
  for (const auto& [range, keys] : pull.wanted) {
    if (range.is_empty() || range.begin < tree.begin || range.end > tree.end) {
      return core::fail(core::Errc::malformed, "a range outside the tree");
    }
  }
  return {};
}

PullJob::PullJob(const merkle::Index& index, Pull pull, const stability::RepairTerms& terms,
                 core::Instant now)
    : index_{index},
      terms_{terms},
      pull_{std::move(pull)},
      // A wanted range is one that was listed before, so it takes one chunk or slightly more.
      chunks_left_{2 * pull_.wanted.size() + limits::answer_spare_chunks},
      late_at_{now + limits::answer_time},
      bytes_max_{pull_.answer_bytes()},
      is_listed_{pull_.wanted.empty()},
      is_done_{pull_.wanted.empty()},
      reply_{.session = pull_.session, .request = pull_.request} {
  for (auto& [range, keys] : pull_.wanted) {
    std::ranges::sort(keys);
    listings_.add(range);
  }
}

void PullJob::ask(Effects& effects, const Done<>& go_on) {
  if (!is_listed_) return listings_.ask(effects, go_on);
  if (is_done_ || std::exchange(is_fetching_, true)) return;
  const auto take = [this, go_on](core::Instant now, Effects& next, Fetch::Records records) {
    on_fetched(std::move(records));
    go_on(now, next);
  };
  effects.push_back(Fetch{to_fetch_, lifetime_.guard(take)});
}

void PullJob::handle_answers(core::Instant now) {
  while (!is_listed_) {
    auto chunk = listings_.take();
    if (!chunk) break;
    handle_chunk(std::move(*chunk));
    if (!is_listed_ && !to_fetch_.empty() && now >= late_at_) stop(false);
  }
}

bool PullJob::is_wanted(core::BytesView key) const {
  const auto hash = short_hash(index_.digest_key().key_hash(key));
  return std::ranges::binary_search(pull_.wanted[next_].keys, hash);
}

void PullJob::handle_chunk(Listings::Chunk chunk) {
  auto& listed = chunk.listing.records;
  std::erase_if(listed, [&](const ports::Listed& one) { return !is_wanted(one.key); });
  for (auto& one : listed) {
    pick(std::move(one.key), one.record.head, one.value_bytes);
    if (is_listed_) return;
  }
  --chunks_left_;
  const bool has_all = picked_here_ >= pull_.wanted[next_].keys.size();
  if (has_all && !chunk.is_whole) listings_.drop_front();
  if (has_all || chunk.is_whole) {
    ++next_;
    picked_here_ = 0;
  }
  if (next_ == pull_.wanted.size()) {
    stop(true);
  } else if (chunks_left_ == 0) {
    stop(false);
  }
}

bool PullJob::may_give(core::BytesView key, const core::RecordHead& head) const {
  if (pull_.deletes_only && !head.tombstone) return false;
  // A peer that is behind asks for a passed record if one of its own has lost to it.
  if (terms_.are_we_current && !terms_.is_peer_current) return true;
  return terms_.may_give(head) && !index_.has_passed(key, head);
}

void PullJob::pick(core::Bytes key, const core::RecordHead& head, std::uint64_t value_bytes) {
  if (!may_give(key, head)) {
    reply_.withholds = true;
    return;
  }
  ports::KeyedRecord record{std::move(key), {.head = head, .value = {}}};
  const auto weight = size_of(record) + value_bytes;
  const auto picked = to_fetch_.size();
  if (picked > 0 && (bytes_ + weight > bytes_max_ || picked >= core::limits::batch_records_max)) {
    stop(false);
    return;
  }
  if (pull_.defers_large && weight > core::limits::large_message_bytes) return stop(false);
  bytes_ += weight;
  ++picked_here_;
  to_fetch_.push_back(std::move(record.key));
}

void PullJob::stop(bool is_complete) {
  reply_.is_complete = is_complete;
  is_listed_ = true;
  is_done_ = to_fetch_.empty();
}

void PullJob::on_fetched(Fetch::Records records) {
  is_done_ = true;
  if (records.size() < to_fetch_.size()) reply_.is_complete = false;
  std::size_t bytes = 0;
  for (std::size_t i = 0; i < std::min(records.size(), to_fetch_.size()); ++i) {
    // Corrupt records count as missing and are never sent.
    if (!records[i] || !may_give(to_fetch_[i], records[i]->head)) {
      reply_.withholds |= records[i] || !is_removable(to_fetch_[i]);
      continue;
    }
    ports::KeyedRecord record{std::move(to_fetch_[i]), std::move(*records[i])};
    bytes += size_of(record);
    // Values may have grown since they were listed.
    if (!reply_.records.empty() && bytes > 2 * core::limits::batch_bytes_max) {
      reply_.is_complete = false;
      break;
    }
    reply_.records.push_back(std::move(record));
  }
  // An incomplete answer must contain a record, so an empty one counts as complete. The next
  // session asks for the rest; by then the corrupt records will have left the tree.
  if (reply_.records.empty()) reply_.withholds |= !std::exchange(reply_.is_complete, true);
}

}
