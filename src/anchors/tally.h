#pragma once
// Verifies anchors received as documents and stores the results in the local table. Because any
// member can overwrite a document, an accepted result no longer depends on it. These functions
// block.

#include <string>

#include "api/anchors.h"
#include "core/time.h"
#include "policy/anchors.h"
#include "policy/specification.h"
#include "ports/store.h"

namespace starling::anchors {

// Empty: it is missing, unreadable or too large. It is not verified.
core::Bytes read_document(const ports::Store& store, core::Cut hour, const std::string& witness);

// Finds a testimony's anchor in its document or the local table. Returns none if both copies are
// missing or corrupt.
std::optional<api::SignedAnchor> find_signed(const ports::Store& store, core::Cut hour,
                                             const std::string& witness,
                                             const std::string& anchor_hash);

// Adds the witnesses' anchors that are missing from `tally`. Returns whether any were added.
bool accept_anchors(const ports::Store& store, core::ClusterId cluster,
                    const policy::Anchoring& terms, core::Cut hour, policy::AnchoredHour& tally);

// The hours from `since` on, as reports::signed_hours_json: less than 3 MB without signatures. The
// newest hours get these, up to `signature_bytes_max`.
core::Result<std::string> signed_hours_since(const ports::Store& store, core::WallTime since,
                                             std::size_t signature_bytes_max);

}
