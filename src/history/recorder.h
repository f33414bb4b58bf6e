#pragma once
// Decides which replaced or removed records get a history row, and in which family (see the table
// in README.md). Collects the rows for the open batch, and records omissions in the ledger.

#include <array>
#include <cstdint>
#include <vector>

#include "history/ledger.h"
#include "history/limits.h"
#include "ports/store.h"

namespace starling::history {

struct Options {
  bool is_on = false;
  std::uint64_t busy_rows = limits::busy_rows;
};

class Recorder {
 public:
  // A record that is being replaced or removed.
  struct Leaving {
    core::BytesView key;
    const core::Record& record;
    std::size_t value_bytes;  // `record` may lack its value.
    bool is_stored;           // The store has the value, or gets it with the open batch.
  };

  // `ledger`: as persisted in ports::Meta::history.
  explicit Recorder(const Options& options = {}, core::BytesView ledger = {})
      : options_{options}, ledger_{Ledger::decode(ledger)} {}

  bool is_on() const { return options_.is_on; }
  const Ledger& ledger() const { return ledger_; }
  // The current interval between kept cuts.
  std::uint64_t step_seconds() const { return step_seconds_; }

  // ---- circumstances ----------------------------------------------------------------------------

  // Call before each event. No rows are written while the node is low on disk space.
  void set_now(core::Hlc now, core::Hlc horizon, bool has_free_space);
  // `databases` has a bit for each one that must leave no rows.
  void exclude(std::uint64_t databases);
  // All restore points. A new one whose second has passed is ignored: its rows may be missing.
  void set_points(std::vector<core::Cut> points);
  void note_gap(const Gap& gap) { is_changed_ |= is_on() && ledger_.add(gap); }
  // For gaps, outages and Ledger::heard. A change causes no batch unless save_ledger() is called.
  Ledger& edit_ledger() { return ledger_; }
  void save_ledger() { is_changed_ |= is_on(); }
  // Restarts the history. Call when the node drops a record without a successor, because the
  // existing rows then no longer lead to the current state.
  void begin_again();

  // ---- records ----------------------------------------------------------------------------------

  // `after` takes the place of `before`, which may be absent or corrupt.
  void on_written(core::BytesView key, const ports::ReadResult& before,
                  const core::RecordHead& after);
  // `after` is from a peer. Its context may name writes of this key that never came here.
  void on_received(core::BytesView key, const core::Stamp& before, const core::Record& after);
  // The record has lost against `successor`, under its own key or that of its base record.
  void on_replaced(const Leaving& leaving, const core::RecordHead& successor,
                   ports::Ending ending = ports::Ending::replaced);
  // The generation of this element or share has ended.
  void on_removed(const Leaving& leaving);
  void on_purged(core::BytesView key, const core::RecordHead& head, bool has_metadata);
  // The store is about to drop the value of this record (crdt/stub.h).
  void on_stubbed(core::BytesView key, const core::RecordHead& head);
  // Keeps the head of a record that may have ended records under other keys.
  void keep_trace(core::BytesView key, const core::RecordHead& head);

  // Moves the rows into the batch, and adds the ledger if it has changed.
  void end_batch(ports::Batch& batch);
  // The size of the rows that end_batch() will add.
  std::size_t open_bytes() const { return open_bytes_; }

 private:
  bool has_history(core::BytesView key) const;
  void trace_delete(core::BytesView key, const ports::ReadResult& before,
                    const core::RecordHead& after, bool has_row);
  void keep_shared_value(core::BytesView key, const core::RecordHead& head);
  bool thins_out(const Cuts& cuts, bool is_of_other);
  void keep(const Leaving& leaving, ports::Ending ending, core::RecordHead successor,
            core::Hlc from, core::Hlc end);
  void keep_until_now(const Leaving& leaving, ports::Ending ending);

  Options options_;
  Ledger ledger_;
  bool is_changed_ = false;  // The store has an older ledger.
  std::uint64_t heard_due_ms_ = 0;
  core::Hlc now_;
  core::Hlc horizon_;
  bool has_free_space_ = true;
  std::vector<ports::Row> rows_;
  std::size_t open_bytes_ = 0;
  std::vector<ports::KeptValue> values_;
  // Digests of key, second and member. So a busy lock leaves one trace a second.
  std::array<std::uint64_t, limits::recent_traces> traced_{};

  std::uint64_t step_seconds_ = 1;
  std::uint64_t window_ends_ms_ = 0;
  std::uint64_t overwrites_ = 0;       // Of young records in this window that need a row at step 1.
  std::uint64_t overwrites_kept_ = 0;  // Those that got one at the present step.
  std::uint64_t of_others_ = 0;        // Those that need one only because the writer has changed.
  bool thins_others_ = false;          // The last window had too many of these.
  std::uint64_t busy_since_ms_ = 0;  // The load has lasted since then, without a pause of a window.
  std::uint64_t busy_until_ms_ = 0;
};

}
