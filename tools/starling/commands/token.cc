// token: make, add, list and revoke join tokens.

#include <openssl/rand.h>

#include <array>

#include "tools/starling/client/ask.h"
#include "tools/starling/commands/invocation.h"
#include "tools/starling/format/fields.h"
#include "tools/starling/format/files.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

Outcome<Exit> create_token(Context context) {
  std::array<unsigned char, 32> random{};
  if (RAND_bytes(random.data(), random.size()) != 1)
    return failure("could not generate a random token");
  constexpr std::string_view digits = "0123456789abcdef";
  std::string token;
  for (const unsigned byte : random) token += {digits[byte / 16], digits[byte % 16]};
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
  const auto asked = ask_for_object(context.access, {"STARLING", "TOKEN", "LIST"});
  if (!asked) return std::unexpected(asked.error());
  std::vector<std::vector<std::string>> rows;
  for (const auto& one : part(asked->object, "tokens")) {
    std::string hosts;
    for (const auto& host : part(one, "hosts")) {
      if (host.is_string()) hosts += (hosts.empty() ? "" : " ") + escaped(host.get<std::string>());
    }
    rows.push_back({escaped(text_field(one, "id")), escaped(text_field(one, "state")),
                    is_true(one, "configured") ? "yes" : "no", hosts});
  }
  if (context.output.is_json()) {
    context.output.line(asked->text);
  } else if (rows.empty()) {
    context.output.note("this cluster has no join tokens; see starling cluster token --help");
  } else {
    context.output.table({"ID", "STATE", "CONFIGURED HERE", "USED BY"}, rows);
  }
  return Exit::yes;
}

}

Outcome<Exit> run(const Token& command, Context context) {
  const auto& [action, argument] = command;
  if (action == "create" && !argument) return create_token(context);
  if (action == "list" && !argument) return list_tokens(context);
  if (action == "add" && argument) return add_token(*argument, context);
  if (action == "revoke" && argument) {
    return carry_out(context, {"STARLING", "TOKEN", "REVOKE", *argument}, "token-revoke",
                     "starling cluster token list");
  }
  return failure("token " + action + (argument ? " takes no argument" : " needs an argument"),
                 "starling cluster token create | list | add FILE | revoke ID");
}

}
