#include "node/satellites/row_checker.h"

#include <algorithm>
#include <utility>

#include "core/guards.h"
#include "satellite/limits.h"
#include "satellite/rows.h"

namespace starling::node {

RowChecker::RowChecker(Shared& shared, OwnCalls& calls, satellite::Upstream::Callbacks callbacks,
                       AwaitCompleteness await_completeness)
    : shared_{shared},
      calls_{calls},
      callbacks_{std::move(callbacks)},
      await_completeness_{std::move(await_completeness)},
      rate_{{.per_second = shared.options.repair_bytes_per_second,
             .burst = satellite::limits::reply_record_bytes},
            clock_.instant()} {}

void RowChecker::on_request(satellite::LinkId id, satellite::CheckRows check) {
  const auto found = links_.find(id);
  if (found == links_.end()) return;
  auto& link = found->second;
  if (link.check) return callbacks_.drop(id, "it sent a request before the last one was answered");
  if (!satellite::is_valid(*link.scope, check))
    return callbacks_.drop(id, "it asked for keys outside its scope");
  link.check = std::move(check);
  queue_.push_back(id);
}

void RowChecker::end_turn() {
  const auto now = clock_.instant();
  if (unpaid_bytes_ > 0 && rate_.take(unpaid_bytes_, now)) unpaid_bytes_ = 0;
  paid_at_ = unpaid_bytes_ > 0 ? rate_.when(unpaid_bytes_, now) : now;
  while (!queue_.empty() && listings_ < satellite::limits::row_listings_max && unpaid_bytes_ == 0) {
    const auto link = links_.find(queue_.front());
    queue_.pop_front();
    if (link != links_.end()) serve(link->first, *link->second.check);
  }
}

std::optional<core::Instant> RowChecker::next_deadline() const {
  if (queue_.empty() || listings_ >= satellite::limits::row_listings_max) return std::nullopt;
  return std::max(paid_at_, clock_.next_turn());
}

void RowChecker::serve(satellite::LinkId id, const satellite::CheckRows& check) {
  if (const auto reason = callbacks_.refusal()) return reply(id, satellite::Declined{*reason});
  unpaid_bytes_ += satellite::limits::charged_bytes_per_check;
  const auto& storage = shared_.replica.storage;
  // The satellite would later erase the rows that have yet to arrive here.
  if (storage.stability.completeness() < check.complete_up_to &&
      core::holds(core::Guard::download_complete)) {
    return reply(id, satellite::Checked{.lagging = await_completeness_(check.complete_up_to)});
  }
  // Our page may have more rows than the satellite's, and its digests fit only the whole range.
  const bool has_values = check.is_download();
  const RowQuery query{
      check.range, 2 * satellite::limits::page_rows,
      has_values ? satellite::limits::reply_record_bytes : 2 * satellite::limits::page_bytes,
      has_values, check.now_ms};
  ++listings_;
  list_rows(calls_, query,
            [this, id, &storage, corrupt = storage.counters.corrupt_records](auto page) {
              --listings_;
              if (page) page->is_damaged |= storage.counters.corrupt_records != corrupt;
              on_listed(id, std::move(page));
            });
}

void RowChecker::on_listed(satellite::LinkId id, std::optional<RowPage> page) {
  if (page) {
    unpaid_bytes_ += (page->bytes + page->rows * satellite::limits::charged_bytes_per_entry) /
                     satellite::limits::listed_bytes_per_charged_byte;
  }
  const auto link = links_.find(id);
  if (link == links_.end()) return;
  const auto& check = *link->second.check;
  // Another member may repair the key. A satellite that lacked it would delete it.
  if (!page || (page->is_damaged && check.is_download())) return reply(id, satellite::Checked{});
  // The satellite would miss this key or a part of it, and its uploads would erase that.
  if (check.is_download() && !page->unfit.empty()) {
    satellite::KeyRows named{.key = std::move(page->unfit)};
    return reply(id, satellite::Checked{.keys = {std::move(named)}});
  }
  auto checked = check.is_download()
                     ? satellite::Checked{.keys = std::move(page->keys)}
                     : satellite::compare_digests(check.digests, std::move(page->hashes));
  if (check.is_download()) unpaid_bytes_ += page->bytes;
  checked.end = std::move(page->end);
  reply(id, std::move(checked));
}

// The satellite takes equal rows for delivered ones, so they must be durable.
void RowChecker::reply(satellite::LinkId id, satellite::Reply::Body body) {
  shared_.replica.storage.outbox.after_next_sync([this, id, body = std::move(body)]() mutable {
    const auto link = links_.find(id);
    if (link == links_.end()) return;
    link->second.check.reset();
    callbacks_.send(id, {.hlc = clock_.hlc(), .body = std::move(body)});
  });
}

}
