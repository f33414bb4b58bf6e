#include "sim/exemptions.h"

#include <algorithm>
#include <format>

#include "core/assert.h"

namespace starling::sim {
namespace {

constexpr auto all_profiles = Profile::ordinary;
constexpr auto accident_and_overlapping = Profile::accident;

// Name, profiles, limit or known issue, ceiling in percent of a basis, and what it covers.
constexpr Terms all_terms[] = {
    {Exemption::refused_call, "refused_call", all_profiles, "Refused writes", 12, Basis::calls,
     "calls that a node refuses while it starts, or for a reason that a fault of the plan "
     "explains"},
    {Exemption::value_in_transit, "value_in_transit", all_profiles, "Value in transit", 0.005,
     Basis::calls,
     "changes of a TTL that a node refuses, because it has increments without their value"},
    {Exemption::first_sync, "first_sync", all_profiles, "Refused writes", 25, Basis::calls,
     "calls on a host that has joined with an empty disk, and has not caught up yet"},
    {Exemption::small_disk, "small_disk", all_profiles, "Refused writes", 2, Basis::calls,
     "writes that a host refuses while dead records fill its small disk"},
    {Exemption::absent_host_returns, "absent_host_returns", all_profiles, "Forgotten host", 10,
     Basis::hosts, "new ids of hosts that the members had a reason to remove as absent"},
    {Exemption::field_stays_expired, "field_stays_expired", all_profiles, "Extended TTL", 0.1,
     Basis::typed_commands,
     "elements that hosts saw expire, and stubbed or purged before they heard of a longer TTL"},
    {Exemption::outlives_purged_delete, "outlives_purged_delete", all_profiles, "Beyond the window",
     1, Basis::writes,
     "records of an absent id that reach a node for the first time after it has purged a later "
     "delete or TTL; counted for each node and each check"},
    {Exemption::offline_change_listed, "offline_change_listed", all_profiles, "Rescued writes", 0.1,
     Basis::writes, "TTL changes and increments of an absent id that are on a rescue list"},
    {Exemption::interrupted_transfer, "interrupted_transfer", all_profiles, "Beyond the window",
     0.1, Basis::writes,
     "records of an absent id that are listed as unsent, if a member had stored them or a later "
     "one"},
    {Exemption::counter_ttl_listed, "counter_ttl_listed", all_profiles, "Interrupted transfer", 0.1,
     Basis::typed_commands,
     "increments that outlast their value, if the copy of its TTL is listed as unsent"},
    {Exemption::power_loss, "power_loss", all_profiles, "Power loss", 0.1, Basis::writes,
     "fast writes in the batches that a power loss took; the next read of a key on that host"},
    {Exemption::lost_disk, "lost_disk", accident_and_overlapping, "Lost disk", 1, Basis::writes,
     "writes that only a wiped or replaced disk held; the next read of a key on that host"},
    {Exemption::rescue_list, "rescue_list", accident_and_overlapping, "Rescued writes", 1,
     Basis::writes,
     "writes up to the version of their key that is on a rescue list; the next read of that key"},
    {Exemption::purged_before_join, "purged_before_join", accident_and_overlapping,
     "Unreplicated deletes", 0.1, Basis::writes,
     "versions that a host had purged when it took a new id; writes only if no other host has had "
     "them"},
    {Exemption::ttl_of_forgotten_host, "ttl_of_forgotten_host", accident_and_overlapping,
     "Beyond the window", 0.01, Basis::writes,
     "TTLs of a value whose last TTL was set by a forgotten id, and has ended below the horizon"},
    {Exemption::removed_outside, "removed_outside", accident_and_overlapping, "Beyond the window",
     0.15, Basis::typed_commands,
     "elements and increments whose removal is stamped outside the membership of its host"},
    {Exemption::confirmed_by_copy, "confirmed_by_copy", accident_and_overlapping,
     "Unnoticed copies", 1.5, Basis::writes,
     "records that a horizon or a first sync passes while another disk has acknowledged under the "
     "id of a member"},
    {Exemption::stamp_of_copies, "stamp_of_copies", accident_and_overlapping, "Unnoticed copies",
     0.2, Basis::writes, "stamps that two disks have issued under one id"},
    {Exemption::site_of_copy, "site_of_copy", accident_and_overlapping, "Unnoticed copies", 0.2,
     Basis::writes,
     "writes that a disk has confirmed for the site of another disk with the same id"},
    {Exemption::conflict_of_copies, "conflict_of_copies", accident_and_overlapping,
     "Unnoticed copies", 2, Basis::entries,
     "losers and siblings, if they or their winner were written under an id after its disk was "
     "copied unnoticed"},
    {Exemption::corrupt_record, "corrupt_record", accident_and_overlapping, "Corruption", 15,
     Basis::hosts,
     "records that the plan has corrupted; root, key metadata and open repairs of their host"},
    {Exemption::older_read_under_rule, "older_read_under_rule", all_profiles,
     "Reads under a conflict rule", 0.02, Basis::calls,
     "reads of an older value of a key under a conflict rule"},
    {Exemption::deleted_meanwhile, "deleted_meanwhile", accident_and_overlapping,
     "Superseded losers", 0.5, Basis::entries,
     "unjournaled losers below the horizon of their host, which another write had ended before"},
    {Exemption::outside_under_rule, "outside_under_rule", accident_and_overlapping,
     "Conflict rules after a join", 0.01, Basis::writes,
     "journaled writes under a conflict rule, if they, their winner or its mark were made outside, "
     "or the winner's host has joined after them"},
    {Exemption::false_conflict, "false_conflict", all_profiles, "False conflicts", 0.5,
     Basis::string_entries, "journaled strings that the winner had seen"},
    {Exemption::full_context, "full_context", all_profiles, "False conflicts", 5, Basis::entries,
     "journaled writes that the winner had seen, if its context has no room for another writer"},
    {Exemption::false_typed_conflict, "false_typed_conflict", all_profiles, "False conflicts", 5,
     Basis::typed_entries, "journaled elements that the winning write of that element had seen"},
    {Exemption::false_delete_conflict, "false_delete_conflict", all_profiles, "False conflicts", 5,
     Basis::delete_entries, "journaled elements that the host of the SET or DEL had stored"},
    {Exemption::hidden_type, "hidden_type", all_profiles, "Type conflicts", 1.5,
     Basis::typed_commands,
     "writes of another type than their key has in the end, or had when it was replaced"},
    {Exemption::ttl_of_whole_key, "ttl_of_whole_key", all_profiles, "Whole-key TTL", 0.01,
     Basis::typed_commands,
     "a TTL that reaches writes through others which its host had got, but no longer read"},
    {Exemption::ttl_from_outside, "ttl_from_outside", accident_and_overlapping, "Beyond the window",
     0.15, Basis::typed_commands,
     "writes whose TTL is on a rescue list, or is stamped outside the membership of its host"},
    {Exemption::write_before_catching_up, "write_before_catching_up", accident_and_overlapping,
     "Catching up", 0.15, Basis::typed_commands,
     "the TTL of what a host added to a key while it was outside or behind, and of later "
     "additions"},
    {Exemption::gap_after_join, "gap_after_join", accident_and_overlapping, "Catching up", 0.15,
     Basis::typed_commands,
     "members of a replaced set that a host drops or sets aside while it is behind"},
    {Exemption::extended_ttl, "extended_ttl", accident_and_overlapping, "Extended TTL", 0.05,
     Basis::removals,
     "elements that return to a node which removed them as expired while it was behind"},
    {Exemption::expired_by_wrong_clock, "expired_by_wrong_clock", accident_and_overlapping,
     "Early expiry", 0.05, Basis::removals,
     "typed values whose expiry a node had passed before it went back in time"},
    {Exemption::unheard_expulsion, "unheard_expulsion", accident_and_overlapping, "Expulsion delay",
     0.05, Basis::writes, "writes of a forgotten host that an outsider reads"},
    {Exemption::admitted_by_stolen_key, "admitted_by_stolen_key", accident_and_overlapping,
     "Stolen key", 0.05, Basis::writes,
     "writes that a thief reads under a new id, while a host has that id in its roster"},
    {Exemption::repair_after_new_key, "repair_after_new_key", all_profiles, "Extra repairs", 3,
     Basis::hosts, "repairs without a fault while keys change"},
    {Exemption::repair_after_delete, "repair_after_delete", all_profiles, "Extra repairs", 5,
     Basis::hosts,
     "repairs without a fault for tombstones of elements, reset counter shares, siblings, or "
     "elements of a key just deleted, and corrections for these on metered links"},
    {Exemption::past_not_kept, "past_not_kept", all_profiles, "Bounded history", 1,
     Basis::past_keys,
     "keys at a cut that the node reports as uncertain, whether they are wrong or not"},
    {Exemption::undo_not_kept, "undo_not_kept", all_profiles, "Bounded history", 6,
     Basis::undone_keys, "keys that an undo reports as uncertain, whether they are wrong or not"},
    {Exemption::entry_repeated, "entry_repeated", all_profiles, "Redelivery", 10,
     Basis::uploaded_entries,
     "entries that a satellite sends again after a failover, or after an accident with a disk"},
    {Exemption::entry_overtaken, "entry_overtaken", all_profiles, "Stream order", 5,
     Basis::uploaded_entries, "entries that later ones of their satellite overtake in these cases"},
    {Exemption::entries_on_other_member, "entries_on_other_member", all_profiles, "Trimming", 10,
     Basis::satellites,
     "satellites that report trimmed entries as missing, after a failover or a member's accident"},
    {Exemption::upload_lost_with_disk, "upload_lost_with_disk", accident_and_overlapping,
     "Lost disk", 10, Basis::uploaded_entries,
     "entries and rows that the satellite's present disk lacks, and that never reached the members "
     "or were taken from them by an accident"},
    {Exemption::entry_behind_receipt, "entry_behind_receipt", accident_and_overlapping,
     "Unnoticed copies", 0.5, Basis::uploaded_entries,
     "entries that a satellite keeps, but does not send again after a member's disk was reverted"},
    {Exemption::old_disk_unnoticed, "old_disk_unnoticed", accident_and_overlapping,
     "Unnoticed copies", 5, Basis::satellites,
     "old disks of satellites that go on uploading rows, if an upstream may lack the newer number"},
};

constexpr Exemption only_beyond_window[] = {Exemption::rescue_list,
                                            Exemption::purged_before_join,
                                            Exemption::ttl_of_forgotten_host,
                                            Exemption::removed_outside,
                                            Exemption::confirmed_by_copy,
                                            Exemption::deleted_meanwhile,
                                            Exemption::ttl_from_outside,
                                            Exemption::write_before_catching_up,
                                            Exemption::gap_after_join,
                                            Exemption::extended_ttl,
                                            Exemption::outlives_purged_delete,
                                            Exemption::offline_change_listed,
                                            Exemption::interrupted_transfer,
                                            Exemption::counter_ttl_listed};

struct Sample {
  std::string_view name;
  std::uint64_t size_min;  // A smaller sample has the ceiling of this size.
};

// In the order of Basis.
constexpr Sample samples[] = {
    {"hosts", 800},
    {"calls", 300'000},
    {"writes", 200'000},
    {"commands on typed keys", 20'000},
    {"removed records", 50'000},
    {"journal entries", 20'000},
    {"journal entries of strings", 15'000},
    {"journal entries of typed keys", 1'000},
    {"journal entries of deleted elements", 1'000},
    {"past cuts", 2'000},
    {"keys at past cuts", 200'000},
    {"keys at past cuts that have expired since", 0},
    {"undos", 200},
    {"keys selected for an undo", 8'000},
    {"keys of undos that begin at a downsampled second", 0},
    {"such keys that are not kept", 0},
    {"satellites", 200},
    {"entries of satellites", 10'000},
};

const Sample& sample_of(Basis basis) { return std::span{samples}[static_cast<std::size_t>(basis)]; }

}

std::span<const Terms> exemptions() { return all_terms; }

const Terms& terms_of(Exemption exemption) {
  const auto* found = std::ranges::find(all_terms, exemption, &Terms::exemption);
  STARLING_ASSERT(found != std::end(all_terms));
  return *found;
}

bool applies_within_window(Exemption exemption) {
  return !std::ranges::contains(only_beyond_window, exemption);
}

Tally& Tally::operator+=(const Tally& other) {
  for (const auto& [exemption, count] : other.uses_) add(exemption, count);
  for (const auto& [basis, count] : other.bases_) add(basis, count);
  return *this;
}

std::uint64_t Tally::of(Exemption exemption) const {
  return uses_.contains(exemption) ? uses_.at(exemption) : 0;
}

std::uint64_t Tally::of(Basis basis) const { return bases_.contains(basis) ? bases_.at(basis) : 0; }

std::uint64_t Tally::ceiling_of(Exemption exemption) const {
  const auto& terms = terms_of(exemption);
  const auto size = std::max(of(terms.basis), sample_of(terms.basis).size_min);
  return static_cast<std::uint64_t>(static_cast<double>(size) * terms.percent_max / 100);
}

std::size_t Tally::broken_ceilings() const {
  return static_cast<std::size_t>(std::ranges::count_if(
      uses_, [this](const auto& use) { return use.second > ceiling_of(use.first); }));
}

std::string Tally::text() const {
  std::string text;
  for (const auto& [exemption, count] : uses_) {
    if (count == 0) continue;
    const auto& terms = terms_of(exemption);
    text += std::format("  {:<6} {:<24} {:>6} (at most {:>6}) in {} {}\n",
                        terms.is_bug() ? terms.cites : "limit", terms.name, count,
                        ceiling_of(exemption), of(terms.basis), sample_of(terms.basis).name);
    if (count > ceiling_of(exemption))
      text += std::format("  ABOVE ITS CEILING: {}\n", terms.covers);
  }
  return text;
}

std::string Tally::summary() const {
  std::uint64_t limits = 0;
  std::uint64_t bugs = 0;
  for (const auto& [exemption, count] : uses_)
    (terms_of(exemption).is_bug() ? bugs : limits) += count;
  const auto percent = [this](std::uint64_t count, Basis basis) {
    return 100.0 * static_cast<double>(count) /
           static_cast<double>(std::max<std::uint64_t>(of(basis), 1));
  };
  return std::format(
      "{} past cuts ({:.2f} % of their keys uncertain, {:.2f} % expired since) and {} undos of {} "
      "keys judged ({:.2f} % of these not kept; {} of {} from a downsampled second), {} cases of "
      "limits, {} of known issues, {} "
      "ceilings broken",
      of(Basis::cuts), percent(of(Exemption::past_not_kept), Basis::past_keys),
      percent(of(Basis::expired_keys), Basis::past_keys), of(Basis::undos), of(Basis::undone_keys),
      percent(of(Exemption::undo_not_kept), Basis::undone_keys),
      of(Basis::downsampled_keys_not_kept), of(Basis::downsampled_keys), limits, bugs,
      broken_ceilings());
}

}
