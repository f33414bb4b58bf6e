#pragma once
// Comparison messages, as specified in schema/diff.capnp. Each request has one reply and is safe to
// retry, because node B keeps no state between requests.
//
//   A ─▶ B   Divide, Divided    fingerprints of the pieces of B's tree
//            Match, Matched     a sketch of A's records in some ranges; B's records that differ
//            Look, Looked       B's present versions of some keys
//   C ─▶ A   Run, Page          the result, for a client of a third node

#include <cstdint>
#include <variant>
#include <vector>

#include "core/ids.h"
#include "core/range.h"
#include "core/record.h"
#include "diff/result.h"
#include "merkle/sketch.h"
#include "reconcile/common/messages.h"

namespace starling::diff {

// A record whose value may be shortened (excerpts.h). It is never stored.
struct Excerpt {
  core::Bytes key;
  core::Record record;
  std::uint32_t bytes = 0;  // The whole length of a string or field value.
  friend bool operator==(const Excerpt&, const Excerpt&) = default;
};

struct Divide {
  struct Piece {
    core::Range range;
    std::uint8_t level = 0;  // Divide it at this level or below.
    friend bool operator==(const Piece&, const Piece&) = default;
  };
  std::uint64_t salt = 0;
  std::vector<Piece> pieces{};
  std::uint32_t bytes_max = 0;  // The answer ends when it is this long.
  friend bool operator==(const Divide&, const Divide&) = default;
};
struct Divided {
  // One for each leading piece. A division has no boundaries if its piece cannot be divided.
  std::vector<reconcile::Division> divisions{};
  friend bool operator==(const Divided&, const Divided&) = default;
};

struct Match {
  std::vector<core::Range> ranges{};        // In key order.
  std::vector<merkle::SketchCell> cells{};  // None: send all records.
  std::vector<std::uint8_t> tallies{};
  std::uint32_t bytes_max = 0;  // For an answer with all records.
  bool has_values = false;
  friend bool operator==(const Match&, const Match&) = default;
};
struct Matched {
  std::uint32_t cells_needed = 0;  // Not 0: the sketch was too small, and nothing else is set.
  core::Bytes all_up_to{};         // Not empty: `records` are all records before this key.
  std::vector<Excerpt> records{};  // Otherwise those that differ. In key order.
  std::vector<std::uint64_t> missing{};  // Then also the keys that only A has, as in a sketch.
  friend bool operator==(const Matched&, const Matched&) = default;
};

struct Look {
  struct Key {
    core::Bytes key;
    core::NodeId writer{};  // Of the version that is awaited; may be zero.
    friend bool operator==(const Key&, const Key&) = default;
  };
  std::vector<Key> keys{};
  friend bool operator==(const Look&, const Look&) = default;
};
struct Looked {
  struct Version {
    core::Bytes record{};  // Encoded; empty: none. Only a share has its value.
    core::Hlc heard{};     // The node has all writes of `writer` up to here.
    friend bool operator==(const Version&, const Version&) = default;
  };
  std::vector<Version> versions{};
  friend bool operator==(const Looked&, const Looked&) = default;
};

// Asks for a page of the receiver's comparison with `peer`. Page 0 begins it.
struct Run {
  std::uint64_t comparison = 0;  // Chosen by the sender.
  std::uint64_t page = 0;
  core::NodeId peer;
  Query query{};
  friend bool operator==(const Run&, const Run&) = default;
};
// Not answered.
struct Cancel {
  std::uint64_t comparison = 0;
  friend bool operator==(const Cancel&, const Cancel&) = default;
};

// A possible reply to any request.
struct Declined {
  enum class Reason : std::uint8_t { not_ready, no_link, no_member };
  Reason reason = Reason::not_ready;
  friend bool operator==(const Declined&, const Declined&) = default;
};

// The state that determines which records a node keeps, sends and accepts.
struct NodeState {
  core::Hlc horizon{};
  bool is_frozen = false;
  bool is_current = true;
  friend bool operator==(const NodeState&, const NodeState&) = default;
};

using Body =
    std::variant<Divide, Match, Look, Run, Cancel, Divided, Matched, Looked, Page, Declined>;

// A node relays messages that are addressed to another node.
struct Message {
  std::uint64_t number = 0;  // Of the question; chosen by the node that asks.
  core::NodeId from;
  core::NodeId to;
  NodeState state{};  // Of `from`.
  Body body{};

  bool is_answer() const { return body.index() >= Body{Divided{}}.index(); }
  friend bool operator==(const Message&, const Message&) = default;
};

}
