#pragma once
// What the members have stored of one satellite's uploads. It is a replicated document, which an
// upstream writes in the same call as the entries. Its stamp is the time of the last upload.

#include <functional>
#include <map>
#include <string_view>

#include "core/bytes.h"
#include "satellite/upload_messages.h"

namespace starling::satellite {

struct Receipt {
  struct Stream {
    StreamPosition position{};
    core::Hlc stored_at{};  // The members' stamp for that entry, or a later one.
  };

  Backlog left{};                                        // As the satellite has reported it.
  std::uint64_t number = 0;                              // The highest Upload::number.
  std::map<core::Bytes, Stream, std::less<>> streams{};  // By the encoded key.

  // The encoded key of the document.
  static core::Bytes key_of(std::string_view satellite);
  core::Bytes encode() const;
  // Invalid bytes give an empty receipt, so the satellite sends all that it has.
  static Receipt decode(core::BytesView bytes);
};

}
