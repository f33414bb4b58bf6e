// Recognises the exemptions that depend on what has happened to disks and members (exemptions.h).

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <format>
#include <set>

#include "core/key.h"
#include "membership/roster.h"
#include "sim/auditor.h"
#include "stability/limits.h"

namespace starling::sim {
namespace {

using namespace std::chrono_literals;

}

// ---- when it happens ----------------------------------------------------------------------------

void Auditor::excuse_lost_disk(std::size_t host, const Holdings::Versions& on_next_disk) {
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
void Auditor::note_discarded_disk(std::size_t host) {
  note_rescue_list(host);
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
void Auditor::excuse_purged(core::NodeId book) {
  clients_.history().lose(Exemption::purged_before_join, [&](const Write& write) {
    return holdings_.has_purged(book, write.intent.key, *write.at_least) &&
           !holdings_.is_safe(write.intent.key, *write.at_least, {book});
  });
  holdings_.forget_purged(book);
}

// The host has got a copy of a disk, with its id.
void Auditor::note_fork(std::size_t host) {
  const auto id = cluster_.at(host).id();
  core::Hlc newest;
  for (const auto& [key, record] : cluster_.contents_of(host)) {
    if (record.head.made().origin == id) newest = std::max(newest, record.head.made().hlc);
  }
  auto& since = forked_.try_emplace(id, newest).first->second;
  since = std::min(since, newest);
}

// In a plan without faults.
Excuse Auditor::excuse_for_repair() const {
  const bool has_collections =
      plan_.knobs.typed_think_time != core::Duration{} || plan_.satellites > 0;
  if (has_collections && !has_repaired_values_) return Exemption::repair_after_delete;
  // A new key interrupts the links for a moment, so a repair may overtake the rumours.
  return excuse_if(plan_.changes_keys, Exemption::repair_after_new_key);
}

bool Auditor::may_change_ids() const {
  return plan_.profile != Profile::ordinary &&
         std::ranges::any_of(plan_.faults, [](const Fault& fault) {
           return is_act(fault.kind) || is_attack(fault.kind) ||
                  (fault.kind == FaultKind::clocks_ahead && fault.is_accident());
         });
}

// No fault of the network or of a clock is a reason, unless it has delayed the value of a counter.
Excuse Auditor::excuse_for_refusal(std::size_t host, node::Refusal why) const {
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
Excuse Auditor::excuse_for_gain(std::uint64_t records) const {
  return excuse_if(records <= incidents_.rotten.size(), Exemption::corrupt_record);
}

// ---- in the end ---------------------------------------------------------------------------------

// Its writer had not joined yet, or was forgotten before all members held the record.
bool Auditor::is_outside(const core::Stamp& stamp) const {
  return !last_history_.covers(stamp.origin, stamp.hlc);
}

bool Auditor::is_forked(const core::Stamp& stamp) const {
  return forked_.contains(stamp.origin) && stamp.hlc > forked_.at(stamp.origin);
}

bool Auditor::has_joined_after(core::NodeId id, const core::Stamp& stamp) const {
  return last_history_.contains(id) && stamp.hlc <= last_history_.find(id)->since;
}

Excuse Auditor::excuse_in_hindsight(const Violation& violation) {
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

void Auditor::note_removals(const ports::Batch& changes) {
  for (const auto& [meta, bytes] : changes.meta) {
    if (meta != ports::Meta::roster) continue;
    const auto roster = membership::Roster::decode(bytes);
    if (!roster) continue;
    for (const auto& removed : roster->membership_history().forgotten()) {
      if (removed.reason == stability::RemovalReason::absent) holdings_.on_absent(removed.id);
      if (removed.reason == stability::RemovalReason::left) holdings_.on_left(removed.id);
      if (is_late_writer(removed.id)) typed_.book().on_late_writer(removed.id);
    }
  }
}

// Nights and partitions alone are no reason to remove a member.
Excuse Auditor::excuse_for_new_id(std::size_t host, core::NodeId former) const {
  const bool has_reason = incidents_.were_closed.contains(host) || plan_.knobs.forget_after != 0s ||
                          plan_.may_run_out_of_space();
  return excuse_if(is_absent(former) && has_reason, Exemption::absent_host_returns);
}

void Auditor::note_rescue_list(std::size_t host) {
  set_aside_.merge(cluster_.at(host).set_aside());
  // Beyond the window, a returning host lists the records that the members have deleted.
  if (incidents_.returned.contains(host) && !plan_.is_within_window()) {
    if (!may_change_ids()) check_rescue_list_after_absence(host);
  } else {
    unexplained_.merge(cluster_.at(host).set_aside());
  }
}

// Unmarked entries are harmless, because other checks notice if one of them was not deleted.
void Auditor::check_rescue_list_after_absence(std::size_t host) {
  // Until it has caught up, the host may go on changing data that the members have deleted.
  const auto is_offline = [&](const core::Stamp& made) {
    return is_late_writer(made.origin) || made.origin == cluster_.at(host).id();
  };
  // The elements of these keys are marked, too, so that the operator hears of the TTL change.
  std::set<core::Bytes> with_offline_ttl;
  for (const auto& [key, version] : holdings_.durable_of(cluster_.book_of(host))) {
    if (core::is_ttl_record(key) && is_offline(version.head.made()))
      with_offline_ttl.emplace(core::key_for_users(key));
  }
  for (const auto& [key, writer] : holdings_.replaced_ttls()) {
    if (is_late_writer(writer)) with_offline_ttl.insert(key);
  }
  for (const auto& listed : cluster_.at(host).rescued().records) {
    if (listed.mark != ports::Mark::unsent) continue;
    ++logbook_.stats().listed_as_unsent;
    const auto& head = listed.record.head;
    const auto& made = head.made();
    const bool is_change =
        head.is_amended() || core::is_ttl_record(listed.key) || core::is_share(listed.key);
    // A second removal has interrupted the transfer of its first return.
    const bool was_pushed_before =
        incidents_.returned.count(host) > 1 && holdings_.was_stored_by_member(made);
    const bool was_seen =
        !is_late_writer(made.origin) || holdings_.has_reached_members(made) || was_pushed_before;
    Excuse excuse;
    if (is_change && is_offline(made)) {
      excuse = Exemption::offline_change_listed;
    } else if (was_seen && core::is_element(listed.key) &&
               with_offline_ttl.contains(core::Bytes{core::key_for_users(listed.key)})) {
      excuse = Exemption::offline_change_listed;
    } else if (was_seen && is_late_writer(made.origin)) {
      excuse = Exemption::interrupted_transfer;
    }
    logbook_.add({{Invariant::no_write_waits_on_rescue_list,
                   std::format("host {} lists {} of {}", host, text_of_key(listed.key),
                               rank_text(Rank{head})),
                   excuse}});
  }
}

// The write, or a later one of its key, is marked as unsent, and a member had stored a later write
// of its host.
bool Auditor::is_listed_after_transfer(const core::Bytes& key, const core::Stamp& write) {
  if (!is_late_writer(write.origin)) return false;
  const auto stands_for_it = [&](const ports::Kept& listed) {
    const auto& made = listed.record.head.made();
    if (listed.mark != ports::Mark::unsent || !listed.key.starts_with(key)) return false;
    return made >= write && holdings_.has_reached_members(made);
  };
  return std::ranges::any_of(incidents_.returned, [&](std::size_t host) {
    return std::ranges::any_of(cluster_.at(host).rescued().records, stands_for_it);
  });
}

// Finds the consequences of a listed TTL change, or of a record that has outlived a purged delete.
Excuse Auditor::excuse_after_absence(const Violation& violation) {
  const auto& [invariant, detail, excuse, key, stamp, other, symptom] = violation;
  if (key.empty() || holdings_.late_writers().empty()) return {};
  if (!is_typed(key) && excuse == Exemption::rescue_list && is_late_writer(other.origin))
    return Exemption::offline_change_listed;
  if (excuse == Exemption::rescue_list && is_listed_after_transfer(key, stamp))
    return Exemption::interrupted_transfer;
  // While that write is on the list, the one that it has replaced is read again.
  if (excuse == Exemption::rescue_list && is_typed(key) && is_listed_after_transfer(key, other))
    return Exemption::interrupted_transfer;
  const auto explains = [&](const auto& entry) {
    const auto& [record_key, survivor] = entry;
    if (core::key_for_users(record_key) != core::key_for_users(key)) return false;
    if (invariant == Invariant::no_delete_undone || invariant == Invariant::no_write_lost ||
        invariant == Invariant::reads_rise)
      return record_key == key && stamp <= survivor.purged;
    // The collection has lost its TTL, or has got an older one.
    if (invariant == Invariant::no_key_becomes_immortal || invariant == Invariant::later_ttl_holds)
      return true;
    if (symptom == Symptom::lost) return core::is_ttl_record(record_key);
    if (symptom != Symptom::still_counts) return false;
    // A set does not show which write of a member counts.
    if (record_key == key && core::is_element(key) &&
        core::split_element(key).kind == core::Kind::member)
      return true;
    return core::is_ttl_record(record_key) ||
           (stamp.origin == survivor.made.origin && record_key.starts_with(key));
  };
  return excuse_if(std::ranges::any_of(holdings_.survivors(), explains),
                   Exemption::outlives_purged_delete);
}

}
