#pragma once
// A store's identity, and the single code path by which a store enters a cluster under a new id.
//
//   fresh ──first start──▶ member ◀──a peer's roster lists its id───── entered ◀──a join, in any
//                            │                                         │  ▲       phase
//                            └──a copy, a restore, damage,─▶ retired ◀─┘  │
//                               or a corrected clock            └──the next start
//
// An id is derived from a key, which a running node cannot generate. To change its id, a node
// therefore retires the old one and restarts.

#include <cstdint>
#include <utility>
#include <vector>

#include "core/bytes.h"
#include "core/ids.h"
#include "core/result.h"
#include "core/stamp.h"
#include "membership/roster.h"
#include "ports/store.h"

namespace starling::node {

using MetaFact = std::pair<ports::Meta, core::Bytes>;

struct StampRange {
  core::NodeId origin{};  // Zero: the range is empty.
  core::Hlc first{};
  core::Hlc last{};

  bool contains(const core::Stamp& stamp) const {
    return origin && stamp.origin == origin && first <= stamp.hlc && stamp.hlc <= last;
  }
  friend bool operator==(const StampRange&, const StampRange&) = default;
};

// The value of Meta::identity. While a node runs, only the node writes it.
struct StoredIdentity {
  // The numbers are stored.
  enum class Phase : std::uint8_t { fresh, member, retired, entered };

  Phase phase = Phase::fresh;
  core::NodeId id{};
  core::NodeId former_id{};  // Zero: the store has had no other id.
  core::Bytes key{};         // The hash of its key. Empty: no key may vouch for the next id.
  core::Bytes voucher{};     // Members' signatures under that key: identity/invitation.h.
  core::Bytes invitation{};  // The hash of the setting `peers.join` that was used.
  // The last id of this store that a member has reported as removed while absent; zero: none.
  core::NodeId removed_id{};
  // What it was when it was last found to be a copy. A join or a key rotation ends that.
  membership::Image image{};
  // A process that retires its id leaves these to the next one: see context/early_writes.h.
  StampRange early_writes{};

  // The store is a copy, from which its host may start again. `roster` is that of the store.
  void remember_image(membership::Image::Kind kind, const membership::Roster& roster);

  MetaFact fact() const;
  // Empty bytes are those of a fresh store.
  static core::Result<StoredIdentity> decode(core::BytesView bytes);

  friend bool operator==(const StoredIdentity&, const StoredIdentity&) = default;
};

struct Entry {
  core::NodeId id;
  core::Bytes key{};
  core::Bytes voucher{};
  membership::Roster roster{};  // The inviter's, or the store's own.
  // The hash of the inviter's key, and the address at which it was reached. Empty: no inviter.
  core::Bytes inviter_key{};
  membership::Address inviter_address{};
  // The next start discards the keys that are dead at this reading. Zero: the store brings them.
  core::Hlc discard_dead_at{};
  // Earlier ids of the store that the inviter has never heard of. They join the roster as absent.
  std::vector<stability::MembershipInterval> unheard_ids{};
};

// Returns the metadata that makes a store a member of the entry's roster and marks it as behind.
// Its records are kept. The caller must write the result in one batch. Fails if the roster is full
// or has forgotten the new id.
core::Result<std::vector<MetaFact>> facts_of_entry(StoredIdentity identity, Entry entry);

}
