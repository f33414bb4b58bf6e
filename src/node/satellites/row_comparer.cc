#include "node/satellites/row_comparer.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "node/satellites/row_access.h"
#include "satellite/limits.h"
#include "satellite/rows.h"

namespace starling::node {

RowComparer::RowComparer(Shared& shared, OwnCalls& calls, satellite::ChangedRows& changed,
                         core::Prng prng)
    : shared_{shared},
      calls_{calls},
      changed_{changed},
      retries_{{satellite::limits::refused_pause_least, satellite::limits::page_pause_most},
               prng.fork("retries")},
      overwrites_{{satellite::limits::refused_pause_least, satellite::limits::refused_pause_most},
                  prng.fork("overwrites")} {}

// ---- what there is to do ------------------------------------------------------------------------

void RowComparer::compare(const core::Bytes& prefix, std::optional<core::Hlc> since) {
  auto& queued = queued_[prefix];
  core::keep_earlier(queued.since, since);
  queued.due = {};
}

void RowComparer::compare_overwritten(const core::Bytes& prefix) {
  if (queued_.contains(prefix)) return;
  const auto now = clock_.instant();
  if (now > overwritten_at_ + satellite::limits::overwrites_forgotten_after) overwrites_.reset();
  overwritten_at_ = queued_[prefix].due = now + overwrites_.next();
}

void RowComparer::download(const std::set<core::Bytes>& prefixes,
                           std::function<core::Hlc()> complete_up_to, std::function<void()> done) {
  for (const auto& prefix : prefixes) downloads_.push_back(core::range_beginning(prefix));
  complete_up_to_ = std::move(complete_up_to);
  on_downloaded_ = std::move(done);
  page_.reset();
}

void RowComparer::clear() {
  queued_.clear();
  running_.reset();
  downloads_.clear();
  page_.reset();
  lagging_.clear();
  unfit_.clear();
}

std::optional<core::Hlc> RowComparer::oldest() const {
  auto earliest = running_ ? running_->since : std::nullopt;
  for (const auto& queued : std::views::values(queued_)) core::keep_earlier(earliest, queued.since);
  return earliest;
}

// ---- pages --------------------------------------------------------------------------------------

bool RowComparer::awaits_upload() const {
  if (is_downloading() || !running_) return false;
  if (changed_.is_full() && changed_.first_refused() != nullptr) return true;
  const auto unsent = changed_.oldest_to_send();
  if (!unsent) return false;
  // Further pages would find the rows of an earlier backlog, which would then be sent twice.
  if (unsent < running_->first_found_at) return true;
  if (unsent > running_->last_found_at) return false;
  // WAIT needs none of these rows, so new writes must not queue behind more than a page of them.
  if (!running_->since) return true;
  // WAIT relies on `since` until all rows that were found are delivered.
  if (running_->rest.is_empty()) return true;
  // Otherwise a large difference would have to fit into memory.
  return changed_.is_nearly_full();
}

void RowComparer::advance(satellite::LinkId link,
                          const std::shared_ptr<const satellite::Scope>& scope) {
  scope_ = scope;
  if (is_blocked() || clock_.instant() < paused_until_) return;
  if (is_downloading()) {
    page_ = std::make_shared<Page>(downloads_.back());
    return ask(link, {.range = page_->range, .complete_up_to = complete_up_to_()});
  }
  if (running_ && running_->rest.is_empty()) running_.reset();
  if (!running_) begin_comparison();
  if (running_) list_page(link);
}

std::optional<core::Instant> RowComparer::next_deadline() const {
  if (is_blocked() || is_idle()) return std::nullopt;
  if (is_downloading() || running_) return paused_until_;
  const auto dues = std::views::values(queued_) | std::views::transform(&Queued::due);
  return std::max(paused_until_, std::ranges::min(dues));
}

// They take turns.
void RowComparer::begin_comparison() {
  const auto is_due = [this](const auto& one) { return one.second.due <= clock_.instant(); };
  auto next = std::find_if(queued_.upper_bound(last_begun_), queued_.end(), is_due);
  if (next == queued_.end()) next = std::ranges::find_if(queued_, is_due);
  if (next == queued_.end()) return;
  last_begun_ = next->first;
  running_ = {core::range_beginning(last_begun_)};
  for (; next != queued_.end() && next->first.starts_with(last_begun_); next = queued_.erase(next))
    core::keep_earlier(running_->since, next->second.since);
}

// A corrupt key is left out here. If the upstream has it, its upload is refused as unreadable.
void RowComparer::list_page(satellite::LinkId link) {
  page_ = std::make_shared<Page>();
  const RowQuery query{running_->rest, satellite::limits::page_rows, satellite::limits::page_bytes};
  list_rows(
      calls_, query, [this, link, step = std::weak_ptr{page_}](std::optional<RowPage> listed) {
        if (step.expired()) return;
        if (!listed) return pause(retries_.next());
        const auto buckets =
            std::clamp<std::size_t>(listed->hashes.size() / satellite::limits::rows_per_bucket, 1,
                                    satellite::limits::row_buckets_max);
        *page_ = {
            {running_->rest.begin, std::move(listed->end)}, std::move(listed->hashes), buckets};
        ask(link, {page_->range, satellite::digests_of(page_->ours, buckets)});
      });
}

void RowComparer::ask(satellite::LinkId link, satellite::CheckRows check) {
  is_asking_ = true;
  check.now_ms = clock_.hlc().ms();
  shared_.out.immediately(SendOnSatelliteLink{link, std::move(check)});
}

void RowComparer::pause(core::Duration duration) {
  page_.reset();
  paused_until_ = clock_.instant() + duration;
}

void RowComparer::on_link_down() {
  page_.reset();
  is_asking_ = false;
  paused_until_ = {};
  retries_.reset();
}

bool RowComparer::on_checked(satellite::Checked checked) {
  if (!std::exchange(is_asking_, false)) return false;
  if (!page_) return true;
  lagging_ = checked.lagging;
  unfit_.clear();
  if (checked.end.empty() && !checked.keys.empty()) {
    if (!is_downloading() || !scope_->writes(checked.keys.front().key)) return false;
    unfit_ = checked.keys.front().key;
    // This takes an operator, and the upstream may read a large value for each attempt.
    pause(satellite::limits::refused_pause_most);
    return true;
  }
  if (checked.end.empty()) {
    pause(retries_.next());
    return true;
  }
  retries_.reset();
  if (checked.end <= page_->range.begin || checked.end > page_->range.end) return false;
  if (page_->buckets > 0) return on_compared(checked);
  const auto is_valid = [this](const satellite::KeyRows& rows) {
    // A loaded prefix must never be overwritten.
    return satellite::is_valid(*scope_, rows) && rows.key < page_->range.end &&
           rows.key >= satellite::split_row_name(page_->range.begin).key;
  };
  if (!std::ranges::all_of(checked.keys, is_valid)) return false;
  store(std::make_shared<const satellite::Checked>(std::move(checked)), 0);
  return true;
}

bool RowComparer::on_compared(const satellite::Checked& checked) {
  const auto page = std::exchange(page_, nullptr);
  for (const auto& name : satellite::differences(page->ours, page->buckets, checked)) {
    const auto row = satellite::split_row_name(name);
    if (!page->range.contains(name) || !satellite::is_uploadable(row.key)) return false;
    if (row.sub_key.value_or("").size() > core::limits::sub_key_bytes_max) return false;
    const auto now = clock_.hlc();
    core::keep_earlier(running_->first_found_at, std::optional{now});
    running_->last_found_at = std::max(running_->last_found_at.value_or(now), now);
    changed_.add(row, now);
  }
  running_->rest.begin = checked.end;
  return true;
}

// ---- downloads ----------------------------------------------------------------------------------

void RowComparer::store(std::shared_ptr<const satellite::Checked> checked, std::size_t index) {
  const std::weak_ptr step{page_};
  if (index < checked->keys.size()) {
    const auto write = [checked, index, step](RecordAccess& records) {
      if (!step.expired()) write_rows(records, checked->keys[index]);
    };
    return calls_.write({checked->keys[index].key}, true, write, [=, this](auto refusal) {
      if (step.expired()) return;
      if (refusal) return pause(satellite::limits::page_pause_most);
      rows_downloaded_ += satellite::rows_in(checked->keys[index]);
      store(checked, index + 1);
    });
  }
  shared_.out.after_written([this, step, end = checked->end] {
    if (step.expired()) return;
    page_.reset();
    downloads_.back().begin = end;
    if (downloads_.back().is_empty()) downloads_.pop_back();
    if (downloads_.empty()) on_downloaded_();
  });
}

}
