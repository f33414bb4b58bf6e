#pragma once
// Holds the versions of a string or element, and computes its value at a given time.

#include <optional>
#include <vector>

#include "history/query.h"

namespace starling::history {

struct Version : core::Record {
  // Where the version was found. If two have the same stamps, the later enumerator wins.
  enum class Source : std::uint8_t {
    floor,      // It stands for the delete of the whole key.
    successor,  // Only the head is known: it was purged, or replaced before the next kept cut.
    row,
    present,
  };

  Source source = Source::row;
  bool is_stub = false;                   // It has expired, and lost its value: crdt/stub.h.
  std::optional<ports::Ending> ending{};  // Of its row.

  bool has_value() const {
    return source >= Source::row && !head.tombstone && !is_bare && !is_stub;
  }
  bool has_context() const { return source >= Source::row || !context.empty(); }
  bool has_lost_value() const { return source >= Source::row && !head.tombstone && is_bare; }
};

// A time at which versions are read.
struct Moment {
  std::optional<core::Hlc> up_to;  // None: the present records.
  std::uint64_t time_ms;           // Expiries are compared with this.

  static Moment at(core::Hlc up_to) { return {up_to, up_to.ms()}; }
  static Moment present(const Circumstances& node) { return {std::nullopt, node.now.ms()}; }
  bool has(const Version& version) const {
    return up_to ? version.head.made().hlc <= *up_to : version.source == Version::Source::present;
  }
};

struct VersionChain {
  core::Bytes key;
  std::vector<Version> versions{};    // In merge order.
  std::vector<core::Stamp> missed{};  // Writes that this node may never have received.

  // The largest version that `counts`, or that is there at the moment. Null: there is none.
  const Version* last(core::FunctionRef<bool(const Version&)> counts) const;
  const Version* at(const Moment& moment) const {
    return last([&](const Version& one) { return moment.has(one); });
  }
  // Sorts the versions, drops copies, and gives each amendment the value of its write.
  void tidy();
};

inline core::Stamp stamp_of(const Version* version) {
  return version ? version->head.stamp : core::Stamp{};
}

struct Item {
  VersionChain value;                  // The base record, or the element.
  std::vector<VersionChain> ttls{};    // The TTL records of the key, or of the field. In key order.
  std::vector<VersionChain> shares{};  // In key order.
  std::vector<VersionChain> siblings{};
  bool is_damaged = false;   // Versions are missing: unreadable, erased, or too many.
  bool is_selected = false;  // Query::selection has one of its changes.
  core::Stamp newest{};

  bool is_string() const { return !core::is_element(value.key); }
  crdt::Type type() const;
  core::Bytes name() const;
  core::Bytes ttl_key(const core::Stamp& generation) const;
  // 0: it never ends.
  std::uint64_t end_of(const core::Stamp& generation, const Moment& moment) const;
};

// A whole key, or consecutive elements of a large one.
struct KeyPart {
  Item string;  // In every part, since it has the floor and the TTLs of the elements.
  std::vector<Item> elements{};
  bool is_first = true;
  bool is_last = true;

  void each_item(core::FunctionRef<void(const Item&)> visit) const {
    if (is_first) visit(string);
    std::ranges::for_each(elements, visit);
  }
};

struct ItemReading {
  std::optional<Value> value{};
  // For an element, the latest expiry among the key generations that it belongs to.
  std::uint64_t last_end_ms = 0;
  // If either is set, `value` may be wrong.
  bool is_unknown = false;
  bool has_expired_since = false;  // Its own TTL has ended it, and its value is purged.
};

// `string` is the string item of the same key, and may be `item` itself.
ItemReading read_item(const Item& string, const Item& item, const Moment& moment,
                      const Circumstances& node);

// Requires that `chain` holds a share and that `version` has a value.
crdt::Share share_in(const VersionChain& chain, const Version& version);

std::optional<Value> preview_of(const std::optional<Value>& value);

// The type and TTL of a key at one moment.
struct KeySummary {
  std::uint64_t highest_type = 0;  // Among the live items. It is this wide for the cursor.
  std::uint64_t last_end_ms = 0;   // As in ItemReading.

  crdt::Type type() const { return static_cast<crdt::Type>(highest_type); }
  void add(const Item& item, const ItemReading& reading);
};

}
