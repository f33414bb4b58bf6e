#pragma once
// Requests a JSON object from a node. Include this only from source files, because the JSON library
// is slow to compile.

#include <string>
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

// Node time in milliseconds since 1970. It can be ahead of the wall clock.
Outcome<std::uint64_t> ask_node_time(Client& client);

}
