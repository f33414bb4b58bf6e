#pragma once
// The streams whose entries wait for earlier writes of their writers, and when such a wait is over.
// It is kept in memory. After a restart the sweeper finds these streams again.

#include <cstddef>
#include <map>
#include <optional>
#include <vector>

#include "core/bytes.h"
#include "core/stamp.h"
#include "core/time.h"
#include "replica/state/clock.h"
#include "replica/state/heard_writes.h"
#include "stability/stability.h"

namespace starling::replica {

class WriterWaits {
 public:
  struct Due {
    std::vector<core::Bytes> streams{};
    bool has_unlisted = false;  // Further streams wait, which did not fit.
  };

  // The references outlive this.
  WriterWaits(core::NodeId self, const stability::Stability& stability, const HeardWrites& heard,
              const Clock& clock)
      : self_{self}, stability_{stability}, heard_{heard}, clock_{clock} {}

  // Replaces the waits of the stream with this base record.
  void set(const core::Bytes& base, const std::vector<core::Stamp>& awaited);
  // A record of this writer has arrived.
  void on_record(core::NodeId writer) {
    if (const auto at = heard_at_.find(writer); at != heard_at_.end())
      at->second = clock_.instant();
  }
  // This node holds all writes of the origin up to this reading, or waits for them no longer.
  bool is_over(const core::Stamp& awaited) const;
  bool is_empty() const { return streams_.empty() && !search_at_; }

  // The streams that may show further entries now.
  Due on_time();
  std::optional<core::Instant> next_deadline() const;

 private:
  core::NodeId self_;
  const stability::Stability& stability_;
  const HeardWrites& heard_;
  const Clock& clock_;
  std::map<core::Bytes, std::vector<core::Stamp>> streams_;
  std::size_t bytes_ = 0;
  std::map<core::NodeId, core::Instant> heard_at_;  // Or when the first wait for it began.
  core::Instant looked_at_{};
  std::optional<core::Instant> search_at_;
};

}
