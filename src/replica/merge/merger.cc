#include "replica/merge/merger.h"

#include <fmt/core.h>

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

#include "core/assert.h"
#include "core/guards.h"
#include "core/key.h"
#include "core/siblings.h"
#include "crdt/element.h"
#include "crdt/generations.h"
#include "crdt/key_metadata.h"
#include "crdt/stub.h"
#include "merkle/hash.h"
#include "replica/limits.h"
#include "stability/replacement.h"
#include "stability/returns.h"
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
  // Nobody will read the value of a stub that has expired, that loses, or whose generation is over.
  if (!crdt::is_stub(key, record) || record.head.is_expired(now_ms)) return false;
  if (stored.presence == ports::Presence::found && record.head <= stored.record.head) return false;
  const auto generation = crdt::split_value(core::split_element(key), record.value).generation;
  return !collection.open_key().has_ended(generation) && core::holds(core::Guard::stub_has_ended);
}

// The record amends a version that a later write has replaced here. It cannot win, but between the
// two stamps there may be a cut at which the peers hold it. The stamps of the writes decide: of two
// amended records, the one that was amended first may win.
bool is_late(const core::RecordHead& head, const ports::ReadResult& stored) {
  return head.is_amended() && stored.presence == ports::Presence::found &&
         head.stamp < stored.record.head.stamp && head.made() < stored.record.head.made();
}

// The record changes a version that this node holds or has replaced, so it brings back nothing that
// was deleted.
bool amends_known_version(const ports::KeyedRecord& incoming, const ports::ReadResult& stored) {
  const auto& head = incoming.record.head;
  const bool joins_our_share = core::is_share(incoming.key) &&
                               stored.presence == ports::Presence::found &&
                               stored.record.head.stamp == head.stamp;
  return joins_our_share || amends(head, stored) || is_late(head, stored);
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
  if (!is_only_ttl) return false;
  if (core::space_of(key) == core::siblings) {
    // The write that has replaced a sibling is stored under the key itself.
    const auto& base = records.pinned(core::record_of_sibling(key));
    if (base.presence == ports::Presence::found && core::replaces(base.record, record.head.stamp))
      return true;
  }
  if (core::is_share(key)) return false;  // A share holds increments as well as a TTL.
  if (stored.presence != ports::Presence::found) return false;
  if (record.head.stamp >= stored.record.head.stamp) return false;
  // Under a conflict rule, the loser may still count.
  return !core::stays_as_sibling(stored.record, record, {});
}

std::vector<const core::Record*> siblings_at(const RecordTable& records,
                                             const std::vector<core::Bytes>& sibling_keys) {
  std::vector<const core::Record*> siblings;
  for (const auto& sibling_key : sibling_keys) {
    const auto& stored = records.pinned(sibling_key);
    if (stored.presence == ports::Presence::found) siblings.push_back(&stored.record);
  }
  return siblings;
}

bool is_running_ttl(core::BytesView key, const core::RecordHead& head, core::Hlc horizon) {
  return core::is_ttl_record(key) && !head.tombstone && head.expiry_ms > horizon.ms();
}

// Anything but the tombstone of a replacement, which must wait for its elements.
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

// Whether the winner is a small record that can extend a TTL which has ended here: a TTL record, a
// short amendment, or a counter's number, because increments expire with the number they add to.
bool changes_ended_ttl(const ports::KeyedRecord& winner, const ports::ReadResult& stored,
                       const RecordTable& records, std::uint64_t now_ms) {
  const auto& [key, record] = winner;
  if (stored.presence != ports::Presence::found) return false;
  if (!stored.record.head.is_expired(now_ms)) return false;
  if (core::is_ttl_record(key)) return true;
  if (amends(record.head, stored) && bytes_to_store(record, stored) < crdt::stubbed_value_bytes_min)
    return true;
  // A key without metadata has no increments.
  if (!records.metadata_filter().may_have(core::key_for_users(key))) return false;
  return crdt::holds_number(key, record);
}

// Such a winner is admitted like a delete. A short one takes no more space than a tombstone.
PeerChange change_of_ended_ttl(const core::Record& winner, const ports::ReadResult& stored) {
  const auto bytes = bytes_to_store(winner, stored);
  return {.bytes = bytes < crdt::stubbed_value_bytes_min ? 0 : bytes, .is_delete = true};
}

// What carrying out the decision would cost on the disk.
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

// Whether a correct node could have sent this record.
bool is_sound(const ports::KeyedRecord& incoming) {
  const auto& [key, record] = incoming;
  const auto& head = record.head;
  if (!crdt::is_possible_at(key, head)) return false;
  // Bare amendments and stubs keep the hash of a value that they do not carry.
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
  if (core::is_share(key)) return;
  if (record.head.stamp > floor) return;  // A TTL has ended it, and not the delete.
  if (!core::holds(core::Guard::row_of_dead_arrival)) return;
  const history::Recorder::Leaving leaving{key, record, record.value.size(), false};
  const auto& held = stored.record.head;
  // A newer version may have replaced it before the delete.
  if (held > record.head && held.stamp < floor) return recorder.on_replaced(leaving, held);
  recorder.on_replaced(leaving, {.stamp = floor, .tombstone = true}, ports::Ending::with_key);
}

// Two hosts that create a key independently may write the same into two generations.
bool have_equal_payloads(const core::ElementKey& key, const core::Record& a,
                         const core::Record& b) {
  return !a.value.empty() && !b.value.empty() &&
         crdt::split_value(key, a.value).payload == crdt::split_value(key, b.value).payload;
}

// Whether the loser of two versions of an element holds nothing that an operator could want back.
bool is_loser_worthless(Collection& collection, const core::ElementKey& element,
                        const ports::KeyedRecord& incoming, const ports::ReadResult& stored,
                        bool wins) {
  const auto& [key, record] = incoming;
  const auto& ours = stored.record;
  const auto& loser = wins ? ours : record;
  const bool is_found = stored.presence == ports::Presence::found;
  if (element.is_ttl) return true;  // It holds only an expiry.
  // One write cannot conflict with the tombstone that has its stamp.
  const bool is_same_write = is_found && ours.head.stamp == record.head.stamp;
  if (is_same_write && ours.head.tombstone != record.head.tombstone) return true;
  // Its value is gone already.
  if (crdt::is_stub(key, loser) || crdt::is_placeholder(key, loser.head)) return true;
  if (!is_found || element.is_share) return false;
  if (have_equal_payloads(element, ours, record)) return true;
  return wins && collection.is_hidden(element, ours);  // Clients could not read it any more.
}

// A bare amendment gets the value that it amends. The caller makes sure that this was read.
void fill_in_value(core::Record& amendment, const ports::ReadResult& stored) {
  amendment.value = stored.record.value;
  amendment.is_bare = false;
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

// A peer withdraws a write that has lost to another type. If clients can still read that write
// here, it goes into the journal. This is Collection::journal_withdrawn() for strings and siblings,
// whose key may have no metadata. Call it before `incoming`, which has its value, is stored at
// `sibling_key`.
void journal_if_withdrawn(Storage& storage, const core::Bytes& sibling_key,
                          const core::Record& incoming, core::Hlc now) {
  if (!crdt::is_withdrawal(incoming.head) || core::is_element(sibling_key)) return;
  auto& records = storage.records;
  const auto& stored = records.pinned(sibling_key);
  const auto& head = stored.record.head;
  if (!amends(incoming.head, stored) || incoming.head <= head) return;
  if (!head.is_live(now.ms())) return;  // Clients lose nothing.
  const auto base = core::key_for_users(sibling_key);
  const auto at = core::metadata_key(base);
  crdt::KeyMetadata metadata;
  if (records.is_pinned(at) && records.pinned(at).presence == ports::Presence::found)
    crdt::KeyMetadata::decode(records.pinned(at).record.value, metadata);
  const auto winner =
      metadata.winner_to_journal(crdt::Type::string, incoming.head.made(), now.ms());
  if (!winner) return;
  auto lost = incoming;
  lost.head = head;
  storage.journal({core::Bytes{base},
                   std::move(lost),
                   {{.stamp = *winner}, {}, true},
                   now,
                   incoming.value.size()});
}

// Call it after the merge of a record with this head: see Merged::differs_up_to.
void note_difference(Merger::Merged& merged, const RecordTable& records, core::BytesView key,
                     const core::RecordHead& head) {
  const auto& stored = records.pinned(key);
  const bool is_found = stored.presence == ports::Presence::found;
  if (is_found && stored.record.head == head) return;
  const auto& winner = is_found ? stored : records.pinned(core::key_for_users(key));
  merged.differs_up_to =
      std::max({merged.differs_up_to, head.made().hlc, winner.record.head.made().hlc});
}

void report_rollback(Storage& storage, const core::ElementKey& share) {
  if (storage.options.is_satellite) return;  // The members report it.
  if (++storage.counters.counter_rollbacks > limits::rollbacks_logged_max) return;
  const auto owner =
      share.owner() == storage.options.id ? "this node" : "node " + core::to_text(share.owner());
  storage.notice(core::Severity::warning, "counter",
                 fmt::format("increments of key {} may be missing because {} ran on an old copy of "
                             "its data, such as a snapshot",
                             core::decode_key(share.base).value_or(""), owner));
}

}

struct Merger::ElementDecision {
  bool wins = false;
  bool is_no_conflict = false;  // The loser does not go into the journal.
  bool is_refetched = false;    // It looks lost, but this node had dropped it on purpose.
  bool shows_rollback = false;  // The owner of the share has run on an old copy of its data.
  std::optional<core::Record> older{};      // A losing share, which only the history needs.
  std::optional<core::Record> withdrawn{};  // What the peer takes back after a type conflict.
  std::optional<core::Stamp> divided{};     // See crdt::JoinedShares.
};

// ---- batches ------------------------------------------------------------------------------------

void Merger::merge(std::vector<ports::KeyedRecord> records,
                   const std::optional<stability::RepairTerms>& terms, OnMerged done) {
  const auto sifted = sift(records);
  Work work{.records = {}, .terms = terms, .done = std::move(done), .merged = sifted};
  // Replacements go last, so that no reader sees one before its elements.
  if (!std::ranges::is_partitioned(records, is_ordinary)) {
    std::ranges::stable_partition(records, is_ordinary);
  }
  work.later = std::move(records);
  // Backpressure: merges must not outrun the sweeps, nor repairs the measurements of the disk.
  const bool must_wait = sweeper_.is_in_debt() || (terms && awaits_measurement(storage_));
  if (!must_wait && work.later.size() <= limits::merge_slice_records)
    return merge_slice(std::move(work));
  sliced_.push_back(std::move(work));
}

void Merger::merge_slice(Work work) {
  STARLING_ASSERT(work.next <= work.later.size());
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
    // A stamp that the clock cannot follow would win against the next writes of this node.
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
    // A merge may also touch the key's siblings, its base record and its metadata.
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
    KeyFilter repaired;
    if (work.terms) repaired.add(core::key_for_users(record.key));
    const auto refused_before = work.merged.refused;
    const auto put_back_before = work.records.size();
    const auto key = storage_.options.is_satellite ? record.key : core::Bytes{};
    const auto head = record.record.head;
    merge_one(work, std::move(record));
    if (work.merged.refused > refused_before) {
      work.merged.incomplete.add(collection);
      storage_.refused_origins.note(head);
      sweeper_.on_refused(repaired);
    } else if (work.records.size() == put_back_before) {
      storage_.origins.note(head);
      if (!key.empty()) note_difference(work.merged, storage_.records, key, head);
    }
  }
  if (must_wait) return sliced_.push_back(std::move(work));
  // Heads are enough for most records. The others were put back, and now get the stored values.
  if (!work.records.empty()) return merge_when_readable(std::move(work), ports::Want::values);
  work.working_set = {};
  if (work.next == work.later.size()) return finish(std::move(work));
  sliced_.push_back(std::move(work));
}

void Merger::finish(Work work) {
  STARLING_ASSERT(work.records.empty() && work.next == work.later.size());
  if (work.gained > 0) {
    storage_.counters.lost_below_horizon += work.gained;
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

// ---- one record ---------------------------------------------------------------------------------

void Merger::merge_one(Work& work, ports::KeyedRecord&& incoming) {
  const auto& records = storage_.records;
  const auto of_users = core::key_for_users(incoming.key);
  if (must_defer(work, of_users)) return work.records.push_back(std::move(incoming));
  sweeper_.writer_waits().on_record(incoming.record.head.stamp.origin);

  const auto& stored = records.pinned(incoming.key);
  if (!work.terms && is_stale_duplicate(incoming, stored)) {
    // This node must not count as a holder. It may only have been declared complete, or have
    // compared itself with a copy of the writer.
    ++work.merged.refused;
    return;
  }
  const bool is_element = core::is_element(incoming.key);
  // As a bare amendment, the stub changes the TTL and inherits the stored value.
  if (!is_element && keeps_stored_value(storage_.disk, incoming, stored))
    incoming.record.is_bare = true;
  if (!may_accept(work, incoming, stored)) {
    work.merged.is_locked_out |= storage_.isolated_keys.contains(of_users);
    if (work.terms || !is_obsolete(incoming, records, storage_.stability.horizon()))
      ++work.merged.refused;
    return;
  }

  if (core::space_of(incoming.key) == core::siblings) {
    merge_sibling(work, std::move(incoming));
  } else if (is_element || records.metadata_filter().may_have(incoming.key)) {
    merge_into_collection(work, std::move(incoming));
  } else {
    merge_record(work, std::move(incoming));
  }
}

bool Merger::must_defer(const Work& work, core::BytesView user_key) const {
  const auto& records = storage_.records;
  // A sibling may have appeared since the keys were listed.
  const auto is_pinned = [&](const core::Bytes& key) { return records.is_pinned(key); };
  if (!std::ranges::all_of(records.siblings().of(user_key), is_pinned)) return true;
  // Records of one key keep their order, so none may overtake one that was put back.
  return std::ranges::any_of(
      work.records, [&](const auto& one) { return core::key_for_users(one.key) == user_key; });
}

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

  const auto now_ms = clock_.hlc().ms();
  // Unsent elements are swept after this repair, so even a full disk must take their new TTL.
  const bool is_awaited_ttl = sweeper_.awaits_ttls() && decision.wins &&
                              changes_ended_ttl(incoming, stored, records, now_ms);
  const auto change = is_awaited_ttl ? change_of_ended_ttl(incoming.record, stored)
                                     : change_of(incoming, stored, decision, records, now_ms);
  if (!is_admitted(work, change)) return false;
  // The history must not keep a node out of sync. It pauses, as it does on a disk that is low,
  // until Replica::begin_event() turns it on again for the next event.
  if (!decision.wins &&
      !has_space_for_rows(storage_.disk_usage(), change, incoming.record.value.size()))
    storage_.records.recorder().set_now(clock_.hlc(), storage_.stability.horizon(), false);

  store(work, std::move(incoming), stored, sibling_keys, decision);
  return true;
}

// A peer's sibling is stored under its own key, unless a write that this node holds has replaced
// it.
void Merger::merge_sibling(Work& work, ports::KeyedRecord&& incoming) {
  auto& [key, record] = incoming;
  STARLING_ASSERT(core::space_of(key) == core::siblings);
  auto& records = storage_.records;
  const auto of_users = core::key_for_users(key);
  const auto sibling_keys = records.siblings().of(of_users);
  auto others = siblings_at(records, sibling_keys);
  const auto& newest = records.pinned(of_users);
  if (newest.presence == ports::Presence::found) others.push_back(&newest.record);
  if (!core::survives(record, others)) return on_sibling_replaced(work, std::move(incoming));

  const auto& stored = records.pinned(key);
  const auto bytes = bytes_to_store(record, stored);
  const PeerChange change{
      .bytes = bytes, .replaced_bytes = stored.value_bytes(), .is_delete = record.head.tombstone};
  if (!is_admitted(work, change)) return;

  if (record.is_bare) {
    if (stored.bytes_left_out > 0) return work.records.push_back(std::move(incoming));
    fill_in_value(record, stored);
  }
  remove_replaced(record, sibling_keys);
  if (records.metadata_filter().may_have(of_users)) sweeper_.visit(of_users);  // It may be hidden.
  merge_in(work, key, std::move(record));
}

// Repair normally brings the peer the write that has replaced its sibling. But it cannot see a
// write that the horizon has passed, so the two nodes would differ for good.
void Merger::on_sibling_replaced(Work& work, ports::KeyedRecord&& incoming) {
  const auto of_users = core::key_for_users(incoming.key);
  const auto& newest = storage_.records.pinned(of_users);
  if (newest.presence != ports::Presence::found) return;
  if (!storage_.index.has_passed(of_users, newest.record.head)) return;
  work.merged.passed_winners.emplace(of_users);
  if (!is_peer_authoritative(work)) return;
  // A delete that was made during an absence still counts.
  if (storage_.stability.is_of_absent_or_left(newest.record.head.made())) return;
  // The rescue list needs the whole value.
  if (newest.bytes_left_out > 0) return work.records.push_back(std::move(incoming));
  // The current members have dropped it, or never knew it. The next session brings the sibling.
  writer_.set_aside(core::Bytes{of_users}, core::RecordHead{newest.record.head},
                    storage_.stability.horizon());
}

// ---- keys with elements -------------------------------------------------------------------------

void Merger::merge_into_collection(Work& work, ports::KeyedRecord&& incoming) {
  const auto of_users = core::key_for_users(incoming.key);
  const auto& stored = storage_.records.pinned(incoming.key);
  if (stored.presence == ports::Presence::corrupt)
    storage_.note_corrupt(incoming.key, stored.record.head);
  transaction_.begin(Transaction::Role::upkeep);
  // A delete of this node must not take increments that arrive after it.
  if (transaction_.collection(of_users).entry().sweep.is_clearing()) {
    work.misses.count = of_users;
    return requeue(work, std::move(incoming));
  }
  if (core::is_element(incoming.key)) return merge_element(work, std::move(incoming));
  merge_base(work, std::move(incoming));
}

// The record is tried again when the data that the transaction has missed is in memory.
void Merger::requeue(Work& work, ports::KeyedRecord&& incoming) {
  transaction_.drop(&work.misses);
  work.records.push_back(std::move(incoming));
}

// The base record is the string or tombstone at the key itself. It ends the older elements.
void Merger::merge_base(Work& work, ports::KeyedRecord&& incoming) {
  STARLING_ASSERT(!core::is_element(incoming.key));
  auto& collection = transaction_.collection(incoming.key);
  const auto& stored = storage_.records.pinned(incoming.key);
  const bool is_found = stored.presence == ports::Presence::found;
  if (!is_found || incoming.record.head > stored.record.head) {
    collection.stage(incoming.key, incoming.record);
  }
  if (!transaction_.finish()) return requeue(work, std::move(incoming));
  // The metadata must change only together with the record.
  if (!merge_record(work, std::move(incoming))) return transaction_.drop();
  transaction_.commit();
}

void Merger::merge_element(Work& work, ports::KeyedRecord&& incoming) {
  auto& [key, record] = incoming;
  STARLING_ASSERT(core::is_element(key));
  const auto element = core::split_element(key);
  auto& collection = transaction_.collection(element.base);
  const auto* const stored = transaction_.hold(key, ports::Want::values);
  if (transaction_.has_cache_misses()) return requeue(work, std::move(incoming));

  // Decide, and stage the effects on the metadata. Any question to the collection may miss the
  // cache, so the answers count only once finish() has succeeded.
  if (const auto ender = collection.ended_by(key, record))
    return discard_dead(work, incoming, collection, *ender);
  if (keeps_stored_value(storage_.disk, incoming, *stored)) record.value = stored->record.value;
  if (is_missing_needed_value(collection, incoming, *stored, transaction_.now_ms())) {
    if (transaction_.has_cache_misses()) return requeue(work, std::move(incoming));
    ++work.merged.refused;
    return transaction_.drop();
  }
  auto decision = decide_element(work, collection, element, incoming, *stored);
  // A withdrawal costs clients something only if they can still read the element here.
  if (decision.withdrawn && !collection.is_hidden(element, stored->record))
    collection.journal_withdrawn(key, *std::move(decision.withdrawn), record.head);
  const auto waiting_before = collection.entry().stream.waiting;
  const bool may_reinstate = decision.wins && !storage_.options.is_satellite;
  auto reinstated = may_reinstate ? collection.reinstate_ttl_of(key, record.head) : std::nullopt;
  if (decision.wins) collection.stage(key, record);
  if (!transaction_.finish()) return requeue(work, std::move(incoming));

  // Admit. A stream entry that arrives before its predecessor has a limit of its own. Repairs are
  // exempt, because they close such gaps.
  const bool must_wait = collection.entry().stream.waiting > waiting_before;
  if (must_wait && !work.terms && !has_space_to_wait(storage_.disk, waiting_before, incoming)) {
    ++work.merged.refused;
    return transaction_.drop();
  }

  // Store. merge_share() and merge_record() still apply the disk's general limits.
  if (decision.shows_rollback) report_rollback(storage_, element);
  if (decision.older) storage_.records.merge_in(key, *decision.older);
  const auto gained_before = work.gained;
  const bool is_stored = element.is_share
                             ? decision.wins && merge_share(work, key, std::move(record))
                             : merge_record(work, std::move(incoming), decision.is_no_conflict);
  if (decision.is_refetched) work.gained = gained_before;
  if (!is_stored) return transaction_.drop();
  if (reinstated) storage_.records.merge_in(reinstated->key, std::move(reinstated->record));
  // A journal entry for the whole gain would overlap with one for the rest.
  if (decision.divided) storage_.records.drop_journaled(key, *decision.divided);
  transaction_.commit();
}

Merger::ElementDecision Merger::decide_element(Work& work, Collection& collection,
                                               const core::ElementKey& element,
                                               ports::KeyedRecord& incoming,
                                               const ports::ReadResult& stored) {
  auto& [key, record] = incoming;
  const auto& ours = stored.record;
  const bool is_found = stored.presence == ports::Presence::found;
  ElementDecision decision;

  // A TTL record must not retire while increments here still depend on it.
  // A satellite leaves that to the members, or its record would win against theirs.
  if (record.head.is_retired() && !storage_.options.is_satellite &&
      core::holds(core::Guard::merge_reinstates_ttl) &&
      collection.generations().has_gain_under(key))
    record.head = crdt::reinstated(record.head);

  // An older version of a share may still be the newest one of some cut.
  const bool has_share = is_found && element.is_share;
  if (has_share && record.head < ours.head && record.head.made() != ours.head.made())
    decision.older = record;

  const bool is_same_share = has_share && ours.head.stamp == record.head.stamp;
  if (is_same_share && work.terms && work.terms->replaces_shares) {
    // A join on the peer can change a share without giving it a later stamp.
    decision.wins = record.head != ours.head && record.head.amended >= ours.head.amended;
  } else if (is_same_share) {
    auto joined = crdt::join_shares(element, ours, record);
    // Only its owner adds to a share, so no peer should know more of ours than we do.
    const bool is_own = element.owner() == storage_.options.id;
    decision.shows_rollback = joined.has_diverged || (joined.has_new_increments && is_own);
    // The peer is missing a reset that is in no tree.
    if (joined.record.head != record.head && storage_.index.has_passed(key, ours.head))
      work.merged.passed_winners.insert(key);
    record = std::move(joined.record);
    decision.withdrawn = std::move(joined.withdrawn);
    decision.divided = joined.divided;
    decision.wins = record.head != ours.head;  // The join has added something.
  } else {
    if (record.is_bare && amends(record.head, stored)) fill_in_value(record, stored);
    decision.wins = !is_found || record.head > ours.head;
  }

  // An expired value that was dropped and is needed again must not raise the alarm for lost data.
  if (decision.wins && was_lost(work, record.head, stored)) {
    decision.is_refetched = crdt::is_placeholder_for(key, ours.head, record.head) ||
                            collection.may_be_revived(element, record);
  }
  decision.is_no_conflict =
      is_loser_worthless(collection, element, incoming, stored, decision.wins);
  // A plain element is withdrawn as a whole. For a share, the join has found the part.
  if (decision.wins && element.suffix.empty() && crdt::is_withdrawal(record.head) &&
      amends(record.head, stored))
    decision.withdrawn = ours;
  return decision;
}

// The element has lost to a delete or TTL. It is not stored, but does not count as refused either.
void Merger::discard_dead(Work& work, const ports::KeyedRecord& incoming, Collection& collection,
                          const core::Bytes& ender) {
  // The peer must learn what has ended the element, even if that is in no tree.
  const bool is_ended_by_ttl = core::is_element(ender);
  if (is_ended_by_ttl || core::is_share(incoming.key) ||
      collection.entry().floor.hlc <= storage_.stability.horizon())
    work.merged.passed_winners.insert(ender);
  if (!incoming.record.is_bare) collection.journal_dead(incoming.key, incoming.record, ender);
  // set_aside_if_outdated() needs that record in memory.
  if (is_peer_authoritative(work) && !storage_.records.is_pinned(ender))
    transaction_.note_miss(ender);
  // Nodes that got the element before its end have lost the tombstone that it replaces. If the
  // element is late, a repair may have restored their tombstones, so this node keeps its own.
  const auto& ours = storage_.records.pinned(incoming.key);
  const bool has_cut_passed =
      core::cut_of(incoming.record.head.made().hlc) <= storage_.index.newest_cut();
  const bool replaces_tombstone = ours.presence == ports::Presence::found &&
                                  ours.record.head.tombstone &&
                                  ours.record.head < incoming.record.head;
  if (replaces_tombstone && !has_cut_passed)
    transaction_.remove(incoming.key, collection.entry().floor);
  if (!transaction_.finish()) return requeue(work, ports::KeyedRecord{incoming});
  keep_row_of_dead(storage_.records.recorder(), incoming, ours, collection.entry().floor);
  transaction_.commit();
  if (is_peer_authoritative(work)) set_aside_if_outdated(work, incoming, ender);
}

// A delete or TTL that the horizon has passed is hidden from the peer. If the current members hold
// an element that it ends, they have dropped it, or never knew it. So it gives way, and the next
// session brings the element.
void Merger::set_aside_if_outdated(Work& work, const ports::KeyedRecord& incoming,
                                   const core::Bytes& ender) {
  if (!storage_.records.is_pinned(ender)) return;
  const auto& stored = storage_.records.pinned(ender);
  if (stored.presence != ports::Presence::found) return;
  if (!storage_.index.has_passed(ender, stored.record.head)) return;
  // The next session pushes a delete that was made during an absence. The same goes for a TTL,
  // unless the members hold older data of its generation: they may have purged a later PERSIST.
  const auto& stability = storage_.stability;
  const bool may_be_outdated = core::is_element(ender) &&
                               !stability.is_unseen(incoming.record.head.stamp) &&
                               core::holds(core::Guard::purged_persist);
  if (stability.is_of_absent_or_left(stored.record.head.made()) && !may_be_outdated) return;
  work.merged.passed_winners.erase(ender);
  work.merged.has_outdated_winner = true;
  if (stored.bytes_left_out > 0) {  // The rescue list needs the whole value.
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

// ---- decide -------------------------------------------------------------------------------------

// The records come from a current member, and this node is behind.
bool Merger::is_peer_authoritative(const Work& work) const {
  return work.terms && terms_now(*work.terms).is_peer_current && !storage_.stability.is_current() &&
         core::holds(core::Guard::hidden_tombstones);
}

bool Merger::may_accept(const Work& work, const ports::KeyedRecord& incoming,
                        const ports::ReadResult& stored) const {
  const auto& [key, record] = incoming;
  const auto& head = record.head;
  const bool amends_ours = amends_known_version(incoming, stored);
  if (record.is_bare) {
    if (!amends_ours) return false;                 // Its value never arrived here.
    if (core::is_share(key)) return false;          // A join needs the increments of both sides.
    if (amends_stub(record, stored)) return false;  // Its value was dropped here.
  }
  // Before its expiry, a stub would be a value that is missing. So it must have expired, and the
  // clock must not go back before that. For the stubs of elements, see is_missing_needed_value().
  if (!core::is_element(key) && crdt::is_stub(key, record)) {
    if (head.is_live(clock_.hlc().ms()) && core::holds(core::Guard::stub_has_ended)) return false;
    clock_.commit_to(std::min(clock_.hlc(), core::Hlc::from_ms(head.expiry_ms)));
  }
  // The key is being copied in parts. Repair brings the record afterwards.
  if (storage_.isolated_keys.contains(core::key_for_users(key))) return false;
  if (!storage_.max_ttl.admits(key, head)) return false;
  // Without all of its elements, a replacement would hide some that are in both versions.
  if (!is_ordinary(incoming) && work.merged.incomplete.may_have(key)) return false;

  if (stored.presence == ports::Presence::corrupt) {
    // Any member may bring back the very version that is unreadable here. If no member has it any
    // more, a newer one takes its place. That was not deleted: the delete would be here.
    const auto& ours = stored.record.head;
    const bool is_newer = ours.stamp.origin && ours < head && work.terms;
    if (ours == head || is_newer) return true;
  }

  // The remaining rules keep deleted data from coming back.
  if (stored.presence == ports::Presence::absent && head.is_live(clock_.hlc().ms()) &&
      stability::may_have_purged(storage_.stability, storage_.removed_origin, head.stamp.hlc))
    return false;
  if (!work.terms) return may_accept_rumour(incoming, stored, amends_ours);
  if (is_requested(*work.terms, incoming, stored)) return true;
  return terms_now(*work.terms).may_accept(head, amends_ours);
}

// Nothing says whether the sender of a rumour is current. So a new version must be above the
// horizon, and each change must be covered: made while its writer was a member.
bool Merger::may_accept_rumour(const ports::KeyedRecord& rumour, const ports::ReadResult& stored,
                               bool amends_ours) const {
  const auto& head = rumour.record.head;
  const auto& stability = storage_.stability;
  const auto is_covered = [&](const core::Stamp& stamp) {
    return stability.membership_history().covers(stamp.origin, stamp.hlc);
  };
  // An amendment for max_ttl has no writer, because every node computes it for itself.
  const bool is_change_covered =
      head.kind == core::ChangeKind::ttl_limit || is_covered(head.made());
  if (is_fresh_amendment(rumour, stored) && is_change_covered) return true;
  const bool is_version_covered = amends_ours || is_covered(head.stamp);
  return stability::accepts_rumour(stability.horizon(), head.stamp.hlc, amends_ours,
                                   is_version_covered && is_change_covered);
}

// Whether this node may have asked a returning host for this record, although that host is behind:
// see reconcile::OfferJob.
bool Merger::is_requested(const stability::RepairTerms& terms, const ports::KeyedRecord& incoming,
                          const ports::ReadResult& stored) const {
  const auto& stability = storage_.stability;
  // Only a current node asks, and its reasons hold only under the horizon of that session.
  if (!terms.are_we_current || terms.horizon != stability.horizon()) return false;
  const auto& head = incoming.record.head;
  // No member has ever stored this write, so none can have deleted it.
  if (stability.is_unseen(stability::stamp_to_judge(head))) return true;
  const auto& ours = stored.record.head;
  // This node has dropped the value, and needs it again.
  if (crdt::is_placeholder_for(incoming.key, ours, head)) return true;
  // The members still hold an older version, which a later delete would have removed.
  const bool holds_version =
      stored.presence == ports::Presence::found && !storage_.index.has_passed(incoming.key, ours);
  if (holds_version && stability.membership_history().is_unseen_successor(head.stamp, ours.stamp))
    return true;
  // A delete that was made during an absence still counts.
  if (storage_.index.has_passed(incoming.key, head))
    return stability.is_of_absent_or_left(head.made());
  // An unseen element needs its TTL record, whoever wrote that.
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
  if (!core::is_element(rumour.key) || stored.presence != ports::Presence::absent) return false;
  // This node has received all that members wrote up to its completeness, so it had this, too.
  const auto& stability = storage_.stability;
  if (made.hlc > stability.completeness()) return false;
  if (!stability.membership_history().covers(made.origin, made.hlc)) return false;
  return core::holds(core::Guard::no_late_rumours);
}

// A peer that was current under an old horizon need not be current now.
stability::RepairTerms Merger::terms_now(stability::RepairTerms terms) const {
  const auto horizon = storage_.stability.horizon();
  terms.is_peer_current &= core::meets(core::Guard::session_horizon, terms.horizon == horizon);
  terms.horizon = horizon;
  return terms;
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

// ---- admit --------------------------------------------------------------------------------------

bool Merger::is_admitted(Work& work, PeerChange change) {
  change.is_repair = work.terms.has_value();
  const auto admission = admit(storage_.disk_usage(), change);
  if (admission == Admission::refuse) {
    ++work.merged.refused;  // Repair brings it when there is space again.
    work.merged.is_short_of_space = true;
    return false;
  }
  // The margin is the free space just above the reserve. A large value may borrow from the reserve
  // what it needs only until the next compaction.
  if (admission == Admission::accept_into_reserve)
    storage_.disk.lend_reserve(change.peak_bytes() - change.growth());
  if (admission == Admission::accept_into_margin || admission == Admission::accept_into_reserve)
    storage_.use_margin(change.growth());
  work.merged.has_freed_space |= admission == Admission::accept_to_free_space;
  return true;
}

// ---- store --------------------------------------------------------------------------------------

void Merger::store(Work& work, ports::KeyedRecord&& incoming, const ports::ReadResult& stored,
                   const std::vector<core::Bytes>& sibling_keys, const MergeDecision& decision) {
  STARLING_ASSERT(!decision.needs_stored_value || stored.bytes_left_out == 0);
  auto& [key, record] = incoming;
  const auto& loser = decision.wins ? stored.record : record;
  // Our next write of the key must still show what this one had seen, or it looks like a conflict.
  const bool replaces_stored = decision.wins && stored.presence == ports::Presence::found;
  if (replaces_stored && stored.record.head.stamp.origin == storage_.options.id)
    writer_.keep_context(key, stored.record);
  if (decision.journals_loser) journal_loser(incoming, stored, decision);
  if (record.is_bare && decision.wins) fill_in_value(record, stored);
  // A later delete of the key says in its context which elements it had seen.
  if (core::is_element(key) && !record.head.tombstone && !core::is_ttl_record(key)) {
    writer_.heard().on_element(merkle::value_hash(core::key_for_users(key)), record.head.stamp);
  }
  if (decision.keeps_loser) keep_as_sibling(key, loser);
  remove_replaced(record, sibling_keys);
  if (stored.presence == ports::Presence::corrupt) storage_.note_corrupt(key, stored.record.head);

  // Two kinds of old records are no sign of lost data.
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

void Merger::journal_loser(const ports::KeyedRecord& incoming, const ports::ReadResult& stored,
                           const MergeDecision& decision) {
  const auto& [key, record] = incoming;
  const auto& winner = decision.wins ? record : stored.record;
  const auto& loser = decision.wins ? stored.record : record;
  ports::Kept conflict{key, loser, winner, clock_.hlc(), loser.value.size()};
  // Of a corrupt record, only the head is known.
  if (stored.presence != ports::Presence::found) conflict.record.is_bare = true;
  // The journal exists to keep the loser. The winner's value is only shown for comparison.
  const auto winner_bytes = decision.wins ? record.value.size() : stored.value_bytes();
  if (winner_bytes > limits::conflict_winner_bytes_max || crdt::is_stub(key, winner)) {
    conflict.winner.value = {};
    conflict.winner.is_bare = true;
  }
  storage_.journal(std::move(conflict), decision.keeps_loser);
}

// Hands the record to the record table, which keeps the greater version.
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
  const auto sibling_key = core::encode_sibling(key, record.head.stamp.origin);
  // A key that is not pinned is empty: see must_defer().
  const auto pin = records.is_pinned(sibling_key) ? records.pin(sibling_key, ports::Want::heads)
                                                  : records.pin(sibling_key, ports::ReadResult{});
  const auto& stored = pin->stored();
  // An amendment may come without its value. If the value is not here, repair brings both.
  const bool has_value =
      !record.is_bare ||
      (amends(record.head, stored) && !amends_stub(record, stored) && stored.bytes_left_out == 0);
  if (record.is_bare && has_value) record.value = stored.record.value;
  record.is_bare = false;
  const auto made = record.head.made();
  if (has_value) journal_if_withdrawn(storage_, sibling_key, record, clock_.hlc());
  if (has_value && records.merge_in(sibling_key, std::move(record)) == MergeOutcome::taken)
    account_for_stored(storage_, writer_, made);
  records.unpin(*pin);
}

// Removes the siblings that the writer of `record` had seen.
void Merger::remove_replaced(const core::Record& record, const std::vector<core::Bytes>& siblings) {
  auto& records = storage_.records;
  for (const auto& key : siblings) {
    const auto& stored = records.pinned(key);
    if (!core::replaces(record, stored.record.head.stamp)) continue;
    // If the context only suggests that, the journal keeps a copy.
    if (stored.presence == ports::Presence::found &&
        may_be_unseen(storage_.stability, record, stored.record.head.stamp)) {
      ports::Kept conflict{core::Bytes{core::key_for_users(key)},
                           stored.record,
                           {record.head, {}, true},
                           clock_.hlc(),
                           stored.value_bytes()};
      conflict.record.is_bare = stored.bytes_left_out > 0;
      storage_.journal(std::move(conflict));
    }
    records.remove_pinned(key, record.head.stamp);
  }
}

// Whether storing this record shows that this node had lost it, which raises an alarm.
bool Merger::was_lost(const Work& work, const core::RecordHead& head,
                      const ports::ReadResult& stored) const {
  // A current node should hold every record up to the horizon.
  const auto& stability = storage_.stability;
  const auto& made = head.made();
  if (made.hlc > stability.horizon()) return false;
  if (!work.terms || !work.terms->are_we_current) return false;
  // A delete may have been purged here before a returning host brought the value that it beats.
  const auto dead_from = core::purgeable_from(head);
  const bool has_passed = dead_from && *dead_from <= stability.horizon();
  if (has_passed && storage_.are_all_upgraded && stability.horizon() <= stability.latest_since())
    return false;
  // The records that a joiner brings may be late.
  if (!amends(head, stored)) return !stability.may_arrive_late(made);
  // No horizon has waited for an amendment whose writer is behind, or was no member then. The first
  // current member that meets it takes it, and passes it on.
  if (!terms_now(*work.terms).is_peer_current) return false;
  if (head.kind == core::ChangeKind::ttl_limit) return false;
  return stability.membership_history().covers(made.origin, made.hlc);
}

}
