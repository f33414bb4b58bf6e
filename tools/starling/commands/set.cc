// set and del: write a string, and delete keys.

#include "tools/starling/commands/commands.h"
#include "tools/starling/format/files.h"
#include "tools/starling/format/json.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

struct Set {
  std::string key;
  std::optional<std::string> value;
  bool is_from_stdin = false;
  std::optional<Milliseconds> ttl;
};

Outcome<Exit> run(const Set& command, Context context) {
  auto value = STARLING_TRY(command.is_from_stdin ? read_value_from_stdin()
                                                  : Outcome<std::string>{*command.value});
  std::vector<std::string> words{"SET", command.key, std::move(value)};
  if (command.ttl) words.insert(words.end(), {"PX", std::to_string(command.ttl->count())});
  STARLING_TRY(ask(context.access, words));
  if (context.output.is_json()) context.output.line(R"({"type":"set","ok":true})");
  return Exit::yes;
}

Outcome<Exit> delete_keys(const std::vector<std::string>& keys, Context context) {
  std::vector<std::string> words{"DEL"};
  words.insert(words.end(), keys.begin(), keys.end());
  const auto reply = STARLING_TRY(ask(context.access, words));
  const auto deleted = static_cast<std::uint64_t>(reply.integer);
  if (context.output.is_json()) {
    context.output.line(Json{{"type", "del"}, {"deleted", deleted}}.dump());
  } else {
    context.output.note(plural(deleted, "key", "keys") + " deleted");
  }
  return deleted > 0 ? Exit::yes : Exit::no;
}

}

Command declare_set() {
  Command command{"set", "Set a key to a string value", R"(
  starling set cfg:rate-limit 100
  starling set session:1 on --ttl 30m
  starling set image:1 --stdin < image.png
)"};
  auto& options = command.runs<Set>(run);
  command.add("KEY", options.key, "The key to write");
  command.add("[VALUE]", options.value, "The new value");
  auto& from_stdin =
      command.add("--stdin", options.is_from_stdin, "Read the value from standard input");
  from_stdin.excludes = {"VALUE"};
  command.add("--ttl TIME", options.ttl,
              "Expire the key after this time, such as 500ms, 30s or 12h");
  command.prepare = [&options](Invocation&) -> Outcome<void> {
    if (options.value || options.is_from_stdin) return {};
    return failure("set: no value given", "starling set KEY VALUE, or starling set KEY --stdin");
  };
  return command;
}

Command declare_del() {
  Command command{"del", "Delete keys", R"(
  starling del cart:17 cart:18

Exits with 1 if none of the keys existed. To bring a key back, see starling history.
)"};
  auto& keys = command.runs<std::vector<std::string>>(delete_keys);
  command.add("KEY...", keys, "The keys to delete");
  return command;
}

}
