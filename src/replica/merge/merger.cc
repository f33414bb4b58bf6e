#include "replica/merge/merger.h"

#include <algorithm>
#include <chrono>
#include <functional>
#include <iterator>
#include <string>
#include <utility>

#include "core/guards.h"
#include "core/key.h"
#include "core/limits.h"
#include "core/siblings.h"
#include "crdt/generations.h"
#include "crdt/key_metadata.h"
#include "crdt/stub.h"
#include "merkle/hash.h"
#include "replica/limits.h"
#include "stability/replacement.h"
#include "stability/rules.h"

namespace starling::replica {
namespace {

// With low disk space, repair may be unable to close a gap in a stream. No client can delete the
// entries that wait behind it, so they must not fill the disk. Each is taken to be as large as this
// one.
bool has_space_to_wait(const DiskWatch& disk, std::uint64_t waiting,
                       const ports::KeyedRecord& entry) {
  constexpr std::uint64_t share = 32;
  const auto bytes = 2 * entry.key.size() + entry.record.value.size();
  return !disk.is_low_on_space() || waiting * bytes <= disk.free_bytes() / share;
}

// Small records take several times the bytes that are counted for them, so a repair could use up
// the reserve between two measurements. A refusal would cost another repair.
bool awaits_measurement(const Storage& storage) {
  return storage.is_disk_used_up() && storage.disk.has_space_for_peers();
}

// The record amends the very version that is stored here.
bool amends(const core::RecordHead& head, const ports::ReadResult& stored) {
  const auto& held = stored.record.head;
  return head.is_amended() && stored.presence == ports::Presence::found &&
         held.stamp == head.stamp && held.value_hash == head.value_hash;
}

// The stored version lacks the value that this amendment has left out.
bool amends_stub(const core::Record& record, const ports::ReadResult& stored) {
  return record.is_bare && amends(record.head, stored) &&
         crdt::is_string_stub(stored.record.head, stored.value_bytes());
}

// The stub amends a value that is stored here. That stays, so that an operator can undo the EXPIRE.
bool keeps_stored_value(const DiskWatch& disk, const ports::KeyedRecord& incoming,
                        const ports::ReadResult& stored) {
  const auto& [key, record] = incoming;
  if (disk.is_low_on_space()) return false;
  if (!amends(record.head, stored) || !crdt::is_stub(key, record)) return false;
  const bool has_value = stored.bytes_left_out > 0 || !crdt::is_stub(key, stored.record);
  return has_value && core::holds(core::Guard::stub_keeps_stored_value);
}

// Storing this element would leave a field without a value. Repair brings it with its value, or
// brings the sender the TTL that it has missed.
bool is_missing_needed_value(Collection& collection, const ports::KeyedRecord& incoming,
                             const ports::ReadResult& stored, std::uint64_t now_ms) {
  const auto& [key, record] = incoming;
  if (record.is_bare) return amends(record.head, stored) && crdt::is_stub(key, stored.record);
  if (!crdt::is_stub(key, record) || record.head.is_expired(now_ms)) return false;
  if (stored.presence == ports::Presence::found && record.head <= stored.record.head) return false;
  const auto generation = crdt::split_value(core::split_element(key), record.value).generation;
  return !collection.has_ended(generation) && core::holds(core::Guard::stub_has_ended);
}

// The record amends a version that a later write has replaced here. It cannot win, but between the
// two stamps there may be a cut at which the peers hold it. The stamps of the writes decide: of two
// amended records, the one that was amended first may win.
bool is_late(const core::RecordHead& head, const ports::ReadResult& stored) {
  return head.is_amended() && stored.presence == ports::Presence::found &&
         head.stamp < stored.record.head.stamp && head.made() < stored.record.head.made();
}

// A change of the TTL has crossed a later write of the key. It would lose even with its value, so
// nothing is missing here. A refusal would keep this node from confirming the sender's next writes.
bool is_obsolete(const ports::KeyedRecord& incoming, const RecordTable& records,
                 core::Hlc horizon) {
  const auto& [key, record] = incoming;
  const auto& stored = records.pinned(key);
  // A rumour cannot bring a value from below the horizon.
  const bool is_only_ttl =
      record.is_bare || (record.head.stamp.hlc <= horizon && record.head.made().hlc > horizon);
  if (is_only_ttl && core::space_of(key) == core::siblings) {
    // The write that has replaced a sibling is stored under the key itself.
    const auto& base = records.pinned(core::record_of_sibling(key));
    if (base.presence == ports::Presence::found && core::replaces(base.record, record.head.stamp))
      return true;
  }
  return is_only_ttl && !core::is_share(key) && stored.presence == ports::Presence::found &&
         record.head.stamp < stored.record.head.stamp &&
         !core::stays_as_sibling(stored.record, record, {});
}

std::vector<const core::Record*> siblings_at(const RecordTable& records,
                                             const std::vector<core::Bytes>& places) {
  std::vector<const core::Record*> siblings;
  for (const auto& place : places) {
    const auto& stored = records.pinned(place);
    if (stored.presence == ports::Presence::found) siblings.push_back(&stored.record);
  }
  return siblings;
}

bool is_running_ttl(core::BytesView key, const core::RecordHead& head, core::Hlc horizon) {
  return core::is_ttl_record(key) && !head.tombstone && head.expiry_ms > horizon.ms();
}

bool is_ordinary(const ports::KeyedRecord& one) {
  return !stability::is_replacement(one.key, one.record.head);
}

// Has the key of this record if it is an element.
KeyFilter collection_of(const ports::KeyedRecord& one) {
  KeyFilter filter;
  if (core::is_element(one.key)) filter.add(core::key_for_users(one.key));
  return filter;
}

// An amendment writes the stored value again.
std::size_t bytes_to_store(const core::Record& record, const ports::ReadResult& stored) {
  return record.is_bare ? stored.value_bytes() : record.value.size();
}

// Like a delete, a winner that stores `bytes` frees space, now or when it expires.
bool frees_space(const core::RecordHead& winner, std::size_t bytes,
                 const ports::ReadResult& stored) {
  if (bytes != stored.value_bytes()) return bytes < stored.value_bytes();
  const auto before = stored.record.head.expiry_ms;
  return winner.expiry_ms != 0 && (before == 0 || winner.expiry_ms < before);
}

PeerChange change_of(const ports::KeyedRecord& incoming, const ports::ReadResult& stored,
                     const MergeDecision& decision, const RecordTable& records,
                     std::uint64_t now_ms) {
  const auto& [key, record] = incoming;
  const auto& loser = decision.wins ? stored.record : record;
  const bool is_found = stored.presence == ports::Presence::found;
  PeerChange change;
  if (decision.journals_loser) change.bytes += loser.value.size();
  if (decision.keeps_loser) change.bytes += loser.value.size();
  if (decision.wins) change.bytes += bytes_to_store(record, stored);
  if (is_found && decision.wins) {
    change.replaced_bytes = core::footprint(key, stored.value_bytes());
    change.frees_space = frees_space(record.head, change.bytes, stored);
  }
  // The tombstone of a key that this node does not have only takes space, like a value.
  const bool is_new_key =
      stored.presence == ports::Presence::absent && !records.metadata_filter().may_have(key);
  // An expired winner is a delete, too, and may use the reserve to put its loser in the journal.
  const bool ends_value = decision.wins && decision.journals_loser &&
                          record.head.is_expired(now_ms) &&
                          bytes_to_store(record, stored) < stored.value_bytes();
  change.is_delete = (record.head.tombstone && !is_new_key) || ends_value;
  if (decision.wins && !change.is_delete) change.bytes += core::footprint(key, 0);
  return change;
}

bool is_sound(const ports::KeyedRecord& incoming) {
  const auto& [key, record] = incoming;
  const auto& head = record.head;
  if (!crdt::is_possible_at(key, head)) return false;
  if (record.is_bare) return true;
  if (crdt::is_stub(key, record))
    return !core::is_element(key) || crdt::has_valid_prefix(core::split_element(key), record);
  if (!head.tombstone && merkle::value_hash(record.value) != head.value_hash) return false;
  if (core::is_element(key)) return crdt::is_well_formed(core::split_element(key), record);
  return !head.tombstone || head.expiry_ms == 0;
}

// An element that arrives after the delete of its key was there at the cuts in between.
void keep_row_of_dead(history::Recorder& recorder, const ports::KeyedRecord& dead,
                      const ports::ReadResult& stored, const core::Stamp& floor) {
  const auto& [key, record] = dead;
  if (core::is_share(key) || record.head.stamp > floor ||
      !core::holds(core::Guard::row_of_dead_arrival))
    return;
  const history::Recorder::Leaving leaving{key, record, record.value.size(), false};
  const auto& held = stored.record.head;
  if (held > record.head && held.stamp < floor) return recorder.on_replaced(leaving, held);
  recorder.on_replaced(leaving, {.stamp = floor, .tombstone = true}, ports::Ending::with_key);
}

// Two hosts that create a key independently may write the same into two generations.
bool have_equal_payloads(const core::ElementKey& key, const core::Record& a,
                         const core::Record& b) {
  return !a.value.empty() && !b.value.empty() &&
         crdt::split_value(key, a.value).payload == crdt::split_value(key, b.value).payload;
}

// Call it for each record that enters the batch. If the saved frontiers and the mark of a handover
// were corrected only later, a crash could leave them together with a record that they ignore.
void account_for_stored(Storage& storage, LocalWriter& writer, const core::Stamp& made) {
  if (storage.stability.on_stored(made))
    storage.records.write_meta(ports::Meta::purge_progress,
                               storage.stability.least_progress().encode());
  // The record's sender may have been forgotten. But rumours still reach a node that has just
  // handed over, and must not void that.
  if (writer.departure() != Refusal::left && writer.departure() != Refusal::not_running)
    writer.set_handed_over_to({});
}

// Collection::journal_withdrawn() for strings and siblings, whose key may have no metadata. Call it
// before `incoming`, which has its value, is stored at `place`.
void journal_if_withdrawn(Storage& storage, const core::Bytes& place, const core::Record& incoming,
                          core::Hlc now) {
  if (!crdt::is_withdrawal(incoming.head) || core::is_element(place)) return;
  auto& records = storage.records;
  const auto& stored = records.pinned(place);
  const auto& head = stored.record.head;
  if (!amends(incoming.head, stored) || incoming.head <= head || !head.is_live(now.ms())) return;
  const auto base = core::key_for_users(place);
  const auto at = core::metadata_key(base);
  crdt::KeyMetadata metadata;
  if (records.is_pinned(at) && records.pinned(at).presence == ports::Presence::found)
    crdt::KeyMetadata::decode(records.pinned(at).record.value, metadata);
  const auto winner =
      metadata.winner_to_journal(crdt::Type::string, incoming.head.made(), now.ms());
  if (!winner) return;
  auto lost = incoming;
  lost.head = head;
  records.journal({core::Bytes{base},
                   std::move(lost),
                   {{.stamp = *winner}, {}, true},
                   now,
                   incoming.value.size()});
  ++storage.counters.conflicts;
}

void report_rollback(Storage& storage, const core::ElementKey& share) {
  if (++storage.counters.counter_rollbacks > limits::rollbacks_logged_max) return;
  const auto owner =
      share.owner() == storage.options.id ? "this node" : "node " + core::to_text(share.owner());
  storage.notice(core::Severity::warning, "counter",
                 "increments of key " + core::decode_key(share.base).value_or("") +
                     " may be missing because " + owner +
                     " ran on an old copy of its data, such as a snapshot");
}

}

void Merger::merge(std::vector<ports::KeyedRecord> records,
                   const std::optional<stability::RepairTerms>& terms, OnMerged done) {
  const auto sifted = sift(records);
  Work work{.records = {}, .terms = terms, .done = std::move(done), .merged = sifted};
  if (!std::ranges::is_partitioned(records, is_ordinary)) {
    std::ranges::stable_partition(records, is_ordinary);
  }
  work.later = std::move(records);
  const bool must_wait = sweeper_.is_in_debt() || (terms && awaits_measurement(storage_));
  if (!must_wait && work.later.size() <= limits::merge_slice_records)
    return merge_slice(std::move(work));
  sliced_.push_back(std::move(work));
}

void Merger::merge_slice(Work work) {
  const auto end = std::min(work.next + limits::merge_slice_records, work.later.size());
  work.records.reserve(end - work.next);
  for (; work.next < end; ++work.next) {
    work.records.push_back(std::move(work.later[work.next]));
  }
  merge_when_readable(std::move(work), ports::Want::heads);
}

Merger::Merged Merger::sift(std::vector<ports::KeyedRecord>& records) {
  auto& counters = storage_.counters;
  Merged merged;
  merged.refused = std::erase_if(records, [&](ports::KeyedRecord& record) {
    const auto& head = record.record.head;
    if (!is_sound(record)) {
      ++counters.corrupt_received;
      merged.incomplete.add(collection_of(record));
      return true;
    }
    if (clock_.observe(head.made().hlc)) return false;
    ++counters.future_records;
    merged.too_early = std::max(merged.too_early, head.made().hlc);
    merged.incomplete.add(collection_of(record));
    return true;
  });
  return merged;
}

void Merger::merge_when_readable(Work work, ports::Want want) {
  const auto& records = storage_.records;
  auto needs = work.working_set.extend(std::exchange(work.misses, {}));
  auto& keys = needs.keys;
  keys.reserve(keys.size() + work.records.size());
  std::size_t bytes = 0;
  for (const auto& [key, record] : work.records) {
    storage_.records.prefetch(key);
    keys.push_back(key);
    const auto of_users = core::key_for_users(key);
    std::ranges::move(records.siblings().of(of_users), std::back_inserter(keys));
    if (of_users.size() != key.size()) keys.emplace_back(of_users);
    if (records.metadata_filter().may_have(of_users)) keys.push_back(core::metadata_key(of_users));
    bytes += key.size() + record.value.size();
  }
  auto merge_all = [this, work = std::move(work)]() mutable {
    merge_loaded_slice(std::move(work));
  };
  if (want == ports::Want::heads) {
    return storage_.when_readable(std::move(keys), want, bytes, std::move(merge_all));
  }
  sweeper_.when_available(std::move(needs), std::move(merge_all));
}

void Merger::merge_loaded_slice(Work work) {
  bool must_wait = false;
  for (auto& record : std::exchange(work.records, {})) {
    must_wait = must_wait || (work.terms && awaits_measurement(storage_));
    if (must_wait) {
      work.records.push_back(std::move(record));
      continue;
    }
    const auto collection = collection_of(record);
    const auto refused_before = work.merged.refused;
    merge_one(work, std::move(record));
    if (work.merged.refused > refused_before) work.merged.incomplete.add(collection);
  }
  if (must_wait) return sliced_.push_back(std::move(work));
  if (!work.records.empty()) return merge_when_readable(std::move(work), ports::Want::values);
  work.working_set = {};
  if (work.next == work.later.size()) return finish(std::move(work));
  sliced_.push_back(std::move(work));
}

void Merger::merge_one(Work& work, ports::KeyedRecord&& incoming) {
  const auto& records = storage_.records;
  const auto is_pinned = [&](const core::Bytes& key) { return records.is_pinned(key); };
  const auto of_users = core::key_for_users(incoming.key);
  // A sibling may have appeared since the keys were listed. Records of one key keep their order.
  const auto is_of_same_key = [&](const auto& one) {
    return core::key_for_users(one.key) == of_users;
  };
  if (!std::ranges::all_of(records.siblings().of(of_users), is_pinned) ||
      std::ranges::any_of(work.records, is_of_same_key)) {
    work.records.push_back(std::move(incoming));
    return;
  }
  storage_.origins.note(incoming.record.head);
  sweeper_.writer_waits().on_record(incoming.record.head.stamp.origin);
  const auto& stored = records.pinned(incoming.key);
  if (!work.terms && is_stale_duplicate(incoming, stored)) {
    // This node must not count as a holder. It may only have been declared complete, or have
    // compared itself with a copy of the writer.
    ++work.merged.refused;
    return;
  }
  if (!core::is_element(incoming.key) && keeps_stored_value(storage_.disk, incoming, stored))
    incoming.record.is_bare = true;
  if (!may_accept(work, incoming, stored)) {
    work.merged.is_locked_out |= storage_.isolated_keys.contains(of_users);
    if (work.terms || !is_obsolete(incoming, records, storage_.stability.horizon()))
      ++work.merged.refused;
  } else if (core::space_of(incoming.key) == core::siblings) {
    merge_sibling(work, std::move(incoming));
  } else if (!core::is_element(incoming.key) && !records.metadata_filter().may_have(incoming.key)) {
    merge_record(work, std::move(incoming));
  } else {
    if (stored.presence == ports::Presence::corrupt) {
      storage_.note_corrupt(incoming.key, stored.record.head);
    }
    transaction_.begin(Transaction::Role::upkeep);
    // A delete of this node must not take increments that arrive after it.
    if (transaction_.collection(of_users).entry().sweep.is_clearing()) {
      work.misses.count = of_users;
      return requeue(work, std::move(incoming));
    }
    core::is_element(incoming.key) ? merge_element(work, std::move(incoming))
                                   : merge_base(work, std::move(incoming));
  }
}

// ---- keys with elements: each of these ends the transaction -------------------------------------

void Merger::requeue(Work& work, ports::KeyedRecord&& incoming) {
  transaction_.drop(&work.misses);
  work.records.push_back(std::move(incoming));
}

void Merger::merge_base(Work& work, ports::KeyedRecord&& incoming) {
  auto& transaction = transaction_;
  auto& collection = transaction.collection(incoming.key);
  const auto& stored = storage_.records.pinned(incoming.key);
  const bool is_found = stored.presence == ports::Presence::found;
  if (!is_found || incoming.record.head > stored.record.head) {
    collection.stage(incoming.key, incoming.record);
  }
  if (!transaction.finish()) return requeue(work, std::move(incoming));
  merge_record(work, std::move(incoming)) ? void(transaction.commit()) : transaction.drop();
}

void Merger::merge_element(Work& work, ports::KeyedRecord&& incoming) {
  auto& [key, record] = incoming;
  auto& transaction = transaction_;
  const auto split = core::split_element(key);
  auto& collection = transaction.collection(split.base);
  const auto* const stored = transaction.hold(key, ports::Want::values);
  if (transaction.has_cache_misses()) return requeue(work, std::move(incoming));
  if (const auto ender = collection.ended_by(key, record)) {
    return refuse_dead(work, incoming, collection, *ender);
  }
  if (keeps_stored_value(storage_.disk, incoming, *stored)) record.value = stored->record.value;
  if (is_missing_needed_value(collection, incoming, *stored, transaction.now_ms())) {
    if (transaction.has_cache_misses()) return requeue(work, std::move(incoming));
    ++work.merged.refused;
    return transaction.drop();
  }
  if (record.head.is_retired() && core::holds(core::Guard::merge_reinstates_ttl) &&
      collection.has_gain_under(key))
    record.head = crdt::reinstated(record.head);
  const bool is_found = stored->presence == ports::Presence::found;
  const auto& ours = stored->record;
  // An older version of a share may still be the newest one of some cut.
  const bool is_older = is_found && split.is_share && record.head < ours.head &&
                        record.head.made() != ours.head.made();
  const auto older = is_older ? std::optional{record} : std::nullopt;
  const bool is_joined = is_found && split.is_share && ours.head.stamp == record.head.stamp;
  bool shows_rollback = false;
  std::optional<core::Record> withdrawn;
  std::optional<core::Stamp> divided;
  if (is_joined) {
    auto joined = crdt::join_shares(split, ours, record);
    shows_rollback =
        joined.has_diverged || (joined.has_new_increments && split.owner() == storage_.options.id);
    // The peer is missing a reset that is in no tree.
    if (joined.record.head != record.head && storage_.index.has_passed(key, ours.head))
      work.merged.passed_winners.insert(key);
    record = std::move(joined.record);
    withdrawn = std::move(joined.withdrawn);
    divided = joined.divided;
  } else if (record.is_bare && amends(record.head, *stored)) {
    record.value = ours.value;
    record.is_bare = false;
  }
  const bool wins = !is_found || (is_joined ? record.head != ours.head : record.head > ours.head);
  const bool is_same_write = is_found && ours.head.stamp == record.head.stamp;
  const bool looks_lost = wins && was_lost(work, record.head, *stored);
  const bool is_refetched = looks_lost && (crdt::is_placeholder_for(key, ours.head, record.head) ||
                                           collection.may_be_revived(split, record));
  const auto& loser = wins ? ours : record;
  const bool is_no_conflict =
      split.is_ttl || (is_same_write && ours.head.tombstone != record.head.tombstone) ||
      crdt::is_stub(key, loser) || crdt::is_placeholder(key, loser.head) ||
      (is_found && !split.is_share &&
       (have_equal_payloads(split, ours, record) || (wins && collection.is_hidden(split, ours))));
  if (wins && split.suffix.empty() && crdt::is_withdrawal(record.head) &&
      amends(record.head, *stored))
    withdrawn = ours;
  if (withdrawn && !collection.is_hidden(split, ours))
    collection.journal_withdrawn(key, *std::move(withdrawn), record.head);
  const auto waiting = collection.entry().stream.waiting;
  auto reinstated = wins ? collection.reinstate_ttl_of(key, record.head) : std::nullopt;
  if (wins) collection.stage(key, record);
  if (!transaction.finish()) return requeue(work, std::move(incoming));
  const bool must_wait = collection.entry().stream.waiting > waiting;
  if (must_wait && !work.terms && !has_space_to_wait(storage_.disk, waiting, incoming)) {
    ++work.merged.refused;
    return transaction.drop();
  }
  if (shows_rollback) report_rollback(storage_, split);
  if (older) storage_.records.merge_in(key, *older);
  const auto gained_before = work.gained;
  const bool is_stored = split.is_share ? wins && merge_share(work, key, std::move(record))
                                        : merge_record(work, std::move(incoming), is_no_conflict);
  if (is_stored && reinstated)
    storage_.records.merge_in(reinstated->key, std::move(reinstated->record));
  if (is_refetched) work.gained = gained_before;  // This node had dropped it, and not lost it.
  // An entry for the whole gain would overlap with one for the rest.
  if (is_stored && divided) storage_.records.drop_journaled(key, *divided);
  is_stored ? void(transaction.commit()) : transaction.drop();
}

void Merger::refuse_dead(Work& work, const ports::KeyedRecord& incoming, Collection& collection,
                         const core::Bytes& ender) {
  auto& transaction = transaction_;
  if (core::is_element(ender) || core::is_share(incoming.key) ||
      collection.entry().floor.hlc <= storage_.stability.horizon())
    work.merged.passed_winners.insert(ender);
  if (!incoming.record.is_bare) collection.journal_dead(incoming.key, incoming.record, ender);
  if (is_peer_authoritative(work) && !storage_.records.is_pinned(ender))
    transaction.note_miss(ender);
  // Nodes that got the element before its end have lost the tombstone that it replaces. If the
  // element is late, a repair may have restored their tombstones, so this node keeps its own.
  const auto& ours = storage_.records.pinned(incoming.key);
  const bool has_cut_passed =
      core::cut_of(incoming.record.head.made().hlc) <= storage_.index.newest_cut();
  if (!has_cut_passed && ours.presence == ports::Presence::found && ours.record.head.tombstone &&
      ours.record.head < incoming.record.head) {
    collection.remove_deleted(incoming.key);
  }
  if (!transaction.finish()) return requeue(work, ports::KeyedRecord{incoming});
  keep_row_of_dead(storage_.records.recorder(), incoming, ours, collection.entry().floor);
  transaction.commit();
  // A delete or TTL that the horizon has passed is hidden from the peer. If the current members
  // hold an element that it ends, they have dropped it, or never knew it. The next session brings
  // the element.
  if (!is_peer_authoritative(work) || !storage_.records.is_pinned(ender)) return;
  const auto& stored = storage_.records.pinned(ender);
  if (stored.presence != ports::Presence::found ||
      !storage_.index.has_passed(ender, stored.record.head)) {
    return;
  }
  // The next session pushes a delete that was made during an absence. The same goes for a TTL,
  // unless the members hold older data of its generation: they may have purged a later PERSIST.
  const auto& stability = storage_.stability;
  const bool may_be_outdated = core::is_element(ender) &&
                               !stability.is_unseen(incoming.record.head.stamp) &&
                               core::holds(core::Guard::purged_persist);
  if (stability.is_of_absent(stored.record.head.made()) && !may_be_outdated) return;
  work.merged.passed_winners.erase(ender);
  work.merged.has_outdated_winner = true;
  if (stored.bytes_left_out > 0) {
    work.misses.keys.insert(ender);
    return work.records.push_back(incoming);
  }
  writer_.set_aside(ender, core::RecordHead{stored.record.head}, storage_.stability.horizon());
}

// Versions of a share are no conflict: they join, or the later one has begun the share again.
bool Merger::merge_share(Work& work, const core::Bytes& key, core::Record&& record) {
  // A share that has ended is part of a delete, which a full disk takes, too.
  const bool is_delete = record.head.is_expired(clock_.hlc().ms());
  if (!is_admitted(work, {.bytes = record.value.size(), .is_delete = is_delete})) return false;
  account_for_stored(storage_, writer_, record.head.made());
  ++work.merged.taken;
  if (storage_.records.pinned(key).presence == ports::Presence::found) {
    storage_.records.write_joined(key, std::move(record));
  } else {
    storage_.records.merge_in(key, std::move(record));
  }
  return true;
}

// ---- single records -----------------------------------------------------------------------------

bool Merger::merge_record(Work& work, ports::KeyedRecord&& incoming, bool is_no_conflict) {
  const auto& key = incoming.key;
  const auto& records = storage_.records;
  const auto& stored = records.pinned(key);
  const auto sibling_keys =
      core::is_element(key) ? std::vector<core::Bytes>{} : records.siblings().of(key);
  const auto decision = decide(incoming, stored, sibling_keys, is_no_conflict);
  if (decision.needs_stored_value && stored.bytes_left_out > 0) {
    work.records.push_back(std::move(incoming));
    return false;
  }
  // An early purge must hear of this winner, even if the disk has no space to keep the loser.
  const bool has_lost = stored.presence == ports::Presence::found && !decision.wins &&
                        stored.record.head != incoming.record.head;
  if (has_lost && storage_.index.has_passed(key, stored.record.head))
    work.merged.passed_winners.insert(key);
  const auto change = change_of(incoming, stored, decision, records, clock_.hlc().ms());
  if (!is_admitted(work, change)) return false;
  // The history must not keep a node out of sync. It pauses, as it does on a disk that is low.
  if (!decision.wins &&
      !has_space_for_rows(storage_.disk_usage(), change, incoming.record.value.size()))
    storage_.records.recorder().set_now(clock_.hlc(), storage_.stability.horizon(), false);
  store(work, std::move(incoming), stored, sibling_keys, decision);
  return true;
}

MergeDecision Merger::decide(const ports::KeyedRecord& incoming, const ports::ReadResult& stored,
                             const std::vector<core::Bytes>& sibling_keys,
                             bool is_no_conflict) const {
  const auto& [key, record] = incoming;
  const auto siblings = siblings_at(storage_.records, sibling_keys);
  const bool is_copy = are_copies_of_document(key, record.value, stored.record.value);
  auto decision = decide_merge(
      {.incoming = record,
       .stored = stored,
       .siblings = siblings,
       .stability = storage_.stability,
       .has_passed = [&](const auto& head) { return storage_.index.has_passed(key, head); },
       .now_ms = clock_.hlc().ms(),
       .is_no_conflict = is_no_conflict || is_copy});
  // Only the values tell whether two signed documents are copies of each other.
  decision.needs_stored_value |= decision.journals_loser && is_signed_document(key);
  return decision;
}

bool Merger::is_admitted(Work& work, PeerChange change) {
  change.is_repair = work.terms.has_value();
  const auto admission = admit(storage_.disk_usage(), change);
  if (admission == Admission::refuse) {
    ++work.merged.refused;  // Repair brings it when there is space again.
    work.merged.is_short_of_space = true;
    return false;
  }
  if (admission == Admission::accept_into_reserve)
    storage_.disk.lend_reserve(change.peak_bytes() - change.growth());
  if (admission == Admission::accept_into_margin || admission == Admission::accept_into_reserve)
    storage_.use_margin(change.growth());
  work.merged.has_freed_space |= admission == Admission::accept_to_free_space;
  return true;
}

void Merger::store(Work& work, ports::KeyedRecord&& incoming, const ports::ReadResult& stored,
                   const std::vector<core::Bytes>& sibling_keys, const MergeDecision& decision) {
  auto& [key, record] = incoming;
  auto& records = storage_.records;
  const bool is_found = stored.presence == ports::Presence::found;
  const bool wins = decision.wins;
  const auto& winner = wins ? record : stored.record;
  const auto& loser = wins ? stored.record : record;
  if (is_found && wins && stored.record.head.stamp.origin == storage_.options.id) {
    writer_.keep_context(key, stored.record);
  }
  if (decision.journals_loser) {
    ports::Kept conflict{key, loser, winner, clock_.hlc(), loser.value.size()};
    if (!is_found) conflict.record.is_bare = true;
    const auto winner_bytes = wins ? record.value.size() : stored.value_bytes();
    if (winner_bytes > limits::conflict_winner_bytes_max || crdt::is_stub(key, winner)) {
      conflict.winner.value = {};
      conflict.winner.is_bare = true;
    }
    records.journal(std::move(conflict));
    ++(decision.keeps_loser ? storage_.counters.conflicts_combined : storage_.counters.conflicts);
  }
  if (record.is_bare && wins) {
    record.value = stored.record.value;
    record.is_bare = false;
  }
  if (core::is_element(key) && !record.head.tombstone && !core::is_ttl_record(key)) {
    writer_.heard().on_element(merkle::value_hash(core::key_for_users(key)), record.head.stamp);
  }
  if (decision.keeps_loser) keep_as_sibling(key, loser);
  remove_replaced(record, sibling_keys);
  if (stored.presence == ports::Presence::corrupt) storage_.note_corrupt(key, stored.record.head);
  // Under a max_ttl, what had replaced an expired value may have aged before that value does.
  const bool may_have_aged =
      storage_.max_ttl.find(key) != nullptr && !record.head.is_live(clock_.hlc().ms());
  // A returning host brings the TTL records that its unseen elements need.
  const bool may_be_brought = storage_.stability.is_join_open() &&
                              is_running_ttl(key, record.head, storage_.stability.horizon());
  const bool is_gain = !may_have_aged && !may_be_brought && was_lost(work, record.head, stored);
  const auto taken_before = work.merged.taken;
  merge_in(work, key, std::move(record));
  if (is_gain && work.merged.taken > taken_before) ++work.gained;
}

// A sibling of a peer. This node may hold a write that has replaced it.
void Merger::merge_sibling(Work& work, ports::KeyedRecord&& incoming) {
  auto& [key, record] = incoming;
  auto& records = storage_.records;
  const auto of_users = core::key_for_users(key);
  const auto places = records.siblings().of(of_users);
  auto others = siblings_at(records, places);
  const auto& newest = records.pinned(of_users);
  if (newest.presence == ports::Presence::found) others.push_back(&newest.record);
  if (!core::survives(record, others)) {
    // A record that the horizon has passed is hidden from the peer.
    const bool is_hidden = newest.presence == ports::Presence::found &&
                           storage_.index.has_passed(of_users, newest.record.head);
    if (is_hidden) work.merged.passed_winners.emplace(of_users);
    if (!is_hidden || !is_peer_authoritative(work)) return;
    if (storage_.stability.is_of_absent(newest.record.head.made())) return;
    if (newest.bytes_left_out > 0) {
      work.records.push_back(std::move(incoming));
    } else {
      // The current members have dropped it, or never knew it. The next session brings the sibling.
      writer_.set_aside(core::Bytes{of_users}, core::RecordHead{newest.record.head},
                        storage_.stability.horizon());
    }
    return;
  }
  const auto& stored = records.pinned(key);
  const auto bytes = bytes_to_store(record, stored);
  const PeerChange change{
      .bytes = bytes, .replaced_bytes = stored.value_bytes(), .is_delete = record.head.tombstone};
  if (!is_admitted(work, change)) return;
  if (record.is_bare && stored.bytes_left_out > 0) {
    work.records.push_back(std::move(incoming));
    return;
  }
  if (record.is_bare) {
    record.value = stored.record.value;
    record.is_bare = false;
  }
  remove_replaced(record, places);
  if (records.metadata_filter().may_have(of_users)) sweeper_.visit(of_users);  // It may be hidden.
  merge_in(work, key, std::move(record));
}

void Merger::merge_in(Work& work, const core::Bytes& key, core::Record&& record) {
  const auto made = record.head.made();
  journal_if_withdrawn(storage_, key, record, clock_.hlc());
  const auto outcome = storage_.records.merge_in(key, std::move(record));
  if (outcome == MergeOutcome::taken) {
    account_for_stored(storage_, writer_, made);
    ++work.merged.taken;
  }
  if (outcome != MergeOutcome::conflict) return;
  ++storage_.counters.same_stamp_conflicts;
  storage_.notice(core::Severity::alarm, "conflict",
                  "found two different records with the same stamp");
}

void Merger::keep_as_sibling(const core::Bytes& key, core::Record record) {
  auto& records = storage_.records;
  ++siblings_made_;
  if (records.metadata_filter().may_have(key)) sweeper_.visit(key);  // Another type may hide it.
  const auto place = core::encode_sibling(key, record.head.stamp.origin);
  // A place that is not pinned is empty: see merge_one().
  const auto pin = records.is_pinned(place) ? records.pin(place, ports::Want::heads)
                                            : records.pin(place, ports::ReadResult{});
  const auto& stored = pin->stored();
  // An amendment may come without its value. If the value is not here, repair brings both.
  const bool has_value =
      !record.is_bare ||
      (amends(record.head, stored) && !amends_stub(record, stored) && stored.bytes_left_out == 0);
  if (record.is_bare && has_value) record.value = stored.record.value;
  record.is_bare = false;
  const auto made = record.head.made();
  if (has_value) journal_if_withdrawn(storage_, place, record, clock_.hlc());
  if (has_value && records.merge_in(place, std::move(record)) == MergeOutcome::taken)
    account_for_stored(storage_, writer_, made);
  records.unpin(*pin);
}

void Merger::remove_replaced(const core::Record& record, const std::vector<core::Bytes>& siblings) {
  auto& records = storage_.records;
  for (const auto& key : siblings) {
    const auto& stored = records.pinned(key);
    if (!core::replaces(record, stored.record.head.stamp)) continue;
    if (stored.presence == ports::Presence::found &&
        may_be_unseen(storage_.stability, record, stored.record.head.stamp)) {
      ports::Kept conflict{core::Bytes{core::key_for_users(key)},
                           stored.record,
                           {record.head, {}, true},
                           clock_.hlc(),
                           stored.value_bytes()};
      conflict.record.is_bare = stored.bytes_left_out > 0;
      records.journal(std::move(conflict));
      ++storage_.counters.conflicts;
    }
    records.remove_pinned(key, record.head.stamp);
  }
}

// The records come from a current member, and this node is behind.
bool Merger::is_peer_authoritative(const Work& work) const {
  return work.terms && terms_now(*work.terms).is_peer_current && !storage_.stability.is_current() &&
         core::holds(core::Guard::hidden_tombstones);
}

bool Merger::may_accept(const Work& work, const ports::KeyedRecord& incoming,
                        const ports::ReadResult& stored) const {
  const auto& record = incoming.record;
  const auto& head = record.head;
  const auto& stability = storage_.stability;
  const bool is_share = core::is_share(incoming.key);
  const bool joins_ours = is_share && stored.presence == ports::Presence::found &&
                          stored.record.head.stamp == head.stamp;
  const bool amends_ours = joins_ours || amends(head, stored) || is_late(head, stored);
  if (record.is_bare && (!amends_ours || is_share || amends_stub(record, stored))) return false;
  // For the stubs of elements, see is_missing_needed_value().
  const bool is_string_stub =
      !core::is_element(incoming.key) && crdt::is_stub(incoming.key, record);
  if (is_string_stub && head.is_live(clock_.hlc().ms()) && core::holds(core::Guard::stub_has_ended))
    return false;
  // Before its expiry, the stub would be a value that is missing.
  if (is_string_stub) clock_.commit_to(std::min(clock_.hlc(), core::Hlc::from_ms(head.expiry_ms)));
  if (storage_.isolated_keys.contains(core::key_for_users(incoming.key))) return false;
  if (!storage_.max_ttl.admits(incoming.key, head)) return false;
  if (!is_ordinary(incoming) && work.merged.incomplete.may_have(incoming.key)) return false;
  if (stored.presence == ports::Presence::corrupt) {
    // Any member may bring back the very version that is unreadable here. If no member has it any
    // more, a newer one takes its place. That was not deleted: the delete would be here.
    const auto& ours = stored.record.head;
    const bool is_newer = ours.stamp.origin && ours < head && work.terms;
    if (ours == head || is_newer) return true;
  }
  if (!work.terms) {
    const auto is_covered = [&](const core::Stamp& stamp) {
      return stability.membership_history().covers(stamp.origin, stamp.hlc);
    };
    const bool is_change_covered =
        head.kind == core::ChangeKind::ttl_limit || is_covered(head.made());
    if (is_fresh_amendment(incoming, stored) && is_change_covered) return true;
    return stability::accepts_rumour(stability.horizon(), head.stamp.hlc, amends_ours,
                                     (amends_ours || is_covered(head.stamp)) && is_change_covered);
  }
  if (is_requested(*work.terms, incoming, stored)) return true;
  return terms_now(*work.terms).may_accept(head, amends_ours);
}

// Whether this node may have asked a returning host for this record: see reconcile::OfferJob.
bool Merger::is_requested(const stability::RepairTerms& terms, const ports::KeyedRecord& incoming,
                          const ports::ReadResult& stored) const {
  const auto& stability = storage_.stability;
  if (!terms.are_we_current || terms.horizon != stability.horizon()) return false;
  const auto& head = incoming.record.head;
  if (stability.is_unseen(stability::stamp_to_judge(head))) return true;
  const auto& ours = stored.record.head;
  if (crdt::is_placeholder_for(incoming.key, ours, head)) return true;
  const bool holds_version =
      stored.presence == ports::Presence::found && !storage_.index.has_passed(incoming.key, ours);
  if (holds_version && stability.membership_history().is_unseen_successor(head.stamp, ours.stamp))
    return true;
  if (storage_.index.has_passed(incoming.key, head)) return stability.is_of_absent(head.made());
  return storage_.are_all_upgraded && is_running_ttl(incoming.key, head, stability.horizon());
}

// The horizon has passed the record that this one amends, but its writer had not heard of that.
bool Merger::is_fresh_amendment(const ports::KeyedRecord& incoming,
                                const ports::ReadResult& stored) const {
  const auto& [key, record] = incoming;
  const auto& stability = storage_.stability;
  const bool is_gone = stored.presence == ports::Presence::absent ||
                       storage_.index.has_passed(key, stored.record.head);
  return is_gone && stability.is_current() && record.head.stamp.hlc <= stability.horizon() &&
         crdt::is_fresh_amendment(record.head, stability.completeness());
}

// The rumour is a late copy of an element. Its generation may have been removed meanwhile, with
// the TTL record that would end it.
bool Merger::is_stale_duplicate(const ports::KeyedRecord& rumour,
                                const ports::ReadResult& stored) const {
  const auto& made = rumour.record.head.made();
  return core::is_element(rumour.key) && made.hlc <= storage_.stability.completeness() &&
         stored.presence == ports::Presence::absent &&
         storage_.stability.membership_history().covers(made.origin, made.hlc) &&
         core::holds(core::Guard::no_late_rumours);
}

// A peer that was current under an old horizon need not be current now.
stability::RepairTerms Merger::terms_now(stability::RepairTerms terms) const {
  const auto horizon = storage_.stability.horizon();
  terms.is_peer_current &= core::meets(core::Guard::session_horizon, terms.horizon == horizon);
  terms.horizon = horizon;
  return terms;
}

// A current node held every record below the horizon, so it had lost each one that it takes. The
// exception is an amendment that no horizon has waited for: its writer was no member then, or is
// behind. The first current member that meets it takes it, and passes it on. The records that a
// joiner brings may be late, too.
bool Merger::was_lost(const Work& work, const core::RecordHead& head,
                      const ports::ReadResult& stored) const {
  const bool is_below = head.made().hlc <= storage_.stability.horizon();
  if (!is_below || !work.terms || !work.terms->are_we_current) return false;
  // A delete may have been purged here before a returning host brought the value that it beats.
  const auto& stability = storage_.stability;
  const auto dead_from = core::purgeable_from(head);
  const bool has_passed = dead_from && *dead_from <= stability.horizon();
  if (has_passed && storage_.are_all_upgraded && stability.horizon() <= stability.latest_since())
    return false;
  if (!amends(head, stored)) return !storage_.stability.may_arrive_late(head.made());
  const auto& made = head.made();
  return terms_now(*work.terms).is_peer_current && head.kind != core::ChangeKind::ttl_limit &&
         storage_.stability.membership_history().covers(made.origin, made.hlc);
}

void Merger::finish(Work work) {
  auto& counters = storage_.counters;
  if (work.gained > 0) {
    counters.lost_below_horizon += work.gained;
    storage_.notice(
        core::Severity::alarm, "loss",
        std::to_string(work.gained) +
            " records older than the horizon were lost on this node and restored from a peer");
  }
  storage_.outbox.after_written(
      [done = std::move(work.done), merged = work.merged]() mutable { done(merged); });
}

void Merger::on_time() {
  if (!next_deadline()) return;
  auto work = std::move(sliced_.front());
  sliced_.pop_front();
  merge_slice(std::move(work));
}

std::optional<core::Instant> Merger::next_deadline() const {
  if (sliced_.empty() || awaits_measurement(storage_)) return std::nullopt;
  if (sweeper_.is_in_debt()) return std::nullopt;
  return clock_.next_turn();
}

}
