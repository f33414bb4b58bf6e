#pragma once
// Several encoded frames in one message of a link, so that they can be compressed together.
//
//   marker (4 bytes) │ length (4 bytes) │ frame │ length │ frame │ …
//
// No encoding of wire/ begins with the marker, so a single frame needs none.

#include <vector>

#include "core/bytes.h"
#include "core/result.h"

namespace starling::transport {

// `bundle` is empty before its first frame.
void append_to_bundle(core::Bytes& bundle, core::BytesView frame);
// Accepts any bytes. Returns views of the frames; a message that is no bundle is one frame.
core::Result<std::vector<core::BytesView>> split_bundle(core::BytesView message);

}
