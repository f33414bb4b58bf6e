#include "replica/state/dead_records.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"
#include "core/time.h"
#include "crdt/stub.h"
#include "replica/limits.h"

namespace starling::replica {
namespace {

// The size of a corrupt record is unknown, so the sums may be inexact until the next start.
void subtract_at_most(std::uint64_t& sum, std::uint64_t amount) { sum -= std::min(sum, amount); }

}

DeadRecords::DeadRecords(const Persisted& persisted)
    : bytes_{persisted.purgeable.dead},
      heads_{persisted.dead_heads.value_or(bytes_)},
      heads_with_whole_elements_{bytes_},
      expired_bytes_{persisted.hidden_bytes},
      max_ttls_{persisted.max_ttl_seconds} {
  if (persisted.purgeable.expiring != core::BySpace{}) next_ = core::Hlc{};
}

void DeadRecords::each_purgeable(const ports::Change& change, const auto& visit) {
  if (change.is_derived() || change.kind == ports::Change::Kind::loser) return;
  if (change.before && core::purgeable_from(*change.before))
    visit(Version{change.key, *change.before, change.before_bytes.value_or(0), Move::out});
  if (change.kind != ports::Change::Kind::removal && core::purgeable_from(change.after))
    visit(Version{change.key, change.after, change.value.size(), Move::in});
}

bool DeadRecords::is_counted(const Version& version) const {
  return version.head.is_dead_when_made() || position_.has_passed(version.key, version.head);
}

void DeadRecords::on_change(const ports::Change& change) {
  each_purgeable(change, [this](const Version& version) {
    is_counted(version) ? count(version) : note_uncounted(version);
  });
}

void DeadRecords::on_metadata(core::BytesView base, core::BytesView before, core::BytesView after) {
  const auto added = hidden_in(base, after, max_ttls_);
  const auto removed = hidden_in(base, before, max_ttls_);
  bytes_.add(added.ended, added.weight);
  bytes_.remove(removed.ended, removed.weight);
  heads_.add(added.ended, added.head_bytes);
  heads_.remove(removed.ended, removed.head_bytes);
  heads_with_whole_elements_.add(added.ended, added.weight);
  heads_with_whole_elements_.remove(removed.ended, removed.weight);
  expired_bytes_ += added.weight;
  subtract_at_most(expired_bytes_, removed.weight);
}

void DeadRecords::count_bytes(const Version& version) {
  const auto& [key, head, value_bytes, move] = version;
  const auto from = core::purgeable_from(head);
  const auto apply = [&](core::AgeHistogram& histogram, std::size_t kept_bytes) {
    const auto bytes = core::footprint(key, kept_bytes);
    const auto cut = core::cut_of(*from);
    move == Move::in ? histogram.add(cut, bytes) : histogram.remove(cut, bytes);
  };
  const bool is_droppable = crdt::has_droppable_value(key, head, value_bytes);
  const bool is_element = core::is_element(key);
  const auto stub_bytes = is_element ? crdt::element_stub_bytes : 0;
  apply(bytes_, value_bytes);
  apply(heads_, is_droppable ? stub_bytes : value_bytes);
  apply(heads_with_whole_elements_, is_droppable && !is_element ? 0 : value_bytes);

  if (move == Move::out || head.is_dead_when_made()) return;
  if (is_droppable) core::keep_earlier(is_element ? candidates_.element : candidates_.string, from);
  if (core::is_ttl_record(key)) core::keep_earlier(candidates_.ttl_record, from);
}

void DeadRecords::count(const Version& version) {
  count_bytes(version);
  if (version.head.is_dead_when_made()) return;
  const auto bytes = core::footprint(version.key, version.value_bytes);
  auto& records = expired_[core::space_of(version.key)];
  if (version.move == Move::in) {
    ++records;
    expired_bytes_ += bytes;
  } else {
    subtract_at_most(records, 1);
    subtract_at_most(expired_bytes_, bytes);
  }
}

void DeadRecords::note_uncounted(const Version& version) {
  const auto from = core::purgeable_from(version.head);
  if (version.move == Move::in) core::keep_earlier(next_, from);
  if (!listing_ || *from > listing_->up_to) return;
  listing_->missed_bytes += sizeof(Missed) + version.key.size();
  if (listing_->missed_bytes > limits::expiry_missed_bytes_max) return;
  listing_->missed.push_back(
      {{core::Bytes{version.key}, version.head, version.value_bytes}, version.move});
}

void DeadRecords::begin_listing(core::Hlc up_to, const ports::ChangeList& unwritten) {
  STARLING_ASSERT(needs_listing(up_to));
  listing_ = Listing{up_to};
  next_.reset();
  for (const auto& change : unwritten.all()) {
    each_purgeable(change, [this](const Version& version) {
      if (!is_counted(version)) note_uncounted(version);
    });
  }
}

void DeadRecords::end_listing(const ports::PurgeListing& listed) {
  STARLING_ASSERT(listing_.has_value());
  const auto listing = *std::exchange(listing_, std::nullopt);
  const bool is_usable = listing.missed_bytes <= limits::expiry_missed_bytes_max;
  core::keep_earlier(next_, is_usable && listed.is_complete ? listed.next : core::Hlc{});
  if (!is_usable) return;

  position_ = std::max(
      position_, listed.is_complete ? core::PurgePoint::end_of(listing.up_to) : listed.covered);
  const auto count_if_expired = [this](const ports::Purgeable& record, Move move) {
    if (counts_as_expired(record.key, record.head))
      count({record.key, record.head, record.value_bytes, move});
  };
  for (const auto& record : listed.records) count_if_expired(record, Move::in);
  for (const auto& [record, move] : listing.missed) count_if_expired(record, move);
}

const core::AgeHistogram& DeadRecords::against_budget(std::uint64_t budget_bytes,
                                                      bool is_disk_low) const {
  const auto excess = bytes_.total() - std::min(bytes_.total(), budget_bytes);
  if (is_disk_low || excess > limits::stub_delay_bytes_max) return heads_with_whole_elements_;
  return heads();
}

core::BySpace DeadRecords::without_expired(core::BySpace records) const {
  for (std::size_t space = 0; space < records.size(); ++space)
    subtract_at_most(records[space], expired_[space]);
  return records;
}

}
