#pragma once
// This node's copy of the fleet's documents. They are ordinary records in a separate key space that
// clients cannot access:
//
//   spec/ID/VERSION       a specification, signed by the member on which it was applied
//   state/NODE            what a member says about itself; expires after a day
//   pops/NODE             the setting allow_pops of a member
//   trial/ID              a specification that every member tries on itself; expires after a minute
//   answer/ID/NODE        the result of such a trial; expires likewise
//   precedent/ID          a conflict rule
//   life/DATABASE/SECONDS the max_ttl of a database; replica/jobs/max_ttl_job.h reads it. If the
//                         database has had that limit before, /NUMBER follows
//   life/ok/DATABASE/SECONDS/NUMBER/NODE       a member no longer purges by that limit
//   life/end/DATABASE/SECONDS/NUMBER/READING   later writes are free of that limit
//   verdict/ID            how an operator has decided a conflict; expires after half a year
//   anchor/HOUR/KEY       what a witness has signed, read by anchors/; expires after 1,000 hours
//   ballot/KEY            the newest vote of a voter, with the decision that it is for
//   objection/KEY         why a voter does not sign by itself; unsigned, and only shown
//   decision/NUMBER       a decision with the signatures of its quorum
//   point/NAME            a restore point; expires at its end
//   erase/ID              an erasure: its prefix, up to the record's stamp; expires after 30 days
//   satellites/…          see satellite_documents.h

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "core/bytes.h"
#include "core/ids.h"
#include "core/stamp.h"
#include "history/query.h"
#include "policy/member_report.h"
#include "policy/pop_permissions.h"
#include "policy/precedent.h"
#include "policy/specification.h"

namespace starling::policy {

struct Document {
  Specification specification;
  std::string text;     // As its author wrote it.
  core::Stamp written;  // The member that applied the document, and the time.
};

struct TrialResult {
  std::uint64_t score = 0;           // Per thousand.
  bool is_known = false;             // False: less than half of the checks are known there.
  bool complies = false;             // The node would follow the document.
  std::vector<std::string> failing;  // "clock: 400 ms to edge-d; at most 250 ms"
};

// A point in time that every member retains in its history.
struct RestorePoint {
  std::string name;
  core::Cut cut;
  std::uint64_t ends_ms = 0;
};

struct Erasure : history::Erasure {
  std::uint64_t ends_ms = 0;
};

// Each restore point adds a history row for every record that changes.
inline constexpr std::size_t points_max = 16;
// Time for the document to reach all members.
inline constexpr std::uint64_t point_ahead_seconds = 5;
inline constexpr std::uint64_t point_seconds_default = 7 * 86'400;
// Each page of the history copies the erasures, and compares each key with all of them.
inline constexpr std::size_t erasures_max = 1024;
inline constexpr std::size_t erased_prefix_bytes_max = 1024;

struct Documents {
  std::map<std::string, std::map<std::uint64_t, Document>> specifications;  // By id and version.
  std::map<core::NodeId, MemberReport> members;
  std::map<std::string, Document> trials;  // By hash.
  std::map<std::string, std::map<core::NodeId, TrialResult>> answers;
  Precedents precedents;
  std::vector<Verdict> verdicts;
  std::vector<RestorePoint> points{};  // By name.
  std::vector<Erasure> erasures{};
  // Specifications, precedents and erasures are those of a decision, not those of the records.
  bool is_governed = false;
  std::map<core::NodeId, PopPermissions> pops{};
};

// An operator's action on the documents.
enum class Action : std::uint8_t {
  test,          // Try a specification on all members.
  apply,         // Let all members follow it.
  remove,        // Remove the specification with this id.
  approve,       // Adopt a precedent.
  revoke,        // End the precedent with this id.
  decide,        // Note how a conflict was decided.
  add_point,     // Add this encoded restore point.
  remove_point,  // Remove the restore point with this name.
  erase_past,    // Erase the past under this prefix of encoded keys.
};

std::string key_of_document(const std::string& id, std::uint64_t version);
std::string key_of_state(core::NodeId node);
std::string key_of_pops(core::NodeId node);
std::string key_of_trial(const std::string& id);
std::string key_of_answer(const std::string& id, core::NodeId node);
std::string key_of_precedent(const std::string& id);
std::string key_of_verdict(const std::string& id);
std::string key_of_point(const std::string& name);
std::string key_of_erasure(const std::string& id);

// Such a name cannot be mistaken for a time.
bool is_point_name(core::BytesView name);
core::Bytes encode(const RestorePoint& point);
std::optional<RestorePoint> decode_point(core::BytesView bytes);

core::Bytes encode(const TrialResult& answer);
TrialResult decode_answer(core::BytesView bytes);
TrialResult answer_of(const Compliance& compliance, bool is_followed);

}
