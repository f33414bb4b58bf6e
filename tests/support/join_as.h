#pragma once
// Lets a store join a cluster while no node runs on it.

#include <utility>

#include "app/data_dir/identity.h"
#include "core/little_endian.h"
#include "node/api/entry.h"

namespace starling::app {

// Turns the store into that of a new member, as node::Welcomed does. The store is empty, so a first
// sync follows. `invitation`: see node::StoredIdentity.
inline core::Result<void> join_as(ports::Store& store, node::Entry entry, core::Bytes invitation) {
  auto stored = STARLING_TRY(read_identity(store));
  stored.invitation = std::move(invitation);
  auto facts = STARLING_TRY(node::facts_of_entry(stored, std::move(entry)));
  ports::Batch batch;
  batch.meta = std::move(facts);
  batch.meta.emplace_back(ports::Meta::first_sync,
                          core::little_endian(std::to_underlying(node::FirstSync::blocking)));
  return write_durably(store, batch);
}

}
