// get, set, del, scan: read and write keys.

#include <algorithm>
#include <cctype>
#include <iostream>
#include <iterator>

#include "tools/starling/client/element_reader.h"
#include "tools/starling/format/fields.h"
#include "tools/starling/commands/invocation.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

constexpr std::size_t value_bytes_max =
    16 << 20;  // The largest limit that a node can be configured to accept.
constexpr const char* page_keys = "1000";

Outcome<std::string> read_stdin() {
  std::string value{std::istreambuf_iterator<char>{std::cin}, {}};
  if (value.size() > value_bytes_max)
    return trouble("the value on standard input is larger than 16 MiB");
  return value;
}

void show_key(const std::string& key, Output& output) {
  if (!output.is_json()) return output.line(escaped(key));
  Json object{{"type", "key"}};
  put_bytes(object, "key", key);
  output.line(object.dump());
}

std::string heading_of(std::string_view word) {
  std::string heading{word};
  for (auto& letter : heading) letter = static_cast<char>(std::toupper(letter));
  return heading;
}

void show_collection(const KeyPart& whole, Output& output) {
  const auto& type = *whole.type;
  if (output.is_json()) {
    Json object{{"type", "value"}, {"found", true}};
    put_bytes(object, "key", whole.key);
    object["key_type"] = type.name;
    object["elements"] = Json::parse(elements_json(whole));
    return output.line(object.dump());
  }
  const bool has_ends = std::ranges::any_of(
      whole.elements, [](const Element& one) { return one.life_time.has_value(); });
  std::vector<std::string> header{heading_of(type.element)};
  if (!type.value.empty()) header.push_back(heading_of(type.value));
  if (has_ends) header.emplace_back("EXPIRES");
  std::vector<std::vector<std::string>> rows;
  for (const auto& [name, value, end] : whole.elements) {
    const auto ends = !end                ? ""
                      : output.is_plain() ? std::to_string(*end)
                                          : date_text(*end) + " " + clock_text(*end, false);
    rows.push_back({escaped(name), escaped(value), ends});
    rows.back().resize(header.size());
  }
  output.table(header, rows);
}

// The reply to GET, unless the key has elements.
Outcome<std::variant<Reply, KeyPart>> read_any(Client& client, const std::string& key) {
  auto replies = client.ask_all({{"GET", key}});
  if (!replies) return std::unexpected(replies.error());
  auto& reply = replies->front();
  if (reply.kind != Reply::Kind::error) return std::move(reply);
  if (!reply.text.starts_with("WRONGTYPE")) return std::unexpected(trouble_of_error(reply.text));
  std::string refusal;
  auto whole = read_collection(client, key, refusal);
  if (!whole) return std::unexpected(whole.error());
  if (!refusal.empty()) return std::unexpected(trouble_of_error(refusal));
  if (*whole) return **std::move(whole);
  return client.ask({"GET", key});  // The key has changed meanwhile.
}

}

Outcome<Exit> run(const Get& command, Context context) {
  auto client = Client::connect(context.access);
  if (!client) return std::unexpected(client.error());
  const auto found = read_any(*client, command.key);
  if (!found) return std::unexpected(found.error());
  const auto* const reply = std::get_if<Reply>(&*found);
  if (reply == nullptr) {
    show_collection(std::get<KeyPart>(*found), context.output);
    return Exit::yes;
  }
  const bool is_there = reply->kind == Reply::Kind::text;
  if (context.output.is_json()) {
    Json object{{"type", "value"}, {"found", is_there}};
    put_bytes(object, "key", command.key);
    if (is_there) put_bytes(object, "value", reply->text);
    context.output.line(object.dump());
  } else if (is_there) {
    context.output.value(reply->text);
  } else {
    context.output.note("no such key: " + escaped(command.key));
  }
  return is_there ? Exit::yes : Exit::no;
}

Outcome<Exit> run(const Set& command, Context context) {
  auto value = command.is_from_stdin ? read_stdin() : Outcome<std::string>{command.value};
  if (!value) return std::unexpected(value.error());
  std::vector<std::string> words{"SET", command.key, *std::move(value)};
  if (command.lifetime) {
    words.push_back("PX");
    words.push_back(std::to_string(command.lifetime->count()));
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
    if (reply->elements.size() != 2) return trouble("cannot parse the node's reply to SCAN");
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
