#pragma once
// Builds evidence from a witness's stored leaves. tools/starling has an independent verifier.

#include <string>

#include "anchors/pass.h"

namespace starling::anchors {

// Blocks while it hashes all leaves of the hour. Returns lines of JSON: a summary, then those of
// the file. The anchor is the last one up to `request.at`, within the same hour.
core::Result<std::string> make_evidence(const Source& source, const ports::Store& documents,
                                        const policy::AnchorRequest& request,
                                        std::uint64_t hour_seconds);

}
