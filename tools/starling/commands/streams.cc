// streams: lists the streams of one database, with their groups and the entries on their way.

#include <algorithm>
#include <cstdint>
#include <ranges>
#include <string>
#include <vector>

#include "api/json.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/client/element_reader.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/json.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

struct StreamGroup {
  api::Binary name{};
  std::string owner{};
  STARLING_FIELDS(name, owner)
};

struct StreamBacklog {
  std::uint64_t entries = 0;
  std::uint64_t oldest_ms = 0;
  std::uint64_t waiting = 0;
  std::uint64_t undelivered = 0;
  std::uint64_t undelivered_since_ms = 0;
  std::vector<StreamGroup> groups{};
  STARLING_FIELDS(entries, oldest_ms, waiting, undelivered, undelivered_since_ms, groups)
};

// `reply`: to STARLING BACKLOG.
Json stream_object(const std::string& key, const Reply& reply) {
  Json stream{{"type", "stream"}};
  put_bytes(stream, "key", key);
  for (const auto field : reply.elements | std::views::chunk(2)) {
    if (field.front().text != "groups") {
      stream[escaped(field.front().text)] = static_cast<std::uint64_t>(field.back().integer);
      continue;
    }
    auto& groups = stream["groups"] = Json::array();
    for (const auto group : field.back().elements | std::views::chunk(2)) {
      put_bytes(groups.emplace_back(), "name", group.front().text);
      put_bytes(groups.back(), "owner", group.back().text);
    }
  }
  return stream;
}

std::vector<std::string> stream_row(const std::string& key, const Json& stream, bool is_plain,
                                    std::uint64_t now_ms) {
  const auto [entries, oldest_ms, waiting, undelivered, since_ms, listed] =
      api::decode<StreamBacklog>(stream).value_or(StreamBacklog{});
  std::string groups;
  for (const auto& [name, owner] : listed) {
    groups += (groups.empty() ? "" : ", ") + escaped(name.value_or("")) + " (" +
              (owner.empty() ? "no owner yet" : escaped(owner)) + ")";
  }
  if (is_plain) {
    return {escaped(key),
            std::to_string(entries),
            std::to_string(oldest_ms),
            std::to_string(waiting),
            groups,
            std::to_string(undelivered),
            std::to_string(since_ms)};
  }
  const Milliseconds age{std::max(now_ms, oldest_ms) - oldest_ms};
  return {shortened(key, key_columns_max),
          grouped(entries),
          entries == 0 ? "–" : age_text(age),
          grouped(waiting),
          groups.empty() ? "–" : groups,
          grouped(undelivered) + (undelivered == 0 ? "" : ", since " + moment_word(since_ms))};
}

Outcome<Exit> list_streams(const std::string& prefix, Context context) {
  auto client = STARLING_TRY(Client::connect(context.access));
  // A user may be allowed to read streams, but not the status.
  const auto now_ms = ask_node_time(client).value_or(unix_time_ms());
  auto& output = context.output;
  std::vector<std::vector<std::string>> rows;
  const auto take = [&](const std::vector<std::string>& keys) -> Outcome<void> {
    for (const auto& key : keys) {
      const auto reply = STARLING_TRY(client.ask({"STARLING", "BACKLOG", key}));
      if (reply.elements.empty()) continue;  // It was deleted meanwhile.
      const auto stream = stream_object(key, reply);
      output.is_json() ? output.line(stream.dump())
                       : rows.push_back(stream_row(key, stream, output.is_plain(), now_ms));
    }
    return {};
  };
  STARLING_TRY(scan_keys(client, prefix, take, &stream_type));
  if (!rows.empty()) {
    output.table(
        {"STREAM", "ENTRIES", "OLDEST", "WAITING FOR ORDER", "GROUPS", "NOT YET ON ALL MEMBERS"},
        rows);
  } else if (!output.is_json()) {
    output.note("no streams found in database " +
                std::to_string(context.access.database.value_or(0)));
  }
  return Exit::yes;
}

}

Command declare_streams() {
  Command command{"streams", "List streams, their consumer groups, and entries still in transit",
                  R"(
  starling kv streams
  starling kv streams --db 2 --prefix orders --json

For each stream, the table shows the age of the oldest entry, the entries that stay hidden until
earlier ones from the same writer arrive, each consumer group with the host that owns it, and
this host's entries that some member has not confirmed yet.

The columns of --plain are key, entries, oldest, waiting, groups, unconfirmed and since. Times
are in Unix milliseconds.
)"};
  auto& prefix = command.runs<std::string>(list_streams);
  command.add("--prefix PREFIX", prefix, "Only keys with this prefix");
  return command;
}

}
