#pragma once
// Accesses one key, including its elements and shares, within a transaction. Applies the CRDT rules
// from `crdt/`, and updates the key metadata and indexes on every change.
//
//   Collection ──▶ Shares ──▶ Generations ──▶ OpenKey
//   elements       increments TTLs            base record, metadata and indexes
//
// A key consists of a base record (a string, a tombstone or nothing), one record for each element,
// shares (each node's increments to a number) and TTL records. The stamp of the base record is the
// floor: elements at or below it are dead, so DEL ends them all with one record. Shares are reset
// one by one (shares.h). A sweep (key_sweep.h) removes dead records later. The horizon is the time
// up to which all members hold all writes, so that no concurrent write below it can still arrive.
//
// A stub is an expired record without its value (crdt/stub.h). If hosts give a key different types,
// one type hides the others, and a sweep then withdraws the hidden writes: it makes values expire
// and resets shares (crdt/README.md, "Two types").
//
// After a cache miss, any function may behave as if the missing records did not exist. This is
// harmless, because the attempt is discarded and retried. Callers need not check, but must
// terminate.

#include <cstdint>
#include <optional>

#include "core/function_ref.h"
#include "core/range.h"
#include "crdt/element.h"
#include "crdt/key_metadata.h"
#include "history/query.h"
#include "replica/state/clock.h"
#include "replica/state/storage.h"
#include "replica/write/generations.h"
#include "replica/write/local_writer.h"
#include "replica/write/open_key.h"
#include "replica/write/shares.h"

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

// A position between the members of a sorted set, which are in order of score, then of name.
struct ScoreBound {
  double score;
  std::optional<core::BytesView> name{};  // None: all members with this score.
  bool is_behind = false;                 // The bound is after these members, else before.
};
struct ScoreRange {
  ScoreBound begin;
  ScoreBound end;

  static ScoreRange all();
};

class Collection {
 public:
  // Returns false to end the visit. It may read, but must not change any record.
  using Visit = core::FunctionRef<bool(const Element&)>;

  // Transaction::collection() makes them. `base`: the encoded key. Takes the memory of `spare`.
  Collection(Storage& storage, Clock& clock, LocalWriter& writer, Transaction& transaction,
             core::BytesView base, OpenKey::Buffers& spare);
  // Its members refer to each other, so it can be neither copied nor moved.
  Collection(const Collection&) = delete;
  Collection& operator=(const Collection&) = delete;

  // A key whose only values are siblings (core/siblings.h) counts as absent here.
  KeyState state();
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
  // Removes the next part of the elements that a delete with this stamp would have ended, from the
  // key `from` on. Returns where the part after it begins; empty: there is none.
  core::Bytes erase_up_to(const core::Stamp& floor, const core::Bytes& from);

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
  // seen it, or if it was lost to more than ordinary expiry (see journal_expired()).
  void journal_dead(core::BytesView key, const core::Record& dead, core::BytesView ender);
  // Whether this node is returning, and the record under this key, which ended_by() finds dead, was
  // written during an absence and has expired before the members received it.
  bool has_expired_unsent(core::BytesView dead);
  // Whether, in addition, the members may have changed its TTL since.
  bool may_have_longer_ttl(core::BytesView dead);
  // A peer has withdrawn this element or share after a type conflict. The winner may have ended
  // here, or never have arrived, so clients may still read it. Call this before stage().
  void journal_withdrawn(core::BytesView key, core::Record lost,
                         const core::RecordHead& withdrawal);
  // Drops the value of this element if its own expiry had passed by this time.
  void stub_if_expired(core::BytesView element, std::uint64_t expired_by_ms);
  // Replaces an element that is not counted, because its generation has ended, by a tombstone with
  // the same stamp. That still beats older versions, but loses to the element itself.
  void replace_by_tombstone(core::BytesView key);
  // Stages and returns the TTL record that the caller must store along with this share, if any:
  // see crdt::reinstated().
  std::optional<ports::KeyedRecord> reinstate_ttl_of(core::BytesView key,
                                                     const core::RecordHead& head);
  // The caller is about to store this base record, element, share or TTL record.
  void stage(core::BytesView key, const core::Record& record);

  // ---- TTLs: see Generations --------------------------------------------------------------------
  void amend(std::uint64_t expiry_ms) { generations_.amend(expiry_ms); }
  void amend_field(core::BytesView name, std::uint64_t expiry_ms) {
    generations_.amend_field(name, expiry_ms);
  }

  // ---- building blocks for lists, streams, sweeps and undos -------------------------------------
  OpenKey& open_key() { return open_; }
  const OpenKey& open_key() const { return open_; }
  Generations& generations() { return generations_; }
  Shares& shares() { return shares_; }
  // What the short-lived Stream objects of this key share during one attempt.
  struct StreamState {
    std::uint64_t entries_dropped = 0;         // See Counters::stream_entries_dropped.
    std::optional<crdt::StreamId> id_to_give;  // While Stream::add() runs.
  };
  StreamState& stream_state() { return stream_state_; }
  const StreamState& stream_state() const { return stream_state_; }

  // How many more uncached records a visit will request. Each retry requests more than the last.
  struct ReadAhead {
    std::size_t left = 4;
    std::size_t growth = 1;  // For each record that is in memory.
  };
  bool visit_indexed(const std::optional<Element>& found, ReadAhead& ahead, Visit visit);
  // The generation that a new element or share of this type must name. May write a TTL record.
  core::Generation generation_to_write(crdt::Type type);
  core::Stamp new_stamp(const core::Generation& generation);
  void put_new(crdt::Type type, const Element& element, const core::Generation& generation,
               const core::Stamp& now);
  // Writes the base record, but resets no shares.
  void write_beside_increments(const core::Record& base);

  std::optional<core::Bytes> ended_by(const crdt::Row& row);
  void journal(core::BytesView key, core::Record loser, core::Record winner);
  // Call this before overwriting or removing a record that a sweep has yet to reach.
  void journal_if_dead(core::BytesView key);
  static core::Record record_of(const crdt::Row& row);
  core::Record winner_for_journal() const;

 private:
  void each_by_name(const core::Range& range, std::uint64_t skip, Visit visit);
  static Element element_of(const core::ElementKey& key, const crdt::Reading& reading,
                            core::Bytes& name, core::Bytes& text);
  core::Range range_of(const ScoreRange& range) const;
  bool would_reveal_hidden(crdt::Type type);
  bool write_element(core::BytesView element, core::Record record, core::Hlc generation);
  void add_to_share(crdt::Type type, core::BytesView name, crdt::Amount amount);

  bool may_need_withdrawal(core::BytesView key, const core::RecordHead& head) const;
  void stage_base(const core::Record& record);
  void stage_key_ttl(core::BytesView key, const core::Stamp& generation,
                     const core::Record& record);
  void stage_element(core::BytesView key, const core::ElementKey& split,
                     const core::Record& record);
  void journal_expired(core::BytesView key, const core::Record& dead, core::BytesView ender);
  void journal_deleted(core::BytesView key, const core::Record& dead);
  void journal_gains(core::BytesView element);
  void journal_gains_if_withdrawn(core::BytesView key, const core::RecordHead& head);

  OpenKey open_;
  Generations generations_{open_};
  Shares shares_{open_, generations_};
  Transaction& transaction_ = open_.transaction();
  crdt::KeyMetadata& entry_ = open_.entry();
  const core::Bytes& key_ = open_.key();
  const std::uint64_t now_ms_ = open_.now_ms();
  StreamState stream_state_;
  core::Bytes text_;  // The value that find() has computed.
};

}
