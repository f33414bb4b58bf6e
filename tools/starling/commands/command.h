#pragma once
// The declaration of a command: its help, its options, and the function that runs it. This is plain
// data. Only command_line.cc passes it to CLI11, whose header is slow to compile.
//
//   Command get{"get", "Print a value", "\n  starling get greeting\n"};
//   auto& options = get.runs<Get>(run);
//   get.add("KEY", options.key, "The key to read");

#include <any>
#include <concepts>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "tools/starling/client/client.h"
#include "tools/starling/format/output.h"

namespace starling::cli {

struct Context {
  const Access& access;
  Output& output;
};

// A flag, an option with a value, or a positional argument.
struct Option {
  // As the help shows it: "--all", "-q,--quiet", "--prefix PREFIX", "--spec [ID]", "KEY", "[KEY]".
  // Brackets mark an optional value, and "..." accepts several values in a row.
  std::string syntax;
  std::string help;
  std::function<Outcome<void>(const Option&, const std::string&)> store{};

  std::string default_value{};
  std::string variable{};  // The environment variable that is read if the option is absent.
  std::vector<std::string> choices{};
  std::vector<std::string> needs{};  // Names of options that were declared earlier.
  std::vector<std::string> excludes{};
  std::pair<std::uint64_t, std::uint64_t> range{0, UINT64_MAX};
  std::chrono::days duration_max{7};
  char delimiter = '\0';
  bool is_required = false;
  bool is_repeatable = false;
  bool is_hidden = false;

  std::vector<std::string> given{};  // Filled by the parser.

  std::string name() const;  // "--quiet", "KEY"
  bool is_positional() const { return !syntax.starts_with('-'); }
  bool is_flag() const { return !is_positional() && !syntax.contains(' '); }

  Outcome<void> read(const std::string& text, bool& into) const;
  Outcome<void> read(const std::string& text, std::string& into) const;
  Outcome<void> read(const std::string& text, std::vector<std::string>& into) const;
  Outcome<void> read(const std::string& text, Milliseconds& into) const;
  Outcome<std::uint64_t> read_number(const std::string& text) const;
  template <std::unsigned_integral Number>
  Outcome<void> read(const std::string& text, Number& into) const {
    const auto number = STARLING_TRY(read_number(text));
    into = static_cast<Number>(number);
    return {};
  }
  template <typename T>
  Outcome<void> read(const std::string& text, std::optional<T>& into) const {
    return read(text, into.emplace());
  }
};

struct Invocation;

// A command has either subcommands, or options and a `run`.
struct Command {
  std::string name;
  std::string summary;
  std::string help;  // A newline and the indented examples; then a blank line and any details.
  std::vector<Command> subcommands{};
  bool has_default = false;  // The first subcommand runs if none is named.

  std::vector<Option> options{};
  std::function<Outcome<Exit>(Context)> run{};
  // Runs after parsing, for the checks and defaults that `options` cannot express.
  std::function<Outcome<void>(Invocation&)> prepare{};
  std::string heading{};  // Starts a section in the parent's list of commands.

  // Returns the struct that `function` will receive. All copies of this command share it, so
  // references to it stay valid.
  template <typename Options>
  Options& runs(Outcome<Exit> (*function)(const Options&, Context)) {
    // A shared_ptr for each type would take the compiler seconds.
    const auto values = std::make_shared<std::any>();
    run = [function, values](Context context) {
      return function(*std::any_cast<Options>(values.get()), context);
    };
    return values->emplace<Options>();
  }

  // The result is valid until the next option is added.
  Option& add(const char* syntax, std::string text);
  template <typename T>
  Option& add(const char* syntax, T& into, std::string text) {
    auto& added = add(syntax, std::move(text));
    added.store = [&into](const Option& self, const std::string& value) {
      return self.read(value, into);
    };
    added.is_repeatable = std::same_as<T, std::vector<std::string>>;
    if constexpr (std::same_as<T, std::string>) added.default_value = into;
    return added;
  }
  void add_yes(bool& into) { add("--yes", into, "Do not ask for confirmation"); }
  void add_limit(std::optional<std::size_t>& into);
  void add_moment(const char* syntax, std::optional<std::string>& into, const std::string& text);

  const Option* option(std::string_view wanted) const;
  const Command* subcommand(std::string_view wanted) const;
};

// A parsed command line.
struct Invocation {
  Access access;
  bool has_timeout = false;  // --timeout was given.
  Output::Options look;
  std::string path;  // "starling node verify"
  Command command;
};

}
