#include "replica/write/writer_waits.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "core/guards.h"
#include "replica/limits.h"

namespace starling::replica {
namespace {

constexpr core::Duration look_interval = std::chrono::milliseconds{200};
constexpr core::Duration look_pause_max = std::chrono::seconds{10};
constexpr core::Duration search_interval = std::chrono::seconds{30};
// These waits can last for weeks, and no roots are sent during a search.
constexpr core::Duration withdrawal_search_interval = std::chrono::minutes{10};

std::size_t bytes_of_waits(const core::Bytes& base, const std::vector<core::Stamp>& awaited) {
  return 256 + base.size() + awaited.size() * sizeof(core::Stamp);
}

}

void WriterWaits::set(const core::Bytes& base, const std::vector<core::Stamp>& awaited) {
  if (const auto former = keys_.extract(base)) bytes_ -= bytes_of_waits(base, former.mapped());
  if (awaited.empty()) {
    if (keys_.empty()) heard_at_.clear();
  } else if (bytes_ < limits::writer_waits_bytes_max) {
    bytes_ += bytes_of_waits(base, awaited);
    keys_.emplace(base, awaited);
    for (const auto& one : awaited) heard_at_.try_emplace(one.origin, clock_.instant());
  } else if (!search_at_) {
    search_at_ = clock_.instant() +
                 (purpose_ == Purpose::release ? search_interval : withdrawal_search_interval);
  }
}

// This node holds all that the origin and some peer held at that timestamp.
bool WriterWaits::covers(const core::Stamp& awaited) const {
  if (!stability_.is_current() || awaited.origin == timeout_only) return false;
  if (awaited.origin == all_members && core::end_of(stability_.acknowledgement()) < awaited.hlc)
    return false;
  const auto frontier = stability_.frontier_of(awaited.origin);
  if (frontier && core::end_of(*frontier) < awaited.hlc) return false;
  return stability_.member_count() == 1 || stability_.has_covered_one_after(awaited.hlc);
}

bool WriterWaits::has_timed_out(core::Hlc since) const {
  // It differs between nodes, so that they do not all withdraw the same writes.
  const auto timeout_ms =
      limits::withdrawal_timeout_ms + self_.value % limits::withdrawal_timeout_ms;
  return stability_.is_current() && since.ms() + timeout_ms <= clock_.hlc().ms() &&
         clock_.instant() - looked_at_ <= look_pause_max &&
         looked_at_ - looking_since_ >= std::chrono::milliseconds{timeout_ms};
}

bool WriterWaits::is_over(const core::Stamp& awaited) const {
  if (purpose_ == Purpose::withdrawal) return covers(awaited) || has_timed_out(awaited.hlc);
  const auto writer = awaited.origin;
  const bool is_peer = writer != self_ && stability_.frontier_of(writer);
  if (writer != self_ && heard_.holds_up_to(awaited) &&
      core::holds(core::Guard::frontier_ends_wait)) {
    return true;
  }
  const auto heard = heard_at_.find(writer);
  if (heard == heard_at_.end() || !core::holds(core::Guard::silence_ends_wait)) return false;
  const auto silence = clock_.instant() - heard->second;
  if (silence >= limits::writer_silence) return true;
  if (is_satellite_) return false;  // It cannot tell whether the writer is still a member.
  // A returning host sends its newest entries first, and the older ones may take a while.
  if (stability_.is_of_absent_or_left(awaited) && stability_.is_join_open()) return false;
  return !is_peer && stability_.has_caught_up() && silence >= limits::former_writer_silence;
}

WriterWaits::Due WriterWaits::on_time() {
  const auto now = clock_.instant();
  if (is_empty() || now < looked_at_ + look_interval) return {};
  if (now - std::exchange(looked_at_, now) > look_pause_max) looking_since_ = now;
  // When half of the listed streams have stopped waiting, the others can probably be released too.
  const bool has_drained =
      purpose_ == Purpose::release && bytes_ <= limits::writer_waits_bytes_max / 2;
  Due due{.has_unlisted = search_at_ && (has_drained || *search_at_ <= now)};
  if (due.has_unlisted) search_at_.reset();
  decltype(heard_at_) still_awaited;
  for (const auto& [base, awaited] : keys_) {
    for (const auto& one : awaited) still_awaited.try_emplace(one.origin, heard_at_.at(one.origin));
    if (std::ranges::any_of(awaited, [this](const auto& one) { return is_over(one); })) {
      due.keys.push_back(base);
    }
  }
  heard_at_ = std::move(still_awaited);
  return due;
}

std::optional<core::Instant> WriterWaits::next_deadline() const {
  if (is_empty()) return std::nullopt;
  return std::max(looked_at_ + look_interval, clock_.next_turn());
}

}
