#pragma once
// Converts between bytes and one Cap'n Proto message in standard form: a table of segments, then
// the segments. Exceptions of Cap'n Proto are caught here.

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

// `fill` writes the root. If `words_expected` is below the true size, the message is copied.
core::Bytes encode_message(std::size_t words_expected,
                           const std::function<void(capnp::MessageBuilder&)>& fill);

// `read` takes what it needs from the message; the result is its first refusal, if any. Whatever
// `bytes` contain, `read` can follow pointers over no more words than they have, 16 levels deep.
core::Result<void> decode_message(core::BytesView bytes,
                                  const std::function<void(capnp::MessageReader&, Intake&)>& read);

// The same in packed form, in which runs of zeros take no space. Both refuse a message unless it
// has fewer than `words_max` words before it is packed.
core::Result<core::Bytes> encode_packed(std::size_t words_expected, std::size_t words_max,
                                        const std::function<void(capnp::MessageBuilder&)>& fill);
core::Result<void> decode_packed(core::BytesView bytes, std::size_t words_max,
                                 const std::function<void(capnp::MessageReader&, Intake&)>& read);

}
