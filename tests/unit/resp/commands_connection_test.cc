#include <doctest/doctest.h>

#include <chrono>
#include <string>

#include "unit/resp/fake_node.h"

namespace starling::resp::commands_connection_test {
namespace {

using testing::bulk;
using testing::FakeServer;

constexpr const char* wrong = "-WRONGPASS invalid username-password pair or user is disabled.\r\n";
constexpr const char* noauth = "-NOAUTH Authentication required.\r\n";

RespSettings with_password() {
  RespSettings settings;
  settings.users = Users{"secret"};
  return settings;
}

TEST_CASE("HELLO replies in the protocol version that it selects") {
  FakeServer server;
  const std::string fields =
      bulk("server") + bulk("redis") + bulk("version") + bulk("8.0.0") + bulk("proto");
  const std::string rest = bulk("id") + ":1\r\n" + bulk("mode") + bulk("standalone") +
                           bulk("role") + bulk("master") + bulk("modules") + "*0\r\n";
  CHECK(server.ask("HELLO") == "*14\r\n" + fields + ":2\r\n" + rest);
  CHECK(server.ask("hello 3") == "%7\r\n" + fields + ":3\r\n" + rest);
  CHECK(server.ask("GET none") == "_\r\n");
  CHECK(server.ask("CONFIG GET save") == "%1\r\n" + bulk("save") + bulk(""));
  CHECK(server.ask("HELLO 2 SETNAME me") == "*14\r\n" + fields + ":2\r\n" + rest);
  CHECK(server.ask("CLIENT GETNAME") == bulk("me"));
}

TEST_CASE("a failed HELLO changes nothing") {
  FakeServer server;
  CHECK(server.ask("HELLO 4") == "-NOPROTO unsupported protocol version\r\n");
  CHECK(server.ask("HELLO x") == "-ERR Protocol version is not an integer or out of range\r\n");
  CHECK(server.ask("HELLO 3 FOO") == "-ERR Syntax error in HELLO option 'FOO'\r\n");
  CHECK(server.ask("HELLO 3 AUTH default") == "-ERR Syntax error in HELLO option 'AUTH'\r\n");
  CHECK(server.ask_words({"HELLO", "3", "SETNAME", "a b"}) ==
        "-ERR Client names cannot contain spaces, newlines or special characters.\r\n");
  CHECK(server.ask("GET none") == "$-1\r\n");
}

TEST_CASE("most commands need authentication") {
  FakeServer server{with_password()};
  CHECK(server.ask("GET a") == noauth);
  CHECK(server.ask("PING") == noauth);
  CHECK(server.ask("HELLO 3").starts_with("-NOAUTH HELLO must be called with the client already"));
  CHECK(server.ask("AUTH wrong") == wrong);
  CHECK(server.ask("AUTH secre") == wrong);
  CHECK(server.ask("AUTH secretx") == wrong);
  CHECK(server.ask_words({"AUTH", ""}) == wrong);
  CHECK(server.ask("AUTH other secret") == wrong);
  CHECK(server.ask("HELLO 3 AUTH default wrong") == wrong);
  CHECK(server.node.calls == 0);
  CHECK(server.ask("AUTH secret") == "+OK\r\n");
  CHECK(server.ask("GET a") == "$-1\r\n");
  CHECK(server.ask("RESET") == "+RESET\r\n");
  CHECK(server.ask("GET a") == noauth);
  CHECK(server.ask("HELLO 3 AUTH default secret").starts_with("%7\r\n"));
  CHECK(server.ask("GET a") == "_\r\n");
}

TEST_CASE("RESET renews the time to log in only for a client that was logged in") {
  FakeServer server{with_password()};
  const auto connected = server.client->session().unproven_since;
  server.node.now += 1000;
  REQUIRE(server.world.now().instant > connected);
  CHECK(server.ask("RESET") == "+RESET\r\n");
  CHECK(server.client->session().unproven_since == connected);

  server.ask("AUTH secret");
  server.ask("RESET");
  CHECK(server.client->session().unproven_since == server.world.now().instant);
}

TEST_CASE("before authentication a command may have ten arguments of 16 KiB") {
  FakeServer server{with_password()};
  CHECK(server.say("*11\r\n") == "-ERR Protocol error: unauthenticated multibulk length\r\n");
  CHECK(server.client->is_finished());
}

TEST_CASE("AUTH fails if no password is configured") {
  FakeServer server;
  CHECK(server.ask("AUTH x").starts_with("-ERR AUTH <password> called without any password"));
  CHECK(server.ask("AUTH default x") == "+OK\r\n");
  CHECK(server.ask("AUTH other x") == wrong);
}

TEST_CASE("SELECT accepts databases 0 to 15") {
  FakeServer server;
  CHECK(server.ask("SELECT 0") == "+OK\r\n");
  CHECK(server.ask("SELECT 15") == "+OK\r\n");
  CHECK(server.ask("SELECT 16") == "-ERR DB index is out of range\r\n");
  CHECK(server.ask("SELECT -1") == "-ERR DB index is out of range\r\n");
  CHECK(server.ask("SELECT x") == "-ERR value is not an integer or out of range\r\n");
}

TEST_CASE("CLIENT LIST shows the names that a client has set") {
  FakeServer server;
  CHECK(server.ask("PING hi") == bulk("hi"));
  CHECK(server.ask("PING a b") == "-ERR wrong number of arguments for 'ping' command\r\n");
  CHECK(server.ask("CLIENT GETNAME") == "$-1\r\n");
  CHECK(server.ask("CLIENT SETNAME worker") == "+OK\r\n");
  CHECK(server.ask("client setinfo LIB-NAME redis-py") == "+OK\r\n");
  CHECK(server.ask("client setinfo lib-ver 6.1") == "+OK\r\n");
  CHECK(server.ask("client setinfo foo bar") == "-ERR Unrecognized option 'foo'\r\n");
  CHECK(server.ask("CLIENT ID") == ":1\r\n");
  CHECK(server.ask("CLIENT NO-EVICT on") == "+OK\r\n");
  CHECK(server.ask("CLIENT NO-TOUCH perhaps") == "-ERR syntax error\r\n");
  const auto list = server.ask("CLIENT LIST");
  CHECK(list.find("id=1 addr=127.0.0.1:5000") != std::string::npos);
  CHECK(list.find(" name=worker ") != std::string::npos);
  CHECK(list.find(" lib-name=redis-py lib-ver=6.1\n") != std::string::npos);
  CHECK(server.ask("CLIENT INFO").find(" cmd=client|info ") != std::string::npos);
  CHECK(server.ask("CLIENT HELP").starts_with("*16\r\n+client"));
}

TEST_CASE("WAIT waits for the last write of its connection, after that write is answered") {
  FakeServer server;
  server.client->receive(
      FakeServer::encode({"SET", "a", "1"}) + FakeServer::encode({"SET", "b", "2"}) +
      FakeServer::encode({"WAIT", "2", "1500"}) + FakeServer::encode({"GET", "a"}));
  CHECK(server.node.waits.empty());
  CHECK(server.hear() == "+OK\r\n+OK\r\n");
  REQUIRE(server.node.waits.size() == 1);
  const auto& wait = server.node.waits[0];
  CHECK(wait.written == core::Hlc{2});
  CHECK(wait.peers == 2);
  CHECK(wait.deadline == server.service.world.now().instant + std::chrono::milliseconds{1500});
  CHECK_FALSE(server.client->wants_input());

  server.node.answers.emplace_back(wait.reply_to.answer, node::Holders{1});
  CHECK(server.hear() == ":1\r\n" + bulk("1"));
}

TEST_CASE("STARLING AWAIT waits for a prefix of its database, and a timeout is an error") {
  FakeServer server;
  server.ask("SELECT 3");
  CHECK(server.ask("STARLING AWAIT cfg: 0") == "+OK\r\n");
  CHECK(server.node.awaits.at(0).keys == core::range_of_prefix("cfg:", 3));
  CHECK_FALSE(server.node.awaits.at(0).deadline.has_value());
  server.node.awaited = {node::Awaited::Outcome::timed_out, "office", core::encode_key("cfg:v", 3)};
  CHECK(server.ask("STARLING AWAIT cfg: 5") ==
        "-INCOMPLETE this node might be missing writes that office made before it changed "
        "'cfg:v'\r\n");
  server.node.status.stall = {"office", node::SyncProblem::no_space};
  CHECK(server.ask("STARLING AWAIT cfg: 5")
            .contains("; it cannot catch up with office: this node's disk"));
  server.node.awaited = {node::Awaited::Outcome::stale};
  CHECK(server.ask("STARLING AWAIT cfg: 0")
            .starts_with("-INCOMPLETE this node's data is out of date; it cannot catch up"));
  CHECK(server.ask("STARLING AWAIT cfg: -1").starts_with("-ERR"));
  CHECK(server.ask("EVAL redis.call('starling','await','cfg:',5) 0").contains("not allowed"));
  server.ask("MULTI");
  CHECK(server.ask("STARLING AWAIT cfg: 5").starts_with("-ERR"));
  CHECK(server.node.awaits.size() == 4);
}

TEST_CASE("WAIT without an earlier write waits for nothing, and a timeout of zero is no deadline") {
  FakeServer server;
  server.node.put_user("a", "1");
  CHECK(server.ask("GET a") == bulk("1"));
  CHECK(server.ask("WAIT -3 0").empty());
  REQUIRE(server.node.waits.size() == 1);
  CHECK(server.node.waits[0].written == core::Hlc{});
  CHECK(server.node.waits[0].peers == 0);
  CHECK_FALSE(server.node.waits[0].deadline.has_value());
}

TEST_CASE("WAIT covers the writes of a transaction, and is refused inside one") {
  FakeServer server;
  server.ask("MULTI");
  CHECK(server.ask("WAIT 1 0") == "-ERR Command not allowed inside a transaction\r\n");
  server.ask("DISCARD");
  server.ask("MULTI");
  server.ask("SET a 1");
  server.ask("EXEC");
  server.ask("WAIT 1 0");
  REQUIRE(server.node.waits.size() == 1);
  CHECK(server.node.waits[0].written == core::Hlc{1});
}

TEST_CASE("WAIT refuses invalid numbers with the errors of Redis") {
  FakeServer server;
  CHECK(server.ask("WAIT x 0") == "-ERR value is not an integer or out of range\r\n");
  CHECK(server.ask("WAIT 1 x") == "-ERR timeout is not an integer or out of range\r\n");
  CHECK(server.ask("WAIT 1 -1") == "-ERR timeout is negative\r\n");
  CHECK(server.node.waits.empty());
}

}
}
