#pragma once
// The output of a command: data on stdout, notes and progress on stderr.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "tools/starling/format/failure.h"

namespace starling::cli {

enum class Shape : std::uint8_t { people, plain, json };
enum class Paint : std::uint8_t { good, bad, dim, strong };

class Output {
 public:
  struct Options {
    Shape shape = Shape::people;
    bool has_color = false;
    bool is_quiet = false;
  };

  explicit Output(Options options) : options_{options} {}

  Shape shape() const { return options_.shape; }
  bool is_quiet() const { return options_.is_quiet; }
  bool is_json() const { return options_.shape == Shape::json; }
  bool is_plain() const { return options_.shape == Shape::plain; }
  // The number of rows to show, given the value of --limit. By default, scripts get all rows.
  std::size_t rows_max(std::optional<std::size_t> limit) const {
    return limit.value_or(options_.shape == Shape::people ? 20 : SIZE_MAX);
  }

  std::string painted(Paint paint, std::string_view text) const;
  bool has_color() const { return options_.has_color; }

  // Ends the process if stdout cannot be written, for example because the pipe was closed.
  void bytes(std::string_view data);
  void line(std::string_view text);
  // With --json, prints this line and returns true, which leaves the command nothing else to print.
  bool printed_json(std::string_view json);
  // Writes a value byte for byte. On a terminal and with --plain: escaped, with a newline.
  void value(std::string_view bytes);
  // Ends the process if any write to stdout has failed.
  static void flush();
  // Aligned columns under a header; with --plain, tabs and no header. The caller has escaped the
  // cells.
  void table(const std::vector<std::string>& header,
             const std::vector<std::vector<std::string>>& rows);

  // A line on stderr; nothing with --quiet.
  void note(std::string_view text) const;
  // Suggests the next command: "next: …". Nothing with --json, --plain or --quiet.
  void next(std::string_view text);

  // A status line on stderr that replaces itself and is erased before other output. Nothing if
  // stderr is not a terminal.
  void progress(std::string_view text);
  void end_progress();

 private:
  Options options_;
  bool has_progress_ = false;
};

// `choice` is auto, always or never. With auto, NO_COLOR decides, then CLICOLOR_FORCE, then whether
// stdout is a terminal.
bool wants_color(std::string_view choice);
// From now on, no error or note shows a password that is part of one of these arguments.
void hide_passwords_in(std::vector<std::string> arguments);
// Sets the options for `targeted`, such as " --addr h:1" and " --db 3".
void set_hint_target(std::string node, std::string database);
// Keeps a suggested command that changes something from acting on the default node or database. A
// command that stands alone gets the options. One in a sentence may be meant for another host, so
// the options follow in a shell comment. One after "on HOST: " is for that host, and gets neither.
// `next` and `print_error` call this themselves.
std::string targeted(std::string hint);
// Prints an error and its remedy on stderr.
void print_error(const Failure& failure);

}
