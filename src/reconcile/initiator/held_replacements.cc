#include "reconcile/initiator/held_replacements.h"

#include <set>
#include <utility>

#include "core/assert.h"
#include "core/guards.h"
#include "core/limits.h"
#include "reconcile/common/size.h"
#include "reconcile/limits.h"
#include "stability/replacement.h"

namespace starling::reconcile {

void HeldReplacements::hold_back(Records& records, Side from, core::Cut present) {
  if (!core::holds(core::Guard::replacement_held)) return;
  auto& held = of(from);
  std::erase_if(records, [&](const ports::KeyedRecord& one) {
    if (!stability::is_replacement(one.key, one.record.head)) return false;
    const auto made = one.record.head.made();
    const bool is_wanted = state_ == State::collecting ||
                           (state_ == State::checking && core::cut_of(made.hlc) <= holds_until_ &&
                            !seen_.contains(made));
    const bool has_capacity =
        size() < limits::held_replacements_max && bytes_ < limits::held_replacement_bytes_max;
    // If this node's clock is behind, the second walk would not see the elements.
    const bool is_ahead = from == Side::theirs && core::cut_of(made.hlc) > present;
    if (is_wanted && has_capacity && !held.is_given_up && !is_ahead) {
      held.fetched.push_back(one);
      seen_.insert(made);
      bytes_ += size_of(one);
      fetched_at_ = present;
    } else if (state_ == State::collecting) {
      has_left_any_ = true;
    }
    return true;
  });
}

std::size_t HeldReplacements::size() const {
  return ours_.fetched.size() + ours_.due.size() + theirs_.fetched.size() + theirs_.due.size();
}

core::Cut HeldReplacements::begin_check(bool is_last) {
  STARLING_ASSERT(!has_due());
  for (auto* const held : {&ours_, &theirs_}) held->due = std::exchange(held->fetched, {});
  holds_until_ = is_last ? core::Cut{} : fetched_at_;
  state_ = State::checking;
  return fetched_at_;
}

std::vector<core::Range> HeldReplacements::ranges_to_check() const {
  static_assert(core::elements + 1 == core::spaces);
  // An element may be missing because a newer record in another space has removed it.
  std::set<core::Range> ranges;
  ranges.insert({core::Bytes{core::keys_begin}, core::begin_of_elements({})});
  for (const auto* const held : {&ours_, &theirs_}) {
    for (const auto& one : held->due)
      ranges.insert(core::range_beginning(core::begin_of_elements(one.key)));
  }
  return {ranges.begin(), ranges.end()};
}

HeldReplacements::Records HeldReplacements::release(Side from) {
  STARLING_ASSERT(state_ != State::collecting);
  state_ = State::releasing;
  auto& held = of(from).due;
  Records batch;
  std::size_t bytes = 0;
  while (!held.empty() && bytes < core::limits::batch_bytes_max &&
         batch.size() < core::limits::batch_records_max) {
    bytes += size_of(held.back());
    batch.push_back(std::move(held.back()));
    held.pop_back();
  }
  return batch;
}

}
