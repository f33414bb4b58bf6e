#pragma once
// Writes the shares of one key within a transaction.
//
// A share is the record of what one node has added to a numeric string, field or score in one
// generation (crdt/share.h). It has two tallies: `added`, which only its owner writes, and `taken`,
// the part that replacements such as SET, DEL and HSET have reset. The difference is its gain.
//
// A replacement amends each share that it has seen, so increments that it has not seen survive, and
// two concurrent replacements reset everything that either had seen. A share keeps the stamp of its
// first increment; every later change is an amendment. Its key ends with a random number, the
// series, which tells it from earlier shares of the same node and generation.

#include <cstdint>

#include "history/query.h"
#include "replica/write/generations.h"
#include "replica/write/open_key.h"

namespace starling::replica {

class Shares {
 public:
  // Both arguments must outlive this object.
  Shares(OpenKey& open, Generations& generations) : open_{open}, generations_{generations} {}
  Shares(const Shares&) = delete;
  Shares& operator=(const Shares&) = delete;

  // Adds to this node's share of the string (`name` is empty), field or score.
  void add(crdt::Type type, core::BytesView name, crdt::Amount amount,
           const core::Generation& generation);
  // Records in the metadata that this share is about to be stored.
  void note(const core::ElementKey& key);
  // Replaces increments, as a delete on another node has done.
  void restore_take(const history::Take& taken);
  // Further writes and deletes of this transaction replace no increments.
  void keep() { are_kept_ = true; }
  bool are_kept() const { return are_kept_; }

  core::Range range_with_gains() const;
  // Too many for this call to reset, so a sweep must do it. The rows that it counts are deducted
  // from the call's budget for resets, so ask only once.
  bool has_many();

  // These do not update the counts. Call them within OpenKey::change_element(), unless the shares
  // are not counted: they have expired, or the whole key is replaced. reset() leaves out the shares
  // whose first increment came after `begun_up_to`.
  void reset(const core::Range& range, core::Hlc begun_up_to = no_generation);
  void reset_element(core::BytesView element);
  // Peers journal a gain that was withdrawn after a type conflict, but not one that a command took.
  enum class TakenBy : std::uint8_t { command, withdrawal };
  void take_all(core::BytesView key, TakenBy by);
  void take_planned(const history::Take& planned);

 private:
  void write(core::BytesView key, core::BytesView long_name, core::Bytes payload,
             const core::Stamp& since, const core::Stamp& now);
  bool can_continue(const crdt::Row& share) const;
  const core::Record* hold_own(core::Bytes& key, const core::Generation& generation);
  bool is_too_long_to_clear(const core::Range& range);

  OpenKey& open_;
  Generations& generations_;
  Transaction& transaction_ = open_.transaction();
  crdt::KeyMetadata& entry_ = open_.entry();
  const core::Bytes& key_ = open_.key();
  bool are_kept_ = false;
};

}
