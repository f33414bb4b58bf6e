#include "replica/write/shares.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "core/assert.h"
#include "core/guards.h"
#include "core/limits.h"
#include "replica/limits.h"
#include "replica/write/transaction.h"

namespace starling::replica {

using core::Direction;
using core::Kind;
using crdt::Reading;
using crdt::Row;
using crdt::Type;

void Shares::note(const core::ElementKey& key) {
  entry_.has_shares = true;
  if (key.kind != Kind::number) {
    entry_.has_element_shares = true;
  } else if (entry_.untaken_from != core::Hlc{}) {
    // The next replacement must look back as far as this share.
    entry_.untaken_from = std::min(entry_.untaken_from, key.first_generation().hlc);
  }
}

// `since`: the stamp of the first increment, which the share keeps. `long_name`: the name of its
// element, which the value holds if it is too long for the key.
void Shares::write(core::BytesView key, core::BytesView long_name, core::Bytes payload,
                   const core::Stamp& since, const core::Stamp& now) {
  const auto generation = core::split_element(key, key_.size()).generation();
  core::Record record{{.stamp = since}};
  crdt::describe_share(record.head, payload, generation);
  record.value = crdt::share_value(long_name, std::move(payload));
  if (now != since) record.head.amended = now;
  transaction_.write_stamped(key, std::move(record));
}

// ---- incrementing -------------------------------------------------------------------------------

// A reset share is continued, too, unless a peer may have purged it. That peer would refuse the
// rumours of further increments, because the share's stamp lies below its horizon.
bool Shares::can_continue(const Row& share) const {
  if (entry_.floors().ends(true, share.stamp)) return false;
  if (!share.is_reset || !core::holds(core::Guard::purged_share_ends)) return true;
  const auto key = core::split_element(share.key, key_.size());
  const auto reset = crdt::Share::decode(crdt::split_value(key, share.value).payload);
  return reset && reset->added.last() > open_.storage().stability.highest_possible_horizon();
}

// Finds the share that this node continues in a generation. `key` names it with the series from the
// key metadata, and receives its real key. Null: there is none, or a record is not in memory.
// A corrupt share is skipped, because writing over it would replace the good copies of peers.
const core::Record* Shares::hold_own(core::Bytes& key, const core::Generation& generation) {
  if (!entry_.has_shares) return nullptr;
  // A counter's metadata remembers the series, so INCR needs no listing. Fields and scores find
  // their share among the rows that they have read anyway.
  if (core::split_element(key, key_.size()).kind == Kind::number) {
    if (entry_.own_series == 0) return nullptr;
    const auto* const stored = transaction_.hold_record(key);
    if (stored != nullptr && can_continue(Row::of(key, stored->value, stored->head))) return stored;
    // The series may be that of another generation.
    if (transaction_.has_cache_misses() || !entry_.has(generation)) return nullptr;
  }
  const core::Record* stored = nullptr;
  const auto own = core::range_beginning(key.substr(0, key.size() - sizeof entry_.own_series));
  transaction_.each(own, Direction::forwards, 0, [&](const Row& row) {
    if (can_continue(row)) stored = transaction_.hold_record(key = row.key);
    return stored == nullptr;
  });
  return stored;
}

void Shares::add(Type type, core::BytesView name, crdt::Amount amount,
                 const core::Generation& generation) {
  STARLING_ASSERT(type == Type::string || type == Type::hash || type == Type::zset);
  // A node has one share for each generation, so that each increment expires with its own.
  auto begin = crdt::element_key(key_, crdt::kind_of(type), name);
  entry_.has_element_shares |= type != Type::string;
  if (type == Type::hash) begin = generations_.field_generation_to_write(begin);
  const auto self = open_.storage().options.id;
  auto key = core::encode_share(begin, generation, self, entry_.own_series);
  // A replacement of the value may be in transit. Peers may be about to purge the record, so they
  // need a newer version than the one that they would compute.
  if (const auto ttl = generations_.retired_ttl_of(core::split_element(key, key_.size()));
      ttl && core::holds(core::Guard::write_reinstates_ttl)) {
    generations_.amend_ttl_record(ttl->key, ttl->record.head, core::ChangeKind::ttl_copy);
  }
  const auto* const stored = hold_own(key, generation);
  const auto first = core::split_element(key, key_.size()).first_generation().hlc;
  const auto made = stored != nullptr ? stored->head.made().hlc : core::Hlc{};
  // The stamp must follow the share's last change, and the beginning of its generations.
  const auto now =
      transaction_.stamp_above(std::max({open_.stamps_above(), made, generation.id.hlc, first}));
  if (stored == nullptr) {
    // The series is random, so the new share never meets one that this node has purged or
    // forgotten.
    key = core::encode_share(begin, generation, self, open_.writer().runs().random_at(now.hlc));
    if (!transaction_.pin_unused(key)) return;
  }
  const auto split = core::split_element(key, key_.size());
  open_.change_element(split.element, first, [&](const Reading&) {
    const auto before =
        stored != nullptr ? crdt::split_value(split, stored->value).payload : core::BytesView{};
    note(split);
    write(key, name, open_.writer().increment(before, split.kind, amount, now.hlc),
          stored != nullptr ? stored->head.stamp : now, now);
  });
}

// ---- resetting ----------------------------------------------------------------------------------

// Replaces the gains of the shares in `range`, also of expired ones.
void Shares::reset(const core::Range& range, core::Hlc begun_up_to) {
  if (!entry_.has_shares) return;
  std::vector<core::Bytes> keys;
  transaction_.each(range, Direction::forwards, 0, [&](const Row& row) {
    if (!row.is_reset && row.stamp.hlc <= begun_up_to && core::is_share(row.key)) {
      keys.emplace_back(row.key);
    }
    // With more shares than this, the call is refused as too large anyway.
    return keys.size() <= core::limits::call_records_max;
  });
  for (const auto& key : keys) take_all(key, TakenBy::command);
}

void Shares::take_all(core::BytesView key, TakenBy by) {
  const auto* const stored = transaction_.hold_record(key);
  if (stored == nullptr) return;
  const auto head = stored->head;
  const auto value = crdt::split_value(core::split_element(key), stored->value);
  auto share = crdt::Share::decode(value.payload);
  if (!share) return;
  if (by == TakenBy::withdrawal) {
    share->withdraw();
  } else {
    share->take_all();
  }
  write(key, value.long_name, share->encode(), head.stamp,
        transaction_.stamp_above(head.made().hlc));
}

// Expired increments are replaced too, because another host may have extended their TTL.
void Shares::reset_element(core::BytesView element) {
  auto range = crdt::range_of_element(element);
  auto mark = open_.mark_of(element);
  if (mark.live_from == core::Hlc{}) return reset(range);
  range.begin = core::encode_field_ttl(element, {mark.live_from, {}});
  reset(range);
  if (mark.untaken_from == mark.live_from) return;
  const core::Range expired{core::encode_field_ttl(element, {mark.untaken_from, {}}), range.begin};
  // The shares before the mark have expired, and may be very many. Then a sweep resets them.
  if (is_too_long_to_clear(expired)) {
    mark.is_clearing = entry_.sweep.clears_marked = true;
    transaction_.answer_after_sweep(key_);
  } else {
    reset(expired);
    mark.untaken_from = mark.live_from;
  }
  open_.set_mark(element, mark);
}

void Shares::take_planned(const history::Take& planned) {
  const auto* const stored = transaction_.hold_record(planned.key);
  if (stored == nullptr) return;
  const auto head = stored->head;
  const auto value = crdt::split_value(core::split_element(planned.key), stored->value);
  auto share = crdt::Share::decode(value.payload);
  if (!share) return;
  if (head.stamp != planned.stamp) return;           // It is not the share that the plan has seen.
  if (share->taken.includes(planned.up_to)) return;  // Another replacement has taken as much.
  share->take_up_to(planned.up_to);
  write(planned.key, value.long_name, share->encode(), head.stamp,
        transaction_.stamp_above(head.made().hlc));
}

void Shares::restore_take(const history::Take& taken) {
  const auto key = core::split_element(taken.key);
  const auto element = key.kind == core::Kind::number ? core::BytesView{taken.key} : key.element;
  open_.change_element(element, no_generation, [&](const auto&) { take_planned(taken); });
}

// Where the key may have shares with a gain.
core::Range Shares::range_with_gains() const {
  auto range = core::range_beginning(core::begin_of_elements(key_));
  range.begin = core::begin_of_elements(key_, Kind::field);
  if (entry_.has_element_shares) return range;
  const auto number = core::encode_element(key_, Kind::number, {});
  return {core::encode_field_ttl(number, {entry_.untaken_from, {}}), core::end_of_prefix(number)};
}

bool Shares::has_many() {
  if (!entry_.has_shares) return false;
  // A plain counter has few live shares, so only dead ones can make it worth a listing.
  const bool has_many_dead = entry_.dead_weight > limits::dead_shares_max * crdt::row_weight;
  if (!entry_.has_element_shares && !has_many_dead) return false;
  return is_too_long_to_clear(range_with_gains());
}

// The call cannot amend all shares in this range, beside those that it has amended already.
bool Shares::is_too_long_to_clear(const core::Range& range) {
  auto& left = transaction_.rows_to_clear();
  if (left == 0) return true;
  // Skips as many rows as the call may still amend. Any row after those is one too many.
  bool has_more = false;
  left -= transaction_.each(range, Direction::forwards, left, [&](const Row&) {
    has_more = true;
    return false;
  });
  return has_more;
}

}
