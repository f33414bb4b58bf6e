#include "sim/type_book.h"

#include <algorithm>
#include <array>
#include <bit>
#include <format>

#include "core/key.h"
#include "crdt/stub.h"
#include "support/writes.h"

namespace starling::sim {
namespace {

using Act = Command::Act;
using crdt::Type;

std::string end_text(std::uint64_t end_ms) {
  return end_ms == no_end ? "" : std::format(" until {}", end_ms);
}

core::Bytes record_key_of(const Command& command) {
  const auto& [type, name] = command.item;
  if (type == Type::string && command.act != Act::add) return command.key;
  return crdt::element_key(command.key, crdt::kind_of(type), name);
}

crdt::Share share_in(core::BytesView key, const core::Record& record) {
  return crdt::share_in(core::split_element(key), record).value_or(crdt::Share{});
}

// A host that has stored `change` has no more need of `record`.
bool supersedes(const testing::Write& change, core::BytesView record_key,
                const core::Record& record) {
  const auto& head = change.after.head;
  if (change.key != record_key) {
    return !core::is_element(change.key) && record.head.stamp < head.stamp &&
           core::split_element(record_key).suffix.empty();
  }
  if (!core::is_share(record_key) || head.stamp != record.head.stamp) return head >= record.head;
  const auto ours = share_in(record_key, change.after);
  const auto theirs = share_in(record_key, record);
  return ours.added.includes(theirs.added) && ours.taken.includes(theirs.taken);
}

Writes increments_in(core::BytesView key, const core::Record& record) {
  return writes_in(share_in(key, record).added);
}

}

Writes writes_in(const crdt::Tally& tally) {
  const auto [decimal, score] = tally.total().sum;
  return static_cast<Writes>(decimal.bits() / crdt::Decimal::units_of_one) +
         static_cast<Writes>(score);
}

bool is_typed(core::BytesView key) {
  return core::key_for_users(key).substr(1).starts_with(typed_prefix);
}

Contents without_typed_keys(Contents contents) {
  std::erase_if(contents, [](const auto& record) { return is_typed(record.first); });
  return contents;
}

std::uint64_t KeyView::end_of(const core::Bytes& field) const {
  return field_ends.contains(field) ? field_ends.at(field) : no_end;
}

std::string KeyView::text() const {
  auto text = std::string{crdt::name_of(type)} + end_text(end_ms);
  for (const auto& [name, value] : values) {
    text += std::format(" ({:.1}", name);
    for (auto rest = value; rest != 0; rest &= rest - 1)
      text += std::format(" {}", std::countr_zero(rest));
    text += end_text(end_of(name)) + ")";
  }
  return text;
}

Writes KeyView::all() const {
  Writes all = 0;
  for (const auto& [name, value] : values) all |= value;
  return all;
}

// ---- clients ------------------------------------------------------------------------------------

void TypeBook::begin(std::size_t host, const std::vector<Command>& commands) {
  auto& call = calls_[host];
  call.clear();
  ++calls_begun_;
  for (const auto& command : commands) {
    auto& entries = keys_[command.key].entries;
    entries.push_back({command, {}, entries.size(), calls_begun_, host, record_key_of(command)});
    call.push_back(&entries.back());
  }
}

void TypeBook::ran(std::size_t host, std::span<const CommandResult> results) {
  const auto& call = calls_[host];
  for (auto* entry : call) entry->has_run = false;
  for (std::size_t i = 0; i < call.size(); ++i) {
    auto& entry = *call[i];
    auto& key = keys_.at(entry.key);
    if (i == 0 || call[i - 1]->key != entry.key) {
      on_read(host, entry.key, results[i].before, results[i].now_ms);
    }
    static_cast<CommandResult&>(entry) = results[i];
    note_knowledge(key, entry);
    if (entry.has_run) check_effect(key, entry);
  }
}

void TypeBook::dropped(std::size_t host) {
  missing_value_[host] = std::ranges::any_of(calls_[host], [&](const Entry* command) {
    auto& key = keys_.at(command->key);
    const auto is_missing = [&](const Entry& write) {
      return write.act == Act::put && write.item == command->item &&
             (key.is_corrupt || write.stamp > key.stamps[host][command->record_key]);
    };
    return command->act == Act::expire && std::ranges::any_of(key.entries, is_missing);
  });
}

void TypeBook::note_knowledge(Key& key, Entry& command) {
  const auto host = command.host;
  const auto& values = command.before.values;
  command.visible = command.maybe_visible = command.read = command.before.all();
  if (command.item != Item{}) {
    command.read = values.contains(command.item.name) ? values.at(command.item.name) : 0;
  }
  command.known = key.stamps[host][command.record_key];
  command.is_behind = has_accidents_ && behind_[host];
  command.is_returning = command.is_behind && returned_[host];
  command.held = key.stored[host];
  command.heard_of = command.held | key.received[host];
  const auto is_stored = [host](const Piece* piece) { return piece->batches.contains(host); };
  std::map<core::Bytes, Writes> members;
  std::map<core::Bytes, Writes> just_written;
  for (const auto& other : key.entries) {
    if (!other.has_run || &other == &command) continue;
    if (!other.ttl_pieces.empty() && std::ranges::all_of(other.ttl_pieces, is_stored)) {
      command.ttls_held.insert(other.number);
    }
    if (other.act == Act::expire && (other.received_by[host] || other.stored_by[host])) {
      command.ttls_heard_of.insert(other.number);
    }
    if (command.before.type != Type::set || other.item.type != Type::set ||
        !values.contains(other.item.name))
      continue;
    if (other.call == command.call) just_written[other.item.name] = other.amount;
    if (other.stamp >= key.stamps[host][other.record_key])
      members[other.item.name] |= other.amount & command.heard_of;
  }
  just_written.merge(members);
  for (const auto& [name, writes] : just_written) {
    command.maybe_visible |= writes;
    if (std::has_single_bit(writes)) command.visible |= writes;
  }
}

bool TypeBook::has_all_commands(std::size_t host, const Key& key) const {
  for (const auto& [caller, call] : calls_) {
    for (const auto* entry : call) {
      if (entry->has_run && &keys_.at(entry->key) == &key) return false;
    }
  }
  // If its generation runs again, a host with a stub has the command but not its value.
  const bool has_stubs = std::ranges::any_of(key.entries, &Entry::is_stubbed);
  return are_all_equal_ || (!has_accidents_ && !key.is_corrupt && !has_stubs &&
                            std::ranges::all_of(key.pieces, [host](const Piece& piece) {
                              return piece.batches.empty() || piece.batches.contains(host);
                            }));
}

void TypeBook::acknowledged(std::size_t host, node::Ack level) {
  for (auto* entry : std::exchange(calls_[host], {})) {
    entry->is_durable = level == node::Ack::durable;
    if (!entry->has_run || entry->has_met_batch || entry->act == Act::expire) continue;
    violations_.push_back(
        {Invariant::no_write_lost, std::format("a command on {} was acknowledged by host {}, "
                                               "and never written",
                                               text_of_key(entry->key), host)});
  }
}

void TypeBook::refused(std::size_t host) {
  for (auto* entry : std::exchange(calls_[host], {})) entry->has_run = false;
}

void TypeBook::on_read(std::size_t host, const core::Bytes& key, const KeyView& view,
                       std::uint64_t now_ms) {
  latest_ms_ = std::max(latest_ms_, now_ms);
  if (auto& known = keys_[key]; has_all_commands(host, known)) {
    ++reads_judged_;
    check_unchanged(known, view, now_ms);
    known.whole_view = {view, now_ms};
    // Exemptions are counted in the end.
    for (auto& violation : are_all_equal_ ? Violations{} : check(key, view, now_ms)) {
      violation.detail += std::format(", on host {} at {}", host, now_ms);
      if (!violation.excuse) violations_.push_back(std::move(violation));
    }
  }
  auto unknown = view.values;
  for (const auto& entry : keys_[key].entries) {
    const auto found = unknown.find(entry.item.name);
    if (found != unknown.end() && entry.item.type == view.type) found->second &= ~entry.amount;
  }
  if (KeyView{view.type, unknown}.all() == 0) return;
  violations_.push_back({Invariant::reads_genuine,
                         std::format("host {} reads a value of {} that is no sum of its writes",
                                     host, text_of_key(key))});
}

// ---- hosts --------------------------------------------------------------------------------------

bool TypeBook::is_in(const Entry& entry, core::BytesView record_key, const core::Record& record) {
  if (entry.act == Act::expire) {
    return std::ranges::any_of(entry.ttl_pieces, [&](const Piece* piece) {
      return piece->record.head.made() == record.head.made() && piece->record_key == record_key;
    });
  }
  if (entry.act != Act::add)
    return entry.stamp == record.head.stamp && entry.record_key == record_key;
  return record_key.starts_with(entry.record_key) && core::is_share(record_key) &&
         (increments_in(record_key, record) & entry.amount) != 0;
}

void TypeBook::on_start(std::size_t host, const Contents& contents) {
  for (auto& [name, key] : keys_) {
    key.stamps.erase(host);
    key.staying.erase(host);
  }
  // The disk may be a copy of that of another host.
  for (const auto& [record_key, record] : contents) {
    const auto found = keys_.find(core::key_for_users(record_key));
    if (found == keys_.end()) continue;
    found->second.stamps[host][record_key] = record.head.stamp;
    on_received(host, std::array{ports::KeyedRecord{record_key, record}});
  }
  for (auto& [name, key] : keys_) check_staying(host, key);
}

void TypeBook::on_received(std::size_t host, std::span<const ports::KeyedRecord> records) {
  for (const auto& [record_key, record] : records) {
    const auto found = keys_.find(core::key_for_users(record_key));
    if (found == keys_.end()) continue;
    for (auto& entry : found->second.entries) {
      if (!is_in(entry, record_key, record)) continue;
      found->second.received[host] |= entry.amount;
      entry.received_by.set(host);
    }
  }
}

void TypeBook::on_batch(std::size_t host, std::uint64_t batch, const ports::Batch& changes,
                        core::Hlc now) {
  latest_ms_ = std::max(latest_ms_, now.ms());
  std::set<core::Bytes> changed;
  for (const auto& [record_key, head] : changes.removals) {
    const auto found = keys_.find(core::key_for_users(record_key));
    if (found == keys_.end()) continue;
    changed.insert(found->first);
    found->second.stamps[host].erase(record_key);
    auto& removed = found->second.removed[host][record_key];
    removed = std::max(removed, head.stamp);
    for (auto& piece : found->second.pieces) {
      if (has_accidents_ && behind_[host] && piece.record_key == record_key)
        piece.batches.erase(host);
    }
    const bool is_dropped = behind_[host] && head.stamp > found->second.stamps[host][found->first];
    if (is_dropped && found->second.staying[host].erase(record_key) > 0) {
      violations_.push_back({Invariant::replacement_leaves_no_gap, text_of_key(record_key),
                             Exemption::gap_after_join});
    }
    for (auto& entry : found->second.entries) {
      if (entry.stamp != head.stamp) continue;
      entry.is_removed = true;
      entry.is_removed_elsewhere |= host != entry.host && !behind_[host];
    }
  }
  // A stub may have become a tombstone before it reached the store.
  for (const auto& change : changes.records.all()) {
    if (change.kind != ports::Change::Kind::withdrawn) continue;
    const auto found = keys_.find(core::key_for_users(change.key));
    if (found != keys_.end() && crdt::is_element_stub(change.after, change.value)) {
      note_dropped_value(
          found->second,
          {core::Bytes{change.key}, change.before, {change.after, core::Bytes{change.value}}});
    }
  }
  for (const auto& change : testing::writes_of(changes)) {
    if (!keys_.contains(core::key_for_users(change.key))) continue;
    changed.emplace(core::key_for_users(change.key));
    on_record(host, batch, change);
  }
  for (const auto& [record_key, record, mark] : changes.rescues) {
    on_set_aside(host, record_key, record);
    if (mark == ports::Mark::unsent) note_listed_ttl(record_key, record.head);
  }
  for (const auto& conflict : changes.conflicts) {
    on_conflict(conflict);
    note_if_withdrawn(conflict, changes);
  }
  for (const auto& name : changed) check_staying(host, keys_.at(name));
}

// Looks at each state of the store, because few reads would meet a gap.
void TypeBook::check_staying(std::size_t host, Key& key) {
  auto& stamps = key.stamps[host];
  for (const auto& write : key.entries) {
    if (!write.stays) continue;
    if (stamps[write.record_key] > stamps[write.key]) {
      key.staying[host].insert(write.record_key);
    } else if (key.staying[host].erase(write.record_key) > 0) {
      violations_.push_back(
          {Invariant::replacement_leaves_no_gap,
           std::format("host {} misses {} after {}", host, text_of_key(write.record_key),
                       stamp_text(stamps[write.key])),
           {},
           write.record_key});
    }
  }
}

void TypeBook::on_set_aside(std::size_t host, const core::Bytes& record_key,
                            const core::Record& record) {
  const auto found = keys_.find(core::key_for_users(record_key));
  if (found == keys_.end()) return;
  for (auto& entry : found->second.entries) {
    // The record also stands for what it had replaced on this host before any member got that.
    const bool is_there =
        entry.is_replacement()
            ? entry.record_key == record_key
            : std::ranges::contains(entry.ttl_pieces, record_key, &Piece::record_key);
    const bool is_only_outside =
        entry.stored_by[host] && (entry.stored_by & ~returned_ & ~host_bit(host)).none();
    const bool was_replaced = is_there && is_only_outside && entry.stamp < record.head.made();
    entry.is_set_aside |= was_replaced || is_in(entry, record_key, record);
  }
}

// The first increment copies the TTL of its value into a record with the stamp of that value.
void TypeBook::note_listed_ttl(const core::Bytes& record_key, const core::RecordHead& head) {
  const auto found = keys_.find(core::key_for_users(record_key));
  if (found == keys_.end() || !core::is_ttl_record(record_key)) return;
  for (auto& entry : found->second.entries)
    entry.is_ttl_listed |= entry.act == Act::put && entry.stamp == head.stamp;
}

void TypeBook::on_record(std::size_t host, std::uint64_t batch, const testing::Write& change) {
  auto& [name, key] = *keys_.find(core::key_for_users(change.key));
  key.stamps[host][change.key] = change.after.head.stamp;
  if (note_dropped_value(key, change)) return;
  bool is_own = change.is_ours;
  for (auto* entry : calls_[host]) {
    if (!entry->has_run || entry->key != name) continue;
    entry->has_met_batch |= change.key == name || change.key.starts_with(entry->record_key);
    // A version of a peer may have joined the share in the same batch.
    is_own |= entry->act == Act::add && is_in(*entry, change.key, change.after);
  }
  if (is_own) {
    key.whole_view.reset();
    key.pieces.push_back({change.key, change.after});
    for (auto* entry : calls_[host]) {
      if (entry->key == name) on_own_record(*entry, key.pieces.back());
    }
  }
  for (auto& piece : key.pieces) {
    if (supersedes(change, piece.record_key, piece.record)) piece.batches.try_emplace(host, batch);
  }
  for (auto& entry : key.entries) {
    if (entry.stored_by[host] || !is_in(entry, change.key, change.after)) continue;
    entry.stored_by |= host_bit(host);
    if (entry.act == Act::put && core::is_element(change.key))
      entry.outlived = std::max(entry.outlived, key.removed[host][change.key]);
    key.stored[host] |= entry.amount;
    unsynced_[host].emplace_back(batch, &entry);
  }
}

// Returns true for a tombstone that has the stamp of a written element. It replaces a stub whose
// generation runs again, or an expired element of an id that was removed as absent.
bool TypeBook::note_dropped_value(Key& key, const testing::Write& change) {
  const auto& head = change.after.head;
  if (!core::is_element(change.key)) return false;
  const auto write = std::ranges::find_if(key.entries, [&](const Entry& entry) {
    return entry.act == Act::put && is_in(entry, change.key, change.after);
  });
  if (write == key.entries.end()) return false;
  write->is_stubbed |= crdt::is_stub(change.key, change.after);
  if (!head.tombstone) return false;
  if (!write->is_stubbed && !write->is_voided && !late_writers_.contains(head.stamp.origin)) {
    violations_.push_back({Invariant::stamps_unique, text_of(*write) + " has become a tombstone"});
  }
  write->is_voided = true;
  return true;
}

// The call of this entry has written the piece.
void TypeBook::on_own_record(Entry& entry, const Piece& piece) {
  const auto& record_key = piece.record_key;
  const auto& head = piece.record.head;
  // Removing the last element of a key with two types deletes the key. So does the DEL of an absent
  // key that its call goes on to write.
  if (entry.act == Act::erase && record_key == entry.key && head.tombstone && !entry.stamp) {
    entry.item = {};
    entry.record_key = entry.key;
    entry.has_run = true;
  }
  if (!entry.has_run) return;
  if (entry.act == Act::expire) {
    const auto begin = entry.item == Item{} ? core::begin_of_elements(entry.key, core::Kind::ttl)
                                            : entry.record_key;
    if (record_key == entry.record_key
            ? head.tombstone
            : !record_key.starts_with(begin) || core::is_share(record_key))
      return;
    entry.ttl_pieces.push_back(&piece);
  } else if (entry.act == Act::add
                 ? !is_in(entry, record_key, piece.record)
                 : record_key != entry.record_key || head.tombstone != (entry.act == Act::erase)) {
    return;
  }
  entry.has_met_batch = true;
  if (!entry.stamp) entry.made = head.made();
  entry.stamp = head.stamp;
}

void TypeBook::on_conflict(const ports::Kept& conflict) {
  const auto found = keys_.find(core::key_for_users(conflict.key));
  if (found == keys_.end()) return;
  const Loser loser{conflict.key, conflict.record.head.stamp};
  for (auto& entry : found->second.entries)
    entry.is_journaled |= is_in(entry, conflict.key, conflict.record);
  const auto& entries = found->second.entries;
  const auto lost = std::ranges::find_if(entries, [&](const Entry& entry) {
    return entry.act == Act::put && is_in(entry, conflict.key, conflict.record);
  });
  const auto won = std::ranges::find(entries, conflict.winner.head.stamp, &Entry::stamp);
  // A winner without a hash stands for the type that hides the others.
  const auto& winner = conflict.winner.head;
  const bool is_record = winner.tombstone || winner.value_hash != 0;
  if (lost == entries.end() || won == entries.end() || !is_record) return;
  if (!won->replaces_key() || lost->replaces_key()) return;
  by_deletes_.insert(loser);
  if ((won->held & lost->amount) == 0 || !false_ones_.insert(loser).second) return;
  violations_.push_back({Invariant::journals_are_true,
                         text_of(*lost) + " was seen by the delete of its key",
                         Exemption::false_delete_conflict});
}

// A host may remove a write without a command only in the batch that journals it as hidden.
void TypeBook::note_if_withdrawn(const ports::Kept& conflict, const ports::Batch& changes) {
  const auto found = keys_.find(core::key_for_users(conflict.key));
  const auto& winner = conflict.winner.head;
  if (found == keys_.end() || winner.tombstone || winner.value_hash != 0) return;
  auto& [name, key] = *found;
  if (!key.has_two_types()) return;
  for (const auto& change : testing::writes_of(changes)) {
    const auto& head = change.after.head;
    const auto made_ms = head.made().hlc.ms();
    if (!change.is_ours || change.key != conflict.key) continue;
    if (!head.is_expired(made_ms) && !head.is_reset()) continue;
    key.withdrawals.push_back({change.key, change.after});
    // Its host has read the effect before this batch was handed out.
    std::erase_if(violations_, [&](const Violation& one) {
      return one.invariant == Invariant::only_commands_change && one.key == name &&
             one.stamp.hlc.ms() >= made_ms;
    });
  }
}

void TypeBook::on_rot(std::size_t host, core::BytesView record_key, const core::Record& record) {
  const auto found = keys_.find(core::key_for_users(record_key));
  if (found == keys_.end()) return;
  found->second.is_corrupt = true;
  for (auto& entry : found->second.entries) {
    if (!is_in(entry, record_key, record)) continue;
    entry.stored_by.reset(host);
    entry.kept_by.reset(host);
    std::erase_if(unsynced_[host], [&](const auto& one) { return one.second == &entry; });
  }
}

bool TypeBook::has_stray_write(core::BytesView record_key) const {
  const auto found = keys_.find(core::key_for_users(record_key));
  return found != keys_.end() && std::ranges::any_of(found->second.entries, &Entry::is_stray);
}

void TypeBook::on_disk_lost(std::size_t host) {
  on_synced(host, ~std::uint64_t{0});
  for (auto& [name, key] : keys_) {
    for (auto& entry : key.entries) entry.lost_by[host] = entry.stored_by[host];
    for (auto& piece : key.pieces) piece.batches.erase(host);
  }
}

void TypeBook::on_discarded(std::size_t host) {
  for (auto& [name, key] : keys_) {
    for (auto& entry : key.entries) {
      if (entry.host != host) entry.lost_by[host] = entry.stored_by[host];
    }
  }
}

void TypeBook::excuse_removals(const std::function<bool(const core::Stamp&)>& is_outside) {
  for (auto& [name, key] : keys_) {
    for (auto& entry : key.entries) entry.is_outside = entry.stamp && is_outside(entry.made);
  }
}

void TypeBook::note_unsent(const std::function<bool(const core::Stamp&)>& is_unsent) {
  for (auto& [name, key] : keys_) {
    for (auto& entry : key.entries) entry.is_unsent = entry.stamp && is_unsent(entry.made);
  }
}

void TypeBook::on_synced(std::size_t host, std::uint64_t batches) {
  auto& unsynced = unsynced_[host];
  for (; !unsynced.empty() && unsynced.front().first <= batches; unsynced.pop_front()) {
    unsynced.front().second->kept_by |= host_bit(host);
  }
}

void TypeBook::on_down(std::size_t host, std::uint64_t batches_left) {
  for (auto* entry : std::exchange(calls_[host], {})) entry->has_run &= entry->has_met_batch;
  for (auto& [name, key] : keys_) {
    for (auto& [record_key, record, batches] : key.pieces) {
      if (!batches.contains(host) || batches.at(host) <= batches_left) continue;
      batches.erase(host);
      key.whole_view.reset();
    }
  }
  auto& unsynced = unsynced_[host];
  for (; !unsynced.empty() && unsynced.back().first > batches_left; unsynced.pop_back()) {
    auto& entry = *unsynced.back().second;
    auto& key = keys_.at(entry.key);
    entry.stored_by &= ~host_bit(host);
    key.stored[host] &= ~entry.amount;
    if (entry.stored_by != 0) continue;
    violations_.push_back({Invariant::no_write_lost, "a command on " + text_of_key(entry.key),
                           excuse_if(!entry.is_durable, Exemption::power_loss)});
    entry.has_run = false;
    entry.stamp.reset();
  }
}

std::vector<core::Bytes> TypeBook::keys() const {
  std::vector<core::Bytes> names;
  for (const auto& [name, key] : keys_) names.push_back(name);
  return names;
}

std::uint64_t TypeBook::commands_run() const {
  std::uint64_t count = 0;
  for (const auto& [name, key] : keys_) {
    count += static_cast<std::uint64_t>(std::ranges::count_if(key.entries, &Entry::has_run));
  }
  return count;
}

std::uint64_t TypeBook::last_event_ms(const core::Bytes& key) const {
  std::uint64_t last_ms = 0;
  for (const auto& entry : keys_.at(key).entries) {
    last_ms = std::max({last_ms, entry.made.hlc.ms(), entry.end_ms == no_end ? 0 : entry.end_ms});
  }
  for (const auto& withdrawal : keys_.at(key).withdrawals)
    last_ms = std::max<std::uint64_t>(last_ms, withdrawal.record.head.made().hlc.ms());
  return last_ms;
}

std::string TypeBook::text_of(const Entry& write) {
  constexpr std::array acts{"write", "increment", "removal", "TTL"};
  const auto number = write.amount == 0 ? "" : std::format(" {}", std::countr_zero(write.amount));
  return std::format("{}{} of {} {} {:.1} on host {} at {}",
                     acts[static_cast<std::size_t>(write.act)], number, text_of_key(write.key),
                     crdt::name_of(write.item.type), write.item.name, write.host,
                     stamp_text(write.made));
}

std::string TypeBook::story_of(const core::Bytes& key) const {
  std::string story;
  for (const auto& entry : keys_.at(key).entries) {
    if (!entry.has_run) continue;
    story += std::format("\n  {}{}{}{}{}: {} -> {}", text_of(entry), end_text(entry.end_ms),
                         entry.is_outside  ? ", outside"
                         : entry.is_behind ? ", behind"
                                           : "",
                         entry.is_set_aside ? ", set aside" : "",
                         entry.lost_by[entry.host] ? ", disk lost" : "", entry.before.text(),
                         entry.after.text());
  }
  return story;
}

}
