#pragma once
// Shared helpers that build JSON. Include this in sources only: nlohmann's header compiles slowly.

#include <cstdint>
#include <string>

#include "api/json.h"
#include "core/bytes.h"
#include "core/ids.h"
#include "core/record.h"
#include "core/stamp.h"
#include "core/time.h"
#include "policy/documents.h"
#include "policy/enforcer.h"
#include "reports/json.h"

namespace starling::reports {

using api::dump;
using api::Json;

std::int64_t ms_of(core::Duration duration);
// "<milliseconds>+<logical>"
std::string text_of(core::Hlc hlc);
// The member's name, or its id when the name is unknown.
std::string name_in(const MemberNames& names, core::NodeId id);

// Adds `bytes` as `name`, or as `<name>_b64` when they are not UTF-8.
void put_bytes(Json& json, const std::string& name, core::BytesView bytes);
// Adds the decoded key as `key`, or as `key_b64` if it is not UTF-8. For an element or share, also
// adds `key_type`, the name as `element`, and the share's node as `share_of`. For a TTL record,
// adds its generation as `ttl_of`. Unless the record's `value` is given, names are truncated to
// core::limits::short_name_bytes_max.
void put_key(Json& json, core::BytesView encoded, const MemberNames& names = {},
             core::BytesView value = {});
// Removes the name of the element that put_key() has added. See Values.
void hide_element(Json& json);
// A record's value as users see it. For a share, this is the amount that it adds.
core::Bytes readable_value(core::BytesView key, const core::Record& record);
// One version of a record: hlc, origin, age_ms, bytes, tombstone, expiry, and `amended` if its TTL
// was changed later. Its age is that at `now`. A TTL record has
// `ttl_only`. For such a record and for a share, stamp and age are those of the last
// change.
Json side_object(core::BytesView key, const core::RecordHead& head, std::uint64_t bytes,
                 const MemberNames& names, core::Hlc now);

// Parts that several reports share.
Json member_json(const node::MemberStatus& member);
// Adds `metered` and `traffic` to a member's object, if there has been traffic with that member.
void put_link_cost(Json& json, core::NodeId member, const Daemon& daemon);
Json refused_peers_json(const node::Status& status);
// The member that holds the horizon back; null: none.
Json holder_json(const node::Status& status);
// Every metric that is not a counter, by its path.
Json gauges(const Measurements& from);
// Every counter, by its name.
Json counters(const Measurements& from);
// Labels and texts about specifications, voters, pairs and anchors. A part that is not in use has
// no line.
Json assurance_lines(const Measurements& from);
Json compliance_json(const policy::Specification& specification,
                     const policy::Compliance& compliance);
Json correction_json(const policy::CorrectionEntry& act);
// The specification under which this node has the lowest score; null: it follows none.
Json rules_summary(const policy::Enforcer& enforcer, core::Instant now);
// All specifications, with their documents and the compliance of every member.
Json specifications_json(const policy::Documents& documents, const policy::Enforcer& enforcer,
                         const node::Status& status, core::Now now);

}
