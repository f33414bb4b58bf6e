#pragma once
// The read-only interface through which a comparison accesses the local node.

#include <cstdint>
#include <functional>

#include "core/conflict_rules.h"
#include "core/time.h"
#include "diff/messages.h"
#include "merkle/index.h"
#include "ports/store.h"

namespace starling::diff {

class Host {
 public:
  virtual ~Host() = default;

  virtual core::NodeId id() const = 0;
  virtual core::Instant instant() const = 0;  // The time of the event that is being handled.
  virtual core::Hlc hlc() const = 0;
  virtual std::uint64_t now_ms() const = 0;

  // True if the tree matches the store and the store can accept more reads.
  virtual bool is_ready() const = 0;
  virtual NodeState state() const = 0;
  virtual const merkle::Index& index() const = 0;
  virtual const core::ConflictRules& conflict_rules() const = 0;
  // Under a max_ttl, dead records of this key may be purged up to here without the horizon.
  virtual core::Hlc aged_up_to(core::BytesView key) const = 0;

  // `done` runs in a later turn.
  virtual void list(const core::Range& range, ports::ListOptions options,
                    std::move_only_function<void(ports::Listing)> done) = 0;
  // `done` may run immediately.
  virtual void look_up(Look look, std::move_only_function<void(Looked)> done) = 0;
};

}
