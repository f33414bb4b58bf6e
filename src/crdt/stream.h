#pragma once
// Defines how a stream is stored as elements, and how entries are ordered (README.md, "Streams").
//
//            name                  payload
//   entry    'e' writer timestamp  the timestamp of the writer's previous entry; the fields
//   group    'g' its name          the id of the node that owns it; that node's name
//            'f' its name          nothing. The group is free: no consumer has used it yet
//   marker   's'                   nothing. It lets a stream exist without entries

#include <compare>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "core/bytes.h"
#include "core/stamp.h"

namespace starling::crdt {

// The entry id that clients see. It is local to one node.
struct StreamId {
  std::uint64_t ms = 0;
  std::uint64_t sequence = 0;

  static constexpr StreamId max() { return {~std::uint64_t{0}, ~std::uint64_t{0}}; }
  // These two wrap around.
  StreamId next() const { return {ms + (sequence + 1 == 0 ? 1 : 0), sequence + 1}; }
  StreamId previous() const { return {ms - (sequence == 0 ? 1 : 0), sequence - 1}; }
  std::string text() const;
  // 16 bytes that sort like the ids.
  core::Bytes encode() const;
  // Reads the last 16 bytes. Fewer give 0-0.
  static StreamId decode(core::BytesView bytes);

  friend auto operator<=>(const StreamId&, const StreamId&) = default;
};

// The part of the key metadata that only streams have.
struct StreamState {
  StreamId last_id{};
  StreamId max_deleted_id{};
  std::uint64_t added = 0;  // Entries that have ever got an id.
  std::uint64_t shown = 0;
  std::uint64_t waiting = 0;
  std::uint64_t ids_epoch = 0;  // One more than the epoch whose indexes have all ids; 0: none has.
};

// ---- names --------------------------------------------------------------------------------------
inline constexpr core::BytesView stream_marker = "s";
core::Bytes entry_name(const core::Stamp& written);
core::Bytes group_name(core::BytesView group);
core::Bytes free_group_name(core::BytesView group);
bool is_free_group(core::BytesView name);
// These two give none for the name of any other element.
std::optional<core::Stamp> entry_of_name(core::BytesView name);
std::optional<core::BytesView> group_of_name(core::BytesView name);

// ---- payloads; the views refer to their bytes ---------------------------------------------------
// Bounds the memory of fields_of() at 2 MiB.
inline constexpr std::size_t entry_fields_max = 64 * 1024;
// `fields` alternates names and values. `predecessor` is zero if there is none.
core::Bytes entry_payload(core::Hlc predecessor, std::span<const core::Bytes> fields);
core::Hlc predecessor_of(core::BytesView payload);
// If the payload is truncated, returns the fields that remain. The last pair may be incomplete.
std::vector<core::BytesView> fields_of(core::BytesView payload);
// The fields that an upstream appends to an uploaded entry: the satellite's name, and its id there.
inline constexpr core::BytesView sender_field = "_satellite";
inline constexpr core::BytesView id_field = "_id";
// Whether the payload of an entry ends in these fields.
bool is_uploaded(core::BytesView payload);

struct GroupOwner {
  core::NodeId id{};
  core::BytesView name{};
};
core::Bytes group_payload(const GroupOwner& owner);
GroupOwner owner_of(core::BytesView payload);

// Whether a node can have written this element with this stamp.
bool is_stream_element(core::BytesView name, core::BytesView payload, const core::Stamp& stamp);

// ---- order --------------------------------------------------------------------------------------
// Three timestamps of one writer.
struct EntryOrder {
  core::Hlc timestamp;
  core::Hlc predecessor;
  core::Hlc last_shown;  // Its newest entry that this node has shown.
};
// None: the entry may be shown. Otherwise it waits until this node holds all that the writer had
// written up to the returned timestamp.
std::optional<core::Hlc> awaited_by(const EntryOrder& entry);

// ---- indexes ------------------------------------------------------------------------------------
enum class StreamIndex : char {
  names = 'i',    // id → name of the entry
  waiting = 'w',  // name → predecessor; nothing for a restored entry
  ids = 'x',      // name → id
  writers = 'y',  // writer → EntryOrder::last_shown
};
core::Bytes begin_of_index(core::BytesView base, std::uint64_t epoch, StreamIndex index);
// The local state of all groups. It outlives epochs.
core::Bytes begin_of_groups(core::BytesView base);

}
