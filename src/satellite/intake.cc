#include "satellite/intake.h"

#include <algorithm>
#include <iterator>
#include <ranges>
#include <set>
#include <utility>

#include "core/guards.h"
#include "core/key.h"
#include "satellite/comparison.h"
#include "satellite/eraser.h"
#include "satellite/limits.h"
#include "stability/replacement.h"

namespace starling::satellite {
namespace {

// Otherwise the upstream may simply not have received the record yet.
bool is_removable(const core::RecordHead& ours, core::Hlc removable_up_to) {
  return core::meets(core::Guard::removal_waits, ours.made().hlc <= removable_up_to);
}

// The join of two versions of a share has the stamps of the later one, so only those can tell
// whether the upstream has something new.
bool is_newer(core::BytesView key, const core::RecordHead& theirs,
              const std::optional<core::RecordHead>& ours) {
  if (!ours) return true;
  return theirs > *ours && (!core::is_share(key) || theirs.made() != ours->made());
}

bool is_guard(core::BytesView key) {
  return core::space_of(key) < core::databases || core::is_ttl_record(key);
}

// Whether a base record with this stamp ends the record. Shares are reset one by one instead.
bool is_ended_by(const core::Stamp& floor, core::BytesView key, const core::RecordHead& head) {
  if (!core::is_element(key) || head.tombstone) return false;
  return core::split_element(key).suffix.empty() && head.stamp <= floor;
}

}

Intake::Intake(Download& download, HeldKeys* outer) : download_{download}, outer_{outer} {}
Intake::~Intake() = default;

// ---- sorting ------------------------------------------------------------------------------------

void Intake::add(diff::Delta delta) {
  auto key = delta.key();
  const auto ours = delta.a ? std::optional{delta.a->record.head} : std::nullopt;
  if (delta.b && is_newer(key, delta.b->record.head, ours)) {
    if (!delta.b->record.is_bare) return add({std::move(key), std::move(delta.b->record)});
    // A new large value would only be downloaded to be refused.
    if (!ours && download_.findings.shortfall == Shortfall::disk_full)
      return fall_short(Shortfall::disk_full);
    return to_fetch_.push_back({std::move(key), ours});
  }
  if (outer_ != nullptr) {
    // The outer comparison finds this record, too, and only that one can hold it back.
    if (is_guard(key)) return;
    const auto held = outer_->by_base.find(core::key_for_users(key));
    if (held != outer_->by_base.end() && is_ended_by(held->second.replaced_up_to, key, *ours))
      return;
  }
  if (!delta.b && !is_removable(*ours, download_.removable_up_to)) return keep(key, *ours);
  to_fetch_.push_back({std::move(key), ours});
}

void Intake::add(ports::KeyedRecord record, bool has_elements) {
  if (core::meets(core::Guard::replacement_held, has_elements) ||
      !stability::is_replacement(record.key, record.record.head))
    return to_merge_.push_back(std::move(record));
  held_.by_base[record.key].replaced_up_to = record.record.head.stamp;
  held_replacements_.push_back(std::move(record));
}

// The guard's absence was seen first. The elements that the upstream still has after that need it
// no longer, and all others are removed before it.
void Intake::add(Removal removal) {
  const auto base = core::key_for_users(removal.key);
  const auto& records = storage_.records;
  const bool may_hide_some =
      records.metadata_filter().may_have(base) || !records.siblings().of(base).empty();
  if (!is_guard(removal.key) || core::meets(core::Guard::ttl_leaves_last, !may_hide_some))
    return to_remove_.push_back(std::move(removal));
  if (outer_ != nullptr) return;
  held_.by_base.try_emplace(core::Bytes{base});
  held_removals_.push_back(std::move(removal));
}

bool Intake::advance() {
  while (!is_waiting_) {
    if (!to_merge_.empty()) {
      merge();
    } else if (!to_remove_.empty()) {
      remove();
    } else if (!to_fetch_.empty()) {
      fetch();
    } else if (held_.by_base.empty()) {
      return true;
    } else {
      if (!comparison_) compare_held();
      if (!comparison_->advance()) return false;
      release_held();
    }
  }
  return false;
}

// ---- merging ------------------------------------------------------------------------------------

void Intake::merge() {
  is_waiting_ = true;
  // A satellite's horizon is always zero, so these terms accept every record.
  const stability::RepairTerms terms{.is_peer_current = true,
                                     .replaces_shares = download_.replaces_shares};
  download_.is_merging = true;
  auto done = lifetime_.guard(std::bind_front(&Intake::on_merged, this));
  download_.replica.merger.merge(
      std::exchange(to_merge_, {}), terms,
      [&is_merging = download_.is_merging, done = std::move(done)](auto merged) mutable {
        is_merging = false;
        done(merged);
      });
}

void Intake::on_merged(const replica::Merger::Merged& merged) {
  is_waiting_ = false;
  download_.is_awake = true;
  download_.findings.stored += merged.taken;
  download_.findings.keep(merged.differs_up_to);
  if (merged.refused == 0) return;
  fall_short(merged.is_short_of_space          ? Shortfall::disk_full
             : merged.too_early != core::Hlc{} ? Shortfall::early_records
                                               : Shortfall::refused);
}

void Intake::fall_short(Shortfall shortfall) {
  auto& known = download_.findings.shortfall;
  if (known != Shortfall::disk_full) known = shortfall;
  if (shortfall == Shortfall::disk_full) download_.conversation.has_values = false;
  if (outer_ == nullptr) return;
  for (auto& held : std::views::values(outer_->by_base)) held.is_incomplete = true;
}

// ---- fetching -----------------------------------------------------------------------------------

void Intake::fetch() {
  Fetch request;
  std::set<core::NodeId> writers;
  std::size_t bytes = 0;
  for (const auto& wanted : std::views::take(to_fetch_, limits::fetched_keys_max)) {
    request.keys.push_back(wanted.key);
    if (wanted.ours) writers.insert({wanted.ours->stamp.origin, wanted.ours->made().origin});
    bytes += wanted.key.size();
    if (bytes >= limits::fetched_key_bytes_max) break;
  }
  writers.erase(core::NodeId{});
  request.writers.assign(writers.begin(), writers.end());
  is_waiting_ = true;
  const auto asked = request.keys.size();
  download_.ask<Fetched>(std::move(request), [this, asked](Fetched fetched) {
    return on_fetched(asked, std::move(fetched));
  });
}

bool Intake::on_fetched(std::size_t asked, Fetched fetched) {
  if (fetched.keys == 0 || fetched.keys > asked) return false;
  std::map<core::Bytes, core::Record, std::less<>> records;
  for (auto& [key, record] : fetched.records) {
    if (record.is_bare) return false;
    records.emplace(std::move(key), std::move(record));
  }
  std::map<core::BytesView, core::RecordHead> bases;
  for (const auto& [key, record] : fetched.bases) bases.emplace(key, record.head);

  is_waiting_ = false;
  for (auto left = fetched.keys; left > 0; --left, to_fetch_.pop_front()) {
    const auto& [key, ours] = to_fetch_.front();
    if (std::ranges::contains(fetched.unreadable, key)) {
      fall_short(Shortfall::refused);
      continue;
    }
    auto theirs = records.extract(key);
    if (theirs && is_newer(key, theirs.mapped().head, ours)) {
      add({key, std::move(theirs.mapped())});
      continue;
    }
    if (!ours || (theirs && theirs.mapped().head == *ours)) continue;

    Removal removal{key, *ours, std::nullopt, download_.removable_up_to, {}};
    if (const auto base = bases.find(core::key_for_users(key)); base != bases.end())
      removal.their_base = base->second;
    if (theirs) removal.instead.push_back({key, std::move(theirs.mapped())});
    const auto siblings = core::siblings_of(core::range_beginning(key));
    for (auto at = records.lower_bound(siblings.begin); at != records.end(); ++at) {
      if (!siblings.contains(at->first)) break;
      removal.instead.push_back({at->first, at->second});
    }
    judge_by_writer(removal, fetched.former_writers);
    add(std::move(removal));
  }
  return true;
}

// See "Hosts that return" in stability/README.md.
void Intake::judge_by_writer(Removal& removal, const std::vector<FormerWriter>& former) {
  const auto& value = removal.ours.stamp;
  const auto writer = std::ranges::find(former, value.origin, &FormerWriter::id);
  if (writer != former.end() && value.hlc > writer->received) {
    const bool is_unseen = writer->newest != core::Hlc{} && value.hlc > writer->newest;
    removal.arrival = is_unseen ? Arrival::never : Arrival::unknown;
  }

  // No member can have deleted a value that none has had, or the successor of one that they hold.
  // So it does no harm to keep it while its host may have returned through another member.
  const auto changer = std::ranges::find(former, removal.ours.made().origin, &FormerWriter::id);
  const bool can_return = changer != former.end() && changer->newest != core::Hlc{};
  const bool is_successor =
      can_return && std::ranges::contains(removal.instead, removal.key, &ports::KeyedRecord::key);
  if (removal.arrival != Arrival::never && !is_successor) return;
  if (removal.removable_up_to >= download_.take_back_from) return;
  removal.removable_up_to = {};
  download_.findings.keep(download_.take_back_from);
}

// ---- removing -----------------------------------------------------------------------------------

void Intake::remove() {
  is_waiting_ = true;
  // A field's shares sort after it, and must not outlast it.
  std::ranges::reverse(to_remove_);
  std::vector<core::Bytes> keys;
  for (const auto& removal : to_remove_) keys.push_back(removal.key);
  when_discardable(storage_, std::move(keys), lifetime_.guard([this] { remove_pinned(); }));
}

void Intake::remove_pinned() {
  // The first removal changes the metadata of its key, so all decisions come first.
  std::vector<std::pair<core::Bytes, bool>> leaving;
  bool takes_back = false;
  for (auto& removal : std::exchange(to_remove_, {})) {
    const auto& stored = storage_.records.pinned(removal.key);
    const bool is_unchanged =
        stored.presence == ports::Presence::found && stored.record.head == removal.ours;
    if (is_unchanged && must_keep(removal)) {
      keep(removal.key, removal.ours);
    } else if (is_unchanged) {
      leaving.emplace_back(removal.key, storage_.may_be_visible(removal.key));
      takes_back |= is_taken_back(removal);
    }
    std::ranges::move(removal.instead, std::back_inserter(to_merge_));
  }
  for (const auto& [key, was_visible] : leaving) {
    storage_.discard(key);
    download_.on_removed(key, was_visible);
  }
  if (takes_back) download_.on_taken_back();
  if (!to_merge_.empty()) return merge();
  storage_.outbox.after_written(lifetime_.guard([this] {
    is_waiting_ = false;
    download_.is_awake = true;
  }));
}

bool Intake::must_keep(const Removal& removal) const {
  const auto& [key, ours, their_base, removable_up_to, instead, arrival] = removal;
  if (!is_removable(ours, removable_up_to)) return true;
  if (is_guard(key) || !core::holds(core::Guard::removal_after_base)) return false;
  const auto& stored = storage_.records.pinned(core::key_for_users(key));
  const auto our_base =
      stored.presence == ports::Presence::found ? std::optional{stored.record.head} : std::nullopt;
  const bool is_sibling = core::space_of(key) == core::siblings;
  // A newer base record has ended it. Without that record, another member could bring it back.
  if (their_base > our_base) return is_sibling || is_ended_by(their_base->stamp, key, ours);
  // Our base record has made it a sibling. The upstream may still hold it as its base record.
  return is_sibling && our_base != their_base && our_base->made().hlc > removable_up_to;
}

// Whether the members may have lost the write, or have removed the only one of them that had it.
bool Intake::is_taken_back(const Removal& removal) const {
  const auto made = removal.ours.made();
  const auto theirs = std::ranges::find(removal.instead, removal.key, &ports::KeyedRecord::key);
  // Under a max_ttl, the members remove dead records that their horizon has not reached.
  const auto now_ms = download_.conversation.host.now_ms();
  const bool is_live = removal.ours.is_live(now_ms);
  if (theirs != removal.instead.end()) {
    const auto& head = theirs->record.head;
    return head.made() < made && (is_live || head.is_live(now_ms));
  }
  // Even a dead guard may have hidden elements, which now return.
  if (removal.arrival == Arrival::never && is_guard(removal.key)) return true;
  if (!is_live || removal.ours.is_retired()) return false;
  const auto& base = removal.their_base;
  if (base && is_ended_by(base->stamp, removal.key, removal.ours)) return false;
  if (removal.arrival != Arrival::presumed) return storage_.may_be_visible(removal.key);
  // An element or sibling may have expired or been replaced, and an older record may have been
  // purged.
  return core::space_of(removal.key) < core::databases && made.hlc > download_.horizon;
}

void Intake::keep(const core::Bytes& key, const core::RecordHead& ours) {
  auto& findings = download_.findings;
  findings.keep(ours.made().hlc);
  const bool is_purged_there =
      ours.made().hlc <= download_.horizon && ours.made().hlc > download_.removable_up_to;
  // An expired TTL record still hides data that the members can read.
  const bool affects_readers = ours.is_live(download_.conversation.host.now_ms()) ||
                               (core::is_ttl_record(key) && ours.expiry_ms != 0);
  if (is_purged_there && affects_readers && findings.shortfall == Shortfall::none)
    findings.shortfall = Shortfall::unconfirmed_deletes;
  if (outer_ == nullptr) return;
  const auto held = outer_->by_base.find(core::key_for_users(key));
  if (held != outer_->by_base.end()) held->second.has_kept = true;
}

// ---- held records -------------------------------------------------------------------------------

// One range for each prefix is enough, because the tree skips the keys in between if they are
// equal.
void Intake::compare_held() {
  std::vector<core::Range> spans;
  std::optional<std::size_t> last_prefix;
  for (const auto& base : std::views::keys(held_.by_base)) {
    const auto prefix = download_.scope->prefix_of(base);
    if (std::exchange(last_prefix, prefix) != prefix) spans.push_back({base, {}});
    spans.back().end = core::end_of_prefix(base);
  }
  comparison_ = std::make_unique<Comparison>(download_, spans, &held_);
}

void Intake::release_held() {
  comparison_.reset();
  const auto held = std::exchange(held_.by_base, {});
  // A replacement that is left out comes with the comparison that the shortfall causes.
  for (auto& replacement : std::exchange(held_replacements_, {})) {
    if (!held.at(replacement.key).is_incomplete) to_merge_.push_back(std::move(replacement));
  }
  for (auto& removal : std::exchange(held_removals_, {})) {
    const auto& key = held.find(core::key_for_users(removal.key))->second;
    const bool is_needed = key.has_kept || key.is_incomplete;
    if (is_needed && core::holds(core::Guard::ttl_stays_for_kept)) removal.removable_up_to = {};
    to_remove_.push_back(std::move(removal));
  }
}

}
