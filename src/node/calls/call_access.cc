#include "node/calls/call_access.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"
#include "core/siblings.h"
#include "crdt/element.h"
#include "node/calls/key_listings.h"

namespace starling::node {
namespace {

using crdt::Type;
using ports::Want;

core::Stamp last_change_of(const core::Record* record, std::uint64_t now_ms) {
  const bool counts = record != nullptr && !record->head.is_expired(now_ms);
  return counts ? record->head.made() : core::Stamp{};
}

// Adds the TTLs of concurrent strings, which Collection::state() ignores.
KeyState state_with_siblings(replica::Collection& collection) {
  auto state = collection.state();
  if (state.type != Type::string) return state;
  if (const auto combined = collection.generations().longest_combined())
    state.expiry_ms = crdt::later_end(state.expiry_ms, combined->expiry_ms);
  return state;
}

}

void CallAccess::begin(const LocalCall& call, const AttemptTerms& terms) {
  call_ = &call;
  terms_ = terms;
  keeps_answer_ = is_dropped_ = is_postponed_ = is_locked_out_ = needs_key_count_ = false;
  runs_once_.reset();
  unlisted_.reset();
  added_.clear();
  added_bytes_ = 0;
  made_.reset();
  if (storage_.options.is_satellite) members_ms_ = clock_.members_time_if_apart();
  if (split_call_.is_idle()) return;
  for (const auto& key : call.keys) check_lock(key);
}

void CallAccess::split(core::FunctionRef<SplitPlan()> make_plan) {
  STARLING_ASSERT(call_->is_write && !is_part());
  if (has_cache_misses() && transaction_.refusal() != Refusal::too_many_elements) return;
  if (terms_.waiting == nullptr) {
    postpone();
  } else if (split_call_.is_idle()) {
    plan_ = make_plan();
  } else {
    is_locked_out_ = true;
  }
}

bool CallAccess::runs_once() const {
  if (members_ms_) return false;  // A call that check_lead() refuses runs twice.
  if (!runs_once_) {
    runs_once_ = !call_->may_run_again &&
                 std::ranges::all_of(call_->keys, [this](auto& key) { return is_plain(key); });
  }
  return *runs_once_;
}

bool CallAccess::add_key(core::BytesView key) {
  check_lock(key);
  const bool was_in_use = storage_.records.is_pinned(key);
  const auto* const stored = transaction_.hold(key, call_->want);
  if (stored == nullptr || was_in_use || stored->record.value.empty()) return stored != nullptr;
  added_.emplace_back(key);
  added_bytes_ += stored->record.value.size();
  if (added_bytes_ <= terms_.bytes_free) return true;
  // Large values count as missing, even if they are in memory: then the call waits for its turn.
  for (const auto& added : std::exchange(added_, {})) transaction_.note_miss(added);
  return false;
}

// ---- reading ------------------------------------------------------------------------------------

std::optional<KeyPage> CallAccess::list_keys(const KeyQuery& query) {
  const auto listings = terms_.waiting != nullptr ? terms_.waiting->listings.lock() : nullptr;
  auto page = listings ? listings->page(query) : std::nullopt;
  if (!page) {
    // An attempt with cache misses may have gone astray, and ask for anything.
    if (!has_cache_misses()) unlisted_ = query;
    transaction_.note_listing_miss();
    return std::nullopt;
  }
  auto& keys = page->keys;
  transaction_.add_used_keys({query.range.begin, page->end}, keys);
  std::ranges::sort(keys);
  keys.erase(std::ranges::unique(keys).begin(), keys.end());
  return page;
}

bool CallAccess::is_mirrored(core::BytesView key) const {
  return core::space_of(key) < core::databases && !storage_.own_keys.contains(key);
}

void CallAccess::check_lead(core::BytesView key, const core::RecordHead& head) {
  if (head.is_live(*members_ms_) && !head.is_live(now_ms()) && is_mirrored(key))
    transaction_.refuse(Refusal::expired_early);
}

void CallAccess::check_lead(const Collection& whole) {
  const auto& open = whole.open_key();
  if (!is_mirrored(open.key())) return;
  if (open.entry().hidden_since_ms > *members_ms_) transaction_.refuse(Refusal::expired_early);
  // Fields that have expired are counted until they are reaped.
  const auto& counts = open.entry().counts;
  if (counts.expiring == 0 || now_ms() < counts.first_expiry_ms) return;
  // That is only a lower bound, which stays when a TTL is renewed.
  const auto index = open.begin_of_index(core::Kind::field);
  const core::Range within_lead{crdt::index_key(index, *members_ms_ + 1),
                                crdt::index_key(index, now_ms() + 1)};
  if (!transaction_.first_key(within_lead, core::Direction::forwards).empty())
    transaction_.refuse(Refusal::expired_early);
}

const core::Record* CallAccess::base_of(core::BytesView key, Want want) {
  check_lock(key);
  const auto* const stored = transaction_.read(key, want);
  if (stored == nullptr) return nullptr;
  // A read must not answer "absent": the next attempt is refused.
  if (stored->presence == ports::Presence::corrupt && !call_->is_write) transaction_.note_miss(key);
  return stored->presence == ports::Presence::found ? &stored->record : nullptr;
}

std::vector<const core::Record*> CallAccess::concurrent_writes(core::BytesView key, Want want) {
  std::vector<const core::Record*> writes;
  for (const auto& [sibling_key, stored] : transaction_.siblings_of(key, want)) {
    writes.push_back(&stored->record);
  }
  const auto* const base = writes.empty() ? nullptr : base_of(key, want);
  if (base != nullptr) writes.push_back(base);
  return writes;
}

const core::Record* CallAccess::string_of(core::BytesView key, Want want) {
  const auto& rules = storage_.conflict_rules();
  const auto* const rule = storage_.records.siblings().is_empty() ? nullptr : rules.rule_for(key);
  if (rule != nullptr) {
    if (const auto writes = concurrent_writes(key, want); !writes.empty()) {
      for (const auto* write : writes) {
        spend(write->value.size() / replica::limits::bytes_per_work);
        if (members_ms_) check_lead(key, write->head);
      }
      made_ = rules.read(*rule, core::survivors(writes), now_ms(), want == Want::values);
      return made_ ? &*made_ : nullptr;
    }
  }
  // Without a rule the newest write wins. If it was a delete, it may have been purged.
  const auto* const base = base_of(key, want);
  if (members_ms_ && base != nullptr) check_lead(key, base->head);
  return base != nullptr && base->head.is_live(now_ms()) ? base : nullptr;
}

const core::Record* CallAccess::get(core::BytesView key) {
  if (is_plain(key)) return string_of(key, call_->want);
  auto& whole = collection(key);
  const auto state = state_with_siblings(whole);
  if (state.type > Type::string) return nullptr;
  const auto gain = whole.gain();
  const auto* const string = string_of(key, call_->want);
  if (!gain) return string;
  auto sum =
      crdt::sum_of(string ? std::optional<core::BytesView>{string->value} : std::nullopt, *gain);
  if (!sum) return string;
  made_ = core::Record{{.expiry_ms = state.expiry_ms}, *std::move(sum)};
  return &*made_;
}

KeyState CallAccess::describe(core::BytesView key) {
  if (!is_plain(key)) {
    if (const auto state = state_with_siblings(collection(key)); state.type != Type::none)
      return state;
  }
  const auto* const string = string_of(key, Want::heads);
  return string == nullptr ? KeyState{} : KeyState{Type::string, string->head.expiry_ms};
}

replica::KeyWatch CallAccess::watch(core::BytesView key) {
  return storage_.records.client_watches().watch(key);
}

core::Stamp CallAccess::last_change(core::BytesView key) {
  auto writes = concurrent_writes(key, Want::heads);
  // The sum changes whenever a write comes, goes or expires, or may be combined differently.
  core::Stamp state;
  if (writes.empty()) {
    writes.push_back(base_of(key, Want::heads));
  } else {
    state.origin.value = rule_changes_;
  }
  for (const auto* write : writes) {
    const auto stamp = last_change_of(write, now_ms());
    state.hlc.value += stamp.hlc.value;
    state.origin.value += stamp.origin.value;
  }
  state.hlc.value += storage_.records.client_watches().writes_of(key);
  if (!is_plain(key)) state.origin.value += collection(key).version();
  return state;
}

core::Bytes CallAccess::take_value(core::BytesView key) {
  if (auto written = is_plain(key) ? transaction_.take_written_value(key) : std::nullopt) {
    return *std::move(written);
  }
  const auto* const string = get(key);
  const bool may_copy =
      string != nullptr && spend(string->value.size() / replica::limits::bytes_per_work);
  return may_copy ? string->value : core::Bytes{};
}

// ---- changing -----------------------------------------------------------------------------------

void CallAccess::replace(core::BytesView key, core::Record&& base) {
  check_lock(key);
  STARLING_ASSERT(call_->is_write);
  if (is_plain(key)) {
    transaction_.write(key, std::move(base));
  } else {
    collection(key).replace(std::move(base));
  }
}

void CallAccess::put(core::BytesView key, core::Bytes value, std::uint64_t expiry_ms) {
  replace(key, {{.expiry_ms = expiry_ms}, std::move(value)});
}

bool CallAccess::erase(core::BytesView key) {
  const bool was_there = describe(key).type != Type::none;
  // Siblings go even if the key reads as absent now: another rule could show them again.
  if (was_there || !transaction_.siblings_of(key, Want::heads).empty()) {
    replace(key, {{.tombstone = true}});
  } else {
    transaction_.defer_delete(key);
  }
  return was_there;
}

// Another node may be incrementing a number. Then its TTL concerns more than this record.
void CallAccess::amend_string(core::BytesView key, std::uint64_t expiry_ms) {
  const auto* const string = transaction_.hold(key, Want::values);
  if (string == nullptr) return;
  if (core::space_of(key) < core::databases && crdt::Decimal::parse(string->record.value)) {
    collection(key).amend(expiry_ms);
  } else {
    transaction_.amend(key, expiry_ms);
  }
}

bool CallAccess::amend(core::BytesView key, std::uint64_t expiry_ms) {
  STARLING_ASSERT(call_->is_write);
  if (describe(key).type == Type::none) return false;
  if (!is_plain(key) && collection(key).state().type != Type::none) {
    collection(key).amend(expiry_ms);
  } else if (const auto* base = base_of(key, Want::heads); base && base->head.is_live(now_ms())) {
    if (!transaction_.set_written_expiry(key, expiry_ms)) amend_string(key, expiry_ms);
  }
  // Amends every concurrent write, so that a delete that had seen them all removes them all.
  for (const auto& [sibling_key, stored] : transaction_.siblings_of(key, Want::values)) {
    const auto& sibling = stored->record;
    if (!sibling.head.is_live(now_ms())) continue;
    if (crdt::Decimal::parse(sibling.value)) {
      collection(key).generations().amend_sibling(sibling_key, sibling.head.stamp, expiry_ms);
    } else {
      transaction_.amend(sibling_key, expiry_ms);
    }
  }
  return true;
}

std::optional<Refused> CallAccess::refusal(bool needs_space) const {
  if (!call_->asks_first) return std::nullopt;
  if (terms_.timed_out != nullptr) return *terms_.timed_out;
  const auto why =
      replica_.writer.refusal({.needs_space = needs_space && !pop_grace_.covers(*call_)});
  if (!why && needs_second_host(call_->ack) && sync_replication_.turns_away(*call_))
    return sync_replication_.refusal(call_->ack);
  if (!why) return std::nullopt;
  return Refused{.why = *why,
                 .amount = replica_.writer.amount_of(*why),
                 .is_out_of_inodes = replica_.storage.disk.is_out_of_inodes()};
}

std::uint64_t CallAccess::live_records(core::Space database) const {
  // The counts do not tell which keys only the lead has ended.
  if (members_ms_ && !storage_.own_keys.databases[database])
    transaction_.refuse(Refusal::expired_early);
  needs_key_count_ = replica_.is_recounting_expired();
  if (needs_key_count_) transaction_.note_listing_miss();
  return storage_.keys()[database] + transaction_.keys_added(database);
}

}
