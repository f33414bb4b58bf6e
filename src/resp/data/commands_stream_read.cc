// Commands that deliver the entries of a stream to readers and consumers.

#include <fmt/core.h>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "resp/data/arguments.h"
#include "resp/data/elements.h"
#include "resp/data/expiry.h"
#include "resp/data/pops.h"
#include "resp/data/streams.h"
#include "resp/dispatch/commands.h"
#include "resp/limits.h"
#include "resp/protocol/argument_reader.h"

namespace starling::resp::commands {
namespace {

std::size_t delivered_bytes_max(const DataCall& call) {
  return std::min(limits::entries_bytes_max, call.service.settings.reply_bytes_max() / 4);
}

// Each pending entry repeats the names of its stream and consumer, so long ones allow fewer.
std::size_t delivered_count_max(const DataCall& call) {
  constexpr std::size_t short_name_bytes = 128;
  std::size_t longest = short_name_bytes;
  for (const auto& word : call.request.arguments) longest = std::max(longest, word.size());
  return std::max<std::size_t>(2, limits::entries_delivered_max * short_name_bytes / longest);
}

// ---- XREAD and XREADGROUP -----------------------------------------------------------------------

struct StreamRead {
  StreamArguments at;
  std::uint64_t count = UINT64_MAX;
  std::optional<std::uint64_t> timeout_ms{};
  bool needs_ack = true;
};

std::optional<StreamRead> stream_read_of(DataCall& call, bool is_of_group) {
  StreamRead read{StreamArguments{call.request.arguments}};
  ArgumentReader in{call.request.arguments, 1};
  while (in.has_more() && !in.accept("streams", 1)) {
    if (in.accept("block")) {
      const auto ms = in.integer("ERR timeout is not an integer or out of range");
      in.require(ms >= 0, "ERR timeout is negative");
      read.timeout_ms = static_cast<std::uint64_t>(ms);
    } else if (in.accept("count")) {
      const auto count = in.integer();
      read.count = count > 0 ? static_cast<std::uint64_t>(count) : UINT64_MAX;
    } else if (in.accept("group", 2)) {
      in.require(is_of_group,
                 "ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead.");
      // `read.at` has the index of the group, which the consumer follows.
      in.next();
      in.next();
    } else if (in.accept("noack")) {
      in.require(is_of_group,
                 "ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead.");
      read.needs_ack = false;
    } else {
      in.fail();
    }
  }
  in.require(in.has_more());  // The keys and their ids.
  if (in.remaining() % 2 != 0) {
    in.fail(fmt::format(
        "ERR Unbalanced '{}' list of streams: for each stream key an ID or '{}' must be specified.",
        call.request.command->name, is_of_group ? ">" : "$"));
  }
  if (is_of_group && read.at.group == 0) in.fail("ERR Missing GROUP option for XREADGROUP");
  if (in.has_failed()) return reply_error(call, in.error());
  return read;
}

// Writes the reply, stream by stream. It ends early instead of growing too large, so that a reader
// without COUNT gets through any backlog.
class StreamsReply {
 public:
  StreamsReply(DataCall& call, const StreamRead& read, std::size_t entries_max)
      : call_{call},
        read_{read},
        entries_left_{entries_max},
        count_max_{std::min<std::uint64_t>(read.count,
                                           std::max<std::size_t>(1, entries_max / read.at.keys))} {}

  std::uint64_t count_max() const { return count_max_; }
  // No entry of this stream has fitted. An empty list would say that it has none.
  bool is_left_out() const { return entries_ == 0 && entries_left_ == 0; }

  // Returns their ids.
  std::vector<StreamId> add_entries_after(Stream& stream, StreamId after) {
    std::vector<StreamId> ids;
    if (entries_left_ == 0) return ids;
    stream.each(IdRange::after(after), core::Direction::forwards, [&](const Stream::Entry& entry) {
      if (!add(entry)) return false;
      ids.push_back(entry.id);
      return ids.size() < count_max_;
    });
    return ids;
  }
  // False: there is no room. An entry without a payload has been deleted.
  bool add(const Stream::Entry& entry) {
    const auto bytes = call_.reply.size() - begin_;
    const bool fits = bytes + entry.payload.size() <= delivered_bytes_max(call_);
    if (bytes > 0 && !fits) entries_left_ = 0;
    if (entries_left_ == 0) return false;
    --entries_left_;
    ++entries_;
    if (!entry.payload.empty()) {
      reply_entry(call_.reply, entry);
      return true;
    }
    call_.reply.array(2);
    call_.reply.bulk(entry.id.text());
    call_.reply.null_array();
    return true;
  }
  // The entries since the last call belong to this key.
  void end_stream(std::size_t key) {
    Reply head{call_.reply.protocol()};
    if (head.protocol() == Protocol::resp2) head.array(2);
    head.bulk(call_.argument(key));
    head.array(std::exchange(entries_, 0));
    call_.reply.insert(stream_begin_, head.view());
    stream_begin_ = call_.reply.size();
    ++streams_;
  }
  // True: the client may block.
  bool finish() {
    Reply head{call_.reply.protocol()};
    if (streams_ == 0) {
      head.null_array();
    } else {
      head.protocol() == Protocol::resp2 ? head.array(streams_) : head.map(streams_);
    }
    call_.reply.insert(begin_, head.view());
    if (streams_ > 0 || !read_.timeout_ms || call_.records.has_cache_misses()) return false;
    call_.block(*read_.timeout_ms);
    return true;
  }

 private:
  DataCall& call_;
  const StreamRead& read_;
  std::size_t entries_left_;
  const std::uint64_t count_max_;  // For each stream.
  const std::size_t begin_ = call_.reply.size();
  std::size_t stream_begin_ = begin_;
  std::size_t streams_ = 0;
  std::size_t entries_ = 0;
};

std::optional<StreamId> cursor_in(DataCall& call, Stream& stream, core::BytesView text) {
  if (text == "+" && stream.state().shown > 0)
    return stream.first_id(core::Direction::backwards).previous();
  if (text == "$" || text == "+") return stream.state().last_id;
  if (text != ">") return id_of(call, text);
  return reply_error(call,
                     "ERR The > ID can be specified only when calling XREADGROUP using the GROUP "
                     "<group> <consumer> option.");
}

void xread(DataCall& call) {
  const auto read = stream_read_of(call, false);
  if (!read) return;
  const auto [no_group, first_key, keys] = read->at;
  struct Cursor {
    std::size_t key;
    Stream stream;
    StreamId after;
  };
  std::vector<Cursor> cursors;
  for (auto key = first_key; key < first_key + keys; ++key) {
    if (call.request.has_blocked && call.describe(key).type != Type::stream) continue;
    auto stream = open_stream(call, key);
    const auto after = stream ? cursor_in(call, *stream, call.argument(key + keys)) : std::nullopt;
    if (!after) return;
    cursors.push_back({key, *stream, *after});
  }
  StreamsReply reply{call, *read, limits::entries_read_max};
  for (auto& [key, stream, after] : cursors) {
    if (!reply.add_entries_after(stream, after).empty()) reply.end_stream(key);
  }
  if (!reply.finish()) return;
  for (const auto& one : cursors) call.request.arguments[one.key + keys] = one.after.text();
}

// One consumer of one group.
struct Receiver {
  Stream stream;
  ConsumerGroup group;
  ConsumerGroup::Consumer consumer;

  // A consumer that gets nothing is stored at most once in `quiet_ms`.
  void note_seen(std::uint64_t now_ms, bool is_active, std::uint64_t quiet_ms = 1) {
    if (!is_active && now_ms < consumer.seen_ms + quiet_ms) return;
    group.put(
        ConsumerGroup::Consumer{consumer.name, now_ms, is_active ? now_ms : consumer.active_ms});
  }
};

// The name of the consumer follows that of the group.
std::optional<Receiver> open_receiver(DataCall& call, std::size_t key, std::size_t name,
                                      std::string_view context = {}) {
  if (!call.service.world.has_caught_up()) {
    stop_call(
        call,
        "ERR this host cannot deliver to consumer groups while it is behind or needs to rejoin its "
        "cluster, because it might hold entries that were already processed; see starling doctor");
    return std::nullopt;
  }
  if (call.records.has_rescued_pops()) {
    stop_call(call, no_jobs_before_rescue);
    return std::nullopt;
  }
  auto group = open_group(call, key, name, context);
  if (group) group = claim_group(call, key, *std::move(group));
  auto consumer = group ? open_consumer(call, *group, call.argument(name + 1)) : std::nullopt;
  if (!consumer) return std::nullopt;
  return Receiver{*open_stream(call, key), *std::move(group), *std::move(consumer)};
}

std::vector<ConsumerGroup::Pending> first_pending(ConsumerGroup& group,
                                                  ConsumerGroup::OfConsumer of,
                                                  const IdRange& range, std::uint64_t count) {
  std::vector<ConsumerGroup::Pending> found;
  group.each_pending(of, range, [&](const ConsumerGroup::Pending& entry) {
    found.push_back(entry);
    return found.size() < count;
  });
  return found;
}

// False: there were none.
bool deliver_new(Receiver& to, StreamsReply& reply, bool needs_ack, std::uint64_t now_ms) {
  auto position = to.group.position();
  const auto ids = reply.add_entries_after(to.stream, position.last_id);
  if (ids.empty()) return false;
  const ReadCounter counter{to.stream};
  for (const auto id : ids) {
    counter.advance(position, id);
    if (needs_ack) to.group.put(ConsumerGroup::Pending{id, to.consumer.name, now_ms});
  }
  to.group.set_position(position);
  return true;
}

void deliver_again(Receiver& to, StreamsReply& reply, StreamId after, std::uint64_t now_ms) {
  for (auto& one :
       first_pending(to.group, to.consumer.name, IdRange::after(after), reply.count_max())) {
    const auto payload = to.stream.payload_of(one.id);
    if (!reply.add({one.id, {}, payload})) return;
    if (payload.empty()) continue;
    one.delivered_ms = now_ms;
    ++one.deliveries;
    to.group.put(one);
  }
}

void xreadgroup(DataCall& call) {
  const auto read = stream_read_of(call, true);
  if (!read) return;
  const auto [group, first_key, keys] = read->at;
  std::vector<Receiver> receivers;
  for (auto key = first_key; key < first_key + keys; ++key) {
    auto receiver = open_receiver(call, key, group, " in XREADGROUP with GROUP option");
    if (!receiver) return;
    const auto& id = call.argument(key + keys);
    if (id == "$" || id == "+") {
      return call.reply.error("ERR The " + id +
                              " ID is meaningless in the context of XREADGROUP: use > for new "
                              "entries, or an ID for pending ones");
    }
    if (id != ">" && !id_of(call, id)) return;
    receivers.push_back(*std::move(receiver));
  }
  const auto now_ms = call.records.now_ms();
  StreamsReply reply{call, *read, delivered_count_max(call)};
  for (auto key = first_key; auto& to : receivers) {
    const auto after = parse_stream_id(call.argument(key + keys));
    const bool has_new = !after && deliver_new(to, reply, read->needs_ack, now_ms);
    if (after) deliver_again(to, reply, *after, now_ms);
    if ((after && !reply.is_left_out()) || has_new) reply.end_stream(key);
    to.note_seen(now_ms, has_new && read->needs_ack,
                 read->timeout_ms ? limits::waiting_consumer_seen_ms : 1);
    ++key;
  }
  reply.finish();
}

// ---- XCLAIM and XAUTOCLAIM ----------------------------------------------------------------------

struct Claim {
  std::uint64_t now_ms;
  std::int64_t idle_ms_min;
  std::uint64_t delivered_ms = now_ms;
  std::int64_t deliveries = -1;  // Negative: as counted.
  bool is_forced = false;
  bool is_just_id = false;
  StreamId last_id{};

  bool is_due(const ConsumerGroup::Pending& entry) const {
    return std::cmp_greater_equal(now_ms - std::min(now_ms, entry.delivered_ms), idle_ms_min);
  }
  void take(Receiver& to, ConsumerGroup::Pending entry, Reply& reply) const {
    entry.consumer = to.consumer.name;
    entry.delivered_ms = delivered_ms;
    entry.deliveries = deliveries >= 0 ? static_cast<std::uint64_t>(deliveries)
                                       : entry.deliveries + (is_just_id ? 0 : 1);
    to.group.put(entry);
    if (is_just_id) return reply.bulk(entry.id.text());
    reply_entry(reply, {entry.id, {}, to.stream.payload_of(entry.id)});
  }
};

std::optional<Claim> with_claim_options(DataCall& call, std::size_t at, Claim claim) {
  ArgumentReader in{call.request.arguments, at};
  while (in.has_more()) {
    if (in.accept_flag("force", claim.is_forced)) continue;
    if (in.accept_flag("justid", claim.is_just_id)) continue;
    if (const bool is_idle = in.accept("idle", 1); is_idle || in.accept("time", 1)) {
      const auto given = in.integer(is_idle ? "ERR Invalid IDLE option argument for XCLAIM"
                                            : "ERR Invalid TIME option argument for XCLAIM");
      // A time before 1970 wraps around. Like a time in the future, it counts as now.
      const auto ms = static_cast<std::uint64_t>(given);
      const auto offset_ms = static_cast<std::uint64_t>(wall_offset_ms(call));
      const auto then_ms =
          is_idle ? claim.now_ms - ms : std::min(ms, claim.now_ms - offset_ms) + offset_ms;
      claim.delivered_ms = std::min(claim.now_ms, then_ms);
    } else if (in.accept("retrycount", 1)) {
      claim.deliveries = in.integer("ERR Invalid RETRYCOUNT option argument for XCLAIM");
    } else if (in.accept("lastid", 1)) {
      claim.last_id = read_stream_id(in);
    } else {
      in.fail("ERR Unrecognized XCLAIM option '" + in.next().substr(0, 128) + "'");
    }
  }
  return options_or_error(call, in, claim);
}

void xclaim(DataCall& call) {
  auto to = open_receiver(call, 1, 2);
  const auto idle_ms =
      to ? integer_at(call, 4, "ERR Invalid min-idle-time argument for XCLAIM") : std::nullopt;
  if (!idle_ms) return;
  std::size_t options = 5;
  while (options < call.arguments() && parse_stream_id(call.argument(options))) ++options;
  const auto claim = with_claim_options(call, options, {call.records.now_ms(), *idle_ms});
  if (!claim) return;
  if (const auto position = to->group.position(); claim->last_id > position.last_id) {
    to->group.set_position({claim->last_id, position.entries_read});
  }
  const auto begin = call.reply.size();
  std::size_t claimed = 0;
  for (std::size_t at = 5; at < options; ++at) {
    if (call.reply.is_cut() || call.records.is_too_large()) break;
    const auto id = *parse_stream_id(call.argument(at));
    const auto entry = to->group.pending(id);
    if (!to->stream.has(id)) {
      to->group.acknowledge(id);
    } else if (entry ? claim->is_due(*entry) : claim->is_forced) {
      claim->take(*to, entry.value_or(ConsumerGroup::Pending{id}), call.reply);
      ++claimed;
    }
  }
  to->note_seen(claim->now_ms, claimed > 0);
  wrap_in_array(call.reply, begin, claimed);
}

// Looks at no more than ten pending entries for each one that it may claim.
void claim_first(DataCall& call, Receiver& to, const Claim& claim, const IdRange& range,
                 std::size_t count) {
  auto& reply = call.reply;
  const auto begin = reply.size();
  const auto bytes_max = begin + delivered_bytes_max(call);
  const auto found = first_pending(to.group, {}, range, 10 * count + 1);
  std::vector<StreamId> deleted;
  std::size_t claimed = 0;
  std::size_t at = 0;
  for (; at < std::min(found.size(), 10 * count) && claimed + deleted.size() < count &&
         reply.size() < bytes_max;
       ++at) {
    if (!to.stream.has(found[at].id)) {
      to.group.acknowledge(deleted.emplace_back(found[at].id));
    } else if (claim.is_due(found[at])) {
      claim.take(to, found[at], reply);
      ++claimed;
    }
  }
  to.note_seen(claim.now_ms, claimed > 0);
  Reply head{reply.protocol()};
  head.array(3);
  head.bulk((at < found.size() ? found[at].id : StreamId{}).text());
  head.array(claimed);
  reply.insert(begin, head.view());
  reply.array(deleted.size());
  for (const auto id : deleted) reply.bulk(id.text());
}

void xautoclaim(DataCall& call) {
  const auto idle_ms = integer_at(call, 4, "ERR Invalid min-idle-time argument for XAUTOCLAIM");
  const auto range = idle_ms ? id_range_of(call, call.argument(5), "+") : std::nullopt;
  if (!range) return;
  Claim claim{call.records.now_ms(), *idle_ms};
  std::size_t count = 100;
  ArgumentReader in{call.request.arguments, 6};
  while (in.has_more()) {
    if (in.accept_flag("justid", claim.is_just_id)) continue;
    in.require(in.accept("count"));
    count = in.number(1, INT64_MAX / 16, "ERR COUNT must be > 0");
  }
  if (in.has_failed()) return call.reply.error(in.error());
  auto to = open_receiver(call, 1, 2);
  if (to) claim_first(call, *to, claim, *range, std::min(count, delivered_count_max(call) / 2));
}

}

Rows stream_read_rows() {
  constexpr Flags reads_streams = flag_blocking | flag_streams | flag_isolates;
  return {
      {"xread", -4, flags_looks | reads_streams, no_keys, "stream", "5.0.0",
       "Returns the entries that follow an id on this node, optionally blocking until one arrives.",
       xread},
      {"xreadgroup", -7, flags_takes | reads_streams, no_keys, "stream", "5.0.0",
       "Delivers new or pending entries to a consumer, optionally blocking until one arrives.",
       xreadgroup},
      {"xclaim", -6, flags_takes | flag_fast, one_key, "stream", "5.0.0",
       "Transfers the given pending entries to a consumer.", xclaim},
      {"xautoclaim", -6, flags_takes | flag_fast, one_key, "stream", "6.2.0",
       "Transfers pending entries that have been idle for a given time to a consumer.", xautoclaim},
  };
}

}
