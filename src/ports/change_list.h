#pragma once
// The ordered list of changes in one batch. Each change is described only once: the store writes
// from this list, and the index, rumours and key events then read from it.
//
// Keys and records are held in their stored form in a few memory blocks. A change therefore needs
// no allocation of its own, and copying the list does not copy the data.

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <ranges>
#include <span>

#include "core/bytes.h"
#include "core/record.h"

namespace starling::ports {

// The views are valid as long as the list, or a copy of it.
struct Change {
  enum class Kind : std::uint8_t {
    write,  // The record `after` replaces `before`.
    // Of an entry that the node has derived from its records (core/key.h). The store reads and
    // lists it like a record without a stamp.
    derived_write,
    derived_removal,
    // The store ignores the other kinds.
    withdrawn,  // A write whose record was removed again within the batch.
    removal,    // `before` leaves, ended by the stamp of `after` if any. See Batch::removals.
    loser,      // `after` has lost its merge against `before`.
  };

  Kind kind = Kind::write;
  bool is_ours = false;            // Written by this node, not received from a peer.
  bool may_end_elements = false;   // The record deletes or may expire a key with key metadata.
  bool is_overwritten = false;     // By a later write in this list. The store may skip its record.
  bool is_stubbing = false;        // The write only drops the value of `before` (crdt/stub.h).
  bool is_before_corrupt = false;  // It has left the index, but not the store.
  // The replaced record exists, but its head is unreadable. The store must then search the purge
  // index for the old entry, which blocks.
  bool is_before_unreadable = false;
  core::BytesView key{};
  std::optional<core::RecordHead> before{};
  std::optional<std::size_t> before_bytes{};  // Length of the replaced value; none: unknown.
  core::RecordHead after{};
  core::BytesView encoded{};  // Of a write: as by core::encode_record. It ends with `value`.
  core::BytesView value{};

  bool is_write() const { return kind == Kind::write; }
  bool is_derived() const { return kind == Kind::derived_write || kind == Kind::derived_removal; }
  // A copy of the record of a write.
  core::Record record() const;
};

class ChangeList {
 public:
  // These copy their arguments. The result is valid until the next change of the list; the caller
  // may set its other fields, but not its kind.
  Change& add_write(core::BytesView key, const std::optional<core::RecordHead>& before,
                    const core::Record& after);
  Change& add(Change::Kind kind, core::BytesView key);
  // None removes the entry.
  void add_derived(core::BytesView key, std::optional<core::BytesView> value);

  // `at` is an index into all().
  void set_derived(std::size_t at, std::optional<core::BytesView> value);
  void set_overwritten(std::size_t at);
  void withdraw(std::size_t at);

  // Sets the capacity to reserve when the first change is added.
  void expect(std::size_t changes) { expected_ = changes; }

  std::span<const Change> all() const;
  auto writes() const { return all() | std::views::filter(&Change::is_write); }
  auto derived() const { return all() | std::views::filter(&Change::is_derived); }
  std::size_t write_count() const { return writes_; }
  bool concerns_store() const { return writes_ > 0 || has_derived_; }

 private:
  struct Impl;
  Impl& to_change();

  // Shared by copies until one of them changes: the node reads the list while a worker writes it.
  std::shared_ptr<Impl> impl_;
  std::size_t expected_ = 0;
  std::size_t writes_ = 0;
  bool has_derived_ = false;
};

}
