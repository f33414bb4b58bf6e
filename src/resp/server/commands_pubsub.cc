// Messages between applications: SUBSCRIBE, PUBLISH and their kin. A message reaches the
// subscribers of this node, and of all members that are linked now
// (node/replication/publications.h).

#include <fmt/core.h>

#include <algorithm>
#include <span>
#include <vector>

#include "core/limits.h"
#include "resp/dispatch/commands.h"
#include "resp/limits.h"
#include "resp/protocol/glob.h"
#include "resp/protocol/texts.h"

namespace starling::resp::commands {
namespace {

using Kind = Subscriptions::Kind;

struct Words {
  Kind kind;
  std::string_view subscribed;
  std::string_view unsubscribed;
};
constexpr Words words_of_kinds[] = {{Kind::channel, "subscribe", "unsubscribe"},
                                    {Kind::pattern, "psubscribe", "punsubscribe"},
                                    {Kind::shard_channel, "ssubscribe", "sunsubscribe"}};

const Words& words_of(const Request& request) {
  const auto is_meant = [&](const Words& words) {
    return words.subscribed == request.command->name || words.unsubscribed == request.command->name;
  };
  return *std::ranges::find_if(words_of_kinds, is_meant);
}

void reply_with_count(Caller caller, Reply& reply, std::string_view what, const core::Bytes* name,
                      Kind kind) {
  reply.push(3);
  reply.bulk(what);
  name == nullptr ? reply.null() : reply.bulk(*name);
  reply.count(caller.service.subscriptions.count(caller.session.id, kind));
}

void note_subscriptions(Caller caller) {
  const auto& subscriptions = caller.service.subscriptions;
  const auto id = caller.session.id;
  caller.session.subscriptions =
      subscriptions.count(id, Kind::channel) + subscriptions.count(id, Kind::shard_channel);
  caller.service.report_interest();
}

std::span<const core::Bytes> names_in(const Request& request, std::size_t first) {
  return std::span{request.arguments}.subspan(first);
}

}

void subscribe(Caller caller, const Request& request, Reply& reply) {
  const auto& [kind, subscribed, unsubscribed] = words_of(request);
  auto& subscriptions = caller.service.subscriptions;
  for (const auto& name : names_in(request, 1)) {
    const auto bytes_max =
        kind == Kind::pattern ? limits::pattern_bytes_max : core::limits::key_bytes_max;
    if (name.size() > bytes_max) {
      reply.error(fmt::format("ERR the name is too long: the limit is {} bytes", bytes_max));
    } else if (!subscriptions.names_of(caller.session.id, kind).contains(name) &&
               !subscriptions.has_capacity(caller.session.id, kind)) {
      reply.error("ERR too many subscriptions");
    } else {
      subscriptions.add(caller.session.id, kind, name);
      reply_with_count(caller, reply, subscribed, &name, kind);
    }
  }
  note_subscriptions(caller);
}

void unsubscribe(Caller caller, const Request& request, Reply& reply) {
  const auto& [kind, subscribed, unsubscribed] = words_of(request);
  auto& subscriptions = caller.service.subscriptions;
  const auto& all = subscriptions.names_of(caller.session.id, kind);
  const auto named = names_in(request, 1);
  const auto names = named.empty() ? std::vector<core::Bytes>(all.begin(), all.end())
                                   : std::vector<core::Bytes>(named.begin(), named.end());
  for (const auto& name : names) {
    subscriptions.remove(caller.session.id, kind, name);
    reply_with_count(caller, reply, unsubscribed, &name, kind);
  }
  if (names.empty()) reply_with_count(caller, reply, unsubscribed, nullptr, kind);
  note_subscriptions(caller);
}

template <Kind kind>
void publish(DataCall& call) {
  const auto& channel = call.argument(1);
  const auto& text = call.argument(2);
  if (channel.size() + text.size() > core::limits::publication_bytes_max) {
    return call.reply.error(fmt::format(
        "ERR the message is too large: the limit, including the channel name, is {} bytes",
        core::limits::publication_bytes_max));
  }
  auto& subscriptions = call.service.subscriptions;
  const auto steps = subscriptions.match_steps();
  const auto heard = subscriptions.hold(kind, channel, text);
  call.records.spend((subscriptions.match_steps() - steps) / limits::match_steps_per_work);
  if (!heard) return call.reply.error(texts::too_many_messages);
  call.reply.integer(static_cast<std::int64_t>(*heard));
}

template <Kind kind>
void pubsub_channels(Caller caller, const Request& request, Reply& reply) {
  if (request.arguments.size() > 3) return reply.error(texts::wrong_arity(request.command->name));
  const core::Bytes all = "*";
  const auto& pattern = request.arguments.size() == 3 ? request.arguments[2] : all;
  if (pattern.size() > limits::pattern_bytes_max) {
    return reply.error(texts::pattern_too_long);
  }
  const auto& listeners = caller.service.subscriptions.listeners(kind);
  const auto steps = pattern.size() + limits::match_steps_max / (listeners.size() + 1);
  std::vector<core::BytesView> names;
  for (const auto& [name, audience] : listeners) {
    auto left = steps + 2 * name.size();
    const auto is_match = matches_glob_within(pattern, name, left);
    if (!is_match) return reply.error("ERR the pattern takes too long to match");
    const auto& user = caller.session.user;
    if (*is_match && (!user || user->channels.matches(name))) names.push_back(name);
  }
  reply.bulks(names);
}

template <Kind kind>
void pubsub_numsub(Caller caller, const Request& request, Reply& reply) {
  const auto& listeners = caller.service.subscriptions.listeners(kind);
  const auto names = names_in(request, 2);
  reply.array(2 * names.size());
  for (const auto& name : names) {
    const auto found = listeners.find(name);
    reply.bulk(name);
    reply.integer(found == listeners.end() ? 0 : std::ssize(found->second->clients));
  }
}

void pubsub_numpat(Caller caller, const Request&, Reply& reply) {
  reply.integer(std::ssize(caller.service.subscriptions.listeners(Kind::pattern)));
}

Rows pubsub_rows() {
  return {
      {"subscribe", -2, flags_listens, no_keys, "pubsub", "2.0.0", "Subscribes to channels.",
       subscribe},
      {"psubscribe", -2, flags_listens, no_keys, "pubsub", "2.0.0",
       "Subscribes to all channels that match a pattern.", subscribe},
      {"ssubscribe", -2, flags_listens, no_keys, "pubsub", "7.0.0",
       "Subscribes to shard channels, which receive messages from SPUBLISH.", subscribe},
      {"unsubscribe", -1, flags_listens, no_keys, "pubsub", "2.0.0",
       "Unsubscribes from the given channels, or from all of them.", unsubscribe},
      {"punsubscribe", -1, flags_listens, no_keys, "pubsub", "2.0.0",
       "Unsubscribes from the given patterns, or from all of them.", unsubscribe},
      {"sunsubscribe", -1, flags_listens, no_keys, "pubsub", "7.0.0",
       "Unsubscribes from the given shard channels, or from all of them.", unsubscribe},
      {"publish", 3, flags_publishes, no_keys, "pubsub", "2.0.0",
       "Sends a message to subscribers on all connected members, and returns the number of "
       "subscribers on this node.",
       publish<Kind::channel>},
      {"spublish", 3, flags_publishes, no_keys, "pubsub", "7.0.0",
       "Like PUBLISH, but for shard channels.", publish<Kind::shard_channel>},
      {"pubsub", -2, flag_container, no_keys, "pubsub", "2.8.0",
       "Commands for inspecting the subscriptions on this node."},
      {"pubsub|channels", -2, flags_anytime, no_keys, "pubsub", "2.8.0",
       "Lists the channels that have subscribers, optionally filtered by a pattern.",
       pubsub_channels<Kind::channel>},
      {"pubsub|numsub", -2, flags_anytime, no_keys, "pubsub", "2.8.0",
       "Returns the number of subscribers to each channel.", pubsub_numsub<Kind::channel>},
      {"pubsub|numpat", 2, flags_anytime, no_keys, "pubsub", "2.8.0",
       "Returns the number of subscribed patterns.", pubsub_numpat},
      {"pubsub|shardchannels", -2, flags_anytime, no_keys, "pubsub", "7.0.0",
       "Like CHANNELS, but for shard channels.", pubsub_channels<Kind::shard_channel>},
      {"pubsub|shardnumsub", -2, flags_anytime, no_keys, "pubsub", "7.0.0",
       "Like NUMSUB, but for shard channels.", pubsub_numsub<Kind::shard_channel>},
      help_row("pubsub|help", "pubsub", "6.2.0"),
  };
}

}
