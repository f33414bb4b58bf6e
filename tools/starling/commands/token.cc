// token: make, add, list and revoke join tokens.

#include <openssl/rand.h>

#include <array>

#include "api/membership.h"
#include "text/encoding.h"
#include "text/words.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/files.h"
#include "tools/starling/format/json.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

Outcome<Exit> create_token(Context context) {
  restrict_output_file();
  std::array<unsigned char, 32> random{};
  if (RAND_bytes(random.data(), random.size()) != 1)
    return failure("could not generate a random token");
  const auto token = text::to_hex(std::string{random.begin(), random.end()});
  context.output.line(context.output.is_json() ? Json{{"type", "token"}, {"token", token}}.dump()
                                               : token);
  return Exit::yes;
}

Outcome<Exit> add_token(const std::string& file, Context context) {
  const auto token = read_whole(file, 4096);
  // The error must not quote the argument, which may be the token itself.
  if (!token) {
    return failure(
        "cluster token add: the argument must be a readable file that contains one token",
        "starling cluster token add FILE, or - for standard input");
  }
  return carry_out(context, {"STARLING", "TOKEN", "ADD", *token}, "token-add",
                   "starling cluster token list", file);
}

Outcome<Exit> list_tokens(Context context) {
  const auto list =
      STARLING_TRY(call<api::TokenList>(context.access, {"STARLING", "TOKEN", "LIST"}));
  if (context.output.printed_json(list.line)) return Exit::yes;
  std::vector<std::vector<std::string>> rows;
  for (const auto& one : list.tokens) {
    const auto hosts = escaped(text::join(one.hosts, " "));
    rows.push_back({escaped(one.id), escaped(one.state), one.configured ? "yes" : "no", hosts});
  }
  if (rows.empty()) {
    context.output.note("this cluster has no join tokens; see starling cluster token --help");
  } else {
    context.output.table({"ID", "STATE", "CONFIGURED HERE", "USED BY"}, rows);
  }
  return Exit::yes;
}

Outcome<Exit> revoke_token(const std::string& id, Context context) {
  return carry_out(context, {"STARLING", "TOKEN", "REVOKE", id}, "token-revoke",
                   "starling cluster token list");
}

Command declare_token_list() {
  Command command{"list", "List the tokens, their states and the hosts that used them", R"(
  starling cluster token list
)"};
  command.run = list_tokens;
  return command;
}

Command declare_token_create() {
  Command command{"create", "Generate a token and print it", R"(
  (umask 077; starling cluster token create > token)

This does not need a running node. To activate the token, run starling cluster token add.
)"};
  command.run = create_token;
  return command;
}

Command declare_token_add() {
  Command command{"add", "Make a token valid in this cluster", R"(
  starling cluster token add token
)"};
  auto& options = command.runs<std::string>(add_token);
  command.add("FILE", options, "The file that holds the token, or - for standard input");
  return command;
}

Command declare_token_revoke() {
  Command command{"revoke", "Revoke a token", R"(
  starling cluster token revoke 5d0c7e21a9b34f68

Hosts that joined with the token remain members. All hosts that were removed while offline
(see starling status) then need a valid token or an invitation to rejoin.
)"};
  auto& options = command.runs<std::string>(revoke_token);
  command.add("ID", options, "The id from starling cluster token list");
  return command;
}

}

Command declare_token() {
  Command command{"token", "Manage join tokens, which let hosts join automatically", R"(
  (umask 077; starling cluster token create > token)
  starling cluster token add token

A host with token_file and seeds under [peers] can join through any member. Keep tokens secret,
because anyone with a valid token can join and read all data. To rotate a token, add a new one,
distribute it to the hosts, and revoke the old one. Expelling a host revokes all tokens.
)"};
  command.subcommands = {declare_token_list(), declare_token_create(), declare_token_add(),
                         declare_token_revoke()};
  command.has_default = true;
  return command;
}

}
