#pragma once
// The reply to STARLING REPORT: a line that the node has signed, and a line with its signature.
// The CLI regenerates the text of an archived report from these structs in order to verify it, so
// neither the names nor the defaults of their fields may change. Times are by the wall clock.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "api/fields.h"
#include "api/members.h"
#include "api/monitor.h"
#include "api/rules.h"

namespace starling::api {

// The domain separation label under which the node's key signs a report.
inline constexpr auto report_use = "starling/report/v1";

struct ReportingNode {
  std::string id{};
  std::string name{};
  std::string version{};
  std::int64_t started_ms = 0;
  STARLING_FIELDS(id, name, version, started_ms)
};

struct ReportedMember {
  Flat<Member> member{};
  std::optional<std::string> version{};  // Of its daemon.
  STARLING_FIELDS(member, version)
};

// The first fields of the signed line. They are followed by fields that the CLI does not read, and
// by those of ReportedLog.
struct AuditReport {
  std::string type = "report";
  std::int64_t begin_ms = 0;
  std::int64_t end_ms = 0;
  ReportingNode node{};
  std::vector<ReportedMember> members{};
  std::vector<Verbatim<Specification>> specifications{};
  std::vector<AssuranceLine> assurance{};
  STARLING_FIELDS(type, begin_ms, end_ms, node, members, specifications, assurance)
};

struct ReportedViolation {
  std::string specification{};
  std::string check{};
  std::int64_t from_ms = 0;
  std::optional<std::int64_t> until_ms{};
  bool interrupted = false;  // It has no end, because the daemon stopped.
  std::string evidence{};
  STARLING_FIELDS(specification, check, from_ms, until_ms, interrupted, evidence)
};

struct ReportedEvent {
  std::int64_t at_ms = 0;
  std::string text{};
  STARLING_FIELDS(at_ms, text)
};

// The part of an hour that one process has seen. The line has all metrics that were logged; these
// are the ones that the CLI shows.
struct ReportedHour {
  std::int64_t from_ms = 0;
  std::int64_t until_ms = 0;
  Omittable<std::int64_t> rules_score{};  // In thousandths.
  Omittable<std::int64_t> members_alive{};
  Omittable<std::int64_t> members_equal{};
  Omittable<std::int64_t> record_lag_p99{};  // These two are in milliseconds.
  Omittable<std::int64_t> clock_offset_max{};
  Omittable<std::int64_t> conflicts{};
  Omittable<std::int64_t> peer_bytes_out{};
  STARLING_FIELDS(from_ms, until_ms, rules_score, members_alive, members_equal, record_lag_p99,
                  clock_offset_max, conflicts, peer_bytes_out)
};

// The result of verifying the whole store.
struct ReportedVerification {
  bool sound = false;
  std::int64_t ended_ms = 0;
  std::uint64_t records = 0;
  std::uint64_t corrupt = 0;
  std::uint64_t leaves_wrong = 0;
  std::uint64_t counts_wrong = 0;
  STARLING_FIELDS(sound, ended_ms, records, corrupt, leaves_wrong, counts_wrong)
};

// How many older rows are missing from each list.
struct OmittedRows {
  std::uint64_t violations = 0;
  std::uint64_t corrections = 0;
  std::uint64_t events = 0;
  std::uint64_t hours = 0;
  STARLING_FIELDS(violations, corrections, events, hours)
};

// The later fields of the signed line. The daemon appends them one by one.
struct ReportedLog {
  std::vector<ReportedViolation> violations{};
  std::vector<Correction> corrections{};
  std::vector<ReportedEvent> events{};
  std::vector<ReportedHour> hours{};
  OmittedRows omitted{};
  Omittable<ReportedVerification> verification{};
  STARLING_FIELDS(violations, corrections, events, hours, omitted, verification)
};

struct ReportSignature {
  std::string type = "signature";
  std::string algorithm = "ML-DSA-65";
  std::string use = report_use;
  std::string public_key{};  // Both are in base64.
  std::string signature{};
  STARLING_FIELDS(type, algorithm, use, public_key, signature)
};

}
