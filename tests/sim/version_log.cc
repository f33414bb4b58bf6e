#include "sim/version_log.h"

#include <algorithm>
#include <charconv>
#include <ranges>

#include "crdt/stub.h"
#include "merkle/hash.h"
#include "sim/checkers.h"
#include "sim/sibling_book.h"

namespace starling::sim {

Writes amount_of(core::BytesView key, crdt::Type type, core::BytesView text, double score) {
  if (!is_typed(key)) return merkle::value_hash(text);
  if (type == crdt::Type::set) return 1;
  if (type == crdt::Type::zset) return static_cast<Writes>(score);
  auto amount = ~Writes{0};
  std::from_chars(text.data(), text.data() + text.size(), amount);
  return amount;
}

Version::Version(core::BytesView key, const core::Record& record)
    : core::Record{record.head, {}, false, record.context}, record_key{key} {
  if (!is_typed(key)) amount = head.value_hash;
  if (!is_typed(key) || record.value.empty()) return;
  if (!core::is_element(key)) {
    amount = amount_of(key, crdt::Type::string, record.value, 0);
    return;
  }
  const auto split = core::split_element(key);
  const auto parts = crdt::split_value(split, record.value);
  generation = parts.generation.id;
  if (crdt::is_stub(key, record)) return;
  if (split.is_share) {
    const auto share = crdt::Share::decode(parts.payload).value();
    amount = writes_in(share.added);
    taken = writes_in(share.taken);
    added_at = share.added.last();
  } else {
    amount = amount_of(key, crdt::type_of(split.kind), parts.payload,
                       split.kind == core::Kind::scored ? crdt::decode_score(parts.payload) : 0);
  }
}

// A sibling is a write of its key like any other.
void Versions::add(const Version& version) {
  const auto base = core::key_for_users(version.record_key);
  if (core::space_of(base) >= core::databases || is_uploaded(base)) return;
  auto& known = keys[base][core::is_element(version.record_key) ? version.record_key : base];
  const auto next = std::ranges::lower_bound(known, version.head, {}, &Version::head);
  if (next == known.end() || (*next)->head != version.head) {
    known.insert(next, &version);
  } else if (std::pair{version.amount != 0, version.left_at} >
             std::pair{(*next)->amount != 0, (*next)->left_at}) {
    *next = &version;
  }
}

std::vector<VersionLog::Entry>& VersionLog::entries_of(core::BytesView record_key) {
  return entries_[core::Bytes{core::key_for_users(record_key)}];
}

VersionLog::Entry& VersionLog::add(core::BytesView record_key, const core::Record& record) {
  return entries_of(record_key)
      .emplace_back(Version{record_key, record}, begins_.size(), last_timestamp, batch_);
}

// Only conflict rules need to know this.
void VersionLog::leave(core::BytesView record_key, core::Hlc at) {
  if (!is_ruled(core::Bytes{record_key})) return;
  for (auto& one : entries_of(record_key)) {
    if (one.version.record_key != record_key || one.version.left_at != last_timestamp) continue;
    one.version.left_at = at;
    one.left_in = batch_;
  }
}

// The record that this change removes goes with all that it had ended.
void VersionLog::forget(const ports::Change& change, core::Hlc at) {
  for (auto& one : entries_of(change.key)) {
    const auto& version = one.version;
    const auto& record_key = version.record_key;
    const bool is_ended = core::is_element(record_key)
                              ? change.before && version.head.stamp < change.before->stamp &&
                                    !core::is_share(record_key) && !core::is_ttl_record(record_key)
                              : version.left_at <= at;
    // A later element may have arrived dead, and has never been stored.
    const bool is_later = change.before && version.head.stamp > change.before->stamp;
    if (one.gone_at > at && !is_later &&
        (record_key == change.key || (is_ended && !core::is_element(change.key)))) {
      one.gone_at = at;
      one.gone_in = batch_;
    }
  }
}

void VersionLog::on_batch(std::uint64_t batch, const ports::Batch& changes, core::Hlc now) {
  using enum ports::Change::Kind;
  using ports::Ending;
  batch_ = batch;
  std::set<core::BytesView> dated;
  for (const auto& row : changes.rows) {
    if (row.ending <= Ending::late) {
      // A record that arrives and loses is never stored, so only its row has its value and context.
      if (row.end > begun_again_at()) add(row.key, row.record).version.left_at = row.end;
    } else if (row.ending != Ending::missed) {
      removed_at_[row.key] = std::max(removed_at_[row.key], row.end);
      dated.insert(row.key);
    }
  }
  for (const auto& change : changes.records.all()) {
    const core::Bytes record_key{change.key};
    if (change.is_derived()) continue;
    const bool is_lost = change.is_before_corrupt && change.before != change.after;
    const bool is_purge = !is_lost && change.kind == removal &&
                          core::purgeable_from(*change.before).value_or(last_timestamp) <= purged_;
    if (change.kind == removal && !is_lost && !is_purge &&
        core::space_of(record_key) == core::siblings) {
      // The write that has replaced it follows in the batch.
      const auto replaces_it = [&](const ports::Change& one) {
        return &one > &change && !one.is_derived() && one.kind != removal &&
               core::key_for_users(one.key) == core::key_for_users(record_key);
      };
      const auto next = std::ranges::find_if(changes.records.all(), replaces_it);
      leave(record_key, next == changes.records.all().end() ? core::Hlc{} : next->after.stamp.hlc);
    } else if (is_lost || (change.kind == removal && !change.after.stamp.origin)) {
      forget(change, is_purge || dated.contains(record_key)
                         ? std::max(purged_, removed_at_[record_key])
                         : now);
    }
    if (change.kind == write || change.kind == withdrawn) {
      leave(record_key, change.after.made().hlc);
      add(record_key, change.record());
    } else if (change.kind == loser && !is_typed(record_key) && !is_ruled(record_key) &&
               change.after.made().hlc > purged_) {
      add(record_key, {change.after});  // Its head is enough, so this shows a missing row.
    }
  }
}

void VersionLog::begin_again(std::uint64_t batch, core::Hlc at, const ports::Listing& held) {
  begins_.push_back({batch_ = batch, at});
  removed_at_.clear();  // They may be timestamps from a clock that was ahead.
  for (const auto& one : held.records) add(one.key, one.record);
}

void VersionLog::on_power_loss(std::uint64_t batches_left) {
  const auto is_lost = [&](const auto& one) { return one.batch > batches_left; };
  std::erase_if(begins_, is_lost);
  for (auto& entries : entries_ | std::views::values) {
    std::erase_if(entries, is_lost);
    for (auto& one : entries) {
      if (one.left_in > batches_left) one.version.left_at = last_timestamp;
      if (one.gone_in > batches_left) one.gone_at = last_timestamp;
    }
  }
}

void VersionLog::on_copied() {
  for (auto& one : entries_ | std::views::values | std::views::join)
    one.batch = one.left_in = one.gone_in = 0;
  for (auto& one : begins_) one.batch = 0;
}

Versions VersionLog::received(core::Hlc up_to) const {
  Versions versions;
  for (const auto& one : entries_ | std::views::values | std::views::join) {
    if (one.begins == begins_.size() && one.gone_at > up_to) versions.add(one.version);
  }
  return versions;
}

}
