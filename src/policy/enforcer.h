#pragma once
// Keeps one node within the specification that it follows. In every cycle it judges the node. If
// the score is below the threshold, it orders the corrections of the failed checks, and writes a
// journal.
//
//   follows nothing ──document that the node can meet──▶ follows it ──newer one──▶ tries that first
//
// A newer version that the node would not meet is kept out: the node goes on under the old one and
// says which checks would fail. So one bad document cannot stop a fleet. But a version that demands
// no worse correction than the old one does at present is always followed. So no document can keep
// out the version that corrects it.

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

// What a node has done, or would have done, about a failed check.
struct CorrectionEntry {
  core::WallTime at{};
  std::string specification;
  Check check{};
  Correction correction{};
  bool is_dry_run = false;
  std::string before;   // The evidence that led to it.
  std::string after;    // That of the next cycle; empty: not judged yet.
  core::NodeId peer{};  // For `exchange`.
};

// A check that failed for a while.
struct Violation {
  std::string specification;
  Check check{};
  core::WallTime from{};
  std::optional<core::WallTime> until{};  // None: it still fails.
  std::string evidence;                   // That of the first cycle.
};

class Enforcer {
 public:
  // The newest document of each id. One that is missing here is followed no more.
  void set_specifications(std::vector<Specification> documents);
  // What this node followed before it restarted.
  void remember(Specification specification);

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

  // Every `cycle`. Returns the corrections to carry out now.
  std::vector<CorrectionEntry> on_cycle(const Facts& facts, core::Instant now);
  // Whether this node would follow the document, which it has judged (`trial`).
  bool would_follow(const Specification& document, const Compliance& trial,
                    const Facts& facts) const;

  const std::map<std::string, FollowedDocument>& standings() const { return standings_; }
  const std::map<std::string, RefusedDocument>& refusals() const { return refusals_; }
  // The newest last. Both are limited, and begin with the process.
  const std::deque<CorrectionEntry>& journal() const { return journal_; }
  const std::deque<Violation>& violations() const { return violations_; }
  // Conditions that corrections have set, for as long as their check fails.
  bool must_refuse_writes() const { return must_refuse_writes_; }
  bool must_slow_repair() const { return must_slow_repair_; }

 private:
  struct Scores {
    std::uint64_t sum = 0;
    std::deque<std::uint64_t> last;
  };

  void try_documents(const Facts& facts);
  void note(const std::string& id, FollowedDocument& standing, Compliance compliance,
            core::Instant now);
  void note_violations(core::WallTime now);
  bool is_hampered(Check check) const;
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
