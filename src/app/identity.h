#pragma once
// The identity of this node and the other facts that its store keeps about it. The node id is
// created with the store and is the origin of every write that the node accepts. It changes when
// the node asks for it (node::RestartProcess) and when a store is restored from a backup. The store
// then keeps the old id and the addresses at which to rejoin the cluster.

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

// Blocks. Prepares a restored store: takes away its id, so that the next start makes one under
// which no node has ever written, and resets roster, horizon and completeness. The records stay.
core::Result<void> renew_identity(ports::Store& store);

// Blocks. Records that the store has lost data which this node had acknowledged to others: its
// completeness is reset, and its membership interval in the roster notes the loss. If it knows
// other members, its clients wait until it has caught up.
core::Result<void> note_loss(ports::Store& store);

// Blocks. If no node has run on this store yet, its clients will wait for a join and the first
// sync.
core::Result<void> await_join_if_new(ports::Store& store);

// Both functions block. A number that is not stored reads as zero.
core::Result<std::uint64_t> read_number(const ports::Store& store, ports::Meta name);
core::Result<void> write_durably(ports::Store& store, const ports::Batch& batch);

// 64 bits from the system's random generator, the clocks and the process id. One source is not
// enough: on some machines the generator returned only zeros.
std::uint64_t draw_entropy();

}
