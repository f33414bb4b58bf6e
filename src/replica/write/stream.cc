#include "replica/write/stream.h"

#include <algorithm>
#include <map>
#include <utility>

#include "core/assert.h"
#include "core/guards.h"
#include "core/limits.h"
#include "core/little_endian.h"
#include "core/prng.h"
#include "replica/write/sweeper.h"
#include "replica/write/transaction.h"

namespace starling::replica {

using core::Direction;
using crdt::Row;
using crdt::StreamId;
using crdt::StreamIndex;
using crdt::Type;

namespace {

// The last timestamp of this writer that the floor ends. On a tie, the ids decide.
core::Hlc last_deleted(const core::Stamp& floor, core::NodeId writer) {
  if (writer <= floor.origin || floor.hlc == core::Hlc{}) return floor.hlc;
  return {floor.hlc.value - 1};
}

// A new epoch forgets the dead entries of this writer, which other nodes may not have got yet.
// Returns an upper bound for their timestamps.
core::Hlc last_forgotten(const crdt::KeyMetadata& metadata, core::NodeId writer) {
  const auto& writers = metadata.writers;
  auto bound = std::ranges::find(writers, writer, &core::Stamp::origin);
  if (bound == writers.end() && writers.size() >= core::limits::context_entries_max) {
    bound = std::ranges::min_element(writers);
  }
  const auto deleted = last_deleted(metadata.floor, writer);
  if (metadata.indexes.epoch == 0 || bound == writers.end()) return deleted;
  return std::max(deleted, bound->hlc);
}

// The value of an entry in the index of waiting entries.
core::Bytes wait_of(const core::Stamp& entry, const crdt::Reading& reading) {
  if (reading.written != entry || !reading.payload) return {};
  return core::little_endian(crdt::predecessor_of(*reading.payload).value);
}

}

core::Bytes Stream::index_key(StreamIndex index, core::BytesView rest) const {
  return crdt::begin_of_index(open_.key(), open_.entry().indexes.epoch, index).append(rest);
}

// ---- reading ------------------------------------------------------------------------------------

void Stream::each(const IdRange& range, Direction direction, Visit visit) {
  if (state_.shown == 0 || range.first > state_.last_id) return;
  Collection::ReadAhead ahead;
  transaction_.each(range.keys(index_key(StreamIndex::names)), direction, 0, [&](const Row& row) {
    const auto found = collection_.find(Type::stream, row.value);
    return collection_.visit_indexed(found, ahead, [&](const Element& element) {
      return visit({StreamId::decode(row.key), element.name, element.value});
    });
  });
}

std::uint64_t Stream::count(const IdRange& range, std::uint64_t count_max) {
  if (state_.shown == 0) return 0;
  return transaction_.each(range.keys(index_key(StreamIndex::names)), Direction::forwards,
                           count_max, [](const Row&) { return false; });
}

StreamId Stream::first_id(Direction direction) {
  if (state_.shown == 0) return {};
  return StreamId::decode(
      transaction_.first_key(IdRange{}.keys(index_key(StreamIndex::names)), direction));
}

StreamId Stream::id_at(std::uint64_t skip) {
  auto id = StreamId::max();
  transaction_.each(IdRange{}.keys(index_key(StreamIndex::names)), Direction::forwards, skip,
                    [&](const Row& row) {
                      id = StreamId::decode(row.key);
                      return false;
                    });
  return id;
}

core::Bytes Stream::payload_of(StreamId id) {
  core::Bytes payload;
  each({id, id}, Direction::forwards, [&](const Entry& entry) {
    payload = entry.payload;
    return false;
  });
  return payload;
}

Stream::Undelivered Stream::undelivered() {
  if (accepts_ids()) return {};
  const auto& storage = open_.storage();
  const auto own = [&](std::uint64_t timestamp) {
    return index_key(StreamIndex::ids, crdt::entry_name({{timestamp}, storage.options.id}));
  };
  core::Range range{own(storage.stability.acknowledged().value + 1), own(~std::uint64_t{0})};
  core::Hlc oldest;
  transaction_.each(range, Direction::forwards, 0, [&](const Row& row) {
    const core::Hlc timestamp{core::big_endian_at(row.key, row.key.size() - 8)};
    if (!open_.writer().is_delivered(timestamp)) oldest = timestamp;
    return oldest == core::Hlc{};
  });
  if (oldest == core::Hlc{}) return {};
  range.begin = own(oldest.value);
  return {transaction_.count(range), oldest};
}

// ---- changes of this node -----------------------------------------------------------------------

void Stream::create() {
  // The delete of another host may have ended the marker, and left later entries.
  const bool has_marker = open_.entry().floor == core::Stamp{}
                              ? exists()
                              : collection_.find(Type::stream, crdt::stream_marker).has_value();
  if (!has_marker) collection_.put(Type::stream, {crdt::stream_marker});
}

StreamId Stream::add(std::span<const core::Bytes> fields, std::optional<StreamId> id) {
  const auto self = open_.storage().options.id;
  const auto last = std::max(last_shown(self), last_forgotten(open_.entry(), self));
  create();
  const auto generation = collection_.generation_to_write(Type::stream);
  const auto now = collection_.new_stamp(generation);
  const auto payload = crdt::entry_payload(last < now.hlc ? last : core::Hlc{}, fields);
  if (open_.storage().own_keys.outboxes.contains(open_.key())) id = unique_id(now.hlc);
  collection_.stream_state().id_to_give = id ? *id : new_id();
  collection_.put_new(Type::stream, {crdt::entry_name(now), payload}, generation, now);
  collection_.stream_state().id_to_give.reset();
  return state_.last_id;
}

void Stream::restore(core::BytesView name, core::BytesView payload) {
  create();
  const auto entry = crdt::entry_of_name(name);
  if (entry && entry->hlc > open_.clock().hlc()) {  // Peers would refuse that name.
    const auto fields = crdt::fields_of(payload);
    add(std::vector<core::Bytes>(fields.begin(), fields.end()));
  } else {
    collection_.put(Type::stream, {name, payload});
  }
}

bool Stream::erase(StreamId id) {
  const auto name = transaction_.derived(index_key(StreamIndex::names, id.encode()));
  return name && collection_.erase(Type::stream, *name);
}

void Stream::trim(core::BytesView name) {
  const auto entry = crdt::entry_of_name(name).value_or(core::Stamp{});
  if (entry.origin == open_.storage().options.id && !accepts_ids() &&
      !open_.writer().is_delivered(entry.hlc)) {
    ++collection_.stream_state().entries_dropped;
  }
  const auto max_deleted_id = state_.max_deleted_id;
  collection_.erase(Type::stream, name);
  state_.max_deleted_id = max_deleted_id;
}

void Stream::set_ids(const crdt::StreamState& ids) {
  state_.last_id = ids.last_id;
  state_.max_deleted_id = ids.max_deleted_id;
  state_.added = ids.added;
  open_.mark_changed();
}

// ---- groups -------------------------------------------------------------------------------------

std::vector<ConsumerGroup> Stream::groups() {
  std::vector<ConsumerGroup> found;
  if (!open_.entry().has_groups) return found;
  const auto& base = open_.key();
  const auto begin = core::begin_of_elements(base, core::Kind::entry);
  // A group with an owner sorts after the free group of that name, and hides it.
  std::map<core::Bytes, ConsumerGroup> by_name;
  open_.each_reading(
      {begin + crdt::free_group_name({}), core::end_of_prefix(begin + crdt::group_name({}))}, 0,
      open_.is_listed(), [&](const core::ElementKey& key, const crdt::Reading& reading) {
        const core::Bytes name{*crdt::group_of_name(core::unescape(key.escaped))};
        if (reading.is_live)
          by_name.insert_or_assign(name, ConsumerGroup{transaction_, base, name, reading});
        return true;
      });
  for (auto& [name, one] : by_name) found.push_back(std::move(one));
  return found;
}

std::optional<ConsumerGroup> Stream::group_at(core::BytesView element) {
  const auto& base = open_.key();
  const auto reading = open_.read(crdt::element_key(base, core::Kind::entry, element));
  if (!reading.is_live) return std::nullopt;
  return ConsumerGroup{transaction_, base, *crdt::group_of_name(element), reading};
}

std::optional<ConsumerGroup> Stream::group(core::BytesView name) {
  if (auto owned = group_at(crdt::group_name(name))) return owned;
  return group_at(crdt::free_group_name(name));
}

std::optional<ConsumerGroup> Stream::put_group(core::BytesView element, core::BytesView payload) {
  collection_.put(Type::stream, {element, payload});
  auto written = transaction_.has_cache_misses() ? std::nullopt : group_at(element);
  if (written) transaction_.note_unused(written->begin_);
  return written;
}

std::optional<ConsumerGroup> Stream::create_group(core::BytesView name) {
  create();
  return put_group(crdt::free_group_name(name), {});
}

std::optional<ConsumerGroup> Stream::claim(ConsumerGroup group, core::BytesView host) {
  STARLING_ASSERT(group.is_free());
  const auto position = group.position();
  auto owned = put_group(crdt::group_name(group.name()),
                         crdt::group_payload({open_.storage().options.id, host}));
  if (owned) owned->set_position(position);
  collection_.erase(Type::stream, crdt::free_group_name(group.name()));
  return owned;
}

bool Stream::destroy_group(core::BytesView name) {
  const bool was_free = collection_.erase(Type::stream, crdt::free_group_name(name));
  return collection_.erase(Type::stream, crdt::group_name(name)) || was_free;
}

bool Stream::may_use(const ConsumerGroup& group, core::BytesView host) const {
  const auto& storage = open_.storage();
  const auto [id, name] = group.owner();
  return group.is_free() || id == storage.options.id ||
         (name == host && (!storage.stability.frontier_of(id) || group.has_position()));
}

bool Stream::remove_ended_groups(core::FunctionRef<std::size_t(const core::Range&)> remove_part) {
  auto& has_groups = open_.entry().has_groups;
  if (!has_groups) return false;
  std::vector<core::Bytes> live;
  for (auto& one : groups()) live.push_back(std::move(one.begin_));
  std::ranges::sort(live);
  auto rest = core::range_beginning(crdt::begin_of_groups(open_.key()));
  for (const auto& begin : live) {
    if (remove_part({rest.begin, begin}) > 0) return true;
    rest.begin = core::end_of_prefix(begin);
  }
  if (remove_part(rest) > 0) return true;
  has_groups = !live.empty();
  return false;
}

// ---- ids and order ------------------------------------------------------------------------------

core::Hlc Stream::last_shown(core::NodeId writer) {
  const auto stored =
      transaction_.derived(index_key(StreamIndex::writers, core::little_endian(writer.value)));
  return {stored ? core::from_little_endian(*stored) : 0};
}

std::optional<core::Hlc> Stream::awaited(const core::Stamp& entry, core::BytesView wait) {
  if (wait.empty()) return std::nullopt;
  const auto predecessor = crdt::predecessor_of(wait);
  const bool is_dead = predecessor <= last_deleted(open_.entry().floor, entry.origin);
  return crdt::awaited_by(
      {entry.hlc, is_dead ? core::Hlc{} : predecessor, last_shown(entry.origin)});
}

// The ids of all streams come from one series. So they also grow across a delete of the stream.
StreamId Stream::new_id() {
  auto& last = transaction_.last_stream_id();
  const auto now_ms = open_.clock().hlc().ms();
  last = last.ms == now_ms ? last.next() : StreamId{now_ms};
  return std::max(last, state_.last_id.next());
}

// An old copy of a satellite's disk may boot with the same date as the original once did. If it
// gave the same id to another entry, consumers would take that for a duplicate.
StreamId Stream::unique_id(core::Hlc stamped) const {
  constexpr std::uint64_t steps = 1'000'000;
  const auto step = 1 + core::Prng{open_.storage().options.run_seed ^ stamped.value}.below(steps);
  const auto& last = state_.last_id;
  return stamped.ms() > last.ms ? StreamId{stamped.ms(), step}
                                : StreamId{last.ms, last.sequence + step};
}

void Stream::show(core::BytesView name, bool is_restored) {
  auto id =
      collection_.stream_state().id_to_give ? *collection_.stream_state().id_to_give : new_id();
  state_.last_id = id;
  ++state_.added;
  ++open_.entry().changes;
  state_.ids_epoch = open_.entry().indexes.epoch + 1;
  index(name, id, is_restored);
}

void Stream::index(core::BytesView name, StreamId id, bool is_restored) {
  constexpr auto absent = Transaction::Known::absent;
  transaction_.set_derived(index_key(StreamIndex::names, id.encode()), core::Bytes{name}, absent);
  transaction_.set_derived(index_key(StreamIndex::ids, name), id.encode(), absent);
  ++state_.shown;
  const auto [timestamp, writer] = *crdt::entry_of_name(name);
  if (is_restored || timestamp <= last_shown(writer)) return;
  transaction_.set_derived(index_key(StreamIndex::writers, core::little_endian(writer.value)),
                           core::little_endian(timestamp.value));
}

void Stream::add_waiting(core::BytesView name, core::Bytes wait) {
  transaction_.set_derived(index_key(StreamIndex::waiting, name), std::move(wait),
                           Transaction::Known::absent);
  ++state_.waiting;
  open_.entry().sweep.may_release = true;
}

void Stream::remove_waiting(core::BytesView name) {
  transaction_.set_derived(index_key(StreamIndex::waiting, name), std::nullopt,
                           Transaction::Known::present);
  open_.lower_count(state_.waiting, 1);
}

void Stream::on_changed(const core::ElementKey& key, bool was_live, const crdt::Reading& after) {
  auto& metadata = open_.entry();
  const auto name = core::unescape(key.escaped);
  const auto entry = crdt::entry_of_name(name);
  metadata.indexes.has_entries = true;
  if (crdt::group_of_name(name)) {
    metadata.has_groups = true;
    metadata.indexes.has_obsolete |= was_live || !crdt::is_free_group(name);
  }
  if (!entry) return;
  auto wait = wait_of(*entry, after);
  const bool is_added_here = collection_.stream_state().id_to_give.has_value();
  const auto id = was_live ? transaction_.derived(index_key(StreamIndex::ids, name)) : std::nullopt;
  if (id) {
    if (after.is_live) return;  // It was restored, but this node had not lost it.
    transaction_.set_derived(index_key(StreamIndex::ids, name), std::nullopt);
    transaction_.set_derived(index_key(StreamIndex::names, *id), std::nullopt,
                             Transaction::Known::present);
    open_.lower_count(state_.shown, 1);
    state_.max_deleted_id = std::max(state_.max_deleted_id, StreamId::decode(*id));
    return;
  }
  metadata.sweep.may_release |= state_.waiting > 0 && !is_added_here;
  if (was_live) remove_waiting(name);
  if (!after.is_live) return;
  // A count may begin again, and then takes only the ids of the last whole epoch.
  const bool waits = !is_added_here && (metadata.sweep.is_counting() || awaited(*entry, wait));
  waits ? add_waiting(name, std::move(wait)) : show(name, wait.empty());
}

void Stream::on_counted(const core::ElementKey& key, const crdt::Reading& reading) {
  const auto name = core::unescape(key.escaped);
  open_.entry().indexes.has_entries = true;
  if (const auto of_group = crdt::group_of_name(name)) {
    open_.entry().has_groups = true;
    // If the metadata was lost, new ids must still lie beyond the group.
    const auto last = ConsumerGroup{transaction_, key.base, *of_group, reading}.position().last_id;
    if (state_.added == 0 && last.ms <= core::Hlc::ms_max)
      state_.last_id = std::max(state_.last_id, last);
  }
  const auto entry = crdt::entry_of_name(name);
  if (!entry) return;
  auto wait = wait_of(*entry, reading);
  const auto former = crdt::begin_of_index(key.base, state_.ids_epoch - 1, StreamIndex::ids);
  const bool keeps_id = state_.ids_epoch != 0 && core::holds(core::Guard::count_keeps_ids);
  const auto id = keeps_id ? transaction_.derived(former + name) : std::nullopt;
  id ? index(name, StreamId::decode(*id), wait.empty()) : add_waiting(name, std::move(wait));
}

// Goes through the writers. Of each it shows the waiting entries up to the first that must wait on.
void Stream::release_some(SweepProgress& progress) {
  const auto begin = index_key(StreamIndex::waiting);
  auto& from = progress.released_to;
  if (from.empty()) {
    open_.entry().sweep.may_release = false;
    progress.awaited.clear();
  }
  for (std::size_t step = 0; step < core::limits::chunk_rows / 2; ++step) {
    core::Bytes name;
    core::Bytes wait;
    // An earlier entry of this writer may have come since the last part.
    const core::Range rest{begin + from, core::end_of_prefix(begin)};
    transaction_.each(rest, Direction::forwards, 0, [&](const Row& row) {
      name = row.key.substr(begin.size());
      wait = row.value;
      return false;
    });
    const auto entry = crdt::entry_of_name(name);
    progress.has_released = !entry;
    if (!entry || transaction_.has_cache_misses()) return from.clear();
    const auto timestamp = awaited(*entry, wait);
    if (timestamp && !transaction_.sweeper().writer_waits().is_over({*timestamp, entry->origin})) {
      if (progress.awaited.size() < core::limits::roster_members_max)
        progress.awaited.push_back({*timestamp, entry->origin});
      from = crdt::entry_name({{~std::uint64_t{0}}, entry->origin}) + '\0';
      continue;
    }
    from = crdt::entry_name({{}, entry->origin});
    remove_waiting(name);
    show(name, wait.empty());
  }
}

}
