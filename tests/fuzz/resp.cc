// The bytes of a client. A line "!raw WORD..." adds its words as they are; any other line adds a
// command. The bytes go to the parser, whole and in parts, and to a node that wants a password.

#include <algorithm>
#include <array>
#include <vector>

#include "fuzz/cluster.h"
#include "fuzz/fuzzers.h"
#include "resp/protocol/glob.h"
#include "resp/protocol/numbers.h"

namespace starling::fuzz {
namespace {

constexpr resp::ParserLimits generous{2000, 1 << 20, 1 << 20, 1 << 22, true, true};
constexpr resp::ParserLimits strict{6, 20, 40, 1000, true, false, 60};
constexpr resp::ParserLimits untrusted{10, 100, 200, 2000, false, true};
constexpr std::string_view password = "sesame";

// The commands, and each error as a command of two words.
std::vector<resp::Arguments> parse_in_parts(core::BytesView bytes, std::size_t part_bytes,
                                            const resp::ParserLimits& limits) {
  using enum resp::RespParser::Outcome;
  std::vector<resp::Arguments> commands;
  resp::RespParser parser;
  for (std::size_t at = 0; at < bytes.size(); at += part_bytes) {
    const auto part = bytes.substr(at, part_bytes);
    const std::vector<char> exact(part.begin(), part.end());  // ASan sees a read beyond it.
    for (core::BytesView rest{exact.data(), exact.size()}; !rest.empty();) {
      const auto outcome = parser.next(rest, limits);
      if (outcome == hungry) continue;
      commands.push_back(outcome == command ? parser.take_arguments()
                                            : resp::Arguments{"", parser.error()});
      if (outcome == command) parser.reuse(commands.back());
      if (outcome == broken) return commands;
    }
  }
  return commands;
}

void check_words(const Line& line) {
  const auto word = line[1].substr(0, 400);
  if (const auto integer = resp::parse_integer(word)) {
    expect(std::to_string(*integer) == word, "an integer has one spelling", word);
  }
  if (const auto number = resp::parse_double(word)) {
    expect(resp::parse_double(resp::format_double(*number)) == number,
           "a number survives a round trip", word);
  }
  if (resp::matches_glob(word, line[2].substr(0, 400))) {
    expect(line[2].starts_with(resp::literal_prefix(word)),
           "a match has the prefix of its pattern");
  }
  const auto command = line.as_command();
  expect(
      parse_in_parts(command, command.size(), generous) == std::vector<resp::Arguments>{line.words},
      "a command survives a round trip");
}

void serve(core::BytesView bytes, std::size_t part_bytes, bool knows_password) {
  Cluster cluster{{}, {.users = resp::Users{std::string{password}}}};
  auto& host = cluster.selected();
  for (std::size_t at = 0; at < bytes.size(); at += part_bytes) {
    host.process->send(0, bytes.substr(at, part_bytes));
    cluster.settle();
  }
  host.process->disconnect(0);
  expect(knows_password || host.disk.contents().size() == 0,
         "nothing is written without the password");
}

}

void fuzz_resp(std::string_view input) {
  core::Bytes bytes;
  for (const auto& line : lines_of(input)) {
    check_words(line);
    bytes += line[0] == "!raw" ? line.joined(1) : line.as_command();
  }
  for (const auto& limits : {generous, strict, untrusted}) {
    const auto whole = parse_in_parts(bytes, bytes.size(), limits);
    const auto parts = parse_in_parts(bytes, 1 + bytes.size() / 300 + input.size() % 7, limits);
    expect(whole == parts, "commands and errors do not depend on how the bytes arrive");
  }
  serve(bytes, 1 + bytes.size() / (1 + input.size() % 5), bytes.contains(password));
}

}
