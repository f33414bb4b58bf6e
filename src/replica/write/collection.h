#pragma once
// Accesses one key, including its elements and shares, within a transaction. Applies the CRDT rules
// from `crdt/`, and updates the key metadata and indexes on every change.
//
// After a cache miss, any function may behave as if the missing records did not exist. This is
// harmless, because the run is discarded and retried. Callers need not check, but must terminate.

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "core/function_ref.h"
#include "core/range.h"
#include "crdt/element.h"
#include "crdt/key_metadata.h"
#include "history/query.h"
#include "replica/state/clock.h"
#include "replica/state/storage.h"
#include "replica/write/local_writer.h"

namespace starling::replica {

class Transaction;

struct KeyState {
  crdt::Type type = crdt::Type::none;
  std::uint64_t expiry_ms = 0;  // 0: never.
  std::uint64_t size = 0;       // Number of elements; 0 for a string.
};

// The views are valid until the next call of the transaction or of any of its collections. Within a
// visit, those of the visited element stay valid.
struct Element {
  core::BytesView name;
  core::BytesView value{};      // Of a field, increments included; the payload in a list or stream.
  double score = 0;             // The score in a sorted set, increments included.
  std::uint64_t expiry_ms = 0;  // The field's own expiry; 0: none.
};

// A place between the members of a sorted set, which are in order of score, then of name.
struct ScorePlace {
  double score;
  std::optional<core::BytesView> name{};  // None: all members with this score.
  bool is_behind = false;                 // The place is after these members, else before.
};
struct ScoreRange {
  ScorePlace begin;
  ScorePlace end;

  static ScoreRange all();
};

class Collection {
 public:
  // Returns false to end the visit. It may read, but must not change any record.
  using Visit = core::FunctionRef<bool(const Element&)>;

  // The memory of one collection, which the next one reuses.
  struct Buffers {
    core::Bytes key;
    core::Bytes metadata_key;
    std::vector<crdt::LiveGeneration> generations;
    core::Context writers;
  };

  // Transaction::collection() makes them. `base`: the encoded key. Takes the memory of `spare`.
  Collection(Storage& storage, Clock& clock, LocalWriter& writer, Transaction& transaction,
             core::BytesView base, Buffers& spare);

  // A key whose only values are siblings (core/siblings.h) counts as absent here.
  KeyState state();
  // Of the concurrent strings that a conflict rule combines, the one that expires last. Returns
  // nullopt if there are no such strings.
  std::optional<core::RecordHead> longest_combined();
  // Whether a sibling holds the string that began this generation. It may have expired.
  bool is_of_sibling(const core::Stamp& generation);
  const crdt::KeyMetadata& entry() const { return entry_; }

  // ---- elements ---------------------------------------------------------------------------------
  // `type` is not string. The caller has checked that the key has this type or none.
  std::optional<Element> find(crdt::Type type, core::BytesView name);
  // Visits elements in order of names, from the sub-key `from` on (crdt::sub_key_of). First skips
  // about `skip` elements, mostly without reading them. That suits a random choice, and may skip
  // past the last element.
  void each(crdt::Type type, core::BytesView from, std::uint64_t skip, Visit visit);
  // Leaves out exactly `skip` members first.
  void each_by_score(const ScoreRange& range, core::Direction direction, std::uint64_t skip,
                     Visit visit);
  std::uint64_t count(const ScoreRange& range);

  // Writes the element, even if it is there already: that beats an older removal on another node.
  // Replaces the increments that this node has seen. True: the element is new.
  bool put(crdt::Type type, const Element& element);
  // False, and nothing is written, if the element is absent.
  bool erase(crdt::Type type, core::BytesView name);
  // Changes only the TTL of a field that exists. 0: it has none.
  void amend_field(core::BytesView name, std::uint64_t expiry_ms);

  // ---- numbers ----------------------------------------------------------------------------------
  // These change the share of this node, and create what is absent. The caller has checked that the
  // present value is a number, and that the sum is in range.
  void add(crdt::Decimal amount);
  void add_to_field(core::BytesView name, crdt::Decimal amount);
  // Returns the new score. It may differ from the sum in its last bit. Requires that the sum is not
  // NaN.
  double add_to_score(core::BytesView name, double amount);
  // The sum that the shares add to the string; none if the key has no live share.
  std::optional<crdt::Decimal> gain();

  // ---- the base record --------------------------------------------------------------------------
  // Replaces the whole key by this string or tombstone, which gets its stamp here. If the key has
  // very many shares, a sweep amends them.
  void replace(core::Record base);
  // Changes the TTL of the key, which exists. Refuses the run if the key has increments whose
  // value has not arrived. So does amend_field().
  void amend(std::uint64_t expiry_ms);
  // Changes the TTL of the numeric sibling at `place` with this stamp, and of its increments.
  void amend_sibling(core::BytesView place, core::Stamp stamp, std::uint64_t expiry_ms);
  // A replacement that takes several transactions. The first function returns its floor. The caller
  // then writes all new elements and erases all others, while the horizon stays below the floor.
  // The second function writes the base record, which ends older elements that only peers have.
  core::Hlc begin_replacement();
  void end_replacement(core::Hlc floor);
  // Differs after each change of an element, and after the key has expired.
  std::uint64_t version();
  // A peer's elements look the same whether they extend the key or replace it. Only the base record
  // that follows them shows which it was (stability/replacement.h).
  struct Arrival {
    core::Hlc floor;         // It changes if they were part of a replacement,
    core::Duration timeout;  // usually within this time.
  };
  // None: there is no sign that a replacement has arrived in part.
  std::optional<Arrival> arrival();

  // ---- records that an operator restores --------------------------------------------------------
  bool has_ended(const core::Generation& generation);
  // What has become of the TTLs under which a journaled element or share was written. `unknown`: it
  // may have had one whose record has been purged.
  enum class FormerTtl : std::uint8_t { none_or_running, expired, unknown };
  FormerTtl former_ttl_of(const core::ElementKey& key, const core::Record& lost);
  // Further writes of this transaction end with this generation, if its TTL still runs.
  void resume(const core::Generation& former);
  // The end of the field's generation that this share names; 0: none.
  std::uint64_t field_expiry_of(const core::ElementKey& share);
  // Writes the TTL record at `place`.
  void restore_ttl(core::BytesView place, std::uint64_t end_ms);
  // Further writes and deletes of this transaction replace no increments.
  void keep_increments() { keeps_increments_ = true; }
  // Replaces increments, as a delete on another node has done.
  void restore_take(const history::Take& taken);
  // Removes the next part of the elements that a delete with this stamp would have ended, from the
  // key `from` on. Returns where the part after it begins; empty: there is none.
  core::Bytes erase_up_to(const core::Stamp& floor, const core::Bytes& from);
  // Whether the TTL record at this place concerns an element or a gain.
  bool has_data_under(core::BytesView ttl_place);

  // ---- records of peers (collection_merge.cc) ---------------------------------------------------
  // The key of the record that has ended this element or share for good: a delete, or a TTL that
  // the horizon has passed. None: it may be stored.
  std::optional<core::Bytes> ended_by(core::BytesView key, const core::Record& record);
  // A SET or DEL has ended the element or share.
  bool is_covered(const core::ElementKey& key, const core::RecordHead& head) const;
  // The element reads as absent, though perhaps not for good.
  bool is_hidden(const core::ElementKey& key, const core::Record& record);
  // Whether some node may have dropped the value of this element, and its generation runs again.
  bool may_be_revived(const core::ElementKey& key, const core::Record& record);
  // Puts a record for which ended_by() has named `ender` into the journal, if that delete had not
  // seen it, or if it was written after that TTL was over.
  void journal_dead(core::BytesView key, const core::Record& dead, core::BytesView ender);
  // Whether the record at this place, which ended_by() finds dead, was written during an absence,
  // and has expired by a TTL that the members may have changed since.
  bool may_have_longer_ttl(core::BytesView dead);
  // A peer has withdrawn this element or share after a type conflict. The winner may have ended
  // here, or never have arrived, so clients may still read it. Call this before stage().
  void journal_withdrawn(core::BytesView key, core::Record lost,
                         const core::RecordHead& withdrawal);
  // Drops the value of this element if its own expiry had passed by this time.
  void stub_if_expired(core::BytesView element, std::uint64_t expired_by_ms);
  // Removes the record at this place from the node, for the delete of its key.
  void remove_deleted(core::BytesView key);
  // Replaces an element that is not counted, because its generation has ended, by a tombstone with
  // the same stamp. That still beats older versions, but loses to the element itself.
  void replace_by_tombstone(core::BytesView key);
  // These two uphold the rule of crdt::reinstated(). The first says whether a share has a gain in
  // the generation of this TTL record, even if that has ended.
  bool has_gain_under(core::BytesView ttl_place);
  // Stages and returns the TTL record that the caller must store along with this share, if any.
  std::optional<ports::KeyedRecord> reinstate_ttl_of(core::BytesView key,
                                                     const core::RecordHead& head);
  // The caller is about to store this base record, element, share or TTL record.
  void stage(core::BytesView key, const core::Record& record);

 private:
  friend class Transaction;
  friend class KeySweep;
  friend class KeyUndo;
  friend class List;
  friend class Stream;
  // How many more uncached records a visit will request. Each retry requests more than the last.
  struct ReadAhead {
    std::size_t left = 4;
    std::size_t growth = 1;  // For each record that is in memory.
  };
  using VisitReading = core::FunctionRef<bool(const core::ElementKey&, const crdt::Reading&)>;
  using Admit = crdt::Reading::Admit;
  static constexpr core::Hlc no_generation{~std::uint64_t{0}};

  // Gives the transaction the metadata entry, if that has changed.
  void flush();
  // Gives its buffers to `spare`. The collection must not be used afterwards.
  void hand_over(Buffers& spare);
  // The net change in the key count so far: -1, 0 or 1.
  int keys_added() const { return int{entry_.is_key()} - int{was_key_}; }
  void follow_base();
  core::Hlc horizon() const { return storage_.stability.horizon(); }

  auto is_listed() const {
    return [this](const crdt::Part& part) { return entry_.has(part.generation); };
  }
  crdt::Mark mark_of(core::BytesView element);
  crdt::Reading read(core::BytesView element) {
    return read(element, mark_of(element).live_from, is_listed());
  }
  crdt::Reading read(core::BytesView element, core::Hlc mark, Admit admit);
  void each_reading(const core::Range& range, std::uint64_t skip, Admit admit, VisitReading visit);
  void each_by_name(const core::Range& range, std::uint64_t skip, Visit visit);
  bool visit_indexed(const std::optional<Element>& found, ReadAhead& ahead, Visit visit);
  static Element element_of(const core::ElementKey& key, const crdt::Reading& reading,
                            core::Bytes& name, core::Bytes& text);
  core::Bytes begin_of_index(core::Kind kind) const;
  core::Range range_of(const ScoreRange& range) const;
  core::Range expired_fields() const;
  std::uint64_t count_expired();
  bool has_many_expired();
  bool has_only_expired() const;
  std::uint64_t size_of(crdt::Type type);

  // Runs `change`, which changes records of this element, and updates the key metadata and the
  // indexes. Returns whether the element was live before. `oldest`: no share that sorts before this
  // generation can come to life.
  bool change_element(core::BytesView element, core::Hlc oldest,
                      core::FunctionRef<void(const crdt::Reading& before)> change);
  std::optional<core::Bytes> place_in_index(const core::ElementKey& key,
                                            const crdt::Reading& reading) const;
  bool has_place(core::BytesView place);
  void lower_count(std::uint64_t& counted, std::uint64_t by);
  void uncount(const core::ElementKey& key, const crdt::Reading& reading);
  void count(const core::ElementKey& key, const crdt::Reading& reading);
  bool add_part(const crdt::Part& part);
  void set_name_entry(const core::ElementKey& key, bool is_live);
  void set_mark(core::BytesView element, crdt::Mark mark);

  // collection_ttl.cc
  std::optional<core::RecordHead> head_at(core::BytesView key);
  bool is_of_string(const core::Stamp& generation) const {
    return base_ && !base_->tombstone && base_->stamp == generation;
  }
  crdt::End end_of(const core::Stamp& generation);
  std::pair<crdt::End, core::Bytes> field_end_of(const core::ElementKey& share);
  crdt::LiveGeneration* admit(const core::Generation& generation);
  void note_stub(const core::Generation& generation);
  void follow_ttl(const core::Stamp& generation, const crdt::End& before);
  void note_ttl_record(const core::Stamp& generation);
  std::uint64_t deadline_from(core::Hlc begin) const;
  crdt::Candidate generation_of_string(const core::RecordHead& string) const;
  core::Generation generation_of_sibling(const core::RecordHead& sibling);
  std::optional<crdt::Candidate> longest_generation(crdt::Type type) const;
  core::Generation generation_to_write(crdt::Type type);
  bool may_be_set_aside(const crdt::Candidate& candidate);
  core::Generation reuse_generation();
  core::Generation begin_generation(std::uint64_t end_ms);
  core::Bytes field_generation_to_write(core::BytesView field);
  bool awaits_value(const core::Stamp& generation, const core::Stamp& known) const;
  core::Hlc last_change_of(core::BytesView place);
  void retire_ttl_records(const core::Range& range);
  std::optional<ports::KeyedRecord> retired_ttl_of(const core::ElementKey& share);
  void amend_ttl_record(core::BytesView place, core::RecordHead head, core::ChangeKind kind);
  void copy_ttl(core::BytesView place, const core::RecordHead& value);
  void write_ttl_record(core::BytesView place, std::uint64_t end_ms, core::ChangeKind kind);
  void write_ttl(const core::Stamp& generation, std::uint64_t end_ms,
                 core::ChangeKind kind = core::ChangeKind::write);
  bool needs_ttl_record(core::BytesView key);
  void amend_value(core::BytesView key, core::BytesView ttl_place, std::uint64_t expiry_ms,
                   bool may_have_increments);

  core::Hlc stamps_above() const;
  core::Stamp new_stamp(const core::Generation& generation);
  bool pin_unused(core::BytesView key);
  void put_new(crdt::Type type, const Element& element, const core::Generation& generation,
               const core::Stamp& now);
  bool write_element(core::BytesView element, core::Record record, core::Hlc generation);
  void note_share(const core::ElementKey& key);
  void write_share(core::BytesView key, core::BytesView long_name, core::Bytes payload,
                   const core::Stamp& since, const core::Stamp& now);
  enum class TakenBy : std::uint8_t { command, withdrawal };
  void take_share(core::BytesView key, TakenBy by);
  void reset_shares(const core::Range& range, core::Hlc begun_up_to = {~std::uint64_t{0}});
  void reset_shares_of(core::BytesView element);
  void take(const history::Take& planned);
  void write_beside_increments(const core::Record& base);
  bool can_continue(const crdt::Row& share) const;
  const ports::ReadResult* hold_own_share(core::Bytes& key, const core::Generation& generation);
  void add_to_share(crdt::Type type, core::BytesView name, crdt::Amount amount);
  core::Range range_of_shares() const;
  bool has_many_shares();
  bool is_too_long_to_clear(const core::Range& range);

  static core::Record record_of(const crdt::Row& row);
  core::Record record_at(core::BytesView key);
  std::optional<core::Bytes> ended_by(const crdt::Row& row);
  void change_base(const core::Record& record, core::FunctionRef<void()> store);
  void stage_base(const core::Record& record);
  core::Record winner_for_journal() const;
  void journal(core::BytesView key, core::Record loser, core::Record winner);
  void journal_if_dead(core::BytesView key);
  void journal_gains(core::BytesView element);
  void journal_gains_if_withdrawn(core::BytesView key, const core::RecordHead& head);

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
  bool is_miscounted_ = false;  // See lower_count().
  bool has_lost_last_expiry_ = false;
  bool is_revived_ = false;  // An ended generation runs again, and may consist of stubs.
  // These two are of the stored entry, because a sweep does not see the changes of this run.
  bool needs_name_index_ = false;
  std::uint64_t field_weight_ = 0;  // On average.
  std::size_t names_written_ = 0;
  std::uint64_t entries_dropped_ = 0;         // See Counters::stream_entries_dropped.
  std::optional<crdt::StreamId> id_to_give_;  // While Stream::add() runs.
  std::optional<core::Generation> resumed_;
  bool keeps_increments_ = false;
  core::Bytes text_;  // The value that find() has computed.
};

}
