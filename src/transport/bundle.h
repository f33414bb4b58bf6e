#pragma once
// Packs several encoded frames into one link message, so that they can be compressed together.
//
//   marker (4 bytes) │ length (4 bytes) │ frame │ length │ frame │ …
//
// No wire/ encoding starts with the marker, so a single frame can be sent without it.

#include <vector>

#include "core/bytes.h"
#include "core/result.h"

namespace starling::transport {

// `bundle` is empty before its first frame.
void append_to_bundle(core::Bytes& bundle, core::BytesView frame);
// Accepts untrusted input. Returns views of the frames, or the whole message if it is not a bundle.
core::Result<std::vector<core::BytesView>> split_bundle(core::BytesView message);

}
