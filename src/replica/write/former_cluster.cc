#include "replica/write/former_cluster.h"

#include <algorithm>
#include <utility>

#include "core/key.h"
#include "merkle/hash.h"
#include "replica/limits.h"

namespace starling::replica {
namespace {

// The key or element that an operator would delete to be rid of this record.
core::BytesView place_to_delete(core::BytesView key) {
  if (!core::is_element(key)) return core::key_for_users(key);
  const auto split = core::split_element(key);
  return split.kind == core::Kind::number ? split.base : split.element;
}

}

FormerCluster::FormerCluster(Storage& storage, Clock& clock, const Persisted& persisted)
    : storage_{storage},
      clock_{clock},
      former_{stability::FormerPosition::decode(persisted.former_position)} {}

stability::FormerPosition FormerCluster::present() const {
  const auto& stability = storage_.stability;
  const auto& origins = storage_.origins.all();
  return {.self = storage_.options.id,
          .history = stability.membership_history(),
          .complete = std::max(stability.completeness(), stability.acknowledged()),
          .purged = stability.known_to_all(),
          .left_at = clock_.hlc(),
          .newest = {origins.begin(), origins.end()}};
}

bool FormerCluster::may_undo_deletes(const stability::MembershipHistory& there,
                                     bool is_return) const {
  // A lone node purges without telling anybody, and this store comes from a backup of such a one.
  const bool was_alone =
      there.intervals().size() == 1 || (!is_return && former_.history.intervals().size() == 1);
  if (was_alone && there.find(former_.self) != nullptr) return true;
  auto position = present();
  position.newest.insert(former_.newest.begin(), former_.newest.end());
  return position.needs_consent(there, is_return);
}

void FormerCluster::leave() {
  auto position = present();
  // A new host has nothing to lose.
  if (storage_.is_loaded() && storage_.records.size() == 0 && position.purged == core::Hlc{})
    return;
  position.newest[position.self] = position.left_at;
  position.inherit(former_);
  former_ = std::move(position);
  judged_roster_.reset();
  storage_.records.write_meta(ports::Meta::former_position, former_.encode());
}

void FormerCluster::distrust_witnesses() {
  former_.history = {};
  storage_.records.write_meta(ports::Meta::delivered, {});
  storage_.records.write_meta(ports::Meta::former_position, former_.encode());
}

bool FormerCluster::has_diverged() {
  const auto& stability = storage_.stability;
  if (std::exchange(judged_roster_, stability.roster_hash()) != stability.roster_hash()) {
    has_diverged_ = former_.diverges_from(stability.membership_history());
  }
  return has_diverged_;
}

bool FormerCluster::may_be_unknown(const core::Stamp& held) {
  return former_.may_be_unknown(held) && has_diverged();
}

void FormerCluster::on_given_up(core::BytesView key) {
  if (given_up_.size() < limits::given_up_keys_max && has_diverged()) {
    given_up_.insert(merkle::value_hash(key));
  }
}

void FormerCluster::on_gained(core::BytesView key, const core::Record& record) {
  if (!former_.may_have_deleted(record.head.stamp) || !has_diverged()) return;
  const auto now = clock_.hlc();
  if (!record.head.is_live(now.ms()) || core::is_ttl_record(key)) return;
  if (given_up_.erase(merkle::value_hash(key)) > 0) return;
  // The stamp of the delete is gone with its tombstone. It was not later than this.
  const core::Record undone{{.stamp = {former_.purged, former_.self}, .tombstone = true}};
  storage_.records.journal(
      {core::Bytes{place_to_delete(key)}, undone, {record.head, {}, true}, now});
  ++storage_.counters.conflicts;
  if (std::exchange(has_warned_, true)) return;
  storage_.notice(core::Severity::warning, "join",
                  "the members bring back keys that this node had deleted before it joined them; "
                  "to see these deletes, type: starling conflicts list");
}

}
