#pragma once
// The messages between a satellite and its upstream, once both are authenticated. They are
// specified in schema/satellite.capnp. The satellite has at most one request open in each *lane*,
// and each request has one reply.
//
//   download   Divide      Divided    fingerprints of the upstream's tree, as for a diff
//              Match       Matched    the upstream's records that differ from a sketch
//              Fetch       Fetched    the present records of some keys
//              Poll        Changed    the present records of the next keys in the change log
//
//   upload     Resume      Resumed    how far the members have the satellite's uploads
//              Upload      Uploaded   stores the next entries and rows
//              Leave                  removes the satellite, which ends the link
//
//   check      CheckRows   Checked    compares or downloads a page of a write prefix

#include <cstddef>
#include <cstdint>
#include <optional>
#include <variant>
#include <vector>

#include "core/bytes.h"
#include "core/stamp.h"
#include "diff/messages.h"
#include "ports/store.h"
#include "satellite/upload_messages.h"

namespace starling::satellite {

// Chosen by the driver for each connection, and never used again in its process.
struct LinkId {
  std::uint64_t value = 0;
  friend auto operator<=>(const LinkId&, const LinkId&) = default;
};

// Counts the changes that one process of a member has logged. Zero is before all of them.
using LogPosition = std::uint64_t;

// ---- requests -----------------------------------------------------------------------------------

using diff::Divide;
// With `has_values`, the reply has all values. Otherwise the records with large values are bare.
using diff::Match;

struct Fetch {
  std::vector<core::Bytes> keys{};      // Encoded. Not empty.
  std::vector<core::NodeId> writers{};  // Of the satellite's own records under these keys.
  friend bool operator==(const Fetch&, const Fetch&) = default;
};

struct Poll {
  LogPosition after = 0;  // Changed::position, if that came from the same process; otherwise zero.
  // The satellite's bounds for the writers of which it may lack writes. The upstream replies as
  // soon as it has a higher one.
  std::vector<core::Stamp> bounds{};
  bool wants_reply = false;  // Even if nothing has changed.
  // The satellite may be missing changes up to `after`, because it has refused records.
  bool is_incomplete = false;
  bool are_uploads_blocked = false;  // See UploadStatus::is_blocked.
  friend bool operator==(const Poll&, const Poll&) = default;
};

// Sets `wants_reply` in the open Poll. It has no reply of its own, and is ignored if the poll has
// been answered meanwhile.
struct Hurry {
  friend bool operator==(const Hurry&, const Hurry&) = default;
};

using Request = std::variant<Divide, Match, Fetch, Poll, Hurry, Resume, Upload, Leave, CheckRows>;

// ---- replies ------------------------------------------------------------------------------------

using diff::Divided;

// As diff::Matched, but with records that can be stored, unless they are bare.
struct Matched {
  std::uint32_t cells_needed = 0;
  core::Bytes all_up_to{};
  std::vector<ports::KeyedRecord> records{};
  std::vector<std::uint64_t> missing{};
  friend bool operator==(const Matched&, const Matched&) = default;
};

// What the roster says about a writer that is not a member. See stability::MembershipInterval.
struct FormerWriter {
  core::NodeId id{};
  core::Hlc received{};  // The members have held all of its writes up to here, or their successors.
  // No member has stored a later value of it. Zero: unknown, and its writes cannot return.
  core::Hlc newest{};
  friend bool operator==(const FormerWriter&, const FormerWriter&) = default;
};

// Everything in it was read at one moment. A key that it answers but does not list is absent.
struct Fetched {
  std::uint32_t keys = 0;  // It answers this many of the first keys; at least one.
  // Their records. For a base record that is absent, the key's siblings instead.
  std::vector<ports::KeyedRecord> records{};
  // For the elements and siblings among these keys: the base records, without their values.
  std::vector<ports::KeyedRecord> bases{};
  std::vector<core::Bytes> unreadable{};       // The record or its base record is corrupt.
  std::vector<FormerWriter> former_writers{};  // Among Fetch::writers.
  friend bool operator==(const Fetched&, const Fetched&) = default;
};

struct Changed {
  LogPosition position = 0;
  std::vector<ports::KeyedRecord> records{};
  // Bit n: the log cannot tell what has changed under the nth prefix of the scope.
  std::uint16_t gaps = 0;
  // No change after `position` had been logged. Otherwise a replacement may lack its elements.
  bool is_at_end = false;
  // At the end: with this reply, the satellite has all writes of these writers up to these stamps.
  std::vector<core::Stamp> bounds{};
  // Bit n: something other than an upload may have changed the nth write prefix of the scope.
  std::uint16_t overwritten = 0;
  friend bool operator==(const Changed&, const Changed&) = default;
};

// A possible reply to any request. The satellite ends the link, and tries another member.
struct Declined {
  enum class Reason : std::uint8_t {
    not_ready,  // The member is starting, catching up, leaving or stopping.
    behind,     // It may hold records that the others have deleted and purged.
    frozen,
    clock_off,
  };
  Reason reason = Reason::not_ready;
  friend bool operator==(const Declined&, const Declined&) = default;
};

// What the upstream knows about its own data and date. It is read before the reply's records.
struct Watermarks {
  core::Hlc completeness{};
  // Up to here, a record that the upstream lacks has been deleted, replaced or lost. This is below
  // `completeness` while records that a joining or returning host has brought are spreading.
  core::Hlc removable_up_to{};
  core::Hlc horizon{};
  // Since this join or placeholder (crdt/stub.h), old values may be on their way to the upstream.
  core::Hlc latest_join{};
  // As in stability::Date, and how far Reply::hlc is ahead of that date.
  std::uint64_t lead_ms = 0;
  std::uint64_t vouched_ms = 0;
  std::uint64_t epoch_ms = 0;
  friend bool operator==(const Watermarks&, const Watermarks&) = default;
};

struct Reply {
  using Body =
      std::variant<Divided, Matched, Fetched, Changed, Declined, Resumed, Uploaded, Checked>;

  core::Hlc hlc{};  // The upstream's time, read after the records.
  // A link's first download has it, and so does each Fetched and Matched. Most others do not.
  std::optional<Watermarks> watermarks{};
  Body body{};
  friend bool operator==(const Reply&, const Reply&) = default;
};

enum class Lane : std::uint8_t { download, upload, check };
inline constexpr std::size_t lanes = 3;
Lane lane_of(const Request& request);
// Declined counts as a download, whichever request it answers.
Lane lane_of(const Reply& reply);

using Message = std::variant<Request, Reply>;

}
