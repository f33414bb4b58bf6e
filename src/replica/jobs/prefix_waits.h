#pragma once
// Tracks pending STARLING AWAIT calls. Each call waits until none of its keys has an *early*
// record, meaning one stamped above its writer's bound (state/heard_writes.h). This includes
// tombstones, elements, siblings, and any record that arrives during the wait.
//
// If no writer has a gap, the call completes in its first turn. Otherwise it lists the heads of its
// keys once, so that a gap delays only the keys that were written after it.

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "core/id_map.h"
#include "core/range.h"
#include "replica/state/clock.h"
#include "replica/state/storage.h"
#include "replica/write/local_writer.h"

namespace starling::replica {

class PrefixWaits {
 public:
  struct Timeout {
    core::NodeId writer{};  // Of an early record; zero if none was found in time.
    core::Bytes key{};      // The encoded key of such a record; empty if it is not known.
  };
  struct Request {
    std::uint64_t client;
    core::Range keys;  // Of base records.
    std::optional<core::Instant> deadline;
    std::move_only_function<void(std::optional<Timeout>)> done;
  };

  // The references must outlive this object.
  PrefixWaits(Storage& storage, const Clock& clock, LocalWriter& writer)
      : storage_{storage}, clock_{clock}, writer_{writer} {}

  bool is_full() const;
  // Requires !is_full().
  void add(Request request);
  // Drops the waits of this client without an answer.
  void cancel(std::uint64_t client);
  // The store has taken this record of a peer.
  void on_stored(core::BytesView key, const core::RecordHead& head);

  // While paused, no wait completes. A satellite may be missing changes that have no stamp.
  void set_paused(bool is_paused) { is_paused_ = is_paused; }

  void end_turn();
  void on_time();
  std::optional<core::Instant> next_deadline() const;

 private:
  struct Wait : Request {
    std::vector<core::Range> unlisted{};
    core::IdMap<core::Hlc> awaited{};  // The newest early stamp of each writer.
    core::Stamp example{};             // The oldest one, and its key.
    core::Bytes example_key{};
  };

  void note(Wait& wait, core::BytesView key, const core::RecordHead& head) const;
  std::optional<core::NodeId> awaited_writer(const Wait& wait) const;
  void list_next();

  Storage& storage_;
  const Clock& clock_;
  LocalWriter& writer_;
  const HeardWrites& heard_ = writer_.heard();
  std::map<std::uint64_t, Wait> waits_;  // Numbered in order of arrival.
  std::uint64_t arrivals_ = 0;
  std::uint64_t listed_last_ = 0;
  bool is_listing_ = false;
  bool is_paused_ = false;
};

}
