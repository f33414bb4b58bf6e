// scan: lists keys.

#include "tools/starling/commands/invocation.h"
#include "tools/starling/format/fields.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

constexpr const char* page_keys = "1000";

void show_key(const std::string& key, Output& output) {
  if (!output.is_json()) return output.line(escaped(key));
  Json object{{"type", "key"}};
  put_bytes(object, "key", key);
  output.line(object.dump());
}

}

Outcome<Exit> run(const Scan& command, Context context) {
  auto client = Client::connect(context.access);
  if (!client) return std::unexpected(client.error());
  std::size_t left = command.keys_max.value_or(SIZE_MAX);
  std::string cursor = "0";
  do {
    std::vector<std::string> words{"SCAN",  cursor,   "MATCH", pattern_of_prefix(command.prefix),
                                   "COUNT", page_keys};
    if (!command.type.empty()) words.insert(words.end(), {"TYPE", command.type});
    const auto reply = client->ask(words);
    if (!reply) return std::unexpected(reply.error());
    if (reply->elements.size() != 2) return failure("cannot parse the node's reply to SCAN");
    for (const auto& key : reply->elements[1].elements) {
      if (left == 0) return Exit::yes;
      --left;
      show_key(key.text, context.output);
    }
    cursor = reply->elements[0].text;
  } while (cursor != "0" && left > 0);
  return Exit::yes;
}

}
