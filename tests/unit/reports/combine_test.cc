#include "reports/combine.h"

#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "reports/precedent_json.h"

namespace starling::reports::combine_test {
namespace {

using Kind = core::ConflictRule::Kind;

// `values`: the newest first; the first is by node 1. "-" is a delete.
std::string read(Kind kind, const std::vector<std::string>& values,
                 const std::vector<core::NodeId>& preferred = {}) {
  const core::ConflictRules rules{{}, combine};
  std::vector<core::Record> records;
  for (std::size_t i = 0; i < values.size(); ++i) {
    core::Record record;
    record.head.stamp = {{100 - i}, {i + 1}};
    record.head.tombstone = values[i] == "-";
    if (!record.head.tombstone) record.value = values[i];
    records.push_back(record);
  }
  std::vector<const core::Record*> writes;
  for (const auto& record : records) writes.push_back(&record);
  const auto read = rules.read({kind, preferred}, writes, 0);
  return read ? read->value : "none";
}

}

TEST_CASE("a precedent with deeply nested JSON is refused") {
  const auto with = [](std::size_t depth) {
    return R"({"a":)" + std::string(depth, '[') + std::string(depth, ']') + R"(,"rule":"max"})";
  };
  CHECK(parse_precedent(with(3)).has_value());
  CHECK_FALSE(parse_precedent(with(200'000)).has_value());
}

TEST_CASE("max and min compare integers, decimals and versions as such") {
  CHECK(read(Kind::max, {"9", "10"}) == "10");
  CHECK(read(Kind::min, {"9", "10"}) == "9");
  CHECK(read(Kind::max, {"-9", "-10", "-0.5"}) == "-0.5");
  CHECK(read(Kind::min, {"-9", "-10", "3"}) == "-10");
  CHECK(read(Kind::max, {"1.5", "1.10"}) == "1.5");
  CHECK(read(Kind::max, {"1.5", "1.10.0"}) == "1.10.0");
  CHECK(read(Kind::max, {"v1.5", "v1.10"}) == "v1.10");
  CHECK(read(Kind::max, {"1.9", "1.10", "vx"}) == "1.9");
  CHECK(read(Kind::max, {"0099", "100 \n"}) == "100 \n");
  CHECK(read(Kind::max, {"123456789012345678901234567890", "9"}).size() == 30);
  CHECK(read(Kind::max, {"-0", "0.0"}) == "-0");  // Equal: the newest.
}

TEST_CASE("values that are no numbers count only if all are none") {
  CHECK(read(Kind::max, {"off", "3", "1e9"}) == "3");
  CHECK(read(Kind::max, {"off", "on"}) == "off");
  CHECK(read(Kind::max, {"", "2."}).empty());
}

TEST_CASE("a union has each line or member once, those of the oldest write first") {
  CHECK(read(Kind::together, {"b\nc", "a\nb"}) == "a\nb\nc");
  CHECK(read(Kind::together, {"b\n", "a"}) == "a\nb\n");
  CHECK(read(Kind::together, {R"([3, {"id": 1}])", R"([{"id":1}, 2])"}) == R"([{"id":1},2,3])");
  CHECK(read(Kind::together, {"[1]", "x"}) == "x\n[1]");
  // What one value repeats stays as it is.
  CHECK(read(Kind::together, {"[3]", "[1,1,2]"}) == "[1,1,2,3]");
  CHECK(read(Kind::together, {"a\n\nb\n\nd", "a\n\nb\n\nc"}) == "a\n\nb\n\nc\nd");
  CHECK(read(Kind::together, {"b", ""}) == "b");
}

TEST_CASE("merged JSON has the fields of all, of equal names the newest") {
  CHECK(
      read(Kind::merge_json, {R"({"a":1,"in":{"x":1}})", R"({"a":2,"b":3,"in":{"x":0,"y":2}})"}) ==
      R"({"a":1,"b":3,"in":{"x":1,"y":2}})");
  CHECK(read(Kind::merge_json, {"junk", R"({"a":1})", R"({"b":2})"}) == R"({"a":1,"b":2})");
  CHECK(read(Kind::merge_json, {"[1]", "junk"}) == "[1]");
}

TEST_CASE("combined JSON keeps every digit of its numbers") {
  CHECK(read(Kind::merge_json, {R"({"a":123456789012345678901234567890,"n":"n\"1"})",
                                R"({"b":[0.10000000000000000001,-1.50E+3,true,""]})"}) ==
        R"({"a":123456789012345678901234567890,"b":[0.10000000000000000001,-1.50E+3,true,""],)"
        R"("n":"n\"1"})");
  CHECK(read(Kind::together, {"[100000000000000000001]", "[100000000000000000002]"}) ==
        "[100000000000000000002,100000000000000000001]");
}

TEST_CASE("values that would cost much are not combined") {
  const auto deep = std::string(100'000, '[') + std::string(100'000, ']');
  CHECK(read(Kind::together, {deep, "[1]"}) == deep);
  const auto object = "{\"a\":" + deep + "}";
  CHECK(read(Kind::merge_json, {object, "{}"}) == object);
  const std::string large(combined_bytes_max, 'x');
  CHECK(read(Kind::merge_json, {"{}", "{\"a\":\"" + large + "\"}"}) == "{}");
  CHECK(read(Kind::together, {"[1]", "[\"" + large + "\"]"}) == "[1]");
  CHECK(read(Kind::together, {"a", large}) == "a");
}

TEST_CASE("a delete removes nothing that it had not seen, so its purge changes no read") {
  CHECK(read(Kind::max, {"-", "1"}) == "1");
  CHECK(read(Kind::max, {"-", "-"}) == "none");
  CHECK(read(Kind::prefer, {"1", "-"}, {{2}}) == "1");
}

TEST_CASE("the first preferred node that has written decides, else the newest write") {
  CHECK(read(Kind::prefer, {"1", "2", "3"}, {{9}, {3}, {2}}) == "3");
  CHECK(read(Kind::prefer, {"1", "2"}, {{9}}) == "1");
}

}
