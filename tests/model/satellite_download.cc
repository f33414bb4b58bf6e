#include "model/satellite_download.h"

#include <algorithm>
#include <utility>

namespace starling::model::satellites {

using std::ranges::elements_of;

// ---- the link -----------------------------------------------------------------------------------

bool Satellite::link(const Member& member) {
  // A member that is less complete may still hold values whose deletes the satellite has forgotten.
  if (member.completeness < highest_horizon_ && !is(Variant::accepts_any_member)) return false;
  if (std::exchange(memory_.last_process, member.process) != member.process) {
    memory_.inherited_up_to = core::Hlc::from_ms(office_.now_ms);
  }
  link_.emplace(Link{member.process, follow()});
  return true;
}

void Satellite::step() {
  if (!upstream()) return unlink();
  if (link_->progress) {
    ++*link_->progress;
  } else {
    link_->progress = link_->task.begin();
  }
}

void Satellite::restart() {
  unlink();
  memory_ = {};
  if (is(Variant::forgets_horizon_at_restart)) highest_horizon_ = {};
}

void Satellite::miss_changes() {
  unlink();
  memory_.has_gap = true;
}

bool Satellite::is_idle() const {
  const auto& cursor = memory_.cursor;
  if (!upstream() || !cursor || cursor->process != upstream()->process) return false;
  if (memory_.has_gap) return false;
  if (cursor->position < upstream()->store.changes.size()) return false;
  return !memory_.repeat_at && memory_.to_compare.empty() && memory_.comparing.empty();
}

// ---- following the log --------------------------------------------------------------------------

Satellite::Task Satellite::follow() {
  while (true) {
    if (must_compare_all()) co_yield elements_of(compare_all());

    const auto end = upstream()->store.changes.size();
    for (auto& position = memory_.cursor->position; position < end; ++position) {
      co_yield elements_of(follow_change(upstream()->store.changes[position]));
    }

    // A name stays in `comparing` until its comparison has ended, even if the link ends first.
    memory_.comparing.merge(std::exchange(memory_.to_compare, {}));
    while (!memory_.comparing.empty()) {
      co_yield elements_of(compare(*memory_.comparing.begin()));
      memory_.comparing.erase(memory_.comparing.begin());
    }
    co_yield Pause{};
  }
}

Satellite::Task Satellite::follow_change(Change change) {
  if (change.cause == Cause::reinstated) co_return;  // It is derived here, too, if it is needed.
  // The satellite fetches only present records, so it cannot derive the others.
  if (change.cause == Cause::sibling && is(Variant::log_omits_derived_sibling)) co_return;
  if (change.cause == Cause::placeholder && is(Variant::log_omits_placeholder)) co_return;

  Reply reply{};
  co_yield elements_of(fetch(change.key, reply));
  if (reply.record) {
    co_yield elements_of(apply(std::move(reply)));
  } else if (!is(Variant::ignores_absent_logged_record)) {
    // The record may have been purged, with others of its key that the log does not name.
    co_yield elements_of(compare(change.key.name));
  }
}

// ---- comparing ----------------------------------------------------------------------------------

bool Satellite::must_compare_all() {
  auto& cursor = memory_.cursor;
  if (!cursor) return true;
  const bool is_new_process = cursor->process != upstream()->process;
  if (is_new_process && !is(Variant::ignores_new_process)) return true;
  if (memory_.has_gap && !is(Variant::ignores_gap)) return true;
  if (std::exchange(memory_.has_gap, false) || is_new_process) {  // Only variants get here.
    cursor = {upstream()->process, upstream()->store.changes.size()};
  }
  return memory_.repeat_at && *memory_.repeat_at <= upstream()->completeness;
}

Satellite::Task Satellite::compare_all() {
  memory_.cursor.reset();
  memory_.has_gap = false;
  memory_.repeat_at.reset();
  // The log reports what changes behind the comparison.
  auto position = upstream()->store.changes.size();
  for (const auto name : all_names) co_yield elements_of(compare(name));
  if (is(Variant::takes_cursor_after_comparison)) position = upstream()->store.changes.size();
  memory_.cursor = {upstream()->process, position};
}

// Base records, siblings and elements are separate ranges, so they are read in any order.
Satellite::Task Satellite::compare(Name name) {
  const std::vector<Part> ranges{Part::base, Part::sibling, Part::field};
  for (const auto part : prng_.sample(ranges, ranges.size())) {
    co_yield elements_of(part == Part::field ? compare_elements(name) : compare_writes(name, part));
  }
}

// Like the tree, this sees only heads, so it cannot tell a stub from its value.
std::vector<Key> Satellite::differences(Name name, Part first, Part last) const {
  const auto& theirs = upstream()->store;
  std::vector<Key> keys;
  for (const auto& [key, record] : store_.range(name, first, last)) {
    const auto* const other = theirs.find(key);
    if (!other || other->head != record.head) keys.push_back(key);
  }
  for (const auto& [key, record] : theirs.range(name, first, last)) {
    if (!store_.find(key)) keys.push_back(key);
  }
  std::ranges::sort(keys);
  return keys;
}

Satellite::Task Satellite::compare_writes(Name name, Part part) {
  for (const auto& key : differences(name, part, part)) {
    Reply reply{};
    co_yield elements_of(fetch(key, reply));
    co_yield elements_of(apply(std::move(reply)));
  }
}

Satellite::Task Satellite::compare_elements(Name name) {
  auto keys = differences(name, Part::ttl, Part::share);
  if (keys.empty()) co_return;
  co_yield Pause{};

  // A TTL record is removed last, so that its elements never outlast it.
  std::vector<Reply> absent_ttls;
  for (const auto& key : keys) {
    if (key.part != Part::ttl) break;
    Reply reply{};
    co_yield elements_of(fetch(key, reply));
    if (reply.record || is(Variant::removes_ttl_first)) {
      store_reply(reply);
    } else {
      absent_ttls.push_back(std::move(reply));
    }
  }
  // Since the listing, the upstream may have purged that record with elements that were equal.
  if (!absent_ttls.empty() && !is(Variant::lists_elements_before_fetching_ttl)) {
    keys = differences(name, Part::field, Part::share);
  }

  const auto kept_before = kept_;
  for (const auto& key : keys) {
    if (key.part == Part::ttl) continue;
    Reply reply{};
    co_yield elements_of(fetch(key, reply));
    store_reply(reply);
  }

  bool is_needed = kept_ != kept_before && !is(Variant::removes_ttl_of_kept_element);
  if (is(Variant::keeps_ttl_while_it_has_elements)) {
    is_needed = !store_.range(name, Part::field, Part::share).empty();
  }
  for (auto& reply : absent_ttls) {
    if (is_needed) reply.completeness = {};
    store_reply(reply);
  }
}

Satellite::Task Satellite::fetch(Key key, Reply& reply) {
  const auto& theirs = upstream()->store;
  reply = {.key = key,
           .completeness = upstream()->completeness,
           .horizon = upstream()->horizon,
           .floor = theirs.floor(key.name)};
  if (const auto* const record = theirs.find(key)) reply.record = *record;
  // A later TTL may have revived a stub. The upstream then lacks a field until it has fetched the
  // value, which it has done once it is complete beyond the placeholder.
  if (reply.completeness <= theirs.last_placeholder_at && !is(Variant::removes_revived_field)) {
    reply.completeness = {};
  }
  if (key.name == Name::ruled) {
    for (const auto& write : theirs.range(key.name, Part::base, Part::sibling)) {
      reply.writes.insert(write);
    }
  }

  co_yield Pause{};

  highest_horizon_ = std::max(highest_horizon_, reply.horizon);
  if (is(Variant::requires_highest_completeness)) {
    highest_horizon_ = std::max(highest_horizon_, reply.completeness);
  }
  if (is(Variant::reads_completeness_last)) reply.completeness = upstream()->completeness;
  if (is(Variant::removes_only_up_to_horizon)) reply.completeness = reply.horizon;
  if (is(Variant::removes_above_completeness)) reply.completeness = {UINT64_MAX};
  if (is(Variant::never_removes)) reply.completeness = {};
}

// ---- storing a reply ----------------------------------------------------------------------------

// Compares the key's elements first if the reply could harm them.
Satellite::Task Satellite::apply(Reply reply) {
  const auto& key = reply.key;
  const auto* const ours = store_.find(key);
  if (key.part == Part::base && reply.record) {
    // A replacement ends the old fields, so the new ones must be here.
    const bool is_replacement = reply.record->head.kind == core::ChangeKind::replacement;
    const bool is_new = is_replacement && !store_.successor_of(key, *reply.record);
    if (is_new && !is(Variant::stores_replacement_immediately)) {
      co_yield elements_of(compare_elements(key.name));
    }
  } else if (key.part == Part::base && ours && ours->head.expiry_ms != 0) {
    // A string holds the TTL of its shares until their TTL record arrives.
    const bool has_shares = !store_.range(key.name, Part::share).empty();
    if (has_shares && !is(Variant::removes_string_before_shares)) {
      const auto kept_before = kept_;
      co_yield elements_of(compare_elements(key.name));
      if (kept_ != kept_before) reply.completeness = {};
    }
  }
  store_reply(reply);
}

// All of this is one batch, so no reader sees a part of it.
void Satellite::store_reply(const Reply& reply) {
  const auto& key = reply.key;
  const auto* const ours = store_.find(key);
  const bool has_more = ours && is_ahead(*ours, reply);
  if (has_more && key.name == Name::ruled && !is(Variant::fetches_one_write)) {
    replace_writes(reply);
  } else if (has_more) {
    remove_or_keep(key, reply);
  }
  if (reply.record) merge(key, *reply.record);
  follow_derived_records();
}

// Whether the upstream lacks our record, or has an older version.
bool Satellite::is_ahead(const Record& ours, const Reply& reply) const {
  if (!reply.record) return true;
  const auto& theirs = *reply.record;
  // A share with a later head may still lack some of our increments or resets.
  if (reply.key.part == Part::share && !is(Variant::compares_shares_by_head)) {
    return joined(ours, theirs).head != theirs.head;
  }
  return ours.head > theirs.head;
}

// Up to its completeness, the upstream lacks only what was deleted, or is lost for good.
void Satellite::remove_or_keep(const Key& key, const Reply& reply) {
  const auto& ours = store_.find(key)->head;
  auto made = ours.made().hlc;
  // Each join with a busy share moves made() ahead of the completeness again. But what the
  // upstream's version lacks has come from another process.
  if (key.part == Part::share && reply.record && !is(Variant::waits_for_busy_share)) {
    made = std::min(made, memory_.inherited_up_to);
  }
  // Until the base record that has ended the field is here, another member could bring it back.
  const bool awaits_floor = key.part == Part::field && ours.stamp <= reply.floor &&
                            !is(Variant::removes_field_before_floor);

  if (made <= reply.completeness && !awaits_floor) return store_.remove(key);
  ++kept_;
  if (!is(Variant::forgets_kept_record)) repeat_after(made);
}

// Under a conflict rule, a write can be the base record on one host and a sibling on another, and
// any write of the key can replace any other. So they are all removed and merged together.
void Satellite::replace_writes(const Reply& reply) {
  std::vector<Key> differing;
  for (const auto& [key, ours] : store_.range(reply.key.name, Part::base, Part::sibling)) {
    if (key != reply.key && is(Variant::removes_one_write)) continue;
    const auto theirs = reply.writes.find(key);
    if (theirs == reply.writes.end() || theirs->second.head != ours.head) differing.push_back(key);
  }
  for (const auto& key : differing) remove_or_keep(key, reply);
  for (const auto& [key, theirs] : reply.writes) {
    if (key.part == Part::sibling && is(Variant::fetches_no_other_sibling)) continue;
    merge(key, theirs);
  }
}

void Satellite::merge(const Key& key, const Record& theirs) {
  if (!store_.merge(key, theirs)) {
    // The log will not name this record again.
    ++kept_;
    if (!is(Variant::forgets_refused_stub)) memory_.to_compare.insert(key.name);
    return;
  }
  if (store_.find(key) || is(Variant::forgets_won_merge)) return;
  // Another record of ours has ended it, and may turn out to be lost.
  repeat_after(store_.successor_of(key, theirs)->head.made().hlc);
}

// The upstream need not have the records that our merges have derived. A reinstated TTL record does
// no harm: it has the TTL of the retired one.
void Satellite::follow_derived_records() {
  for (const auto& [key, cause] : std::exchange(store_.changes, {})) {
    const auto* const record = store_.find(key);
    if (!record) continue;
    if (cause == Cause::sibling && !is(Variant::forgets_derived_sibling)) {
      repeat_after(record->head.made().hlc);
    }
    if (cause == Cause::placeholder && !is(Variant::forgets_revived_stub)) {
      memory_.to_compare.insert(key.name);
    }
  }
}

void Satellite::repeat_after(core::Hlc made) {
  memory_.repeat_at = std::max(memory_.repeat_at.value_or(made), made);
}

}
