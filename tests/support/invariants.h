#pragma once
// The counterpart of Node::check_invariants for state that a node keeps only in its store.

#include "core/key.h"
#include "crdt/key_metadata.h"
#include "ports/store.h"

namespace starling::testing {

// Aborts if the batch writes key metadata that is inconsistent.
inline void check_key_metadata(const ports::Batch& batch) {
  for (const auto& change : batch.records.all()) {
    if (change.kind == ports::Change::Kind::derived_write &&
        change.key.starts_with(core::metadata_prefix)) {
      crdt::KeyMetadata::decode(change.value).check_invariants();
    }
  }
}

}
