#pragma once
// Verifies the anchors that documents bring, and keeps the result in the local table. Any member
// can overwrite a document, so nothing that was accepted depends on it afterwards. All of it
// blocks.

#include <map>
#include <span>
#include <string>

#include "core/time.h"
#include "policy/anchors.h"
#include "policy/specification.h"
#include "ports/store.h"
#include "views/anchors_json.h"

namespace starling::anchors {

// Empty: it is missing, unreadable or too large. It is not verified.
core::Bytes read_document(const ports::Store& store, core::Cut hour, const std::string& witness);

// The anchor behind a testimony, from its document or the own table. None: both are gone or spoilt.
std::optional<views::SignedAnchor> find_signed(const ports::Store& store, core::Cut hour,
                                               const std::string& witness,
                                               const std::string& anchor_hash);

// Adds the anchors of the witnesses that `tally` lacks. Returns whether there were any.
bool accept_anchors(const ports::Store& store, core::ClusterId cluster,
                    const policy::Anchoring& terms, core::Cut hour, policy::AnchoredHour& tally);

// The hours from `since` on, as views::signed_hours_json: less than 3 MB without signatures. The
// newest hours get these, up to `signature_bytes_max`.
core::Result<std::string> signed_hours_since(const ports::Store& store, core::WallTime since,
                                             std::size_t signature_bytes_max);

}
