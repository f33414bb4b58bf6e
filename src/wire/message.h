#pragma once
// Converts between bytes and a Cap'n Proto message in standard form (a segment table followed by
// the segments). Cap'n Proto exceptions raised while decoding are returned as errors.

#include <cstddef>
#include <functional>

#include "core/bytes.h"
#include "core/result.h"
#include "wire/intake.h"

namespace capnp {
class MessageBuilder;
class MessageReader;
}

namespace starling::wire {

inline constexpr std::size_t word_bytes = 8;  // A message is made of words.

// `fill` writes the root. If `words_expected` is below the true size, it is called again, so that
// the message has one segment. The reader would count a pointer into another segment twice if it
// belongs to an optional field, and then take the message for an attack.
core::Bytes encode_message(std::size_t words_expected,
                           const std::function<void(capnp::MessageBuilder&)>& fill);

// Calls `read` on the message and returns its first error, if any. For any input, traversal is
// limited to the number of words in `bytes` and to a depth of 16.
core::Result<void> decode_message(core::BytesView bytes,
                                  const std::function<void(capnp::MessageReader&, Intake&)>& read);

// The same in packed form, in which runs of zeros take no space. Both refuse a message unless it
// has fewer than `words_max` words before it is packed.
core::Result<core::Bytes> encode_packed(std::size_t words_expected, std::size_t words_max,
                                        const std::function<void(capnp::MessageBuilder&)>& fill);
core::Result<void> decode_packed(core::BytesView bytes, std::size_t words_max,
                                 const std::function<void(capnp::MessageReader&, Intake&)>& read);

}
