#include <doctest/doctest.h>

#include <string>

#include "unit/resp/fake_node.h"

namespace starling::resp::commands_conflicts_test {
namespace {

using testing::FakeServer;
using testing::noon_ms;

ports::Kept lost(const char* key, core::Bytes value, std::uint64_t age_ms = 1000) {
  const auto found = core::Hlc::from_ms(noon_ms - age_ms);
  const auto bytes = value.size();
  return {core::encode_key(key),
          {{.stamp = {found, {7}}, .value_hash = 1}, std::move(value)},
          {{.stamp = {core::Hlc::from_ms(noon_ms), {8}}, .value_hash = 2}, "won"},
          found,
          bytes};
}

bool has(const std::string& text, const char* part) { return text.find(part) != std::string::npos; }

TEST_CASE("LIST shows what matches, and the cursor of the rest") {
  FakeServer server;
  constexpr std::uint64_t week_ms = 7 * 24 * 3'600'000;
  server.node.journal = {
      node::KeptListing{{lost("cart:1", "a"), lost("cfg", "b"), lost("cart:2", "c", 90'000),
                         lost("cart:3", "d", week_ms + 1)},
                        "more"}};
  const auto said = server.ask_words({"STARLING", "CONFLICTS", "LIST", "PREFIX", "cart:", "SINCE",
                                      std::to_string(noon_ms - 60'000), "COUNT", "1"});
  CHECK(said.starts_with("*3\r\n"));
  CHECK(has(said, "cart:1"));
  CHECK_FALSE(has(said, "cart:2"));
  CHECK(has(said, "\"more\":true"));
  CHECK(said.ends_with("$4\r\nmore\r\n"));
  server.node.journal = {node::KeptListing{{lost("cart:3", "d", week_ms + 1)}, {}}};
  CHECK_FALSE(has(server.ask("STARLING CONFLICTS LIST AFTER more"), "cart:3"));
  CHECK(server.node.asked_conflicts.back().from == "more");
}

// A restore that writes needs a real node: tests/e2e/test_concurrent_writes.py.
TEST_CASE("SHOW adds the value, and RESTORE refuses a value that it lacks") {
  FakeServer server;
  server.node.put_user("k", "won");
  server.node.journal = {node::KeptListing{{lost("j", "other"), lost("k", "old")}, {}}};
  const auto said = server.ask("STARLING CONFLICTS SHOW k");
  CHECK(has(said, "\"value\":\"old\""));
  CHECK_FALSE(has(said, "other"));
  CHECK(server.node.value_of("k") == "won");

  CHECK(has(server.ask("STARLING CONFLICTS RESTORE none"), "\"restored\":false"));

  auto unread = lost("k", "");
  unread.record.is_bare = true;
  server.node.journal = {node::KeptListing{{unread}, {}}};
  CHECK(has(server.ask("STARLING CONFLICTS RESTORE k"), "was unreadable"));
  CHECK(server.node.value_of("k") == "won");
}

TEST_CASE("TEST lists what a precedent would have decided differently") {
  FakeServer server;
  auto number = lost("n:2", "7");
  number.winner.value = "5";
  auto unread = lost("n:3", "7");
  unread.winner.is_bare = true;
  server.node.journal = {node::KeptListing{{lost("n:1", "x"), number, unread, lost("m", "9")}, {}}};
  const auto draft = server.ask("STARLING PRECEDENT DRAFT max PREFIX n:");
  const auto text = draft.substr(draft.find('{'), draft.rfind('}') - draft.find('{') + 1);
  const auto said = server.ask_words({"STARLING", "CONFLICTS", "TEST", text});
  CHECK(has(said, "\"n:2\""));
  CHECK_FALSE(has(said, "\"n:1\""));
  CHECK_FALSE(has(said, "\"m\""));
  CHECK(has(said, "\"tested\":2,\"unknown\":1"));
}

TEST_CASE("a precedent names a known rule, a prefix, and members") {
  FakeServer server;
  CHECK(has(server.ask("STARLING PRECEDENT ADD max PREFIX n: AFTER n:1 UNTIL 5"), "SPECIFY"));
  CHECK(has(server.ask("STARLING PRECEDENT REVOKE 12"), "SPECIFY 12"));
  CHECK(has(server.ask("STARLING PRECEDENTS"), "\"advice\":[]"));
  for (const auto* words :
       {"ADD most PREFIX n:", "ADD max", "ADD max PREFIX", "ADD max PREFIX n: UNTIL soon",
        "ADD prefer PREFIX n:", "ADD max PREFIX n: PREFER n7", "ADD prefer PREFIX n: PREFER nobody",
        "DROP 12", "REVOKE 1 2"}) {
    CAPTURE(words);
    CHECK(server.ask(std::string{"STARLING PRECEDENT "} + words).starts_with("-ERR"));
  }
}

TEST_CASE("wrong words are refused") {
  FakeServer server;
  for (const auto* words : {"LIST COUNT", "LIST COUNT 0", "LIST SINCE x", "LIST k", "SHOW",
                            "SHOW a b", "RESTORE", "DROP k"}) {
    CAPTURE(words);
    CHECK(server.ask(std::string{"STARLING CONFLICTS "} + words).starts_with("-ERR"));
  }
}

}
}
