#include "node/satellites/outboxes.h"

#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <memory>
#include <ranges>
#include <utility>

#include "core/guards.h"
#include "replica/write/stream.h"
#include "satellite/limits.h"

namespace starling::node {

using satellite::StreamPosition;

Outboxes::Outboxes(Shared& shared, OwnCalls& calls, satellite::UploadState& state, core::Prng prng)
    : shared_{shared}, calls_{calls}, state_{state}, prng_{prng} {
  for (const auto& key : std::views::keys(state.streams)) add(key);
}

void Outboxes::add(const core::Bytes& key) {
  constexpr pacing::BackoffOptions pauses{satellite::limits::refused_pause_least,
                                          satellite::limits::refused_pause_most};
  state_.streams.try_emplace(key);
  outboxes_.try_emplace(key, std::nullopt, pacing::Backoff{pauses, prng_.fork(key)});
  shared_.replica.storage.own_keys.outboxes.insert(key);
  next_work_at_ = {};
}

void Outboxes::remove(const core::Bytes& key) {
  shared_.replica.storage.own_keys.outboxes.erase(key);
  outboxes_.erase(key);
  state_.streams.erase(key);
}

bool Outboxes::is_empty(const core::Bytes& key) const {
  const auto& known = outboxes_.at(key).known;
  return known && known->kept == 0 && !is_working_;
}

bool Outboxes::are_empty() const {
  return std::ranges::all_of(std::views::values(outboxes_), [](const Outbox& outbox) {
    return outbox.known && outbox.known->kept == 0;
  });
}

// ---- backlogs -----------------------------------------------------------------------------------

void Outboxes::on_stored(const ports::Change& change) {
  const auto found = outboxes_.find(core::key_for_users(change.key));
  if (found == outboxes_.end() || !found->second.known) return;
  auto& known = found->second.known;
  const auto stamped = change.after.made().hlc;
  if (stamped <= known->seen_up_to) return;
  // An operator has deleted a stream that has left the scope.
  if (!core::is_element(change.key)) {
    next_work_at_ = {};
    return known.reset();
  }
  if (change.after.tombstone) return;
  if (!crdt::entry_of_name(core::unescape(core::split_element(change.key).escaped))) return;
  ++known->added;
  ++known->kept;
  if (known->oldest == core::Hlc{}) known->oldest = stamped;
  if (known->first_unsent == core::Hlc{}) known->first_unsent = stamped;
}

Outboxes::Reading Outboxes::read_stream(RecordAccess& records, const core::Bytes& key,
                                        StreamPosition from, Share share) const {
  replica::Stream stream{records.collection(key)};
  Reading reading{.from = from,
                  .added = stream.state().added,
                  .kept = stream.state().shown,
                  .seen_up_to = shared_.replica.writer.last_stamp()};
  std::size_t bytes = 0;
  stream.each(replica::IdRange::after(from.id), core::Direction::forwards, [&](const auto& entry) {
    const auto stamped = crdt::entry_of_name(entry.name).value().hlc;
    const bool is_first = reading.entries.empty();
    if (is_first) reading.oldest = stamped;
    bytes += entry.payload.size();
    if (reading.entries.size() == share.entries ||
        bytes > (is_first ? share.first_bytes : share.bytes)) {
      reading.first_unsent = stamped;
      return false;
    }
    auto& payload = reading.entries.emplace_back(entry.id, core::Bytes{entry.payload}).payload;
    std::fill_n(payload.begin(), sizeof(core::Hlc), '\0');  // Its predecessor.
    return true;
  });
  // The position may lie before the first entry that is kept, or count entries that were lost.
  const auto trimmed = reading.added - std::min(reading.added, reading.kept);
  const bool is_at_end = reading.oldest == core::Hlc{};
  const auto most = is_at_end ? reading.added : std::max(reading.added, trimmed + 1) - 1;
  reading.from.ordinal = std::clamp(from.ordinal, is_at_end ? most : trimmed, most);
  return reading;
}

std::uint64_t Outboxes::backlog_of(const core::Bytes& key) const {
  const auto& known = outboxes_.at(key).known;
  if (!known || known->oldest == core::Hlc{}) return 0;
  return std::max(known->added, known->from.ordinal + 1) - known->from.ordinal;
}

std::uint64_t Outboxes::backlog() const {
  std::uint64_t entries = 0;
  for (const auto& key : std::views::keys(outboxes_)) entries += backlog_of(key);
  return entries;
}

bool Outboxes::has_delivered(core::Hlc written) const {
  return std::ranges::all_of(std::views::values(outboxes_), [written](const Outbox& outbox) {
    if (!outbox.known) return false;
    return outbox.known->oldest == core::Hlc{} || outbox.known->oldest > written;
  });
}

const core::Bytes* Outboxes::refused() const {
  const auto found = std::ranges::find_if(
      outboxes_, [](const auto& one) { return one.second.retry_at.has_value(); });
  return found == outboxes_.end() ? nullptr : &found->first;
}

std::vector<satellite::UploadStatus::Stream> Outboxes::status() const {
  std::vector<satellite::UploadStatus::Stream> streams;
  for (const auto& [key, outbox] : outboxes_) {
    auto& stream = streams.emplace_back(core::decode_key(key).value_or(""), backlog_of(key));
    if (stream.entries == 0) continue;
    const auto age_ms = clock_.hlc().signed_ms() - outbox.known->oldest.signed_ms();
    stream.age = std::chrono::milliseconds{std::max<std::int64_t>(age_ms, 0)};
  }
  return streams;
}

// ---- uploads ------------------------------------------------------------------------------------

void Outboxes::resume(const Keys& granted, satellite::Resumed resumed, core::Hlc upstream_time,
                      std::function<bool()> is_wanted, std::function<void(bool)> done) {
  const auto readings = std::make_shared<std::map<core::Bytes, Reading>>();
  const auto read = [this, granted, resumed, readings](RecordAccess& records) {
    readings->clear();
    for (const auto& [key, claimed] : std::views::zip(granted, resumed.positions)) {
      if (!outboxes_.contains(key)) continue;
      // An id names one entry in all copies of this disk. If that entry is here, so are those that
      // the upstream has before it. Any other position comes from another disk, or from a future
      // that this disk has lost.
      const bool is_ours = replica::Stream{records.collection(key)}.has(claimed.id);
      auto position =
          core::meets(core::Guard::position_known, is_ours) ? claimed : StreamPosition{};
      const auto& deliveries = state_.streams.at(key);
      if (resumed.is_in_doubt)
        position = std::min(position, deliveries.delivered_by(resumed.only_up_to));
      (*readings)[key] = read_stream(records, key, std::max(position, deliveries.floor()), {});
    }
  };
  calls_.read(read, [=, this](std::optional<Refusal> refusal) {
    if (!is_wanted()) return;
    if (refusal) return done(false);
    for (const auto& [key, claimed] : std::views::zip(granted, resumed.positions)) {
      if (!outboxes_.contains(key) || !readings->contains(key)) continue;
      const auto& reading = readings->at(key);
      const auto trimmed = reading.added - std::min(reading.added, reading.kept);
      const auto held = std::max(claimed.ordinal, state_.streams.at(key).floor().ordinal);
      if (held < trimmed) report_missing(key, trimmed - held);
      state_.streams.at(key).move_to(
          reading.from.id == crdt::StreamId{} ? StreamPosition{} : reading.from, upstream_time,
          keep_ms_);
      auto& outbox = outboxes_.at(key);
      outbox.known = reading;
      outbox.retry_at.reset();
    }
    done(true);
  });
}

void Outboxes::report_missing(const core::Bytes& key, std::uint64_t entries) {
  missing_entries_ = std::max(missing_entries_, entries);
  shared_.replica.storage.notice(
      core::Severity::alarm, "uploads",
      fmt::format(
          "the upstream lacks {} entries of the stream {} that this satellite has delivered "
          "and trimmed; unless another member has them, they are lost",
          entries, core::decode_key(key).value_or("")));
}

std::optional<core::Instant> Outboxes::next_entries_at(const core::Bytes& key) const {
  if (!outboxes_.contains(key) || backlog_of(key) == 0) return std::nullopt;
  return outboxes_.at(key).retry_at.value_or(core::Instant{});
}

std::optional<core::Instant> Outboxes::next_entries_at(const Keys& granted) const {
  std::optional<core::Instant> earliest;
  for (const auto& key : granted) core::keep_earlier(earliest, next_entries_at(key));
  return earliest;
}

void Outboxes::read(const Keys& granted, std::size_t bytes, std::function<bool()> is_wanted,
                    std::function<void(Batch)> done) {
  Keys due;
  for (const auto& key : granted) {
    const auto at = next_entries_at(key);
    if (at && *at <= clock_.instant()) due.push_back(key);
  }
  if (due.empty()) return done({});
  const auto entries = std::min(satellite::limits::upload_entries_max,
                                bytes / satellite::limits::charged_bytes_per_entry);
  const Share share{std::max<std::size_t>(entries / due.size(), 1), bytes / due.size(),
                    satellite::limits::upload_bytes};
  const auto readings = std::make_shared<std::map<core::Bytes, Reading>>();
  const auto read = [this, due, share, large = std::exchange(large_turn_, std::nullopt),
                     readings](RecordAccess& records) {
    readings->clear();
    for (const auto& key : due) {
      if (!outboxes_.contains(key)) continue;
      auto its_share = share;
      if (key == large) its_share.first_bytes = SIZE_MAX;
      (*readings)[key] = read_stream(records, key, state_.streams.at(key).position(), its_share);
    }
  };
  calls_.read(read, [=, this](std::optional<Refusal> refusal) {
    if (!is_wanted()) return;
    if (refusal) return done({});
    Batch batch;
    Keys with_large_entry;
    for (auto& [key, reading] : *readings) {
      if (!outboxes_.contains(key)) continue;
      auto read_entries = std::exchange(reading.entries, {});
      outboxes_.at(key).known = reading;
      batch.has_more |= reading.first_unsent != core::Hlc{};
      if (read_entries.empty() && reading.oldest != core::Hlc{}) with_large_entry.push_back(key);
      if (read_entries.empty()) continue;
      const auto index = std::ranges::find(granted, key) - granted.begin();
      const auto last_ordinal = reading.from.ordinal + read_entries.size();
      batch.streams.push_back(
          {static_cast<std::uint8_t>(index), last_ordinal, std::move(read_entries)});
    }
    if (!with_large_entry.empty()) {
      const auto next = std::ranges::upper_bound(with_large_entry, last_large_);
      large_turn_ = last_large_ = next == with_large_entry.end() ? with_large_entry.front() : *next;
    }
    done(std::move(batch));
  });
}

void Outboxes::on_delivered(const core::Bytes& key, StreamPosition end, core::Hlc upstream_time) {
  const auto found = outboxes_.find(key);
  if (found == outboxes_.end()) return;
  auto& [known, refusals, retry_at] = found->second;
  state_.streams.at(key).move_to(end, upstream_time, keep_ms_);
  refusals.reset();
  retry_at.reset();
  if (!known) return;
  known->from = end;
  known->oldest = known->first_unsent;
}

void Outboxes::on_refused(const core::Bytes& key) {
  if (const auto found = outboxes_.find(key); found != outboxes_.end())
    found->second.retry_at = clock_.instant() + found->second.refusals.next();
}

void Outboxes::retry_now() {
  for (auto& outbox : std::views::values(outboxes_)) {
    if (outbox.retry_at) outbox.retry_at = core::Instant{};
  }
}

// ---- counts and trims ---------------------------------------------------------------------------

void Outboxes::end_turn(std::uint64_t keep_ms) {
  keep_ms_ = keep_ms;
  if (is_working_ || clock_.instant() < next_work_at_) return;
  next_work_at_ = clock_.instant() + satellite::limits::trim_pause;
  for (const auto& [key, outbox] : outboxes_) {
    if (!outbox.known) return count(key);
  }
  for (const auto& [key, deliveries] : state_.streams) {
    if (const auto up_to = deliveries.delivered_by(trim_time()); up_to != StreamPosition{})
      return trim(key, up_to);
  }
}

// New orders matter more than the copies of delivered ones.
core::Hlc Outboxes::trim_time() const {
  const auto& disk = shared_.replica.storage.disk;
  if (disk.is_almost_full()) return core::Hlc::from_ms(core::Hlc::ms_max);
  const auto keep_ms =
      disk.is_low_on_space() ? std::min(keep_ms_, satellite::limits::keep_ms_if_low) : keep_ms_;
  const auto now_ms = clock_.hlc().ms();
  return core::Hlc::from_ms(now_ms - std::min(now_ms, keep_ms));
}

// An idle job needs no timer, because a node runs at least one turn per second.
std::optional<core::Instant> Outboxes::next_deadline() const {
  const bool is_due = !outboxes_.empty() && !is_working_ && next_work_at_ <= clock_.instant();
  return is_due ? std::optional{clock_.next_turn()} : std::nullopt;
}

void Outboxes::count(const core::Bytes& key) {
  is_working_ = true;
  const auto reading = std::make_shared<Reading>();
  const auto read = [this, key, reading](RecordAccess& records) {
    *reading = read_stream(records, key, state_.streams.at(key).position(), {});
  };
  calls_.read(read, [this, key, reading](std::optional<Refusal> refusal) {
    is_working_ = false;
    next_work_at_ = clock_.instant() + (refusal ? satellite::limits::busy_pause : core::Duration{});
    if (auto& known = outboxes_.at(key).known; !refusal && !known) known = *reading;
  });
}

void Outboxes::trim(const core::Bytes& key, StreamPosition up_to) {
  is_working_ = true;
  const auto trimmed = std::make_shared<std::size_t>();
  const auto write = [this, key, up_to, trimmed](RecordAccess& records) {
    // An upstream may have taken the position back while this call was waiting.
    const auto last = std::min(up_to, state_.streams.at(key).position()).id;
    replica::Stream stream{records.collection(key)};
    std::vector<core::Bytes> names;
    std::size_t bytes = 0;
    stream.each({{}, last}, core::Direction::forwards, [&](const auto& entry) {
      names.emplace_back(entry.name);
      bytes += entry.payload.size();
      return names.size() < satellite::limits::upload_entries_max &&
             bytes < satellite::limits::uploaded_value_bytes_max;
    });
    for (const auto& name : names) stream.trim(name);
    *trimmed = names.size();
  };
  calls_.write({key}, false, write, [this, key, up_to, trimmed](std::optional<Refusal> refusal) {
    is_working_ = false;
    if (refusal) return;
    if (*trimmed == 0) state_.streams.at(key).on_trimmed(up_to);
    if (auto& known = outboxes_.at(key).known) known->kept -= std::min(known->kept, *trimmed);
    next_work_at_ = clock_.instant() + satellite::limits::busy_pause;
  });
}

}
