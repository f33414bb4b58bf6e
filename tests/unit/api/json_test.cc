#include "api/json.h"

#include <doctest/doctest.h>

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace starling::api::json_test {

enum class Colour : std::uint8_t { red, dark_blue };
constexpr auto spellings(Colour) { return std::to_array<std::string_view>({"red", "dark blue"}); }

struct Inner {
  Binary key{};
  Omittable<std::string> space{};
  STARLING_FIELDS(key, space)
};

struct Outer {
  std::string type = "outer";
  Flat<Inner> inner{};
  bool default_ = true;
  std::uint8_t small = 7;
  std::optional<std::int64_t> offset{};
  Code<Colour> colour{};
  std::vector<Inner> list{};
  std::vector<std::variant<std::monostate, bool, std::int64_t, double>> values{};
  STARLING_FIELDS(type, inner, default_, small, offset, colour, list, values)
};

TEST_CASE("fields appear in their order, and empty ones are null or left out") {
  CHECK(to_line(Outer{}) == R"({"type":"outer","default":true,"small":7,"offset":null,)"
                            R"("colour":"","list":[],"values":[]})");
}

TEST_CASE("a report survives encoding and decoding") {
  const Outer outer{.inner = Inner{.key = "\xff", .space = "db1"},
                    .default_ = false,
                    .offset = -5,
                    .colour = Colour::dark_blue,
                    .list = {{.key = "é"}},
                    .values = {0.5, std::int64_t{2}, std::monostate{}}};
  const std::string line =
      R"({"type":"outer","key_b64":"/w==","space":"db1","default":false,"small":7,"offset":-5,)"
      R"("colour":"dark blue","list":[{"key":"é"}],"values":[0.5,2,null]})";
  CHECK(to_line(outer) == line);
  CHECK(to_line(parse<Outer>(line).value()) == line);
}

TEST_CASE("a field that is missing, too large or of another type keeps its default") {
  const auto outer =
      parse<Outer>(R"({"small":256,"default":0,"list":[1,{"key_b64":"?"}],"new":{}})").value();
  CHECK(outer.small == 7);
  CHECK(outer.default_);
  REQUIRE(outer.list.size() == 1);
  CHECK(!outer.list[0].key);
  CHECK(parse<Outer>(R"({"small":-1})")->small == 7);
}

TEST_CASE("a code from a newer release equals no known one, and keeps its text") {
  const auto colour = parse<Outer>(R"({"colour":"green"})")->colour;
  CHECK((colour != Colour::red));
  CHECK((colour != Colour::dark_blue));
  CHECK(colour.text == "green");
}

TEST_CASE("a verbatim part keeps the fields that this release does not know") {
  const auto list = parse<std::vector<Verbatim<Inner>>>(R"([{"new":1,"key":"k"}])").value();
  REQUIRE(list.size() == 1);
  CHECK(list[0].json == R"({"new":1,"key":"k"})");
  CHECK(to_line(list) == R"([{"key":"k"}])");
}

struct Line {
  std::string type = "line";
  Flat<Counts<Colour>> counts = std::nullopt;
  Binary text{};
  STARLING_FIELDS(type, counts, text)
};

TEST_CASE("counts are named by their codes, and a flat struct can be left out") {
  CHECK(to_line(Line{}) == R"({"type":"line"})");
  Line line{.counts = Counts<Colour>{{1, 2}}, .text = "a"};
  line.text.prefers_base64 = true;
  CHECK(to_line(line) == R"({"type":"line","red":1,"dark blue":2,"text_b64":"YQ=="})");
  CHECK(parse<Line>(to_line(line))->counts[Colour::dark_blue] == 2);
}

TEST_CASE("a line is recognised by its type") {
  CHECK(decode_line<Line>(encode(Line{})));
  for (const auto* text : {"", "[]", "{}", R"({"type":"outer"})", R"({"type":1})"})
    CHECK(!decode_line<Line>(parse_json(text)));
}

TEST_CASE("only an object of bounded depth is a report") {
  CHECK(!parse<Outer>("[]"));
  CHECK(!parse<Outer>("{"));
  CHECK(!parse<Outer>(R"({"a":)" + std::string(100, '[') + std::string(100, ']') + "}"));
}

}
