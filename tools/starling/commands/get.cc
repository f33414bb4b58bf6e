// get: prints a key of any type, as it is or as it was.

#include <algorithm>
#include <variant>

#include "tools/starling/client/element_reader.h"
#include "tools/starling/client/past.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/entries.h"
#include "tools/starling/format/json.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

struct Get {
  std::string key;
  std::optional<std::string> at{};  // A past time or a restore point, as typed.
};

void show_collection(const KeyPart& whole, Output& output) {
  const auto& type = *whole.type;
  if (output.is_json()) {
    Json object{{"type", "value"}, {"found", true}};
    put_bytes(object, "key", whole.key);
    object["key_type"] = type.name;
    object["elements"] = Json::parse(elements_json(whole));
    return output.line(object.dump());
  }
  const bool has_ttls =
      std::ranges::any_of(whole.elements, [](const Element& one) { return one.ttl.has_value(); });
  std::vector<std::string> header{upper_case(type.element)};
  if (!type.value.empty()) header.push_back(upper_case(type.value));
  if (has_ttls) header.emplace_back("EXPIRES");
  std::vector<std::vector<std::string>> rows;
  for (const auto& element : whole.elements) {
    const auto& [name, value, end] = element;
    const auto ends = !end                ? ""
                      : output.is_plain() ? std::to_string(*end)
                                          : date_text(*end) + " " + clock_text(*end, false);
    rows.push_back(
        {escaped(name), escaped(&type == &stream_type ? fields_text(element) : value), ends});
    rows.back().resize(header.size());
  }
  output.table(header, rows);
}

// The reply to GET, unless the key has elements.
Outcome<std::variant<Reply, KeyPart>> read_any(Client& client, const std::string& key) {
  auto replies = STARLING_TRY(client.ask_all({{"GET", key}}));
  auto& reply = replies.front();
  if (reply.kind != Reply::Kind::error) return std::move(reply);
  if (!reply.text.starts_with("WRONGTYPE")) return std::unexpected(failure_of_error(reply.text));
  std::string refusal;
  auto whole = STARLING_TRY(read_collection(client, key, refusal));
  if (!refusal.empty()) return std::unexpected(failure_of_error(refusal));
  if (whole) return *std::move(whole);
  return client.ask({"GET", key});  // The key has changed meanwhile.
}

// `value`: null if the key does not exist.
Exit show_string(const std::string& key, const std::string* value, Output& output) {
  if (output.is_json()) {
    Json object{{"type", "value"}, {"found", value != nullptr}};
    put_bytes(object, "key", key);
    if (value != nullptr) put_bytes(object, "value", *value);
    output.line(object.dump());
  } else if (value != nullptr) {
    output.value(*value);
  } else {
    output.note("no such key: " + escaped(key));
  }
  return value != nullptr ? Exit::yes : Exit::no;
}

Outcome<Exit> get_past(const Get& command, Context context) {
  auto past = STARLING_TRY(Past::open(context.access, context.output));
  KeyPart whole{command.key};
  std::uint64_t missing = 0;
  const auto take = [&](PastPart one, unsigned) {
    whole.type = one.content.type;
    std::ranges::move(one.content.elements, std::back_inserter(whole.elements));
    missing += one.not_kept + one.expired_since;
    return Outcome<void>{};
  };
  STARLING_TRY(past.read_at(*command.at, {context.access.database.value_or(0), command.key},
                            "get " + shell_word(command.key), take));
  const bool has_elements = whole.type != nullptr && !whole.elements.empty();
  if (has_elements) {
    put_in_order(whole);
    show_collection(whole, context.output);
  }
  if (missing > 0) {
    return failure(
        escaped(command.key) + ": " +
            plural(missing, "value from that time was", "values from that time were") + " not kept",
        past.program(context.access.database) + " history list " + shell_word(command.key));
  }
  if (has_elements) return Exit::yes;
  return show_string(command.key, whole.elements.empty() ? nullptr : &whole.elements[0].value,
                     context.output);
}

Outcome<Exit> run(const Get& command, Context context) {
  if (command.at) return get_past(command, context);
  auto client = STARLING_TRY(Client::connect(context.access));
  const auto found = STARLING_TRY(read_any(client, command.key));
  const auto* const reply = std::get_if<Reply>(&found);
  if (reply == nullptr) {
    show_collection(std::get<KeyPart>(found), context.output);
    return Exit::yes;
  }
  return show_string(command.key, reply->kind == Reply::Kind::text ? &reply->text : nullptr,
                     context.output);
}

}

Command declare_get() {
  Command command{"get", "Print the value of a key", R"(
  starling get cfg:rate-limit
  starling get cart:17 --at 10m     # the value ten minutes ago
  starling get image:1 > image.png  # the exact bytes
  starling get user:7               # a hash or other collection: one row per element
  starling get $'caf\xc3\xa9'       # a key that was printed with escapes

Exits with 1 if the key does not exist.
)"};
  auto& options = command.runs<Get>(run);
  command.add("KEY", options.key, "The key to read");
  command.add_moment("--at TIME", options.at, "Read the value at this time");
  return command;
}

}
