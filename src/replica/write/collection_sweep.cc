// The work on one key that is done in the background, a part at a time. `sweeper` decides when.

#include <utility>
#include <vector>

#include "core/limits.h"
#include "replica/limits.h"
#include "replica/write/collection.h"
#include "replica/write/transaction.h"

namespace starling::replica {
namespace {

// Ends a part when it has enough rows, or enough bytes.
class Part {
 public:
  bool is_full() const { return rows_ >= core::limits::run_rows || bytes_ >= limits::run_bytes; }
  void add(std::size_t bytes) {
    ++rows_;
    bytes_ += bytes;
  }

 private:
  std::size_t rows_ = 0;
  std::size_t bytes_ = 0;
};

core::Range elements_from(core::BytesView base, const core::Bytes& from) {
  auto range = core::range_beginning(core::begin_of_elements(base));
  if (!from.empty()) range.begin = from;
  return range;
}

// Visits the next part of `range`. Returns where the part after it begins; empty: there is none.
core::Bytes visit_part(Transaction& transaction, const core::Range& range,
                       core::FunctionRef<void(const types::Row&)> visit) {
  Part part;
  core::Bytes next;
  transaction.each(range, core::Direction::forwards, 0, [&](const types::Row& row) {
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

bool Collection::sweep(SweepProgress& progress) {
  if (!is_stored_) return true;
  is_changed_ = true;
  if (entry_.is_clearing()) {
    clear_some(progress);
  } else if (entry_.is_counting) {
    count_some();
  } else if (entry_.is_removing) {
    remove_some(progress);
  } else if (entry_.has_old_indexes) {
    remove_old_indexes();
  } else if (entry_.needs_sweep()) {
    journal_hidden(progress);
  } else if (!reap()) {
    drop_if_unused();
    return true;
  }
  return false;
}

// Neither calls nor records of peers have come since the delete, so it has seen all these shares.
void Collection::clear_some(SweepProgress& progress) {
  auto part = elements_from(key_, progress.cleared_to);
  progress.cleared_to = visit_part(transaction_, part, [](const types::Row&) {});
  if (!progress.cleared_to.empty()) part.end = progress.cleared_to;
  take_shares(part, entry_.clears_up_to);
  if (!progress.cleared_to.empty()) return;
  // No share that began earlier has a gain now, so nothing comes back without this floor.
  entry_.clears_up_to = {};
  entry_.counted_above = entry_.floors_under(base_, now_ms_);
}

void Collection::count_some() {
  // Counting changes records, so it comes after the visit. The rows stay where they are.
  std::vector<std::pair<core::ElementKey, types::Reading>> found;
  Part part;
  core::Bytes next;
  each_reading(elements_from(key_, entry_.counted_to), 0,
               [&](const core::ElementKey& key, const types::Reading& reading) {
                 if (part.is_full()) {
                   next = key.element;
                   return false;
                 }
                 part.add(reading.long_name.size() + reading.payload.value_or("").size());
                 found.emplace_back(key, reading);
                 return true;
               });
  for (const auto& [key, reading] : found) count(key, reading);
  entry_.is_counting = !next.empty();
  entry_.counted_to = std::move(next);
}

// A base record that an expiry has made is in the cuts from its amendment on.
void Collection::remove_dead(core::BytesView key) {
  const auto& floor = entry_.dead.elements;
  const bool is_of_expiry =
      base_ && base_->stamp.origin == core::origin_of_expiry && base_->stamp.hlc == floor.hlc;
  const bool has_passed = base_ && storage_.index.has_passed(key_, *base_);
  transaction_.remove(key, is_of_expiry && !has_passed ? base_->made().hlc : floor.hlc);
}

void Collection::remove_some(SweepProgress& progress) {
  if (std::exchange(progress.removing, entry_.dead) != entry_.dead) progress.removed_to.clear();
  std::vector<core::Bytes> dead;
  progress.removed_to =
      visit_part(transaction_, elements_from(key_, progress.removed_to), [&](const auto& row) {
        if (entry_.dead.ends(core::is_share(row.key), row.stamp)) dead.emplace_back(row.key);
      });
  for (const auto& key : dead) {
    journal_if_dead(key);
    remove_dead(key);
  }
  if (!progress.removed_to.empty()) return;
  entry_.is_removing = false;
  entry_.has_uncounted &= entry_.counted_above.exceeds(entry_.dead);
}

// Removes the next part of the entries in `range`. Returns how many.
std::size_t Collection::remove_index_entries(const core::Range& range) {
  std::vector<core::Bytes> keys;
  visit_part(transaction_, range, [&](const types::Row& row) { keys.emplace_back(row.key); });
  for (const auto& key : keys) {
    transaction_.set_derived(key, std::nullopt, Transaction::Known::present);
  }
  return keys.size();
}

void Collection::remove_old_indexes() {
  const auto all = core::range_beginning(core::Bytes{core::index_prefix} + key_);
  entry_.has_old_indexes =
      remove_index_entries({all.begin, begin_of_index(core::Kind::field)}) > 0 ||
      remove_index_entries(
          {types::begin_of_index(key_, entry_.generation + 1, core::Kind::field), all.end}) > 0;
}

// Takes expired fields out of the count. False: there were none.
bool Collection::reap() {
  if (entry_.expiring == 0) return false;
  // Until the horizon has passed it, a field lives again if the clock is set back.
  auto passed = expired_fields();
  passed.end =
      std::min(passed.end, types::index_key(passed.begin, storage_.stability.horizon().ms() + 1));
  const auto reaped = remove_index_entries(passed);
  if (reaped == 0) return false;
  entry_.expiring -= std::min<std::uint64_t>(entry_.expiring, reaped);
  auto& fields = entry_.of(types::Type::hash).count;
  fields -= std::min<std::uint64_t>(fields, reaped);
  entry_.removed_at = std::max(entry_.removed_at, storage_.stability.horizon());
  return true;
}

void Collection::journal_hidden(SweepProgress& progress) {
  const auto type = entry_.newest_type();
  if (progress.journaled_to.empty() && type != types::Type::string && base_ &&
      base_->is_live(now_ms_)) {
    const auto* const string = transaction_.hold(key_, ports::Want::values);
    if (string != nullptr) journal(key_, string->record, winning_type());
  }
  progress.journaled_to =
      visit_part(transaction_, elements_from(key_, progress.journaled_to), [&](const auto& row) {
        const auto key = core::split_element(row.key);
        types::Reading reading;
        reading.add(key, row, entry_.counted_above, now_ms_);
        if (reading.is_live && types::type_of(key.kind) != type) {
          journal(row.key, record_of(row), winning_type());
        }
      });
  if (progress.journaled_to.empty()) entry_.journaled_for = type;
}

void Collection::drop_if_unused() {
  if (!entry_.has_two_types()) entry_.journaled_for = types::Type::none;
  // Until the horizon has passed it, a removal shows that the key was emptied: see before_creating.
  const bool tells_of_removal = entry_.removed_at > storage_.stability.horizon() &&
                                entry_.removed_at > entry_.counted_above.elements.hlc;
  if (!entry_.is_empty() || tells_of_removal) return;
  is_dropped_ = true;
  transaction_.each(elements_from(key_, {}), core::Direction::forwards, 0,
                    [this](const types::Row&) { return is_dropped_ = false; });
}

}
