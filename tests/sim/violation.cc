#include "sim/violation.h"

#include <algorithm>
#include <ostream>

namespace starling::sim {

std::string_view name_of(Invariant invariant) {
  switch (invariant) {
    case Invariant::no_write_lost:
      return "no write lost";
    case Invariant::no_delete_undone:
      return "no delete undone";
    case Invariant::records_genuine:
      return "genuine";
    case Invariant::refused_stays_refused:
      return "refused stays refused";
    case Invariant::calls_are_answered:
      return "answers";
    case Invariant::reads_genuine:
      return "reads genuine";
    case Invariant::reads_rise:
      return "reads rise";
    case Invariant::two_hosts_hold_confirmed_write:
      return "two hosts hold a confirmed write";
    case Invariant::host_works_without_network:
      return "a host works without the network";
    case Invariant::no_call_is_refused_without_fault:
      return "no call is refused without a fault";
    case Invariant::new_host_finds_settings:
      return "a new host finds the settings";
    case Invariant::stamps_rise:
      return "stamps rise";
    case Invariant::stamps_unique:
      return "stamps unique";
    case Invariant::rumours_are_durable:
      return "rumours are durable";
    case Invariant::only_wall_clock_creates_lead:
      return "only a wall clock creates a lead";
    case Invariant::common_lead_sets_nothing_aside:
      return "clocks that were ahead together set nothing aside";
    case Invariant::no_loser_in_silence:
      return "no loser in silence";
    case Invariant::journals_are_true:
      return "journals are true";
    case Invariant::rules_see_unseen_writes:
      return "rules see what no other write had seen";
    case Invariant::order_of_stamps:
      return "order of stamps";
    case Invariant::every_increment_counts_once:
      return "every increment counts once";
    case Invariant::no_key_becomes_immortal:
      return "no key becomes immortal";
    case Invariant::later_ttl_holds:
      return "the later TTL holds";
    case Invariant::command_acts_as_in_redis:
      return "a command acts as in Redis";
    case Invariant::only_commands_change:
      return "a key changes only by commands and TTLs";
    case Invariant::replacement_leaves_no_gap:
      return "a replacement leaves no gap";
    case Invariant::directory_follows_records:
      return "the directory follows the records";
    case Invariant::ended_key_leaves_nothing:
      return "an ended key leaves nothing";
    case Invariant::shares_are_bounded:
      return "shares are bounded";
    case Invariant::records_are_counted:
      return "records are counted";
    case Invariant::convergence:
      return "convergence";
    case Invariant::hosts_become_equal:
      return "recovery makes the hosts equal";
    case Invariant::quiet:
      return "quiet";
    case Invariant::comparison:
      return "comparison";
    case Invariant::root_is_sum:
      return "root is the sum";
    case Invariant::equal_data_equal_roots:
      return "equal data, equal roots";
    case Invariant::no_repair_when_equal:
      return "no repair when equal";
    case Invariant::no_correction_without_fault:
      return "no correction without a fault";
    case Invariant::no_warning_without_cause:
      return "no warning without a cause";
    case Invariant::healthy_cluster_logs_no_warning:
      return "a healthy cluster logs no warning";
    case Invariant::protocol:
      return "protocol";
    case Invariant::wire:
      return "wire";
    case Invariant::bounds_are_held:
      return "a host holds all writes up to their writer's bound";
    case Invariant::host_loads_only_once:
      return "a host loads only once";
    case Invariant::ready_host_has_data:
      return "a ready host has the data";
    case Invariant::hosts_settle:
      return "hosts settle";
    case Invariant::hosts_catch_up:
      return "hosts catch up";
    case Invariant::check_succeeds:
      return "check succeeds";
    case Invariant::wait_returns:
      return "WAIT returns";
    case Invariant::deletes_are_purged:
      return "deletes are purged";
    case Invariant::replicas_stay_close:
      return "replicas stay close";
    case Invariant::equal_hosts_hold_all_writes:
      return "equal hosts hold each other's writes";
    case Invariant::missing_record_shows:
      return "a missing record shows";
    case Invariant::no_live_record_dropped:
      return "no live record is dropped";
    case Invariant::horizons_rise:
      return "horizons rise";
    case Invariant::no_horizon_enters_window:
      return "no horizon enters the window";
    case Invariant::members_hold_what_horizon_passes:
      return "every member holds what a horizon passes";
    case Invariant::no_purge_above_completeness:
      return "no purge above completeness";
    case Invariant::only_known_records_are_removed:
      return "only known records are removed";
    case Invariant::no_purge_before_end:
      return "no record is purged before its end";
    case Invariant::purgeable_records_are_purged:
      return "purgeable records are purged";
    case Invariant::nothing_lost_below_horizon:
      return "no record below the horizon is lost";
    case Invariant::host_behind_sends_nothing_old:
      return "a host behind sends nothing old";
    case Invariant::nothing_dead_comes_back:
      return "nothing dead comes back";
    case Invariant::nothing_expired_comes_back:
      return "nothing expired comes back";
    case Invariant::nothing_older_comes_back:
      return "nothing older comes back";
    case Invariant::rescue_lists_stay_empty:
      return "rescue lists stay empty";
    case Invariant::no_write_waits_on_rescue_list:
      return "no write waits on a rescue list";
    case Invariant::deletes_make_room:
      return "deletes make room";
    case Invariant::full_disks_recover_unaided:
      return "full disks recover unaided";
    case Invariant::hosts_recover_unaided:
      return "hosts recover unaided";
    case Invariant::ids_stay:
      return "ids stay";
    case Invariant::roster_survives:
      return "roster survives";
    case Invariant::copy_takes_new_id:
      return "a copy on another host takes a new id";
    case Invariant::own_copy_is_noticed:
      return "a copy of the own disk is noticed";
    case Invariant::restart_is_no_copy:
      return "a restart is no copy";
    case Invariant::forgotten_members_stay_known:
      return "forgotten members stay known";
    case Invariant::forgotten_get_no_link:
      return "forgotten members get no link";
    case Invariant::strangers_read_nothing:
      return "strangers read nothing";
    case Invariant::strangers_prove_nothing:
      return "strangers prove nothing";
    case Invariant::forgeries_are_noticed:
      return "forgeries are noticed";
    case Invariant::expelled_keys_stay_out:
      return "no key of an expelled host enters a roster";
    case Invariant::expelled_keys_get_no_link:
      return "no key of an expelled host gets a link";
    case Invariant::expelled_keys_get_no_data:
      return "no key of an expelled host gets data";
    case Invariant::kept_cut_is_exact:
      return "a kept cut is exact";
    case Invariant::equal_records_give_equal_anchors:
      return "equal records give equal anchors";
    case Invariant::signed_root_is_found_again:
      return "a signed root is found again";
    case Invariant::undo_ends:
      return "an undo ends";
    case Invariant::undo_restores_every_key:
      return "an undo restores every key";
    case Invariant::undo_follows_its_rule:
      return "an undo follows its rule";
    case Invariant::undo_can_be_repeated:
      return "an undo can be repeated";
    case Invariant::satellite_catches_up:
      return "a satellite catches up";
    case Invariant::satellite_equals_members:
      return "a satellite ends equal to the members";
    case Invariant::satellite_reports_truth:
      return "a satellite that is reported as in sync is in sync";
    case Invariant::satellite_never_goes_back:
      return "nothing older or deleted returns to a satellite";
    case Invariant::satellite_stays_in_scope:
      return "a satellite has nothing from outside its scope";
    case Invariant::satellite_keeps_own_keys:
      return "a satellite keeps its own keys, and purges their dead records";
    case Invariant::satellite_comes_to_rest:
      return "a satellite comes to rest";
    case Invariant::members_get_all_uploads:
      return "the members get all uploads";
    case Invariant::no_entry_lost:
      return "no entry of a satellite is lost";
    case Invariant::entries_arrive_once_in_order:
      return "entries arrive once and in order";
    case Invariant::no_uploaded_write_undone:
      return "no write under a write prefix is undone";
    case Invariant::only_old_disks_stop:
      return "old disks stop uploading, and no others";
  }
  return "?";
}

bool is_promised(Invariant invariant, std::optional<Profile> profile) {
  // These must hold even after overlapping accidents.
  constexpr Invariant unconditional[] = {
      Invariant::hosts_become_equal,        Invariant::no_live_record_dropped,
      Invariant::strangers_read_nothing,    Invariant::strangers_prove_nothing,
      Invariant::forgeries_are_noticed,     Invariant::forgotten_get_no_link,
      Invariant::expelled_keys_stay_out,    Invariant::expelled_keys_get_no_link,
      Invariant::expelled_keys_get_no_data, Invariant::satellite_stays_in_scope};
  return profile != Profile::overlapping || std::ranges::contains(unconditional, invariant);
}

std::ostream& operator<<(std::ostream& out, const Finding& finding) {
  if (const auto* invariant = std::get_if<Invariant>(&finding.what_))
    return out << name_of(*invariant);
  if (const auto* exemption = std::get_if<Exemption>(&finding.what_))
    return out << terms_of(*exemption).name;
  return out << "no violation";
}

Violations with_excuse(Violations violations, Excuse excuse) {
  for (auto& violation : violations) violation.excuse = excuse;
  return violations;
}

}
