#include <doctest/doctest.h>

#include <string>

#include "core/limits.h"
#include "unit/resp/fake_node.h"

namespace starling::resp::commands_rescue_test {
namespace {

using Act = node::LocalRescue::Act;
using Outcome = node::RescueOutcome;
using testing::bulk;
using testing::FakeServer;

node::RescueEntry entry(const std::string& key, Outcome outcome) {
  node::RescueEntry made{.key = core::encode_key(key), .bytes = 3, .outcome = outcome};
  made.rescued = core::RecordHead{.stamp = {core::Hlc::from_ms(testing::noon_ms), {7}}};
  return made;
}

node::RescueChunk chunk(std::vector<node::RescueEntry> entries, core::Range rest = {},
                        std::uint64_t left = 0) {
  return {std::move(entries), std::move(rest), {.unsent = left}};
}

bool says(const std::string& heard, const std::string& part) {
  return heard.find(part) != std::string::npos;
}

}

TEST_CASE("RESCUE LIST shows records and continues after a given one") {
  FakeServer server;
  const core::Range rest{"uc", core::Bytes{core::keys_end}};
  server.node.rescues = {
      chunk({entry("a", Outcome::waits), entry("b", Outcome::newer_here)}, rest, 9)};
  const auto cursor = ports::rescue_key(core::encode_key("0", 2), {}, ports::Mark::none);
  const auto heard =
      server.ask_words({"STARLING", "RESCUE", "LIST", "AFTER", cursor, "COUNT", "2"});
  CHECK(heard.starts_with("*3\r\n"));
  CHECK(says(heard, R"({"type":"rescued","key":"a","outcome":"waits","rescued":{"hlc":)"));
  CHECK(says(heard, R"("present":null)"));
  CHECK(says(heard, R"("key":"b","outcome":"newer_here")"));
  CHECK(says(heard, R"("left":9,"left_unmarked":0,"failure":"","next":"uc"})"));
  REQUIRE(server.node.rescued.size() == 1);
  CHECK(server.node.rescued[0].act == Act::list);
  CHECK(server.node.rescued[0].records_max == 2);
  CHECK(server.node.rescued[0].range.begin == cursor);
}

TEST_CASE("RESCUE LIST asks for chunks until it has COUNT records") {
  FakeServer server;
  const core::Range rest{core::encode_key("b"), core::Bytes{core::keys_end}};
  server.node.rescues = {chunk({entry("a", Outcome::waits)}, rest, 2),
                         chunk({entry("b", Outcome::waits)}, {}, 2)};
  const auto heard = server.ask("STARLING RESCUE LIST");
  CHECK(heard.starts_with("*3\r\n"));
  CHECK_FALSE(says(heard, "\"next\""));
  REQUIRE(server.node.rescued.size() == 2);
  CHECK(server.node.rescued[1].range == rest);
}

TEST_CASE("RESCUE APPLY ALL handles all records and shows the first hundred") {
  FakeServer server;
  const core::Range rest{core::encode_key("k1"), core::Bytes{core::keys_end}};
  const std::vector<node::RescueEntry> many(150, entry("k", Outcome::written));
  server.node.rescues = {
      chunk(many, rest, 1),
      chunk({entry("l", Outcome::newer_here), entry("m", Outcome::corrupt)}, {}, 2)};
  const auto heard = server.ask("STARLING RESCUE APPLY ALL");
  CHECK(heard.starts_with("*101\r\n"));
  CHECK(says(heard,
             R"({"type":"summary","action":"apply","shown":152,"written":150,"discarded":0,)"
             R"("newer_here":1,"kept":1,"not_listed":0,"left":2,"left_unmarked":0,"failure":""})"));
  CHECK(server.node.rescued[0].act == Act::apply);
}

TEST_CASE("RESCUE DISCARD with keys handles each key and reports those that are not on the list") {
  FakeServer server;
  server.node.rescues = {chunk({entry("a", Outcome::discarded)}), chunk({}), chunk({}), chunk({})};
  const auto heard = server.ask("STARLING RESCUE DISCARD a b");
  CHECK(heard.starts_with("*3\r\n"));
  CHECK(says(heard, R"({"type":"rescued","key":"b","outcome":"not_listed"})"));
  CHECK(says(heard, R"("discarded":1,)"));
  const auto key = core::encode_key("b");
  CHECK(server.node.rescued[2].range == ports::rescue_range({key, key + '\0'}));
  CHECK(server.node.rescued[3].range.contains(
      ports::rescue_key(core::encode_element(key, core::Kind::field, "f"), {}, ports::Mark::none)));
}

TEST_CASE("RESCUE LIST KEYS shows only the given keys") {
  FakeServer server;
  server.node.rescues = {chunk({entry("a", Outcome::waits)}), chunk({}), chunk({}), chunk({})};
  CHECK(server.ask("STARLING RESCUE LIST KEYS a b").starts_with("*3\r\n"));
  CHECK(server.node.rescued[0].act == Act::list);
  CHECK(ports::key_at(server.node.rescued[2].range.begin) == core::encode_key("b"));
  CHECK(server.ask("STARLING RESCUE LIST KEYS") == "-ERR syntax error\r\n");
}

TEST_CASE("only a plain LIST and APPLY ALL leave out unmarked records") {
  for (const std::string words : {"LIST", "APPLY ALL", "LIST ALL", "APPLY k", "DISCARD ALL"}) {
    FakeServer server;
    server.node.rescues = {chunk({}), chunk({})};
    server.ask("STARLING RESCUE " + words);
    CHECK((server.node.rescued.at(0).scope == node::LocalRescue::Scope::unsent) ==
          (words == "LIST" || words == "APPLY ALL"));
  }
}

TEST_CASE("with STREAM ON each record is a reply of its own") {
  FakeServer server;
  server.ask("STARLING STREAM ON");
  server.node.rescues = {chunk({entry("a", Outcome::written)}), chunk({})};
  CHECK(server.ask("STARLING RESCUE APPLY a").starts_with("$"));
}

TEST_CASE("if the node refuses a later chunk, the summary shows what was done before") {
  FakeServer server;
  const core::Range rest{core::encode_key("b"), core::Bytes{core::keys_end}};
  server.node.rescues = {chunk({entry("a", Outcome::written)}, rest, 1),
                         node::Refused{node::Refusal::overloaded}};
  const auto heard = server.ask("STARLING RESCUE APPLY ALL");
  CHECK(says(heard, R"("written":1,)"));
  CHECK_FALSE(says(heard, R"("failure":"")"));
  server.node.rescues = {node::Refused{node::Refusal::loading}};
  CHECK(server.ask("STARLING RESCUE LIST").starts_with("-LOADING "));
}

TEST_CASE("RESCUE refuses invalid arguments") {
  FakeServer server;
  for (const auto* line : {"LIST AFTER", "LIST NOW 1", "APPLY", "DISCARD", "FORGET a"}) {
    CHECK(server.ask("STARLING RESCUE " + std::string{line}) == "-ERR syntax error\r\n");
  }
  CHECK(server.ask("STARLING RESCUE LIST AFTER 0") == "-ERR invalid cursor\r\n");
  CHECK(server.ask("STARLING RESCUE LIST COUNT 0").starts_with("-ERR value is not an integer"));
  CHECK(server
            .ask_words(
                {"STARLING", "RESCUE", "APPLY", std::string(core::limits::key_bytes_max + 1, 'x')})
            .starts_with("-ERR key exceeds"));
  CHECK(server.node.rescued.empty());
}

TEST_CASE("ADOPT requires YES, and reports whether it changed anything") {
  FakeServer server;
  server.node.is_behind = true;
  CHECK(server.ask("STARLING ADOPT now") == "-ERR syntax error\r\n");
  CHECK(server.node.acts.empty());
  CHECK(server.ask("STARLING ADOPT YES") == bulk(R"({"type":"adopt","adopted":true})"));
  CHECK(server.ask("STARLING ADOPT yes") == bulk(R"({"type":"adopt","adopted":false})"));
}

}
