// get: prints a key of any type.

#include <algorithm>

#include "tools/starling/client/element_reader.h"
#include "tools/starling/commands/invocation.h"
#include "tools/starling/format/fields.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

void show_collection(const KeyPart& whole, Output& output) {
  const auto& type = *whole.type;
  if (output.is_json()) {
    Json object{{"type", "value"}, {"found", true}};
    put_bytes(object, "key", whole.key);
    object["key_type"] = type.name;
    object["elements"] = Json::parse(elements_json(whole));
    return output.line(object.dump());
  }
  const bool habsolute =
      std::ranges::any_of(whole.elements, [](const Element& one) { return one.ttl.has_value(); });
  std::vector<std::string> header{upper_case(type.element)};
  if (!type.value.empty()) header.push_back(upper_case(type.value));
  if (habsolute) header.emplace_back("EXPIRES");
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

}
