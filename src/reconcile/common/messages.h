#pragma once
// The session protocol, specified in schema/reconcile.capnp. The initiator sends all requests. Each
// is self-contained, except that a Seek may continue the previous one.
//
//   Probe ─▶ ◀─ ProbeReply      equal, or the responder's first cells, or its upper fingerprints
//   MoreCells ─▶ ◀─ CellsReply  after cells: until they can be decoded
//   Seek ─▶ ◀─ SeekReply        after cells: records of which the initiator knows only a hash
//   Descend ─▶ ◀─ DescendReply  repeated; each message lists one level deeper than the last
//   Pull ─▶ ◀─ PullReply        records that the initiator lacks
//   Push ─▶ ◀─ PushReply        records that the responder lacks
//   Offer ─▶ ◀─ OfferReply      heads of records that an initiator which is behind may not push
//   Probe ─▶ ◀─ ProbeReply      compares the roots once more

#include <algorithm>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <variant>
#include <vector>

#include "core/limits.h"
#include "core/range.h"
#include "core/record.h"
#include "core/stamp.h"
#include "merkle/listing.h"
#include "merkle/sketch.h"
#include "merkle/summary.h"
#include "ports/store.h"

namespace starling::reconcile {

// A random number chosen by the initiator, carried by every message of the session.
struct SessionId {
  std::uint64_t value = 0;
  friend auto operator<=>(const SessionId&, const SessionId&) = default;
};

// The cut and salt of a comparison: fingerprints can be compared only under the same basis.
struct Basis {
  core::Cut cut{};
  std::uint64_t salt = 0;  // Salts every fingerprint in the session.
  friend auto operator<=>(const Basis&, const Basis&) = default;
};

struct Probe {
  SessionId session{};
  Basis basis{};
  merkle::Summary root{};
  core::Hlc horizon{};
  std::uint64_t roster_hash = 0;
  std::uint16_t digest_version = 0;
  bool is_current = false;  // Whether the sender is current or behind (local_state.h).
  // Offers to use the sketch: its merkle::SketchTallies at the cut, and its size. Empty: no offer.
  std::vector<std::uint8_t> tallies{};
  std::uint32_t sketch_cells = 0;
  // The problem of earlier repairs may have ended, so the responder should not back off.
  bool is_retry = false;
  friend bool operator==(const Probe&, const Probe&) = default;
};

enum class Verdict : std::uint8_t {
  equal,
  differ,
  not_yet,   // The responder has not reached the cut: ask again in a moment.
  gone,      // The responder no longer keeps the cut: take a newer one.
  busy,      // The responder has too many sessions.
  crossed,   // The responder has a session with the initiator open, and the smaller id.
  frozen,    // The responder takes part in no repair.
  starting,  // The responder has no root to compare yet.
  foreign,   // Another digest version, roster or horizon.
  behind,    // The responder will open a session: it alone is behind, or it lacks very much.
  stalled,   // The responder backs off, because it could not take the records of the last repairs.
};

// A range, cut into pieces at all boundaries of the sender at `level` or above inside the range.
// fingerprints.size() == boundaries.size() + 1. Boundaries are in key order, each given by the low
// 32 bits of its key hash. A ProbeReply carries only the low 32 bits of each fingerprint.
struct Division {
  core::Range range{};
  std::uint8_t level = 0;
  std::vector<std::uint32_t> boundaries{};
  std::vector<merkle::Fingerprint> fingerprints{};
  friend bool operator==(const Division&, const Division&) = default;
};

// Adjacent cells of two sketches. The kept sketch tells which keys differ, but only by their
// hashes. The sketch of the pieces of the tree (pieces.h) tells where to look for these keys.
struct Cells {
  std::vector<merkle::SketchCell> of_keys{};
  std::vector<merkle::SketchCell> of_pieces{};
  friend bool operator==(const Cells&, const Cells&) = default;
};

// How the responder wants to use the sketches (planner.h), and their first cells.
struct SketchOpening {
  std::uint32_t expected = 0;      // The estimated number of differences.
  std::uint32_t sketch_cells = 0;  // Both sides keep at least this many cells.
  std::uint8_t level = 0;          // The tree level of the pieces.
  bool needs_pieces = false;       // Too few keys differ to justify searching the whole store.
  Cells cells{};
  friend bool operator==(const SketchOpening&, const SketchOpening&) = default;
};

struct ProbeReply {
  SessionId session{};
  Verdict verdict = Verdict::equal;
  core::Cut newest_cut{};
  std::uint64_t count = 0;  // Records of the responder at the cut.
  std::uint64_t leaves = 0;
  // The fingerprints of the whole key space, as one division. Empty: list the whole range.
  std::vector<Division> opening_division{};
  core::Hlc horizon{};  // This and the next two describe the responder, whatever the verdict.
  std::uint64_t roster_hash = 0;
  bool is_current = false;
  // Asks the initiator to fetch records only: another repair is bringing the responder many.
  bool gives_only = false;
  // The responder is low on disk space, so it wants deletes, and other records only if there are
  // few.
  bool takes_deletes_only = false;
  std::optional<SketchOpening> sketch{};  // Instead of the opening division.
  std::uint32_t differences = 0;          // Estimated from the tallies; 0 without them.
  friend bool operator==(const ProbeReply&, const ProbeReply&) = default;
};

// The cells [from, to) of a sketch.
struct CellSpan {
  std::uint32_t from = 0;
  std::uint32_t to = 0;
  friend bool operator==(const CellSpan&, const CellSpan&) = default;
};

struct MoreCells {
  SessionId session{};
  core::Cut cut{};
  std::uint32_t request = 0;
  std::uint8_t level = 0;
  CellSpan of_keys{};
  CellSpan of_pieces{};
  friend bool operator==(const MoreCells&, const MoreCells&) = default;
};

// The next of the requested cells. A long answer consists of several of these.
struct CellsReply {
  SessionId session{};
  std::uint32_t request = 0;
  bool gone = false;  // The responder does not have these cells at the cut; nothing else is set.
  Cells cells{};
  friend bool operator==(const CellsReply&, const CellsReply&) = default;
};

// Asks for the newest records whose sought_hash (search.h) is in `keys`. Without keys it asks for
// the next records of the search that is running.
struct Seek {
  SessionId session{};
  std::uint32_t request = 0;
  std::vector<std::uint32_t> keys{};
  std::uint8_t level = 0;
  std::vector<std::uint32_t> pieces{};  // The boundaries of the pieces to search. Empty: all.
  std::uint32_t bytes_max = 0;          // As in Pull.
  bool defers_large = false;            // As in Pull.
  friend bool operator==(const Seek&, const Seek&) = default;
};

struct SeekReply {
  SessionId session{};
  std::uint32_t request = 0;
  bool is_complete = true;  // False: the search goes on. The answer may be empty all the same.
  std::vector<ports::KeyedRecord> records{};
  friend bool operator==(const SeekReply&, const SeekReply&) = default;
};

// One record of a listed leaf, 16 bytes: identifies the key, tells which version is newer, and
// whether two versions with the same timestamp are the same.
struct Item {
  std::uint32_t key = 0;  // Low 32 bits of the key hash.
  core::Hlc hlc{};
  std::uint32_t rest = 0;  // merkle::rest_hash of the head.
  friend auto operator<=>(const Item&, const Item&) = default;
};

// All items of `range`, in key order. The range may end before the requested one does; the
// initiator then asks for the remainder.
struct ItemList {
  core::Range range{};
  std::vector<Item> items{};
  friend bool operator==(const ItemList&, const ItemList&) = default;
};

struct Descend {
  SessionId session{};
  Basis basis{};
  std::uint32_t request = 0;
  std::vector<Division> divisions{};   // To be compared with the responder's tree.
  std::vector<core::Range> to_list{};  // The responder lists its items of these.
  // Lets the responder outline a large range instead of listing it: it names parts of about this
  // many records, and no items. 0: it must not.
  std::uint16_t outline_records = 0;
  // The answer ends with the list that reaches this many items in total. 0: as many as fit.
  std::uint16_t items_max = 0;
  friend bool operator==(const Descend&, const Descend&) = default;
};

struct DescendReply {
  SessionId session{};
  std::uint32_t request = 0;
  bool gone = false;  // The responder has no cut at which to answer; nothing else is set.
  // Pieces that differ, one level deeper. Equal pieces are left out.
  std::vector<Division> divisions{};
  std::vector<ItemList> lists{};  // Pieces that differ and are leaves here, and `to_list`.
  std::uint16_t outlines = 0;     // This many of the first `lists` are outlines.
  friend bool operator==(const DescendReply&, const DescendReply&) = default;
};

// Records to fetch: those in `range` whose key hash ends in one of `keys` (in key order).
// Without keys: all its records. One Pull has ranges of only one kind.
struct Wanted {
  core::Range range{};
  std::vector<std::uint32_t> keys{};
  friend bool operator==(const Wanted&, const Wanted&) = default;
};

struct Pull {
  SessionId session{};
  std::uint32_t request = 0;
  bool deletes_only = false;  // Leaves out all records but tombstones.
  std::vector<Wanted> wanted{};
  std::uint32_t bytes_max = 0;  // Limits the answer, unless one record is larger; 0: a full batch.
  // Another open question may bring a large message (core::limits::large_message_bytes). If this
  // answer would be one, too, it is incomplete and empty instead.
  bool defers_large = false;

  bool is_stream() const { return !wanted.empty() && wanted.front().keys.empty(); }
  std::size_t answer_bytes() const {
    constexpr auto most = core::limits::batch_bytes_max;
    return bytes_max == 0 ? most : std::min<std::size_t>(bytes_max, most);
  }
  friend bool operator==(const Pull&, const Pull&) = default;
};

struct PullReply {
  SessionId session{};
  std::uint32_t request = 0;
  bool is_complete = true;  // False: a limit was reached; ask again for the missing records.
  std::vector<ports::KeyedRecord> records{};
  bool withholds = false;  // A wanted record may be stored, and will not be sent.
  friend bool operator==(const PullReply&, const PullReply&) = default;
};

struct Push {
  SessionId session{};
  std::uint32_t request = 0;
  std::vector<ports::KeyedRecord> records{};
  friend bool operator==(const Push&, const Push&) = default;
};

// Sent when the pushed records are in the responder's store.
struct PushReply {
  SessionId session{};
  std::uint32_t request = 0;
  std::uint64_t taken = 0;  // Records that won the merge.
  friend bool operator==(const PushReply&, const PushReply&) = default;
};

// Heads of records stamped at or below the horizon that the initiator holds but may not push,
// because it is behind. The responder is current and decides which of them must leave the
// initiator's tree.
struct Offer {
  SessionId session{};
  std::uint32_t request = 0;
  std::vector<merkle::KeyHead> heads{};
  friend bool operator==(const Offer&, const Offer&) = default;
};

// `leave` are the records that must leave the initiator's tree, because the responder lacks them or
// holds an older version. `requested` are those that the initiator must push, because no member has
// seen them, or because the responder cannot read its copy. Both are indexes in Offer::heads,
// ascending.
struct OfferReply {
  SessionId session{};
  std::uint32_t request = 0;
  std::vector<std::uint32_t> leave{};
  std::vector<std::uint32_t> requested{};
  friend bool operator==(const OfferReply&, const OfferReply&) = default;
};

// Either side ends the session; the other side drops it immediately.
struct Abort {
  SessionId session{};
  friend bool operator==(const Abort&, const Abort&) = default;
};

using Message =
    std::variant<Probe, ProbeReply, Descend, DescendReply, Pull, PullReply, Push, PushReply, Abort,
                 Offer, OfferReply, MoreCells, CellsReply, Seek, SeekReply>;

inline SessionId session_of(const Message& message) {
  return std::visit([](const auto& one) { return one.session; }, message);
}

// The records of a Message; null if it is of a kind without any.
auto* records_in(auto& message) {
  auto* const push = std::get_if<Push>(&message);
  auto* const pulled = std::get_if<PullReply>(&message);
  auto* const sought = std::get_if<SeekReply>(&message);
  return push ? &push->records : pulled ? &pulled->records : sought ? &sought->records : nullptr;
}

}
