#include "config/flags.h"

#include <doctest/doctest.h>

namespace starling::config::flags_test {
namespace {

std::string error_of(std::vector<std::string> arguments) {
  const auto flags = parse_flags(std::move(arguments));
  return flags ? "" : flags.error().detail;
}

}

TEST_CASE("without arguments the daemon runs without a configuration file") {
  const auto flags = parse_flags({});
  REQUIRE(flags);
  CHECK(flags->task == Task::run);
  CHECK_FALSE(flags->config_file);
  CHECK(flags->assignments.empty());
}

TEST_CASE("every setting has a flag; lists take commas, and booleans need no value") {
  const auto flags =
      parse_flags({"--config", "f.toml", "--resp-ack=durable", "--name", "edge-a", "--admin-hosts",
                   "a,b", "--resp-tls", "--resp-allow-flush=false", "--resp-max-clients", "9"});
  REQUIRE(flags);
  CHECK(flags->config_file == "f.toml");
  REQUIRE(flags->assignments.size() == 6);  // In the order of the catalogue.
  CHECK(flags->assignments.at(0).value == Written{Shape::text, "edge-a", {}});
  CHECK(flags->assignments.at(1).location == "--resp-ack");
  CHECK(flags->assignments.at(1).source == Source::flag);
  CHECK(flags->assignments.at(2).value == Written{Shape::number, "9", {}});
  CHECK(flags->assignments.at(3).value == Written{Shape::boolean, "true", {}});
  CHECK(flags->assignments.at(4).value == Written{Shape::boolean, "false", {}});
  CHECK(flags->assignments.at(5).value == Written{Shape::list, {}, {"a", "b"}});
}

TEST_CASE("a flag with an empty value sets the empty value") {
  const auto flags = parse_flags({"--resp-socket", ""});
  REQUIRE(flags);
  REQUIRE(flags->assignments.size() == 1);
  CHECK(flags->assignments.at(0).value == Written{Shape::text, "", {}});
}

TEST_CASE("the requested action is recognised") {
  CHECK(parse_flags({"--print-config"})->task == Task::print_config);
  CHECK(parse_flags({"check-config"})->task == Task::check_config);
  CHECK(parse_flags({"--version"})->task == Task::version);
  const auto checking = parse_flags({"check-config", "--config", "f.toml"});
  CHECK(checking->task == Task::check_config);
  CHECK(checking->config_file == "f.toml");
}

TEST_CASE("help names every kind of flag") {
  const auto flags = parse_flags({"--help"});
  REQUIRE(flags);
  CHECK(flags->task == Task::help);
  for (const auto* word : {"--config", "check-config", "--resp-ack", "--peers-advertise"}) {
    CAPTURE(word);
    CHECK(flags->help.contains(word));
  }
}

TEST_CASE("hidden settings are accepted but left out of the help") {
  const auto help = parse_flags({"--help"})->help;
  for (const auto* flag : {"--disk-tight", "--anchor-seconds", "--peers-sketch-cells"}) {
    CAPTURE(flag);
    CHECK_FALSE(help.contains(flag));
    CHECK(parse_flags({flag, "64"}).has_value());
  }
}

TEST_CASE("an error on the command line is reported in one line") {
  CHECK(error_of({"--resp-acks", "fast"}) == "--resp-acks: no such flag; did you mean --resp-ack?");
  CHECK(error_of({"--resp-acks=fast"}) == "--resp-acks: no such flag; did you mean --resp-ack?");
  CHECK(error_of({"chek-config"}) == "chek-config: no such flag; did you mean check-config?");
  CHECK(error_of({"check-config", "frobnicate"}) ==
        "an argument is neither a flag nor the value of one; see starlingd --help");
  CHECK_FALSE(error_of({"--config"}).empty());
  CHECK(error_of({"--config"}).find('\n') == std::string::npos);
}

}
