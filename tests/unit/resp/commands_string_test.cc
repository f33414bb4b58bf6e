#include <doctest/doctest.h>

#include <string>

#include "unit/resp/fake_node.h"

namespace starling::resp::commands_string_test {
namespace {

using testing::bulk;
using testing::FakeServer;
using testing::noon_ms;

constexpr const char* null = "$-1\r\n";
constexpr const char* ok = "+OK\r\n";
constexpr const char* syntax = "-ERR syntax error\r\n";
constexpr const char* not_an_integer = "-ERR value is not an integer or out of range\r\n";

TEST_CASE("GET returns what SET has written") {
  FakeServer server;
  CHECK(server.ask("GET k") == null);
  CHECK(server.ask("set k v") == ok);
  CHECK(server.ask("gEt k") == bulk("v"));
  const std::string binary{"\0\r\n\xff", 4};
  CHECK(server.ask_words({"SET", binary, binary}) == ok);
  CHECK(server.ask_words({"GET", binary}) == bulk(binary));
  CHECK(server.ask_words({"SET", "empty", ""}) == ok);
  CHECK(server.ask("GET empty") == bulk(""));
}

TEST_CASE("SET obeys NX, XX and GET") {
  FakeServer server;
  CHECK(server.ask("SET k a XX") == null);
  CHECK(server.ask("SET k a NX") == ok);
  CHECK(server.ask("SET k b NX") == null);
  CHECK(server.ask("SET k b XX") == ok);
  CHECK(server.ask("SET k c GET") == bulk("b"));
  CHECK(server.ask("SET k d NX GET") == bulk("c"));
  CHECK(server.node.value_of("k") == "c");
  CHECK(server.ask("SET new e NX GET") == null);
  CHECK(server.node.value_of("new") == "e");
  CHECK(server.ask("SET k a NX XX") == syntax);
  CHECK(server.ask("SET k a XX NX") == syntax);
  CHECK(server.ask("SET k a FOO") == syntax);
}

TEST_CASE("SET accepts an expiry in four forms") {
  FakeServer server;
  CHECK(server.ask("SET k v EX 10") == ok);
  CHECK(server.ask("PTTL k") == ":10000\r\n");
  CHECK(server.ask("SET k v px 1500") == ok);
  CHECK(server.ask("PTTL k") == ":1500\r\n");
  CHECK(server.ask("SET k v EXAT " + std::to_string(noon_ms / 1000 + 60)) == ok);
  CHECK(server.ask("TTL k") == ":60\r\n");
  CHECK(server.ask("SET k v PXAT " + std::to_string(noon_ms + 7)) == ok);
  CHECK(server.ask("PEXPIRETIME k") == ":" + std::to_string(noon_ms + 7) + "\r\n");
  CHECK(server.ask("SET k w KEEPTTL") == ok);
  CHECK(server.ask("PTTL k") == ":7\r\n");
  CHECK(server.ask("SET k w") == ok);
  CHECK(server.ask("PTTL k") == ":-1\r\n");
  CHECK(server.ask("SET k v PXAT 5") == ok);  // In the past.
  CHECK(server.ask("GET k") == null);
}

TEST_CASE("absolute times refer to the wall clock if node time is over a second ahead of it") {
  FakeServer server;
  const auto deadline = std::to_string(noon_ms + 5000);
  for (const auto& [lead_ms, ttl] : {std::pair{1000U, ":5000\r\n"}, {1001U, ":6001\r\n"}}) {
    server.node.lead_ms = lead_ms;
    CHECK(server.ask("SET k v PXAT " + deadline) == ok);
    CHECK(server.ask("PTTL k") == ttl);
    CHECK(server.ask("PEXPIRETIME k") == ":" + deadline + "\r\n");
  }
  CHECK(server.ask("PEXPIREAT k 9223372036854775807") == ":1\r\n");
  CHECK(server.ask("EXISTS k") == ":1\r\n");
  CHECK(server.ask("PEXPIREAT k -9223372036854775807") == ":1\r\n");
  CHECK(server.ask("EXISTS k") == ":0\r\n");
}

TEST_CASE("invalid expiry times are refused with the errors of Redis") {
  FakeServer server;
  const std::string invalid = "-ERR invalid expire time in 'set' command\r\n";
  CHECK(server.ask("SET k v EX 0") == invalid);
  CHECK(server.ask("SET k v EX -1") == invalid);
  CHECK(server.ask("SET k v PXAT -1") == invalid);
  CHECK(server.ask("SET k v EX 9223372036854775807") == invalid);
  CHECK(server.ask("SET k v EX 281474976710") == invalid);
  CHECK(server.ask("SET k v EX 9223372036854775808") == not_an_integer);
  CHECK(server.ask("SET k v EX 1.5") == not_an_integer);
  CHECK(server.ask("SET k v EX") == syntax);
  CHECK(server.ask("SET k v EX 10 PX 10") == syntax);
  CHECK(server.ask("SET k v EX 10 KEEPTTL") == syntax);
  CHECK(server.ask("SETEX k 0 v") == "-ERR invalid expire time in 'setex' command\r\n");
  CHECK(server.ask("PSETEX k x v") == not_an_integer);
  CHECK(server.node.writes == 0);
}

TEST_CASE("SETEX, SETNX and the other older commands work like SET") {
  FakeServer server;
  CHECK(server.ask("SETEX k 10 v") == ok);
  CHECK(server.ask("TTL k") == ":10\r\n");
  CHECK(server.ask("PSETEX k 10 v") == ok);
  CHECK(server.ask("PTTL k") == ":10\r\n");
  CHECK(server.ask("SETNX k w") == ":0\r\n");
  CHECK(server.ask("SETNX n w") == ":1\r\n");
  CHECK(server.ask("GETSET k x") == bulk("v"));
  CHECK(server.ask("PTTL k") == ":-1\r\n");
  CHECK(server.ask("GETSET m x") == null);
  CHECK(server.ask("GETDEL k") == bulk("x"));
  CHECK(server.ask("GETDEL k") == null);
}

TEST_CASE("GETEX changes only the expiry") {
  FakeServer server;
  server.ask("SET k v");
  CHECK(server.ask("GETEX k") == bulk("v"));
  CHECK(server.node.writes == 1);
  CHECK(server.ask("GETEX k EX 10") == bulk("v"));
  CHECK(server.ask("TTL k") == ":10\r\n");
  CHECK(server.ask("GETEX k PERSIST") == bulk("v"));
  CHECK(server.ask("TTL k") == ":-1\r\n");
  CHECK(server.ask("GETEX k PERSIST EX 1") == syntax);
  CHECK(server.ask("GETEX k KEEPTTL") == syntax);
  CHECK(server.ask("GETEX none EX 10") == null);
  CHECK(server.ask("GETEX k EX 0") == "-ERR invalid expire time in 'getex' command\r\n");
}

TEST_CASE("a command with several keys is one call to the node") {
  FakeServer server;
  CHECK(server.ask("MSET a 1 b 2 a 3") == ok);
  CHECK(server.node.calls == 1);
  CHECK(server.ask("MGET a b c") == "*3\r\n$1\r\n3\r\n$1\r\n2\r\n$-1\r\n");
  CHECK(server.node.calls == 2);
  CHECK(server.ask("MSET a 1 b") == "-ERR wrong number of arguments for 'mset' command\r\n");
  CHECK(server.ask("MSETNX c 1 a 1") == ":0\r\n");
  CHECK(server.ask("MSETNX c 1 d 1") == ":1\r\n");
}

TEST_CASE("a reply beyond the limit is replaced by an error") {
  RespSettings settings;
  settings.value_bytes_max = 16 * 1024 * 1024;
  FakeServer server{settings};
  server.node.put_user("big", std::string(6'000'000, 'x'));
  CHECK(server.ask("MGET big big big").size() > 18'000'000);
  CHECK(server.ask("MGET big big big big") ==
        "-ERR the reply exceeds the output limit for a connection, which depends on the memory "
        "setting; request less data at a time\r\n");
}

TEST_CASE("parts of a value can be read, overwritten and appended") {
  FakeServer server;
  CHECK(server.ask("STRLEN k") == ":0\r\n");
  CHECK(server.ask("APPEND k Hello") == ":5\r\n");
  CHECK(server.ask("PEXPIRE k 1000") == ":1\r\n");
  CHECK(server.ask("APPEND k World") == ":10\r\n");
  CHECK(server.ask("PTTL k") == ":1000\r\n");
  CHECK(server.ask("GETRANGE k 0 -1") == bulk("HelloWorld"));
  CHECK(server.ask("SUBSTR k 5 100") == bulk("World"));
  CHECK(server.ask("GETRANGE k -3 -2") == bulk("rl"));
  CHECK(server.ask("GETRANGE k -2 -3") == bulk(""));
  CHECK(server.ask("GETRANGE k -200 -100") == bulk("H"));
  CHECK(server.ask("GETRANGE k 10 12") == bulk(""));
  CHECK(server.ask("GETRANGE none 0 1") == bulk(""));
  CHECK(server.ask("GETRANGE k 0 x") == not_an_integer);
  CHECK(server.ask("SETRANGE k 5 Earth") == ":10\r\n");
  CHECK(server.ask("SETRANGE k 12 !") == ":13\r\n");
  CHECK(server.node.value_of("k") == std::string("HelloEarth\0\0!", 13));
  CHECK(server.ask("PTTL k") == ":1000\r\n");
  CHECK(server.ask("SETRANGE k -1 x") == "-ERR offset is out of range\r\n");
  CHECK(server.ask_words({"SETRANGE", "none", "5", ""}) == ":0\r\n");
  CHECK_FALSE(server.node.value_of("none").has_value());
}

}
}
