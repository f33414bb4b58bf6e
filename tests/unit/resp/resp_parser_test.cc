#include "resp/protocol/resp_parser.h"

#include <doctest/doctest.h>

#include <array>
#include <string>
#include <vector>

#include "resp/protocol/texts.h"

namespace starling::resp::resp_parser_test {
namespace {

constexpr ParserLimits loopback{.arguments_max = 65'536,
                                .argument_bytes_max = 1024 * 1024,
                                .command_bytes_max = 2 * 1024 * 1024,
                                .memory_bytes_max = 4 * 1024 * 1024,
                                .is_trusted = true,
                                .accepts_any_line = false};
constexpr ParserLimits unix_socket{.arguments_max = 65'536,
                                   .argument_bytes_max = 1024 * 1024,
                                   .command_bytes_max = 2 * 1024 * 1024,
                                   .memory_bytes_max = 4 * 1024 * 1024,
                                   .is_trusted = true,
                                   .accepts_any_line = true};
constexpr ParserLimits stranger{.arguments_max = 65'536,
                                .argument_bytes_max = 1024 * 1024,
                                .command_bytes_max = 2 * 1024 * 1024,
                                .memory_bytes_max = 4 * 1024 * 1024,
                                .is_trusted = false,
                                .accepts_any_line = false};

struct Parsed {
  std::vector<Arguments> commands;
  std::string error;

  friend bool operator==(const Parsed&, const Parsed&) = default;
};

void feed(RespParser& parser, core::BytesView bytes, const ParserLimits& limits, Parsed& parsed) {
  while (true) {
    switch (parser.next(bytes, limits)) {
      case RespParser::Outcome::hungry:
        return;
      case RespParser::Outcome::command:
        parsed.commands.push_back(parser.take_arguments());
        break;
      case RespParser::Outcome::too_large:
        parsed.commands.push_back({parser.error()});
        break;
      case RespParser::Outcome::broken:
        parsed.error = parser.error();
        return;
    }
  }
}

// Feeds the bytes to a parser in pieces of `piece` bytes.
Parsed parse(core::BytesView bytes, const ParserLimits& limits, std::size_t piece) {
  RespParser parser;
  Parsed parsed;
  for (std::size_t at = 0; at < bytes.size(); at += piece) {
    feed(parser, bytes.substr(at, piece), limits, parsed);
    if (!parsed.error.empty()) break;
  }
  return parsed;
}

struct Case {
  std::string bytes;
  Parsed expected;
};

void check_all(const std::vector<Case>& cases, const ParserLimits& limits) {
  for (const auto& [bytes, expected] : cases) {
    for (const std::size_t piece : {bytes.size(), std::size_t{1}, std::size_t{2}, std::size_t{3}}) {
      CAPTURE(bytes.substr(0, 60));
      CAPTURE(piece);
      const auto parsed = parse(bytes, limits, piece);
      CHECK(parsed.commands == expected.commands);
      CHECK(parsed.error == expected.error);
    }
  }
}

std::string protocol_error(const std::string& what) { return "ERR Protocol error: " + what; }

TEST_CASE("arrays of bulk strings become commands, however the bytes are split") {
  check_all({{"*1\r\n$4\r\nPING\r\n", {{{"PING"}}, ""}},
             {"*2\r\n$3\r\nGET\r\n$0\r\n\r\n", {{{"GET", ""}}, ""}},
             {"*1\r\n$1\r\na\r\n*1\r\n$1\r\nb\r\n", {{{"a"}, {"b"}}, ""}},
             {"*1\r\n$4\r\na\r\nb\r\n", {{{"a\r\nb"}}, ""}},
             {std::string{"*1\r\n$3\r\na\0b\r\n", 13}, {{{std::string{"a\0b", 3}}}, ""}},
             {"\r\n\r\n*1\r\n$1\r\na\r\n\n*1\r\n$1\r\nb\r\n", {{{"a"}, {"b"}}, ""}},
             {"*0\r\n*-1\r\n*-10\r\n*1\r\n$1\r\na\r\n", {{{"a"}}, ""}},
             {"*2\r\n$1\r\na\r\n$5\r\nbc", {{}, ""}}},
            loopback);
}

TEST_CASE("protocol errors have the texts of Redis") {
  check_all({{"*65537\r\n", {{}, protocol_error("invalid multibulk length")}},
             {"*1048577\r\n", {{}, protocol_error("invalid multibulk length")}},
             {"*2147483648\r\n", {{}, protocol_error("invalid multibulk length")}},
             {"*99999999999999999999\r\n", {{}, protocol_error("invalid multibulk length")}},
             {"*01\r\n", {{}, protocol_error("invalid multibulk length")}},
             {"*\r\n", {{}, protocol_error("invalid multibulk length")}},
             {"*3x\r\n", {{}, protocol_error("invalid multibulk length")}},
             {"*1\r\n$-1\r\n", {{}, protocol_error("invalid bulk length")}},
             {"*1\r\n$-2\r\n", {{}, protocol_error("invalid bulk length")}},
             {"*1\r\n$536870913\r\n", {{}, protocol_error("invalid bulk length")}},
             {"*1\r\n$2000000000000\r\n", {{}, protocol_error("invalid bulk length")}},
             {"*1\r\n$ 1\r\n", {{}, protocol_error("invalid bulk length")}},
             {"*1\r\n:5\r\n", {{}, protocol_error("expected '$', got ':'")}},
             {"*1\r\n*1\r\n$1\r\na\r\n", {{}, protocol_error("expected '$', got '*'")}},
             {"*1\r\n\r\n", {{}, protocol_error("expected '$', got '?'")}},
             {"*1\r\n$1\r\na\r\nPROXY TCP4\r\n",
              {{{"a"}}, protocol_error("the PROXY protocol is not supported")}},
             {"DEL / HTTP/1.1\r\nHost: x\r\n\r\n",
              {{}, protocol_error("this port speaks the Redis protocol, not HTTP")}},
             {"\x16\x03\x01",
              {{},
               protocol_error("control bytes in an inline command; is the client set up for TLS or "
                              "the PROXY protocol?")}}},
            loopback);
}

TEST_CASE("a command above its limit is read past and refused, and the next one is read") {
  auto limits = loopback;
  limits.argument_bytes_max = 5;
  limits.command_bytes_max = 6;
  const std::string next = "*1\r\n$1\r\na\r\n";
  check_all(
      {{"*2\r\n$3\r\nabc\r\n$3\r\ndef\r\n", {{{"abc", "def"}}, ""}},
       {"*3\r\n$3\r\nabc\r\n$4\r\ndefg\r\n$1\r\nh\r\n" + next,
        {{{texts::command_too_large(6)}, {"a"}}, ""}},
       {"*2\r\n$1\r\na\r\n$9\r\n123456789\r\n" + next, {{{texts::value_too_large(5)}, {"a"}}, ""}},
       {"*2\r\n$7\r\n1234567\r\n$9\r\n123456789\r\n" + next,
        {{{texts::value_too_large(5)}, {"a"}}, ""}}},
      limits);
}

TEST_CASE("a command of many keys may be larger than one with a value") {
  auto limits = loopback;
  limits.command_bytes_max = 10'000;
  limits.keys_bytes_max = 20'000;
  const auto commands_of = [&](int keys, std::size_t last) {
    auto bytes = "*" + std::to_string(keys + 1) + "\r\n";
    for (int i = 0; i < keys; ++i) bytes += "$4000\r\n" + std::string(4000, 'k') + "\r\n";
    bytes += "$" + std::to_string(last) + "\r\n" + std::string(last, 'v') + "\r\n";
    return parse(bytes, limits, 5000).commands;
  };
  CHECK(commands_of(4, 4000).front().size() == 5);
  CHECK(commands_of(5, 1).front() == Arguments{texts::command_too_large(20'000)});
  CHECK(commands_of(1, 5000).front().size() == 2);
  CHECK(commands_of(2, 5000).front() == Arguments{texts::command_too_large(10'000)});
}

TEST_CASE("the memory of many small arguments counts") {
  auto limits = loopback;
  limits.memory_bytes_max = 3 * sizeof(core::Bytes) + 3;
  const std::string next = "*1\r\n$1\r\na\r\n";
  const std::string three = "*3\r\n$1\r\na\r\n$1\r\nb\r\n$1\r\nc\r\n";
  // Few whole arguments are taken in one step, which needs no limit.
  std::string nine = "*9\r\n";
  for (int i = 0; i < 9; ++i) nine += "$1\r\na\r\n";
  check_all({{three + next, {{{"a", "b", "c"}, {"a"}}, ""}},
             {nine + next, {{{texts::too_many_arguments(3)}, {"a"}}, ""}}},
            limits);
}

TEST_CASE("an argument that is read past takes no memory") {
  RespParser parser;
  core::BytesView head = "*2\r\n$3\r\nSET\r\n$4000000\r\n";
  CHECK(parser.next(head, loopback) == RespParser::Outcome::hungry);
  const std::string part(1'000'000, 'x');
  for (int i = 0; i < 3; ++i) {
    core::BytesView bytes = part;
    CHECK(parser.next(bytes, loopback) == RespParser::Outcome::hungry);
    CHECK(parser.held_bytes() < 1000);
  }
}

TEST_CASE("a line that exceeds 64 KiB is refused before it is complete") {
  const std::string digits(64 * 1024 + 1, '1');
  check_all({{"*" + digits, {{}, protocol_error("too big mbulk count string")}},
             {"*1\r\n$" + digits, {{}, protocol_error("too big bulk count string")}}},
            loopback);
  check_all({{digits, {{}, protocol_error("too big inline request")}}}, unix_socket);
}

TEST_CASE("before authentication smaller limits hold") {
  const std::string ten = "*10\r\n" + [] {
    std::string words;
    for (int i = 0; i < 10; ++i) words += "$1\r\na\r\n";
    return words;
  }();
  CHECK(parse(ten, stranger, 7).commands.size() == 1);
  CHECK(parse("*11\r\n", stranger, 7).error == protocol_error("unauthenticated multibulk length"));
  CHECK(parse("*1\r\n$16384\r\n", stranger, 7).error.empty());
  CHECK(parse("*1\r\n$16385\r\n", stranger, 7).error ==
        protocol_error("unauthenticated bulk length"));
}

TEST_CASE("announced bytes take no memory until they arrive") {
  RespParser parser;
  core::BytesView claim = "*60000\r\n$2000000\r\nx";
  CHECK(parser.next(claim, loopback) == RespParser::Outcome::hungry);
  CHECK(parser.held_bytes() < 1024);
}

TEST_CASE("arguments that were given back leave no trace in later commands") {
  RespParser parser;
  const auto next = [&](core::BytesView bytes) {
    if (parser.next(bytes, unix_socket) != RespParser::Outcome::command) return Arguments{};
    auto arguments = parser.take_arguments();
    parser.reuse(arguments);
    return arguments;
  };
  CHECK(next("*3\r\n$3\r\nSET\r\n$3\r\nkey\r\n$5\r\nvalue\r\n") ==
        Arguments{"SET", "key", "value"});
  CHECK(next("*2\r\n$3\r\nGET\r\n$1\r\nk\r\n") == Arguments{"GET", "k"});
  CHECK(next("*2\r\n$3\r\nGET\r\n$1\r\n").empty());
  CHECK(next("x\r\n") == Arguments{"GET", "x"});
  CHECK(next("ping\r\n") == Arguments{"ping"});
  CHECK(next("*1\r\n$4\r\nPING\r\n") == Arguments{"PING"});
  CHECK(next("*4\r\n$1\r\na\r\n$0\r\n\r\n$1\r\nc\r\n$1\r\nd\r\n") == Arguments{"a", "", "c", "d"});
}

TEST_CASE("a look at the next commands takes nothing and finds their keys") {
  const std::string set = "*3\r\n$3\r\nSET\r\n$2\r\nk1\r\n$4\r\n\r\n*2\r\n";
  const std::string both = set + "*2\r\n$3\r\nGET\r\n$0\r\n\r\n";
  core::BytesView input = both;
  std::array<core::BytesView, 2> words;
  CHECK(pass_command(input, words) == 2);
  CHECK(words[1] == "k1");
  CHECK(pass_command(input, words) == 2);
  CHECK(words[1] == "");
  CHECK(input.empty());
  input = "*1\r\n$4\r\nPING\r\n";
  CHECK(pass_command(input, words) == 1);
  CHECK(input.empty());
  for (std::size_t size = 0; size < set.size(); ++size) {
    core::BytesView part = core::BytesView{set}.substr(0, size);
    CHECK(pass_command(part, words) == 0);
    CHECK(part.size() == size);
  }
  for (core::BytesView odd :
       {"PING\r\n", "*2\r\n$-1\r\n$1\r\na\r\n", "*99999999999\r\n", "*2\r\n$9999999999\r\nx"}) {
    CHECK(pass_command(odd, words) == 0);
  }
}

TEST_CASE("inline commands are split as in redis-cli") {
  check_all({{"PING\r\n", {{{"PING"}}, ""}},
             {"  set  k \"a b\\x41\\n\" \n", {{{"set", "k", "a bA\n"}}, ""}},
             {"set k 'it\\'s'\n", {{{"set", "k", "it's"}}, ""}},
             {"set k \"\"\n", {{{"set", "k", ""}}, ""}},
             {"   \r\nPING\n", {{{"PING"}}, ""}},
             {"set k \"a\n", {{}, protocol_error("unbalanced quotes in request")}},
             {"set k \"a\"b\n", {{}, protocol_error("unbalanced quotes in request")}},
             {"*1\r\n$4\r\nPING\r\n", {{{"PING"}}, ""}}},
            unix_socket);
}

}
}
