#include "model/past.h"

#include <algorithm>
#include <map>
#include <tuple>

#include "types/element.h"

namespace starling::model::past {
namespace {

using one_key::Host;

// A successor without a row was purged, or replaced before the next cut. So it counts as a delete.
core::Record as_delete(const core::RecordHead& head) {
  return {{.stamp = head.stamp, .tombstone = true, .amended = head.amended}};
}

auto rank_of(const core::RecordHead& head) {
  return std::tuple{head.stamp, head.amended, !head.tombstone};
}

}

Recorder::Recorder(std::size_t number, const core::Now& now, Rule left_out)
    : host{number, now, 0}, now_{now}, left_out_{left_out} {
  host.on_batch = [this](const ports::Batch& batch) { on_batch(batch); };
}

const core::Record* Recorder::stored(core::BytesView key) const {
  const auto found = host.store.records.find(core::Bytes{key});
  return found == host.store.records.end() ? nullptr : &found->second;
}

// The base record that has deleted this element.
std::optional<core::RecordHead> Recorder::base_above(const ports::KeyedRecord& one) const {
  const bool has_floor = core::is_element(one.key) && core::split_element(one.key).suffix.empty();
  return has_floor && base_ && one.record.head.stamp <= base_->stamp ? base_ : std::nullopt;
}

void Recorder::take(const ports::KeyedRecord& incoming) {
  const bool is_taken = host.take({incoming}, true);
  STARLING_ASSERT(is_taken);
  const auto* const ours = stored(incoming.key);
  const auto base = base_above(incoming);
  const bool has_lost = ours != nullptr && rank_of(ours->head) > rank_of(incoming.record.head);
  if (has_lost && (!base || ours->head.stamp < base->stamp)) {
    keep_replaced(Rule::late_losers, incoming, ours->head);
  } else if (base) {
    keep_replaced(Rule::dead_on_arrival, incoming, {base->stamp});
  }
}

void Recorder::on_batch(const ports::Batch& batch) {
  for (const auto& change : batch.records) {
    const auto& after = change.after.head;
    const auto* const before = stored(change.key);
    if (before != nullptr) {
      const auto rule = before->head.tombstone ? Rule::replaced_deletes : Rule::none;
      keep_replaced(rule, {change.key, *before}, after);
    }
    if (change.key != Host::key) continue;
    base_ = after;
    // The key may have lost its metadata before this delete arrived.
    if (after.tombstone && (before == nullptr || before->head.tombstone)) keep_floor(after);
  }
  for (const auto& [key, head] : batch.removals) on_removed({key, *stored(key)});
  for (const auto& [key, value] : batch.derived) {
    const auto* const base = stored(Host::key);
    if (base != nullptr && !value && key == core::metadata_key(Host::key)) keep_floor(base->head);
  }
}

void Recorder::on_removed(const ports::KeyedRecord& one) {
  const auto& head = one.record.head;
  if (one.key == Host::key) {
    if (stored(core::metadata_key(Host::key)) != nullptr) keep_floor(head);
  } else if (const auto base = base_above(one)) {
    keep_replaced(Rule::swept_elements, one, {base->stamp});
  } else if (core::is_ttl_record(one.key)) {
    if (!head.tombstone) keep_until_now(Rule::purged_ttls, one);
  } else if (head.is_live(core::hlc_of(now_.wall).ms())) {
    keep_until_now(Rule::ended_generations, one);
  }
}

void Recorder::keep_replaced(Rule rule, const ports::KeyedRecord& one,
                             const core::RecordHead& successor) {
  if (rule != Rule::none && rule == left_out_) return;
  // An amended record can lose to a write that was made before the amendment.
  const auto [first, last] = std::minmax(one.record.head.made(), successor.made());
  const bool is_of_other = first.origin != last.origin && left_out_ != Rule::other_member;
  const bool is_by_creation = core::is_ttl_record(one.key) && successor.tombstone &&
                              successor.is_amended() && left_out_ != Rule::ttl_before_creation;
  if (is_of_other || is_by_creation || core::cut_of(first.hlc) < core::cut_of(last.hlc)) {
    rows_.push_back({one, successor, last.hlc});
  }
}

void Recorder::keep_until_now(Rule rule, const ports::KeyedRecord& one) {
  const auto now = core::hlc_of(now_.wall);
  if (rule != left_out_) rows_.push_back({one, std::nullopt, now});
}

void Recorder::keep_floor(const core::RecordHead& base) {
  keep_until_now(Rule::bases_of_collections, {Host::key, as_delete(base)});
}

Records Recorder::versions(core::Hlc since) const {
  Records found;
  for (const auto& [key, record] : host.store.records) {
    if (!core::is_derived(key)) found.push_back({key, record});
  }
  for (const auto& row : rows_) {
    if (row.end > since) found.push_back(row.version);
  }
  return found;
}

Records Recorder::newest(core::Hlc since, Counts counts) const {
  std::map<core::Bytes, core::Record> places;
  const auto add = [&](const core::Bytes& key, const core::Record& record) {
    if (!counts(record.head)) return;
    auto& held = places[key];
    const bool joins = core::is_share(key) && held.head.stamp == record.head.stamp &&
                       !record.head.tombstone && !held.head.tombstone;
    if (joins && left_out_ != Rule::joined_shares) {
      held = types::join_shares(core::split_element(key), held, record);
    } else if (rank_of(record.head) > rank_of(held.head)) {
      held = record;
    }
  };
  for (const auto& [key, record] : versions(since)) add(key, record);
  for (const auto& row : rows_) {
    if (row.end > since && row.successor) add(row.version.key, as_delete(*row.successor));
  }
  Records found;
  for (const auto& [key, record] : places) {
    if (!record.head.tombstone || !core::is_share(key)) found.push_back({key, record});
  }
  return found;
}

}
