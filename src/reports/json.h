#pragma once
// The JSON reports returned by STARLING commands and HTTP endpoints, and read by the CLI. Each is
// one object on one line. Field names are a public interface and must not change.
//
// Stamps are "<milliseconds>+<logical>"; ids and digests are hexadecimal. A key that is not UTF-8
// is given in base64, as `key_b64` instead of `key`.

#include <cstdint>
#include <map>
#include <string>

#include "core/ids.h"
#include "node/api/local_api.h"
#include "node/api/status.h"
#include "ports/store.h"
#include "reports/measurements.h"

namespace starling::reports {

// Every metric of the catalogue under its path, and the fields that are not numbers.
// `is_public`: anyone may read it, so it leaves out a satellite's prefixes.
std::string status_json(const Measurements& from, bool is_public = false);
// Every metric with its path, Prometheus name, value, unit and meaning.
std::string metrics_json(const Measurements& from);
std::string members_json(const Measurements& from);
// Whether every other member that has not left is alive and was equal when last compared.
std::string check_json(const node::Status& status);

// Every check with its result and, if it failed, the reason; and how many members hold equal data.
std::string health_json(const node::Status& status, bool is_alive, bool is_draining);

using MemberNames = std::map<core::NodeId, std::string>;
MemberNames names_of(const node::Status& status);

// Whether a report may reveal stored data. A losing write, an expired record or a peer's copy can
// hold a value that clients can no longer read. The names of elements count as values, because the
// members of a set are its value. So do unkeyed hashes, from which a short value can be computed.
enum class Values : std::uint8_t { hidden, shown };

// One key that differs between `a` (this node, or the one named in FROM) and `b` (the peer).
std::string diff_entry_json(const diff::Entry& entry, const MemberNames& names, core::Hlc now,
                            Values values);
// The summary if this is the last page, or otherwise a progress report.
std::string diff_page_json(const diff::Page& page, core::Hlc now);

// The metrics of each member that has answered, and the names of the others.
std::string survey_json(const node::MetricsReport& report, const MemberNames& names);

// `cursor`: where to continue; 0: nothing is left.
std::string verified_json(const node::Verified& verified, std::uint64_t cursor);
std::string adopted_json(const node::Adopted& adopted);

// A row for every member of the roster: which version wins the merge, by which rule, and whether
// the member has it. Ages and expiry are those at `now`.
std::string why_json(const node::WhyReport& report, const MemberNames& names, core::Hlc now,
                     Values values);

}
