#pragma once
// Enforces specifications on one node. The node is evaluated once per cycle. If its score is below
// the threshold, the enforcer requests corrections for the failed checks and records them in a
// journal.
//
//   follows nothing ──document that the node can meet──▶ follows it ──newer one──▶ tries that first
//
// If the node would fail a newer version, it keeps the old one and reports the failing checks, so
// one bad document cannot stop a fleet. However, it always accepts a version whose corrections are
// no more severe than those the old one currently requires, so a document can never block its own
// fix.

#include <chrono>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/time.h"
#include "policy/compliance.h"
#include "policy/specification.h"

namespace starling::policy {

inline constexpr auto cycle = std::chrono::seconds{10};

// A correction that a node made for a failed check, or would have made in a dry run.
struct CorrectionEntry {
  core::WallTime at{};
  std::string specification;
  Check check{};
  Correction correction{};
  bool is_dry_run = false;
  std::string before;   // The evidence that led to it.
  std::string after;    // The evidence of the next cycle; empty: not judged yet.
  core::NodeId peer{};  // For `exchange`.
};

// A check that failed for a while.
struct Violation {
  std::string specification;
  Check check{};
  core::WallTime from{};
  std::optional<core::WallTime> until{};  // None: it still fails.
  std::string evidence;                   // The evidence of the first cycle.
  std::int64_t value = 0;                 // As measured then.
  bool was_corrected = false;             // A correction was made meanwhile.
};

class Enforcer {
 public:
  // Sets the newest document of each id. The node stops following ids that are not in the list.
  void set_specifications(const std::vector<Specification>& documents);
  // Restores a specification that this node followed before it restarted.
  void remember(const Specification& specification);

  struct FollowedDocument {
    Specification specification{};  // The one that is followed.
    Compliance compliance{};
    std::vector<core::Instant> since{};   // By finding: when its result began.
    std::optional<std::uint64_t> hour{};  // Mean score of the last hour.
  };
  // A document that this node would not meet, and why.
  struct RefusedDocument {
    Specification specification;
    Compliance compliance;
  };

  // Call once per `cycle`. Returns the corrections to carry out now.
  std::vector<CorrectionEntry> on_cycle(const Facts& facts, core::Instant now);
  // Whether this node would follow the document, which it has judged (`trial`).
  bool would_follow(const Specification& document, const Compliance& trial,
                    const Facts& facts) const;

  const std::map<std::string, FollowedDocument>& standings() const { return standings_; }
  const std::map<std::string, RefusedDocument>& refusals() const { return refusals_; }
  // The part of the last hour that the mean score covers.
  core::Duration judged_for(const std::string& id) const;
  // Both lists have the newest entry last. They are bounded, and empty when the process starts.
  const std::deque<CorrectionEntry>& journal() const { return journal_; }
  const std::deque<Violation>& violations() const { return violations_; }
  // Conditions that corrections have set, for as long as their check fails.
  bool must_refuse_writes() const { return must_refuse_writes_; }
  bool must_slow_repair() const { return must_slow_repair_; }

 private:
  using Scores = std::deque<std::pair<core::Instant, std::uint64_t>>;  // At most one in a cycle.

  void try_documents(const Facts& facts);
  void note(const std::string& id, FollowedDocument& standing, Compliance compliance,
            core::Instant now);
  void note_violations(core::WallTime now, const std::vector<CorrectionEntry>& acts);
  void correct(const FollowedDocument& standing, const Facts& facts, core::Instant now,
               std::vector<CorrectionEntry>& acts);

  std::map<std::string, Specification> documents_;
  std::map<std::string, FollowedDocument> standings_;
  std::map<std::string, RefusedDocument> refusals_;
  std::map<std::string, Scores> scores_;
  std::map<std::pair<std::string, Check>, core::Instant> corrected_at_;
  std::deque<CorrectionEntry> journal_;
  std::deque<Violation> violations_;
  bool must_refuse_writes_ = false;
  bool must_slow_repair_ = false;
};

}
