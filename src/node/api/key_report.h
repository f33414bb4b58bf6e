#pragma once
// Each member's version of one key, as shown by `starling why`. These versions are never merged.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/bytes.h"
#include "core/conflict_rules.h"
#include "core/ids.h"
#include "core/record.h"
#include "core/stamp.h"
#include "crdt/element.h"

namespace starling::node {

enum class Holding : std::uint8_t {
  found,    // A value or a tombstone.
  absent,   // Never stored, or purged.
  corrupt,  // The stored bytes fail their check; the key counts as missing.
  loading,  // The node is opening its store.
  busy,     // Too many requests or operations are waiting on the node.
};

// One node's durable record, and the node state that determines what it sends and accepts.
struct KeyFinding {
  Holding holding = Holding::absent;
  std::optional<core::RecordHead> head{};  // If found; if corrupt and the head was readable.
  std::uint64_t value_bytes = 0;
  bool is_rescued = false;  // The node's rescue list has a version of the key.
  bool is_frozen = false;
  bool is_current = true;  // False: the node is behind and sends no records from below the horizon.
  // The live elements and shares of the key, up to core::limits::key_report_elements_max, and their
  // hash, which also covers the siblings. For an element: its shares.
  std::uint64_t elements = 0;
  std::uint64_t elements_hash = 0;
  core::Stamp floor{};  // For an element: the stamp of the base record of its key.
  // What clients read of the key or element.
  crdt::Type type = crdt::Type::none;
  std::uint64_t values_hash = 0;
  std::uint64_t ttls_hash = 0;
  std::string sum{};  // The number, if it has increments.
  core::ConflictRule::Kind conflict_rule = core::ConflictRule::Kind::latest;
  std::uint8_t siblings = 0;  // The live concurrent writes beside `head`, up to 255.
  static constexpr std::size_t sum_bytes_max = 64;
  friend bool operator==(const KeyFinding&, const KeyFinding&) = default;
};

// One member of the roster.
struct WhyRow {
  enum class Contact : std::uint8_t {
    answered,  // `finding` is the answer.
    unlinked,  // There is no link to the member, or the link broke.
    silent,    // No answer in time.
    omitted,   // The member answered a survey, but the reply had room only for newer versions.
  };
  core::NodeId id;
  std::string name;
  bool is_self = false;
  Contact contact = Contact::silent;
  KeyFinding finding{};
  friend bool operator==(const WhyRow&, const WhyRow&) = default;
};

struct WhyReport {
  core::Bytes key;  // Encoded.
  core::Hlc horizon;
  std::vector<WhyRow> rows;  // This node first, then the others by name.
  friend bool operator==(const WhyReport&, const WhyReport&) = default;
};

}
