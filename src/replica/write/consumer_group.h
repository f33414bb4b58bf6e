#pragma once
// Accesses a stream's consumer group within a transaction. Only the name and owner are replicated.
// The position, consumers and pending entries are derived entries, keyed by the group's stamp:
//
//   'a'               position       'p' id            pending entry
//   'c' name          consumer       'q' consumer id   the same, by consumer
//
// Without this state a group starts at the first entry, so losing it causes redelivery but never
// skips an entry.

#include <cstdint>
#include <optional>
#include <vector>

#include "core/function_ref.h"
#include "core/range.h"
#include "crdt/element.h"
#include "crdt/stream.h"

namespace starling::replica {

class Transaction;

// Includes both ends.
struct IdRange {
  crdt::StreamId first{};
  crdt::StreamId last = crdt::StreamId::max();

  static IdRange after(crdt::StreamId id) {
    return id == crdt::StreamId::max() ? IdRange{id, {}} : IdRange{id.next()};
  }
  core::Range keys(const core::Bytes& prefix) const {
    return {prefix + first.encode(), prefix + last.encode() + '\0'};
  }
};

class ConsumerGroup {
 public:
  struct Position {
    crdt::StreamId last_id{};
    std::optional<std::uint64_t> entries_read{};  // None: unknown.
  };
  struct Consumer {
    core::Bytes name;
    std::uint64_t seen_ms = 0;    // Its last attempt to get entries.
    std::uint64_t active_ms = 0;  // Its last success; 0: it had none.
  };
  // An entry that was delivered, and not acknowledged.
  struct Pending {
    crdt::StreamId id;
    core::Bytes consumer{};
    std::uint64_t delivered_ms = 0;
    std::uint64_t deliveries = 1;
  };
  using OfConsumer = std::optional<core::BytesView>;  // None selects all consumers.

  // Created by Stream. Requires that `element` is live.
  ConsumerGroup(Transaction& transaction, core::BytesView base, core::BytesView name,
                const crdt::Reading& element);

  const core::Bytes& name() const { return name_; }
  // No node owns it yet. Its only local state is then the position that it was created with.
  bool is_free() const { return payload_.empty(); }
  crdt::GroupOwner owner() const { return crdt::owner_of(payload_); }

  bool has_position() const;
  Position position();
  void set_position(const Position& position);

  // In order of names.
  std::vector<Consumer> consumers();
  std::optional<Consumer> consumer(core::BytesView name);
  void put(const Consumer& consumer);
  // Requires that it has no pending entries.
  void erase_consumer(core::BytesView name);

  // `visit` returns false to end. It must not change any record.
  void each_pending(OfConsumer consumer, const IdRange& range,
                    core::FunctionRef<bool(const Pending&)> visit);
  std::uint64_t count_pending(OfConsumer consumer = {});
  // The first and the last pending id. Requires that there is one.
  IdRange pending_ids();
  std::optional<Pending> pending(crdt::StreamId id);
  // Takes the entry from any other consumer.
  void put(const Pending& entry);
  // False: the entry was not pending.
  bool acknowledge(crdt::StreamId id);

 private:
  friend class Stream;

  core::Bytes begin_of_pending(OfConsumer consumer) const;

  Transaction* transaction_;
  core::Bytes begin_;  // Of the keys of its derived entries.
  core::Bytes name_;
  core::Bytes payload_;
};

}
