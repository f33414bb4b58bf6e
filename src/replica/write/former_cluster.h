#pragma once
// Keeps the position that this store had in its former cluster, and applies the rules of
// stability/former_position.h to records.

#include <cstdint>
#include <optional>
#include <set>

#include "replica/state/clock.h"
#include "replica/state/storage.h"
#include "stability/former_position.h"

namespace starling::replica {

class FormerCluster {
 public:
  // `storage` and `clock` outlive this.
  FormerCluster(Storage& storage, Clock& clock, const Persisted& persisted);

  // The position that the store would leave now.
  stability::FormerPosition present() const;
  // Whether joining `there` can undo purged deletes. `is_return`: both have one cluster id.
  bool may_undo_deletes(const stability::MembershipHistory& there, bool is_return) const;
  // The store becomes a joiner with this turn's batch.
  void leave();
  // After leave(): members of the new cluster may be copies of the former ones, so their
  // acknowledgements say nothing about this store.
  void distrust_witnesses();
  core::Hlc left_at() const { return former_.left_at; }

  // Whether the members may never have heard of this record, whatever their horizon says.
  bool may_be_unknown(const core::Stamp& held);
  // The store has removed its record of this key, because the members lack it.
  void on_given_up(core::BytesView key);
  // The store takes the record of a peer for a key that it lacks. If that undoes a delete which the
  // store has purged, the delete goes into the conflict journal.
  void on_gained(core::BytesView key, const core::Record& record);

 private:
  bool has_diverged();

  Storage& storage_;
  Clock& clock_;
  stability::FormerPosition former_;
  std::optional<std::uint64_t> judged_roster_;  // The hash of the roster behind `has_diverged_`.
  bool has_diverged_ = false;
  bool has_warned_ = false;
  std::set<std::uint64_t> given_up_;  // Hashes of keys.
};

}
