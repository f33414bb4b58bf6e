#pragma once
// Compares the key metadata and the orders of one store with its records. They change in one batch,
// so they must agree at any time.

#include <cstddef>
#include <cstdint>

#include "sim/checkers.h"

namespace starling::sim {

struct Stored {
  Contents records;
  Contents derived;
  std::uint64_t now_ms = 0;  // No node has seen a later time.
};

Violations check_metadata(std::size_t host, const Stored& stored);
// After a long quiet time: no sweep is left, and no element that a delete has ended.
Violations check_swept(std::size_t host, const Stored& stored);
// By its metadata, some key has two types. One of them may have expired since.
bool may_have_two_types(const Stored& stored);
// Soon after the hosts have become equal, no key has two types any more.
Violations check_withdrawn(std::size_t host, const Stored& stored);
// The key is absent, and the horizon has passed all its commands and TTLs a while ago.
Violations check_gone(std::size_t host, const Stored& stored, const core::Bytes& base);

}
