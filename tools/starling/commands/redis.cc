// redis: sends any Redis command and prints its reply. After SUBSCRIBE it prints the messages.

#include <unistd.h>

#include <algorithm>
#include <ranges>

#include "text/encoding.h"
#include "text/words.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/files.h"
#include "tools/starling/format/json.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

struct Redis {
  std::vector<std::string> words;
  bool is_last_from_stdin = false;
  bool has_timeout = false;  // False: wait for replies without a limit.
};

Json reply_json(const Reply& reply) {
  if (reply.kind == Reply::Kind::nothing) return nullptr;
  if (reply.kind == Reply::Kind::integer) return reply.integer;
  if (reply.kind == Reply::Kind::error) return {{"error", escaped(reply.text)}};
  if (reply.kind == Reply::Kind::text) {
    return text::is_utf8(reply.text) ? Json(reply.text)
                                     : Json{{"b64", text::to_base64(reply.text)}};
  }
  auto array = Json::array();
  for (const auto& element : reply.elements) array.push_back(reply_json(element));
  return array;
}

// One escaped line for each element. `is_numbered`: shows the nesting as redis-cli does.
std::vector<std::string> reply_lines(const Reply& reply, bool is_numbered) {
  if (reply.kind == Reply::Kind::nothing) return {is_numbered ? "(nil)" : ""};
  if (reply.kind == Reply::Kind::integer) return {std::to_string(reply.integer)};
  if (reply.kind == Reply::Kind::error) return {"(error) " + escaped(reply.text)};
  if (reply.kind == Reply::Kind::text) return {escaped(reply.text)};
  if (reply.elements.empty() && is_numbered) return {"(empty array)"};
  std::vector<std::string> all;
  for (std::size_t at = 0; at < reply.elements.size(); ++at) {
    auto margin = is_numbered ? std::to_string(at + 1) + ") " : "";
    for (const auto& line : reply_lines(reply.elements[at], is_numbered)) {
      all.push_back(margin + line);
      std::ranges::fill(margin, ' ');
    }
  }
  return all;
}

bool is_subscription(const std::string& name) {
  return name == "SUBSCRIBE" || name == "PSUBSCRIBE" || name == "SSUBSCRIBE";
}

// For texts of several lines, such as the reply to INFO.
void show_text_lines(std::string text, Output& output) {
  std::erase(text, '\r');
  if (text.ends_with('\n')) text.pop_back();
  for (const auto line : std::views::split(text, '\n'))
    output.line(escaped(std::string_view{line}));
}

// `name` is the command in upper case.
void show_reply(const std::string& name, const Reply& reply, Output& output) {
  if (output.is_json())
    return output.line(Json{{"type", "reply"}, {"value", reply_json(reply)}}.dump());
  if (reply.kind == Reply::Kind::nothing) return output.note("(nil)");
  if (reply.kind == Reply::Kind::text && !reply.is_status) {
    if (name == "INFO" || name == "CLIENT") return show_text_lines(reply.text, output);
    return output.value(reply.text);
  }
  if (is_subscription(name)) return output.line(text::join(reply_lines(reply, false), "\t"));
  const bool is_numbered = !output.is_plain() && isatty(STDOUT_FILENO) != 0;
  for (const auto& line : reply_lines(reply, is_numbered)) output.line(line);
}

Outcome<Reply> receive_without_timeout(Client& client) {
  for (;;) {
    auto reply = STARLING_TRY(client.receive_within(std::chrono::hours{1}));
    if (reply) return *std::move(reply);
  }
}

Outcome<Exit> run(const Redis& command, Context context) {
  auto words = command.words;
  if (command.is_last_from_stdin) words.push_back(STARLING_TRY(read_value_from_stdin()));
  const auto name = upper_case(words.front());
  if (name == "WAIT") {  // It would succeed immediately, and so confirm copies that may not exist.
    return failure(
        "WAIT only covers writes made on the same connection, and each call opens a new one",
        "starling check --all --within 30s");
  }
  auto client = STARLING_TRY(Client::connect(context.access));
  STARLING_TRY(client.send(words));
  if (name == "SELECT" || name == "MULTI" || name == "WATCH") {
    context.output.note(name + " does not apply to later calls; use " +
                        (name == "SELECT" ? "--db N" : "EVAL for an atomic change"));
  }
  if (name == "STARLING" && words.size() > 1 && upper_case(words[1]) == "ACK") {
    context.output.note(
        "STARLING ACK does not apply to later calls, because each call opens a new connection");
  }
  for (;;) {
    const auto reply =
        STARLING_TRY(command.has_timeout ? client.receive() : receive_without_timeout(client));
    if (reply.kind == Reply::Kind::error) return std::unexpected(failure_of_error(reply.text));
    show_reply(name, reply, context.output);
    if (!is_subscription(name)) return reply.kind == Reply::Kind::nothing ? Exit::no : Exit::yes;
    context.output.flush();
  }
}

}

Command declare_redis() {
  Command command{"redis", "Send any Redis command and print the reply", R"(
  starling redis HSET user:7 name Ada
  starling redis --db 1 --json ZRANGE scores -inf +inf BYSCORE
  starling redis --stdin HSET user:7 photo < ada.png
  starling redis SUBSCRIBE news      # one line per message, until Ctrl-C
  starling redis -- SET flag --json  # a value that looks like an option

Put options before COMMAND, because everything after it is sent unchanged. Each call opens a new
connection, so SELECT, MULTI and WAIT do not apply to other calls. Without --timeout, the
command waits indefinitely for the reply.

When the output is piped, a single value is written byte for byte, and an array as one escaped
element per line. --json preserves nested arrays, and prints values that are not UTF-8 as
{"b64": ...}.

Exits with 1 if the reply is nil, and with 2 if it is an error.
)"};
  auto& options = command.runs<Redis>(run);
  auto& words = command.add("COMMAND...", options.words, "The Redis command and its arguments");
  words.is_required = false;
  command.add("-x,--stdin", options.is_last_from_stdin,
              "Read the last argument from standard input");
  command.prepare = [&options](Invocation& invocation) -> Outcome<void> {
    options.has_timeout = invocation.has_timeout;
    if (!options.words.empty()) return {};
    return failure("redis: name the command to send", "starling redis PING");
  };
  return command;
}

}
