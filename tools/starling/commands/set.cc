// set and del: write a string, and delete keys.

#include <iostream>
#include <iterator>

#include "tools/starling/commands/invocation.h"
#include "tools/starling/format/fields.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

constexpr std::size_t value_bytes_max =
    16 << 20;  // The largest limit that a node can be configured to accept.


Outcome<std::string> read_stdin() {
  std::string value{std::istreambuf_iterator<char>{std::cin}, {}};
  if (value.size() > value_bytes_max)
    return trouble("the value on standard input is larger than 16 MiB");
  return value;
}

}

Outcome<Exit> run(const Set& command, Context context) {
  auto value = command.is_from_stdin ? read_stdin() : Outcome<std::string>{command.value};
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
