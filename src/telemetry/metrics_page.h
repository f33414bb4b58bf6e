#pragma once
// Renders the Prometheus page: every metric in the catalogue, plus those whose labels are only
// known at run time.

#include <cstddef>
#include <string>

#include "reports/measurements.h"

namespace starling::telemetry {

// At most this many series of one metric have a `peer` label of their own, because a cluster may
// have more than a thousand members. The members with the largest values are kept.
inline constexpr std::size_t peers_labelled_max = 32;

std::string metrics_page(const reports::Measurements& from);

}
