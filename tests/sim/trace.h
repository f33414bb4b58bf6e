#pragma once
// A hash over all events of a run. Two runs with the same seed must give the same hash.

#include <cstdint>

#include "core/bytes.h"
#include "core/prng.h"
#include "merkle/hash.h"
#include "node/api/event.h"

namespace starling::sim {

class Trace {
 public:
  void add(std::uint64_t value) { hash_ = core::mix(hash_ ^ value); }
  void add(core::BytesView bytes) { add(merkle::value_hash(bytes)); }
  void add(std::size_t host, const node::Event& event, core::Instant at) {
    add(host);
    add(event.index());
    add(static_cast<std::uint64_t>(at.time_since_epoch().count()));
  }
  std::uint64_t hash() const { return hash_; }

 private:
  std::uint64_t hash_ = 0;
};

}
