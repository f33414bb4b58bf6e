#pragma once
// One key with its elements and shares, within a transaction. Applies the CRDT rules of `types/`,
// and updates the key metadata, the score index and the expiry index with each change.
//
// If the transaction lacks records, any function may answer as if they did not exist. That is
// harmless, because the run is dropped and repeated. Callers need not check, but must terminate.

#include <cstdint>
#include <optional>

#include "core/function_ref.h"
#include "core/range.h"
#include "replica/state/clock.h"
#include "replica/state/storage.h"
#include "replica/write/local_writer.h"
#include "types/element.h"
#include "types/key_metadata.h"

namespace starling::replica {

class Transaction;

struct KeyState {
  types::Type type = types::Type::none;
  std::uint64_t expiry_ms = 0;  // 0: never.
  std::uint64_t size = 0;       // Number of elements; 0 for a string.
};

// The views are valid until the next call of the transaction or of any of its collections. Within a
// visit, those of the visited element stay valid.
struct Element {
  core::BytesView name;
  core::BytesView value{};      // The value of a field, increments included.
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

// How far a sweep has come in a phase that the metadata entry does not record.
struct SweepProgress {
  core::Bytes cleared_to{};
  types::Floors removing{};
  core::Bytes removed_to{};
  core::Bytes journaled_to{};
};

class Collection {
 public:
  // Returns false to end the visit. It may read, but must not change any record.
  using Visit = core::FunctionRef<bool(const Element&)>;

  // Transaction::collection() makes them. `base`: the encoded key.
  Collection(Storage& storage, Clock& clock, LocalWriter& writer, Transaction& transaction,
             core::BytesView base);

  // A key whose only values are siblings (core/siblings.h) counts as absent here.
  KeyState state();

  // ---- elements ---------------------------------------------------------------------------------
  // `type` is hash, set or zset. The caller has checked that the key has this type or none.
  std::optional<Element> find(types::Type type, core::BytesView name);
  // Visits elements in order of names, from the sub-key `from` on (types::sub_key_of). First skips
  // about `skip` elements, mostly without reading them. That suits a random choice, and may skip
  // past the last element.
  void each(types::Type type, core::BytesView from, std::uint64_t skip, Visit visit);
  // Leaves out exactly `skip` members first.
  void each_by_score(const ScoreRange& range, core::Direction direction, std::uint64_t skip,
                     Visit visit);
  std::uint64_t count(const ScoreRange& range);

  // Writes the element, even if it is there already: that beats an older removal on another node.
  // Replaces the increments that this node has seen. True: the element is new.
  bool put(types::Type type, const Element& element);
  // False, and nothing is written, if the element is absent.
  bool erase(types::Type type, core::BytesView name);
  // Changes only the TTL of a field that exists. 0: it has none.
  void amend_field(core::BytesView name, std::uint64_t expiry_ms);

  // ---- numbers ----------------------------------------------------------------------------------
  // These change the share of this node, and create what is absent. The caller has checked that the
  // present value is a number, and that the sum is in range.
  void add(types::Decimal amount);
  void add_to_field(core::BytesView name, types::Decimal amount);
  // Returns the new score. It may differ from the sum in its last bit. Requires that the sum is not
  // NaN.
  double add_to_score(core::BytesView name, double amount);
  // The sum that the shares add to the string; none if the key has no live share.
  std::optional<types::Decimal> gain();

  // ---- the base record --------------------------------------------------------------------------
  // Replaces the whole key by this string or tombstone, which gets its stamp here. If the key has
  // very many shares, a sweep amends them.
  void replace(core::Record base);
  // Changes the TTL of the key, which exists.
  void amend(std::uint64_t expiry_ms);
  // Differs after each change of an element, and after the key has expired.
  std::uint64_t version();

  // ---- records of peers -------------------------------------------------------------------------
  // The element or share must not be taken: the base record has ended it for good.
  bool is_dead(const core::ElementKey& key, const core::RecordHead& head) const;
  // The base record makes the element or share read as absent, though perhaps not for good.
  bool is_covered(const core::ElementKey& key, const core::RecordHead& head) const;
  // Puts a dead element into the journal, if the delete that has ended it had not seen it.
  void journal_dead(core::BytesView key, const core::Record& dead);
  // Removes the record at this place from the node.
  void remove_dead(core::BytesView key);
  // The caller is about to store this base record, element or share.
  void stage(core::BytesView key, const core::Record& record);

  // ---- sweeps (collection_sweep.cc) -------------------------------------------------------------
  // Does the next part of the sweep that the key metadata calls for, at most core::limits::run_rows
  // elements. Returns true when the sweep is complete.
  bool sweep(SweepProgress& progress);
  const types::KeyMetadata& entry() const { return entry_; }

 private:
  friend class Transaction;
  using VisitReading = core::FunctionRef<bool(const core::ElementKey&, const types::Reading&)>;

  // Gives the transaction the metadata entry, if that has changed.
  void flush();
  // By how much the changes so far raise the number of keys: -1, 0 or 1.
  int keys_added() const { return int{entry_.is_key()} - int{was_key_}; }
  void follow_base();
  void follow_own_base();

  types::Reading read(core::BytesView element);
  void each_reading(const core::Range& range, std::uint64_t skip, VisitReading visit);
  static Element element_of(const core::ElementKey& key, const types::Reading& reading,
                            core::Bytes& name, core::Bytes& text);
  core::Bytes begin_of_index(core::Kind kind) const;
  core::Range range_of(const ScoreRange& range) const;
  core::Range expired_fields() const;
  std::uint64_t size_of(types::Type type);

  // Runs `change`, which changes records of this element, and updates the key metadata and the
  // indexes. Returns whether the element was live before.
  bool change_element(core::BytesView element,
                      core::FunctionRef<void(const types::Reading& before)> change);
  std::optional<core::Bytes> place_in_index(const core::ElementKey& key,
                                            const types::Reading& reading) const;
  bool has_place(core::BytesView place);
  void uncount(const core::ElementKey& key, const types::Reading& reading);
  void count(const core::ElementKey& key, const types::Reading& reading);

  core::Hlc stamps_above() const;
  void before_creating();
  void after_writing();
  void write_element(core::BytesView element, core::Record record);
  void write_share(core::BytesView key, core::BytesView long_name, const types::Share& share,
                   const core::Stamp& since, const core::Stamp& now);
  void amend_shares(
      const core::Range& range,
      core::FunctionRef<void(types::Share&, const core::Stamp& since, core::Hlc)> how);
  void take_shares(const core::Range& range, core::Hlc begun_up_to = {~std::uint64_t{0}});
  void add_to_share(core::BytesView element, core::BytesView name,
                    core::FunctionRef<void(types::Share&)> add);
  core::Range range_of_shares() const;
  bool has_many_shares();

  static core::Record record_of(const types::Row& row);
  core::Record base_record();
  core::Record winning_type() const;
  void journal(core::BytesView key, core::Record loser, core::Record winner);
  void journal_if_dead(core::BytesView key);
  void journal_gains(core::BytesView element);

  void clear_some(SweepProgress& progress);
  void count_some();
  void remove_some(SweepProgress& progress);
  std::size_t remove_index_entries(const core::Range& range);
  void remove_old_indexes();
  bool reap();
  void journal_hidden(SweepProgress& progress);
  void drop_if_unused();

  Storage& storage_;
  Clock& clock_;
  LocalWriter& writer_;
  Transaction& transaction_;
  const core::Bytes key_;
  const std::uint64_t now_ms_;
  std::optional<core::RecordHead> base_;
  types::KeyMetadata entry_;
  bool is_stored_ = false;  // The store has `entry_`.
  bool was_key_ = false;
  bool is_changed_ = false;
  bool is_dropped_ = false;
  core::Bytes text_;  // The value that find() has computed.
};

}
