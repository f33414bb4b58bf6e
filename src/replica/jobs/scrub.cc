#include "replica/jobs/scrub.h"

#include <algorithm>
#include <chrono>
#include <limits>
#include <utility>

#include "core/limits.h"
#include "replica/jobs/metadata_check.h"

namespace starling::replica {
namespace {

// After a pause, the missed checks are not made up for all at once.
constexpr core::Duration passed_max = std::chrono::minutes{1};
constexpr int leaves_due_max = 64;
// Limits of one answer to an operator, about 3,000 records or fewer large ones, so that the client
// can show progress.
constexpr std::uint64_t leaves_per_answer = 64;
constexpr std::uint64_t bytes_per_answer = 16 * 1024 * 1024;

}

bool Scrub::verify(core::Range range, bool repairs, OnVerified done) {
  if (verification_) return false;
  verification_ = Verification{std::move(range), repairs, std::move(done), {}};
  return true;
}

void Scrub::cancel() {
  verification_.reset();
  if (job_) job_->is_for_operator = false;
}

void Scrub::end_turn() {
  if (!storage_.is_loaded() || storage_.lifecycle() == Lifecycle::stopping) return;
  const bool is_of_metadata = verification_ && core::is_derived(verification_->range.begin);
  if (is_of_metadata && !verification_->metadata_check) begin_metadata_check();
  if (!job_) {
    if (verification_ && !is_of_metadata) {
      begin(verification_->range.begin, true);
    } else if (take_due()) {
      begin(next_, false);
    }
  }
  if (job_ && !job_->is_asked) read_on();
}

void Scrub::begin(core::BytesView key, bool is_for_operator) {
  const auto [leaf, summary] = storage_.index.leaf_at(key);
  job_ = Job{.leaf = leaf, .expected = summary, .is_for_operator = is_for_operator};
}

void Scrub::begin_metadata_check() {
  verification_->metadata_check = check_metadata(
      storage_, clock_, verification_->range, verification_->repairs, [this](Verified checked) {
        auto finished = *std::exchange(verification_, std::nullopt);
        finished.done(std::move(checked));
      });
}

bool Scrub::take_due() {
  const auto now = clock_.instant();
  const auto passed = looked_at_ == core::Instant{} ? core::Duration{} : now - looked_at_;
  looked_at_ = now;
  const auto period = storage_.options.scrub_period;
  if (period == core::Duration{}) return false;
  owed_ += std::min(passed, passed_max) * storage_.index.leaves();
  owed_ = std::min<core::Duration>(owed_, leaves_due_max * period);
  if (owed_ < period) return false;
  owed_ -= period;
  return true;
}

void Scrub::read_on() {
  job_->is_asked = true;
  constexpr auto no_limit = std::numeric_limits<std::size_t>::max();
  storage_.list({job_->next, job_->leaf.end},
                {ports::Want::values, no_limit, core::limits::batch_bytes_max},
                [this](const ports::Listing& listing) { on_listed(listing); });
}

void Scrub::on_listed(const ports::Listing& listing) {
  auto& job = *job_;
  const auto& index = storage_.index;
  for (const auto& [key, record, bytes] : listing.records) {
    if (!index.has_passed(key, record.head)) job.found += index.digest_key().item(key, record.head);
    job.result.bytes += bytes;
  }
  storage_.counters.scrubbed_records += listing.records.size();
  job.result.records += listing.records.size();
  job.result.corrupt += listing.corrupt.size();
  job.is_asked = false;
  job.next = listing.covered.end;
  if (job.next < job.leaf.end) return;
  auto done = *std::exchange(job_, std::nullopt);
  if (is_wrong(done)) {
    done.result.leaves_wrong = 1;
    if (!done.is_for_operator || verification_->repairs) mend(done);
  }
  if (done.is_for_operator) return report(done);
  const bool is_last = done.leaf.end >= core::keys_end;
  next_ = is_last ? core::Bytes{core::keys_begin} : done.leaf.end;
  if (is_last) completed_at_ = clock_.instant();
}

// No verdict is possible if the leaf has changed during the check or has an unreadable record.
bool Scrub::is_wrong(const Job& job) const {
  const auto [leaf, summary] = storage_.index.leaf_at(job.leaf.begin);
  const bool has_changed = leaf != job.leaf || summary != job.expected;
  return !has_changed && job.result.corrupt == 0 && job.found != job.expected &&
         storage_.is_loaded();
}

void Scrub::mend(const Job& job) {
  ++storage_.counters.leaves_corrected;
  storage_.notice(core::Severity::alarm, "scrub",
                  "a Merkle tree leaf did not match its records; rebuilding the leaf");
  storage_.index.recount(job.leaf.begin);
}

void Scrub::report(const Job& job) {
  auto& [range, repairs, done, result, metadata_check] = *verification_;
  result.leaves += job.result.leaves;
  result.leaves_wrong += job.result.leaves_wrong;
  result.records += job.result.records;
  result.bytes += job.result.bytes;
  result.corrupt += job.result.corrupt;
  range.begin = job.leaf.end;
  const bool is_enough = result.leaves >= leaves_per_answer || result.bytes >= bytes_per_answer;
  if (!range.is_empty() && !is_enough) return;
  if (!range.is_empty()) result.rest = std::move(range);
  auto finished = *std::exchange(verification_, std::nullopt);
  finished.done(std::move(finished.result));
}

}
