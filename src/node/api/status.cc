#include "node/api/status.h"

#include <fmt/core.h>

#include "stability/date.h"

namespace starling::node {
namespace {

std::string mebibytes_text(std::uint64_t bytes) {
  const auto tenths = bytes * 10 >> 20;
  return std::to_string(tenths / 10) + "." + std::to_string(tenths % 10) + " MiB";
}

std::string progress_text(const FirstSyncProgress& progress) {
  const auto& [records, expected] = progress;
  if (!expected) return std::to_string(records) + " records, waiting for a member that is ready";
  if (records == *expected) return std::to_string(records) + " records, verifying";
  return fmt::format("{} of about {} records ({} %)", records, *expected,
                     100 * records / *expected);
}

std::string first_download_text(const satellite::MirrorStatus& mirror) {
  if (!mirror.scope) return "it has not reached an upstream yet";
  if (mirror.state == satellite::MirrorStatus::State::offline)
    return "its first download is waiting for an upstream";
  return fmt::format("its first download is running: {} records so far", mirror.records_stored);
}

}

std::string span_text(std::int64_t ms) {
  const auto seconds = ms / 1000;
  if (seconds < 120) return std::to_string(seconds) + " s";
  const auto minutes = (seconds + 30) / 60;
  if (minutes < 120) return std::to_string(minutes) + " min";
  const auto hours = minutes / 60;
  if (hours >= 48) return std::to_string((hours + 12) / 24) + " days";
  if (minutes % 60 == 0) return std::to_string(hours) + " h";
  return std::to_string(hours) + " h " + std::to_string(minutes % 60) + " min";
}

std::string retry_text(core::Duration pause) {
  if (pause < std::chrono::seconds{30}) return {};
  return "; next attempt in " + span_text(core::ms_of(pause)) + ", or reload starlingd to try now";
}

std::string Status::first_sync_text() const {
  if (awaits_cluster()) return "waiting for a cluster: " + join_problem;
  const auto text = progress_text(first_sync.value());
  if (forgotten_by) return text + "; a member has forgotten this node";
  if (roster_members == 1)
    return text + "; this node is not in a cluster, run starling join INVITATION";
  if (is_disk_low) return text + "; this node is low on disk space";
  const auto* const member = first_sync_blocker();
  if (member == nullptr) return text;
  if (member->is_frozen) return text + "; " + member->name + " is frozen";
  return text + "; no progress with " + member->name + ": " +
         std::string{text_of(member->sync_problem)};
}

const MemberStatus* Status::first_sync_blocker() const {
  if (awaits_cluster() || forgotten_by || roster_members == 1 || is_disk_low) return nullptr;
  for (const auto& member : members) {
    if (!member.is_self && !member.is_linked) continue;
    if (member.is_frozen || member.sync_problem != SyncProblem::none) return &member;
  }
  return nullptr;
}

std::string Status::why_not_ready() const {
  switch (readiness) {
    case Readiness::starting:
      return is_index_loaded ? "no member has responded yet" : "it is opening its store";
    case Readiness::loading:
      if (satellite) return first_download_text(*satellite);
      if (awaits_cluster()) return "it is " + first_sync_text();
      return "its first sync is running: " + first_sync_text();
    case Readiness::searching:
      return "it is catching up after startup and looking for a member that is ready";
    case Readiness::catching_up:
      return "it is catching up after startup";
    case Readiness::ready:
      break;
    case Readiness::clock_off:
      return clock_text();
    case Readiness::forgotten:
      return "a member has forgotten it";
    case Readiness::leaving:
      return "it is leaving the cluster";
    case Readiness::left:
      return "it has left the cluster";
    case Readiness::stopping:
      return "it is stopping";
  }
  return {};
}

bool ClockGap::ends_by_itself() const {
  const bool is_worth_waiting =
      core::limits::clock_jump_ms < lead_ms && lead_ms <= core::limits::clock_lead_ms_max;
  const auto ahead_ms = is_ours ? -ms : ms;
  return is_worth_waiting && ahead_ms > 0 && ahead_ms - lead_ms <= core::limits::clock_near_ms;
}

std::string ClockGap::text(const std::string& member) const {
  const auto wrong = is_ours ? "this host" : member;
  const auto right = is_ours ? member : "this node";
  const auto distance = span_text(std::abs(ms));
  const auto lead = fmt::format("the clock on {} was ahead, so its node is still {} ahead of {}",
                                wrong, distance, right);
  if (ends_by_itself())
    return lead + "; it will be in sync again in " + span_text(stability::end_of_lead_ms(lead_ms));
  if (lead_ms > core::limits::clock_lead_ms_max)
    return lead + ", which is too much to wait for; their data will differ until it goes back";
  const bool is_ahead = is_ours == (ms < 0);
  return "the time on " + wrong + " is " + distance + (is_ahead ? " ahead of " : " behind ") +
         right + (has_source ? ", according to its time server" : ", and it has no time server") +
         "; their data will differ until the wrong date is corrected";
}

const MemberStatus* Status::member_apart() const {
  const MemberStatus* found = nullptr;
  for (const auto& member : members) {
    if (member.clock_gap && (found == nullptr || member.clock_gap->is_ours)) found = &member;
  }
  return found;
}

std::string Status::clock_text() const {
  if (const auto* const member = member_apart()) return member->clock_gap->text(member->name);
  if (readiness != Readiness::clock_off) return {};
  if (date_lead_ms > core::limits::clock_close_ms) return lead_text();
  return "its time differs from that of a member";
}

std::string Status::lead_text() const {
  return fmt::format("node time is {} ahead, because a clock was; it will be right again in {}",
                     span_text(date_lead_ms), span_text(stability::end_of_lead_ms(date_lead_ms)));
}

std::string Status::stall_text() const {
  if (!stall) return {};
  auto text = "cannot catch up with " + stall->member + ": " + std::string{text_of(stall->reason)};
  if (stall->reason != SyncProblem::no_space) return text;
  text += " (" + mebibytes_text(disk_free_bytes) + " free, with a reserve of " +
          mebibytes_text(disk_reserve_bytes);
  if (stall->missing_records > 1)
    text += "; at least " + std::to_string(stall->missing_records) + " records are missing";
  return text + ")";
}

std::string_view text_of(SyncProblem sync_problem) {
  switch (sync_problem) {
    case SyncProblem::none:
      break;
    case SyncProblem::no_space:
      return "this node's disk is too full for its records";
    case SyncProblem::no_space_there:
      return "its disk is too full for this node's records";
    case SyncProblem::refused:
      // A record may also just be waiting for another one. The CLI of 0.4 matches the last words.
      return "this node rejects some of its records; if this lasts, they may be corrupt, have "
             "future timestamps or exceed a maximum TTL";
    case SyncProblem::refused_there:
      return "it cannot accept some of this node's records";
    case SyncProblem::both_behind:
      return "both nodes are behind and need an up-to-date member";
    case SyncProblem::unknown:
      return "repairs finish, but the data still differs";
    case SyncProblem::other_roster:
      return "it has a different roster";
    case SyncProblem::other_horizon:
      return "it has a different horizon";
    case SyncProblem::other_clock:
      return "its clock differs too much from this node's";
    case SyncProblem::no_roots:
      return "its root hashes do not arrive in time, or this node has none to compare";
  }
  return {};
}

}
