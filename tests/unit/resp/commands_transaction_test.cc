#include <doctest/doctest.h>

#include <string>

#include "unit/resp/fake_node.h"

namespace starling::resp::commands_transaction_test {
namespace {

using testing::bulk;
using testing::FakeServer;

constexpr const char* queued = "+QUEUED\r\n";
constexpr const char* aborted = "-EXECABORT Transaction discarded because of previous errors.\r\n";

TEST_CASE("EXEC runs the queued commands as one call") {
  FakeServer server;
  CHECK(server.ask("MULTI") == "+OK\r\n");
  CHECK(server.ask("SET a 1") == queued);
  CHECK(server.ask("APPEND a 2") == queued);
  CHECK(server.ask("PING") == queued);
  CHECK(server.ask("GET a") == queued);
  CHECK(server.ask("SET a b c") == queued);
  CHECK(server.node.calls == 0);
  CHECK(server.ask("EXEC") ==
        "*5\r\n+OK\r\n:2\r\n+PONG\r\n" + bulk("12") + "-ERR syntax error\r\n");
  CHECK(server.node.calls == 1);
  server.ask("MULTI");
  CHECK(server.ask("EXEC") == "*0\r\n");
}

TEST_CASE("EXEC and DISCARD need a MULTI, and MULTI does not nest") {
  FakeServer server;
  CHECK(server.ask("EXEC") == "-ERR EXEC without MULTI\r\n");
  CHECK(server.ask("DISCARD") == "-ERR DISCARD without MULTI\r\n");
  server.ask("MULTI");
  CHECK(server.ask("MULTI") == "-ERR MULTI calls can not be nested\r\n");
  CHECK(server.ask("WATCH a") == "-ERR WATCH inside MULTI is not allowed\r\n");
  CHECK(server.ask("SET a 1") == queued);
  CHECK(server.ask("DISCARD") == "+OK\r\n");
  CHECK(server.ask("GET a") == "$-1\r\n");
  // A second MULTI does no harm.
  server.ask("MULTI");
  server.ask("MULTI");
  CHECK(server.ask("SET a 1") == queued);
  CHECK(server.ask("EXEC") == "*1\r\n+OK\r\n");
}

TEST_CASE("EXEC fails if a command could not be queued") {
  FakeServer server;
  for (const std::string bad : {"NONSENSE", "GET", "PFADD a", "SCAN 0", "HELLO 3"}) {
    CAPTURE(bad);
    server.ask("MULTI");
    CHECK(server.ask("SET a 1") == queued);
    CHECK(server.ask(bad).starts_with("-ERR "));
    CHECK(server.ask("EXEC") == aborted);
    CHECK(server.ask("GET a") == "$-1\r\n");
  }
}

TEST_CASE("the memory for a transaction is bounded, whatever takes it") {
  RespSettings settings;
  settings.buffer_bytes_max = 4 * 1024 * 1024;
  FakeServer server{settings};
  const auto commands_until_refused = [&](const std::vector<std::string>& words) {
    server.ask("MULTI");
    std::size_t count = 0;
    std::string reply;
    while ((reply = server.ask_words(words)) == queued) ++count;
    CHECK(reply ==
          "-OOM the transaction is too large: the memory setting limits it to 3145728 "
          "bytes, enough for " +
              std::to_string(count) +
              " commands of this size; split it into several transactions, or send the commands "
              "without MULTI (in redis-py, use pipeline(transaction=False))\r\n");
    // Without the transaction's memory: EXEC will fail anyway.
    CHECK(server.client->session().held_bytes < 64 * 1024);
    CHECK(server.ask_words(words) == queued);
    CHECK(server.ask("EXEC") == aborted);
    return count;
  };
  CHECK(commands_until_refused({"SET", "a", std::string(500'000, 'x')}) == 3);
  const auto small = commands_until_refused({"SET", "a", "x"});
  CHECK(small > 1'000);
  CHECK(small < 3'000);
  CHECK(commands_until_refused({"ECHO", ""}) > small);
}

TEST_CASE("all keys of a DEL in a transaction count, because EXEC deletes them in one piece") {
  FakeServer server;
  std::vector<std::string> words{"DEL"};
  for (int i = 0; i < 30'000; ++i) words.push_back("k" + std::to_string(i));
  CHECK(server.ask_words(words) == ":0\r\n");
  server.ask("MULTI");
  CHECK(server.ask_words(words).starts_with("-OOM "));
}

TEST_CASE("a transaction of many small commands runs") {
  FakeServer server;
  constexpr int commands = 12'000;
  auto sent = FakeServer::encode({"MULTI"});
  for (int i = 0; i < commands; ++i) sent += FakeServer::encode({"SET", std::to_string(i), "v"});
  server.say(sent);
  CHECK(server.ask("EXEC").starts_with("*12000\r\n+OK\r\n"));
  CHECK(server.ask("DBSIZE") == ":12000\r\n");
}

TEST_CASE("a transaction that would compose texts for long changes nothing") {
  FakeServer server;
  const auto run = [&](const std::string& command, int times) {
    server.ask("MULTI");
    server.ask("SET a changed");
    for (int i = 0; i < times; ++i) server.ask(command);
    return server.ask("EXEC");
  };
  CHECK(run("COMMAND", 100)
            .starts_with("-EXECABORT Transaction discarded: it contains too many commands"));
  CHECK(server.ask("EXISTS a") == ":0\r\n");
  // What the client has sent itself takes no time.
  CHECK(run("ECHO " + std::string(10'000, 'x'), 100).starts_with("*101\r\n"));
}

TEST_CASE("a transaction whose reply is too large changes nothing") {
  RespSettings settings;
  settings.buffer_bytes_max = 3 * 1024 * 1024;
  settings.value_bytes_max = 512 * 1024;
  FakeServer server{settings};
  const std::string value(400'000, 'x');
  for (const std::string key : {"a", "b", "c"}) server.ask_words({"SET", key, value});
  server.ask("MULTI");
  server.ask("SELECT 3");
  server.ask("SELECT 0");
  for (const std::string key : {"a", "b", "c"}) server.ask("GETDEL " + key);
  const auto refused = "-EXECABORT Transaction discarded: its reply would exceed 1048576 bytes";
  CHECK(server.ask("EXEC").starts_with(refused));
  CHECK(server.ask("EXISTS a b c") == ":3\r\n");

  // The same if the reply is not made of records.
  server.ask("MULTI");
  server.ask("SET a changed");
  server.ask("SELECT 3");
  for (int i = 0; i < 3; ++i) server.ask_words({"ECHO", value});
  CHECK(server.ask("EXEC").starts_with(refused));
  CHECK(server.ask("STRLEN a") == ":400000\r\n");
}

TEST_CASE("a transaction that would write too much writes nothing") {
  RespSettings settings;
  settings.buffer_bytes_max = 3 * 1024 * 1024;
  settings.value_bytes_max = 512 * 1024;
  FakeServer server{settings};
  server.ask("SET first 1");
  server.ask("MULTI");
  server.ask("SET first 2");
  for (const std::string key : {"a", "b", "c", "d"}) server.ask("SETRANGE " + key + " 400000 x");
  CHECK(server.ask("EXEC").starts_with(
      "-EXECABORT Transaction discarded: it would write more than 1048576 bytes"));
  CHECK(server.ask("GET first") == bulk("1"));
  CHECK(server.ask("EXISTS a b c d") == ":0\r\n");
}

TEST_CASE("DBSIZE in a transaction counts its changes") {
  FakeServer server;
  server.ask("MULTI");
  server.ask("SET a 1");
  server.ask("DBSIZE");
  CHECK(server.ask("EXEC") == "*2\r\n+OK\r\n:1\r\n");
}

TEST_CASE("watched keys count as memory of their client") {
  FakeServer server;
  server.ask("UNWATCH");
  const auto before = server.client->session().held_bytes;
  CHECK(server.ask_words({"WATCH", std::string(4000, 'a'), std::string(4000, 'b')}) == "+OK\r\n");
  CHECK(server.client->session().held_bytes > before + 8000);
  server.ask("UNWATCH");
  // The parser keeps a few spare bytes if its turn has ended after the command.
  CHECK(server.client->session().held_bytes < before + 32);
}

TEST_CASE("a WATCH without memory is refused, and its transaction does not run") {
  FakeServer server;
  std::string reply = "+OK\r\n";
  for (int i = 0; i < 5000 && reply == "+OK\r\n"; ++i) {
    reply = server.ask_words({"WATCH", std::to_string(i) + std::string(4000, 'k')});
  }
  CHECK(reply.starts_with("-OOM"));
  server.ask("MULTI");
  server.ask("SET a 1");
  CHECK(server.ask("EXEC").starts_with("-EXECABORT"));
  CHECK(server.ask("WATCH a") == "+OK\r\n");
}

TEST_CASE("EXEC returns null and runs nothing if a watched key has changed") {
  FakeServer server;
  server.ask("SET a 1");
  CHECK(server.ask("WATCH a b") == "+OK\r\n");
  server.node.put_user("a", "changed elsewhere");
  server.ask("MULTI");
  server.ask("SET a 2");
  CHECK(server.ask("EXEC") == "*-1\r\n");
  CHECK(server.node.value_of("a") == "changed elsewhere");

  server.ask("MULTI");
  server.ask("SET a 2");
  CHECK(server.ask("EXEC") == "*1\r\n+OK\r\n");  // EXEC has ended the watching of keys.
}

TEST_CASE("EXEC fails if a watched key did not exist and exists now") {
  FakeServer server;
  server.ask("WATCH a");
  server.node.put_user("a", "x");
  server.ask("MULTI");
  CHECK(server.ask("EXEC") == "*-1\r\n");
  server.ask("WATCH a");
  server.ask("MULTI");
  server.ask("SET a y");
  CHECK(server.ask("EXEC") == "*1\r\n+OK\r\n");
}

TEST_CASE("UNWATCH and DISCARD end the watching of keys") {
  FakeServer server;
  for (const std::string forget : {"UNWATCH", "DISCARD"}) {
    server.ask("WATCH a");
    if (forget == "DISCARD") server.ask("MULTI");
    CHECK(server.ask(forget) == "+OK\r\n");
    server.node.put_user("a", forget);
    server.ask("MULTI");
    CHECK(server.ask("EXEC") == "*0\r\n");
  }
}

TEST_CASE("a pipelined transaction is answered in order") {
  FakeServer server;
  CHECK(server.say(FakeServer::encode({"MULTI"}) + FakeServer::encode({"SET", "a", "1"}) +
                   FakeServer::encode({"EXEC"}) + FakeServer::encode({"GET", "a"})) ==
        "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n" + bulk("1"));
}

}
}
