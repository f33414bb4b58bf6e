#pragma once
// Startup input for the storage engine: the operator's settings, and the state persisted by the
// previous run.

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "core/by_space.h"
#include "core/bytes.h"
#include "core/ids.h"
#include "core/limits.h"
#include "core/stamp.h"
#include "core/time.h"
#include "crdt/key_metadata.h"
#include "history/recorder.h"
#include "ports/store.h"
#include "replica/limits.h"
#include "replica/state/disk_watch.h"
#include "replica/state/metadata_filter.h"
#include "replica/state/sibling_filter.h"
#include "stability/window.h"

namespace starling::replica {

struct Options {
  core::NodeId id;             // The origin in all stamps that this node issues.
  core::Bytes cluster_secret;  // The key of digests and of leaf boundaries; never empty.
  // A satellite mirrors records that only members write. It changes none of them by itself, keeps
  // no conflict journal, and never moves its horizon. See satellite/README.md.
  bool is_satellite = false;
  core::Bytes digest_key{};  // merkle::DigestKey::stored(). Empty: derived from `cluster_secret`.
  std::size_t cut_sums_bytes_max = limits::cut_sums_bytes_max;
  std::size_t recent_records_bytes = 0;  // Size of the record cache; 0: no cache.
  std::size_t stored_keys_bytes = 0;  // The filter of stored keys may take this much of the cache.
  std::size_t sketch_cells = 0;  // Size of the sketch that is kept beside the tree; 0: no sketch.
  // The horizon moves in steps of this much HLC time.
  std::uint64_t horizon_step_seconds = core::limits::horizon_step_seconds;
  // How long a write waits for its sync if nothing else waits for it. At most sync_delay_max.
  core::Duration sync_delay = core::limits::sync_delay_default;
  std::uint64_t call_work_max = limits::call_work_default;
  DiskWatch::Bounds disk;
  // The scrub reads and checks the whole store once per period; zero: never.
  core::Duration scrub_period = std::chrono::days{7};
  std::uint64_t run_seed = 0;  // Random for each process: see Runs.
  history::Options history{};
  stability::Window window{};

  // How much later our writes reach peers than with the default `sync_delay`.
  std::uint16_t sync_later_ms() const {
    const auto later = std::max(sync_delay, core::Duration{core::limits::sync_delay_default}) -
                       core::limits::sync_delay_default;
    return static_cast<std::uint16_t>(core::ms_of(later));
  }
};

// Each Meta::max_ttl value holds the seconds in this many low bits, and a history hash in the rest.
inline constexpr int max_ttl_seconds_bits = 32;

// Returns the dead elements that only this metadata entry accounts for. There are none under a
// max_ttl, where each element expires individually and is purged without updating the entry.
inline crdt::KeyMetadata::Hidden hidden_in(core::BytesView base, core::BytesView entry,
                                           const core::BySpace& max_ttls) {
  if (max_ttls[core::space_of(base)] << (64 - max_ttl_seconds_bits) != 0) return {};
  return crdt::KeyMetadata::hidden_in(entry);
}

struct Persisted {
  core::Hlc clock_lease;
  core::Hlc horizon;
  core::Hlc completeness;
  ports::RescueCount rescued_records;
  core::Bytes tree;  // Describes the saved leaves, see leaf_saver.cc.
  std::vector<ports::SavedLeaf> leaves;
  core::BySpace live_records{};  // Those of database 0 follow from the tree.
  ports::PurgeCount purgeable;
  SiblingFilter siblings;
  core::Hlc acknowledged{};      // See Stability::acknowledged.
  core::NodeId former_origin{};  // The previous id of this store; zero: it had none.
  MetadataFilter metadata_filter{};
  bool needs_sweeps = false;
  core::BySpace max_ttl_seconds{};           // See Meta::max_ttl.
  core::Bytes delivered{};                   // See Meta::delivered.
  core::Bytes heard{};                       // See Meta::heard.
  std::vector<core::Stamp> stored_writes{};  // See StoredWrites.
  core::Bytes run_gaps{};                    // See Meta::run_gaps.
  core::Hlc last_write{};                    // See Meta::last_write.
  core::Hlc last_placeholder_at{};           // See Meta::last_placeholder.
  core::NodeId handed_over_to{};             // See Meta::handed_over.
  core::Bytes ledger{};                      // See Meta::history.
  core::Bytes clock{};                       // See Meta::clock.
  std::uint64_t hidden_bytes = 0;            // The sum of hidden_in().
  // As `purgeable.dead`, without the values that stubs can drop. None: there is no key metadata.
  std::optional<core::AgeHistogram> dead_heads{};
  core::NodeId removed_origin{};  // The last id of this store that was refused as absent, or zero.
  std::uint64_t next_end_ms = 0;  // The earliest KeyMetadata::next_end_ms().

  // Call it for each entry of the key metadata, after the other fields are set.
  void note_entry(core::BytesView key, core::BytesView value) {
    metadata_filter.on_change(core::base_of_derived(key), std::nullopt, value);
    const auto entry = crdt::KeyMetadata::decode(value);
    needs_sweeps = needs_sweeps || entry.may_need_sweep(horizon);
    next_end_ms = crdt::earlier_end(next_end_ms, entry.next_end_ms());
    const auto hidden = hidden_in(core::base_of_derived(key), value, max_ttl_seconds);
    if (!dead_heads) dead_heads = purgeable.dead;
    dead_heads->add(hidden.ended, hidden.head_bytes);
    purgeable.dead.add(hidden.ended, hidden.weight);
    hidden_bytes += hidden.weight;
  }
};

}
