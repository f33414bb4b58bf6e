#pragma once
// Tracks the keys whose sweeps are waiting for other nodes' writes, and decides when each wait is
// over. This state is not persisted; after a restart, the sweeper finds these keys again.

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "core/bytes.h"
#include "core/stamp.h"
#include "core/time.h"
#include "replica/state/clock.h"
#include "replica/state/heard_writes.h"
#include "replica/state/options.h"
#include "stability/stability.h"

namespace starling::replica {

class WriterWaits {
 public:
  enum class Purpose : std::uint8_t {
    release,     // Of the entries of a stream. A long silence of the writer ends the wait, too.
    withdrawal,  // Of writes that another type hides. See has_timed_out().
  };
  // Special ids that a withdrawal can wait for instead of a writer.
  static constexpr core::NodeId all_members{};
  static constexpr core::NodeId timeout_only{~std::uint64_t{0}};
  struct Due {
    std::vector<core::Bytes> keys{};
    bool has_unlisted = false;  // Further keys wait, which did not fit.
  };

  // The references must outlive this object.
  WriterWaits(const Options& options, const stability::Stability& stability,
              const HeardWrites& heard, const Clock& clock, Purpose purpose = Purpose::release)
      : self_{options.id},
        is_satellite_{options.is_satellite},
        stability_{stability},
        heard_{heard},
        clock_{clock},
        purpose_{purpose} {}

  // Replaces the waits of the key with this base record.
  void set(const core::Bytes& base, const std::vector<core::Stamp>& awaited);
  // A record of this writer has arrived.
  void on_record(core::NodeId writer) {
    if (const auto at = heard_at_.find(writer); at != heard_at_.end())
      at->second = clock_.instant();
  }
  // This node holds all writes of the origin up to this reading, or waits for them no longer.
  bool is_over(const core::Stamp& awaited) const;
  // A withdrawal has waited long enough since this reading. A restart or a suspend begins the wait
  // again, so that the node can first learn what it has missed.
  bool has_timed_out(core::Hlc since) const;
  bool is_empty() const { return keys_.empty() && !search_at_; }

  // The keys whose sweeps may go on now.
  Due on_time();
  std::optional<core::Instant> next_deadline() const;

 private:
  bool covers(const core::Stamp& awaited) const;

  core::NodeId self_;
  bool is_satellite_;
  const stability::Stability& stability_;
  const HeardWrites& heard_;
  const Clock& clock_;
  Purpose purpose_;
  std::map<core::Bytes, std::vector<core::Stamp>> keys_;
  std::size_t bytes_ = 0;
  std::map<core::NodeId, core::Instant> heard_at_;  // Or when the first wait for it began.
  core::Instant looked_at_{};
  core::Instant looking_since_{};  // Without a long pause.
  std::optional<core::Instant> search_at_;
};

}
