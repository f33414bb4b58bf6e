#pragma once
// Converts element names and values to and from readable text. Hash, set and sorted set elements
// are unchanged. Lists and streams have binary names, which become labels:
//
//   till-1@2026-03-01T12:04:05.120Z      an entry: writer and time, then +N for a logical counter
//   group:billing, stream                a group; the marker that keeps an empty stream
//   left:…, right:…, inserted:…          an item of a list, with writer and time as above

#include <optional>

#include "core/bytes.h"
#include "crdt/element.h"
#include "reports/json.h"

namespace starling::reports {

core::Bytes element_label(crdt::Type type, core::BytesView name, const MemberNames& names);
// The inverse of element_label(). Returns nullopt if the label is invalid or refers to an inserted
// item, whose label omits its path.
std::optional<core::Bytes> element_of_label(crdt::Type type, core::BytesView label,
                                            const MemberNames& names);
// Formats a stream entry as "item=4711 count=2". `payload` may be truncated.
core::Bytes payload_text(crdt::Type type, core::BytesView name, core::BytesView payload);
// The fields of an entry for programs, as netstrings: "4:item,4:4711,".
core::Bytes fields_as_netstrings(core::BytesView payload);

}
