#pragma once
// Shared helpers that build JSON. Include this in sources only: nlohmann's header compiles slowly.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "api/json.h"
#include "api/keys.h"
#include "api/members.h"
#include "api/monitor.h"
#include "api/status.h"
#include "core/bytes.h"
#include "core/ids.h"
#include "core/record.h"
#include "core/stamp.h"
#include "core/time.h"
#include "reports/json.h"

namespace starling::reports {

using api::dump;
using api::Json;
using core::ms_of;

// Zero if `then` is later.
std::uint64_t ms_since(core::Hlc then, core::Hlc now);
// "<milliseconds>+<logical>"
std::string text_of(core::Hlc hlc);
// The member's name, or its id when the name is unknown.
std::string name_in(const MemberNames& names, core::NodeId id);

// The key and, if the record is only a part of it, its element, share or TTL. Unless the record's
// `value` is given, names are truncated to core::limits::short_name_bytes_max.
api::Key reported_key(core::BytesView encoded, const MemberNames& names = {},
                      core::BytesView value = {});
// A record's value as users see it. For a share, this is the amount that it adds.
core::Bytes readable_value(core::BytesView key, const core::Record& record);
// `bytes` is the stored size of the record's value. The age is that at `now`.
api::Version reported_version(core::BytesView key, const core::RecordHead& head,
                              std::uint64_t bytes, const MemberNames& names, core::Hlc now);

// Parts that several reports share.
api::Member member_of(const node::MemberStatus& member);
// With `metered` and `traffic`, if there has been traffic with that member.
api::Member member_of(const node::MemberStatus& member, const Daemon& daemon);
std::vector<api::RefusedPeer> refused_peers_of(const node::Status& status);
std::optional<api::HorizonHolder> holder_of(const node::Status& status);
// None on a member.
std::optional<api::SatelliteStatus> satellite_of(const Measurements& from);
// Every metric that is not a counter, by its path.
Json gauges(const Measurements& from);
// Every counter, by its name.
Json counters(const Measurements& from);
// Labels and texts about specifications, voters, pairs and anchors. A part that is not in use has
// no line.
std::vector<api::AssuranceLine> assurance_lines(const Measurements& from);

}
