// scan: lists keys.

#include "tools/starling/client/ask.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/json.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

struct Scan {
  std::string prefix;
  std::optional<std::size_t> keys_max;
  std::string type{};  // Empty: any.
};

constexpr const char* page_keys = "1000";

void show_key(const std::string& key, Output& output) {
  if (!output.is_json()) return output.line(escaped(key));
  Json object{{"type", "key"}};
  put_bytes(object, "key", key);
  output.line(object.dump());
}

Outcome<Exit> run(const Scan& command, Context context) {
  auto client = STARLING_TRY(Client::connect(context.access));
  STARLING_TRY(require_in_scope(client, context.access.database.value_or(0), command.prefix));
  std::size_t left = command.keys_max.value_or(SIZE_MAX);
  std::string cursor = "0";
  do {
    std::vector<std::string> words{"SCAN",  cursor,   "MATCH", pattern_of_prefix(command.prefix),
                                   "COUNT", page_keys};
    if (!command.type.empty()) words.insert(words.end(), {"TYPE", command.type});
    const auto reply = STARLING_TRY(client.ask(words));
    if (reply.elements.size() != 2) return failure("cannot parse the node's reply to SCAN");
    for (const auto& key : reply.elements[1].elements) {
      if (left == 0) return Exit::yes;
      --left;
      show_key(key.text, context.output);
    }
    cursor = reply.elements[0].text;
  } while (cursor != "0" && left > 0);
  return Exit::yes;
}

}

Command declare_scan() {
  Command command{"scan", "List keys", R"(
  starling kv scan --prefix pkg/ --limit 10
)"};
  auto& options = command.runs<Scan>(run);
  command.add("--prefix PREFIX", options.prefix, "Only keys with this prefix");
  auto& type = command.add("--type TYPE", options.type, "Only keys of this type");
  type.choices = {"string", "hash", "set", "zset", "list", "stream"};
  command.add("--limit N", options.keys_max, "Print at most N keys");
  return command;
}

}
