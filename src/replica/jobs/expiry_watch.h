#pragma once
// Reports records as they expire, as long as an application is subscribed. The store lists records
// in expiry order, so this class only needs to track a position in that order.
//
// If a client sets an expiry in the past, the record expires before its own stamp, and the store
// would list it too late. Because such a record is already expired when it is stored, it is
// reported together with its batch.

#include <cstdint>
#include <functional>
#include <map>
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
  // The store has removed a record that no write has replaced. Otherwise as on_changed().
  void on_removed(core::BytesView key, const core::RecordHead& head, std::uint64_t since);
  // True once a second while reports lag, and if a record was removed before it was reported.
  bool take_lateness() { return std::exchange(is_late_, false); }
  // Call it after the last change of a batch, so that a write is reported before its expiry.
  void end_batch();
  // Starts a listing: see Storage::list. The store has all changes that were made before `since`.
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
  std::set<core::Bytes> expired_in_batch_;    // No listing will report these.
  // Set while a listing runs: the new heads of records that were expired before or after a change.
  std::optional<std::map<core::Bytes, core::RecordHead>> since_snapshot_;
  core::Instant may_list_at_{};
  std::optional<core::Instant> late_at_;  // Set while listings do not reach the present.
  bool is_late_ = false;
};

}
