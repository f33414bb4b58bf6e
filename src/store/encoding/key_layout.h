#pragma once
// The key layout for records and other entries in the store.
//
//   'u' … or above                           a record, under its encoded key (core/key.h)
//   's' 'p' <HLC, 8 bytes, big-endian> <key> the purge index: a PurgeValue
//   's' 'd' …, 's' 'z' …                     derived entries: key metadata and indexes (core/key.h)
//
// The purge index has one entry per tombstone or expiring record, ordered by the horizon at which
// it can be purged. A purge reads only the index entries that it can drop. It never reads the
// records, which are scattered across the store and would each cost a block read.

#include <optional>

#include "core/bytes.h"
#include "core/purge_point.h"
#include "core/stamp.h"
#include "ports/store.h"

namespace starling::store {

struct PurgeValue {
  core::RecordHead head;
  std::size_t value_bytes = 0;  // The length of the record's value.

  friend bool operator==(const PurgeValue&, const PurgeValue&) = default;
};

core::Bytes purge_key(core::Hlc purgeable_from, core::BytesView key);
core::Bytes purge_value(const PurgeValue& value);
// None for bytes that purge_key cannot have made.
std::optional<core::PurgePoint> decode_purge_key(core::BytesView bytes);
// None for bytes that purge_value cannot have made.
std::optional<PurgeValue> decode_purge_value(core::BytesView bytes);
// The part of the purge index after `point`: [begin, end).
core::Bytes purge_keys_after(const core::PurgePoint& point);
core::Bytes end_of_purge_keys();

// The key of a large value in its own column family: the length of the record's key (2 bytes,
// big-endian), that key, and the stamp. So an amendment keeps the value, and no write overwrites
// another one.
core::Bytes value_key(core::BytesView key, const core::Stamp& stamp);
// The common prefix of all value keys of this record key.
core::Bytes begin_of_values(core::BytesView key);

// Facts about the node are stored by name, so that a dump is readable.
core::BytesView name_of(ports::Meta meta);
std::optional<ports::Meta> meta_named(core::BytesView name);

}
