#pragma once
// Counts the data that is kept only for the tombstone window (stability/window.h): tombstones,
// reset shares, expired records, and elements of expired keys. The counts reflect all changes so
// far. They are not persisted, but are rebuilt at startup from the purge index and key metadata.
//
// Expiry does not modify a record. Instead, a cursor advances through the purge index over time
// (replica/jobs/expiry_counter.h), and the records up to that position are counted as expired.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "core/age_histogram.h"
#include "core/by_space.h"
#include "core/purge_point.h"
#include "ports/store.h"
#include "replica/state/options.h"

namespace starling::replica {

class DeadRecords {
 public:
  explicit DeadRecords(const Persisted& persisted);

  // A change was added to the open batch.
  void on_change(const ports::Change& change);
  // An entry of the key metadata has changed. Empty: there is no entry.
  void on_metadata(core::BytesView base, core::BytesView before, core::BytesView after);
  // As Meta::max_ttl.
  void set_max_ttls(const core::BySpace& max_ttls) { max_ttls_ = max_ttls; }

  // ---- expiry -----------------------------------------------------------------------------------
  const core::PurgePoint& position() const { return position_; }
  // Whether a listing up to this reading may find a record, and no other listing runs.
  bool needs_listing(core::Hlc up_to) const { return !listing_ && next_ && *next_ <= up_to; }
  // The store will list its purge index from position() to `up_to`. It lacks only `unwritten`.
  void begin_listing(core::Hlc up_to, const ports::ChangeList& unwritten);
  // Moves the position, unless too many expired records have changed meanwhile.
  void end_listing(const ports::PurgeListing& listed);

  // ---- stubs ------------------------------------------------------------------------------------
  // Whether elements may become stubs.
  void set_has_element_stubs(bool has_stubs) { has_element_stubs_ = has_stubs; }
  // The oldest expired records that were counted, by core::purgeable_from().
  struct StubCandidates {
    std::optional<core::Hlc> string{};   // With a value that a stub would drop.
    std::optional<core::Hlc> element{};  // Likewise, and with an expiry of its own.
    std::optional<core::Hlc> ttl_record{};
  };
  // Those since the last call.
  StubCandidates take_stub_candidates() { return std::exchange(candidates_, {}); }

  // ---- results ----------------------------------------------------------------------------------
  const core::AgeHistogram& bytes() const { return bytes_; }
  // The part of bytes() that only a purge can free. The elements of an expired key count once a
  // sweep has replaced them by stubs, because their number is unknown until then.
  const core::AgeHistogram& heads() const {
    return has_element_stubs_ ? heads_ : heads_with_whole_elements_;
  }
  // The dead data by which the tombstone window shrinks: usually heads(). But elements stay whole
  // for an hour, so they count in full if the node cannot afford to wait for their stubs.
  const core::AgeHistogram& against_budget(std::uint64_t budget_bytes, bool is_disk_low) const;
  // Whether a stored record with this head is among expired().
  bool counts_as_expired(core::BytesView key, const core::RecordHead& head) const {
    return !head.is_dead_when_made() && position_.has_passed(key, head);
  }
  const core::BySpace& expired() const { return expired_; }
  core::BySpace without_expired(core::BySpace records) const;
  std::uint64_t expired_bytes() const { return expired_bytes_; }

 private:
  enum class Move : std::uint8_t { in, out };
  struct Version {
    core::BytesView key;
    const core::RecordHead& head;
    std::size_t value_bytes;
    Move move;
  };
  struct Missed {
    ports::Purgeable record;
    Move move;
  };
  struct Listing {
    core::Hlc up_to;
    std::vector<Missed> missed{};  // Changes in its span that its snapshot lacks, in order.
    std::size_t missed_bytes = 0;
  };

  static void each_purgeable(const ports::Change& change, const auto& visit);
  bool is_counted(const Version& version) const;
  void count(const Version& version);
  void count_bytes(const Version& version);
  void note_uncounted(const Version& version);

  core::AgeHistogram bytes_;
  core::AgeHistogram heads_;
  core::AgeHistogram heads_with_whole_elements_;
  bool has_element_stubs_ = false;
  StubCandidates candidates_;
  core::BySpace expired_{};
  std::uint64_t expired_bytes_;
  core::BySpace max_ttls_;
  core::PurgePoint position_;
  // No record after the position expires earlier, except those that the running listing will tell.
  std::optional<core::Hlc> next_;
  std::optional<Listing> listing_;
};

}
