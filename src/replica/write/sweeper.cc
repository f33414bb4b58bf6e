#include "replica/write/sweeper.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "core/assert.h"
#include "core/limits.h"
#include "replica/limits.h"

namespace starling::replica {
namespace {

constexpr core::Duration sweep_pause = std::chrono::milliseconds{10};  // While the disk is behind.
constexpr std::uint64_t rows_per_step_least = 4;  // Base record and entry cost, too.
constexpr std::size_t jobs_on_disk_max = 64;
constexpr std::size_t searched_entries_max = 1024;

// For a key with two types: since when this node knows that, and the last writer of the winner.
std::optional<core::Stamp> conflict_in(const crdt::KeyMetadata& entry) {
  if (!entry.may_hide_writes()) return std::nullopt;
  return core::Stamp{entry.sweep.journaled_at, entry.of(entry.winning_type()).newest.origin};
}

// A sweep that walks the elements of a key also needs its TTL records, which sort before them.
void include_ttl_records(core::BytesView base, std::vector<RangeWanted>& ranges) {
  if (ranges.size() > 1) return;
  auto& begin = ranges.front().range.begin;
  if (begin == core::begin_of_elements(base, core::Kind::field))
    begin = core::begin_of_elements(base);
}

}

Sweeper::Jobs::iterator Sweeper::add(core::BytesView base) {
  auto at = jobs_.find(base);
  if (at != jobs_.end()) return at;
  at = jobs_.emplace(base, Job{clock_.instant()}).first;
  queue_.push_back(at);
  return at;
}

void Sweeper::visit(core::BytesView base, bool is_overdue) {
  if (jobs_.size() >= limits::sweeps_max && !jobs_.contains(base)) {
    must_search_ = true;
    return;
  }
  auto& job = add(base)->second;
  if (is_overdue) set_overdue(job, true);
}

void Sweeper::when_counted(core::BytesView base, Continuation done) {
  const auto at = add(base);
  auto& job = at->second;
  job.waiting.push_back(std::move(done));
  if (job.waiting.size() > 1) return;
  ++awaited_;
  if (!job.is_queued) return;
  std::erase(queue_, at);
  queue_.push_front(at);
}

void Sweeper::when_available(Needs needs, Continuation done) {
  if (const auto base = std::exchange(needs.count, std::nullopt)) {
    STARLING_ASSERT(!needs.held);
    return when_counted(*base, [this, needs = std::move(needs), done = std::move(done)]() mutable {
      when_available(std::move(needs), std::move(done));
    });
  }
  range_loader_.when_supplied(std::move(needs.keys), std::move(needs.ranges), std::move(needs.held),
                              std::move(done));
}

void Sweeper::set_overdue(Job& job, bool is_overdue) {
  if (std::exchange(job.is_overdue, is_overdue) != is_overdue) is_overdue ? ++overdue_ : --overdue_;
}

bool Sweeper::is_behind_with(core::BytesView base) const {
  const auto at = jobs_.find(base);
  if (at != jobs_.end() && at->second.is_overdue) return true;
  return must_search_ || search_ || awaits_ttls_;
}

bool Sweeper::is_busy() const { return jobs_.size() >= limits::sweeps_max / 2; }

void Sweeper::set_has_backlog(bool has_backlog) {
  has_backlog_ = has_backlog;
  if (!has_backlog) debt_steps_ = 0;
}

void Sweeper::on_ttl_added() {
  if (!has_backlog_) return;
  debt_steps_ = std::min(debt_steps_ + limits::sweep_steps_per_ttl, limits::sweep_debt_steps_max);
}

bool Sweeper::is_in_debt() const {
  if (debt_steps_ <= limits::sweep_debt_steps_free || jobs_.empty()) return false;
  // Sweeps that are stuck, for instance on a full disk, may need those writes.
  return clock_.instant() < stepped_at_ + limits::sweep_stall_timeout;
}

// Removals take space on the disk, as those of the purger do.
bool Sweeper::must_wait() const {
  return clock_.instant() < paused_until_ || storage_.outbox.is_congested(clock_.instant()) ||
         storage_.records.batch_bytes() >= core::limits::batch_bytes_max ||
         jobs_.size() - queue_.size() >= jobs_on_disk_max ||
         (storage_.is_disk_used_up_for_cleanup() && awaited_ == 0);
}

bool Sweeper::may_write() const {
  return !writer_.refusal({.needs_space = false}) && !storage_.index.is_full();
}

bool Sweeper::has_new_roster() const {
  return roster_relied_on_ && *roster_relied_on_ != storage_.stability.roster_hash();
}

bool Sweeper::may_search() const {
  return (must_search_ || search_) && !is_listing_ && jobs_.size() < searched_entries_max;
}

// This holds on a full disk, too, which still admits those TTLs: see Merger::merge_record().
bool Sweeper::may_await_ttls() const {
  return !storage_.stability.is_current() && !has_fetched_ttls();
}

// The first writes are reported immediately, because a restart would lose the count. The rest wait
// for all sweeps of the return, so that they take one line.
bool Sweeper::is_report_due() const {
  if (expired_unsent_ == 0) return false;
  if (!has_reported_) return true;
  return !may_await_ttls() && !awaits_ttls_ && !is_behind();
}

// A longer TTL may be on a host that is still absent, or may have been purged. Nothing here tells
// that from ordinary expiry, so journaling these writes would bury the real conflicts.
void Sweeper::report_expired_unsent() {
  const auto count = std::exchange(expired_unsent_, 0);
  has_reported_ = true;
  storage_.notice(
      core::Severity::warning, "expiry",
      fmt::format("{} {} to collections or counters expired while this host was removed, and never "
                  "reached the members; this is normal, unless another host extended the TTL "
                  "meanwhile, for example one that is still absent (see starling status); in that "
                  "case, repeat the writes",
                  count, count == 1 ? "write" : "writes"));
}

std::optional<core::Instant> Sweeper::next_deadline() const {
  if (storage_.is_renewing()) return std::nullopt;
  if (is_report_due()) return clock_.next_turn();
  if (may_search() || has_new_roster() || is_wait_for_ttls_over()) return clock_.next_turn();
  if (queue_.empty()) {
    auto next = writer_waits_.next_deadline();
    core::keep_earlier(next, withdrawal_waits_.next_deadline());
    return next;
  }
  return must_wait() ? clock_.instant() + sweep_pause : clock_.next_turn();
}

void Sweeper::on_time() {
  if (storage_.is_renewing()) return;
  for (auto* const waits : {&writer_waits_, &withdrawal_waits_}) {
    const auto [keys, has_unlisted] = waits->on_time();
    must_search_ |= has_unlisted;
    if (waits == &withdrawal_waits_ && !may_write()) continue;
    for (const auto& base : keys) visit(base);
  }
  if (has_new_roster()) {
    roster_relied_on_.reset();
    must_search_ = true;
  }
  if (is_wait_for_ttls_over()) {
    awaits_ttls_ = false;
    must_search_ = true;
  }
  if (is_report_due()) report_expired_unsent();
  if (may_search()) search();
  for (std::uint64_t rows = 0; rows < limits::sweep_rows_per_turn;) {
    if (queue_.empty() || must_wait()) return;
    const auto at = queue_.front();
    queue_.pop_front();
    at->second.is_queued = false;
    rows += std::max(step(at), rows_per_step_least);
  }
}

std::uint64_t Sweeper::step(Jobs::iterator at) {
  auto& [base, job] = *at;
  transaction_.begin(Transaction::Role::upkeep);
  // Ordinary listings run a few at a time, which leaves most of the CPU to clients. To catch up,
  // many small keys must be listed in each round trip to the workers.
  const bool wants_short_listing = (has_backlog_ || is_busy()) && !job.has_listed;
  // The keys of a backlog are old, so they are rarely in memory.
  if (wants_short_listing) transaction_.skip_listings_in_memory();
  auto progress = job.progress;
  progress.is_awaited = !job.waiting.empty();
  progress.stub_bound_ms = stub_bound_ms_;
  progress.may_await_ttl = may_await_ttls();
  auto& collection = transaction_.collection(base);
  const auto added_before = collection.entry().stream.added;
  // Amending shares is a write of this node.
  const bool is_refused = collection.entry().sweep.is_clearing() && !may_write();
  if (is_refused) paused_until_ = clock_.instant() + sweep_pause;
  // A satellite's own keys have one writer, and the members decide about all others.
  const auto conflict =
      storage_.options.is_satellite ? std::nullopt : conflict_in(collection.entry());
  progress.may_withdraw = conflict && may_write() && withdrawal_waits_.is_over(*conflict);
  progress.has_timed_out = conflict && withdrawal_waits_.has_timed_out(conflict->hlc);
  KeySweep sweep{collection, progress};
  const bool is_done = !is_refused && !transaction_.has_cache_misses() && sweep.step();
  const bool keeps_waiting = progress.is_awaited && !is_done && sweep.keeps_calls_waiting();
  const auto rows = transaction_.rows_used();
  if (!transaction_.finish()) {
    CacheMisses misses;
    transaction_.drop(&misses);
    // Records from the future cannot be replaced. The next sweep of the key tries again.
    job.progress.has_withdrawn |= misses.refusal.has_value();
    auto needs = job.working_set.extend(std::move(misses));
    if (wants_short_listing && !needs.ranges.empty()) {
      job.has_listed = needs.held->wants_short_listing = true;
      include_ttl_records(base, needs.ranges);
    }
    when_available(std::move(needs), [this, at] { step(at); });
    return rows;
  }
  const auto& entry = collection.entry();
  if (entry.stream.added > added_before) released_.insert(base);
  if (entry.stream.waiting == 0) progress.awaited.clear();
  if (progress.has_released || is_done) writer_waits_.set(base, progress.awaited);
  if (is_done) plan_withdrawal(base, conflict, progress);
  const bool is_late = entry.sweep.removes_passed || entry.floor.hlc <= storage_.horizon_of(base) ||
                       clock_.instant() - job.since > limits::sweep_timeout;
  // It is the count that finds revived stubs.
  const bool may_find_stubs = job.is_overdue && !entry.sweep.has_exact_counts();
  set_overdue(job, may_find_stubs || (entry.sweep.is_removing() && is_late));
  if (!entry.sweep.is_removing()) job.since = clock_.instant();
  auto waiting = keeps_waiting ? std::vector<Continuation>{} : std::exchange(job.waiting, {});
  transaction_.commit();
  expired_unsent_ += std::exchange(progress.expired_unsent, 0);
  stepped_at_ = clock_.instant();
  if (debt_steps_ > 0) --debt_steps_;
  if (!waiting.empty()) --awaited_;
  if (is_done) {
    awaits_ttls_ |= progress.awaits_ttl;
    set_overdue(job, false);
    jobs_.erase(at);
  } else {
    job.progress = std::move(progress);
    job.working_set = {};
    requeue(at, rows, is_refused);
  }
  for (auto& done : waiting) done();
  return rows;
}

void Sweeper::requeue(Jobs::iterator at, std::uint64_t rows, bool is_refused) {
  auto& job = at->second;
  job.is_queued = true;
  job.slice_rows += std::max(rows, rows_per_step_least);
  // A small key takes its steps in a row: its records are still cached, and the store writes its
  // metadata only once per batch.
  const bool has_slice_left = job.slice_rows < core::limits::chunk_rows;
  if (!is_refused && (has_slice_left || !job.waiting.empty())) return queue_.push_front(at);
  job.slice_rows = 0;
  queue_.push_back(at);
}

// The sweep has ended. If the key still has two types, this decides when to visit it again.
void Sweeper::plan_withdrawal(const core::Bytes& base, const std::optional<core::Stamp>& conflict,
                              const SweepProgress& progress) {
  if (!conflict) return withdrawal_waits_.set(base, {});
  if (!progress.has_withdrawn) return withdrawal_waits_.set(base, {*conflict});
  if (!progress.has_skipped_writes) return withdrawal_waits_.set(base, {});
  const auto since = progress.has_timed_out ? clock_.hlc() : conflict->hlc;
  if (progress.awaits_all_members)
    return withdrawal_waits_.set(base, {core::Stamp{since, WriterWaits::all_members}});
  withdrawal_waits_.set(base, {core::Stamp{since, WriterWaits::timeout_only}});
  if (!roster_relied_on_) roster_relied_on_ = storage_.stability.roster_hash();
}

void Sweeper::search() {
  if (!search_) {
    search_ = core::metadata_of(core::all_databases());
    must_search_ = false;
  }
  is_listing_ = true;
  // The listing must have the entries of the keys that did not fit.
  storage_.outbox.after_written([this] {
    storage_.list(*search_,
                  {ports::Want::values, searched_entries_max, core::limits::batch_bytes_max},
                  [this](const ports::Listing& listing) {
                    is_listing_ = false;
                    for (const auto& [key, record, bytes] : listing.records) {
                      const auto entry = crdt::KeyMetadata::decode(record.value);
                      // It counts as overdue until its first step has looked.
                      if (entry.may_need_sweep(storage_.horizon_of(core::base_of_derived(key)))) {
                        visit(core::base_of_derived(key), true);
                      } else if (entry.needs_stubs(stub_bound_ms_)) {
                        visit(core::base_of_derived(key));
                      }
                    }
                    search_->begin = listing.covered.end;
                    if (search_->is_empty()) search_.reset();
                  });
  });
}

}
