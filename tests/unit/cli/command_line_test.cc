#include "tools/starling/command_line.h"

#include <doctest/doctest.h>

#include <initializer_list>
#include <vector>

namespace starling::cli::command_line_test {
namespace {

Outcome<Parsed> parse(std::initializer_list<const char*> words) {
  std::vector<const char*> all{"starling"};
  all.insert(all.end(), words);
  return parse_command_line(static_cast<int>(all.size()), all.data());
}

template <typename A>
A parsed_as(std::initializer_list<const char*> words) {
  const auto parsed = parse(words);
  REQUIRE(parsed.has_value());
  REQUIRE(std::holds_alternative<Invocation>(*parsed));
  const auto* const found = std::get_if<A>(&std::get<Invocation>(*parsed).command);
  REQUIRE(found != nullptr);
  return *found;
}

Failure mistake(std::initializer_list<const char*> words) {
  const auto parsed = parse(words);
  REQUIRE_FALSE(parsed.has_value());
  return parsed.error();
}

}

TEST_CASE("each command is parsed into its struct") {
  CHECK(parsed_as<Init>({"init", "d", "--name", "edge-a"}).name == "edge-a");
  CHECK(parsed_as<Get>({"get", "k"}).key == "k");
  CHECK(parsed_as<Del>({"del", "a", "b"}).keys.size() == 2);
  CHECK(parsed_as<Scan>({"scan", "--prefix", "p", "--limit", "3"}).keys_max == 3);
  CHECK(parsed_as<Export>({"export", "-", "--prefix", "p"}).file == "-");
  CHECK(parsed_as<Import>({"import", "f", "--overwrite"}).overwrites);
  CHECK(parsed_as<Check>({"check", "--all", "--within", "2s"}).within == Milliseconds{2'000});
  CHECK(parsed_as<Freeze>({"freeze"}).is_on);
  CHECK_FALSE(parsed_as<Freeze>({"thaw"}).is_on);
  CHECK(parsed_as<Set>({"set", "k", "v", "--ttl", "1m"}).ttl == Milliseconds{60'000});
  parsed_as<Status>({"status"});
  parsed_as<Members>({"members"});
  parsed_as<Health>({"health"});
  parsed_as<Version>({"version"});
}

TEST_CASE("diff takes one member, two members, or --all") {
  CHECK(parsed_as<Diff>({"diff", "edge-d"}).sides == std::vector<std::string>{"edge-d"});
  CHECK(parsed_as<Diff>({"diff", "edge-a", "edge-d"}).sides.size() == 2);
  CHECK(parsed_as<Diff>({"diff", "--all", "--stat"}).is_with_all);
  CHECK(mistake({"diff"}).remedy.contains("starling members"));
  CHECK_FALSE(parse({"diff", "a", "b", "c"}).has_value());
  CHECK_FALSE(parse({"diff", "a", "--all"}).has_value());
}

TEST_CASE("undo needs keys and a time, and takes prefixes as they are typed") {
  const auto undo =
      parsed_as<Undo>({"undo", "--prefix", "[a,b]", "--prefix", "c", "--since", "1m"});
  CHECK(undo.prefixes == std::vector<std::string>{"[a,b]", "c"});
  CHECK(parsed_as<Undo>({"undo", "--key=-k", "--since", "1m"}).key == "-k");
  CHECK(mistake({"undo", "k"}).remedy.starts_with("starling history"));
  CHECK_FALSE(parse({"undo", "--since", "1m"}).has_value());
  CHECK_FALSE(parse({"undo", "--prefix", "", "--since", "1m"}).has_value());
  CHECK_FALSE(parse({"undo", "k", "--all", "--since", "1m"}).has_value());
}

TEST_CASE("rescue needs an action and its keys; why needs a key") {
  CHECK(parsed_as<Why>({"why", "k"}).key == "k");
  CHECK_FALSE(parse({"why"}).has_value());
  CHECK(parsed_as<Rescue>({"rescue", "list"}).action == Rescue::Action::list);
  const auto apply = parsed_as<Rescue>({"rescue", "apply", "a", "b", "--yes"});
  CHECK(apply.action == Rescue::Action::apply);
  CHECK(apply.keys == std::vector<std::string>{"a", "b"});
  CHECK(apply.has_yes);
  CHECK(parsed_as<Rescue>({"rescue", "discard", "--all", "--dry-run"}).is_dry_run);
  CHECK(mistake({"rescue", "apply"}).remedy.contains("--all"));
  CHECK_FALSE(parse({"rescue"}).has_value());
  CHECK_FALSE(parse({"rescue", "forget"}).has_value());
  CHECK_FALSE(parse({"rescue", "apply", "a", "--all"}).has_value());
  CHECK(parsed_as<Adopt>({"adopt", "--yes"}).has_yes);
}

TEST_CASE("global options may stand before or after the command") {
  for (const auto& words :
       {std::initializer_list<const char*>{"--json", "--addr", "h:1", "status"},
        std::initializer_list<const char*>{"status", "--json", "--addr", "h:1"}}) {
    const auto parsed = parse(words);
    REQUIRE(parsed.has_value());
    const auto& invocation = std::get<Invocation>(*parsed);
    CHECK(invocation.look.shape == Shape::json);
    CHECK(invocation.access.address.port == 1);
  }
}

TEST_CASE("set takes its value from an argument or from standard input, and needs exactly one") {
  CHECK(parsed_as<Set>({"set", "k", "--stdin"}).is_from_stdin);
  CHECK(parsed_as<Set>({"set", "k", ""}).value.empty());
  CHECK_FALSE(parse({"set", "k", "v", "--stdin"}).has_value());
  CHECK_FALSE(parse({"set", "k"}).has_value());
}

TEST_CASE("a key that looks like an option may follow two dashes") {
  CHECK(parsed_as<Get>({"get", "--", "--json"}).key == "--json");
}

TEST_CASE("every usage error says what to type next") {
  CHECK(mistake({}).remedy == "starling --help");
  CHECK(mistake({"frobnicate"}).what == "no such command: frobnicate");
  CHECK(mistake({"get"}).remedy == "starling get --help");
  CHECK(mistake({"check", "--within", "30"}).remedy.contains("--within 30s"));
  CHECK(mistake({"--addr", "nowhere", "status"}).remedy.contains("--addr"));
}

TEST_CASE("help shows examples before options") {
  const auto parsed = parse({"diff", "--help"});
  REQUIRE(parsed.has_value());
  const auto& text = std::get<HelpText>(*parsed).text;
  CHECK(text.find("Examples:") < text.find("Usage:"));
  CHECK(text.find("Usage: starling diff [OPTIONS] [A] B") < text.find("Options:"));
}

TEST_CASE("help groups the commands, and only version is in no group") {
  const auto text = std::get<HelpText>(*parse({"--help"})).text;
  CHECK(text.contains("\nMonitor:\n  status  "));
  CHECK(text.contains("\nOther:\n  version     Show the version of this program\n\n"));
  CHECK(std::get<HelpText>(*parse({"help", "get"})).text.contains("Usage: starling get "));
}

TEST_CASE("a mistyped command, action or option is answered with the nearest one") {
  CHECK(mistake({"stauts"}).what == "no such command: stauts; did you mean status?");
  CHECK(mistake({"--db", "1", "GET", "k"}).what.ends_with("did you mean get?"));
  CHECK(mistake({"delete", "k"}).what.ends_with("did you mean del?"));
  CHECK(mistake({"help", "conf"}).what.ends_with("did you mean conflicts?"));
  CHECK(mistake({"reprot", "verify", "f"}).what.ends_with("did you mean report?"));
  CHECK(mistake({"conflicts", "lsit"}).what.ends_with("did you mean list?"));
  CHECK(mistake({"spec", "aply", "f"}).what.ends_with("did you mean apply?"));
  CHECK(mistake({"scan", "--prefx", "p"}).what.ends_with("did you mean --prefix?"));
  CHECK(mistake({"--adr", "h:1", "status"}).what.ends_with("did you mean --addr?"));
}

TEST_CASE("redis takes options before its command, and leaves all later words unchanged") {
  using Words = std::vector<std::string>;
  CHECK(parsed_as<Redis>({"--addr=h:1", "-q", "redis", "--db", "1", "-x", "set", "-inf", "--",
                          "[a,b]", "", "--other"})
            .words == Words{"set", "-inf", "--", "[a,b]", "", "--other"});
  CHECK(parsed_as<Redis>({"redis", "--", "get", "k"}).words == Words{"get", "k"});
  CHECK_FALSE(parsed_as<Redis>({"redis", "PING"}).has_timeout);
  CHECK(parsed_as<Del>({"--cacert", "redis", "del", "a", "redis", "meet"}).keys ==
        Words{"a", "redis", "meet"});
  CHECK(std::holds_alternative<HelpText>(*parse({"help", "redis", "FLUSHALL"})));
  CHECK(mistake({"redis", "DEL", "k", "--db", "3"}).what.ends_with("nothing was sent"));
  CHECK(mistake({"redis"}).remedy == "starling redis PING");
  CHECK_FALSE(parse({"redis", "--jsno", "del", "k"}).has_value());
  CHECK_FALSE(parse({"redis", "--db"}).has_value());
}

}
