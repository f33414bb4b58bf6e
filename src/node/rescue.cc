#include "node/rescue.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "core/limits.h"

namespace starling::node {
namespace {

namespace limits = core::limits;

core::Range range_of_key(const core::Bytes& key) { return {key, key + '\0'}; }

}

void Rescue::on_local(LocalRescue call) {
  if (replica_.life() == replica::Life::stopping) return refuse(call, Refusal::not_running);
  if (!replica_.is_loaded()) return refuse(call, Refusal::loading);
  if (call.act == LocalRescue::Act::apply) {
    if (const auto why = replica_.refusal()) return refuse(call, *why);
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
  const bool needs_values = call.act == LocalRescue::Act::apply;
  const ports::ListOptions options{needs_values ? ports::Want::values : ports::Want::heads,
                                   std::min(call.records_max, limits::rescue_chunk_records),
                                   limits::batch_bytes_max};
  const auto number = ++jobs_begun_;
  const auto range = call.range;
  jobs_.emplace(number, Job{std::move(call), replica_.records.set_aside_ever()});
  // After the batch is written, so that the snapshot holds all records set aside so far. perform()
  // notices records that are set aside later.
  out_.after_written([this, number, range, options] {
    out_.at_once(ListRescued{range, options, [this, number](ports::Listing listing) {
                               auto job = jobs_.extract(number);
                               if (job.empty()) return;
                               on_listed(std::move(job.mapped()), std::move(listing));
                             }});
  });
}

void Rescue::on_listed(Job job, ports::Listing listing) {
  if (replica_.are_pending_reads_full()) return refuse(job.call, Refusal::overloaded);
  std::vector<core::Bytes> keys;
  std::size_t bytes = 0;
  for (const auto& listed : listing.records) {
    keys.push_back(listed.key);
    std::ranges::move(replica_.records.siblings().of(listed.key), std::back_inserter(keys));
    bytes += listed.key.size() + listed.record.value.size();
  }
  replica_.when_readable(std::move(keys), ports::Want::heads, bytes,
                         [this, job = std::move(job), listing = std::move(listing)]() mutable {
                           perform(job, std::move(listing));
                         });
}

void Rescue::perform(const Job& job, ports::Listing listing) {
  const auto& call = job.call;
  const bool changes = call.act != LocalRescue::Act::list;
  // Records were set aside since the listing. They may be newer versions of these keys: list again.
  if (changes && job.set_aside != replica_.records.set_aside_ever()) return begin(call);
  const auto has_siblings_at_hand = [this](const ports::Listed& listed) {
    return replica_.records.pins_of_siblings(listed.key).has_value();
  };
  if (changes && !std::ranges::all_of(listing.records, has_siblings_at_hand)) return begin(call);
  if (call.act == LocalRescue::Act::apply) {
    if (const auto why = replica_.refusal()) return refuse(call, *why);
  }
  RescueChunk chunk;
  for (auto& listed : listing.records) chunk.entries.push_back(act_on(call, std::move(listed)));
  for (auto& key : listing.corrupt) chunk.entries.push_back(act_on_corrupt(call, std::move(key)));
  chunk.rest = {listing.covered.end, call.range.end};
  chunk.left = replica_.records.rescued();
  Effect reply = Reply{call.asker.answer, std::move(chunk)};
  if (changes) {
    out_.after_synced(std::move(reply));
  } else {
    out_.after_written(std::move(reply));
  }
}

RescueEntry Rescue::act_on(const LocalRescue& call, ports::Listed listed) {
  const auto& stored = replica_.records.pinned(listed.key);
  RescueEntry entry{
      .key = std::move(listed.key), .rescued = listed.record.head, .bytes = listed.value_bytes};
  if (stored.presence == ports::Presence::found) {
    entry.present = stored.record.head;
    entry.present_bytes = stored.value_bytes();
  }
  const bool is_newer_here = entry.present && *entry.present > *entry.rescued;
  entry.outcome = is_newer_here ? RescueOutcome::newer_here : RescueOutcome::waits;
  if (call.act == LocalRescue::Act::discard) {
    replica_.records.drop_rescued(entry.key);
    entry.outcome = RescueOutcome::discarded;
  } else if (call.act == LocalRescue::Act::apply && !is_newer_here) {
    entry.outcome = apply(entry, stored, std::move(listed.record));
  }
  return entry;
}

RescueEntry Rescue::act_on_corrupt(const LocalRescue& call, core::Bytes key) {
  RescueEntry entry{.key = std::move(key)};
  entry.outcome = RescueOutcome::corrupt;
  if (call.act == LocalRescue::Act::discard) {
    replica_.records.drop_rescued(entry.key);
    entry.outcome = RescueOutcome::discarded;
  }
  return entry;
}

RescueOutcome Rescue::apply(RescueEntry& entry, const ports::ReadResult& stored,
                            core::Record rescued) {
  if (stored.presence == ports::Presence::found &&
      !replica_.can_be_overwritten(stored.record.head)) {
    return RescueOutcome::ahead;
  }
  if (stored.presence == ports::Presence::corrupt) {
    replica_.note_corrupt(entry.key, stored.record.head);
  }
  // Gives the record a new stamp.
  replica_.write(replica_.records.pin_of(entry.key), std::move(rescued));
  replica_.records.drop_rescued(entry.key);
  return RescueOutcome::written;
}

void Rescue::look_for(const core::Bytes& key, std::move_only_function<void(bool)> done) {
  if (replica_.records.rescued() == 0 || looks_ >= limits::rescue_jobs_max) return done(false);
  ++looks_;
  out_.after_written([this, range = range_of_key(key), done = std::move(done)]() mutable {
    out_.at_once(ListRescued{range,
                             {ports::Want::heads, 1, limits::listing_bytes_max},
                             [this, done = std::move(done)](const ports::Listing& listing) mutable {
                               --looks_;
                               done(!listing.records.empty() || !listing.corrupt.empty());
                             }});
  });
}

void Rescue::on_client_gone(ClientId client) {
  std::erase_if(paused_, [client](const LocalRescue& call) { return call.asker.client == client; });
  std::erase_if(jobs_,
                [client](const auto& out) { return out.second.call.asker.client == client; });
}

void Rescue::resume() {
  while (!paused_.empty() && !replica_.must_pause()) {
    auto call = std::move(paused_.front());
    paused_.pop_front();
    begin(std::move(call));
  }
}

}
