// What records of peers do to one key, and which of its records go into the conflict journal.

#include <utility>

#include "core/assert.h"
#include "core/guards.h"
#include "crdt/stub.h"
#include "merkle/hash.h"
#include "replica/limits.h"
#include "replica/write/collection.h"
#include "replica/write/sweeper.h"
#include "replica/write/transaction.h"

namespace starling::replica {

using core::Direction;
using core::Kind;
using crdt::Reading;
using crdt::Row;

namespace {

// For a share, that is its last increment.
core::Stamp last_write_of(const core::ElementKey& key, const core::Record& record) {
  const auto& stamp = record.head.stamp;
  const auto share = key.is_share ? crdt::share_in(key, record) : std::nullopt;
  return {share ? share->added.last() : stamp.hlc, stamp.origin};
}

// The members may have prolonged a TTL that has ended on a node which was away, unless its
// generation began there. That matters only for a write that they have not received.
bool is_ttl_in_doubt(const stability::Stability& stability, const core::ElementKey& key,
                     const core::Record& expired) {
  if (stability.is_current()) return false;
  const auto& history = stability.membership_history();
  const auto write = last_write_of(key, expired);
  const auto began = crdt::split_value(key, expired.value).generation.id.hlc;
  return !history.was_received(write) && !history.began_during_absence(began, write.origin);
}

// Returns the live value with which another host has overwritten the number that this share adds
// to. `ender` is the record by which the share has expired.
std::optional<core::Record> overwrite_of(OpenKey& open, const core::ElementKey& share,
                                         core::BytesView ender) {
  const auto number = share.first_generation();
  // The members cannot have changed the TTL of a value that they have never stored.
  if (open.storage().stability.is_unseen(number)) return std::nullopt;
  const bool is_string = share.kind == Kind::number;
  // An overwrite of a field leaves the TTL record of its key alone.
  if (!is_string && ender != core::encode_field_ttl(share.element, number)) return std::nullopt;
  const auto key = is_string ? share.base : share.element;
  const auto value = open.head_at(key);
  if (!value || value->stamp <= number || !value->is_live(open.now_ms())) return std::nullopt;
  if (value->stamp.origin == share.owner()) return std::nullopt;  // That is no conflict.
  return open.record_at(key);
}

}

std::optional<core::Bytes> Collection::ended_by(core::BytesView key, const core::Record& record) {
  if (record.head.tombstone) return std::nullopt;
  return ended_by(Row::of(key, record.value, record.head));
}

// A share without gain is exempt, like a tombstone: it goes when it is purged.
std::optional<core::Bytes> Collection::ended_by(const Row& row) {
  const auto key = core::split_element(row.key, key_.size());
  if (key.is_ttl || row.is_reset) return std::nullopt;
  // The base record is the tombstone of all older elements. Shares are reset one by one instead.
  if (!key.is_share && row.stamp <= entry_.floor) return key_;
  // Expired data is only hidden at first, because a later EXPIRE or PERSIST may be in transit. It
  // has ended for good once the horizon has passed its TTL.
  const auto passed = core::holds(core::Guard::ended_stay) ? open_.horizon() : open_.clock().hlc();
  const auto generation = crdt::split_value(key, row.value).generation;
  if (!entry_.has(generation) && open_.end_of(generation.id).is_final(passed)) {
    return open_.is_of_string(generation.id) ? key_ : core::encode_key_ttl(key_, generation.id);
  }
  // The increments of a field also end with the TTL of that field.
  if (!key.is_share || key.kind != Kind::field) return std::nullopt;
  auto [end, ttl_key] = open_.field_end_of(key);
  return end.is_final(passed) ? std::optional{std::move(ttl_key)} : std::nullopt;
}

bool Collection::is_covered(const core::ElementKey& key, const core::RecordHead& head) const {
  return !key.is_ttl && entry_.floors().ends(key.is_share, head.stamp);
}

bool Collection::is_hidden(const core::ElementKey& key, const core::Record& record) {
  if (is_covered(key, record.head)) return true;
  if (record.head.tombstone) return false;
  const auto generation = crdt::split_value(key, record.value).generation;
  return !entry_.has(generation) && open_.has_ended(generation);
}

// The TTL record that revives a generation is above the horizon until all members have repaired.
bool Collection::may_be_revived(const core::ElementKey& key, const core::Record& record) {
  if (!open_.storage().are_all_upgraded) return false;  // Elements get no stubs until then.
  if (!key.suffix.empty()) return false;                // Shares and TTL records never do.
  if (!crdt::has_droppable_payload(Row::of(key.element, record.value, record.head))) return false;
  const auto generation = crdt::split_value(key, record.value).generation;
  const auto ttl = open_.head_at(core::encode_key_ttl(key_, generation.id));
  return ttl && ttl->made().hlc > open_.horizon();
}

void Collection::journal(core::BytesView key, core::Record loser, core::Record winner) {
  if (crdt::is_stub(key, loser)) return;  // It had expired, and cannot be restored.
  const auto share =
      core::is_share(key) ? crdt::share_in(core::split_element(key), loser) : std::nullopt;
  if (share) {
    // The stamps of the entry span only the lost increments.
    auto& head = loser.head;
    const auto last = share->added.last();
    head.stamp = crdt::stamp_of_gain(head, *share);
    head.amended = last > head.stamp.hlc ? core::Stamp{last, head.stamp.origin} : core::Stamp{};
  }
  const auto bytes = loser.value.size();
  // Only the loser can be restored, so a large winner is kept without its value.
  if (winner.value.size() > limits::conflict_winner_bytes_max) {
    winner = {winner.head, {}, true};
  }
  transaction_.journal(
      {core::Bytes{key}, std::move(loser), std::move(winner), open_.clock().hlc(), bytes});
}

void Collection::journal_dead(core::BytesView key, const core::Record& dead,
                              core::BytesView ender) {
  // ended_by() names the base record for a share only if that string has expired.
  const bool is_deleted = !core::split_element(key).is_share && ender == key_;
  if (is_deleted) return journal_deleted(key, dead);
  journal_expired(key, dead, ender);
}

// Ordinary expiry loses nothing. There are four exceptions.
void Collection::journal_expired(core::BytesView key, const core::Record& dead,
                                 core::BytesView ender) {
  const auto& stability = open_.storage().stability;
  const auto split = core::split_element(key);
  const auto write = last_write_of(split, dead);
  auto ttl = open_.record_at(ender);
  // A host that returns from an absence would have kept the write, had the members a longer TTL.
  const bool knows_ttl =
      stability.is_of_absent_or_left(write) && transaction_.sweeper().has_stored_ttls(key_);
  const bool is_in_doubt = is_ttl_in_doubt(stability, split, dead);
  const bool is_unheard = is_in_doubt && !knows_ttl;
  // The write was accepted after the key had expired, by a host that did not know the TTL.
  const bool is_late = write.hlc >= crdt::End::of(ttl.head).final_at;
  // The increment was added to a value that has lost a type conflict.
  const auto value = split.is_share ? split.first_generation() : core::Stamp{};
  const bool is_withdrawn = value.origin && ttl.head.expiry_ms == crdt::end_if_withdrawn(value);
  if (!core::holds(core::Guard::late_writes_journaled)) return;
  if (is_unheard || is_late || is_withdrawn) return journal(key, dead, std::move(ttl));
  // Overwriting a number retires its TTL record, so the members may have purged a longer one.
  if (!is_in_doubt || !split.is_share) return;
  if (auto winner = overwrite_of(open_, split, ender)) journal(key, dead, *std::move(winner));
}

// An element that a SET or DEL has ended is a conflict only if that command had not seen it.
void Collection::journal_deleted(core::BytesView key, const core::Record& dead) {
  const auto& stability = open_.storage().stability;
  const auto& stamp = dead.head.stamp;
  // The floor may outlast its base record, without which we cannot tell what the delete had seen.
  if (!open_.base() || stamp >= open_.base()->stamp) return;
  if (dead.head.is_expired(now_ms_)) return;  // It would be gone anyway.
  // A context leaves out what all members hold. Such a write has met the delete on the node that
  // made it, or on its own.
  const auto held = stability.held_by_all(open_.base()->stamp.origin, stamp.origin);
  if (stamp.hlc <= held && stability.membership_history().covers(stamp.origin, stamp.hlc)) return;
  auto base = open_.record_at(key_);
  if (!core::has_seen(base, stamp)) journal(key, dead, std::move(base));
}

bool Collection::has_expired_unsent(core::BytesView dead) {
  const auto& stability = open_.storage().stability;
  if (stability.is_current()) return false;
  const auto* const record = transaction_.hold_record(dead);
  if (record == nullptr) return false;
  const auto key = core::split_element(dead);
  if (!key.is_share && record->head.stamp <= entry_.floor) return false;  // Deleted, not expired.
  const auto write = last_write_of(key, *record);
  return stability.is_of_absent_or_left(write) &&
         !stability.membership_history().was_received(write);
}

bool Collection::may_have_longer_ttl(core::BytesView dead) {
  const auto* const record = transaction_.hold_record(dead);
  if (record == nullptr || !has_expired_unsent(dead)) return false;
  return is_ttl_in_doubt(open_.storage().stability, core::split_element(dead), *record);
}

void Collection::replace_by_tombstone(core::BytesView key) {
  STARLING_ASSERT(core::split_element(key, key_.size()).suffix.empty());
  transaction_.replace_by_tombstone(key);
}

void Collection::stub_if_expired(core::BytesView element, std::uint64_t expired_by_ms) {
  const auto* const record = transaction_.hold_record(element);
  if (record == nullptr) return;
  auto stub = crdt::stub_of_element(element, record->head, record->value, 0, expired_by_ms);
  if (!stub) return;
  const auto changes = entry_.changes;
  open_.change_element(element, no_generation, [&](const crdt::Reading&) {
    transaction_.replace_by_stub(element, *std::move(stub));
  });
  entry_.changes = changes;  // Clients see no difference, so version() stays.
}

void Collection::journal_if_dead(core::BytesView key) {
  const auto* const record = transaction_.hold_record(key);
  if (record == nullptr) return;
  const auto ender = ended_by(key, *record);
  // A delete of this node has seen what is stored here. Its context is complete only at the commit.
  const bool is_seen = ender == key_ && !core::is_share(key) && open_.base() &&
                       open_.writer().has_written(open_.base()->stamp);
  if (ender && !is_seen) journal_dead(key, *record, *ender);
}

// Increments that a text hides: the text is no number, and its writer had not seen them.
void Collection::journal_gains(core::BytesView element) {
  const auto key = core::split_element(element);
  const bool is_number = key.kind == Kind::number;
  if (!entry_.has_shares) return;
  if (key.kind == Kind::scored) return;  // A score is always a number.
  const auto sum = is_number ? gain() : open_.read(element).gain;
  if (!sum) return;
  const auto* const text = transaction_.hold_record(is_number ? key_ : element);
  if (text == nullptr) return;
  // A text that is itself absent hides nothing.
  if (!text->head.is_live(now_ms_)) return;
  if (!is_number && is_hidden(key, *text)) return;
  const auto payload =
      is_number ? core::BytesView{text->value} : crdt::split_value(key, text->value).payload;
  if (crdt::Decimal::parse(payload)) return;  // The increments add to it.
  transaction_.each(crdt::range_of_element(element), Direction::forwards, 0, [&](const Row& row) {
    Reading one;
    one.add(core::split_element(row.key), row, entry_.floors(), now_ms_, open_.is_listed());
    if (one.gain) journal(row.key, record_of(row), *text);
    return true;
  });
}

void Collection::journal_withdrawn(core::BytesView key, core::Record lost,
                                   const core::RecordHead& withdrawal) {
  if (!lost.head.is_live(now_ms_)) return;
  const auto type = crdt::type_of(core::split_element(key).kind);
  auto winner = entry_.winner_to_journal(type, withdrawal.made(), now_ms_);
  // If this is only a part of the gain, the merger drops the entry for the whole.
  if (!winner && core::is_share(key))
    winner = entry_.winning_type() > type ? winner_for_journal().head.stamp : withdrawal.made();
  if (winner) journal(key, std::move(lost), {{.stamp = *winner}, {}, true});
}

// The increments of a string or field end with it. Its own record or its TTL record may come first.
void Collection::journal_gains_if_withdrawn(core::BytesView key, const core::RecordHead& head) {
  if (!entry_.has_shares || !head.is_amended() || core::is_share(key)) return;
  const auto split = core::is_element(key) ? core::split_element(key) : core::ElementKey{};
  const auto value = split.is_ttl ? split.first_generation() : head.stamp;
  // A withdrawal is an amendment that makes the value expire as of its own stamp.
  if (!value.origin || head.expiry_ms != crdt::end_if_withdrawn(value)) return;
  const bool is_string = key == key_ || split.kind == Kind::ttl;
  const auto element =
      is_string ? core::encode_element(key_, Kind::number, {}) : core::Bytes{split.element};
  const core::Range shares{core::encode_field_ttl(element, {value.hlc, {}}),
                           core::encode_field_ttl(element, {{value.hlc.value + 1}, {}})};
  transaction_.each(shares, Direction::forwards, 0, [&](const Row& row) {
    const auto share = core::split_element(row.key);
    Reading one;
    one.add(share, row, entry_.floors(), now_ms_, open_.is_listed());
    if (one.gain && share.first_generation() == value)
      journal_withdrawn(row.key, record_of(row), head);
    return true;
  });
}

// The record of a live row, without its amendment.
core::Record Collection::record_of(const Row& row) {
  return {{.stamp = row.stamp,
           .value_hash = merkle::value_hash(row.value),
           .kind = core::is_share(row.key) ? core::ChangeKind::increment : core::ChangeKind::write,
           .expiry_ms = row.expiry_ms},
          core::Bytes{row.value}};
}

// Stands in the journal for the type that hides the others.
core::Record Collection::winner_for_journal() const {
  return {{.stamp = entry_.of(entry_.winning_type()).newest}, {}, true};
}

std::optional<ports::KeyedRecord> Collection::reinstate_ttl_of(core::BytesView key,
                                                               const core::RecordHead& head) {
  const auto share = core::split_element(key, key_.size());
  if (!share.is_share || head.is_reset() || !core::holds(core::Guard::merge_reinstates_ttl))
    return std::nullopt;
  auto ttl = generations_.retired_ttl_of(share);
  if (!ttl) return std::nullopt;
  ttl->record.head = crdt::reinstated(ttl->record.head);
  stage(ttl->key, ttl->record);
  return ttl;
}

void Collection::stage_base(const core::Record& record) {
  open_.change_base(record, [&] { transaction_.stage(key_, record); });
  if (!record.is_bare) journal_gains(core::encode_element(key_, Kind::number, {}));
}

// Whether the record may be a hidden write that has arrived after the sweep for a type conflict.
bool Collection::may_need_withdrawal(core::BytesView key, const core::RecordHead& head) const {
  if (entry_.sweep.journaled_for == crdt::Type::none) return false;  // Any sweep is still to come.
  if (!entry_.has_two_types() || head.is_expired(now_ms_)) return false;
  return !key.starts_with(core::begin_of_elements(key_, crdt::kind_of(entry_.winning_type())));
}

void Collection::stage(core::BytesView key, const core::Record& record) {
  open_.mark_changed();
  if (may_need_withdrawal(key, record.head)) transaction_.sweeper().visit(key_);
  journal_gains_if_withdrawn(key, record.head);
  if (!core::is_element(key)) return stage_base(record);
  const auto split = core::split_element(key);
  if (split.kind == Kind::ttl) return stage_key_ttl(key, split.first_generation(), record);
  stage_element(key, split, record);
}

void Collection::stage_key_ttl(core::BytesView key, const core::Stamp& generation,
                               const core::Record& record) {
  const auto before = open_.end_of(generation);
  transaction_.stage(key, record);
  open_.note_ttl_record(generation);
  open_.follow_ttl(generation, before);
  open_.follow_base();
}

// The record is an element, a share, or the TTL record of a field.
void Collection::stage_element(core::BytesView key, const core::ElementKey& split,
                               const core::Record& record) {
  // It may replace a dead record that the sweep would have journaled.
  if (entry_.sweep.is_removing()) journal_if_dead(key);
  // The record may bring shares before the mark to life: those of its own generation, or those of
  // the field value that it amends or replaces.
  auto oldest = split.suffix.empty() ? no_generation : split.first_generation().hlc;
  if (split.suffix.empty() && split.kind == Kind::field && entry_.indexes.has_marks) {
    oldest = open_.head_at(key).value_or(record.head).stamp.hlc;
  }
  open_.change_element(split.element, oldest, [&](const Reading&) {
    transaction_.stage(key, record);
    if (split.is_share) {
      shares_.note(split);
    } else if (split.is_ttl) {
      entry_.has_ttl_records = entry_.has_element_shares = true;
    } else if (!record.head.tombstone) {
      entry_.has_elements = true;
      entry_.note_writer(record.head.stamp);  // Also if it has expired with its key.
    }
  });
  // A host that returns may bring the TTL of a field from below the horizon. Its increments must go
  // now, because the horizon cannot move until that host and this node agree on them.
  if (!split.is_share && crdt::End::of(record.head).is_final(open_.horizon())) open_.follow_base();
  if (split.is_ttl) return;
  // It has expired already, and the sweep that makes stubs has missed it.
  if (entry_.stubbed.up_to_ms != 0 && !record.head.tombstone && is_hidden(split, record))
    entry_.stubbed.up_to_ms = 0;
  // During a recount the winning type is unknown, so the sweep must journal hidden writes again.
  // Otherwise a write that another type hides is journaled here.
  if (entry_.sweep.is_counting()) entry_.sweep.journaled_for = crdt::Type::none;
  const bool is_of_other_type = entry_.has_two_types() && !entry_.sweep.is_counting() &&
                                entry_.type_at(now_ms_) > crdt::type_of(split.kind);
  if (is_of_other_type && record.head.is_live(now_ms_) && !is_hidden(split, record)) {
    journal(key, record, winner_for_journal());
  }
  if (split.kind == Kind::field || split.kind == Kind::number) journal_gains(split.element);
}

}
