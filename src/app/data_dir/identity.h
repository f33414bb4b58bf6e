#pragma once
// This node's identity and the other node metadata in its store. The node id is created with the
// store and is the origin of every write that the node accepts. It changes when the store joins a
// cluster (see node/api/entry.h).

#include <utility>
#include <vector>

#include "core/ids.h"
#include "core/result.h"
#include "node/api/options.h"
#include "ports/store.h"

namespace starling::app {

struct Identity {
  core::NodeId id;
  node::Persisted persisted;
};

// Blocks. Reads the identity of a store that has one: recall_credentials() gives it its id.
core::Result<Identity> recall_identity(ports::Store& store);

// All of these block. A missing roster reads as an empty one.
core::Result<node::StoredIdentity> read_identity(const ports::Store& store);
core::Result<void> write_identity(ports::Store& store, const node::StoredIdentity& identity);
// The time by which keys have expired. After a start with an old date, that is the clock lease.
core::Result<core::Hlc> time_of_store(const ports::Store& store, core::WallTime wall);
core::Result<membership::Roster> read_roster(const ports::Store& store);

// Blocks. Retires the store's id, if it has one. recall_credentials() then assigns a new one.
core::Result<void> renew_identity(ports::Store& store);
// The same, for a store that the host check has found to be a copy.
core::Result<void> renew_identity_of_copy(ports::Store& store, membership::Image::Kind kind);
// Blocks. If the retired id is the only member, forgets it and returns true. Call it only if no
// other process can meet this store under that id.
core::Result<bool> forget_id_if_alone(ports::Store& store);

// Blocks. Records that the store has lost data which this node had acknowledged to others: its
// completeness is reset, and its membership interval in the roster notes the loss. If it knows
// other members, its clients wait until it has caught up.
core::Result<void> note_loss(ports::Store& store);

// Blocks. If no node has run on this store yet, its clients will wait for a join and the first
// sync.
core::Result<void> await_join_if_new(ports::Store& store);

// Blocks. The same for any store that has never had a peer or a token, and holds no record. Returns
// whether this is such a store.
core::Result<bool> await_join_if_unused(ports::Store& store);

// These functions block. A number that is not stored reads as zero.
core::Result<std::uint64_t> read_number(const ports::Store& store, ports::Meta name);
core::Result<void> write_durably(ports::Store& store, const ports::Batch& batch);
core::Result<void> write_meta(ports::Store& store,
                              std::vector<std::pair<ports::Meta, core::Bytes>> facts);  // Durably.

// 64 bits from the system's random generator, the clocks and the process id. One source is not
// enough: on some machines the generator returned only zeros.
std::uint64_t draw_entropy();

}
