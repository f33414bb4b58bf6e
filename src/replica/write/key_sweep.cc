#include "replica/write/key_sweep.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "core/guards.h"
#include "core/limits.h"
#include "core/little_endian.h"
#include "crdt/stub.h"
#include "replica/limits.h"
#include "replica/write/stream.h"
#include "replica/write/transaction.h"

namespace starling::replica {
namespace {

// Ends a part when it has enough rows, or enough bytes.
class Part {
 public:
  bool is_full() const {
    return rows_ >= core::limits::chunk_rows || bytes_ >= limits::chunk_bytes;
  }
  void add(std::size_t bytes) {
    ++rows_;
    bytes_ += bytes;
  }

 private:
  std::size_t rows_ = 0;
  std::size_t bytes_ = 0;
};

// An empty `from` leaves out the TTL records of the key, of which there may be many.
core::Range elements_from(core::BytesView base, const core::Bytes& from) {
  auto range = core::range_beginning(core::begin_of_elements(base));
  range.begin = from.empty() ? core::begin_of_elements(base, core::Kind::field) : from;
  return range;
}

core::Range marks_of(core::BytesView base) {
  return core::range_beginning(crdt::mark_key(base, core::begin_of_elements(base)));
}

// Visits the next part of `range`. Returns where the part after it begins; empty: there is none.
core::Bytes visit_part(Transaction& transaction, const core::Range& range,
                       core::FunctionRef<void(const crdt::Row&)> visit) {
  Part part;
  core::Bytes next;
  transaction.each(range, core::Direction::forwards, 0, [&](const crdt::Row& row) {
    if (part.is_full()) {
      next = row.key;
      return false;
    }
    part.add(row.value.size());
    visit(row);
    return true;
  });
  return next;
}

}

bool KeySweep::step() {
  if (!open_.is_stored()) return true;
  open_.mark_changed();
  // The phases are in order of urgency. Calls wait for the first five; the rest is cleanup.
  if (entry_.sweep.clears_marked) {
    clear_some_marked();
  } else if (entry_.sweep.is_clearing()) {
    clear_some();
  } else if (entry_.sweep.is_counting()) {
    count_some();
  } else if (progress_.is_awaited && open_.has_many_expired()) {
    if (!reap(now_ms_)) entry_.begin_count();
  } else if (progress_.is_awaited && open_.needs_name_index()) {
    entry_.begin_count();
  } else if (entry_.sweep.is_removing()) {
    remove_some();
    return progress_.awaits_ttl && progress_.removed_to.empty();
  } else if (entry_.indexes.has_obsolete) {
    remove_old_indexes();
  } else if (entry_.sweep.may_release || (entry_.stream.waiting > 0 && !progress_.has_released)) {
    Stream{collection_}.release_some(progress_);
  } else if (entry_.needs_sweep()) {
    journal_hidden();
  } else if (progress_.may_withdraw && !progress_.has_withdrawn) {
    withdraw_some();
  } else if (!progress_.stubbed_to.empty() || entry_.needs_stubs(progress_.stub_bound_ms)) {
    stub_some();
  } else if (!reap(reap_bound_ms())) {
    drop_if_unused();
    return !entry_.needs_sweep();
  }
  return false;
}

bool KeySweep::keeps_calls_waiting() {
  return entry_.sweep.blocks_calls() || (!entry_.indexes.has_names && entry_.is_cluttered()) ||
         open_.has_many_expired();
}

// Neither calls nor records of peers have come since the delete, so it has seen all these shares.
void KeySweep::clear_some() {
  auto part = elements_from(key_, progress_.cleared_to);
  progress_.cleared_to = visit_part(transaction_, part, [](const crdt::Row&) {});
  if (!progress_.cleared_to.empty()) part.end = progress_.cleared_to;
  collection_.shares().reset(part, entry_.sweep.clears_up_to);
  if (!progress_.cleared_to.empty()) return;
  // No share that began earlier has a gain now, so nothing comes back without this floor.
  entry_.sweep.clears_up_to = {};
}

// The same for the elements whose marks ask for it. `cleared_to` is a key among the marks.
void KeySweep::clear_some_marked() {
  auto marks = marks_of(key_);
  const auto prefix_bytes = marks.begin.size();
  marks.begin = std::max(marks.begin, progress_.cleared_to);
  core::Bytes record_key;
  crdt::Mark mark;
  progress_.cleared_to = visit_part(transaction_, marks, [&](const crdt::Row& row) {
    if (mark.is_clearing) return;
    record_key = row.key;
    mark = crdt::Mark::decode(row.value);
  });
  if (!mark.is_clearing) {
    entry_.sweep.clears_marked = !progress_.cleared_to.empty();
    return;
  }
  progress_.cleared_to = record_key;
  const auto element = core::begin_of_elements(key_) + record_key.substr(prefix_bytes);
  const auto shares_before = [&](core::Hlc end) {
    return core::Range{core::encode_field_ttl(element, {mark.untaken_from, {}}),
                       core::encode_field_ttl(element, {end, {}})};
  };
  const auto next = visit_part(transaction_, shares_before(mark.live_from), [](const auto&) {});
  const auto end = next.empty()
                       ? mark.live_from
                       : core::Hlc{core::split_element(next).first_generation().hlc.value + 1};
  collection_.shares().reset(shares_before(end));
  mark.untaken_from = end;
  mark.is_clearing = end < mark.live_from;
  transaction_.set_derived(record_key, mark.encode());
}

void KeySweep::count_some() {
  // If the newest generation is unknown, the count includes the TTL records of the key.
  if (entry_.sweep.counted_to.empty() && entry_.newest_generation == core::Hlc{}) {
    entry_.sweep.counted_to = core::begin_of_elements(key_);
  }
  // Counting changes records, so it comes after the visit. The rows stay where they are.
  std::vector<std::pair<core::ElementKey, crdt::Reading>> found;
  Part part;
  core::Bytes next;
  open_.each_reading(
      elements_from(key_, entry_.sweep.counted_to), 0,
      [this](const crdt::Part& one) { return open_.add_part(one); },
      [&](const core::ElementKey& key, const crdt::Reading& reading) {
        part.add(reading.weight + reading.dead_weight - crdt::row_weight);
        found.emplace_back(key, reading);
        if (part.is_full()) next = core::end_of_prefix(key.element);
        return next.empty();
      });
  for (const auto& [key, reading] : found) {
    if (key.kind == core::Kind::ttl) open_.note_ttl_record(key.first_generation());
    open_.count(key, reading);
    if (reading.is_live && key.kind == core::Kind::entry)
      Stream{collection_}.on_counted(key, reading);
    if (reading.is_live) open_.set_name_entry(key, true);
    if (reading.rows_to_mark > limits::dead_shares_max)
      open_.set_mark(key.element, {.live_from = reading.mark});
    if (reading.stub_of) drop_if_revived(core::Bytes{key.element}, *reading.stub_of);
  }
  if (next.empty())
    entry_.stream.ids_epoch = entry_.stream.shown > 0 ? entry_.indexes.epoch + 1 : 0;
  entry_.sweep.advance_count(std::move(next));
  entry_.tidy();
}

// If the generation of this stub runs again, its value must come from a peer: see crdt/stub.h.
void KeySweep::drop_if_revived(core::BytesView element, const core::Generation& generation) {
  if (open_.has_ended(generation) || !core::holds(core::Guard::revived_stub_goes)) return;
  if (!core::holds(core::Guard::revived_stub_tombstone)) return transaction_.remove(element, {});
  collection_.replace_by_tombstone(element);
  auto& storage = open_.storage();
  const auto now = open_.clock().hlc();
  if (std::exchange(storage.last_placeholder_at, now) != now)
    storage.records.write_meta(ports::Meta::last_placeholder, core::little_endian(now.value));
  // The horizon may have passed the placeholder already. A dropped attempt only delays purges.
  if (storage.stability.on_placeholder()) {
    storage.records.write_meta(ports::Meta::purge_progress,
                               storage.stability.least_progress().encode());
  }
}

// Also measures what remains of the ended generations, which the tombstone window needs to know.
void KeySweep::stub_some() {
  auto& from = progress_.stubbed_to;
  const auto bound_ms = progress_.stub_bound_ms;
  if (from.empty()) {
    // If an ended element arrives behind this sweep, it resets the time, and another one follows.
    entry_.stubbed.up_to_ms = bound_ms;
    progress_.head_bytes = progress_.payloads_left = 0;
  }
  std::vector<std::pair<core::Bytes, core::Bytes>> stubs;
  from = visit_part(transaction_, elements_from(key_, from), [&](const crdt::Row& row) {
    const auto key = core::split_element(row.key, key_.size());
    // The purge index accounts for these.
    if (key.is_ttl || row.is_reset) return;
    const auto value = crdt::split_value(key, row.value);
    if (entry_.has(value.generation)) return;
    auto kept_bytes = row.value.size();
    if (crdt::has_droppable_payload(row)) {
      const auto end_ms = open_.end_of(value.generation.id).ms;
      const auto head = open_.head_at(row.key);
      auto stub =
          head ? crdt::stub_of_element(row.key, *head, row.value, end_ms, bound_ms) : std::nullopt;
      if (stub) {
        kept_bytes = stub->size();
        entry_.dead_weight -= std::min(entry_.dead_weight, row.value.size() - kept_bytes);
        stubs.emplace_back(row.key, *std::move(stub));
      } else if (end_ms > bound_ms) {
        kept_bytes -= value.payload.size();
        progress_.payloads_left += value.payload.size();
      }
    }
    progress_.head_bytes += core::footprint(row.key, kept_bytes);
  });
  for (auto& [key, stub] : stubs) transaction_.replace_by_stub(key, std::move(stub));
  if (!from.empty()) return;
  entry_.stubbed.weight =
      entry_.dead_weight - std::min(entry_.dead_weight, progress_.payloads_left);
  entry_.stubbed.bytes = progress_.head_bytes;
}

// A row that a removal leaves. Notes when to look at it again, and returns its dead weight.
std::uint64_t KeySweep::look_at_kept(const crdt::Row& row) {
  const auto key = core::split_element(row.key, key_.size());
  bool is_dead = key.is_ttl || row.is_reset || crdt::is_over(row.expiry_ms, now_ms_);
  if (!key.is_ttl && !row.is_reset) {
    const auto generation = crdt::split_value(key, row.value).generation;
    if (!entry_.has(generation)) {
      is_dead = true;
      entry_.note_removable(open_.end_of(generation.id).final_at);
    }
    if (key.is_share && key.kind == core::Kind::field) {
      const auto end = open_.field_end_of(key).first;
      is_dead |= crdt::is_over(end.ms, now_ms_);
      entry_.note_removable(end.final_at);
    }
  }
  // The purger takes what has passed by its own expiry.
  const bool has_passed =
      (row.is_reset || crdt::is_over(row.expiry_ms, horizon_.ms())) && row.stamp.hlc <= horizon_;
  return is_dead && !has_passed ? crdt::row_weight + row.value.size() : 0;
}

// First the marks, which sort before the elements.
void KeySweep::remove_some() {
  auto& from = progress_.removed_to;
  using enum crdt::SweepState::Removal;
  if (std::exchange(entry_.sweep.removal, running) == due || from.empty()) {
    from.clear();
    progress_.dead_weight_before = entry_.dead_weight;
    progress_.dead_weight_left = 0;
    progress_.awaits_ttl = false;
  }
  if (entry_.indexes.has_marks && !core::is_element(from)) {
    from = remove_marks(from);
    if (!from.empty()) return;
  }
  std::vector<std::pair<core::Bytes, core::Stamp>> dead;
  from = visit_part(transaction_, elements_from(key_, from), [&](const crdt::Row& row) {
    if (collection_.ended_by(row)) {
      dead.emplace_back(row.key, row.stamp);
    } else {
      progress_.dead_weight_left += look_at_kept(row);
    }
  });
  for (const auto& [key, stamp] : dead) {
    // Only unsent elements wait. If the members have purged a PERSIST, the next repair then brings
    // back the others, which shows that the TTL is outdated (Merger::discard_dead).
    if (progress_.may_await_ttl && collection_.may_have_longer_ttl(key)) {
      progress_.awaits_ttl = true;
    } else {
      remove_dead(key, stamp);
    }
  }
  if (!from.empty() || progress_.awaits_ttl) return;
  entry_.sweep.finish_removal();
  entry_.dead_weight -= std::min(entry_.dead_weight, progress_.dead_weight_before);
  entry_.dead_weight += progress_.dead_weight_left;
  entry_.tidy();
}

void KeySweep::remove_dead(const core::Bytes& key, const core::Stamp& stamp) {
  collection_.journal_if_dead(key);
  if (collection_.has_expired_unsent(key)) ++progress_.expired_unsent;
  if (core::is_share(key)) return transaction_.remove(key, {});
  if (stamp <= entry_.floor) return transaction_.remove(key, entry_.floor);
  // The element has expired. If it was written during an absence, the members may still hold an
  // older one that it has replaced, or that was deleted before it was written.
  const auto& stability = open_.storage().stability;
  const bool is_unsent =
      stability.is_of_absent_or_left(stamp) && !stability.membership_history().was_received(stamp);
  if (is_unsent && core::holds(core::Guard::unseen_element_ends))
    return collection_.replace_by_tombstone(key);
  transaction_.remove(key, {});
}

// Removes the marks in the next part that have no records before them any more.
// Returns where to go on; empty: nowhere.
core::Bytes KeySweep::remove_marks(const core::Bytes& from) {
  auto range = marks_of(key_);
  const auto prefix_bytes = range.begin.size();
  if (!from.empty()) range.begin = from;
  std::vector<core::Bytes> unused;
  bool has_others = !from.empty();
  auto next = visit_part(transaction_, range, [&](const crdt::Row& row) {
    const auto mark = crdt::Mark::decode(row.value).live_from;
    const auto element = core::begin_of_elements(key_).append(row.key.substr(prefix_bytes));
    const core::Range before_mark{element + '\0', core::encode_field_ttl(element, {mark, {}})};
    const bool is_needed = !transaction_.first_key(before_mark, core::Direction::forwards).empty();
    has_others |= is_needed;
    if (!is_needed) unused.emplace_back(row.key);
  });
  for (const auto& key : unused) {
    transaction_.set_derived(key, std::nullopt, Transaction::Known::present);
  }
  entry_.indexes.has_marks = has_others || !next.empty();
  return next;
}

// Removes the next part of the entries in `range`. Returns how many.
std::size_t KeySweep::remove_index_entries(const core::Range& range) {
  std::vector<core::Bytes> keys;
  visit_part(transaction_, range, [&](const crdt::Row& row) { keys.emplace_back(row.key); });
  for (const auto& key : keys) {
    transaction_.set_derived(key, std::nullopt, Transaction::Known::present);
  }
  return keys.size();
}

void KeySweep::remove_old_indexes() {
  const auto next_epoch = crdt::begin_of_index(key_, entry_.indexes.epoch + 1, core::Kind::field);
  const auto names = core::range_beginning(open_.begin_of_index(core::Kind::member));
  entry_.indexes.has_obsolete =
      remove_index_entries(
          {core::Bytes{core::index_prefix} + key_, open_.begin_of_index(core::Kind::field)}) > 0 ||
      remove_index_entries({next_epoch, marks_of(key_).begin}) > 0 ||
      (!entry_.indexes.has_names && remove_index_entries(names) > 0) ||
      Stream{collection_}.remove_ended_groups(
          [this](const auto& range) { return remove_index_entries(range); });
}

// Expired fields stay counted until the horizon passes them, unless they slow calls down, or would
// keep an absent key in DBSIZE.
std::uint64_t KeySweep::reap_bound_ms() {
  return open_.has_only_expired() || open_.has_many_expired() ? now_ms_
                                                              : std::min(now_ms_, horizon_.ms());
}

// Takes some fields that have expired by this time out of the count. False: there were none.
bool KeySweep::reap(std::uint64_t up_to_ms) {
  if (entry_.counts.expiring == 0) return false;
  const auto begin = open_.begin_of_index(core::Kind::field);
  const core::Range expired{begin, crdt::index_key(begin, up_to_ms + 1)};
  std::vector<core::Bytes> named;
  visit_part(transaction_, expired, [&](const crdt::Row& row) {
    const auto [end_ms, sub_key] = crdt::split_index_entry(begin, row);
    if (entry_.indexes.has_names)
      named.push_back(core::encode_element(key_, core::Kind::field, sub_key));
    if (end_ms <= horizon_.ms()) return;
    entry_.note_hidden(end_ms, now_ms_);
    entry_.dead_weight += open_.field_weight();
  });
  for (const auto& field : named) {
    // Its record may have been purged, and written again.
    if (!open_.read(field).is_live) open_.set_name_entry(core::split_element(field), false);
  }
  const std::uint64_t reaped = remove_index_entries(expired);
  open_.lower_count(entry_.counts.expiring, reaped);
  entry_.counts.weight -= std::min(entry_.counts.weight, reaped * open_.field_weight());
  open_.lower_count(entry_.of(crdt::Type::hash).count, reaped);
  entry_.tidy();
  return reaped > 0;
}

// If the row is live, and of another type than the key: its stamp, or that of its last increment.
std::optional<core::Stamp> KeySweep::hidden_write(const crdt::Row& row) const {
  const auto key = core::split_element(row.key);
  crdt::Reading reading;
  reading.add(key, row, entry_.floors(), now_ms_, open_.is_listed());
  if (!reading.is_live || crdt::type_of(key.kind) == entry_.winning_type()) return std::nullopt;
  return reading.newest;
}

// Every node journals the writes that another type hides, before any node withdraws them.
void KeySweep::journal_hidden() {
  const auto type = entry_.winning_type();
  if (progress_.journaled_to.empty() && type != crdt::Type::string && open_.base() &&
      open_.base()->is_live(now_ms_)) {
    const auto* const string = transaction_.hold(key_, ports::Want::values);
    if (string != nullptr)
      collection_.journal(key_, string->record, collection_.winner_for_journal());
  }
  progress_.journaled_to =
      visit_part(transaction_, elements_from(key_, progress_.journaled_to), [&](const auto& row) {
        if (hidden_write(row)) {
          collection_.journal(row.key, Collection::record_of(row),
                              collection_.winner_for_journal());
        }
      });
  if (!progress_.journaled_to.empty()) return;
  entry_.sweep.journaled_for = type;
  entry_.sweep.journaled_at = open_.clock().hlc();
  progress_.withdrawn_to.clear();
  progress_.has_withdrawn = false;
}

// The write is no change of type whose deletes are in transit: its writer cannot have seen the
// winner, or this node holds everything that the writer held.
bool KeySweep::is_proven_conflict(const core::Stamp& write) const {
  if (write.hlc < entry_.of(entry_.winning_type()).newest.hlc) return true;
  const auto& stability = open_.storage().stability;
  auto held = core::end_of(stability.frontier_of(write.origin).value_or(core::Cut{}));
  if (stability.membership_history().covers(write.origin, write.hlc))
    held = std::max(held, stability.proven_completeness());
  return write.hlc.ms() + limits::replacement_margin_ms <= held.ms();
}

bool KeySweep::can_withdraw(const core::Stamp& write) {
  const auto& storage = open_.storage();
  // Only the writer is certain to hold the deletes that preceded its write. Other nodes may be
  // seeing a change of type that is still in transit.
  if (write.origin == storage.options.id) return true;
  // The writer may be offline for weeks, so others step in where that is safe.
  if (progress_.has_timed_out && is_proven_conflict(write)) return true;
  progress_.has_skipped_writes = true;
  if (storage.stability.frontier_of(write.origin)) return false;
  // All members act for a writer that has left. Any of them may hold its last deletes.
  const bool covers_all =
      core::end_of(storage.stability.acknowledgement()) >= entry_.sweep.journaled_at;
  progress_.awaits_all_members |= !covers_all;
  return covers_all;
}

// Each write is journaled with its removal, because its first entry may have left the journal.
void KeySweep::withdraw_some() {
  withdraw_siblings();
  if (entry_.has_live_string && can_withdraw(open_.base()->stamp)) return withdraw_string();
  std::vector<core::Bytes> hidden;
  auto& from = progress_.withdrawn_to;
  from = visit_part(transaction_, elements_from(key_, from), [&](const crdt::Row& row) {
    const auto write = hidden_write(row);
    if (!write || !can_withdraw(*write)) return;
    collection_.journal(row.key, Collection::record_of(row), collection_.winner_for_journal());
    hidden.emplace_back(row.key);
  });
  const auto winner = core::begin_of_elements(key_, crdt::kind_of(entry_.winning_type()));
  if (from.starts_with(winner)) from = core::end_of_prefix(winner);
  progress_.has_withdrawn = from.empty();

  for (const auto& record_key : hidden) {
    const auto key = core::split_element(record_key);
    open_.change_element(key.element, no_generation, [&](const auto& before) {
      if (key.is_share)
        return collection_.shares().take_all(record_key, Shares::TakenBy::withdrawal);
      if (!before.payload) return;  // It is not in memory, or corrupt.
      // It is made to expire, because a tombstone would replace newer writes that are in transit.
      const auto end_ms = crdt::end_if_withdrawn(before.written);
      if (key.kind == core::Kind::field) {
        collection_.generations().amend_value(
            record_key, core::encode_field_ttl(record_key, before.written), end_ms,
            crdt::Decimal::parse(*before.payload).has_value());
      } else {
        transaction_.amend(record_key, end_ms);
      }
    });
  }
}

// A sibling can be live although the base record is a tombstone.
void KeySweep::withdraw_siblings() {
  for (const auto& [record_key, sibling] : transaction_.siblings_of(key_, ports::Want::values)) {
    const auto head = sibling->record.head;
    if (!head.is_live(now_ms_) || !can_withdraw(head.stamp)) continue;
    collection_.journal(key_, sibling->record, collection_.winner_for_journal());
    transaction_.amend(record_key, crdt::end_if_withdrawn(head.stamp));
  }
}

void KeySweep::withdraw_string() {
  const auto* const string = transaction_.hold(key_, ports::Want::values);
  if (string == nullptr) return;
  if (string->presence != ports::Presence::found) {  // The repaired copy starts another sweep.
    progress_.has_withdrawn = true;
    return;
  }
  const auto stamp = string->record.head.stamp;
  collection_.journal(key_, string->record, collection_.winner_for_journal());
  collection_.generations().amend_value(key_, core::encode_key_ttl(key_, stamp),
                                        crdt::end_if_withdrawn(stamp),
                                        crdt::Decimal::parse(string->record.value).has_value());
  open_.reload_base();
  open_.follow_base_within_call();
}

void KeySweep::drop_if_unused() {
  if (!entry_.is_empty()) return;
  if (entry_.stream.last_id != crdt::StreamId{}) {
    entry_.count_nothing();
    // Its writers are indexed, unless a recount has found no entry.
    if (entry_.needs_sweep()) return;
  }
  // An expired key keeps its TTL record until the purge. That is cheaper to read than a range.
  if (entry_.has_expired && entry_.removable_from > horizon_) {
    const auto ttl = open_.head_at(core::encode_key_ttl(key_, entry_.last_ended));
    if (ttl && !ttl->tombstone) return;
  }
  const auto elements = core::range_beginning(core::begin_of_elements(key_));
  open_.set_dropped(transaction_.first_key(elements, core::Direction::forwards).empty());
  if (!open_.is_dropped() || !entry_.indexes.has_marks) return;
  entry_.indexes.has_obsolete = remove_index_entries(marks_of(key_)) > 0;
  open_.set_dropped(!entry_.indexes.has_obsolete);
}

}
