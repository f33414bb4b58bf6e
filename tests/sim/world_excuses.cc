// Recognises the exemptions that depend on what has happened to disks and members (exemptions.h).

#include <algorithm>
#include <cstdint>

#include "sim/world.h"
#include "stability/limits.h"

namespace starling::sim {

// ---- when it happens ----------------------------------------------------------------------------

void World::excuse_lost_disk(std::size_t host, const Holdings::Versions& on_next_disk) {
  const auto book = cluster_.book_of(host);
  holdings_.on_destroyed(book);
  typed_.book().on_disk_lost(host);
  siblings_.on_disk_lost(host, cluster_.at(host).set_aside());
  clients_.history().lose(Exemption::lost_disk, [&](const Write& write) {
    const auto& key = write.intent.key;
    const bool stays = on_next_disk.contains(key) && on_next_disk.at(key).rank >= *write.at_least;
    return !stays && holdings_.holds(book, key, *write.at_least) &&
           !holdings_.is_safe(key, *write.at_least);
  });
}

// The copies on a removed host do not protect against an earlier or later loss of another disk.
void World::note_discarded_disk(std::size_t host) {
  const auto book = cluster_.book_of(host);
  const auto rescued = holdings_.rescued();
  holdings_.on_destroyed(book);
  // `starling cluster leave` refuses until the operator has applied or dropped the rescue list.
  clients_.history().lose(Exemption::rescue_list, [&](const Write& write) {
    const auto& key = write.intent.key;
    return rescued.contains(key) && rescued.at(key) >= *write.at_least &&
           !holdings_.is_safe(key, *write.at_least);
  });
  typed_.book().on_discarded(host);
  siblings_.on_start(host, {});
  clients_.history().lose(Exemption::lost_disk, [&](const Write& write) {
    const auto& key = write.intent.key;
    const bool has_writer_lost_disk = write.fate == Fate::acknowledged && write.batches == 0;
    return has_writer_lost_disk && holdings_.holds(book, key, *write.at_least) &&
           !holdings_.is_safe(key, *write.at_least);
  });
}

// The node joins others, and cannot pass on the deletes that it has purged.
void World::excuse_purged(core::NodeId book) {
  clients_.history().lose(Exemption::purged_before_join, [&](const Write& write) {
    return holdings_.has_purged(book, write.intent.key, *write.at_least) &&
           !holdings_.is_safe(write.intent.key, *write.at_least, {book});
  });
  holdings_.forget_purged(book);
}

// The host has got a copy of a disk, with its id.
void World::note_fork(std::size_t host) {
  const auto id = cluster_.at(host).id();
  core::Hlc newest;
  for (const auto& [key, record] : cluster_.contents_of(host)) {
    if (record.head.made().origin == id) newest = std::max(newest, record.head.made().hlc);
  }
  auto& since = forked_.try_emplace(id, newest).first->second;
  since = std::min(since, newest);
}

// In a plan without faults.
Excuse World::excuse_for_repair() const {
  const bool has_collections = plan_.knobs.typed_think_time != core::Duration{};
  if (has_collections && !has_repaired_values_) return Exemption::repair_after_delete;
  // A new key interrupts the links for a moment, so a repair may overtake the rumours.
  return excuse_if(plan_.changes_keys, Exemption::repair_after_new_key);
}

bool World::may_change_ids() const {
  return plan_.profile != Profile::ordinary &&
         std::ranges::any_of(plan_.faults, [](const Fault& fault) {
           return is_act(fault.kind) || is_attack(fault.kind) ||
                  (fault.kind == FaultKind::clocks_ahead && fault.is_accident());
         });
}

// No fault of the network or of a clock is a reason, unless it has delayed the value of a counter.
Excuse World::excuse_for_refusal(std::size_t host, node::Refusal why) const {
  const bool is_returning = is_absent(cluster_.at(host).id()) || incidents_.returned.contains(host);
  const auto refused_if = [](bool has_cause) {
    return excuse_if(has_cause, Exemption::refused_call);
  };
  const auto may_rewind = [&] {
    return std::ranges::any_of(plan_.faults, [&](const Fault& fault) {
      return fault.step_ms > stability::limits::clock_in_step_ms &&
             std::ranges::contains(fault.hosts, host);
    });
  };
  switch (why) {
    using enum node::Refusal;
    case first_sync:
      return Exemption::first_sync;
    case loading:
      return Exemption::refused_call;
    case no_roster:  // The founder is starting until its first roster is on disk.
      return refused_if(plan_.profile != Profile::ordinary || is_returning ||
                        std::ranges::count_if(cluster_.hosts(), &Host::has_lived) == 1);
    case new_id:  // Also while it restarts after a join.
      return refused_if(plan_.profile != Profile::ordinary || is_returning || may_rewind());
    case forgotten:  // It has handed over, and waits for its new id.
      return refused_if(is_returning);
    case not_running:
      return refused_if(incidents_.stopping.contains(host));
    case corrupt:
      return refused_if(!incidents_.rotten.empty());
    case value_in_transit:
      return excuse_if(typed_.book().was_missing_value(host), Exemption::value_in_transit);
    case disk_full:
      if (plan_.small_disks.contains(host)) return Exemption::small_disk;
      return refused_if(plan_.has(FaultKind::full_disks));
    case overloaded:
      return refused_if(plan_.has(FaultKind::slow_disk));
    default:
      return {};
  }
}

// A current node has received this many records from below its horizon.
Excuse World::excuse_for_gain(std::uint64_t records) const {
  return excuse_if(records <= incidents_.rotten.size(), Exemption::corrupt_record);
}

// ---- in the end ---------------------------------------------------------------------------------

// Its writer had not joined yet, or was forgotten before all members held the record.
bool World::is_outside(const core::Stamp& stamp) const {
  return !last_history_.covers(stamp.origin, stamp.hlc);
}

bool World::is_forked(const core::Stamp& stamp) const {
  return forked_.contains(stamp.origin) && stamp.hlc > forked_.at(stamp.origin);
}

bool World::has_joined_after(core::NodeId id, const core::Stamp& stamp) const {
  return last_history_.contains(id) && stamp.hlc <= last_history_.find(id)->since;
}

Excuse World::excuse_in_hindsight(const Violation& violation) {
  const auto& [invariant, detail, excuse, key, stamp, other, symptom] = violation;
  if (invariant == Invariant::no_loser_in_silence ||
      invariant == Invariant::rules_see_unseen_writes) {
    if (is_forked(stamp) || is_forked(other)) return Exemption::conflict_of_copies;
    // Without a journal entry, the book of siblings does not know the winner.
    const auto is_later_by_copy = [&](const Write& write) {
      return write.intent.key == key && write.rank && write.rank->stamp > stamp &&
             is_forked(write.rank->stamp);
    };
    if (is_ruled(key) && !other.origin &&
        std::ranges::any_of(clients_.history().writes(), is_later_by_copy)) {
      return Exemption::conflict_of_copies;
    }
    if (is_ruled(key))
      return excuse_if(
          other.origin &&
              (is_outside(stamp) || !last_history_.contains(other.origin) || is_outside(other) ||
               is_outside(siblings_.source_of_mark({key, other}, stamp)) ||
               has_joined_after(other.origin, stamp)) &&
              symptom == Symptom::lost_unseen,
          Exemption::outside_under_rule);
  }
  if (invariant == Invariant::nothing_expired_comes_back && typed_.book().has_stray_write(key)) {
    return Exemption::write_before_catching_up;
  }
  if (invariant == Invariant::later_ttl_holds) {  // Only a purged TTL record is a reason.
    return holdings_.why_forgotten(key, {stability::MembershipInterval::still, {}});
  }
  // A write to a typed key counts again, because the command that ended it was not passed on.
  if (symptom == Symptom::still_counts) {
    if (const auto why = holdings_.why_forgotten(key, stamp)) return why;
  }
  return {};
}

}
