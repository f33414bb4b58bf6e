#include "tools/starling/client/ask.h"

#include <utility>

#include "tools/starling/format/text.h"

namespace starling::cli {

Outcome<Asked> ask_for_object(const Access& access, const std::vector<std::string>& words) {
  auto client = STARLING_TRY(Client::connect(access));
  auto reply = STARLING_TRY(client.ask(words));
  auto object = parse_json(reply.text);
  if (!object.is_object()) {
    return cannot_parse("the node's reply to " + words[0] + " " + words[1]);
  }
  return Asked{std::move(client), std::move(reply.text), std::move(object)};
}

std::vector<std::string> refused_peers(const Json& object) {
  std::vector<std::string> lines;
  for (const auto& peer : part(object, "refused_peers")) {
    const auto name = text_field(peer, "name");
    lines.push_back(escaped((name.empty() ? "" : name + " at ") + text_field(peer, "address") +
                            ": " + text_field(peer, "reason")));
  }
  return lines;
}

Outcome<std::uint64_t> ask_node_time(Client& client) {
  const auto reply = STARLING_TRY(client.ask({"STARLING", "STATUS"}));
  const auto ms = milliseconds_of_stamp(text_field(parse_json(reply.text), "hlc"));
  if (!ms) return cannot_parse("the node's reply to STARLING STATUS");
  return *ms;
}

}
