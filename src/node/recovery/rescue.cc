#include "node/recovery/rescue.h"

#include <fmt/core.h>

#include <algorithm>
#include <iterator>
#include <ranges>
#include <utility>

#include "core/byte_reader.h"
#include "core/limits.h"
#include "core/little_endian.h"
#include "crdt/stream.h"
#include "crdt/stub.h"
#include "membership/images.h"
#include "node/limits.h"
#include "replica/write/rewrite.h"

namespace starling::node {
namespace {

constexpr std::size_t applied_deletes_max = 64 * 1024;  // 5 MiB.

// Applied deletes share the table of the audit log, which uses other first letters. The key of an
// entry has the last new stamp and the former one. Its value is AppliedDelete::first.
constexpr core::BytesView applied_delete_prefix = "r";

core::Bytes key_of_applied_delete(const core::Stamp& present, const core::Stamp& former) {
  core::Bytes key{applied_delete_prefix};
  for (const auto& [hlc, origin] : {present, former})
    key += core::little_endian(hlc.value) + core::little_endian(origin.value);
  return key;
}

bool are_versions_of_one_share(const ports::Kept& a, const ports::Kept& b) {
  if (a.key != b.key || !core::is_share(a.key) || a.record.head.stamp != b.record.head.stamp)
    return false;
  const auto key = core::split_element(a.key);
  return crdt::is_well_formed(key, a.record) && crdt::is_well_formed(key, b.record);
}

// The increments of a counter do not count: they stay beside a rescued value.
bool has_elements_after(const crdt::KeyMetadata& metadata, const core::Stamp& stamp) {
  return std::ranges::any_of(metadata.counts.types | std::views::drop(1),
                             [&](const auto& of) { return of.count > 0 && of.newest > stamp; });
}

core::Bytes list_key_of(const ports::Kept& listed) {
  return ports::rescue_key(listed.key, listed.record.head, listed.mark);
}

// The version of a rescued share that the cluster has; empty if it has none.
crdt::Share present_share(replica::Transaction& transaction, const ports::Kept& listed) {
  const auto* const present = transaction.hold(listed.key, ports::Want::values);
  if (present == nullptr || present->presence != ports::Presence::found ||
      present->record.head.stamp != listed.record.head.stamp)
    return {};
  return crdt::share_in(core::split_element(listed.key), present->record).value_or(crdt::Share{});
}

// The increments that the rescued share has replaced, and that the cluster still counts. Often they
// are all that is left of a delete.
std::optional<history::Take> unheard_take(replica::Transaction& transaction,
                                          const ports::Kept& listed) {
  if (!core::is_share(listed.key)) return std::nullopt;
  const auto key = core::split_element(listed.key);
  if (!crdt::is_well_formed(key, listed.record)) return std::nullopt;
  const auto known = present_share(transaction, listed);
  const auto rescued = *crdt::share_in(key, listed.record);
  auto up_to = meet(rescued.replaced.value_or(rescued.taken), known.added);
  if (known.taken.includes(up_to)) return std::nullopt;
  return history::Take{listed.key, listed.record.head.stamp, std::move(up_to)};
}

}

core::Result<AppliedDeletes> read_applied_deletes(const ports::Snapshot& store) {
  AppliedDeletes deletes;
  const auto key_bytes = key_of_applied_delete({}, {}).size();
  STARLING_TRY(store.walk(
      ports::Table::audit, applied_delete_prefix, [&](core::BytesView key, core::BytesView value) {
        if (!key.starts_with(applied_delete_prefix) || key.size() != key_bytes) return false;
        core::ByteReader in{key.substr(applied_delete_prefix.size())};
        const auto present = in.stamp();
        deletes.emplace(present, AppliedDelete{.former = in.stamp(),
                                               .first = {core::from_little_endian(value)}});
        return deletes.size() < applied_deletes_max;
      }));
  return deletes;
}

void Rescue::on_local(LocalRescue call) {
  if (storage_.lifecycle() == replica::Lifecycle::stopping)
    return refuse(call, Refusal::not_running);
  if (!storage_.is_loaded()) return refuse(call, Refusal::loading);
  if (call.act == LocalRescue::Act::apply) {
    if (const auto why = replica_.writer.refusal()) return refuse(call, *why);
  }
  if (jobs_.size() + paused_.size() >= limits::rescue_jobs_max) {
    return refuse(call, Refusal::overloaded);
  }
  if (call.act != LocalRescue::Act::list && replica_.must_pause()) {
    paused_.push_back(std::move(call));
  } else {
    begin(std::move(call));
  }
}

void Rescue::begin(LocalRescue call) {
  const bool discards = call.act == LocalRescue::Act::discard;
  const ports::ListOptions options{discards ? ports::Want::heads : ports::Want::values,
                                   std::min(call.records_max, limits::rescue_chunk_records),
                                   core::limits::batch_bytes_max};
  const auto number = ++jobs_begun_;
  const auto range = call.range;
  jobs_.emplace(number, Job{std::move(call), version()});
  auto done = [this, number](KeptListing listing) {
    auto job = jobs_.extract(number);
    if (job.empty()) return;
    job.mapped().listing = std::move(listing);
    on_listed(std::move(job.mapped()));
  };
  // perform() notices records that are set aside after this listing.
  shared_.read_kept({ports::KeptList::rescue, range, options, std::move(done)}, discards);
}

// Keeps the records in the scope of the call. The versions of a share have increments in common, so
// they are applied as one record.
void Rescue::select_records(Job& job) const {
  auto& listing = job.listing;
  const bool joins = job.call.act != LocalRescue::Act::discard;
  const auto is_left_out = [&job](core::BytesView list_key) {
    return job.call.scope == LocalRescue::Scope::unsent &&
           ports::mark_at(list_key) == ports::Mark::none;
  };
  auto listed = std::exchange(listing.records, {});
  for (auto next = listed.begin(); next != listed.end();) {
    const bool is_first = next == listed.begin();
    auto one = std::move(*next++);
    std::vector list_keys{list_key_of(one)};
    for (; joins && next != listed.end() && are_versions_of_one_share(one, *next); ++next) {
      list_keys.push_back(list_key_of(*next));
      one.record = crdt::join_shares(core::split_element(one.key), next->record, one.record).record;
      if (next->mark == ports::Mark::unsent) one.mark = ports::Mark::unsent;
    }
    const bool may_have_more_versions =
        joins && next == listed.end() && !listing.rest.empty() && core::is_share(one.key);
    const bool is_in_scope = job.call.scope == LocalRescue::Scope::early
                                 ? shared_.early_writes.contains(one.key, one.record)
                                 : !std::ranges::all_of(list_keys, is_left_out);
    if (may_have_more_versions && !is_first) {
      listing.rest = list_keys.front();
    } else if (is_in_scope) {
      listing.records.push_back(std::move(one));
      job.list_keys.push_back(std::move(list_keys));
    }
  }
  std::erase_if(listing.corrupt, is_left_out);
}

void Rescue::on_listed(Job job) {
  if (storage_.pending_reads().is_full()) return refuse(job.call, Refusal::overloaded);
  select_records(job);
  std::vector<core::Bytes> keys;
  std::size_t bytes = 0;
  for (const auto& listed : job.listing.records) {
    keys.push_back(listed.key);
    std::ranges::move(storage_.records.siblings().of(listed.key), std::back_inserter(keys));
    bytes += listed.key.size() + listed.record.value.size();
  }
  storage_.when_readable(std::move(keys), ports::Want::heads, bytes,
                         [this, job = std::move(job)]() mutable { perform(std::move(job)); });
}

void Rescue::perform(Job job) {
  const auto act = job.call.act;
  const auto& records = job.listing.records;
  auto& entries = job.chunk.entries;
  // The list may have newer versions of these keys now, or another call may have applied them.
  const bool is_outdated = act != LocalRescue::Act::list && job.version != version();
  const auto why = act == LocalRescue::Act::apply ? replica_.writer.refusal() : std::nullopt;
  if ((is_outdated || why) && !entries.empty()) return answer(std::move(job));
  if (is_outdated) return begin(std::move(job.call));
  if (why) return refuse(job.call, *why);
  while (entries.size() < records.size()) {
    replica::CacheMisses misses;
    auto entry = act_on(act, records[entries.size()], job.erased_to, misses);
    if (!entry) return wait_for(std::move(misses), std::move(job));
    job.working_set = {};
    if (!job.erased_to.empty()) {
      return storage_.outbox.after_written(
          [this, job = std::move(job)]() mutable { perform(std::move(job)); });
    }
    if (entry->outcome == RescueOutcome::written || entry->outcome == RescueOutcome::discarded) {
      for (const auto& list_key : job.list_keys[entries.size()]) drop(list_key);
    }
    job.version = version();
    entries.push_back(*std::move(entry));
  }
  answer(std::move(job));
}

void Rescue::wait_for(replica::CacheMisses misses, Job job) {
  auto needs = job.working_set.extend(std::move(misses));
  replica_.sweeper.when_available(
      std::move(needs), [this, job = std::move(job)]() mutable { perform(std::move(job)); });
}

// Records that are not done are left to the next call.
void Rescue::answer(Job job) {
  const auto& call = job.call;
  auto& [entries, rest, left] = job.chunk;
  const auto& records = job.listing.records;
  const bool is_done = entries.size() == records.size();
  const auto& listed_end = job.listing.rest.empty() ? call.range.end : job.listing.rest;
  rest = {is_done ? listed_end : job.list_keys[entries.size()].front(), call.range.end};
  for (const auto& list_key : job.listing.corrupt) {
    if (list_key >= rest.begin) continue;
    const bool discards = call.act == LocalRescue::Act::discard && is_done;
    if (discards) drop(list_key);
    entries.push_back({.key = ports::key_at(list_key),
                       .outcome = discards ? RescueOutcome::discarded : RescueOutcome::corrupt,
                       .mark = ports::mark_at(list_key)});
  }
  left = storage_.records.rescued();
  if (call.scope == LocalRescue::Scope::early) return on_early_chunk(job.chunk);
  Effect reply = Reply{call.reply_to.answer, std::move(job.chunk)};
  if (call.act != LocalRescue::Act::list) {
    out_.after_synced(std::move(reply));
  } else {
    out_.after_written(std::move(reply));
  }
}

void Rescue::refuse(const LocalRescue& call, Refusal why) {
  if (call.scope != LocalRescue::Scope::early) return shared_.refuse(call.reply_to, why);
  early_pass_->is_running = false;  // watch_early_writes() tries again.
}

std::optional<RescueEntry> Rescue::act_on(LocalRescue::Act act, const ports::Kept& listed,
                                          core::Bytes& erased_to, replica::CacheMisses& misses) {
  RescueEntry entry{.key = listed.key,
                    .rescued = listed.record.head,
                    .bytes = listed.value_bytes,
                    .mark = listed.mark};
  auto& transaction = replica_.transaction;
  transaction.begin(replica::Transaction::Role::admitted);
  const auto* const stored = transaction.hold(listed.key, ports::Want::heads);
  std::optional<core::RecordHead> corrupt;
  if (stored != nullptr && stored->presence == ports::Presence::found) {
    entry.present = stored->record.head;
    entry.present_bytes = stored->value_bytes();
  } else if (stored != nullptr && stored->presence == ports::Presence::corrupt) {
    corrupt = stored->record.head;
  }
  if (core::is_share(listed.key) && act != LocalRescue::Act::discard)
    entry.share = uncounted_part_of(listed);
  entry.outcome = act == LocalRescue::Act::discard ? RescueOutcome::discarded : judge(entry);
  const auto take = entry.share ? unheard_take(transaction, listed) : std::nullopt;
  if (take) entry.outcome = RescueOutcome::waits;  // It leaves later increments alone.
  const bool is_only_take = take && entry.share->head.is_reset();
  if (is_only_take) {
    entry.share.reset();
    entry.rescued = core::RecordHead{.stamp = listed.record.head.made(), .tombstone = true};
  }
  core::Bytes next;
  if (act == LocalRescue::Act::apply && entry.outcome == RescueOutcome::waits) {
    if (corrupt) storage_.note_corrupt(listed.key, *corrupt);
    auto& collection = transaction.collection(core::key_for_users(listed.key));
    // The shares that this write had replaced have reached the members, or are on the list, too.
    collection.shares().keep();
    if (take) collection.shares().restore_take(*take);
    if (is_only_take) {
      entry.outcome = RescueOutcome::written;
    } else if (core::is_element(listed.key)) {
      entry.outcome = write_element(listed);
    } else if (has_elements_after(collection.entry(), listed.record.head.stamp)) {
      next = erased_to;
      entry.outcome = erase_older_elements(listed, next);
    } else {
      entry.outcome = write(listed);
    }
  }
  const bool is_complete = transaction.finish();
  if (is_complete && entry.outcome == RescueOutcome::written) {
    transaction.commit();
  } else {
    transaction.drop(&misses);
  }
  if (misses.refusal) {
    entry.outcome =
        misses.refusal == Refusal::record_ahead ? RescueOutcome::ahead : RescueOutcome::misfit;
  } else if (!is_complete) {
    return std::nullopt;
  }
  erased_to = entry.outcome == RescueOutcome::written ? std::move(next) : core::Bytes{};
  return entry;
}

// The rescued share without the increments that the cluster counts, or has counted.
core::Record Rescue::uncounted_part_of(const ports::Kept& listed) {
  const auto key = core::split_element(listed.key);
  auto record = listed.record;
  if (!crdt::is_well_formed(key, record)) return record;
  auto share = *crdt::share_in(key, record);
  share.take_up_to(present_share(replica_.transaction, listed).added);
  const auto& deliveries = replica_.writer.former_deliveries();
  // A share that was fully delivered is marked because of its TTL, so all of it is missing.
  const bool is_marked_for_ttl =
      listed.mark == ports::Mark::unsent && deliveries.contains(record.head.made());
  // The cluster may have reset and purged increments that all members had received.
  if (early_pass_ && shared_.early_writes.contains(listed.key, listed.record)) {
    // An earlier boot has delivered the increments that were in the image.
    share.take_up_to(shared_.early_writes.other_increments(share.added, key.owner()));
  } else if (!is_marked_for_ttl && share.heard.count > share.taken.total().count &&
             deliveries.has_witness({share.heard.last, key.owner()},
                                    storage_.stability.membership_history())) {
    const auto all = share.added.total();
    share = crdt::Share::of(all.sum - share.heard.sum, all.last);
  }
  crdt::set_share(key, record, share);
  return record;
}

// Whether this node holds something newer, which writing the record would replace or bring back.
RescueOutcome Rescue::judge(const RescueEntry& entry) {
  const auto& rescued = *entry.rescued;
  // The clock was set back after this stub had arrived.
  if (crdt::is_string_stub(rescued, entry.bytes) && rescued.is_live(replica_.transaction.now_ms()))
    return RescueOutcome::corrupt;
  auto& collection = replica_.transaction.collection(core::key_for_users(entry.key));
  // Applying an entry of a stream writes a new marker.
  if (entry.present && !entry.present->tombstone && !rescued.tombstone &&
      entry.key == crdt::element_key(core::key_for_users(entry.key),
                                     crdt::kind_of(crdt::Type::stream), crdt::stream_marker))
    return RescueOutcome::waits;
  // A later version of a share replaces only the increments that it includes.
  const bool has_uncounted = entry.share && !entry.share->head.is_reset();
  bool is_newer_here = entry.present && *entry.present > rescued && !has_uncounted;
  if (core::is_ttl_record(entry.key)) {
    // The members may have removed that TTL, and have purged the removal.
    is_newer_here |=
        !rescued.tombstone && !entry.present && collection.generations().has_data_under(entry.key);
  } else if (core::is_element(entry.key)) {
    is_newer_here = is_newer_here && !follows_applied_delete(rescued.stamp, entry.present->stamp);
    is_newer_here |= !follows_applied_delete(rescued.stamp, collection.entry().floor) &&
                     collection.is_covered(core::split_element(entry.key), rescued);
  } else if (!rescued.tombstone || collection.entry().has_live_string) {
    is_newer_here |= has_elements_after(collection.entry(), rescued.stamp);
  }
  return is_newer_here ? RescueOutcome::newer_here : RescueOutcome::waits;
}

// Gives the record a new stamp.
RescueOutcome Rescue::write(const ports::Kept& listed) {
  auto& transaction = replica_.transaction;
  auto& collection = transaction.collection(listed.key);
  const auto& head = listed.record.head;
  const bool has_capacity = applied_deletes_.size() < applied_deletes_max;
  if (head.kind == core::ChangeKind::replacement && !has_capacity)
    return RescueOutcome::waits;  // Elements follow for certain.
  replica::rewrite(collection, listed.key, listed.record, nullptr);
  // Elements can follow an expired string, too. Such strings leave half of the capacity to deletes.
  const bool is_noted = head.tombstone ? has_capacity
                                       : head.is_expired(transaction.now_ms()) &&
                                             applied_deletes_.size() < applied_deletes_max / 2;
  if (is_noted && !transaction.has_cache_misses()) {
    const auto floor = collection.entry().floor;
    note_applied(floor, {head.stamp, floor.hlc});
  }
  return RescueOutcome::written;
}

// A tombstone for the whole key would also end the elements that were written after the delete.
RescueOutcome Rescue::erase_older_elements(const ports::Kept& listed, core::Bytes& erased_to) {
  if (applied_deletes_.size() >= applied_deletes_max) return RescueOutcome::waits;
  auto& transaction = replica_.transaction;
  const auto& former = listed.record.head.stamp;
  const auto first = transaction.stamp_above({}).hlc;
  erased_to = transaction.collection(listed.key).erase_up_to(former, erased_to);
  if (transaction.bytes_to_write() > 0 && !transaction.has_cache_misses())
    note_applied(transaction.stamp_above({}), {former, first});
  return RescueOutcome::written;
}

void Rescue::note_applied(const core::Stamp& last, const AppliedDelete& applied) {
  applied_deletes_[last] = applied;
  storage_.records.write_table({ports::Table::audit, key_of_applied_delete(last, applied.former),
                                core::little_endian(applied.first.value)});
}

// Whether the tombstone only repeats a delete that is older than the rescued record.
bool Rescue::follows_applied_delete(const core::Stamp& rescued,
                                    const core::Stamp& tombstone) const {
  const auto found = applied_deletes_.lower_bound(tombstone);
  return found != applied_deletes_.end() && found->first.origin == tombstone.origin &&
         found->second.first <= tombstone.hlc && found->second.former < rescued;
}

RescueOutcome Rescue::write_element(const ports::Kept& listed) {
  auto& transaction = replica_.transaction;
  const auto key = core::split_element(listed.key);
  const bool is_stub = crdt::is_stub(listed.key, listed.record);
  if (!is_stub && !crdt::is_well_formed(key, listed.record)) return RescueOutcome::corrupt;
  auto& collection = transaction.collection(key.base);
  if (key.is_ttl) {  // What it ends comes later on the list.
    replica::rewrite(collection, listed.key, listed.record, nullptr);
    return RescueOutcome::written;
  }
  const bool is_share_of_field = key.is_share && key.kind == core::Kind::field;
  const auto field_ms = is_share_of_field ? collection.generations().field_expiry_of(key) : 0;
  if (listed.record.head.is_expired(transaction.now_ms()) ||
      crdt::is_over(field_ms, transaction.now_ms()) ||
      collection.open_key().has_ended(crdt::split_value(key, listed.record.value).generation)) {
    return RescueOutcome::written;
  }
  // The clock was set back, or the TTL was extended, after the value had been dropped.
  if (is_stub) return RescueOutcome::corrupt;
  auto record = listed.record;
  const core::Record* string = nullptr;
  if (key.is_share) {
    record = uncounted_part_of(listed);
    const auto* const base = transaction.hold(key.base, ports::Want::values);
    if (base != nullptr && base->presence == ports::Presence::found &&
        base->record.head.is_live(transaction.now_ms())) {
      string = &base->record;
    }
  }
  const auto done = replica::rewrite(collection, listed.key, record, string);
  return done == replica::Rewritten::done ? RescueOutcome::written : RescueOutcome::misfit;
}

void Rescue::drop(const core::Bytes& list_key) {
  storage_.records.drop_rescued(list_key);
  ++dropped_;
  auto left = storage_.records.rescued();
  // The elements of a delete may have the other mark. But such entries may stay for ever, and must
  // not block later deletes.
  const bool needs_space = applied_deletes_.size() >= applied_deletes_max / 2;
  if ((needs_space ? left.of(ports::mark_at(list_key)) : left.total()) > 0) return;
  for (const auto& [last, applied] : std::exchange(applied_deletes_, {}))
    storage_.records.write_table(
        {ports::Table::audit, key_of_applied_delete(last, applied.former), std::nullopt});
}

void Rescue::watch_disk(bool is_short_of_space) {
  // The last pass may have left entries that cannot be evicted.
  const bool has_work = storage_.records.rescued().unmarked > 0 && version() != evicted_version_;
  if (is_short_of_space && has_work && !eviction_)
    eviction_ = Eviction{.set_aside_before = storage_.records.set_aside_ever()};
  if (eviction_ && !eviction_->is_listing) continue_eviction();
}

void Rescue::continue_eviction() {
  // Each eviction is a write. watch_disk() tries again.
  if (storage_.lifecycle() != replica::Lifecycle::serving) return;
  if (replica_.must_pause() || storage_.disk.is_out_of_space()) return;
  eviction_->is_listing = true;
  auto done = [this, dropped = dropped_](const KeptListing& listing) {
    eviction_->is_listing = false;
    // An operator may have removed some of these entries meanwhile.
    if (dropped == dropped_ && storage_.lifecycle() == replica::Lifecycle::serving) evict(listing);
  };
  const ports::ListOptions options{ports::Want::heads, limits::rescue_chunk_records,
                                   core::limits::batch_bytes_max};
  shared_.read_kept({ports::KeptList::rescue, eviction_->rest, options, std::move(done)}, true);
}

void Rescue::evict(const KeptListing& listing) {
  for (const auto& listed : listing.records) {
    if (listed.mark == ports::Mark::unsent) continue;
    // The versions of a share are applied together, and another one may be unsent.
    if (core::is_share(listed.key) && storage_.records.rescued().unsent > 0) continue;
    drop(list_key_of(listed));
    ++eviction_->records;
    eviction_->bytes += core::footprint(listed.key, listed.value_bytes);
  }
  if (listing.rest.empty()) return end_eviction();
  eviction_->rest.begin = listing.rest;
  continue_eviction();
}

void Rescue::end_eviction() {
  const auto ended = *std::exchange(eviction_, std::nullopt);
  evicted_version_ = ended.set_aside_before + dropped_;
  if (ended.records == 0) return;
  out_.notice(
      core::Severity::warning, "rescue",
      fmt::format("discarded {} unmarked records ({} bytes) from the rescue list to free disk "
                  "space; the members had probably deleted them. Unsent records are kept",
                  ended.records, ended.bytes));
}

void Rescue::watch_early_writes(const membership::Roster& roster) {
  if (!early_pass_) {
    // By then it has set everything aside, and has fetched what its early deletes must remove.
    if (shared_.early_writes.is_empty() || !storage_.stability.is_current()) return;
    const auto* const self = roster.find(shared_.options.id);
    // A host that has merely been absent keeps its list for the operator.
    const bool is_copy =
        self != nullptr && (self->image.id || membership::has_reused_store(roster, *self));
    if (!is_copy) return shared_.early_writes.clear();
    early_pass_ = EarlyPass{};
  }
  if (!early_pass_->is_running) continue_early_pass();
}

void Rescue::continue_early_pass() {
  early_pass_->is_running = true;
  on_local({.reply_to = {},
            .act = LocalRescue::Act::apply,
            .range = early_pass_->rest,
            .scope = LocalRescue::Scope::early});
}

void Rescue::on_early_chunk(const RescueChunk& chunk) {
  early_pass_->records += static_cast<std::uint64_t>(
      std::ranges::count(chunk.entries, RescueOutcome::written, &RescueEntry::outcome));
  early_pass_->rest = chunk.rest;
  if (!chunk.rest.is_empty()) return continue_early_pass();
  const auto records = std::exchange(early_pass_, std::nullopt)->records;
  shared_.early_writes.clear();
  if (records == 0) return;
  out_.notice(core::Severity::info, "rescue",
              fmt::format("applied {} records from the rescue list, which this node wrote before "
                          "it learned that its disk had been reset",
                          records));
}

void Rescue::look_for(const core::Bytes& key, std::move_only_function<void(bool)> done) {
  if (storage_.records.rescued().total() == 0 || looks_ >= limits::rescue_jobs_max)
    return done(false);
  ++looks_;
  auto look = [this, done = std::move(done)](const KeptListing& listing) mutable {
    --looks_;
    done(!listing.records.empty() || !listing.corrupt.empty());
  };
  const ports::ListOptions options{ports::Want::heads, 1, core::limits::listing_bytes_max};
  shared_.read_kept(
      {ports::KeptList::rescue, ports::rescue_range({key, key + '\0'}), options, std::move(look)});
}

void Rescue::on_client_gone(ClientId client) {
  std::erase_if(paused_,
                [client](const LocalRescue& call) { return call.reply_to.client == client; });
  std::erase_if(jobs_,
                [client](const auto& out) { return out.second.call.reply_to.client == client; });
}

void Rescue::resume() {
  while (!paused_.empty() && !replica_.must_pause()) {
    auto call = std::move(paused_.front());
    paused_.pop_front();
    begin(std::move(call));
  }
}

}
