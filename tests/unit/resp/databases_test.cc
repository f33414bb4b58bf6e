// Databases, seen by a client: each has keys of its own.

#include <doctest/doctest.h>

#include "core/key.h"
#include "unit/resp/fake_node.h"

namespace starling::resp::databases_test {
namespace {

using testing::bulk;
using testing::FakeServer;

constexpr auto out_of_range = "-ERR DB index is out of range\r\n";

struct Fixture {
  explicit Fixture(bool is_immediate = false) {
    server.service.settings.allow_flush = true;
    server.node.runs_now = is_immediate;
    server.service.due(node::Ack::fast) = server.node.turn;
    server.node.reads_immediately = is_immediate;
  }
  std::string ask(const std::string& line) { return server.ask(line); }
  // Asks in this database, then returns to database 0.
  std::string ask_in(int database, const std::string& line) {
    CHECK(ask("SELECT " + std::to_string(database)) == "+OK\r\n");
    auto answer = ask(line);
    CHECK(ask("SELECT 0") == "+OK\r\n");
    return answer;
  }

  FakeServer server;
};

}

TEST_CASE("a key belongs to the database that was selected") {
  for (const bool is_immediate : {false, true}) {
    Fixture test{is_immediate};
    test.ask("SET k zero");
    CHECK(test.ask_in(1, "GET k") == "$-1\r\n");
    test.ask_in(1, "SET k one");
    test.ask_in(15, "MSET k fifteen m more");
    CHECK(test.ask("GET k") == bulk("zero"));
    CHECK(test.ask_in(1, "GET k") == bulk("one"));
    CHECK(test.ask_in(15, "MGET k m") == "*2\r\n" + bulk("fifteen") + bulk("more"));
    CHECK(test.ask_in(1, "DEL k m") == ":1\r\n");
    CHECK(test.ask("EXISTS k") == ":1\r\n");
    CHECK(test.ask_in(15, "KEYS *") == "*2\r\n" + bulk("k") + bulk("m"));
    CHECK(test.ask_in(15, "SCAN 0 MATCH m*") == "*2\r\n" + bulk("0") + "*1\r\n" + bulk("m"));
  }
}

TEST_CASE("MOVE takes value and TTL to another database, unless the key exists there") {
  for (const bool is_immediate : {false, true}) {
    Fixture test{is_immediate};
    test.ask("SET k v PXAT 4102444800000");
    CHECK(test.ask("MOVE k 3") == ":1\r\n");
    CHECK(test.ask("EXISTS k") == ":0\r\n");
    CHECK(test.ask_in(3, "GET k") == bulk("v"));
    CHECK(test.ask_in(3, "PEXPIRETIME k") == ":4102444800000\r\n");
    CHECK(test.ask("MOVE k 3") == ":0\r\n");
    test.ask("SET k other");
    CHECK(test.ask("MOVE k 3") == ":0\r\n");
    CHECK(test.ask("GET k") == bulk("other"));
    CHECK(test.ask("MOVE k 0") == "-ERR source and destination objects are the same\r\n");
    CHECK(test.ask("MOVE k 16") == out_of_range);
    CHECK(test.ask("MOVE k x") == "-ERR value is not an integer or out of range\r\n");
  }
}

TEST_CASE("a queued SELECT holds for the commands behind it") {
  Fixture test;
  test.ask("MULTI");
  for (const auto* line : {"SET k zero", "SELECT 2", "SET k two", "MOVE k 4"}) {
    CHECK(test.ask(line) == "+QUEUED\r\n");
  }
  CHECK(test.ask("EXEC") == "*4\r\n+OK\r\n+OK\r\n+OK\r\n:1\r\n");
  CHECK(test.ask("EXISTS k") == ":0\r\n");  // Still in database 2.
  CHECK(test.ask_in(4, "GET k") == bulk("two"));
  CHECK(test.ask("GET k") == bulk("zero"));
  test.ask("MULTI");
  test.ask("SELECT 2");
  test.ask("DISCARD");
  CHECK(test.ask("GET k") == bulk("zero"));
  CHECK(test.ask("CLIENT INFO").contains(" db=0 "));
}

TEST_CASE("a watched key is watched in its database") {
  Fixture test;
  test.ask_in(1, "WATCH k");
  test.ask("SET k v");
  test.ask("MULTI");
  CHECK(test.ask("EXEC") == "*0\r\n");
  test.ask_in(1, "WATCH k");
  test.ask_in(1, "SET k v");
  test.ask("MULTI");
  CHECK(test.ask("EXEC") == "*-1\r\n");
}

TEST_CASE("an aborted transaction chooses nothing for its connection") {
  for (const bool is_immediate : {false, true}) {
    Fixture test{is_immediate};
    for (const auto* line : {"WATCH k", "SET k v", "MULTI", "SELECT 5", "CLIENT SETNAME me"}) {
      test.ask(line);
    }
    CHECK(test.ask("EXEC") == "*-1\r\n");
    CHECK(test.ask("GET k") == bulk("v"));
    CHECK(test.ask("CLIENT GETNAME") == "$-1\r\n");
  }
}

TEST_CASE("a key that was created and deleted again has changed for WATCH") {
  Fixture test;
  for (const auto* line : {"WATCH lock", "SET lock 1", "DEL lock", "MULTI", "PING"}) test.ask(line);
  CHECK(test.ask("EXEC") == "*-1\r\n");
}

TEST_CASE("FLUSHDB deletes one database, FLUSHALL all of them and no document") {
  Fixture test;
  const auto document = core::encode_key("spec", core::documents);
  test.server.node.put(document, "text", 0);
  for (const auto* database : {"0", "1", "2"}) {
    test.ask(std::string{"SELECT "} + database);
    test.ask("SET k v");
  }
  test.ask("SELECT 1");
  CHECK(test.ask("FLUSHDB") == "+OK\r\n");
  CHECK(test.ask("EXISTS k") == ":0\r\n");
  CHECK(test.ask_in(2, "EXISTS k") == ":1\r\n");
  CHECK(test.ask("FLUSHALL") == "+OK\r\n");
  for (int database = 0; database < core::databases; ++database) {
    CHECK(test.ask_in(database, "KEYS *") == "*0\r\n");
    CHECK(test.ask_in(database, "SCAN 0 COUNT 100") == "*2\r\n" + bulk("0") + "*0\r\n");
  }
  CHECK(test.server.node.get(document) != nullptr);
}

TEST_CASE("DBSIZE and INFO count each database, and no document") {
  Fixture test;
  test.server.node.status.keys = {7, 3};
  test.server.node.status.keys[core::documents] = 99;
  test.server.node.status.expiring_records[1] = 2;
  CHECK(test.ask("DBSIZE") == ":7\r\n");
  CHECK(test.ask_in(1, "DBSIZE") == ":3\r\n");
  CHECK(test.ask_in(2, "DBSIZE") == ":0\r\n");
  CHECK(test.ask("INFO keyspace")
            .ends_with("# Keyspace\r\ndb0:keys=7,expires=0,avg_ttl=0\r\n"
                       "db1:keys=3,expires=2,avg_ttl=0\r\n\r\n"));
}

TEST_CASE("SWAPDB is refused by name, with what to use instead") {
  CHECK(Fixture{}.ask("SWAPDB 0 1").contains("use MOVE"));
}

}
