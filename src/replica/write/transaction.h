#pragma once
// One attempt at an operation on records, such as a client call, an element merge or a
// sweep step. It reads the current records overlaid with its own changes, and tracks cache misses.
// Its changes are applied atomically.
//
//   begin ─▶ read, write, collection … ─▶ finish ──true──▶ commit
//                                            └────false──▶ drop, Sweeper::when_available, begin
//
// Attempts never overlap, so a replica has one such object and reuses its memory.

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "core/function_ref.h"
#include "replica/state/clock.h"
#include "replica/state/range_loader.h"
#include "replica/state/record_table.h"
#include "replica/state/refusal.h"
#include "replica/state/storage.h"
#include "replica/write/collection.h"
#include "replica/write/local_writer.h"

namespace starling::replica {

class Sweeper;

// The bytes that a record of this key uses, without its value, until the store and the peers have
// it. The key is copied into the batch, the log of cuts, the rumours and the caches.
constexpr std::size_t memory_for(core::BytesView key) { return 600 + 6 * key.size(); }

// The reasons why an attempt was dropped.
struct CacheMisses {
  std::set<core::Bytes, std::less<>> keys;  // To be read.
  std::vector<RangeWanted> ranges;          // To be listed.
  std::optional<core::Bytes> count;         // The base record of a key that must be counted first.
  std::optional<Refusal> refusal;           // Set if retrying cannot help.
  std::size_t ranges_bytes = 0;             // The memory of `ranges`.
  core::Bytes first_key{};                  // The attempt has certainly needed this one of `keys`.

  // Leaves the range to a later attempt if there are too many.
  void add(RangeWanted wanted);
};

class Transaction {
 public:
  enum class Role : std::uint8_t {
    newcomer,  // Gives way to operations that wait for a key.
    admitted,  // Storage::when_readable runs it: it has waited for the keys that are pinned.
    upkeep,    // The same, and it also uses keys that are being counted.
  };
  // The caller's knowledge of a record that it has not read.
  enum class Known : std::uint8_t { nothing, absent, present };
  using Visit = core::FunctionRef<bool(const crdt::Row&)>;

  // The references must outlive this object.
  Transaction(Storage& storage, Clock& clock, LocalWriter& writer, Sweeper& sweeper);
  ~Transaction();

  void begin(Role role);
  // This attempt leaves all listings to workers, without trying the store's memory first.
  void skip_listings_in_memory() { may_list_in_memory_ = false; }
  // Finishes making changes. Returns false if the attempt cannot commit; see drop().
  bool finish() {
    if (!collections_.empty()) flush_collections();
    return !has_misses_;
  }
  // Requires that finish() was true. Returns the newest stamp; zero: no record was written.
  core::Hlc commit() { return last_ == nullptr && collections_.empty() ? close() : apply(); }
  // Discards all changes, and adds the attempt's cache misses to `misses`.
  void drop(CacheMisses* misses = nullptr);

  bool has_cache_misses() const { return has_misses_; }
  // The newest version of a record that the attempt has read is not in the store yet.
  bool has_read_unwritten() const { return has_read_unwritten_; }
  std::uint64_t now_ms() const { return now_ms_; }
  stability::NodeTime node_time() const { return {static_cast<std::int64_t>(now_ms_), date_ms_}; }
  // An attempt that needs more for its elements is refused: see memory_for().
  std::size_t memory_max() const;
  // The size of the keys and values of the changes.
  std::size_t bytes_to_write() const { return bytes_; }
  // The keys whose delete a sweep completes. The call is answered after that.
  const std::vector<core::Bytes>& being_cleared() const { return being_cleared_; }
  std::uint64_t rows_used() const { return rows_used_; }
  // Charges work to the attempt (see limits::call_work_default). Returns false if the attempt
  // exceeded its budget or another size limit. It is then refused, and further reads find nothing.
  bool spend(std::uint64_t work) {
    work_ += work;
    if (work_ > storage_.options.call_work_max) refuse_as_too_large();
    return !is_too_large_;
  }
  std::uint64_t work() const { return work_; }
  // Why no attempt at this operation can succeed.
  std::optional<Refusal> refusal() const { return misses_.refusal; }
  // The net change in the key count, modulo 2^64.
  std::uint64_t keys_added(core::Space database);

  // ---- reading ----------------------------------------------------------------------------------
  // The record with the changes so far. Null: it is not in memory. Valid until the next call.
  const ports::ReadResult* read(core::BytesView key, ports::Want want);
  // Keeps the record in memory until the attempt ends, and returns it as read() does. The pointer
  // stays valid, but shows no later change.
  const ports::ReadResult* hold(core::BytesView key, ports::Want want);
  // As hold(), with the value. Null if the record is absent, corrupt or not in memory.
  const core::Record* hold_record(core::BytesView key);
  // As hold(), for all keys under which it may have siblings. None after write().
  std::vector<std::pair<core::Bytes, const ports::ReadResult*>> siblings_of(core::BytesView key,
                                                                            ports::Want want);
  // Visits elements, or entries of a score or expiry index, without tombstones. First skips `skip`
  // of them, and returns how many were skipped. A row is valid until the next change.
  std::uint64_t each(const core::Range& range, core::Direction direction, std::uint64_t skip,
                     Visit visit);
  std::uint64_t count(const core::Range& range);
  // The key of the first row in this direction; empty: there is none.
  core::Bytes first_key(const core::Range& range, core::Direction direction);
  // Returns the value of a derived entry, or none if it is absent, corrupt or not in memory.
  std::optional<core::Bytes> derived(core::BytesView key);
  // Valid until the attempt ends.
  Collection& collection(core::BytesView base);
  bool has_collection(core::BytesView base) const {
    return !collections_.empty() && collections_.contains(base);
  }
  // Records a cache miss. This attempt will be dropped, and the next one waits for the key.
  void note_miss(core::BytesView key);
  // The same for a listing of keys, which the caller makes.
  void note_listing_miss() { has_misses_ = true; }
  // Appends the base records in `range` whose keys the attempt may have changed.
  void add_used_keys(const core::Range& range, std::vector<core::Bytes>& keys);

  // ---- changing ---------------------------------------------------------------------------------
  // A new stamp of this node.
  core::Stamp stamp_above(core::Hlc floor);
  // Stamps the record above `floor` and above what it replaces, including siblings. Its context may
  // list other writes that it replaces. Returns the record, or null after a cache miss.
  const core::Record* write(core::BytesView key, core::Record&& record, core::Hlc floor = {});
  // Changes the TTL of the record, which is there. Returns as write() does.
  const core::Record* amend(core::BytesView key, std::uint64_t expiry_ms, core::Hlc floor = {});
  // Stores a record whose newest stamp is from stamp_above(), as it is.
  void write_stamped(core::BytesView key, core::Record record);
  // The value that write() was given in this attempt, for the next write(); none: there was no
  // write.
  std::optional<core::Bytes> take_written_value(core::BytesView key);
  // An empty string, perhaps with the memory of a small value that an earlier attempt has replaced.
  core::Bytes take_spare_buffer() { return std::move(spare_value_); }
  // Changes the expiry that write() was given in this attempt. False: there was no write.
  bool set_written_expiry(core::BytesView key, std::uint64_t expiry_ms);
  // Tries to ensure that no peer ever sees the value at `key` without the change that this attempt
  // is about to make. Returns false if that is not possible, usually because the value has been
  // sent.
  bool withhold(core::BytesView key);
  // Notes a delete of an absent key. A tombstone is written only if this attempt goes on to add
  // elements. Without it, collections that two nodes store concurrently would be mixed.
  void defer_delete(core::BytesView base);
  // Whether that tombstone is still to be written.
  bool has_deferred_delete(core::BytesView base);
  // The attempt reads this record as if it were stored. The caller stores it.
  void stage(core::BytesView key, core::Record record);
  // Removes a record from this node, without a tombstone. `ended_at`: the stamp of its delete.
  void remove(core::BytesView key, const core::Stamp& ended_at);
  // Replaces an element on this node by a tombstone with the same stamp. It is no new write.
  void replace_by_tombstone(core::BytesView key);
  // Replaces the value of an element that is not counted by that of its stub.
  void replace_by_stub(core::BytesView key, core::Bytes stub);
  // None: removes the entry.
  void set_derived(core::BytesView key, std::optional<core::Bytes> value,
                   Known known = Known::nothing);
  void journal(ports::Kept conflict) { conflicts_.push_back(std::move(conflict)); }
  // For a key that contains a stamp of this attempt, so the store need not be asked for it. It must
  // not be: the next attempt would have another key. Returns false if this attempt will be dropped.
  bool pin_unused(core::BytesView key) {
    return !has_cache_misses() && pin(key, ports::Want::values, Known::absent) != nullptr;
  }
  // The prefix contains a stamp of this attempt, so the store has no key with it.
  void note_unused(const core::Bytes& prefix);
  // Drops this attempt. It is retried when the key has been swept. Does nothing for Role::upkeep.
  void wait_for_count(core::BytesView base);
  // The attempt commits, but its reply waits until a sweep has reset the key's shares.
  void answer_after_sweep(core::BytesView base);
  // These drop the attempt, and the call fails.
  void refuse(Refusal why);
  void refuse_as_too_large();
  Sweeper& sweeper() { return sweeper_; }
  // The remainder of limits::cleared_per_call_max, which all keys of the attempt share.
  std::uint64_t& rows_to_clear() { return rows_to_clear_; }
  // The last id that this node has given to an entry of any stream.
  crdt::StreamId& last_stream_id() { return last_stream_id_; }

 private:
  enum class How : std::uint8_t {
    unchanged,
    written,
    amended,
    staged,
    removed,
    tombstoned,
    stubbed,
    derived
  };
  struct Slot {
    RecordTable::Pin pin;
    How how = How::unchanged;
    ports::ReadResult after{};
    std::size_t bytes = 0;
    bool has_deferred_delete = false;
    bool is_withheld = false;  // The stored version: see withhold().

    const ports::ReadResult& present() const {
      return how == How::unchanged ? pin.stored() : after;
    }
  };
  using Slots = std::map<core::BytesView, Slot*>;
  using Collections = std::map<core::BytesView, std::optional<Collection>>;  // By their own keys.
  struct Span {
    core::BytesView begin;
    core::BytesView end;
  };
  class Walk;

  Slot* find(core::BytesView key);
  const ports::ReadResult* show(const Slot& slot);
  Slot* pin(core::BytesView key, ports::Want want, Known known = Known::nothing);
  const Slots& slots_by_key();
  // In a database with a max_ttl: shortens the TTL of the record.
  void keep_max_ttl(core::BytesView key, core::RecordHead& head);
  void check_own_key(core::BytesView key, const core::Record& record);
  const core::Record* change(Slot& slot, How how, core::Record&& after,
                             ports::Presence presence = ports::Presence::found);
  RangeCache::Chunk* chunk_at(const Span& rest, core::Direction direction, bool needs_rows);
  void each_behind_emptied(const core::Range& range, core::Direction direction, Visit visit);
  void flush_collections();
  void mark_replacements();
  void note_call();
  core::Hlc apply();
  core::Hlc close();
  void clear();

  Storage& storage_;
  Clock& clock_;
  LocalWriter& writer_;
  Sweeper& sweeper_;
  RecordTable& records_;
  Role role_ = Role::newcomer;
  bool is_open_ = false;
  bool has_misses_ = false;
  bool is_too_large_ = false;
  bool has_read_unwritten_ = false;
  std::uint64_t now_ms_ = 0;
  std::int64_t date_ms_ = 0;
  CacheMisses misses_;
  ports::ReadResult read_;  // The result buffer of read().
  std::deque<Slot> slots_;
  Slot* last_ = nullptr;  // The last of `slots_`; null if there is none.
  Slots by_key_;          // An index of the first slots, built when there are many.
  std::vector<Slot*> own_;
  std::size_t element_slots_ = 0;  // The slots of elements and derived entries.
  std::size_t elements_changed_ = 0;
  std::size_t element_memory_ = 0;
  std::size_t bytes_ = 0;
  std::uint64_t rows_used_ = 0;
  std::uint64_t work_ = 0;
  bool may_list_in_memory_ = true;
  std::size_t listed_ = 0;  // See limits::listed_per_call_max.
  std::uint64_t rows_to_clear_ = 0;
  std::vector<core::Bytes> being_cleared_;
  core::BySpace bases_added_{};
  std::vector<ports::Kept> conflicts_;
  std::vector<core::Bytes> unused_;   // See note_unused().
  std::vector<core::Range> emptied_;  // Known to have no rows in this attempt; the newest last.
  crdt::StreamId last_stream_id_;
  Collections collections_;
  // Most attempts use one collection, and need no allocation for it.
  Collections::node_type spare_collection_;
  OpenKey::Buffers spare_buffers_;
  core::Bytes spare_value_;
};

}
