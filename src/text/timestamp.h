#pragma once
// Formats points in time.

#include <cstdint>
#include <string>

namespace starling::text {

// As in RFC 3339, in UTC: 2026-03-01T12:04:06.120Z. A year after 9999 has five digits.
std::string utc_timestamp(std::int64_t ms_since_epoch);

}
