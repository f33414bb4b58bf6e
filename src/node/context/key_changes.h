#pragma once
// Turns record changes into key notifications for subscribed applications. Consecutive element
// changes of the same kind are combined, because Redis reports them as one event.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "node/api/effect.h"
#include "node/api/event.h"
#include "replica/replica.h"

namespace starling::node {

class KeyChanges {
 public:
  // `replica` and `clock` outlive this.
  KeyChanges(replica::Replica& replica, replica::Clock& clock)
      : replica_{replica}, storage_{replica.storage}, clock_{clock} {}

  void listen(const Listen& wanted) { wanted_ = wanted; }
  // The store has this change of a record.
  void on_changed(const ports::Change& change);
  void on_expired(const core::Bytes& key);
  // The store has removed this record, which clients could read, and no other one replaces it.
  void on_dropped(const core::Bytes& key);
  // The visible value of any key may have changed.
  void on_rules_changed() { changed_.has_more = true; }

  // The changes since the last call. No transaction may be open.
  KeysChanged take();

 private:
  using How = KeysChanged::How;

  // What subscribers may conclude about a key from its events so far.
  enum class Seems : std::uint8_t {
    as_it_is,
    present,
    absent,
    either,  // The key needs another event in any case.
  };
  // A single record does not tell whether its key exists: a peer's write may belong to an expired
  // generation, survive a delete, or revive expired data. Such keys are looked up after their
  // events, and get another event if subscribers would otherwise draw the wrong conclusion.
  struct Check {
    enum class Stage : std::uint8_t { due, waiting, found };

    // Adds a conclusion that subscribers may draw, and discards the result of an earlier lookup.
    void add(Seems more);
    bool needs(const KeysChanged::Change& event) const;

    Seems seems = Seems::as_it_is;
    Stage stage = Stage::due;
    KeysChanged::Change found{};  // At Stage::found: the result of event_for().
  };

  KeysChanged::Change event_for(const core::Bytes& base);
  std::optional<KeysChanged::Change> event_from_memory(const core::Bytes& base);
  void plan_check(const ports::Change& change);
  void look_up(const core::Bytes& base, replica::WorkingSet working_set);
  void run_checks();
  void touch(core::BytesView record, core::Hlc written_here = {});
  void on_string(const core::Bytes& key, const std::optional<core::RecordHead>& before,
                 const core::RecordHead& after);
  void on_base_tombstone(const ports::Change& change);
  void on_sibling_ended(const ports::Change& change);
  void on_replacement(const core::Bytes& key);
  void on_element(const core::ElementKey& key, const std::optional<core::RecordHead>& before,
                  const core::RecordHead& after);
  void on_ttl_record(const core::ElementKey& key, const core::RecordHead& after);
  void on_end_within_key(const core::Bytes& encoded);
  void add_of_element(const core::ElementKey& key, How how);
  std::vector<core::Bytes> records_of(const core::Bytes& base) const;
  bool is_ruled(core::BytesView key) const;
  bool has_siblings(core::BytesView key) const;
  void note_end_of_one(const core::Bytes& key, const core::Bytes& record,
                       const std::vector<core::Bytes>& writes);

  replica::Replica& replica_;
  replica::Storage& storage_;
  replica::Clock& clock_;
  Listen wanted_;
  KeysChanged changed_;
  std::set<core::Bytes> shrunk_;    // Keys that have lost an element, which may have been the last.
  std::set<core::Bytes> replaced_;  // Keys whose replacement came later than its elements.
  std::map<core::Bytes, Check> checks_;
  // Keys with a share that a replacement has taken. The replacing record may arrive separately.
  std::map<core::Bytes, crdt::Type> taken_;
};

}
