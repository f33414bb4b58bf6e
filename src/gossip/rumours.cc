#include "gossip/rumours.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <utility>
#include <vector>

#include "core/assert.h"
#include "core/guards.h"
#include "core/limits.h"
#include "gossip/limits.h"

namespace starling::gossip {

std::size_t size_of(const Rumours& message) {
  std::size_t bytes = limits::rumour_overhead_bytes;
  for (const auto& record : *message.records) bytes += sizeof record + size_of(record);
  return bytes;
}

core::Hlc newest_of(const Rumours& message) {
  auto newest = message.coalesced ? message.coalesced->newest : core::Hlc{};
  for (const auto& one : *message.records) newest = std::max(newest, one.record.head.made().hlc);
  return newest;
}

bool has_all_successors(const Rumours& message) {
  return !message.coalesced || core::meets(core::Guard::held_after_successors,
                                           message.coalesced->until <= message.coalesced->newest);
}

// ---- the log ------------------------------------------------------------------------------------

// A new peer has missed the records that have left the log. Only an equal root closes that gap.
void RumourLog::set_peers(std::span<const core::NodeId> peers) {
  std::erase_if(peers_,
                [&](const auto& known) { return !std::ranges::contains(peers, known.first); });
  for (const auto id : peers) {
    const auto [peer, is_new] = peers_.try_emplace(id);
    if (!is_new) continue;
    peer->second.next = peer->second.answered = peer->second.told = begin();
    if (gone_ != core::Hlc{}) note_gap(peer->second, gone_, gone_);
  }
  trim();
}

void RumourLog::Chunk::close() {
  is_closed = true;
  index_by_key = {};
}

void RumourLog::on_sync_begun() {
  // While no peer is linked, the records wait in few large messages.
  if (!chunks_.empty() && !linked_.empty()) chunks_.back().close();
}

void RumourLog::add_write(const ports::Change& write, std::size_t call_bytes, core::Hlc withheld) {
  if (!peers_.empty()) return add({core::Bytes{write.key}, write.record()}, call_bytes, withheld);
  gone_ = write.after.made().hlc;
}

void RumourLog::add(ports::KeyedRecord record, std::size_t call_bytes, core::Hlc withheld) {
  if (peers_.empty()) {
    gone_ = record.record.head.made().hlc;
    return;
  }
  if (withheld != core::Hlc{} && replace_withheld(record, withheld)) return;
  if (record.record.head.is_amended() && record.record.value.size() > limits::value_resent_max &&
      !core::is_share(record.key) && !(needs_value_ && needs_value_(record))) {
    record.record.value = {};
    record.record.is_bare = true;
  }
  if (call_bytes > 0 && call_bytes <= core::limits::rumour_message_bytes && !chunks_.empty() &&
      chunks_.back().bytes + call_bytes > core::limits::rumour_message_bytes) {
    chunks_.back().close();
  }
  if (!supersede(record)) append(std::move(record));
  if (is_too_large() && compaction_.is_due()) compact();
  while (is_too_large()) give_up_front();
}

// The newest chunk always stays, whatever its size.
bool RumourLog::is_too_large() const {
  return chunks_.size() > 1 &&
         (bytes_ > limits::rumour_log_bytes_max || records_ > limits::rumour_log_records_max);
}

// Searches the chunks from this sequence on that begin at or below this reading.
void RumourLog::find_successors(std::uint64_t from, core::Hlc up_to) {
  SuccessorSearch search;
  for (auto& chunk : std::ranges::subrange{chunk_at(from), chunks_.end()} | std::views::reverse) {
    if (chunk.oldest > up_to) continue;
    chunk.close();
    search.visit(chunk);
  }
}

void RumourLog::compact() {
  const auto newest = chunks_.back().newest;
  std::vector segment_ends{last_cut_end(newest), last_cut_end(newest, limits::round_cuts)};
  for (const auto id : linked_) {
    if (const auto peer = peers_.find(id); peer != peers_.end())
      segment_ends.push_back(peer->second.segment_end);
  }
  std::ranges::sort(segment_ends);
  find_successors(begin(),
                  chunks_.back().follows);  // The newest chunk may be in the middle of a call.
  const auto before = std::exchange(bytes_, 0);
  records_ = 0;
  for (auto& chunk : std::exchange(chunks_, {})) {
    const auto end = chunk.end();
    chunk.remove_overwritten(segment_ends);
    if (!chunks_.empty() && chunks_.back().records->empty()) {
      chunk.absorb(chunks_.back());
      chunk.first = chunks_.back().first;
      chunks_.pop_back();
    }
    chunk.removed = end - chunk.first - chunk.records->size();
    chunk.bytes = size_of(chunk.records);
    bytes_ += chunk.bytes;
    records_ += chunk.records->size();
    chunks_.push_back(std::move(chunk));
  }
  compaction_.on_compacted(before, bytes_);
}

void RumourLog::drop_before(core::Hlc bound) {
  while (!chunks_.empty() && chunks_.front().newest < bound) give_up_front();
}

// The peers that lack the oldest chunk will need a repair.
void RumourLog::give_up_front() {
  counts_.dropped += chunks_.front().records->size();
  drop_front();
}

// Puts the record in the place of an older version that waits to be sent. Both must belong to the
// same cut: the root of a cut before the new version covers the old one, so the peers need that.
bool RumourLog::supersede(ports::KeyedRecord& record) {
  if (chunks_.empty() || chunks_.back().is_closed) return false;
  auto& chunk = chunks_.back();
  const auto found = chunk.index_by_key.find(std::hash<core::BytesView>{}(record.key));
  if (found == chunk.index_by_key.end()) return false;
  const auto& older = (*chunk.records)[found->second];
  const auto stamp = record.record.head.made().hlc;
  const bool is_same_cut = core::cut_of(older.record.head.made().hlc) == core::cut_of(stamp);
  if (older.key != record.key || !is_same_cut) return false;
  const bool is_same_version = older.record.head.stamp == record.record.head.stamp;
  if (record.record.is_bare && is_same_version && !older.record.is_bare) {
    // The peers do not have the value yet.
    record.record.value = older.record.value;
    record.record.is_bare = false;
  }
  const auto freed = size_of(older);
  const auto bytes = size_of(record);
  const bool fits = chunk.bytes - freed + bytes <= core::limits::rumour_message_bytes;
  if (!fits && chunk.records->size() > 1) return false;
  chunk.records.replace(found->second, std::move(record));
  chunk.newest = stamp;
  chunk.bytes += bytes - freed;
  bytes_ += bytes - freed;
  return true;
}

// Returns false if the log does not have the withheld version.
bool RumourLog::replace_withheld(ports::KeyedRecord& record, core::Hlc withheld) {
  const auto first = std::ranges::lower_bound(chunks_, withheld, {}, &Chunk::newest);
  if (first == chunks_.end()) return false;
  const auto& records = *first->records;
  const auto older = std::ranges::find_if(records, [&](const ports::KeyedRecord& one) {
    return one.record.head.made().hlc == withheld && one.key == record.key;
  });
  if (older == records.end()) return false;

  // A call can write much more after the caller has checked the size, and then write this key
  // again. Peers would reject so large a message.
  auto bytes = size_of(record);
  for (auto chunk = first; chunk != chunks_.end(); ++chunk) bytes += chunk->bytes;
  if (bytes > 4 * core::limits::rumour_group_bytes_max) return false;

  const auto index = static_cast<std::size_t>(older - records.begin());
  const auto growth = size_of(record) - size_of(*older);
  join_chunks_from(first);
  auto& chunk = chunks_.back();
  chunk.newest = record.record.head.made().hlc;
  chunk.records.replace(index, std::move(record));
  chunk.successors.clear();
  chunk.bytes += growth;
  bytes_ += growth;
  return true;
}

// Appends all later chunks to this one. None of them has been sent.
void RumourLog::join_chunks_from(std::deque<Chunk>::iterator first) {
  if (std::next(first) == chunks_.end()) return;
  auto& joined = *first;
  // Its earlier sequences are those of freed records, which peers may have been sent.
  const auto unsent = joined.first + joined.removed;
  for (auto later = std::next(first); later != chunks_.end(); ++later) {
    for (auto& record : std::move(later->records).take()) joined.records.append(std::move(record));
    joined.newest = later->newest;
    joined.coalesced_until = std::max(joined.coalesced_until, later->coalesced_until);
    joined.removed += later->removed;
    joined.bytes += later->bytes;
  }
  for (auto& [id, peer] : peers_) {
    STARLING_ASSERT(peer.told <= unsent);
    // skip_small_remainder() may have left the earlier part to repair.
    peer.next = std::min(peer.next, unsent);
    peer.answered = std::min(peer.answered, unsent);
  }
  chunks_.erase(std::next(first), chunks_.end());
}

void RumourLog::append(ports::KeyedRecord record) {
  const auto stamp = record.record.head.made().hlc;
  const auto bytes = size_of(record);
  const bool fits = !chunks_.empty() && !chunks_.back().is_closed &&
                    chunks_.back().bytes + bytes <= core::limits::rumour_message_bytes &&
                    chunks_.back().records->size() < core::limits::batch_records_max;
  if (!fits) {
    if (!chunks_.empty()) chunks_.back().close();
    const auto follows = chunks_.empty() ? gone_ : chunks_.back().newest;
    chunks_.push_back({{.follows = follows, .oldest = stamp}, end_});
  }
  auto& chunk = chunks_.back();
  chunk.index_by_key[std::hash<core::BytesView>{}(record.key)] = chunk.records->size();
  chunk.records.append(std::move(record));
  chunk.newest = stamp;
  chunk.bytes += bytes;
  bytes_ += bytes;
  added_bytes_ += bytes;
  compaction_.on_added(bytes);
  ++records_;
  ++end_;
}

// Peers that were not sent these records will not get them from the log. Records in flight may
// still be acknowledged.
void RumourLog::drop_front() {
  const auto gone = std::move(chunks_.front());
  chunks_.pop_front();
  STARLING_ASSERT(bytes_ >= gone.bytes);
  STARLING_ASSERT(records_ >= gone.records->size());
  bytes_ -= gone.bytes;
  records_ -= gone.records->size();
  gone_ = gone.newest;
  for (auto& [id, peer] : peers_) {
    if (peer.next >= gone.end()) continue;
    note_gap(peer, gone.oldest, gone.newest);
    if (linked_.contains(id)) peer.overflow_end = gone.newest;
    peer.next = gone.end();
    if (peer.on_its_way.empty()) peer.answered = gone.end();
  }
}

void RumourLog::trim() {
  auto needed = end_;
  for (const auto& [id, peer] : peers_) needed = std::min(needed, peer.answered);
  while (!chunks_.empty() && chunks_.front().end() <= needed) drop_front();
}

// ---- links --------------------------------------------------------------------------------------

void RumourLog::on_link_up(core::NodeId id) {
  on_link_down(id);  // A new link may replace an old one before that one is reported down.
  linked_.insert(id);
  skip_small_remainder(id);
}

void RumourLog::on_link_down(core::NodeId id) {
  linked_.erase(id);
  const auto found = peers_.find(id);
  if (found == peers_.end()) return;
  auto& peer = found->second;
  // Continue with the oldest unacknowledged record that is still in the log.
  if (!peer.on_its_way.empty() && peer.answered < begin()) {
    note_gap(peer, peer.on_its_way.front().oldest, gone_);
  }
  peer.answered = std::max(peer.answered, begin());
  peer.next = peer.answered;
  peer.on_its_way.clear();
  peer.has_acknowledged = false;
  peer.bytes_on_its_way = 0;
}

void RumourLog::on_link_resumed(core::NodeId id, core::Instant now) {
  linked_.insert(id);
  on_link_moved(id, now);
  skip_small_remainder(id);
}

// Unlike the log, a repair sends no record that the peer has overwritten or received from others.
// The newest chunk may still grow, so it is sent.
void RumourLog::skip_small_remainder(core::NodeId id) {
  if (!has_gap(id) || chunks_.size() < 2) return;
  auto& peer = peers_.at(id);
  if (begin() <= peer.told + limits::missed_per_logged_max * (end_ - begin())) return;
  note_gap(peer, chunks_.front().oldest, chunks_.back().follows);
  peer.next = chunks_.back().first;
  if (peer.on_its_way.empty()) peer.answered = peer.next;
}

void RumourLog::on_link_moved(core::NodeId id, core::Instant now) {
  if (const auto peer = peers_.find(id); peer != peers_.end()) peer->second.moved_at = now;
}

// A message larger than the window is sent alone.
bool RumourLog::has_capacity_for(const Peer& peer, const Chunk& chunk) {
  return peer.on_its_way.empty() ||
         peer.bytes_on_its_way + chunk.bytes <= core::limits::rumour_window_bytes;
}

bool RumourLog::is_window_full(core::NodeId id) const {
  const auto peer = peers_.find(id);
  return peer != peers_.end() && peer->second.next < end_ &&
         !has_capacity_for(peer->second, *chunk_at(peer->second.next));
}

std::optional<Rumours> RumourLog::take(core::NodeId id, core::Hlc bound, core::Instant now,
                                       std::optional<core::Hlc> segment_end) {
  const auto found = peers_.find(id);
  if (found == peers_.end() || !linked_.contains(id)) return std::nullopt;
  auto& peer = found->second;
  auto chunk = chunk_at(peer.next);
  const auto is_ready = [&](auto one) { return one != chunks_.end() && one->newest < bound; };
  if (!is_ready(chunk) || !has_capacity_for(peer, *chunk)) return std::nullopt;
  // A repair has overtaken the rumours, or another member has forwarded them.
  while (segment_end && chunk->newest <= peer.held && is_ready(std::next(chunk))) ++chunk;
  if (segment_end && chunk->oldest > peer.segment_end) {
    if (chunk->oldest > *segment_end) return std::nullopt;
    peer.segment_end = *segment_end;
    find_successors(chunk->first, *segment_end);
  }
  const auto oldest = chunk->oldest;
  RumourPacker packer{peer.segment_end};
  for (; is_ready(chunk) && packer.add(*chunk); ++chunk) chunk->close();
  if (packer.is_empty()) return std::nullopt;  // The successors are not durable yet.
  auto message = packer.message();
  note_sent(peer, message, oldest, std::prev(chunk)->end(), now);
  return message;
}

void RumourLog::coalesce_backlog(core::NodeId id, core::Hlc segment_end) {
  const auto oldest = oldest_unsent(id);
  if (!oldest || *oldest > segment_end) return;
  auto& peer = peers_.at(id);
  if (*oldest <= peer.segment_end) return;
  peer.segment_end = segment_end;
  find_successors(peer.next, segment_end);
}

// Gives the message the peer's sequences up to `end`, and the successors that are still to come.
void RumourLog::note_sent(Peer& peer, Rumours& message, core::Hlc oldest, std::uint64_t end,
                          core::Instant now) {
  const auto count = message.records->size();
  const auto newest = newest_of(message);
  STARLING_ASSERT(peer.next + count <= end);
  const auto skipped = end - peer.next - count;
  if (peer.coalesced_until <= message.follows) peer.coalesced_from = oldest;
  if (message.coalesced)
    peer.coalesced_until = std::max(peer.coalesced_until, message.coalesced->until);
  if (skipped > 0 || peer.coalesced_until > message.follows) {
    message.coalesced = {newest, peer.coalesced_until, skipped};
  }
  message.first_sequence = peer.next;
  message.has_predecessor = !peer.has_acknowledged && !peer.on_its_way.empty();
  counts_.sent += count;
  counts_.skipped += skipped;
  if (end <= peer.told) counts_.resent += count;
  const auto bytes = size_of(message.records);
  peer.on_its_way.push_back({end, count, bytes, oldest, newest, now, has_all_successors(message)});
  peer.bytes_on_its_way += bytes;
  peer.next = end;
  peer.told = std::max(peer.told, end);
}

std::optional<Rumours> RumourLog::hurry(core::NodeId id) const {
  const auto found = peers_.find(id);
  const bool is_linked = found != peers_.end() && linked_.contains(id);
  if (!is_linked || found->second.on_its_way.empty()) return std::nullopt;
  return Rumours{.first_sequence = found->second.next,
                 .records = {},
                 .is_awaited = true,
                 .has_predecessor = !found->second.has_acknowledged};
}

core::Result<void> RumourLog::on_ack(core::NodeId id, const RumourAck& ack) {
  const auto found = peers_.find(id);
  if (found == peers_.end()) return {};  // The peer was removed from the roster meanwhile.
  auto& peer = found->second;
  // The message from hurry() also passes over records that the log has dropped before sending them.
  if (ack.through >= std::max(peer.told, peer.next)) {
    return core::fail(core::Errc::unexpected, "the peer acknowledged rumours that were never sent");
  }
  peer.has_acknowledged = true;
  std::uint64_t records = 0;
  while (!peer.on_its_way.empty() && peer.on_its_way.front().end <= ack.through + 1) {
    const auto& answered = peer.on_its_way.front();
    records += answered.records;
    STARLING_ASSERT(peer.bytes_on_its_way >= answered.bytes);
    peer.bytes_on_its_way -= answered.bytes;
    peer.answered = answered.end;
    if (answered.has_all_successors) peer.newest_answered = answered.newest;
    // The acknowledgement gives only the number of refused records, not which ones.
    if (ack.refused > 0) note_gap(peer, answered.oldest, answered.newest);
    peer.on_its_way.pop_front();
  }
  counts_.declined += std::min(records, ack.refused);
  counts_.acknowledged += records - std::min(records, ack.refused);
  if (peer.gap_end == core::Hlc{}) peer.held = std::max(peer.held, peer.newest_answered);
  trim();
  return {};
}

void RumourLog::note_gap(Peer& peer, core::Hlc begin, core::Hlc end) {
  if (end <= peer.held) return;  // An equal root has shown that the peer holds them.
  if (peer.gap_end == core::Hlc{}) peer.gap_begin = begin;
  peer.gap_end = std::max(peer.gap_end, end);
}

void RumourLog::on_equal(core::NodeId id, core::Hlc bound) {
  const auto found = peers_.find(id);
  if (found == peers_.end()) return;
  auto& peer = found->second;
  peer.held = std::max(peer.held, bound);
  if (peer.gap_end > peer.held) return;
  peer.gap_begin = peer.gap_end = core::Hlc{};
  peer.held = std::max(peer.held, peer.newest_answered);
}

// ---- what is known ------------------------------------------------------------------------------

std::size_t RumourLog::held_by(core::Hlc stamp) const {
  return static_cast<std::size_t>(
      std::ranges::count_if(peers_, [stamp](const auto& row) { return row.second.held >= stamp; }));
}

core::Hlc RumourLog::held_by_all() const {
  if (peers_.empty()) return {};
  return std::ranges::min(peers_ | std::views::values | std::views::transform(&Peer::held));
}

core::Hlc RumourLog::held_by_one(core::FunctionRef<bool(core::NodeId)> counts) const {
  core::Hlc held;
  for (const auto& [id, peer] : peers_) {
    if (peer.held > held && counts(id)) held = peer.held;
  }
  return held;
}

bool RumourLog::is_behind(core::NodeId id, core::Hlc bound) const {
  const auto found = peers_.find(id);
  if (found == peers_.end()) return false;
  const auto& peer = found->second;
  if (has_unsent(id, bound)) return true;
  if (!peer.on_its_way.empty()) return peer.on_its_way.front().oldest <= bound;
  const auto chunk = chunk_at(peer.answered);
  return chunk != chunks_.end() && chunk->oldest <= bound;
}

bool RumourLog::has_unsent(core::NodeId id, core::Hlc bound) const {
  const auto found = peers_.find(id);
  if (found == peers_.end()) return false;
  const auto& peer = found->second;
  const auto chunk = chunk_at(peer.next);
  if (chunk == chunks_.end()) return false;
  return (chunk->oldest <= peer.coalesced_until ? std::min(peer.coalesced_from, chunk->oldest)
                                                : chunk->oldest) <= bound;
}

std::optional<core::Hlc> RumourLog::oldest_unsent(core::NodeId id) const {
  const auto found = peers_.find(id);
  if (found == peers_.end() || found->second.next == end_) return std::nullopt;
  return chunk_at(found->second.next)->oldest;
}

std::uint64_t RumourLog::unsent_records(core::NodeId id) const {
  const auto found = peers_.find(id);
  return found == peers_.end() ? 0 : end_ - found->second.next;
}

bool RumourLog::has_overflowed(core::NodeId id, core::Hlc bound) const {
  const auto found = peers_.find(id);
  if (found == peers_.end()) return false;
  const auto& peer = found->second;
  return peer.gap_begin <= bound && peer.held < std::min(peer.overflow_end, bound);
}

std::uint64_t RumourLog::backlog_of(core::NodeId id) const {
  const auto found = peers_.find(id);
  return found == peers_.end() ? 0 : end_ - std::max(begin(), found->second.answered);
}

bool RumourLog::is_half_full() const {
  auto needed = end_;
  for (const auto& [id, peer] : peers_) {
    if (linked_.contains(id)) needed = std::min(needed, peer.answered);
  }
  std::size_t bytes = 0;
  std::size_t records = 0;
  for (auto chunk = chunk_at(needed); chunk != chunks_.end(); ++chunk) {
    bytes += chunk->bytes;
    records += chunk->records->size();
  }
  return 2 * bytes >= limits::rumour_log_bytes_max || 2 * records >= limits::rumour_log_records_max;
}

bool RumourLog::has_gap(core::NodeId id) const { return gap_end(id) != core::Hlc{}; }

core::Hlc RumourLog::gap_end(core::NodeId id) const {
  const auto found = peers_.find(id);
  return found == peers_.end() ? core::Hlc{} : found->second.gap_end;
}

std::optional<core::Hlc> RumourLog::oldest_not_held() const {
  std::optional<core::Hlc> oldest;
  for (const auto& [id, peer] : peers_) {
    if (peer.gap_end != core::Hlc{}) core::keep_earlier(oldest, {peer.gap_begin});
    if (!peer.on_its_way.empty() && peer.on_its_way.back().newest > peer.held) {
      core::keep_earlier(oldest, {peer.on_its_way.front().oldest});
    }
    const auto chunk = chunk_at(peer.answered);
    if (chunk != chunks_.end() && chunk->newest > peer.held)
      core::keep_earlier(oldest, {chunk->oldest});
  }
  return oldest;
}

bool RumourLog::is_silent_since(core::NodeId id, core::Instant bound) const {
  const auto found = peers_.find(id);
  if (found == peers_.end() || !linked_.contains(id)) return false;
  const auto& peer = found->second;
  return !peer.on_its_way.empty() &&
         std::max(peer.on_its_way.front().sent_at, peer.moved_at) < bound;
}

// ---- invariants ---------------------------------------------------------------------------------

void RumourLog::check_invariants() const {
  STARLING_ASSERT(!is_too_large());
  check_chunks();
  for (const auto& [id, peer] : peers_) check_peer(peer);
}

void RumourLog::check_chunks() const {
  // The log has thousands of chunks while a peer is down, and the older ones rarely change.
  constexpr std::size_t checked_max = 8;
  const Chunk* later = nullptr;
  std::size_t bytes = 0;
  std::size_t records = 0;
  for (const auto& chunk : chunks_ | std::views::reverse | std::views::take(checked_max)) {
    STARLING_ASSERT(chunk.follows < chunk.oldest);
    STARLING_ASSERT(chunk.oldest <= chunk.newest);
    STARLING_ASSERT(chunk.end() == (later == nullptr ? end_ : later->first));
    if (later != nullptr) {
      STARLING_ASSERT(chunk.is_closed);
      STARLING_ASSERT(chunk.newest == later->follows);
    }
    bytes += chunk.bytes;
    records += chunk.records->size();
    later = &chunk;
  }
  if (chunks_.size() > checked_max) return;
  STARLING_ASSERT(bytes == bytes_);
  STARLING_ASSERT(records == records_);
}

void RumourLog::check_peer(const Peer& peer) const {
  STARLING_ASSERT(begin() <= peer.next && peer.next <= end_);
  STARLING_ASSERT(peer.told <= end_);
  // WAIT relies on `held`, which must not pass a record that was dropped or refused.
  STARLING_ASSERT(peer.gap_end == core::Hlc{} || peer.held < peer.gap_end);
  auto sequence = peer.answered;
  std::size_t bytes = 0;
  for (const auto& message : peer.on_its_way) {
    STARLING_ASSERT(sequence < message.end && message.end <= peer.told);
    sequence = message.end;
    bytes += message.bytes;
  }
  STARLING_ASSERT(sequence <= peer.next);
  STARLING_ASSERT(bytes == peer.bytes_on_its_way);
}

}
