#pragma once
// Requests a report from a node. Include this only from source files, because the JSON library is
// slow to compile.

#include <string>
#include <utility>
#include <vector>

#include "api/json.h"
#include "api/members.h"
#include "tools/starling/client/client.h"
#include "tools/starling/format/json.h"

namespace starling::cli {

// "NAME at ADDRESS: REASON", escaped.
std::string refusal_text(const api::RefusedPeer& peer);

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

// The elements of an array that `is_kept` accepts, as the node sent them, with any unknown fields.
template <typename Row, typename Predicate>
api::Json filter_rows(const api::Json& rows, Predicate is_kept) {
  auto kept = api::Json::array();
  for (const auto& row : rows) {
    const auto decoded = api::decode<Row>(row);
    if (decoded && is_kept(*decoded)) kept.push_back(row);
  }
  return kept;
}

// Node time in milliseconds since 1970. It can be ahead of the wall clock.
Outcome<std::uint64_t> ask_node_time(Client& client);

// Fails if the node is a satellite that can never hold a key with this prefix. An empty result
// would look like the cluster's answer.
Outcome<void> require_in_scope(Client& client, std::uint64_t database, const std::string& prefix);

// Asks the node why it replied LOADING. Returns `failed` unchanged if the node no longer says.
Failure with_loading_reason(Failure failed, const Access& access);

}
