#pragma once
// Limits used only by http/. Shared limits are in core/limits.h.

#include <chrono>
#include <cstddef>

namespace starling::http::limits {

using namespace std::chrono_literals;

// Health probes, one or two scrapers, dashboards.
inline constexpr std::size_t http_connections_max = 64;
inline constexpr auto http_timeout = 10s;

}
