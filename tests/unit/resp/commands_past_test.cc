#include <doctest/doctest.h>

#include "unit/resp/fake_node.h"

namespace starling::resp::commands_past_test {
namespace {

using testing::FakeServer;
using Kind = history::Query::Kind;

node::PastPage answer_with(history::Page page, core::Hlc written = {}) {
  return {.page = std::make_shared<history::Page>(std::move(page)), .written = written};
}

TEST_CASE("PAST asks for a whole second of the selected database, and its cursor is binary-safe") {
  FakeServer server{{}, Via::unix_socket};
  const core::Bytes cursor{"\0u\xff", 3};
  server.node.past = answer_with({.cursor = cursor});
  server.ask("SELECT 2");
  CHECK(server.ask("STARLING PAST 0 AT 7999 KEY k").contains(R"("cursor":"0075ff")"));
  server.node.past = answer_with({});
  CHECK(server.ask("STARLING PAST 0075ff SINCE 3000 BY a1 SUMMARY").contains(R"("cursor":"0")"));

  const auto& first = server.node.asked_past.at(0).query;
  CHECK(first.kind == Kind::state);
  CHECK(first.selection.since == core::Cut{7});
  CHECK(first.range == core::range_beginning(core::encode_key("k", 2)));
  const auto& second = server.node.asked_past.at(1).query;
  CHECK(second.kind == Kind::activity);
  CHECK(second.cursor == cursor);
  CHECK(second.selection.by.at(0) == core::NodeId{0xa1});
  CHECK(second.range == core::range_of_prefix("", 2));
}

TEST_CASE("a past value takes at most the size of its base64") {
  FakeServer server{{}, Via::unix_socket};
  history::PastKey key{core::encode_key("\xff"), crdt::Type::string};
  key.values.emplace_back("", history::Value{core::Bytes(30'000, '\0')});
  server.node.past = answer_with({.keys = {key}});
  const auto reply = server.ask("STARLING PAST 0 AT 1000");
  CHECK(reply.contains(R"("key_b64":"/w==")"));
  CHECK(reply.contains(R"("value_b64":"AAAA)"));
  CHECK(reply.size() < 41'000);
}

TEST_CASE("UNDO counts each key once, and lists it only on request or if it is not kept") {
  using enum history::Outcome;
  FakeServer server{{}, Via::unix_socket};
  server.node.past = answer_with(
      {.plans = {{.key = core::encode_key("back"), .outcome = deleted},
                 {.key = core::encode_key("gone"), .outcome = not_kept},
                 {.key = core::encode_key("large"), .is_last = false, .outcome = deleted}}},
      core::Hlc::from_ms(2001));
  const std::string undo = "STARLING UNDO 0 SINCE 1000 UNTIL 2000 PREFIX p";
  const auto reply = server.ask(undo);
  CHECK(reply.starts_with("*2\r\n"));
  CHECK(reply.contains(R"("key":"gone")"));
  CHECK(reply.contains(R"("deleted":1,"created":0,"not_kept":1)"));
  CHECK(reply.contains(R"("written_until_ms":3000)"));
  CHECK(server.node.asked_past.back().writes);

  CHECK(server.ask(undo + " DRYRUN LIST").starts_with("*3\r\n"));
  CHECK_FALSE(server.node.asked_past.back().writes);
}

TEST_CASE("PAST and UNDO refuse invalid arguments before they ask the node") {
  FakeServer server{{}, Via::unix_socket};
  for (const std::string words :
       {"PAST x AT 1", "PAST zz AT 1", "PAST 0 KEY k", "PAST 0 AT -1", "PAST 0 AT 1 KEY",
        "PAST 0 AT 1 SINCE 1", "PAST 0 AT 1 PARTIAL", "PAST 0 AT 999999999999999999",
        "PAST 0 AT 1 KEY k PREFIX p", "PAST 0 SINCE 1 BY edge-a", "UNDO 0 SINCE 1 KEY k",
        "UNDO 0 SINCE 1 UNTIL 2", "UNDO 0 SINCE 2000 UNTIL 1000 KEY k",
        "UNDO 0 SINCE 1 UNTIL 2000 KEY k EVENCHANGED 1000"}) {
    CAPTURE(words);
    CHECK(server.ask("STARLING " + words).starts_with("-ERR"));
  }
  CHECK(server.node.asked_past.empty());
}

}
}
