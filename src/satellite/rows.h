#pragma once
// A *row* is what a client reads now: a string, one element, or the type and expiry of a
// collection. Write prefixes are uploaded and compared as rows, because the two sides have
// different records for the same data.
//
//   name of a key's own row   the encoded key
//   name of an element's row  the encoded key, 0x01, the sub-key (crdt::sub_key_of)
//
// Names sort as keys and their elements do, so a range of names is a core::Range.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "core/bytes.h"
#include "satellite/scope.h"
#include "satellite/upload_messages.h"

namespace starling::satellite {

core::Bytes name_of_row(core::BytesView key, core::BytesView sub_key);

struct RowName {
  core::BytesView key;
  std::optional<core::BytesView> sub_key{};
};
// Takes any bytes. If they do not begin with a whole key, `key` has all of them.
RowName split_row_name(core::BytesView name);

// Whether a satellite can write this encoded key under a write prefix.
bool is_uploadable(core::BytesView key);
bool is_uploadable(const ElementRow& element);
// Whether a satellite with this scope can have sent them.
bool is_valid(const Scope& scope, const KeyRows& rows);
bool is_valid(const Scope& scope, const CheckRows& check);

// The size of the names and values.
std::size_t bytes_of(const KeyRows& rows);
inline std::size_t rows_in(const KeyRows& rows) {
  return 1 + rows.elements.size() + rows.removed.size();
}

// Whether these rows only delete a key, or elements of it.
bool is_delete(const KeyRows& rows);
// An upstream accepts such an upload even if its disk is full, like a client's DEL.
bool has_only_deletes(const Upload& upload);

// ---- comparisons --------------------------------------------------------------------------------

// `expiry_ms`: of the key, or a field's own. `detail`: whatever else must be equal.
RowHash hash_row(core::Bytes name, core::BytesView value, std::uint64_t expiry_ms,
                 std::uint8_t detail);
// A row's bucket depends only on its name. So a changed row makes only one digest differ.
std::size_t bucket_of(core::BytesView name, std::size_t buckets);
std::vector<std::uint64_t> digests_of(std::span<const RowHash> rows, std::size_t buckets);
// Keeps those of `theirs` that are in a bucket whose digest differs from the satellite's.
Checked compare_digests(std::span<const std::uint64_t> digests, std::vector<RowHash> theirs);
// The names of the rows that differ. `ours`: the rows of the satellite's digests.
std::vector<core::Bytes> differences(std::span<const RowHash> ours, std::size_t buckets,
                                     const Checked& checked);

}
