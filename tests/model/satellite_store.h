#pragma once
// The records of a member or a satellite in the model of downloads (satellites_test.cc). They
// merge, expire and are purged as in a replica. A value has no bytes: its stamp identifies it.

#include <compare>
#include <cstdint>
#include <map>
#include <optional>
#include <ranges>
#include <vector>

#include "core/record.h"
#include "crdt/generations.h"
#include "crdt/share.h"

namespace starling::model::satellites {

// The five keys that clients see.
enum class Name : std::uint8_t {
  config,   // A hash that is only ever replaced as a whole.
  counter,  // A number with increments and TTLs.
  hash,     // A hash with TTLs, whose expired fields become stubs.
  ruled,    // A string under a conflict rule.
  string,
};
inline constexpr Name all_names[] = {Name::config, Name::counter, Name::hash, Name::ruled,
                                     Name::string};

// In the order of core/key.h. The last three are the range of the elements.
enum class Part : std::uint8_t { base, sibling, ttl, field, share };

struct Key {
  Name name;
  Part part = Part::base;
  core::Stamp generation{};  // Of a TTL record or share.
  core::NodeId writer{};     // Of a sibling or share.
  std::uint64_t id = 0;      // The name of a field, or the series of a share.

  friend auto operator<=>(const Key&, const Key&) = default;
};

// The field that every version of Name::config has.
inline constexpr Key constant_field{.name = Name::config, .part = Part::field};

// Increment number i adds 2^i, so a sum is also a set of increments.
using Increments = crdt::Decimal::Bits;

struct Record : core::Record {
  core::Stamp generation{};  // Of a field or share.
  bool is_stub = false;
  crdt::Share share{};

  static Record of(const core::RecordHead& from);
  // Also updates the kind and the value hash, so that equal heads mean equal shares.
  void set_share(crdt::Share to);
  Increments gain() const;
  bool is_placeholder() const;
};

// Merges two versions of a share.
Record joined(const Record& a, const Record& b);

// A value or a share that clients can read.
struct Visible {
  Key key;  // For a sibling, that of the base record.
  core::Stamp stamp;
  core::Stamp generation{};
  Increments gain = 0;
  std::uint64_t end_ms = 0;

  friend bool operator==(const Visible&, const Visible&) = default;
};

// Why a record was stored. The store derives all but the first kind from other records.
enum class Cause : std::uint8_t { merged, sibling, reinstated, placeholder };

struct Change {
  Key key;
  Cause cause;
};

class Store {
 public:
  using Records = std::map<Key, Record>;
  using Range = std::ranges::subrange<Records::const_iterator>;

  // `now_ms` must outlive the store. All hosts share that clock.
  explicit Store(const std::uint64_t& now_ms) : now_ms_{&now_ms} {}

  const Records& records() const { return records_; }
  const Record* find(const Key& key) const;
  Range range(Name name, Part first, Part last) const;
  Range range(Name name, Part part) const { return range(name, part, part); }
  // The base record and the siblings.
  std::vector<const core::Record*> writes(Name name) const;
  // The stamp at or below which all fields are dead.
  core::Stamp floor(Name name) const;
  crdt::End end_of(Name name, const core::Stamp& generation) const;
  // The stored record that includes this one or has replaced it, if there is one.
  const Record* successor_of(const Key& key, const Record& record) const;
  std::vector<Visible> view(Name name) const;
  // Rises with every change, including removals.
  std::uint64_t version() const { return version_; }

  // Returns false if it refuses the record: a stub whose generation is running here.
  bool merge(const Key& key, const Record& record);
  void remove(const Key& key);
  void purge(core::Hlc horizon);
  // Turns the expired fields into stubs, and returns their stamps.
  std::vector<core::Stamp> make_stubs();

  // The records that were stored. On a member, this is the change log.
  std::vector<Change> changes;
  core::Hlc last_placeholder_at{};

 private:
  void put(const Key& key, Record record, Cause cause);
  void erase_if(Range range, const auto& condition);
  void merge_under_rule(const Key& key, const Record& record);
  void reinstate_ttl(Name name, const core::Stamp& generation);
  void replace_revived_stubs(Name name);
  bool has_ended(Name name, const core::Stamp& generation) const;

  const std::uint64_t* now_ms_;
  Records records_;
  std::uint64_t version_ = 0;
};

}
