#pragma once
// Collects the outcome of a run: sorts violations into failures and excused ones, keeps the
// statistics, and prints the story.

#include <cstdint>
#include <string>

#include "sim/incidents.h"
#include "sim/plan.h"
#include "sim/timeline.h"
#include "sim/violation.h"

namespace starling::sim {

struct RunStats {
  std::uint64_t acknowledged = 0;
  std::uint64_t refused = 0;
  std::uint64_t confirmed_by_pair = 0;
  std::uint64_t may_be_lost = 0;  // Acknowledged `fast`, and lost with the power before a sync.
  std::uint64_t records = 0;      // On each host, at the end.
  std::uint64_t sessions_repaired = 0;
  std::uint64_t sessions_failed = 0;
  std::uint64_t records_repaired = 0;
  std::uint64_t records_by_rumour = 0;
  std::uint64_t versions_skipped = 0;
  std::uint64_t coverage_proofs = 0;
  std::uint64_t future_records = 0;
  std::uint64_t conflicts = 0;      // Lost writes in the journals.
  std::uint64_t context_bytes = 0;  // Of the records on one host, at the end.
  std::uint64_t siblings = 0;       // Stored by all hosts, under a conflict rule.
  std::uint64_t typed_commands = 0;
  std::uint64_t typed_reads_judged = 0;
  std::uint64_t elements = 0;  // And shares: on each host, at the end.
  std::uint64_t corrupt_found = 0;
  std::uint64_t datagrams = 0;
  std::uint64_t frames = 0;
  std::uint64_t crashes = 0;
  std::uint64_t root_checks = 0;    // Settled views that were checked.
  std::uint64_t horizon_moves = 0;  // Summed over the hosts.
  std::uint64_t purged = 0;         // Records, summed over the hosts.
  std::uint64_t corrections = 0;    // Of hosts that violated their rules.
  std::uint64_t keys_changed = 0;
  std::uint64_t ids_changed = 0;
  std::uint64_t forged_rosters = 0;
  std::uint64_t sent_to_accomplice = 0;  // Frames with records.
  std::uint64_t set_aside = 0;           // Records on rescue lists, at the end.
  std::uint64_t listed_as_unsent = 0;    // Those of them that an absent host has marked.
  std::uint64_t clock_commands = 0;      // How often the operator ran `starling node clock follow`.
  std::uint64_t anchored_keys = 0;       // Compared with another reading of the same versions.
  std::uint64_t roots_found = 0;         // Signed roots, after a power loss.
  std::uint64_t cuts_under_load = 0;     // At a step above a second.
  std::uint64_t cuts_beyond_seconds = 0;  // Their host had dropped the rows of those seconds.
  std::uint64_t concurrent_undos = 0;
  std::uint64_t undos_interrupted = 0;
  std::string satellites;            // What they have done, as a clause.
  core::Duration recovered_after{};  // From full disks or a removal. `equal_after` follows it.
  core::Duration equal_after{};      // Time from the end of the faults.
};

struct Outcome {
  Plan plan;
  Violations violations;  // These fail the run.
  Violations counted;  // No exemption covers these either, but the profile does not promise them.
  Tally tally;         // Those that an exemption covers.
  RunStats stats;
  std::uint64_t trace = 0;

  std::string text() const;
};

class Logbook {
 public:
  // `story`: print faults and notices when they happen.
  Logbook(const Plan& plan, Timeline& timeline, const Incidents& incidents, bool story);

  bool allows(Exemption exemption) const;
  void separate_unpromised();
  void add(const Violations& violations);
  void tell(const std::string& text) const;

  bool has_story() const { return has_story_; }
  RunStats& stats() { return outcome_.stats; }
  Tally& tally() { return outcome_.tally; }
  const Violations& violations() const { return outcome_.violations; }
  Outcome& outcome() { return outcome_; }

 private:
  const Plan& plan_;
  Timeline& timeline_;
  const Incidents& incidents_;
  core::Instant began_;

  bool has_story_;
  Outcome outcome_;
};

}
