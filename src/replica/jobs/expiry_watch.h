#pragma once
// Tells which records expire, while somebody wants to hear of it. The store lists them in the order
// of their ends. So this holds a position in that order instead of records.
//
// After the clocks of all members were set back, stamps are ahead of the wall clock, and a record
// may end before its stamp. The store lists such a record too late. This holds them in memory, if
// they were written while somebody listened.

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

  // What has expired before this call is not told.
  void set_on(bool is_on);
  bool is_on() const { return told_.has_value(); }
  // There are more ends to tell than fit into one listing. They must not be purged yet.
  bool is_behind() const { return is_on() && next_ == core::Hlc{}; }

  // `since` is a time in milliseconds, as an expiry counts. What the store has taken just now was
  // written since then. Tells the end of `before`, if that is still to be told, and that of a
  // record which had none left when it came. Only while is_on().
  void on_changed(const core::Bytes& key, const std::optional<core::RecordHead>& before,
                  const core::RecordHead& after, std::uint64_t since);
  // There were more ends than could be remembered, and some were not told. Since the last call.
  bool take_missed() { return std::exchange(has_missed_, false); }
  // The following ones get the time since which changes were made that the store does not have.
  void on_time(std::uint64_t since);
  // Starts a listing: see Storage::list.
  void end_turn(std::uint64_t since);
  std::optional<core::Instant> next_deadline() const;

 private:
  bool is_reported(const core::Bytes& key, const core::RecordHead& head) const;
  void report(const core::Bytes& key, const core::RecordHead& head);
  void on_listed(core::PurgePoint end, ports::PurgeListing listing);

  Storage& storage_;
  Clock& clock_;
  OnExpired on_expired_;
  std::optional<core::PurgePoint> told_;  // Up to here all was told; none: nobody listens.
  std::optional<core::Hlc> next_;         // No record that is listed in time ends before.
  std::set<std::pair<std::uint64_t, core::Bytes>> listed_late_;  // By their ends.
  std::optional<std::uint64_t> forgotten_;  // The first end that there was no room for.
  bool has_missed_ = false;
  core::Instant may_list_at_{};
};

}
