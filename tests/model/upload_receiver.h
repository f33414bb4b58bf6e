#pragma once
// The members' side of a satellite's uploads (uploads_test.cc), and the messages of both sides.
//
// The satellite sends two streams, and owns a prefix with a string and a hash. Members write all of
// it under their own stamps, as records of satellite_office.h. Those have no bytes, so the Receiver
// remembers what each stamp stands for.

#include <array>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "core/prng.h"
#include "model/satellite_office.h"

namespace starling::model::uploads {

using satellites::Member;
using satellites::Name;
using satellites::Office;

// Each variant lacks one rule, or has a wrong one in its place.
enum class Variant {
  none,
  // ---- streams
  runs_calls_of_old_link,
  writes_position_separately,
  advances_refused_stream,
  returns_any_position,
  copies_stored_positions,
  believes_unknown_position,
  repeats_entry_ids,
  sends_unsynced_entries,
  trims_at_reply,
  keeps_delivery_mark,
  // ---- rows
  forgets_unanswered_rows,
  sends_header_only_if_changed,
  ignores_count,
  counts_expired_key,
  lists_longest_expiry,
  // ---- when to compare
  ignores_new_process,
  ignores_other_writers,
  takes_cursor_after_comparison,
  resumes_at_former_member,
  // ---- new and old disks
  starts_empty,
  loads_as_of_admission,
  sends_unsynced_number,
  checks_number_only_at_resume,
  checks_number_only_at_upload,
  numbers_only_rows,
  forgets_stop,
  continues_stored_number,
};

inline constexpr std::size_t stream_count = 2;

struct EntryId {
  std::uint64_t time = 0;      // Copies of a disk repeat it, as hosts with an old date do.
  std::uint64_t sequence = 0;  // Random for each process.

  friend auto operator<=>(const EntryId&, const EntryId&) = default;
};

struct Entry {
  EntryId id;
  std::uint64_t order;  // The content. No other entry has it.
};

// The last entry of each stream, or zero.
using Positions = std::array<EntryId, stream_count>;

struct Document {
  std::uint64_t number = 0;
  Positions positions{};
  bool is_late = false;  // For the judge: the upload's link had ended.
};

// The string, or the header or a field of the hash.
enum class Row : std::uint8_t { string, header, a, b, c };

struct Value {
  std::uint64_t content;
  std::uint64_t expiry_ms = 0;  // Zero: no TTL.

  friend bool operator==(const Value&, const Value&) = default;
};

// What clients read. Each field has its own expiry, so there is no header.
using Rows = std::map<Row, Value>;

struct Header {
  std::uint64_t expiry_ms;
  std::size_t count;
};

struct Upload {
  std::uint16_t process;  // Of the member.
  std::uint64_t number;
  // Those that this link has returned or uploaded. A real member keeps them itself.
  Positions positions;
  std::array<std::vector<Entry>, stream_count> entries{};
  std::map<Row, std::optional<std::uint64_t>> rows{};
  std::optional<Header> header{};
  bool is_late = false;

  bool has_rows() const { return !rows.empty() || header; }
};

struct Reply {
  Positions positions;
  bool is_number_refused = false;
  std::optional<std::size_t> count{};
};

class Receiver {
 public:
  // An entry that a member has appended.
  struct Copy {
    core::Stamp stamp;
    std::size_t stream;
    std::uint64_t order;
  };

  Receiver(Office& office, core::Prng& prng, Variant variant)
      : office_{office}, prng_{prng}, variant_{variant} {}

  // ---- requests
  Document resume(const Member& member) const;
  Reply run(Member& member, const Upload& upload);
  void write_document(Member& member, const Document& document);
  Rows list(const Member& member) const;
  // The changes of the prefix in this process's log that no upload has made there.
  std::size_t other_writes(const Member& member) const;

  // ---- for the judge
  Document document(const Member& member) const;
  Rows rows(const Member& member) const;
  static bool holds(const Member& member, const Copy& copy);
  // Whether it lacks an entry that the origin of this write had appended before.
  bool lacks_entry_before(const Member& member, const core::Stamp& write) const;
  bool lacks_entry_before_document(const Member& member) const;

  std::vector<Copy> copies;
  std::vector<std::uint64_t> numbers_of_rows;  // Of all uploads whose rows were accepted.

 private:
  bool holds_writes_before_document(const Member& member) const;
  void append(Member& member, std::size_t stream, const Entry& entry);
  void write_row(Member& member, Row row, std::optional<std::uint64_t> content);
  std::optional<std::size_t> write_header(Member& member, const Header& header);

  bool is(Variant variant) const { return variant_ == variant; }

  Office& office_;
  core::Prng& prng_;
  Variant variant_;
  std::map<core::Stamp, Document> documents_;
  std::map<core::Stamp, std::uint64_t> contents_;
  std::map<std::uint16_t, std::size_t> uploaded_changes_;  // By process.
};

}
