#include "resp/data/streams.h"

#include <fmt/core.h>

#include "resp/data/arguments.h"
#include "resp/data/elements.h"
#include "resp/limits.h"
#include "text/numbers.h"

namespace starling::resp {
namespace {

constexpr auto invalid_stream_id = "ERR Invalid stream ID specified as stream command argument";

std::optional<StreamId> range_end_of(DataCall& call, core::BytesView text, bool is_last) {
  if (text == "-") return StreamId{};
  if (text == "+") return StreamId::max();
  const bool is_excluded = text.starts_with('(');
  const auto id = id_of(call, text.substr(is_excluded ? 1 : 0), is_last ? UINT64_MAX : 0);
  if (!id || !is_excluded) return id;
  if (is_last && id == StreamId{}) return reply_error(call, "ERR invalid end ID for the interval");
  if (is_last) return id->previous();
  if (id == StreamId::max()) return reply_error(call, "ERR invalid start ID for the interval");
  return id->next();
}

}

std::optional<StreamId> parse_stream_id(core::BytesView text, std::uint64_t sequence) {
  const auto dash = text.find('-');
  const auto ms = text::parse_number(text.substr(0, dash));
  const auto number = dash == text.npos ? sequence : text::parse_number(text.substr(dash + 1));
  if (!ms || !number) return std::nullopt;
  return StreamId{*ms, *number};
}

std::optional<StreamId> id_of(DataCall& call, core::BytesView text, std::uint64_t sequence) {
  const auto id = parse_stream_id(text, sequence);
  return id ? id : reply_error(call, invalid_stream_id);
}

StreamId read_stream_id(ArgumentReader& in) {
  const auto id = parse_stream_id(in.next());
  in.require(id.has_value(), invalid_stream_id);
  return id.value_or(StreamId{});
}

std::optional<std::vector<StreamId>> ids_in(DataCall& call, std::size_t begin) {
  std::vector<StreamId> ids;
  for (auto at = begin; at < call.arguments(); ++at) {
    const auto id = id_of(call, call.argument(at));
    if (!id) return std::nullopt;
    ids.push_back(*id);
  }
  return ids;
}

std::optional<IdRange> id_range_of(DataCall& call, core::BytesView first, core::BytesView last) {
  const auto begin = range_end_of(call, first, false);
  const auto end = begin ? range_end_of(call, last, true) : std::nullopt;
  return end ? std::optional{IdRange{*begin, *end}} : std::nullopt;
}

std::optional<Stream> open_stream(DataCall& call, std::size_t index) {
  auto* const collection = call.open(index, Type::stream);
  return collection != nullptr ? std::optional{Stream{*collection}} : std::nullopt;
}

bool check_owner(DataCall& call, const Stream& stream, const ConsumerGroup& group) {
  if (stream.may_use(group, call.service.settings.node_name)) return true;
  const auto [id, name] = group.owner();
  const auto advice =
      name == call.service.settings.node_name
          ? ", but under a different node id; if that was this host, run starling cluster forget " +
                core::to_text(id)
          : "; to move it, stop its consumers, then run XGROUP DESTROY and XGROUP CREATE here";
  call.reply.error(fmt::format("ERR group '{}' belongs to {}{}", group.name(), name, advice));
  return false;
}

std::optional<ConsumerGroup> open_group(DataCall& call, std::size_t key, std::size_t name,
                                        std::string_view context) {
  auto stream = open_stream(call, key);
  if (!stream) return std::nullopt;
  auto group = stream->group(call.argument(name));
  if (group) return check_owner(call, *stream, *group) ? group : std::nullopt;
  const auto shown = call.argument(name).substr(0, limits::group_name_bytes_max);
  if (call.request.command->is_subcommand()) {
    return reply_error(call, fmt::format("NOGROUP No such consumer group '{}' for key name '{}'",
                                         shown, call.argument(key)));
  }
  return reply_error(call, fmt::format("NOGROUP No such key '{}' or consumer group '{}'{}",
                                       call.argument(key), shown, context));
}

std::optional<ConsumerGroup> claim_group(DataCall& call, std::size_t key, ConsumerGroup group) {
  if (!group.is_free()) return group;
  return open_stream(call, key)->claim(std::move(group), call.service.settings.node_name);
}

std::optional<ConsumerGroup::Consumer> open_consumer(DataCall& call, ConsumerGroup& group,
                                                     core::BytesView name) {
  if (name.size() > limits::group_name_bytes_max) {
    stop_call(call, "ERR the consumer name is too long: the limit is 1,000 bytes");
    return std::nullopt;
  }
  if (auto known = group.consumer(name)) return known;
  const auto all = group.consumers();
  // Workers often take a new name at each start, and never delete the old one.
  const ConsumerGroup::Consumer* unused = nullptr;
  for (const auto& one : all) {
    if (all.size() < limits::consumers_max || (unused && unused->seen_ms <= one.seen_ms)) continue;
    if (group.count_pending(one.name) == 0) unused = &one;
  }
  if (unused != nullptr) {
    group.erase_consumer(unused->name);
  } else if (all.size() >= limits::consumers_max) {
    stop_call(call,
              "ERR the group has reached the limit of 1,024 consumers with pending entries; move "
              "their entries with XAUTOCLAIM, or use XGROUP DELCONSUMER");
    return std::nullopt;
  }
  return ConsumerGroup::Consumer{core::Bytes{name}};
}

void reply_entry(Reply& reply, const Stream::Entry& entry) {
  const auto fields = crdt::fields_of(entry.payload);
  reply.array(2);
  reply.bulk(entry.id.text());
  reply.bulks(fields);
}

void reply_entries(Reply& reply, Stream& stream, const IdRange& range, core::Direction direction,
                   std::uint64_t count_max) {
  const auto begin = reply.size();
  std::size_t count = 0;
  stream.each(range, direction, [&](const Stream::Entry& entry) {
    reply_entry(reply, entry);
    return ++count < count_max && !reply.is_cut();
  });
  wrap_in_array(reply, begin, count);
}

void wrap_in_array(Reply& reply, std::size_t begin, std::size_t count) {
  Reply head{reply.protocol()};
  head.array(count);
  reply.insert(begin, head.view());
}

bool ReadCounter::has_deletes_from(StreamId id) const {
  return state_.shown > 0 && state_.max_deleted_id != StreamId{} && id <= state_.max_deleted_id;
}

std::optional<std::uint64_t> ReadCounter::added_up_to(StreamId id) const {
  if (state_.added == 0 || (state_.shown == 0 && id <= state_.last_id)) return state_.added;
  if (id != StreamId{} && id < state_.max_deleted_id) return std::nullopt;
  if (id == state_.last_id) return state_.added;
  if (id > first_ || has_deletes_from(first_)) return std::nullopt;
  return state_.added - state_.shown + (id == first_ ? 1 : 0);
}

void ReadCounter::advance(ConsumerGroup::Position& position, StreamId to) const {
  auto& [last_id, read] = position;
  const bool goes_on = read && last_id >= first_ && !has_deletes_from(last_id);
  read = goes_on ? *read + 1 : added_up_to(to);
  last_id = to;
}

std::optional<std::int64_t> ReadCounter::lag(const ConsumerGroup::Position& position) const {
  const auto& [last_id, known] = position;
  if (state_.shown == 0 || (last_id < first_ && !has_deletes_from(first_))) {
    return static_cast<std::int64_t>(state_.shown);
  }
  const auto read = known && !has_deletes_from(last_id) ? known : added_up_to(last_id);
  return read ? std::optional{static_cast<std::int64_t>(state_.added - *read)} : std::nullopt;
}

}
