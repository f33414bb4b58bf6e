#pragma once
// Requests a JSON object from a node. Include this only from source files, because the JSON library
// is slow to compile.

#include <string>
#include <utility>
#include <vector>

#include "tools/starling/client/client.h"
#include "tools/starling/format/fields.h"

namespace starling::cli {

// "NAME at ADDRESS: REASON" for each peer that the object lists as refused, escaped.
std::vector<std::string> refused_peers(const Json& object);

struct Asked {
  Client client;
  std::string text;  // The node's line, unchanged.
  Json object;
};

// `words`: STARLING and a subcommand, then its arguments.
Outcome<Asked> ask_for_object(const Access& access, const std::vector<std::string>& words);

// A report, and the line in which the node sent it.
template <typename Report>
struct Received : Report {
  std::string line;
};

// Sends STARLING with a subcommand and its arguments, and decodes the reply.
template <typename Report>
Outcome<Received<Report>> call(Client& client, const std::vector<std::string>& words) {
  auto reply = STARLING_TRY(client.ask(words));
  auto report = api::parse<Report>(reply.text);
  if (!report) return cannot_parse("the node's reply to " + words[0] + " " + words[1]);
  return Received<Report>{*std::move(report), std::move(reply.text)};
}

// Connects for this call only.
template <typename Report>
Outcome<Received<Report>> call(const Access& access, const std::vector<std::string>& words) {
  auto client = STARLING_TRY(Client::connect(access));
  return call<Report>(client, words);
}

// Node time in milliseconds since 1970. It can be ahead of the wall clock.
Outcome<std::uint64_t> ask_node_time(Client& client);

}
