#pragma once
// The messages with which a satellite uploads. messages.h lists them with the others.

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "core/bytes.h"
#include "core/range.h"
#include "core/stamp.h"
#include "crdt/element.h"
#include "crdt/stream.h"

namespace starling::satellite {

// ---- streams ------------------------------------------------------------------------------------

using crdt::id_field;
using crdt::sender_field;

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

// ---- write prefixes: see rows.h -----------------------------------------------------------------

struct ElementRow {
  core::Bytes name{};
  core::Bytes value{};  // Of a field; or a score, as by crdt::encode_score.
  friend bool operator==(const ElementRow&, const ElementRow&) = default;
};

// A key's own row, and some rows of its elements, all read at one moment.
struct KeyRows {
  core::Bytes key{};  // Encoded.
  crdt::Type type = crdt::Type::none;
  std::uint64_t expiry_ms = 0;
  core::Bytes value{};     // Of a string.
  std::uint64_t size = 0;  // All elements of the key.
  std::vector<ElementRow> elements{};
  std::vector<core::Bytes> removed{};  // The sub-keys of absent elements.
  friend bool operator==(const KeyRows&, const KeyRows&) = default;
};

struct RowHash {
  core::Bytes name{};
  std::uint64_t hash = 0;
  friend auto operator<=>(const RowHash&, const RowHash&) = default;
};

// ---- requests -----------------------------------------------------------------------------------

// Precedes the uploads of a link.
struct Resume {
  friend bool operator==(const Resume&, const Resume&) = default;
};

// What a satellite has yet to upload.
struct Backlog {
  std::uint64_t entries = 0;
  std::uint64_t keys = 0;

  bool is_empty() const { return entries == 0 && keys == 0; }
  friend bool operator==(const Backlog&, const Backlog&) = default;
};

// "3 entries", "1 key", or "3 entries and 1 key".
std::string text_of(const Backlog& backlog);

// It is not empty, and not atomic: the upstream stores each stream and key with a call of its own.
struct Upload {
  std::vector<StreamEntries> streams{};
  std::vector<KeyRows> keys{};
  // Rises with each upload that has keys, so that the members can recognise an old copy of a disk.
  std::uint64_t number = 0;
  Backlog left{};  // After this upload.
  friend bool operator==(const Upload&, const Upload&) = default;
};

// Compares or downloads the rows in a range of names.
struct CheckRows {
  core::Range range{};
  std::vector<std::uint64_t> digests{};  // Of the satellite's rows, by bucket. Empty: a download.
  core::Hlc complete_up_to{};            // The upstream must have all members' writes up to here.
  // The satellite's time. It has not deleted the keys that expire by then, so the upstream leaves
  // them out.
  std::uint64_t now_ms = 0;

  bool is_download() const { return digests.empty(); }
  friend bool operator==(const CheckRows&, const CheckRows&) = default;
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
  // The highest Upload::number so far. Zero only if no host has had this name before.
  std::uint64_t number = 0;
  friend bool operator==(const Resumed&, const Resumed&) = default;
};

// A key that was refused, or has another number of elements than the satellite's.
struct KeyOutcome {
  std::uint16_t index = 0;  // Into Upload::keys.
  bool is_refused = false;
  std::uint64_t size = 0;
  friend bool operator==(const KeyOutcome&, const KeyOutcome&) = default;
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
  std::vector<KeyOutcome> keys{};
  bool is_old_copy = false;  // All keys were refused, because the members have a higher number.

  bool refuses_all() const { return problem >= Problem::busy; }
  friend bool operator==(const Uploaded&, const Uploaded&) = default;
};

struct Checked {
  core::Bytes end{};  // It covers the range up to here. Empty: the satellite must ask again later.
  std::uint64_t differing = 0;    // Bit n: the nth digest differs.
  std::vector<RowHash> hashes{};  // The upstream's rows in those buckets.
  // Of a download. Without an `end`, it only names a key that a satellite cannot hold.
  std::vector<KeyRows> keys{};
  std::string lagging{};  // A member whose writes the upstream is waiting for.
  friend bool operator==(const Checked&, const Checked&) = default;
};

}
