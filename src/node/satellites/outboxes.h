#pragma once
// The streams that a satellite sends. Each is an ordinary stream, to which clients can only add.
// This class knows how far each one is delivered, reads the next entries, and trims the old ones.
//
//   trimmed ┆ delivered, and kept in case the members lose them ┆ in the open upload ┆ unsent
//                                                      position ┘◀────────── backlog ─────────▶
//
// All keys are encoded.

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "core/prng.h"
#include "node/context/shared.h"
#include "node/satellites/own_calls.h"
#include "pacing/backoff.h"
#include "satellite/status.h"
#include "satellite/upload_state.h"

namespace starling::node {

class Outboxes {
 public:
  using Keys = std::vector<core::Bytes>;

  // The references outlive this. It changes `state.streams`, which its owner saves.
  Outboxes(Shared& shared, OwnCalls& calls, satellite::UploadState& state, core::Prng prng);

  // The key must have no mirrored records.
  void add(const core::Bytes& key);
  void remove(const core::Bytes& key);
  bool is_empty(const core::Bytes& key) const;
  bool are_empty() const;
  // While a count or a trim is running, no stream may be removed.
  bool is_working() const { return is_working_; }
  void on_stored(const ports::Change& change);
  // Counts the backlogs after a start, and trims. `keep_ms`: see satellite::Scope.
  void end_turn(std::uint64_t keep_ms);
  std::optional<core::Instant> next_deadline() const;

  // In these three, `granted` has the streams of the link's scope. Those that have not been added
  // are skipped. A call does nothing more once `is_wanted` has turned false.
  //
  // Continues where the upstream says, if that is safe. `done` learns whether it has succeeded.
  void resume(const Keys& granted, satellite::Resumed resumed, core::Hlc upstream_time,
              std::function<bool()> is_wanted, std::function<void(bool)> done);
  // When there will be something to read; none: not until a client adds an entry.
  std::optional<core::Instant> next_entries_at(const Keys& granted) const;
  // Reads about `bytes` of entries for the next upload. The streams share them, so none waits for
  // another's backlog.
  struct Batch {
    std::vector<satellite::StreamEntries> streams{};  // Empty if the read was refused.
    bool has_more = false;
  };
  void read(const Keys& granted, std::size_t bytes, std::function<bool()> is_wanted,
            std::function<void(Batch)> done);

  // These two answer the last read().
  void on_delivered(const core::Bytes& key, satellite::StreamPosition end, core::Hlc upstream_time);
  void on_refused(const core::Bytes& key);
  void retry_now();

  // All entries that were stamped up to here are delivered, as far as the store has them.
  bool has_delivered(core::Hlc written) const;
  std::uint64_t backlog() const;
  std::uint64_t backlog_of(const core::Bytes& key) const;
  // The first stream that its upstream has refused at the last attempt; null: there is none.
  const core::Bytes* refused() const;
  std::vector<satellite::UploadStatus::Stream> status() const;
  // See satellite::UploadStatus.
  std::uint64_t missing_entries() const { return missing_entries_; }

 private:
  // A stream as one call has seen it, from a position on.
  struct Reading {
    satellite::StreamPosition from{};  // With the right ordinal.
    std::uint64_t added = 0;
    std::uint64_t kept = 0;
    core::Hlc seen_up_to{};  // The call has seen this node's writes up to here.
    core::Hlc oldest{};      // The stamp of the first entry after `from`; zero: there is none.
    std::vector<satellite::UploadedEntry> entries{};
    core::Hlc first_unsent{};  // As `oldest`, after `entries`.
  };
  struct Outbox {
    // The last one, without its entries. Entries that were stored since are counted in. None: the
    // stream has to be read.
    std::optional<Reading> known{};
    pacing::Backoff refusals;
    std::optional<core::Instant> retry_at{};  // Set from a refusal until the next delivery.
  };
  // What one stream may contribute to an upload.
  struct Share {
    std::size_t entries = 0;
    std::size_t bytes = 0;
    std::size_t first_bytes = 0;  // For its first entry, which may exceed `bytes`.
  };

  Reading read_stream(RecordAccess& records, const core::Bytes& key, satellite::StreamPosition from,
                      Share share) const;
  std::optional<core::Instant> next_entries_at(const core::Bytes& key) const;
  void report_missing(const core::Bytes& key, std::uint64_t entries);
  // The entries that were delivered by then may be trimmed.
  core::Hlc trim_time() const;
  void count(const core::Bytes& key);
  void trim(const core::Bytes& key, satellite::StreamPosition up_to);

  Shared& shared_;
  const replica::Clock& clock_ = shared_.clock;
  OwnCalls& calls_;
  satellite::UploadState& state_;
  core::Prng prng_;
  std::map<core::Bytes, Outbox, std::less<>> outboxes_;  // The same keys as `state_.streams`.
  std::uint64_t keep_ms_ = satellite::limits::keep_ms_default;
  bool is_working_ = false;
  std::uint64_t missing_entries_ = 0;
  core::Instant next_work_at_{};
  // The stream whose large entry is next. Such entries alternate with uploads of small ones.
  std::optional<core::Bytes> large_turn_;
  core::Bytes last_large_;
};

}
