#include "replica/write/transaction.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "core/assert.h"
#include "core/guards.h"
#include "core/limits.h"
#include "crdt/stub.h"
#include "replica/limits.h"
#include "replica/write/sweeper.h"

namespace starling::replica {
namespace {

using core::Direction;
using ports::Presence;
using ports::Want;

constexpr std::size_t few_slots = 8;  // Searched one by one.
constexpr std::size_t ranges_wanted_bytes_max = 2 * 1024 * 1024;
constexpr std::size_t read_bytes_kept_max = 64 * 1024;
constexpr std::size_t spare_value_bytes_max = 128;

bool is_there(const ports::ReadResult& stored) {
  return stored.presence == Presence::found && !stored.record.head.tombstone;
}

// In an index, a listing goes on beyond the range. Otherwise a range that ends at "now" would need
// a new listing in each call.
core::Range range_to_list(core::BytesView begin, core::BytesView end, Direction direction) {
  core::Range range{core::Bytes{begin}, core::Bytes{end}};
  if (!begin.starts_with(core::index_prefix)) return range;
  const auto bytes = crdt::begin_of_index(core::base_of_derived(begin), 0, core::Kind{}).size();
  const auto index = begin.substr(0, bytes);
  if (index.size() < bytes || !end.starts_with(index)) return range;
  direction == Direction::forwards ? range.end = core::end_of_prefix(index) : range.begin = index;
  return range;
}

// A record that is only read is in neither the batch, nor the cuts, nor the rumours.
std::size_t memory_to_hold(core::BytesView key) { return memory_for(key) / 2; }

std::uint64_t work_to_find(core::BytesView key) {
  return limits::work_of_lookup + key.size() / limits::bytes_per_work;
}

[[gnu::cold]] void log_miscount(Storage& storage, core::BytesView base) {
  storage.notice(core::Severity::alarm, "miscount",
                 "the stored element count of key " + core::decode_key(base).value_or("") +
                     " was too low, so the key will be recounted; to check the other keys, run: "
                     "starling node verify");
}

core::Hlc made_of(const ports::ReadResult& stored) {
  return stored.presence == Presence::found ? stored.record.head.made().hlc : core::Hlc{};
}

}

void CacheMisses::add(RangeWanted wanted) {
  if (ranges_bytes > ranges_wanted_bytes_max || (!ranges.empty() && ranges.back() == wanted))
    return;
  ranges_bytes += sizeof wanted + wanted.range.begin.size() + wanted.range.end.size();
  ranges.push_back(std::move(wanted));
}

Transaction::Transaction(Storage& storage, Clock& clock, LocalWriter& writer, Sweeper& sweeper)
    : storage_{storage},
      clock_{clock},
      writer_{writer},
      sweeper_{sweeper},
      records_{storage.records} {}
Transaction::~Transaction() = default;

void Transaction::begin(Role role) {
  STARLING_ASSERT(!is_open_);
  is_open_ = true;
  role_ = role;
  now_ms_ = clock_.hlc().ms();
  date_ms_ = clock_.date().ms;
  has_read_unwritten_ = is_too_large_ = false;
  may_list_in_memory_ = true;
  work_ = rows_used_ = listed_ = 0;
  rows_to_clear_ = limits::cleared_per_call_max;
  being_cleared_.clear();
}

// ---- single records -----------------------------------------------------------------------------

const Transaction::Slots& Transaction::slots_by_key() {
  for (auto at = by_key_.size(); at < slots_.size(); ++at) {
    by_key_.emplace(slots_[at].pin.key(), &slots_[at]);
  }
  return by_key_;
}

[[gnu::flatten]] Transaction::Slot* Transaction::find(core::BytesView key) {
  if (last_ == nullptr || last_->pin.key() == key) return last_;
  if (slots_.size() > few_slots) {
    const auto at = slots_by_key().find(key);
    return at == by_key_.end() ? nullptr : at->second;
  }
  for (auto& slot : slots_) {
    if (slot.pin.key() == key) return &slot;
  }
  return nullptr;
}

void Transaction::note_miss(core::BytesView key) {
  has_misses_ = true;
  if (misses_.keys.empty()) misses_.first_key = key;
  if (misses_.keys.size() < core::limits::call_records_max) misses_.keys.emplace(key);
}

std::size_t Transaction::memory_max() const {
  return std::max(3 * limits::held_rows_bytes_least, storage_.options.recent_records_bytes);
}

void Transaction::refuse(Refusal why) {
  // An attempt with cache misses may have gone astray.
  if (!std::exchange(has_misses_, true)) misses_.refusal = why;
}

void Transaction::refuse_as_too_large() {
  is_too_large_ = true;
  refuse(Refusal::too_many_elements);
}

void Transaction::wait_for_count(core::BytesView base) {
  if (role_ == Role::upkeep) return;
  has_misses_ = true;
  misses_.count = base;
}

void Transaction::answer_after_sweep(core::BytesView base) {
  if (role_ == Role::newcomer)
    note_miss(base);  // Only a call that has waited can be answered later.
  being_cleared_.emplace_back(base);
}

Transaction::Slot* Transaction::pin(core::BytesView key, Want want, Known known) {
  if (!spend(work_to_find(key))) return nullptr;
  auto* const slot = find(key);
  if (slot != nullptr && slot->present().is_enough_for(want)) return slot;
  const bool is_of_elements = core::is_element(key) || core::is_derived(key);
  if (is_of_elements &&
      (elements_changed_ >= core::limits::call_records_max || element_memory_ > memory_max())) {
    refuse_as_too_large();
    return nullptr;
  }
  for (const auto& prefix : unused_) {
    if (spend(1) && key.starts_with(prefix)) known = Known::absent;
  }
  // The store has no TTL record for a value that this attempt has stamped: see note_unused().
  const auto is_ttl_of_new_value = [&] {
    if (!core::is_ttl_record(key)) return false;
    const auto ttl = core::split_element(key);
    const auto stamp = ttl.first_generation();
    const auto* const value = find(ttl.kind == core::Kind::ttl ? ttl.base : ttl.element);
    return stamp.origin == storage_.options.id && stamp.hlc.ms() >= now_ms_ && value != nullptr &&
           value->present().record.head.stamp == stamp &&
           value->pin.stored().record.head.stamp != stamp;
  };
  // A key that is being fetched must not change.
  const bool has_waited = role_ != Role::newcomer && records_.is_pinned(key);
  std::optional<RecordTable::Pin> pinned;
  if (has_waited || !storage_.pending_reads().is_waited_for(key)) {
    const auto presence = known == Known::absent ? Presence::absent : Presence::found;
    pinned = known == Known::nothing ? records_.pin(key, want) : records_.pin(key, {presence, {}});
    if (!pinned && is_ttl_of_new_value()) pinned = records_.pin(key, {Presence::absent, {}});
  }
  // The caller looks at a corrupt record after it has waited for it.
  const bool is_usable = pinned && (has_waited || pinned->stored().presence != Presence::corrupt);
  if (pinned && (!is_usable || slot != nullptr)) records_.unpin(*pinned);
  if (!is_usable) {
    note_miss(key);
    return nullptr;
  }
  if (slot != nullptr) return slot;
  spend(pinned->stored().record.value.size() / limits::bytes_per_work);
  if (is_of_elements) {
    ++element_slots_;
    element_memory_ += memory_to_hold(key);
  }
  return last_ = &slots_.emplace_back(*pinned);
}

const ports::ReadResult* Transaction::read(core::BytesView key, Want want) {
  if (const auto* const slot = last_ != nullptr ? find(key) : nullptr) {
    if (!slot->present().is_enough_for(want)) return hold(key, want);
    return spend(work_to_find(key)) ? show(*slot) : nullptr;
  }
  if (!spend(work_to_find(key))) return nullptr;
  if (role_ != Role::newcomer && records_.is_pinned(key)) {
    if (!records_.is_at_hand(key, want)) return hold(key, want);
    has_read_unwritten_ |= records_.is_unwritten(key);
    return &records_.pinned(key);
  }
  // Earlier operations that wait for this key go first.
  if (!storage_.pending_reads().is_waited_for(key) &&
      records_.read(key, want, read_, has_read_unwritten_)) {
    spend(read_.record.value.size() / limits::bytes_per_work);
    return &read_;
  }
  // The record may be in use without its value, or be known to be absent.
  if (records_.is_pinned(key) || records_.is_unwritten(key) || core::is_ttl_record(key))
    return hold(key, want);
  note_miss(key);
  return nullptr;
}

const ports::ReadResult* Transaction::hold(core::BytesView key, Want want) {
  const auto* const slot = pin(key, want);
  return slot == nullptr ? nullptr : show(*slot);
}

const core::Record* Transaction::hold_record(core::BytesView key) {
  const auto* const stored = hold(key, Want::values);
  return stored != nullptr && stored->presence == Presence::found ? &stored->record : nullptr;
}

const ports::ReadResult* Transaction::show(const Slot& slot) {
  has_read_unwritten_ |= records_.is_unwritten(slot.pin);
  return &slot.present();
}

std::vector<std::pair<core::Bytes, const ports::ReadResult*>> Transaction::siblings_of(
    core::BytesView key, Want want) {
  std::vector<std::pair<core::Bytes, const ports::ReadResult*>> siblings;
  if (records_.siblings().is_empty() || core::is_element(key)) return siblings;
  if (const auto* slot = find(key); slot != nullptr && slot->how == How::written) return siblings;
  for (auto& sibling_key : records_.siblings().of(key)) {
    const auto* const stored = hold(sibling_key, want);
    if (stored != nullptr && stored->presence == Presence::found) {
      siblings.emplace_back(std::move(sibling_key), stored);
    }
  }
  return siblings;
}

Collection& Transaction::collection(core::BytesView base) {
  if (const auto at = collections_.find(base); at != collections_.end()) return *at->second;
  if (collections_.size() >= core::limits::call_records_max) refuse_as_too_large();
  auto node = std::move(spare_collection_);
  if (node.empty()) node = collections_.extract(collections_.try_emplace(base).first);
  auto& made = node.mapped().emplace(storage_, clock_, writer_, *this, base, spare_buffers_);
  node.key() = made.open_key().key();
  return *collections_.insert(std::move(node)).position->second;
}

void Transaction::add_used_keys(const core::Range& range, std::vector<core::Bytes>& keys) {
  const auto add = [&](const auto& sorted) {
    for (auto at = sorted.lower_bound(range.begin); at != sorted.end() && at->first < range.end;
         ++at) {
      keys.emplace_back(at->first);
    }
  };
  add(slots_by_key());
  add(collections_);
}

// ---- ranges -------------------------------------------------------------------------------------

// The chunk with the first rows of `rest`. Null: it is not in memory.
RangeCache::Chunk* Transaction::chunk_at(const Span& rest, Direction direction, bool needs_rows) {
  if (!spend(work_to_find(rest.begin))) return nullptr;
  auto& ranges = records_.ranges();
  const auto start = direction == Direction::forwards ? rest.begin : rest.end;
  auto* chunk = ranges.find(start, direction);
  if (chunk != nullptr && (chunk->rows || !needs_rows)) return chunk;
  // The following chunks without rows go too. Otherwise a long walk would be retried for each.
  for (auto left = std::max<std::uint64_t>(rows_used_ / core::limits::chunk_rows, 1);
       chunk != nullptr && !chunk->rows && left > 0; --left) {
    const auto next = direction == Direction::forwards ? chunk->range.end : chunk->range.begin;
    ranges.forget(chunk->range.begin);
    chunk = rest.begin < next && next < rest.end ? ranges.find(next, direction) : nullptr;
  }
  auto gap = ranges.gap(range_to_list(rest.begin, rest.end, direction), direction);
  if (may_list_in_memory_ && listed_ < limits::listed_per_call_max) {
    const auto chunks = records_.list_now(gap, direction);
    listed_ += 8;
    for (const auto& listed : chunks) listed_ += std::max(listed->count, listed->bytes / 64);
    if (!chunks.empty()) return ranges.find(start, direction);
  }
  has_misses_ = true;
  misses_.add({std::move(gap), direction, needs_rows});
  return nullptr;
}

// Visits one range, chunk by chunk.
class Transaction::Walk {
 public:
  Walk(Transaction& transaction, Direction direction, std::uint64_t skip, Visit visit)
      : transaction_{transaction}, direction_{direction}, skip_{skip}, visit_{visit} {}

  // Returns how many rows are still to be left out.
  std::uint64_t over(const core::Range& range) {
    core::Bytes reached;  // The end of the last chunk, which may leave the cache.
    for (Span rest{range.begin, range.end}; rest.begin < rest.end;) {
      auto* chunk = transaction_.chunk_at(rest, direction_, skip_ < 2 * core::limits::chunk_rows);
      const bool is_skipped = chunk != nullptr && can_skip(*chunk, rest);
      if (chunk != nullptr && !is_skipped && !chunk->rows) {
        chunk = transaction_.chunk_at(rest, direction_, true);
      }
      if (chunk == nullptr || !charge(1)) break;
      const auto kept =
          chunk->shared_from_this();  // A visit may list other chunks, and drop this one.
      Span part{std::max<core::BytesView>(rest.begin, chunk->range.begin),
                std::min<core::BytesView>(rest.end, chunk->range.end)};
      if (is_skipped) {
        if (!skip_from(*chunk, rest, part)) break;
      } else if (!visit(*chunk, part)) {
        break;
      }
      if (part.begin == rest.begin && part.end == rest.end) break;
      direction_ == Direction::forwards ? rest.begin = reached = part.end
                                        : rest.end = reached = part.begin;
    }
    return skip_;
  }

 private:
  bool charge(std::uint64_t rows, std::size_t bytes = 0) {
    transaction_.rows_used_ += rows;
    return transaction_.spend(rows * limits::work_of_row + bytes / limits::bytes_per_work);
  }

  std::ranges::subrange<Slots::const_iterator> slots_in(const Span& range) const {
    if (transaction_.element_slots_ == 0) return {};
    const auto& slots = transaction_.slots_by_key();
    return {slots.lower_bound(range.begin), slots.lower_bound(range.end)};
  }

  bool can_skip(const RangeCache::Chunk& chunk, const Span& rest) const {
    return skip_ > 0 && skip_ >= chunk.count && rest.begin <= chunk.range.begin &&
           chunk.range.end <= rest.end && slots_in({chunk.range.begin, chunk.range.end}).empty();
  }

  // Leaves out this chunk, and as many further ones as possible. Extends `part` by these. False:
  // the walk ends.
  bool skip_from(const RangeCache::Chunk& chunk, const Span& rest, Span& part) {
    skip_ -= chunk.count;
    if (!slots_in(rest).empty()) return true;
    const bool is_forwards = direction_ == Direction::forwards;
    const auto [last, rows, chunks] = transaction_.records_.ranges().pass_from(
        chunk, is_forwards ? rest.end : rest.begin, direction_, skip_);
    skip_ -= rows;
    is_forwards ? part.end = last->range.end : part.begin = last->range.begin;
    return charge(chunks);
  }

  // False: the walk ends.
  bool visit(const RangeCache::Chunk& chunk, const Span& part) {
    const auto cached = chunk.rows_in(part.begin, part.end);
    const auto slots = slots_in(part);
    if (slots.empty()) return visit(cached.size(), [&](auto at) { return cached[at].row(); });
    if (skip_ > cached.size()) {  // Counting the rows is much cheaper than merging them.
      std::uint64_t count = cached.size();
      for (const auto& [key, slot] : slots) {
        if (!charge(1)) return false;
        if (slot->how == How::unchanged) continue;
        if (is_there(slot->after)) ++count;
        if (std::ranges::binary_search(cached, key, {}, [](auto& row) { return row.key(); }))
          --count;
      }
      if (skip_ >= count) {
        skip_ -= count;
        return true;
      }
    }
    std::vector<crdt::Row> rows;
    auto next = cached.begin();
    std::uint64_t changes = 0;
    for (const auto& [key, slot] : slots) {
      ++changes;
      if (slot->how == How::unchanged) continue;
      for (; next != cached.end() && next->key() <= key; ++next) {
        if (next->key() != key) rows.push_back(next->row());
      }
      const auto& [head, value, is_bare, context] = slot->after.record;
      if (is_there(slot->after)) rows.push_back(crdt::Row::of(key, value, head));
    }
    for (; next != cached.end(); ++next) rows.push_back(next->row());
    return charge(changes / 8) && visit(rows.size(), [&](auto at) { return rows[at]; });
  }

  bool visit(std::size_t count, const auto& row_at) {
    const auto skipped = std::min<std::uint64_t>(skip_, count);
    skip_ -= skipped;
    for (auto at = skipped; at < count; ++at) {
      const auto row = row_at(direction_ == Direction::forwards ? at : count - 1 - at);
      if (!charge(1, row.key.size() + row.value.size()) || !visit_(row)) return false;
    }
    return true;
  }

  Transaction& transaction_;
  Direction direction_;
  std::uint64_t skip_;
  Visit visit_;
};

std::uint64_t Transaction::each(const core::Range& range, Direction direction, std::uint64_t skip,
                                Visit visit) {
  if (skip > 0 || element_slots_ < core::limits::chunk_rows)
    return skip - Walk{*this, direction, skip, visit}.over(range);
  each_behind_emptied(range, direction, visit);
  return 0;
}

// Begins where the last walk from this end has found its first row. Otherwise each pop of a long
// transaction would step over the rows that all earlier ones have removed.
void Transaction::each_behind_emptied(const core::Range& range, Direction direction, Visit visit) {
  constexpr std::size_t emptied_max = 32;
  const bool is_forwards = direction == Direction::forwards;
  const auto is_at_start = [&](const core::Range& one) {
    return is_forwards ? one.begin == range.begin : one.end == range.end;
  };
  auto rest = range;
  if (const auto known = std::ranges::find_if(emptied_, is_at_start); known != emptied_.end()) {
    is_forwards ? rest.begin = known->end : rest.end = known->begin;
  }
  if (rest.is_empty()) return;
  bool is_first = true;
  const auto note_first = [&](const crdt::Row& row) {
    if (std::exchange(is_first, false)) {
      std::erase_if(emptied_, is_at_start);
      if (emptied_.size() == emptied_max) emptied_.erase(emptied_.begin());
      auto& before = emptied_.emplace_back(range);
      is_forwards ? before.end = row.key : before.begin = core::Bytes{row.key} + '\0';
    }
    return visit(row);
  };
  Walk{*this, direction, 0, note_first}.over(rest);
}

std::uint64_t Transaction::count(const core::Range& range) {
  return each(range, Direction::forwards, ~std::uint64_t{0}, [](const crdt::Row&) { return true; });
}

core::Bytes Transaction::first_key(const core::Range& range, Direction direction) {
  core::Bytes key;
  each(range, direction, 0, [&](const crdt::Row& row) {
    key = row.key;
    return false;
  });
  return key;
}

std::optional<core::Bytes> Transaction::derived(core::BytesView key) {
  const auto* const entry = hold_record(key);
  if (entry == nullptr) return std::nullopt;
  return entry->value;
}

// The prefix has a stamp of this attempt, so the store has no key with it. Asking the disk would
// never end, because the next attempt has another stamp.
void Transaction::note_unused(const core::Bytes& prefix) {
  unused_.push_back(prefix);
  ports::Listing nothing;
  nothing.covered = core::range_beginning(prefix);
  records_.ranges().fill(nothing, {});
}

// ---- changing -----------------------------------------------------------------------------------

core::Stamp Transaction::stamp_above(core::Hlc floor) {
  const auto stamp = writer_.issue_above(floor);
  if (!stamp) refuse(Refusal::record_ahead);
  return stamp.value_or(core::Stamp{floor, storage_.options.id});
}

void Transaction::keep_max_ttl(core::BytesView key, core::RecordHead& head) {
  const auto ttl = storage_.max_ttl.of(key, head.stamp.hlc);
  if (!ttl || head.tombstone) return;
  if (!core::is_element(key)) {
    // Stamps may be ahead of the clock that TTLs follow.
    head.expiry_ms = ttl->expiry_for(std::min(head.stamp.hlc.ms(), now_ms_), head.expiry_ms);
  } else if (!core::is_share(key)) {  // A new element or share has the deadline of its generation.
    head.expiry_ms = ttl->expiry_for(head.stamp.hlc.ms(), head.expiry_ms);
  }
}

// A mirrored record with a local stamp would hide the members' one.
void Transaction::check_own_key(core::BytesView key, const core::Record& record) {
  if (const auto why = storage_.own_keys.refusal_of(key, record)) refuse(*why);
}

const core::Record* Transaction::change(Slot& slot, How how, core::Record&& after,
                                        Presence presence) {
  const auto& key = slot.pin.key();
  const bool was_there = is_there(slot.present()) && !storage_.records.dead().counts_as_expired(
                                                         key, slot.present().record.head);
  std::erase_if(emptied_, [&](const core::Range& one) { return one.contains(key); });
  const auto is_own = [](How one) { return one == How::written || one == How::amended; };
  if (is_own(how) && !is_own(slot.how)) own_.push_back(&slot);
  if (storage_.options.is_satellite && is_own(how)) check_own_key(key, after);
  if (slot.how == How::unchanged && (core::is_element(key) || how == How::derived)) {
    ++elements_changed_;
    element_memory_ += memory_for(key) - memory_to_hold(key);
  }
  // APPEND and the like reuse the bytes that the attempt has written before.
  spend((after.value.size() - std::min(after.value.size(), slot.bytes)) / limits::bytes_per_work);
  slot.how = how;
  slot.after.presence = presence;
  slot.after.record = std::move(after);
  if (is_own(how)) keep_max_ttl(key, slot.after.record.head);
  bytes_ -= std::exchange(slot.bytes, key.size() + slot.after.record.value.size());
  bytes_ += slot.bytes;
  if (core::is_element(key) || how == How::derived) {
    ++rows_used_;
  } else if (was_there != is_there(slot.after)) {
    bases_added_[core::space_of(key)] += was_there ? ~std::uint64_t{0} : 1;
  }
  return &slot.after.record;
}

const core::Record* Transaction::write(core::BytesView key, core::Record&& record,
                                       core::Hlc floor) {
  if (!records_.siblings().is_empty()) {
    for (const auto& [sibling_key, stored] : siblings_of(key, Want::heads)) {
      floor = std::max(floor, made_of(*stored));
    }
  }
  auto* const slot = pin(key, Want::heads);
  if (slot == nullptr) return nullptr;
  record.head.stamp = stamp_above(std::max(floor, made_of(slot->present())));
  if (slot->how == How::written) {
    for (const auto& seen : slot->after.record.context) core::add_to(record.context, seen);
  }
  return change(*slot, How::written, std::move(record));
}

const core::Record* Transaction::amend(core::BytesView key, std::uint64_t expiry_ms,
                                       core::Hlc floor) {
  auto* const slot = pin(key, Want::values);
  if (slot == nullptr) return nullptr;
  const auto stamp = stamp_above(std::max(floor, made_of(slot->present())));
  auto record =
      slot->how == How::unchanged ? slot->pin.stored().record : std::move(slot->after.record);
  record.head.amend(core::ChangeKind::ttl_change, stamp);
  record.head.expiry_ms = expiry_ms;
  // A moved record keeps its head, which change() compares.
  return change(*slot, slot->how == How::written ? How::written : How::amended, std::move(record));
}

void Transaction::write_stamped(core::BytesView key, core::Record record) {
  auto* const slot = pin(key, Want::heads);
  if (slot == nullptr) return;
  if (clock_.is_future(slot->present().record.head.made().hlc)) refuse(Refusal::record_ahead);
  change(*slot, How::amended, std::move(record));
}

std::optional<core::Bytes> Transaction::take_written_value(core::BytesView key) {
  auto* const slot = find(key);
  if (slot == nullptr || slot->how != How::written) return std::nullopt;
  return std::exchange(slot->after.record.value, {});
}

bool Transaction::set_written_expiry(core::BytesView key, std::uint64_t expiry_ms) {
  auto* const slot = find(key);
  if (slot == nullptr || slot->how != How::written) return false;
  slot->after.record.head.expiry_ms = expiry_ms;
  keep_max_ttl(key, slot->after.record.head);
  if (storage_.options.is_satellite) check_own_key(key, slot->after.record);
  return true;
}

bool Transaction::withhold(core::BytesView key) {
  auto* const slot = pin(key, Want::heads);
  if (slot == nullptr) return false;
  if (slot->how == How::written) return true;  // Only the last version of an attempt is stored.
  const auto call_bytes = bytes_ + own_.size() * core::record_header_bytes_max;
  if (!writer_.can_withhold(slot->present().record.head, call_bytes)) return false;
  return slot->is_withheld = true;
}

void Transaction::defer_delete(core::BytesView base) {
  if (auto* const slot = pin(base, Want::heads)) slot->has_deferred_delete = true;
}

bool Transaction::has_deferred_delete(core::BytesView base) {
  const auto* const slot = find(base);
  return slot != nullptr && slot->has_deferred_delete && slot->how != How::written;
}

void Transaction::stage(core::BytesView key, core::Record record) {
  if (auto* const slot = pin(key, Want::heads)) change(*slot, How::staged, std::move(record));
}

void Transaction::remove(core::BytesView key, const core::Stamp& ended_at) {
  if (auto* const slot = pin(key, Want::heads))
    change(*slot, How::removed, {{.stamp = ended_at}}, Presence::absent);
}

void Transaction::replace_by_tombstone(core::BytesView key) {
  auto* const slot = pin(key, Want::heads);
  if (slot == nullptr || !is_there(slot->present())) return;
  const auto& element = slot->present().record;
  change(*slot, How::tombstoned,
         {.head = crdt::placeholder_for(element.head), .context = element.context});
}

void Transaction::replace_by_stub(core::BytesView key, core::Bytes stub) {
  auto* const slot = pin(key, Want::heads);
  if (slot == nullptr || !is_there(slot->present())) return;
  change(*slot, How::stubbed, {slot->present().record.head, std::move(stub)});
}

void Transaction::set_derived(core::BytesView key, std::optional<core::Bytes> value, Known known) {
  // An attempt with cache misses may be wrong about what is stored, and the cache would keep that.
  if (has_misses_ && known != Known::nothing) return;
  auto* const slot = pin(key, Want::values, known);
  if (slot == nullptr) return;
  const auto presence = value ? Presence::found : Presence::absent;
  change(*slot, How::derived, {{}, std::move(value).value_or(core::Bytes{})}, presence);
}

std::uint64_t Transaction::keys_added(core::Space database) {
  if (!spend(collections_.size())) return 0;
  auto added = bases_added_[database];
  for (const auto& [base, collection] : collections_) {
    if (core::space_of(base) != database) continue;
    added += static_cast<std::uint64_t>(collection->open_key().keys_added());
  }
  return added;
}

// ---- ending -------------------------------------------------------------------------------------

void Transaction::flush_collections() {
  for (auto& [base, collection] : collections_) collection->open_key().flush();
  if (own_.size() > 1 && !has_misses_) mark_replacements();
}

// See stability/replacement.h.
void Transaction::mark_replacements() {
  const auto is_delete = [](const Slot* slot) {
    return slot->how == How::written && slot->after.record.head.tombstone &&
           !core::is_element(slot->pin.key());
  };
  for (auto* const base : own_ | std::views::filter(is_delete)) {
    if (!has_collection(base->pin.key()) || !core::holds(core::Guard::replacement_last)) continue;
    auto& tombstone = base->after.record.head;
    const auto prefix = core::begin_of_elements(base->pin.key());
    std::vector<core::RecordHead*> taken_shares;
    bool has_elements = false;
    for (auto at = slots_by_key().lower_bound(prefix);
         at != by_key_.end() && at->first.starts_with(prefix); ++at) {
      if (at->second->how != How::written && at->second->how != How::amended) continue;
      auto& head = at->second->after.record.head;
      if (head.made() > tombstone.stamp) {
        has_elements |= !head.tombstone;
      } else if (head.is_amended() && core::is_share(at->first)) {
        taken_shares.push_back(&head);
      }
    }
    if (!has_elements) continue;
    // An old element may consist of shares only, so these end after the new elements, too.
    for (auto* const share : taken_shares) share->amended = stamp_above(share->made().hlc);
    tombstone.amend(core::ChangeKind::replacement, stamp_above(tombstone.made().hlc));
  }
}

void Transaction::note_call() {
  std::size_t bytes = 0;
  for (const auto* const slot : own_) bytes += slot->bytes + core::record_header_bytes_max;
  writer_.note_call(own_.front()->after.record.head.made().hlc, bytes);
}

core::Hlc Transaction::apply() {
  STARLING_ASSERT(!has_misses_);
  // Rumours leave in the order of their stamps.
  const auto made = [](const Slot* slot) { return slot->after.record.head.made().hlc; };
  if (own_.size() > 1) {
    std::ranges::sort(own_, {}, made);
    note_call();
  }
  const auto written = own_.empty() ? core::Hlc{} : made(own_.back());
  for (auto* const slot : own_) {
    const auto before = slot->pin.stored().record.head.stamp.hlc;
    writer_.store_own(slot->pin, std::move(slot->after.record), slot->how == How::written);
    if (slot->is_withheld) writer_.unsent().withhold(before, writer_.last_stamp());
  }
  if (element_slots_ == 0 && !own_.empty()) {
    // Moving a string usually leaves it the memory of its target.
    auto& left = own_.back()->after.record.value;
    left.clear();
    if (left.capacity() <= spare_value_bytes_max) spare_value_.swap(left);
  }
  if (element_slots_ > 0) {
    for (auto& [pin, how, after, bytes, is_deferred, is_withheld] : slots_) {
      if (how == How::removed) {
        writer_.keep_context_of_removed(pin.key(), pin.stored().record);
        records_.remove_pinned(pin.key(), after.record.head.stamp);
      }
      if (how == How::tombstoned) {
        // The tombstone would lose a merge against the element, so that must leave first.
        records_.remove_pinned(pin.key());
        records_.merge_in(pin.key(), std::move(after.record));
      }
      if (how == How::stubbed) records_.write_stub(pin, std::move(after.record.value));
      if (how == How::derived) records_.write_derived(pin, std::move(after));
    }
  }
  for (auto& conflict : conflicts_) storage_.journal(std::move(conflict));
  for (const auto& [base, collection] : collections_) {
    const auto& open = collection->open_key();
    storage_.counters.stream_entries_dropped += collection->stream_state().entries_dropped;
    if (open.is_miscounted()) log_miscount(storage_, base);
    // Without metadata, the purge of the base record would leave no trace.
    if (open.is_dropped() && open.base()) records_.recorder().keep_trace(base, *open.base());
    if (open.is_changed() && !open.is_dropped() &&
        (open.entry().needs_sweep() || open.has_only_expired() ||
         open.entry().needs_stubs(sweeper_.stub_bound_ms()))) {
      sweeper_.visit(base, open.entry().sweep.removes_passed || open.is_revived());
    }
  }
  close();
  return written;
}

void Transaction::drop(CacheMisses* misses) {
  if (has_misses_ && misses != nullptr) {
    misses->keys.merge(misses_.keys);
    misses->first_key = std::move(misses_.first_key);
    for (auto& range : misses_.ranges) misses->add(std::move(range));
    if (misses_.count) misses->count = std::move(misses_.count);
    if (misses_.refusal) misses->refusal = misses_.refusal;
  }
  if (std::exchange(has_misses_, false)) misses_ = {};
  close();
}

core::Hlc Transaction::close() {
  is_open_ = false;
  if (read_.record.value.capacity() > read_bytes_kept_max) core::Bytes{}.swap(read_.record.value);
  if (last_ != nullptr || !collections_.empty()) clear();
  if (listed_ > 0) records_.limit_ranges();  // A turn may have many such attempts.
  return {};
}

void Transaction::clear() {
  for (const auto& slot : slots_) records_.unpin(slot.pin);
  if (slots_.size() > core::limits::slice_keys) {
    std::deque<Slot>{}.swap(slots_);
    std::vector<Slot*>{}.swap(own_);
  }
  slots_.clear();
  emptied_.clear();
  last_ = nullptr;
  own_.clear();
  if (!by_key_.empty()) by_key_.clear();
  if (!collections_.empty()) {
    conflicts_.clear();
    unused_.clear();
    spare_collection_ = collections_.extract(collections_.begin());
    spare_collection_.mapped()->open_key().hand_over(spare_buffers_);
    spare_collection_.mapped().reset();
    collections_.clear();
  }
  if (element_memory_ > limits::large_call_bytes) storage_.on_large_call(element_memory_);
  element_slots_ = elements_changed_ = element_memory_ = bytes_ = 0;
  bases_added_ = {};
}

}
