#include "tools/starling/command_line.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <iomanip>
#include <sstream>
#include <vector>

namespace starling::cli::command_line_test {
namespace {

using Words = std::vector<std::string>;

Outcome<Parsed> parse(std::initializer_list<const char*> words) {
  return parse_command_line({words.begin(), words.end()});
}

// Splits a line as a shell would, up to the first comment, pipe or redirection.
Words split(const std::string& line) {
  std::istringstream input{line};
  Words words;
  for (std::string word; input >> std::quoted(word, '\''); words.push_back(word)) {
    if (word.find_first_of("#|<>&") == 0) break;
  }
  return words;
}

// The command and the values of its options: "kv scan --limit=3". Or the error.
std::string meaning(const std::string& line) {
  const auto parsed = parse_command_line(split(line));
  if (!parsed) return "error: " + parsed.error().what;
  const auto& invocation = std::get<Invocation>(*parsed);
  auto text = invocation.path.substr(invocation.path.find(' ') + 1);
  for (const auto& option : invocation.command.options) {
    for (const auto& value : option.given)
      text += " " + option.name() + (option.is_flag() ? "" : "=" + value);
  }
  return text;
}

HelpText help(const std::string& line) {
  const auto parsed = parse_command_line(split(line));
  REQUIRE_MESSAGE(parsed.has_value(), line);
  return std::get<HelpText>(*parsed);
}

Failure mistake(std::initializer_list<const char*> words) {
  const auto parsed = parse(words);
  REQUIRE_FALSE(parsed.has_value());
  return parsed.error();
}

void check_help(const Command& command, const std::string& path) {
  const auto text = help(path + "--help").text;
  CHECK(text.contains("Usage: starling " + path + "[OPTIONS]"));
  CHECK(text == help("help " + path).text);
  std::istringstream all{text};
  for (std::string line; std::getline(all, line);) CHECK_MESSAGE(columns_of(line) <= 100, line);
  std::istringstream examples{command.help.substr(1)};
  for (std::string line; std::getline(examples, line) && !line.empty();) {
    auto words = split(line.substr(line.find("starling ") + 9));
    std::erase(words, "$(starling");
    CHECK_MESSAGE(parse_command_line(words).has_value(), line);
  }
  for (const auto& one : command.subcommands) check_help(one, path + one.name + " ");
}

}

TEST_CASE("every command has its own help, which fits the screen and has valid examples") {
  check_help(command_tree(), "");
}

TEST_CASE("every old spelling selects its new command, and is hidden") {
  for (const std::string now :
       {"kv scan",         "kv streams",       "kv max-ttl",     "kv import",
        "kv export",       "cluster forget",   "cluster leave",  "cluster meet",
        "cluster upgrade", "cluster token",    "cluster survey", "cluster pairs",
        "node freeze",     "node thaw",        "node verify",    "node expose",
        "node rotate-key", "node adopt",       "node clock",     "node forecast",
        "node metrics",    "node tuning",      "backup restore", "history undo",
        "history points",  "conflicts rescue", "policy spec",    "policy voters",
        "policy approve",  "audit anchors",    "audit evidence", "audit report"}) {
    const auto old = now.substr(now.find(' ') + 1);
    CHECK(help(old + " --help").text == help(now + " --help").text);
    CHECK_FALSE(help("--help").text.contains("\n  " + old + " "));
  }
  CHECK(meaning("precedents add max --prefix ''") == "conflicts rules add RULE=max --prefix=");
  CHECK(meaning("--db 1 scan --prefix p --limit 3") == "kv scan --prefix=p --limit=3");
  CHECK(meaning("export - --prefix p") == "kv export FILE=- --prefix=p");
  CHECK(meaning("meet h:1 --yes") == "cluster meet ADDRESS=h:1 --yes");
}

TEST_CASE("backup still takes a directory, unless it looks like a subcommand") {
  for (const std::string path : {"-", "/b", "monday", "./list", "backup", "restore-test"})
    CHECK(meaning("backup --json " + path) == "backup create DIR=" + path);
  for (const auto* const typo : {"restor", "craete", "list", "ls", "verify"})
    CHECK(mistake({"backup", typo}).what.starts_with("no such command"));
  CHECK(meaning("backup create list") == "backup create DIR=list");
}

TEST_CASE("options may precede their subcommand, and no other subcommand accepts them") {
  CHECK(meaning("conflicts --prefix show list") == "conflicts list --prefix=show");
  CHECK(meaning("spec --version 2 show X") == "policy spec show ID=X --version=2");
  CHECK(meaning("history --yes --prefix p erase") == "history erase --prefix=p --yes");
  CHECK(meaning("--timeout 1s leave --timeout 2m") == "cluster leave --timeout=2m");
  for (const auto* const line :
       {"spec remove X --version 2", "pairs --count 1", "history --everything",
        "history erase --prefix p --since 1h", "conflicts show k --value v", "anchors --prefix p"})
    CHECK(meaning(line).starts_with("error: unexpected argument: --"));
}

TEST_CASE("a key is never mistaken for a command or a list") {
  CHECK(meaning("history user:1") == "history list KEY=user:1");
  CHECK(meaning("history list undo") == "history list KEY=undo");
  CHECK(meaning("history -- erase") == "history list KEY=erase");
  CHECK(meaning("kv del kv del help [a,b] ++ {}") ==
        "kv del KEY=kv KEY=del KEY=help KEY=[a,b] KEY=++ KEY={}");
  CHECK(meaning("set k {}") == "set KEY=k VALUE={}");
  CHECK(meaning("set k -1") == "set KEY=k VALUE=-1");
}

TEST_CASE("a group runs its default subcommand, or fails with its help") {
  CHECK(meaning("history --since 2d") == "history list --since=2d");
  CHECK(meaning("audit report --full") == "audit report create --full");
  for (const std::string group : {"", "backup", "node clock", "rescue"}) {
    CHECK(help(group).text == help(group + " --help").text);
    CHECK(help(group).error.has_value());
  }
}

TEST_CASE("values are converted and checked") {
  const auto access = [](const char* line) {
    return std::get<Invocation>(*parse_command_line(split(line))).access;
  };
  CHECK(access("status").timeout == Milliseconds{20'000});
  CHECK(access("health").timeout == Milliseconds{800});
  CHECK(access("health --timeout 1m").timeout == Milliseconds{60'000});
  CHECK(access("kv --db 15 scan").database == 15);
  CHECK(meaning("health --spec --in 1h") == "health --spec= --in=1h");
  CHECK(meaning("invite --valid 30d") == "invite --valid=30d");
  CHECK(meaning("invite --valid 31d").ends_with("up to 30d"));
  CHECK(meaning("adopt --yes=false") == "node adopt");
  CHECK(meaning("voters propose --guard meet,adopt a") ==
        "policy voters propose VOTER=a --guard=meet --guard=adopt");
  for (const auto* const line :
       {"scan --db 16", "scan --limit -1", "scan --limit 1x", "scan --type x",
        "scan --prefix a --prefix b", "health --in 1h", "status --json --plain"})
    CHECK_MESSAGE(meaning(line).starts_with("error"), std::string{line});
}

TEST_CASE("diff takes one member, two members, or --all") {
  CHECK(meaning("diff d") == "diff A=d");
  CHECK(meaning("diff a --prefix p d") == "diff A=a B=d --prefix=p");
  CHECK(meaning("diff --all --stat") == "diff --all --stat");
  CHECK(meaning("diff") == "diff");  // Only the node knows whether it is a satellite.
  CHECK_FALSE(parse({"diff", "a", "b", "c"}).has_value());
  CHECK_FALSE(parse({"diff", "a", "--all"}).has_value());
}

TEST_CASE("undo needs keys and a time, and takes prefixes as they are typed") {
  CHECK(meaning("undo --prefix [a,b] --prefix c --since 1m") ==
        "history undo --prefix=[a,b] --prefix=c --since=1m");
  CHECK(meaning("undo --key=-k --since 1m") == "history undo --key=-k --since=1m");
  CHECK(mistake({"undo", "k"}).remedy.starts_with("starling history"));
  CHECK_FALSE(parse({"undo", "--since", "1m"}).has_value());
  CHECK_FALSE(parse({"undo", "--prefix", "", "--since", "1m"}).has_value());
  CHECK_FALSE(parse({"undo", "k", "--all", "--since", "1m"}).has_value());
}

TEST_CASE("rescue needs an action and its keys; why needs a key") {
  CHECK(meaning("why k") == "why KEY=k");
  CHECK_FALSE(parse({"why"}).has_value());
  CHECK(meaning("rescue list") == "conflicts rescue list");
  CHECK(meaning("voters propose --anew") == "policy voters propose --anew");
  CHECK(meaning("rescue apply a b --yes") == "conflicts rescue apply KEY=a KEY=b --yes");
  CHECK(meaning("rescue discard --all --dry-run") == "conflicts rescue discard --all --dry-run");
  CHECK(mistake({"rescue", "apply"}).remedy.contains("--all"));
  CHECK_FALSE(parse({"rescue", "forget"}).has_value());
  CHECK_FALSE(parse({"rescue", "apply", "a", "--all"}).has_value());
  CHECK(meaning("adopt --yes") == "node adopt --yes");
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
  CHECK(meaning("set k --stdin") == "set KEY=k --stdin");
  CHECK(meaning("set k ''") == "set KEY=k VALUE=");
  CHECK_FALSE(parse({"set", "k", "v", "--stdin"}).has_value());
  CHECK_FALSE(parse({"set", "k"}).has_value());
}

TEST_CASE("a key that looks like an option may follow two dashes") {
  CHECK(meaning("get -- --json") == "get KEY=--json");
  CHECK(meaning("kv del a -- -b --db 3") == "kv del KEY=a KEY=-b KEY=--db KEY=3");
  CHECK(meaning("get k -- --json") == "error: unexpected argument: --json");
  CHECK(meaning("kv scan --prefix -- --limit 1") == "kv scan --prefix=-- --limit=1");
  CHECK(meaning("conflicts rules add --prefix p --prefer a b -- prefer") ==
        "conflicts rules add RULE=prefer --prefix=p --prefer=a --prefer=b");
}

TEST_CASE("an unset shell variable after = neither swallows the next word nor gives consent") {
  CHECK(meaning("conflicts restore k --value= --json") == "conflicts restore KEY=k --value=");
  CHECK(meaning("set k -- --ttl=") == "set KEY=k VALUE=--ttl=");
  for (const auto* const line : {"history undo --prefix a --prefix= --dry-run --since 1m --yes",
                                 "history erase --prefix= --yes", "cluster forget n --yes="})
    CHECK_MESSAGE(meaning(line).starts_with("error"), std::string{line});
}

TEST_CASE("every usage error says what to type next") {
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

TEST_CASE("help lists at most 26 commands, under headings") {
  CHECK(command_tree().subcommands.size() <= 26);
  const auto text = std::get<HelpText>(*parse({"--help"})).text;
  CHECK(text.contains("\nMonitor:\n  status  "));
  CHECK(std::get<HelpText>(*parse({"help", "get"})).text.contains("Usage: starling get "));
}

TEST_CASE("a mistyped command, action or option is answered with the nearest one") {
  CHECK(mistake({"stauts"}).what == "no such command: stauts; did you mean status?");
  CHECK(mistake({"--db", "1", "GET", "k"}).what.ends_with("did you mean get?"));
  CHECK(mistake({"delete", "k"}).what.ends_with("did you mean del?"));
  CHECK(mistake({"help", "conf"}).what.ends_with("did you mean conflicts?"));
  CHECK(mistake({"reprot", "verify", "f"}).what.ends_with("did you mean audit report?"));
  CHECK(meaning("cluster freeze").ends_with("did you mean starling node freeze?"));
  CHECK(meaning("history udno --all").ends_with("did you mean undo?"));
  CHECK(mistake({"conflicts", "lsit"}).what.ends_with("did you mean list?"));
  CHECK(mistake({"spec", "aply", "f"}).what.ends_with("did you mean apply?"));
  CHECK(mistake({"scan", "--prefx", "p"}).what.ends_with("did you mean --prefix?"));
  CHECK(mistake({"--adr", "h:1", "status"}).what.ends_with("did you mean --addr?"));
}

TEST_CASE("redis takes options before its command, and leaves all later words unchanged") {
  CHECK(meaning("--addr=h:1 -q redis --db 1 -x set -inf -- [a,b] '' --other") ==
        "redis COMMAND=set COMMAND=-inf COMMAND=-- COMMAND=[a,b] COMMAND= COMMAND=--other --stdin");
  CHECK(meaning("redis -- get k") == "redis COMMAND=get COMMAND=k");
  CHECK(meaning("--cacert redis del a redis meet") == "del KEY=a KEY=redis KEY=meet");
  CHECK_FALSE(std::get<Invocation>(*parse({"redis", "PING"})).has_timeout);
  CHECK(std::holds_alternative<HelpText>(*parse({"help", "redis", "FLUSHALL"})));
  CHECK(mistake({"redis", "DEL", "k", "--db", "3"}).what.ends_with("nothing was sent"));
  CHECK(meaning("redis -qx DEL k --db 3").ends_with("nothing was sent"));
  CHECK(mistake({"redis"}).remedy == "starling redis PING");
  CHECK_FALSE(parse({"redis", "--jsno", "del", "k"}).has_value());
  CHECK_FALSE(parse({"redis", "--db"}).has_value());
}

TEST_CASE("a usage error does not repeat a password, join token or invitation") {
  CHECK(meaning("status -aSECRET").starts_with("error: unexpected argument: -a***"));
  const std::string token = "SECRET0123456789abcdefghijklmnopqrstuvwxyz";
  for (const auto& secret : {token, "s1" + token + "@10.0.0.4:7381"}) {
    for (const auto* before :
         {"", "status ", "status --token=", "cluster token ", "members --state "}) {
      const auto text = meaning(before + secret);
      CAPTURE(text);
      CHECK(text.starts_with("error: "));
      CHECK_FALSE(text.contains("SECRET"));
    }
  }
}

}
