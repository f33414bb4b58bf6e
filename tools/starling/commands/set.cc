// set and del: write a string, and delete keys.

#include "tools/starling/commands/invocation.h"
#include "tools/starling/format/fields.h"
#include "tools/starling/format/files.h"
#include "tools/starling/format/text.h"

namespace starling::cli {

Outcome<Exit> run(const Set& command, Context context) {
  auto value =
      command.is_from_stdin ? read_value_from_stdin() : Outcome<std::string>{command.value};
  if (!value) return std::unexpected(value.error());
  std::vector<std::string> words{"SET", command.key, *std::move(value)};
  if (command.ttl) {
    words.push_back("PX");
    words.push_back(std::to_string(command.ttl->count()));
  }
  const auto reply = ask(context.access, words);
  if (!reply) return std::unexpected(reply.error());
  if (context.output.is_json()) context.output.line(R"({"type":"set","ok":true})");
  return Exit::yes;
}

Outcome<Exit> run(const Del& command, Context context) {
  std::vector<std::string> words{"DEL"};
  words.insert(words.end(), command.keys.begin(), command.keys.end());
  const auto reply = ask(context.access, words);
  if (!reply) return std::unexpected(reply.error());
  const auto deleted = static_cast<std::uint64_t>(reply->integer);
  if (context.output.is_json()) {
    context.output.line(Json{{"type", "del"}, {"deleted", deleted}}.dump());
  } else {
    context.output.note(plural(deleted, "key", "keys") + " deleted");
  }
  return deleted > 0 ? Exit::yes : Exit::no;
}

}
