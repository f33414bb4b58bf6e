#pragma once
// The messages with which a satellite uploads. messages.h lists them with the others.

#include <cstdint>
#include <span>
#include <vector>

#include "core/bytes.h"
#include "core/stamp.h"
#include "crdt/stream.h"

namespace starling::satellite {

// ---- streams ------------------------------------------------------------------------------------

// The fields that the upstream appends to each entry: the satellite's name, and the entry's id.
inline constexpr core::BytesView sender_field = "_satellite";
inline constexpr core::BytesView id_field = "_id";

enum class EntryProblem : std::uint8_t { none, reserved_field, too_large };
// Why an entry with these names and values cannot be uploaded.
EntryProblem problem_with_entry(std::span<const core::BytesView> fields);

// An entry of a satellite's stream, and with it all earlier ones. Zero is before the first.
struct StreamPosition {
  crdt::StreamId id{};
  std::uint64_t ordinal = 0;  // How many entries the stream had ever had with this one.
  friend auto operator<=>(const StreamPosition&, const StreamPosition&) = default;
};

struct UploadedEntry {
  crdt::StreamId id{};
  core::Bytes payload{};  // See crdt::entry_payload. It has no predecessor.
  friend bool operator==(const UploadedEntry&, const UploadedEntry&) = default;
};

struct StreamEntries {
  std::uint8_t stream = 0;               // An index into Scope::send.
  std::uint64_t last_ordinal = 0;        // See StreamPosition.
  std::vector<UploadedEntry> entries{};  // Consecutive, and at least one.

  StreamPosition end() const { return {entries.back().id, last_ordinal}; }
  friend bool operator==(const StreamEntries&, const StreamEntries&) = default;
};

// ---- requests -----------------------------------------------------------------------------------

// Precedes the uploads of a link.
struct Resume {
  friend bool operator==(const Resume&, const Resume&) = default;
};

// What a satellite has yet to upload.
struct Backlog {
  std::uint64_t entries = 0;
  friend bool operator==(const Backlog&, const Backlog&) = default;
};

// It is not empty, and not atomic: the upstream stores each stream with a call of its own.
struct Upload {
  std::vector<StreamEntries> streams{};
  Backlog left{};  // After this upload.
  friend bool operator==(const Upload&, const Upload&) = default;
};

struct Leave {
  friend bool operator==(const Leave&, const Leave&) = default;
};

// ---- replies ------------------------------------------------------------------------------------

struct Resumed {
  std::vector<StreamPosition> positions{};  // One for each of Scope::send.
  // Another member has taken those entries. This one has only those confirmed by `only_up_to`.
  bool is_in_doubt = false;
  core::Hlc only_up_to{};
  friend bool operator==(const Resumed&, const Resumed&) = default;
};

// What it does not name as refused is durable.
struct Uploaded {
  // If there are several, this is the last one in the list.
  enum class Problem : std::uint8_t {
    none,
    rate,  // Nothing was refused, but the next upload will have to wait for the scope's rate.
    unusable_key,  // A key has another type at the upstream, or cannot be written for another
                   // reason.
    // These concern all keys.
    busy,
    disk_full,
  };
  static constexpr auto problem_last = Problem::disk_full;

  std::uint16_t refused_streams = 0;  // Bit n: the nth of Scope::send.
  Problem problem = Problem::none;

  bool refuses_all() const { return problem >= Problem::busy; }
  friend bool operator==(const Uploaded&, const Uploaded&) = default;
};

}
