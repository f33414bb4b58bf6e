#pragma once
// Reports records as they expire, while an application listens. The store lists records in order of
// expiry, so this class keeps only a position in that order.
//
// A record can expire before its stamp, if a client names a deadline in the past. The store lists
// such a record too late. This class keeps its key in memory, if it was written while an
// application listened.

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <utility>

#include "core/purge_point.h"
#include "core/record.h"
#include "core/time.h"
#include "ports/store.h"
#include "replica/state/clock.h"
#include "replica/state/storage.h"

namespace starling::replica {

class ExpiryWatch {
 public:
  using OnExpired = std::move_only_function<void(const core::Bytes& key)>;
  ExpiryWatch(Storage& storage, Clock& clock, OnExpired report)
      : storage_{storage}, clock_{clock}, on_expired_{std::move(report)} {}

  // Records that expired before the watch was switched on are not reported.
  void set_on(bool is_on);
  bool is_on() const { return reported_.has_value(); }
  // More records have expired than fit into one listing. They must not be purged yet.
  bool is_behind() const { return is_on() && next_ == core::Hlc{}; }

  // The store has taken a change that was made at `since` or later, in milliseconds of
  // Clock::hlc. Reports `before` if it had expired unreported, and `after` if it arrived
  // expired. Requires is_on().
  void on_changed(const core::Bytes& key, const std::optional<core::RecordHead>& before,
                  const core::RecordHead& after, std::uint64_t since);
  // Whether some expiries went unreported for lack of memory since the last call.
  bool take_missed() { return std::exchange(has_missed_, false); }
  // Here and in end_turn(), the store has all changes that were made before `since`.
  void on_time(std::uint64_t since);
  // Starts a listing: see Storage::list.
  void end_turn(std::uint64_t since);
  std::optional<core::Instant> next_deadline() const;

 private:
  bool is_reported(const core::Bytes& key, const core::RecordHead& head) const;
  void on_listed(core::PurgePoint end, ports::PurgeListing listing);

  Storage& storage_;
  Clock& clock_;
  OnExpired on_expired_;
  std::optional<core::PurgePoint> reported_;  // Reported up to here; none: the watch is off.
  std::optional<core::Hlc> next_;             // No record that is listed in time expires earlier.
  std::set<std::pair<std::uint64_t, core::Bytes>> listed_late_;  // In order of expiry.
  std::optional<std::uint64_t> forgotten_;  // The earliest expiry that did not fit.
  bool has_missed_ = false;
  core::Instant may_list_at_{};
};

}
