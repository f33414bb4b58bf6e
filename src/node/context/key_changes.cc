#include "node/context/key_changes.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "core/siblings.h"
#include "node/limits.h"
#include "stability/replacement.h"

namespace starling::node {

void KeyChanges::touch(core::BytesView record, core::Hlc written_here) {
  if (!wanted_.to_touched) return;
  const auto key = core::key_for_users(record);
  if (core::space_of(key) < core::databases)
    changed_.touched.push_back({core::Bytes{key}, written_here});
}

void KeyChanges::on_changed(const ports::Change& change) {
  touch(change.key, change.is_ours ? change.after.made().hlc : core::Hlc{});
  if (!wanted_.to_changes) return;
  if (core::space_of(change.key) == core::siblings &&
      (change.after.tombstone || !change.is_write()))
    return on_sibling_ended(change);
  plan_check(change);
  const core::Bytes key{change.key};
  const auto& before = change.before;
  const auto& after = change.after;
  if (core::is_element(key)) return on_element(core::split_element(key), before, after);
  if (const auto since_ms = replica_.written_since_ms(); after.is_expired(since_ms)) {
    // ExpiryWatch reports an expired record that replaces a live string, but knows nothing of the
    // elements that the record replaces. Later elements survive it.
    if (!change.may_end_elements || (before && before->stamp == after.stamp)) return;
    if (core::space_of(key) >= core::databases) return;
    if (!crdt::is_withdrawal(after) && !(before && before->is_live(since_ms))) on_expired(key);
    return;
  }
  if (core::space_of(key) == core::siblings) {
    // Its record reads differently now.
    const core::Bytes record{core::record_of_sibling(key)};
    if (core::space_of(record) < core::databases) {
      changed_.changes.push_back({record, How::written, after.expiry_ms});
    }
    return;
  }
  if (core::space_of(key) >= core::databases) return;
  if (stability::is_replacement(key, after) && (!before || before->stamp != after.stamp)) {
    if (change.may_end_elements || (before && !before->tombstone)) on_replacement(key);
    return;
  }
  after.tombstone ? on_base_tombstone(change) : on_string(key, before, after);
}

void KeyChanges::on_string(const core::Bytes& key, const std::optional<core::RecordHead>& before,
                           const core::RecordHead& after) {
  auto how = How::written;
  if (!before || !before->is_live(replica_.written_since_ms())) {
    how = How::created;
  } else if (before->stamp == after.stamp) {
    if (crdt::is_withdrawal(after)) return;
    how = after.expiry_ms == 0 ? How::expiry_removed : How::expiry_set;
  }
  changed_.changes.push_back({key, how, after.expiry_ms});
}

void KeyChanges::on_base_tombstone(const ports::Change& change) {
  const core::Bytes key{change.key};
  const auto& before = change.before;
  const auto& after = change.after;
  const bool is_delete = !before || before->stamp != after.stamp;
  const bool had_value = before && !before->tombstone;
  if (is_delete && (had_value || is_ruled(key) || change.may_end_elements)) {
    shrunk_.erase(key);
    if (!has_siblings(key)) return changed_.changes.push_back({key, How::deleted});
    // The siblings may all be dead, so the lookup chooses the event.
    checks_[key].add(Seems::either);
  }
}

// A delete has replaced the sibling, or the sibling has been removed.
void KeyChanges::on_sibling_ended(const ports::Change& change) {
  const auto base = core::record_of_sibling(change.key);
  const bool was_read =
      change.before && change.before->is_live(replica_.written_since_ms()) && is_ruled(base);
  if (was_read && core::space_of(base) < core::databases)
    checks_[core::Bytes{base}].add(Seems::either);
}

void KeyChanges::on_ttl_record(const core::ElementKey& key, const core::RecordHead& after) {
  // Copies and creations accompany another change, which has its own event.
  if (after.kind != core::ChangeKind::write || after.is_expired(replica_.written_since_ms()))
    return;
  if (key.kind == core::Kind::field) {
    return add_of_element(key, after.tombstone ? How::field_expiry_removed : How::field_expiry_set);
  }
  const auto how = after.tombstone ? How::expiry_removed : How::expiry_set;
  auto& changes = changed_.changes;
  const bool is_repeated = !changes.empty() && changes.back().key == key.base &&
                           changes.back().how == how && changes.back().expiry_ms == after.expiry_ms;
  if (!is_repeated) changes.push_back({core::Bytes{key.base}, how, after.expiry_ms});
}

// The tombstone is stored after the new elements, but the last event must not say that the key is
// gone. If the events of the elements have left already, one of them is repeated.
void KeyChanges::on_replacement(const core::Bytes& key) {
  auto& changes = changed_.changes;
  auto first = changes.end();
  const auto searched = std::min(std::ssize(changes), limits::events_searched_max);
  for (auto at = changes.end(); at != changes.end() - searched;) {
    if ((--at)->key != key) continue;
    if (at->how == How::deleted || at->how == How::created || at->how == How::written) break;
    if (at->how == How::element_written || at->how == How::incremented) first = at;
  }
  if (first != changes.end()) {
    changes.insert(first, {key, How::deleted});
  } else {
    replica_.sweeper.when_counted(key, [this, key] { replaced_.insert(key); });
  }
}

void KeyChanges::on_element(const core::ElementKey& key,
                            const std::optional<core::RecordHead>& before,
                            const core::RecordHead& after) {
  const auto since_ms = replica_.written_since_ms();
  if (key.is_ttl) {
    on_ttl_record(key, after);
  } else if (after.is_reset()) {
    taken_.emplace(key.base, crdt::type_of(key.kind));
  } else if (after.tombstone) {
    // A field or score may have consisted of shares only.
    const bool may_have_lived =
        (before && before->is_live(since_ms)) ||
        (key.kind != core::Kind::member && storage_.records.metadata_filter().may_have(key.base));
    if (may_have_lived) add_of_element(key, How::element_removed);
  } else if (after.is_expired(since_ms)) {
    return;  // See on_expired().
  } else if (key.is_share) {
    add_of_element(key, How::incremented);
  } else if (before && before->stamp == after.stamp) {
    add_of_element(key, after.expiry_ms == 0 ? How::field_expiry_removed : How::field_expiry_set);
  } else {
    add_of_element(key, How::element_written);
  }
}

void KeyChanges::add_of_element(const core::ElementKey& key, How how) {
  if (how == How::element_removed || how == How::field_expired) shrunk_.emplace(key.base);
  const auto type = crdt::type_of(key.kind);
  auto& changes = changed_.changes;
  const bool is_repeated = !changes.empty() && changes.back().key == key.base &&
                           changes.back().how == how && changes.back().type == type;
  if (!is_repeated) changes.push_back({core::Bytes{key.base}, how, 0, type});
}

// A TTL record may have outlived its data, and a field may have ended with its key. Requires that
// the base record, its siblings and the key metadata are pinned.
void KeyChanges::on_end_within_key(const core::Bytes& encoded) {
  const auto key = core::split_element(encoded);
  auto& transaction = replica_.transaction;
  transaction.begin(replica::Transaction::Role::upkeep);
  auto& collection = transaction.collection(key.base);
  const auto& entry = collection.entry();
  const auto generation = key.first_generation();
  const bool is_of_string =
      key.kind != core::Kind::field && ((entry.has_string && generation == entry.floor) ||
                                        collection.generations().is_of_sibling(generation));
  if (key.kind == core::Kind::field) {
    const bool is_news = !key.is_ttl || collection.generations().has_data_under(encoded) ||
                         transaction.has_cache_misses();
    if (entry.has_expired && entry.is_empty() && entry.last_ended != core::Stamp{}) {
      // The field ended with its key, unless that expiry was of an earlier generation.
      if (is_news) shrunk_.emplace(key.base);
    } else if (is_news) {
      add_of_element(key, How::field_expired);
    }
  } else if (generation == entry.last_ended && !is_of_string) {
    // The key may have been created anew since.
    checks_.try_emplace(core::Bytes{key.base});
    const bool has_expired = entry.has_expired && !collection.generations().longest_combined();
    changed_.changes.push_back({core::Bytes{key.base}, has_expired ? How::expired : How::written});
  } else if (!is_of_string && (entry.hidden_since_ms != 0 || entry.sweep.is_counting())) {
    // The metadata does not name a generation that ended during a recount.
    checks_[core::Bytes{key.base}].add(Seems::present);
  }
  transaction.drop();
}

void KeyChanges::on_expired(const core::Bytes& key) {
  touch(key);
  if (!wanted_.to_changes) return;
  if (core::is_element(key)) {
    const core::Bytes base{core::key_for_users(key)};
    return storage_.when_readable(records_of(base), ports::Want::heads, key.size(),
                                  [this, key] { on_end_within_key(key); });
  }
  const core::Bytes record{core::key_for_users(key)};
  if (core::space_of(record) >= core::databases) return;
  // Increments and elements can outlive the string.
  if (storage_.records.metadata_filter().may_have(record)) checks_.try_emplace(record);
  auto writes = storage_.records.siblings().of(record);
  if (writes.empty()) return changed_.changes.push_back({record, How::expired});
  writes.push_back(record);
  storage_.when_readable(writes, ports::Want::heads, key.size(),
                         [this, key, record, writes] { note_end_of_one(key, record, writes); });
}

void KeyChanges::on_dropped(const core::Bytes& key) {
  touch(key);
  if (!wanted_.to_changes) return;
  const bool is_plain_element = core::is_element(key) && core::split_element(key).suffix.empty();
  if (is_plain_element) return add_of_element(core::split_element(key), How::element_removed);
  // The key may live on in its siblings, shares or elements, so the lookup chooses the event.
  checks_[core::Bytes{core::key_for_users(key)}].add(Seems::either);
}

KeysChanged KeyChanges::take() {
  changed_.has_more |= replica_.take_missed_changes();
  changed_.has_late_expiries = replica_.take_late_expiries() && wanted_.to_touched;
  for (const auto& base : replica_.sweeper.take_released()) {
    touch(base);
    if (wanted_.to_changes)
      changed_.changes.push_back({base, How::element_written, 0, crdt::Type::stream});
  }
  if (!taken_.empty()) {
    for (const auto& change : changed_.changes) taken_.erase(change.key);
    for (const auto& [base, type] : std::exchange(taken_, {})) {
      changed_.changes.push_back({base, How::incremented, 0, type});
      checks_.try_emplace(base);
    }
  }
  for (const auto& base : std::exchange(replaced_, {})) {
    changed_.changes.push_back({base, How::deleted});
    const auto event = event_from_memory(base);
    if (!event) checks_.try_emplace(base);
    if (event && event->how != How::deleted) changed_.changes.push_back(*event);
  }
  std::map<core::Bytes, How> last_events;
  for (const auto& change : changed_.changes) {
    if (shrunk_.contains(change.key)) last_events[change.key] = change.how;
  }
  for (const auto& [base, how] : last_events) {
    if (how == How::expired) shrunk_.erase(base);
  }
  for (const auto& base : std::exchange(shrunk_, {})) {
    const auto event = event_from_memory(base);
    if (!event) checks_[base].add(Seems::present);
    if (event && event->how == How::deleted) changed_.changes.push_back(*event);
  }
  if (!checks_.empty()) run_checks();
  return std::exchange(changed_, {});
}

void KeyChanges::Check::add(Seems more) {
  if (more != Seems::as_it_is)
    seems = seems == Seems::as_it_is || seems == more ? more : Seems::either;
  if (stage == Stage::found) stage = Stage::due;
}

bool KeyChanges::Check::needs(const KeysChanged::Change& event) const {
  return seems == Seems::either ||
         seems == (event.how == How::deleted ? Seems::present : Seems::absent);
}

void KeyChanges::plan_check(const ports::Change& change) {
  const auto base = core::key_for_users(change.key);
  const bool is_element = core::is_element(change.key);
  if (core::space_of(is_element ? base : change.key) >= core::databases) return;
  const auto& before = change.before;
  const auto& after = change.after;
  const auto since_ms = replica_.written_since_ms();
  if (change.is_ours) {
    // If the same call has created the key's elements, `may_end_elements` does not know of them.
    const bool may_end_new_key = !is_element && !change.may_end_elements &&
                                 !after.is_live(since_ms) && !(before && before->is_live(since_ms));
    if (may_end_new_key) checks_[core::Bytes{base}].add(Seems::as_it_is);
    return;
  }
  const bool is_ttl = core::is_ttl_record(change.key);
  const bool may_revive = is_element && before && before->is_expired(since_ms) &&
                          !after.is_expired(since_ms) && (is_ttl || !after.tombstone);
  const bool may_end =
      before && before->is_live(since_ms) &&
      (crdt::is_withdrawal(after) || (is_element && !is_ttl && after.is_expired(since_ms)));
  const bool may_mislead = is_element ? !is_ttl || after.kind == core::ChangeKind::write
                                      : change.may_end_elements && !after.is_live(since_ms);
  if (may_revive) checks_[core::Bytes{base}].add(Seems::absent);
  if (may_end) checks_[core::Bytes{base}].add(Seems::present);
  if (may_mislead) checks_[core::Bytes{base}].add(Seems::as_it_is);
}

// The event that describes the key as it is: `deleted` if it is absent, and otherwise a write.
// Requires an open transaction, and is valid only if that has no cache misses afterwards.
KeysChanged::Change KeyChanges::event_for(const core::Bytes& base) {
  auto& collection = replica_.transaction.collection(base);
  const auto type = collection.state().type;
  if (type > crdt::Type::string) return {base, How::element_written, 0, type};
  if (type == crdt::Type::none && !collection.generations().longest_combined())
    return {base, How::deleted};
  return {base, collection.entry().is_empty() ? How::written : How::incremented};
}

// Returns none if the records in memory do not decide it. No transaction may be open.
std::optional<KeysChanged::Change> KeyChanges::event_from_memory(const core::Bytes& base) {
  auto& transaction = replica_.transaction;
  transaction.begin(replica::Transaction::Role::newcomer);
  auto event = event_for(base);
  const bool is_known = !transaction.has_cache_misses();
  transaction.drop();
  return is_known ? std::optional{std::move(event)} : std::nullopt;
}

// Reaches Stage::found immediately if the records are in memory and stored. No transaction may be
// open.
void KeyChanges::look_up(const core::Bytes& base, replica::WorkingSet working_set) {
  auto& check = checks_.at(base);
  auto& transaction = replica_.transaction;
  transaction.begin(replica::Transaction::Role::admitted);
  check.found = event_for(base);
  const auto& entry = transaction.collection(base).entry();
  const bool is_known = !transaction.has_cache_misses();
  // The key has expired only just now, and ExpiryWatch has yet to report it.
  const bool awaits_report = is_known && check.found.how == How::deleted && entry.has_expired &&
                             entry.hidden_since_ms > replica_.written_since_ms();
  // A change that is not stored yet will have its own event, which this one must not anticipate.
  const bool is_early = transaction.has_read_unwritten() && check.needs(check.found);
  replica::CacheMisses misses;
  transaction.drop(&misses);
  if (awaits_report || misses.refusal) check.seems = Seems::as_it_is;
  if (is_known || misses.refusal) {
    check.stage = is_early ? Check::Stage::due : Check::Stage::found;
    return;
  }
  check.stage = Check::Stage::waiting;
  auto needs = working_set.extend(std::move(misses));
  replica_.sweeper.when_available(std::move(needs),
                                  [this, base, working_set] { look_up(base, working_set); });
}

void KeyChanges::run_checks() {
  for (const auto& change : changed_.changes) {
    const auto at = checks_.find(change.key);
    if (at == checks_.end()) continue;
    auto& check = at->second;
    const auto how = change.how;
    const bool is_gone = how == How::deleted || how == How::expired;
    const bool is_write = how == How::created || how == How::written ||
                          how == How::element_written || how == How::incremented;
    if (is_gone || is_write) check.seems = Seems::as_it_is;
    check.add(is_gone ? Seems::absent : Seems::present);
  }
  for (auto at = checks_.begin(); at != checks_.end();) {
    auto& [base, check] = *at;
    if (check.stage == Check::Stage::due && check.seems != Seems::as_it_is)
      look_up(base, replica::WorkingSet{});
    if (check.stage == Check::Stage::found && check.needs(check.found))
      changed_.changes.push_back(std::move(check.found));
    const bool is_open = check.stage == Check::Stage::waiting ||
                         (check.stage == Check::Stage::due && check.seems != Seems::as_it_is);
    at = is_open ? std::next(at) : checks_.erase(at);
  }
}

// The keys of the base record, its siblings and the key metadata.
std::vector<core::Bytes> KeyChanges::records_of(const core::Bytes& base) const {
  auto keys = storage_.records.siblings().of(base);
  keys.push_back(base);
  keys.push_back(core::metadata_key(base));
  return keys;
}

bool KeyChanges::is_ruled(core::BytesView key) const {
  return storage_.conflict_rules().rule_for(key) != nullptr;
}

// Under a conflict rule, writes stay that a delete had not seen, and the key still reads.
bool KeyChanges::has_siblings(core::BytesView key) const {
  return is_ruled(key) && !storage_.records.siblings().of(key).empty();
}

// `key`, one of several writes that are kept under a conflict rule, has expired. The record is
// reported as expired when the last of them has.
void KeyChanges::note_end_of_one(const core::Bytes& key, const core::Bytes& record,
                                 const std::vector<core::Bytes>& writes) {
  std::vector<const core::Record*> found;
  for (const auto& write : writes) {
    const auto& stored = storage_.records.pinned(write);
    if (stored.presence == ports::Presence::found) found.push_back(&stored.record);
  }
  const auto current = core::survivors(found);
  auto& check = checks_[record];
  check.add(Seems::as_it_is);
  std::pair<std::uint64_t, core::Bytes> last;
  for (const auto& write : writes) {
    const auto& stored = storage_.records.pinned(write);
    const auto& head = stored.record.head;
    if (!std::ranges::contains(current, &stored.record) || head.tombstone) continue;
    if (head.is_live(clock_.hlc().ms())) {
      return changed_.changes.push_back({record, How::written});
    }
    last = std::max(last, {head.expiry_ms, write});
  }
  if (last.second == key) return changed_.changes.push_back({record, How::expired});
  // `key` may have replaced a live value after the last expiry was reported.
  if (last.first <= replica_.written_since_ms()) check.add(Seems::present);
}

}
