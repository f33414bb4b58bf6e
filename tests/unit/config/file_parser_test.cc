#include "config/file_parser.h"

#include <doctest/doctest.h>

#include <tuple>

namespace starling::config::file_parser_test {
namespace {

std::string error_of(std::string_view text) {
  const auto parsed = parse_file(text, "starling.toml");
  return parsed ? "" : parsed.error().detail;
}

}

TEST_CASE("assignments are in the order of their lines, and have their locations") {
  const auto parsed = parse_file(
      "name = \"edge-a\"  # who\n\n[resp]\nmax_clients = 7\nallow_flush = true\n[peers]\n"
      "hosts = [\n  \"a:1\",\n  \"b:2\",\n]\n",
      "starling.toml");
  REQUIRE(parsed);
  REQUIRE(parsed->size() == 4);
  const auto& [name, clients, flush, hosts] =
      std::tie(parsed->at(0), parsed->at(1), parsed->at(2), parsed->at(3));
  CHECK(name.section.empty());
  CHECK(name.key == "name");
  CHECK(name.value == Written{Shape::text, "edge-a", {}});
  CHECK(name.location == "starling.toml:1");
  CHECK(name.source == Source::file);
  CHECK(clients.section == "resp");
  CHECK(clients.value == Written{Shape::number, "7", {}});
  CHECK(clients.location == "starling.toml:4");
  CHECK(flush.value == Written{Shape::boolean, "true", {}});
  CHECK(hosts.value == Written{Shape::list, {}, {"a:1", "b:2"}});
  CHECK(hosts.location == "starling.toml:7");
}

TEST_CASE("values of types that no setting accepts have the shape `other`") {
  const auto shape_of = [](std::string_view value) {
    return parse_file("x = " + std::string{value}, "f")->at(0).value.shape;
  };
  CHECK(shape_of("1.5") == Shape::fraction);
  CHECK(shape_of("1979-05-27") == Shape::other);
  CHECK(shape_of("[1, 2]") == Shape::other);
  CHECK(shape_of("[\"a\", [\"b\"]]") == Shape::other);
}

TEST_CASE("the section of a table within a table has both names") {
  const auto parsed = parse_file("[check.clock]\nmax = \"1s\"\n[check.disk]\n", "f");
  REQUIRE(parsed->size() == 2);
  CHECK(parsed->at(0).section == "check.clock");
  CHECK(parsed->at(1).section == "check.disk");
}

TEST_CASE("an empty section is reported, so that a mistyped name is found") {
  const auto parsed = parse_file("[rsp]\n# ack = \"durable\"\n", "f");
  REQUIRE(parsed->size() == 1);
  CHECK(parsed->at(0).section == "rsp");
  CHECK(parsed->at(0).key.empty());
}

TEST_CASE("depth and number of items are limited before the parser sees them") {
  const auto many = [](std::string_view part) {
    std::string text;
    for (int i = 0; i < 10'000; ++i) text += part;
    return text;
  };
  CHECK(error_of("\na = " + many("[")) == "starling.toml:2: more than 8 nested lists or tables");
  CHECK(error_of("a = " + many("{a=")).contains("nested"));
  CHECK(error_of("a = " + many(R"(["]\"", """]"""", '\', )")).contains("nested"));
  CHECK(error_of(many("a.") + "a = 1").contains("dotted name"));
  CHECK(error_of("[" + many("'='.") + "a]").contains("dotted name"));
  CHECK(error_of("a = [" + many("1,") + "]").contains("more than 1000 names"));
  CHECK(error_of("a = \"" + many("\\n") + "\"").contains("escapes"));
  CHECK(error_of(many("#\n#\n#\n")).contains("more than 2000 lines"));
  CHECK(error_of("a = '[[[[[[[[[.........' # {{{{{{{{{.........").empty());
  // After an error, the parser must not go on within the string.
  CHECK(error_of("a b '''\nc = " + many("[[") + "'''").starts_with("starling.toml:1: "));
}

TEST_CASE("a syntax error is reported in one line, with its location") {
  CHECK(error_of("name = \n").starts_with("starling.toml:1: bad format: unknown value appeared"));
  CHECK(error_of("[resp\nx = 1").starts_with("starling.toml:1: invalid table key"));
  CHECK(error_of("a = 1\na = 2").starts_with("starling.toml:2: failed to insert a value"));
  CHECK(error_of("\n\nack = fast").starts_with("starling.toml:3: invalid boolean"));
  CHECK(error_of("x = 09").find('\n') == std::string::npos);
  CHECK_FALSE(error_of(std::string{"x = \"\0\"", 7}).empty());
}

}
