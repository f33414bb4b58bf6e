#pragma once
// Everything that the simulator excuses. A checker reports every violation of its promise. If the
// case is a documented limit or a known issue, the violation names an exemption. In the profiles
// that allow this exemption, it is counted instead of failing the run. exemptions.cc has the table.

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "sim/profile.h"

namespace starling::sim {

enum class Exemption {
  refused_call,
  value_in_transit,
  first_sync,
  small_disk,
  absent_host_returns,
  field_stays_expired,
  outlives_purged_delete,
  offline_change_listed,
  interrupted_transfer,
  counter_ttl_listed,
  power_loss,
  lost_disk,
  rescue_list,
  purged_before_join,
  ttl_of_forgotten_host,
  removed_outside,
  confirmed_by_copy,
  stamp_of_copies,
  site_of_copy,
  conflict_of_copies,
  corrupt_record,
  older_read_under_rule,
  deleted_meanwhile,
  outside_under_rule,
  false_conflict,
  full_context,
  false_typed_conflict,
  false_delete_conflict,
  hidden_type,
  ttl_of_whole_key,
  ttl_from_outside,
  write_before_catching_up,
  gap_after_join,
  extended_ttl,
  expired_by_wrong_clock,
  unheard_expulsion,
  admitted_by_stolen_key,
  repair_after_new_key,
  repair_after_delete,
  past_not_kept,
  undo_not_kept,
  entry_repeated,
  entry_overtaken,
  entries_on_other_member,
  upload_lost_with_disk,
  entry_behind_receipt,
  old_disk_unnoticed,
};

using Excuse = std::optional<Exemption>;
inline Excuse excuse_if(bool applies, Exemption exemption) {
  return applies ? Excuse{exemption} : std::nullopt;
}

// The denominator of a ceiling.
enum class Basis {
  hosts,
  calls,
  writes,
  typed_commands,
  removals,
  entries,
  string_entries,
  typed_entries,
  delete_entries,
  cuts,
  past_keys,
  expired_keys,
  undos,
  undone_keys,
  downsampled_keys,
  downsampled_keys_not_kept,
  satellites,
  uploaded_entries,
};

struct Terms {
  Exemption exemption;
  std::string_view name;
  Profile allowed_from;  // It is allowed in this profile and the more severe ones.
  // The name of a limit in guarantees.md, or a number in known-issues.md, such as "KI-7".
  std::string_view cites;
  double percent_max;
  Basis basis;
  std::string_view covers;

  bool is_bug() const { return cites.starts_with("KI-"); }
  bool is_allowed_in(std::optional<Profile> profile) const {
    return !profile || *profile >= allowed_from;
  }
};
std::span<const Terms> exemptions();
const Terms& terms_of(Exemption exemption);
// False if the exemption needs a purge. It is then forbidden within the tombstone window.
bool applies_within_window(Exemption exemption);

// How often each exemption was used, in one run or in many.
class Tally {
 public:
  void add(Exemption exemption, std::uint64_t count = 1) { uses_[exemption] += count; }
  void add(Basis basis, std::uint64_t count) { bases_[basis] += count; }
  Tally& operator+=(const Tally& other);

  std::uint64_t of(Exemption exemption) const;
  std::uint64_t of(Basis basis) const;
  // One accident can take most writes of its run. So a few runs may use as much as some hundreds.
  std::uint64_t ceiling_of(Exemption exemption) const;
  std::size_t broken_ceilings() const;
  // A line for each exemption that was used.
  std::string text() const;
  std::string summary() const;

 private:
  std::map<Exemption, std::uint64_t> uses_;
  std::map<Basis, std::uint64_t> bases_;
};

}
