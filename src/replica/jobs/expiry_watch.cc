#include "replica/jobs/expiry_watch.h"

#include <algorithm>

#include "crdt/generations.h"
#include "replica/limits.h"

namespace starling::replica {
namespace {

using namespace std::chrono_literals;

// Between two listings. The purger needs the store, too.
constexpr core::Duration pause = 20ms;
// Listeners must be able to follow.
constexpr core::Duration pause_for_each = 50us;
// Clients that cache keys do not wait longer for a backlog of reports.
constexpr core::Duration expiry_lag_max = 1s;
// The wall clock may step. A node wakes every second anyway.
constexpr std::uint64_t wait_ms_max = 1000;

// Members and shares expire only with their generation, whose TTL record is reported.
bool has_ttl(core::BytesView key, const core::RecordHead& head) {
  if (head.is_retired()) return false;  // Nothing ends with it.
  if (head.expiry_ms == 0 || !core::is_element(key)) return head.expiry_ms != 0;
  const auto element = core::split_element(key);
  return element.is_ttl || (element.kind == core::Kind::field && !element.is_share);
}

// The store lists the record at its end, and not at its stamp.
bool is_listed_in_time(const core::RecordHead& head) {
  return core::purgeable_from(head) == core::Hlc::from_ms(head.expiry_ms);
}

}

void ExpiryWatch::set_on(bool is_on) {
  if (is_on == this->is_on()) return;
  reported_.reset();
  next_.reset();
  late_at_.reset();
  if (!is_on) return;
  reported_ = core::PurgePoint::end_of(core::Hlc::from_ms(clock_.hlc().ms()));
  next_ = core::Hlc{};
}

bool ExpiryWatch::is_reported(const core::Bytes& key, const core::RecordHead& head) const {
  return !is_listed_in_time(head) || reported_->has_passed(key, head);
}

void ExpiryWatch::on_changed(const core::Bytes& key, const std::optional<core::RecordHead>& before,
                             const core::RecordHead& after, std::uint64_t since) {
  const bool was_live = before && before->is_live(since);
  const bool has_ended = before && before->is_expired(since);
  if (since_snapshot_ && (has_ended || after.is_expired(since)))
    since_snapshot_->insert_or_assign(key, after);
  if (before && has_ttl(key, *before)) {
    if (has_ended && !is_reported(key, *before)) on_expired_(key);
    expired_in_batch_.erase(key);
  }
  if (!has_ttl(key, after) || crdt::is_withdrawal(after)) return;
  if (is_listed_in_time(after) && !reported_->has_passed(key, after)) {
    core::keep_earlier(next_, core::purgeable_from(after));
  } else if (after.is_expired(since)) {
    if (core::is_ttl_record(key) ? !has_ended : was_live) on_expired_(key);
  } else {
    expired_in_batch_.insert(key);
  }
}

void ExpiryWatch::on_removed(core::BytesView key, const core::RecordHead& head,
                             std::uint64_t since) {
  is_late_ |= has_ttl(key, head) && head.is_expired(since) && !is_reported(core::Bytes{key}, head);
}

void ExpiryWatch::end_batch() {
  for (const auto& key : std::exchange(expired_in_batch_, {})) on_expired_(key);
}

std::optional<core::Instant> ExpiryWatch::next_deadline() const {
  if (!next_ || !storage_.may_list_purgeable()) return std::nullopt;
  const auto now_ms = clock_.hlc().ms();
  const auto wait_ms = std::min(next_->ms() - std::min(next_->ms(), now_ms), wait_ms_max);
  return std::max(clock_.instant() + std::chrono::milliseconds{wait_ms}, may_list_at_);
}

void ExpiryWatch::end_turn(std::uint64_t since) {
  const auto up_to = core::Hlc::from_ms(since);
  const auto now = clock_.instant();
  if (!next_ || *next_ > up_to || now < may_list_at_ || !storage_.may_list_purgeable()) return;
  may_list_at_ = now + pause;
  next_.reset();
  since_snapshot_.emplace();
  storage_.list_purgeable(*reported_, up_to, limits::horizon_part_entries,
                          [this, up_to](ports::PurgeListing listing) {
                            on_listed(core::PurgePoint::end_of(up_to), std::move(listing));
                          });
}

void ExpiryWatch::on_listed(core::PurgePoint end, ports::PurgeListing listing) {
  const auto changed = storage_.records.end_watch();
  const auto since_snapshot = *std::exchange(since_snapshot_, std::nullopt);
  if (!reported_) return;
  if (changed && listing.is_complete) {
    late_at_.reset();
  } else if (!late_at_ || clock_.instant() >= *late_at_) {
    is_late_ |= late_at_.has_value();
    late_at_ = clock_.instant() + expiry_lag_max;
  }
  if (!changed) {
    next_ = core::Hlc{};
    return;
  }
  const auto report = [this](const core::Bytes& key, const core::RecordHead& head) {
    if (!has_ttl(key, head) || is_reported(key, head)) return;
    on_expired_(key);
    may_list_at_ += pause_for_each;
  };
  for (const auto& [key, head, value_bytes] : listing.records) {
    const auto change = changed->find(key);
    const bool is_removed = change != changed->end() && !change->second;
    // If on_changed() has seen the record being replaced, it has reported the expiry.
    if (!is_removed && !since_snapshot.contains(key)) report(key, head);
  }
  if (!listing.is_complete) end = std::move(listing.covered);
  // These records came too late for this listing, and the next one starts after them.
  for (const auto& [key, head] : since_snapshot) {
    if (end.has_passed(key, head)) report(key, head);
  }
  reported_ = std::max(*reported_, end);
  core::keep_earlier(next_, listing.is_complete ? listing.next : core::Hlc{});
}

}
