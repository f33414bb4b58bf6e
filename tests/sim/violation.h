#pragma once
// What a checker reports. Exemptions and tests recognise a violation by its invariant and its
// symptom, so its texts can be reworded freely.

#include <iosfwd>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "core/bytes.h"
#include "core/stamp.h"
#include "sim/exemptions.h"
#include "sim/profile.h"

namespace starling::sim {

// The kind of a violation: the promise that it breaks.
enum class Invariant {
  // Writes and reads.
  no_write_lost,
  no_delete_undone,
  records_genuine,
  refused_stays_refused,
  calls_are_answered,
  reads_genuine,
  reads_rise,
  two_hosts_hold_confirmed_write,
  host_works_without_network,
  no_call_is_refused_without_fault,
  new_host_finds_settings,

  // Stamps and clocks.
  stamps_rise,
  stamps_unique,
  rumours_are_durable,
  only_wall_clock_creates_lead,
  common_lead_sets_nothing_aside,

  // Conflicts.
  no_loser_in_silence,
  journals_are_true,
  rules_see_unseen_writes,

  // Typed keys.
  order_of_stamps,
  every_increment_counts_once,
  no_key_becomes_immortal,
  later_ttl_holds,
  command_acts_as_in_redis,
  only_commands_change,
  replacement_leaves_no_gap,
  directory_follows_records,
  ended_key_leaves_nothing,
  shares_are_bounded,
  records_are_counted,

  // Agreement and repair.
  convergence,
  hosts_become_equal,
  quiet,
  comparison,
  root_is_sum,
  equal_data_equal_roots,
  no_repair_when_equal,
  no_correction_without_fault,
  no_warning_without_cause,
  healthy_cluster_logs_no_warning,
  protocol,
  wire,
  bounds_are_held,
  host_loads_only_once,
  ready_host_has_data,

  // Progress under steady writes.
  hosts_settle,
  hosts_catch_up,
  check_succeeds,
  wait_returns,
  deletes_are_purged,
  replicas_stay_close,
  equal_hosts_hold_all_writes,
  missing_record_shows,

  // Horizons, purges and disk space.
  no_live_record_dropped,
  horizons_rise,
  no_horizon_enters_window,
  members_hold_what_horizon_passes,
  no_purge_above_completeness,
  only_known_records_are_removed,
  no_purge_before_end,
  purgeable_records_are_purged,
  nothing_lost_below_horizon,
  host_behind_sends_nothing_old,
  nothing_dead_comes_back,
  nothing_expired_comes_back,
  nothing_older_comes_back,
  rescue_lists_stay_empty,
  no_write_waits_on_rescue_list,
  deletes_make_room,
  full_disks_recover_unaided,
  hosts_recover_unaided,

  // Members and attackers.
  ids_stay,
  roster_survives,
  copy_takes_new_id,
  own_copy_is_noticed,
  restart_is_no_copy,
  forgotten_members_stay_known,
  forgotten_get_no_link,
  strangers_read_nothing,
  strangers_prove_nothing,
  forgeries_are_noticed,
  expelled_keys_stay_out,
  expelled_keys_get_no_link,
  expelled_keys_get_no_data,

  // History.
  kept_cut_is_exact,
  equal_records_give_equal_anchors,
  signed_root_is_found_again,
  undo_ends,
  undo_restores_every_key,
  undo_follows_its_rule,
  undo_can_be_repeated,

  // Satellites.
  satellite_catches_up,
  satellite_equals_members,
  satellite_reports_truth,
  satellite_never_goes_back,
  satellite_stays_in_scope,
  satellite_keeps_own_keys,
  satellite_comes_to_rest,
  members_get_all_uploads,
  no_entry_lost,
  entries_arrive_once_in_order,
  no_uploaded_write_undone,
  only_old_disks_stop,
};
std::string_view name_of(Invariant invariant);
// Whether a violation of `invariant` fails a run. If not, it is only counted.
bool is_promised(Invariant invariant, std::optional<Profile> profile);

// What has happened to the write, where an exemption covers only one way to break an invariant.
enum class Symptom {
  other,
  lost,          // A write to a typed key must count, and does not.
  still_counts,  // A write to a typed key counts, although it has ended or was refused.
  lost_unseen,   // A write under a conflict rule is gone, although no other write had seen it.
};

// How a test sees a violation: as its exemption if it has one, and otherwise as its invariant.
class Finding {
 public:
  Finding() = default;  // No violation.
  Finding(Invariant invariant) : what_{invariant} {}
  Finding(Exemption exemption) : what_{exemption} {}

  friend bool operator==(const Finding&, const Finding&) = default;
  friend std::ostream& operator<<(std::ostream& out, const Finding& finding);

 private:
  std::variant<std::monostate, Invariant, Exemption> what_;
};

struct Violation {
  Invariant invariant;
  std::string detail;
  Excuse excuse{};  // None: the run fails.
  // The record, for the checks whose exemptions depend on the whole run (auditor_excuses.cc).
  core::Bytes key{};
  core::Stamp stamp{};
  core::Stamp other{};  // The write that has replaced or amended it.
  Symptom symptom = Symptom::other;

  Finding finding() const { return excuse ? Finding{*excuse} : Finding{invariant}; }
};
using Violations = std::vector<Violation>;
Violations with_excuse(Violations violations, Excuse excuse);

}
