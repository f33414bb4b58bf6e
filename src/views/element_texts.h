#pragma once
// Names and values of elements, as people read and type them. Those of hashes, sets and sorted sets
// stay as they are. Lists and streams have binary names, which become labels:
//
//   till-1@2026-03-01T12:04:05.120Z      an entry: writer and time, then +N for a logical counter
//   group:billing, stream                a group; the element that lets a stream exist
//   left:…, right:…, inserted:…          an item of a list, with writer and time as above

#include <optional>

#include "core/bytes.h"
#include "types/element.h"
#include "views/json.h"

namespace starling::views {

core::Bytes element_label(types::Type type, core::BytesView name, const MemberNames& names);
// The reverse. None: this is no label, or that of an inserted item, which omits its path.
std::optional<core::Bytes> element_of_label(types::Type type, core::BytesView label,
                                            const MemberNames& names);
// Of an entry: "item=4711 count=2". `payload` may be cut short.
core::Bytes payload_text(types::Type type, core::BytesView name, core::BytesView payload);
// The fields of an entry for programs, as netstrings: "4:item,4:4711,".
core::Bytes fields_as_netstrings(core::BytesView payload);

}
