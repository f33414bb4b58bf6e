#pragma once
// How a record is stored. A small value follows its header. A large value is stored separately
// ("apart"), so that a scan reads headers and no large values:
//
//   inline   encode_record: header, value
//   apart    0xFF  length of the value (4 bytes, little-endian)  header
//
// No record format version is 0xFF, so the first byte distinguishes the two forms.

#include <cstddef>

#include "core/bytes.h"
#include "core/record.h"
#include "core/result.h"
#include "ports/store.h"

namespace starling::store {

inline constexpr std::size_t value_apart_bytes_min = 4 * 1024;

inline bool lies_apart(core::BytesView value) { return value.size() >= value_apart_bytes_min; }
// For a record whose value is stored apart: everything but the value.
core::Bytes encode_apart(const ports::Change& write);

// A derived entry (core/key.h) is stored inline, as a record without a stamp.
core::Bytes encode_derived(core::BytesView value);
// As above, but reuses the memory of `encoded`.
void encode_derived(core::BytesView value, core::Bytes& encoded);

struct StoredRecord {
  core::RecordHeader header;
  std::size_t value_bytes = 0;
  bool is_apart = false;
  core::BytesView value;  // Refers to the decoded bytes; empty if the value is stored apart.

  // Without its value.
  core::Record without_value() const { return {header.head, {}, false, header.context}; }
};
core::Result<StoredRecord> decode_stored(core::BytesView bytes);

// The result for a reader: found with `value`, or corrupt with the head alone if the hash in the
// header does not match `value`.
ports::ReadResult read_result(const StoredRecord& stored, core::BytesView value);
// The result for a record whose value is stored apart and is not read.
ports::ReadResult head_result(const StoredRecord& stored);

}
