#pragma once
// Reads records as excerpts, which keep just enough of a value to determine what clients would see.
// Numbers are kept whole because increments are added to them, and so are values covered by a
// conflict rule. Other values are truncated:
//
//   string        prefix  '#'            the head has the hash of the value
//   field value   prefix  '#'  its hash

#include <cstdint>
#include <functional>
#include <span>
#include <vector>

#include "crdt/share.h"
#include "diff/host.h"
#include "diff/messages.h"

namespace starling::diff {

// Keeps at least the first `kept_bytes` of the value.
Excerpt excerpt_of(core::Bytes key, core::Record record, std::size_t kept_bytes);
// Keeps as much as a comparison needs. `has_values`: it shows them.
Excerpt excerpt_for_diff(const Host& host, core::Bytes key, core::Record record, bool has_values);
// Returns the record as in Looked::Version.
core::Bytes version_of(const core::Bytes& key, const core::Record& record);
// Returns the hash of a field's full value, given the payload of its excerpt.
std::uint64_t hash_of_field(core::BytesView payload, std::uint32_t bytes);
// Returns nullopt if the record is not a share or its value is invalid.
std::optional<crdt::Share> share_of(core::BytesView key, const core::Record& record);

// The estimated size on the wire.
std::size_t size_of(const Excerpt& excerpt);
std::size_t size_of(const Entry& entry);
std::size_t size_of(const Body& body);

enum class Purpose : std::uint8_t {
  diff,  // Values are shortened, as described above.
  // A satellite stores the records, so they are whole or bare. Those that the horizon has passed
  // are left out, as they are from the tree.
  download,
};

struct ChunkOptions {
  std::size_t records_max;
  std::size_t bytes_max;       // Of the excerpts. One listing may exceed it.
  std::size_t read_bytes_max;  // Of the records.
  bool has_values;             // In a download, small values are there in any case.
  Purpose purpose = Purpose::diff;
};
struct Chunk {
  std::vector<Excerpt> records{};
  core::Bytes end{};           // The chunk has all records of the ranges before this key.
  std::size_t read_bytes = 0;  // From the store.
};
// Reads the beginning of `ranges`, which are in key order and not empty. `done` runs in a later
// turn.
void read_chunk(Host& host, std::vector<core::Range> ranges, ChunkOptions options,
                std::move_only_function<void(Chunk)> done);

// Returns the hash that identifies a key in a sketch.
std::uint64_t sketched_key(const merkle::DigestKey& digest_key, core::BytesView key);
// Unlike the index's sketch, this one is built from record digests. It distinguishes any two
// versions, so its result needs no further check.
merkle::Sketch sketch_of(const merkle::DigestKey& digest_key, std::span<const Excerpt> records,
                         std::size_t cells);

}
