#pragma once
// Applies the undo of one key within a transaction, following a plan that history/ built from a
// snapshot. Unlike SET and HSET, these writes replace only the increments listed in the plan.

#include <cstdint>

#include "history/query.h"
#include "replica/write/collection.h"

namespace starling::replica {

class KeyUndo {
 public:
  enum class Outcome : std::uint8_t {
    done,
    changed_since,  // Nothing is written: others have replaced the key since the plan was made.
    outdated,       // Nothing is written: a TTL has ended. Plan again from `plan.cursor`.
  };

  // All arguments must outlive this object. `selection`: Query::widened().
  KeyUndo(Collection& collection, const history::KeyPlan& plan, const history::Selection& selection)
      : collection_{collection}, plan_{plan}, selection_{selection} {}

  // Skips each element that others have written since the plan was made.
  Outcome perform();

 private:
  bool stays(const core::Stamp& change, const core::Stamp& seen) const;
  bool has_newer_type() const;
  bool has_newer_ttl(core::BytesView ttl_key);
  void end_string();
  void restore_string(const history::Restore& restore, std::uint64_t expiry_ms);
  void restore_element(const history::Restore& restore, std::uint64_t expiry_ms);

  Collection& collection_;
  OpenKey& open_ = collection_.open_key();
  const history::KeyPlan& plan_;
  const history::Selection& selection_;
  Transaction& transaction_ = open_.transaction();
  crdt::KeyMetadata& entry_ = open_.entry();
  const core::Bytes& key_ = open_.key();
  const std::uint64_t now_ms_ = open_.now_ms();
};

}
