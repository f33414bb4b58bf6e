#include "tools/starling/format/output.h"

#include <fmt/core.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <utility>

#include "tools/starling/format/passwords.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

std::vector<std::string> arguments_typed;
std::string hint_node;
std::string hint_database;

// "history undo" is absent because Past::undo_command writes its options itself.
bool changes_something(std::string_view command) {
  constexpr std::string_view changing[] = {"set",
                                           "del",
                                           "redis",
                                           "invite",
                                           "join",
                                           "kv import",
                                           "kv max-ttl",
                                           "cluster forget",
                                           "cluster leave",
                                           "cluster meet",
                                           "cluster token add",
                                           "cluster token create",
                                           "cluster token revoke",
                                           "node adopt",
                                           "node clock follow",
                                           "node expose",
                                           "node freeze",
                                           "node rotate-key",
                                           "node thaw",
                                           "node verify",
                                           "satellites invite",
                                           "satellites move",
                                           "satellites remove",
                                           "satellites scopes set",
                                           "backup create",
                                           "history erase",
                                           "history points add",
                                           "history points remove",
                                           "conflicts restore",
                                           "conflicts rescue apply",
                                           "conflicts rescue discard",
                                           "conflicts rules add",
                                           "conflicts rules revoke",
                                           "policy approve",
                                           "policy spec apply",
                                           "policy spec remove",
                                           "policy voters propose",
                                           "policy voters trust",
                                           "audit anchors start"};
  return std::ranges::any_of(changing, [&](auto name) { return command.starts_with(name); });
}

// Whether `text` ends with "on HOST: ", which says where to run the command that follows.
bool ends_with_host(std::string_view text) {
  if (const auto clause = text.rfind("; "); clause != std::string_view::npos)
    text.remove_prefix(clause + 2);
  return text.starts_with("on ") && text.ends_with(": ") && std::ranges::count(text, ' ') == 2;
}

std::string without_passwords(std::string message) {
  for (const auto& argument : arguments_typed) message = without_password(message, argument);
  return message;
}

[[noreturn]] void exit_on_write_error() {
  if (errno != EPIPE) std::fprintf(stderr, "starling: cannot write: %s\n", std::strerror(errno));
  std::_Exit(static_cast<int>(Exit::failure));
}

bool is_set(const char* variable) {
  const char* const value = std::getenv(variable);
  return value != nullptr && *value != '\0';
}

}

std::string Output::painted(Paint paint, std::string_view text) const {
  if (!options_.has_color) return std::string{text};
  const char* const code = paint == Paint::good  ? "32"
                           : paint == Paint::bad ? "31"
                           : paint == Paint::dim ? "2"
                                                 : "1";
  return fmt::format("\033[{}m{}\033[0m", code, text);
}

void Output::bytes(std::string_view data) {
  end_progress();
  if (std::fwrite(data.data(), 1, data.size(), stdout) != data.size()) exit_on_write_error();
}

void Output::line(std::string_view text) {
  bytes((is_json() ? escaped_json(text) : std::string{text}) + "\n");
}

bool Output::printed_json(std::string_view json) {
  if (is_json()) line(json);
  return is_json();
}

void Output::value(std::string_view data) {
  if (is_plain() || isatty(STDOUT_FILENO) != 0) return line(escaped(data));
  bytes(data);
}

void Output::flush() {
  // The error flag remembers a failed write whose data stdio has already discarded.
  if (std::fflush(stdout) != 0 || std::ferror(stdout) != 0) exit_on_write_error();
}

void Output::table(const std::vector<std::string>& header,
                   const std::vector<std::vector<std::string>>& rows) {
  if (is_plain()) {
    for (const auto& row : rows) {
      std::string text;
      for (const auto& cell : row) text.append(cell).append("\t");
      text.pop_back();
      line(text);
    }
    return;
  }
  bool is_header = true;
  for (const auto& text : aligned(header, rows)) {
    line(std::exchange(is_header, false) ? painted(Paint::strong, text) : text);
  }
}

void Output::note(std::string_view text) const {
  if (options_.is_quiet) return;
  flush();
  std::fprintf(stderr, "%s\n", without_passwords(std::string{text}).c_str());
}

void Output::next(std::string_view text) {
  if (options_.shape != Shape::people || options_.is_quiet) return;
  line(painted(Paint::dim, "next: " + targeted(std::string{text})));
}

void Output::progress(std::string_view text) {
  if (options_.is_quiet || isatty(STDERR_FILENO) == 0) return;
  std::fprintf(stderr, "\r\033[K%.*s", static_cast<int>(text.size()), text.data());
  has_progress_ = true;
}

void Output::end_progress() {
  if (!has_progress_) return;
  std::fputs("\r\033[K", stderr);
  has_progress_ = false;
}

bool wants_color(std::string_view choice) {
  if (choice == "always") return true;
  if (choice == "never") return false;
  const char* const terminal = std::getenv("TERM");
  if (is_set("NO_COLOR") || (terminal != nullptr && std::string_view{terminal} == "dumb")) {
    return false;
  }
  return is_set("CLICOLOR_FORCE") || isatty(STDOUT_FILENO) != 0;
}

void hide_passwords_in(std::vector<std::string> arguments) {
  // Without a scheme, "user:password@host" could be a key. These commands take none.
  for (std::size_t at = 1; at < arguments.size(); ++at) {
    if (arguments[at - 1] == "diff" || arguments[at - 1] == "import") {
      if (arguments[at].contains(':') && !arguments[at].contains('/'))
        arguments[at].insert(0, "//");
    }
  }
  arguments_typed = std::move(arguments);
}

void set_hint_target(std::string node, std::string database) {
  hint_node = std::move(node);
  hint_database = std::move(database);
}

std::string targeted(std::string hint) {
  constexpr std::string_view program = "starling ";
  constexpr std::string_view gap = "        ";  // Between alternative commands.
  const auto options = hint_node + (hint.contains(" --db ") ? "" : hint_database);
  if (options.empty()) return hint;
  bool needs_comment = false;
  for (auto at = hint.find(program); at != std::string::npos; at = hint.find(program, at + 1)) {
    const auto before = hint.substr(0, at);
    const auto command = hint.substr(at + program.size());
    if (!changes_something(command) || ends_with_host(before)) continue;
    const bool stands_alone =
        at == 0 || before == "sudo " || (before.ends_with(gap) && !before.contains('\''));
    const bool names_host = command.substr(0, command.find_first_of(";'")).contains(" on ");
    if (stands_alone && !names_host) {
      hint.insert(at + program.size() - 1, options);
    } else {
      needs_comment = true;
    }
  }
  return needs_comment ? hint + "   # for this node, add" + options : hint;
}

void print_error(const Failure& failure) {
  std::fprintf(stderr, "%s\n", without_passwords(targeted("starling: " + failure.what)).c_str());
  if (!failure.remedy.empty())
    std::fprintf(stderr, "try: %s\n", without_passwords(targeted(failure.remedy)).c_str());
}

}
