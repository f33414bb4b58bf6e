// Commands that manage and describe the consumer groups of a stream.

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/little_endian.h"
#include "resp/data/arguments.h"
#include "resp/data/elements.h"
#include "resp/data/streams.h"
#include "resp/dispatch/commands.h"
#include "resp/limits.h"
#include "resp/protocol/argument_reader.h"

namespace starling::resp::commands {
namespace {

constexpr std::string_view group_without_key =
    "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use "
    "the MKSTREAM option to create an empty stream automatically.";
constexpr std::string_view info_without_key = "ERR no such key";

// The key of a subcommand.
std::optional<Stream> existing_stream(DataCall& call, std::string_view error) {
  auto stream = open_stream(call, 2);
  if (stream && !stream->exists()) return reply_error(call, error);
  return stream;
}

std::optional<ConsumerGroup> existing_group(DataCall& call,
                                            std::string_view error = group_without_key) {
  return existing_stream(call, error) ? open_group(call, 2, 3) : std::nullopt;
}

std::uint64_t ms_since(const DataCall& call, std::uint64_t then_ms) {
  return call.records.now_ms() - std::min(call.records.now_ms(), then_ms);
}

// ---- XGROUP -------------------------------------------------------------------------------------

// The arguments of CREATE and SETID from the id on.
std::optional<ConsumerGroup::Position> position_from(DataCall& call, const Stream& stream,
                                                     bool is_new) {
  std::optional<std::uint64_t> entries_read;
  bool has_stream = stream.exists();
  ArgumentReader in{call.request.arguments, 5};
  while (in.has_more()) {
    if (is_new && in.accept_flag("mkstream", has_stream)) continue;
    in.require(in.accept("entriesread"));
    const auto number = in.integer();
    in.require(number >= -1, "ERR value for ENTRIESREAD must be positive or -1");
    entries_read = number < 0 ? std::nullopt : std::optional{static_cast<std::uint64_t>(number)};
  }
  in.require(has_stream, group_without_key);
  if (in.has_failed()) return reply_error(call, in.error());
  const auto& text = call.argument(4);
  if (text == "$") return {{stream.state().last_id, entries_read}};
  if (!is_new && (text == "-" || text == "+"))
    return {{text == "-" ? StreamId{} : StreamId::max(), entries_read}};
  const auto id = id_of(call, text);
  if (!id) return std::nullopt;
  return {{*id, entries_read}};
}

void xgroup_create(DataCall& call) {
  auto stream = open_stream(call, 2);
  const auto position = stream ? position_from(call, *stream, true) : std::nullopt;
  if (!position) return;
  const auto& name = call.argument(3);
  if (name.size() > limits::group_name_bytes_max) {
    return stop_call(call, "ERR the group name is too long: the limit is 1,000 bytes");
  }
  if (stream->group(name)) return call.reply.error("BUSYGROUP Consumer Group name already exists");
  if (stream->groups().size() >= limits::groups_max) {
    return stop_call(call,
                     "ERR the stream has reached the limit of 64 groups across all hosts; use "
                     "XREAD, or remove a group with XGROUP DESTROY");
  }
  auto group = stream->create_group(name);
  // An id has a meaning only on this node.
  if (group && call.argument(4) != "$" && position->last_id != StreamId{})
    group = claim_group(call, 2, *std::move(group));
  if (group) group->set_position(*position);
  call.reply.ok();
}

void xgroup_setid(DataCall& call) {
  auto group = existing_group(call);
  const auto position = group ? position_from(call, *open_stream(call, 2), false) : std::nullopt;
  if (!position) return;
  group = claim_group(call, 2, *std::move(group));
  if (group) group->set_position(*position);
  call.reply.ok();
}

void xgroup_destroy(DataCall& call) {
  auto stream = existing_stream(call, group_without_key);
  if (stream) call.reply.integer(stream->destroy_group(call.argument(3)) ? 1 : 0);
}

void xgroup_createconsumer(DataCall& call) {
  auto group = existing_group(call);
  if (group) group = claim_group(call, 2, *std::move(group));
  const auto consumer = group ? open_consumer(call, *group, call.argument(4)) : std::nullopt;
  if (!consumer) return;
  if (consumer->seen_ms != 0) return call.reply.integer(0);
  group->put(ConsumerGroup::Consumer{consumer->name, call.records.now_ms()});
  call.reply.integer(1);
}

// It runs in parts if the consumer has many pending entries.
void xgroup_delconsumer(DataCall& call) {
  auto group = existing_group(call);
  if (!group) return;
  const auto& name = call.argument(4);
  if (name.size() > limits::group_name_bytes_max) return call.reply.integer(0);
  std::vector<StreamId> ids;
  bool has_more = false;
  group->each_pending(name, {}, [&](const ConsumerGroup::Pending& entry) {
    has_more = !charge_change(call, Type::stream, {name, call.argument(2)});
    if (!has_more) ids.push_back(entry.id);
    return !has_more;
  });
  const auto dropped = ids.size() + core::from_little_endian(progress_of(call, 0));
  if (has_more && !continue_with(call, {core::little_endian(dropped)})) return;
  for (const auto id : ids) group->acknowledge(id);
  if (has_more) return;
  group->erase_consumer(name);
  call.reply.count(dropped);
}

// ---- pending entries ----------------------------------------------------------------------------

void xack(DataCall& call) {
  auto stream = open_stream(call, 1);
  auto group = stream ? stream->group(call.argument(2)) : std::nullopt;
  if (!group) return call.reply.integer(0);
  const auto ids = check_owner(call, *stream, *group) ? ids_in(call, 3) : std::nullopt;
  if (!ids) return;
  call.reply.integer(
      std::ranges::count_if(*ids, [&](StreamId id) { return group->acknowledge(id); }));
}

void reply_pending_summary(Reply& reply, ConsumerGroup& group) {
  const auto count = group.count_pending();
  reply.array(4);
  reply.count(count);
  if (count == 0) {
    reply.null();
    reply.null();
    return reply.null_array();
  }
  const auto [first, last] = group.pending_ids();
  reply.bulk(first.text());
  reply.bulk(last.text());
  const auto begin = reply.size();
  std::size_t consumers = 0;
  for (const auto& consumer : group.consumers()) {
    const auto own = group.count_pending(consumer.name);
    if (own == 0) continue;
    reply.array(2);
    reply.bulk(consumer.name);
    reply.bulk(std::to_string(own));
    ++consumers;
  }
  wrap_in_array(reply, begin, consumers);
}

void xpending(DataCall& call) {
  auto& reply = call.reply;
  if (call.arguments() == 3) {
    if (auto group = open_group(call, 1, 2)) reply_pending_summary(reply, *group);
    return;
  }
  const std::size_t at = is_word_at(call, 3, "idle") ? 5 : 3;
  if (call.arguments() < at + 3 || call.arguments() > at + 4) return reply.error(texts::syntax);
  const auto idle_ms_min = at == 5 ? integer_at(call, 4) : 0;
  const auto count_max = idle_ms_min ? integer_at(call, at + 2) : std::nullopt;
  const auto range =
      count_max ? id_range_of(call, call.argument(at), call.argument(at + 1)) : std::nullopt;
  auto group = range ? open_group(call, 1, 2) : std::nullopt;
  if (!group) return;
  ConsumerGroup::OfConsumer consumer;
  if (at + 3 < call.arguments()) consumer = call.argument(at + 3);
  if (*count_max <= 0 || (consumer && consumer->size() > limits::group_name_bytes_max))
    return reply.array(0);
  const auto begin = reply.size();
  std::size_t count = 0;
  group->each_pending(consumer, *range, [&](const ConsumerGroup::Pending& entry) {
    const auto idle_ms = ms_since(call, entry.delivered_ms);
    if (std::cmp_less(idle_ms, *idle_ms_min)) return true;
    reply.array(4);
    reply.bulk(entry.id.text());
    reply.bulk(entry.consumer);
    reply.count(idle_ms);
    reply.count(entry.deliveries);
    return std::cmp_less(++count, *count_max) && !reply.is_cut();
  });
  wrap_in_array(reply, begin, count);
}

// ---- XINFO --------------------------------------------------------------------------------------

// The positions of other nodes' groups are unknown here.
std::vector<ConsumerGroup> own_groups(const DataCall& call, Stream& stream) {
  auto groups = stream.groups();
  std::erase_if(groups, [&](const auto& one) {
    return !stream.may_use(one, call.service.settings.node_name);
  });
  return groups;
}

// Three entries of a map.
void reply_position(Reply& reply, Stream& stream, ConsumerGroup& group) {
  const auto position = group.position();
  const auto lag = ReadCounter{stream}.lag(position);
  reply.field("last-delivered-id").bulk(position.last_id.text());
  reply.bulk("entries-read");
  position.entries_read ? reply.count(*position.entries_read) : reply.null();
  reply.bulk("lag");
  lag ? reply.integer(*lag) : reply.null();
}

// Two entries of a map.
void reply_pending_in_full(Reply& reply, ConsumerGroup& group, ConsumerGroup::OfConsumer consumer,
                           std::uint64_t count_max) {
  reply.field("pel-count").count(group.count_pending(consumer));
  const auto begin = reply.field("pending").size();
  std::size_t count = 0;
  group.each_pending(consumer, {}, [&](const ConsumerGroup::Pending& entry) {
    reply.array(consumer ? 3 : 4);
    reply.bulk(entry.id.text());
    if (!consumer) reply.bulk(entry.consumer);
    reply.count(entry.delivered_ms);
    reply.count(entry.deliveries);
    return ++count < count_max && !reply.is_cut();
  });
  wrap_in_array(reply, begin, count);
}

void reply_group_in_full(Reply& reply, Stream& stream, ConsumerGroup& group, std::uint64_t count) {
  reply.map(7);
  reply.field("name").bulk(group.name());
  reply_position(reply, stream, group);
  reply_pending_in_full(reply, group, {}, count);
  const auto consumers = group.consumers();
  reply.field("consumers").array(consumers.size());
  for (const auto& [name, seen_ms, active_ms] : consumers) {
    reply.map(5);
    reply.field("name").bulk(name);
    reply.field("seen-time").count(seen_ms);
    reply.bulk("active-time");
    active_ms == 0 ? reply.integer(-1) : reply.count(active_ms);
    reply_pending_in_full(reply, group, name, count);
  }
}

// Seven entries of a map. Clients expect those about the radix tree, which are estimates for Redis.
void reply_stream_state(Reply& reply, Stream& stream) {
  const auto& state = stream.state();
  reply.field("length").count(state.shown);
  const auto blocks = (state.shown + limits::trimmed_together - 1) / limits::trimmed_together;
  reply.field("radix-tree-keys").count(blocks);
  reply.field("radix-tree-nodes").count(blocks + 1);
  reply.field("last-generated-id").bulk(state.last_id.text());
  reply.field("max-deleted-entry-id").bulk(state.max_deleted_id.text());
  reply.field("entries-added").count(state.added);
  reply.field("recorded-first-entry-id").bulk(stream.first_id().text());
}

void reply_stream_in_full(DataCall& call, Stream& stream) {
  auto& reply = call.reply;
  ArgumentReader in{call.request.arguments, 3};
  in.require(in.accept("full"));
  const auto given = in.accept_last("count", 1) ? in.integer() : -1;
  if (!in.finish()) return reply.error(in.error());
  const auto count = given == 0 ? UINT64_MAX : static_cast<std::uint64_t>(given < 0 ? 10 : given);
  reply.map(9);
  reply_stream_state(reply, stream);
  reply_entries(reply.field("entries"), stream, {}, core::Direction::forwards, count);
  auto groups = own_groups(call, stream);
  reply.field("groups").array(groups.size());
  for (auto& group : groups) reply_group_in_full(reply, stream, group, count);
}

void xinfo_stream(DataCall& call) {
  auto& reply = call.reply;
  auto stream = existing_stream(call, info_without_key);
  if (!stream) return;
  if (call.arguments() > 3) return reply_stream_in_full(call, *stream);
  reply.map(10);
  reply_stream_state(reply, *stream);
  reply.field("groups").count(own_groups(call, *stream).size());
  for (const auto direction : {core::Direction::forwards, core::Direction::backwards}) {
    reply.bulk(direction == core::Direction::forwards ? "first-entry" : "last-entry");
    const auto id = stream->first_id(direction);
    id == StreamId{} ? reply.null() : reply_entry(reply, {id, {}, stream->payload_of(id)});
  }
}

void xinfo_groups(DataCall& call) {
  auto& reply = call.reply;
  auto stream = existing_stream(call, info_without_key);
  if (!stream) return;
  auto groups = own_groups(call, *stream);
  reply.array(groups.size());
  for (auto& group : groups) {
    reply.map(6);
    reply.field("name").bulk(group.name());
    reply.field("consumers").count(group.consumers().size());
    reply.field("pending").count(group.count_pending());
    reply_position(reply, *stream, group);
  }
}

void xinfo_consumers(DataCall& call) {
  auto& reply = call.reply;
  auto group = existing_group(call, info_without_key);
  if (!group) return;
  const auto consumers = group->consumers();
  reply.array(consumers.size());
  for (const auto& [name, seen_ms, active_ms] : consumers) {
    reply.map(4);
    reply.field("name").bulk(name);
    reply.field("pending").count(group->count_pending(name));
    reply.field("idle").count(ms_since(call, seen_ms));
    reply.bulk("inactive");
    active_ms == 0 ? reply.integer(-1) : reply.count(ms_since(call, active_ms));
  }
}

}

Rows stream_group_rows() {
  return {
      {"xack", -4, flags_removes | flag_fast, one_key, "stream", "5.0.0",
       "Acknowledges pending entries. They stay in the stream.", xack},
      {"xpending", -3, flags_looks, one_key, "stream", "5.0.0",
       "Returns a group's entries that have been delivered but not yet acknowledged.", xpending},
      {"xgroup", -2, flag_container, no_keys, "stream", "5.0.0",
       "Commands for managing consumer groups."},
      {"xgroup|create", -5, flags_stores, after_subcommand, "stream", "5.0.0",
       "Creates a consumer group. The node that serves its first consumer becomes its owner.",
       xgroup_create},
      {"xgroup|setid", -5, flags_removes, after_subcommand, "stream", "5.0.0",
       "Sets the position of a group.", xgroup_setid},
      {"xgroup|destroy", 4, flags_removes, after_subcommand, "stream", "5.0.0",
       "Removes a group, even if it belongs to another node.", xgroup_destroy},
      {"xgroup|createconsumer", 5, flags_adds, after_subcommand, "stream", "6.2.0",
       "Adds a consumer to a group.", xgroup_createconsumer},
      {"xgroup|delconsumer", 5, flags_removes, after_subcommand, "stream", "5.0.0",
       "Removes a consumer and discards its list of pending entries.", xgroup_delconsumer},
      help_row("xgroup|help", "stream", "5.0.0"),
      {"xinfo", -2, flag_container, no_keys, "stream", "5.0.0", "Commands that describe a stream."},
      {"xinfo|stream", -3, flags_looks, after_subcommand, "stream", "5.0.0",
       "Describes a stream as seen from this node.", xinfo_stream},
      {"xinfo|groups", 3, flags_looks, after_subcommand, "stream", "5.0.0",
       "Lists the groups that belong to this node.", xinfo_groups},
      {"xinfo|consumers", 4, flags_looks, after_subcommand, "stream", "5.0.0",
       "Lists the consumers of a group.", xinfo_consumers},
      help_row("xinfo|help", "stream", "5.0.0"),
  };
}

}
