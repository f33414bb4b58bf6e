#pragma once
// How a satellite's report about itself is shown. The texts are escaped. Does no I/O.

#include <cstdint>
#include <string>
#include <string_view>

#include "api/status.h"

namespace starling::cli {

// "shops: reads price:, to:s17: (loading); local database 1"
std::string scope_text(const api::SatelliteStatus& satellite);
// "office at 10.0.0.1:7381"
std::string upstream_text(const api::SatelliteStatus& satellite);
// "last in sync 4 min 2 s ago"
std::string data_age_text(const api::SatelliteStatus& satellite);
// "3 entries", "1 key", or "3 entries and 1 key".
std::string entries_and_keys(std::uint64_t entries, std::uint64_t keys);
// "3 entries waiting, the oldest for 2 min; last upload 2 min ago"
std::string backlog_text(const api::Uploads& uploads);

// Whether the scope has any key with this prefix.
bool holds_keys_under(const api::SatelliteStatus& satellite, std::uint64_t database,
                      std::string_view prefix);

}
