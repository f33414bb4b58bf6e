#pragma once
// One key as a transaction sees it: its base record and its metadata entry. Reads elements, and
// keeps the metadata and the local indexes in step with each change. It decides nothing about what
// is written; Collection, Generations and Shares do that. collection.h explains the terms, and what
// happens after a cache miss.
//
// The metadata is derived from the records. If a change cannot be applied to it incrementally, a
// sweep recounts the key while calls wait.

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "core/function_ref.h"
#include "core/range.h"
#include "crdt/element.h"
#include "crdt/generations.h"
#include "crdt/key_metadata.h"
#include "replica/state/clock.h"
#include "replica/state/storage.h"
#include "replica/write/local_writer.h"

namespace starling::replica {

class Transaction;

// Sorts after all generations.
inline constexpr core::Hlc no_generation{~std::uint64_t{0}};

class OpenKey {
 public:
  using VisitReading = core::FunctionRef<bool(const core::ElementKey&, const crdt::Reading&)>;
  // Decides whether a record counts, given its generation.
  using Admit = crdt::Reading::Admit;

  // The memory of one key, which the next one reuses.
  struct Buffers {
    core::Bytes key;
    core::Bytes metadata_key;
    std::vector<crdt::LiveGeneration> generations;
    core::Context writers;
  };

  // `base`: the encoded key. Takes the memory of `spare`.
  OpenKey(Storage& storage, Clock& clock, LocalWriter& writer, Transaction& transaction,
          core::BytesView base, Buffers& spare);
  OpenKey(const OpenKey&) = delete;
  OpenKey& operator=(const OpenKey&) = delete;

  Storage& storage() const { return storage_; }
  Clock& clock() const { return clock_; }
  LocalWriter& writer() const { return writer_; }
  Transaction& transaction() const { return transaction_; }
  const core::Bytes& key() const { return key_; }
  std::uint64_t now_ms() const { return now_ms_; }
  core::Hlc horizon() const { return storage_.horizon_of(key_); }
  // A new write must be stamped above this, or it could lose to what it has seen.
  core::Hlc stamps_above() const;

  // ---- the base record --------------------------------------------------------------------------
  const std::optional<core::RecordHead>& base() const { return base_; }
  // After writing the base record, call one of these two, and then one of the next two.
  void set_base(const core::RecordHead& head) { base_ = head; }
  void reload_base() { base_ = head_at(key_); }
  // These apply the floor and the generations that have ended to the metadata. The second begins no
  // recount, so that a call can still read the key that it has changed.
  void follow_base();
  void follow_base_within_call() { entry_.follow_within_call(base_, now_ms_, horizon()); }
  // Does both steps itself, after `store` has written or staged `record`. Resets no shares.
  void change_base(const core::Record& record, core::FunctionRef<void()> store);

  // ---- the metadata entry -----------------------------------------------------------------------
  crdt::KeyMetadata& entry() { return entry_; }
  const crdt::KeyMetadata& entry() const { return entry_; }
  bool is_stored() const { return is_stored_; }
  // Changes to entry() are stored only if it is marked. change_element() and note_ttl_record() mark
  // it themselves.
  void mark_changed() { is_changed_ = true; }
  bool is_changed() const { return is_changed_; }
  // A dropped entry is removed from the store.
  void set_dropped(bool is_dropped) { is_dropped_ = is_dropped; }
  bool is_dropped() const { return is_dropped_; }
  // See lower_count().
  bool is_miscounted() const { return is_miscounted_; }
  // An ended generation runs again, and may consist of stubs (crdt/stub.h).
  bool is_revived() const { return is_revived_; }
  // These two are of the stored entry, because a sweep does not see the changes of this attempt.
  bool needs_name_index() const { return needs_name_index_; }
  std::uint64_t field_weight() const { return field_weight_; }  // On average.
  // The net change in the key count so far: -1, 0 or 1.
  int keys_added() const { return int{entry_.is_key()} - int{was_key_}; }
  // Gives the transaction the entry, if that has changed.
  void flush();
  // Gives its buffers to `spare`. This object must not be used afterwards.
  void hand_over(Buffers& spare);

  // ---- reading ----------------------------------------------------------------------------------
  std::optional<core::RecordHead> head_at(core::BytesView key);
  core::Record record_at(core::BytesView key);
  core::Bytes begin_of_index(core::Kind kind) const;
  bool has_many_expired();
  bool has_only_expired() const;
  std::uint64_t size_of(crdt::Type type);
  // Admits the records of the generations that the metadata lists as live.
  auto is_listed() const {
    return [this](const crdt::Part& part) { return entry_.has(part.generation); };
  }
  // A mark says where the live shares of an element begin, so that reads skip the dead ones.
  crdt::Mark mark_of(core::BytesView element);
  // Combines an element's own record with its shares from the generation `mark` on.
  crdt::Reading read(core::BytesView element, core::Hlc mark, Admit admit);
  crdt::Reading read(core::BytesView element) {
    return read(element, mark_of(element).live_from, is_listed());
  }
  void each_reading(const core::Range& range, std::uint64_t skip, Admit admit, VisitReading visit);

  // ---- when generations end (generations.h) -----------------------------------------------------
  bool is_of_string(const core::Stamp& generation) const {
    return base_ && !base_->tombstone && base_->stamp == generation;
  }
  crdt::End end_of(const core::Stamp& generation);
  bool has_ended(const core::Generation& generation);
  std::pair<crdt::End, core::Bytes> field_end_of(const core::ElementKey& share);
  void follow_ttl(const core::Stamp& generation, const crdt::End& before);
  void note_ttl_record(const core::Stamp& generation);

  // ---- counting ---------------------------------------------------------------------------------
  // Runs `change`, which changes records of this element, and updates the key metadata and the
  // indexes. Returns whether the element was live before. `oldest`: no share that sorts before this
  // generation can come to life. An element that a recount has yet to reach is treated as absent.
  bool change_element(core::BytesView element, core::Hlc oldest,
                      core::FunctionRef<void(const crdt::Reading& before)> change);
  // Its steps, which a recount uses too.
  bool add_part(const crdt::Part& part);
  void count(const core::ElementKey& key, const crdt::Reading& reading);
  void lower_count(std::uint64_t& counted, std::uint64_t by);
  void set_name_entry(const core::ElementKey& key, bool is_live);
  void set_mark(core::BytesView element, crdt::Mark mark);

 private:
  core::Range expired_fields() const;
  std::uint64_t count_expired();
  crdt::LiveGeneration* admit(const core::Generation& generation);
  void note_stub(const core::Generation& generation);
  std::optional<core::Bytes> index_key_of(const core::ElementKey& key,
                                          const crdt::Reading& reading) const;
  bool has_index_entry(core::BytesView index_key);
  void uncount(const core::ElementKey& key, const crdt::Reading& reading);

  Storage& storage_;
  Clock& clock_;
  LocalWriter& writer_;
  Transaction& transaction_;
  core::Bytes key_;
  core::Bytes metadata_key_;
  const std::uint64_t now_ms_;
  std::optional<core::RecordHead> base_;
  crdt::KeyMetadata entry_;
  bool is_stored_ = false;  // The store has `entry_`.
  bool was_key_ = false;
  bool is_changed_ = false;
  bool is_dropped_ = false;
  bool is_miscounted_ = false;
  // The field with the latest expiry has left the index; flush() finds the next.
  bool has_lost_last_expiry_ = false;
  bool is_revived_ = false;
  bool needs_name_index_ = false;
  std::uint64_t field_weight_ = 0;
  std::size_t names_written_ = 0;
};

}
