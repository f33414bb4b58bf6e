#include <doctest/doctest.h>

#include <cstddef>
#include <string>
#include <vector>

#include "unit/resp/fake_node.h"

namespace starling::resp::commands_key_test {
namespace {

using testing::bulk;
using testing::FakeServer;
using testing::noon_ms;

TEST_CASE("keys can be counted, deleted, and asked for their type") {
  FakeServer server;
  server.ask("MSET a 1 b 2");
  CHECK(server.ask("EXISTS a b c a") == ":3\r\n");
  CHECK(server.ask("TOUCH a c") == ":1\r\n");
  CHECK(server.ask("TYPE a") == "+string\r\n");
  CHECK(server.ask("TYPE c") == "+none\r\n");
  CHECK(server.ask("DEL a a c") == ":1\r\n");
  CHECK(server.ask("UNLINK b") == ":1\r\n");
  CHECK(server.ask("EXISTS a b") == ":0\r\n");
}

std::vector<std::string> words_with_keys(const std::string& name, int keys) {
  std::vector words{name};
  for (int i = 0; i < keys; ++i) words.push_back("k" + std::to_string(i));
  return words;
}

TEST_CASE("a read of many keys is one call, a delete runs in slices and answers as one") {
  FakeServer server;
  const auto with_keys = [&](const std::string& name) {
    return server.ask_words(words_with_keys(name, 2500));
  };
  for (int i = 0; i < 2500; ++i) server.node.put_user("k" + std::to_string(i), "v");
  const auto calls = server.node.calls;
  CHECK(with_keys("EXISTS") == ":2500\r\n");
  CHECK(server.node.calls == calls + 1);
  const auto values = with_keys("MGET");
  CHECK(values.starts_with("*2500\r\n$1\r\nv\r\n"));
  CHECK(values.size() == 7 + 2500 * 7);
  CHECK(server.node.calls == calls + 2);
  CHECK(with_keys("DEL") == ":2500\r\n");
  CHECK(server.node.calls == calls + 5);
  CHECK(with_keys("EXISTS") == ":0\r\n");
}

TEST_CASE("a read of very many keys runs in slices and answers as one") {
  FakeServer server;
  std::string expected = "*70000\r\n";
  for (int i = 0; i < 70'000; ++i) {
    const auto value = std::to_string(i);
    if (i % 7 != 0) server.node.put_user("k" + value, value);
    expected += i % 7 != 0 ? bulk(value) : "$-1\r\n";
  }
  CHECK(server.ask_words(words_with_keys("EXISTS", 70'000)) == ":60000\r\n");
  CHECK(server.node.calls == 70);
  CHECK((server.ask_words(words_with_keys("MGET", 70'000)) == expected));
  CHECK(server.node.calls == 140);
  CHECK(server.client->session().held_bytes < 64 * 1024);
}

TEST_CASE("a read in slices begins when there is memory for its answer, which has a limit") {
  FakeServer server;
  auto& service = server.service;
  const auto words = words_with_keys("MGET", 10'000);
  const auto of_others = service.settings.buffer_bytes_max / 8 * 5;
  service.buffered_bytes += of_others;
  CHECK(server.ask_words(words) == "");
  CHECK(server.client->is_held_up());
  service.buffered_bytes -= of_others;
  CHECK(server.hear().starts_with("*10000\r\n$-1\r\n"));

  for (int i = 0; i < 10'000; ++i) {
    server.node.put_user("k" + std::to_string(i), std::string(1'000, 'x'));
  }
  CHECK(server.ask_words(words).starts_with("-ERR the reply exceeds the output limit"));
  CHECK(server.client->session().held_bytes < 64 * 1024);
}

TEST_CASE("a write of more keys than fit into the memory is refused, and writes nothing") {
  RespSettings settings;
  settings.buffer_bytes_max = 4 * 1024 * 1024;
  FakeServer server{settings};
  std::vector<std::string> words{"MSET"};
  for (int i = 0; i < 5'000; ++i) words.insert(words.end(), {"k" + std::to_string(i), "v"});
  const auto reply = server.ask_words(words);
  CHECK(reply.starts_with(
      "-OOM command needs too much memory: the memory setting allows enough for 36"));
  CHECK(
      reply.ends_with("keys of this size; split it into several "
                      "commands\r\n"));
  CHECK(server.node.writes == 0);
}

TEST_CASE("an expiry can be set, read, changed and removed") {
  FakeServer server;
  server.ask("SET k v");
  CHECK(server.ask("TTL k") == ":-1\r\n");
  CHECK(server.ask("TTL none") == ":-2\r\n");
  CHECK(server.ask("EXPIRE none 10") == ":0\r\n");
  CHECK(server.ask("EXPIRE k 10") == ":1\r\n");
  CHECK(server.ask("TTL k") == ":10\r\n");
  CHECK(server.ask("PEXPIRE k 1499") == ":1\r\n");
  CHECK(server.ask("TTL k") == ":1\r\n");
  CHECK(server.ask("PEXPIRE k 1500") == ":1\r\n");
  CHECK(server.ask("TTL k") == ":2\r\n");
  CHECK(server.ask("EXPIREAT k " + std::to_string(noon_ms / 1000 + 5)) == ":1\r\n");
  CHECK(server.ask("EXPIRETIME k") == ":" + std::to_string(noon_ms / 1000 + 5) + "\r\n");
  CHECK(server.ask("PEXPIREAT k " + std::to_string(noon_ms + 5)) == ":1\r\n");
  CHECK(server.ask("PTTL k") == ":5\r\n");
  CHECK(server.ask("PERSIST k") == ":1\r\n");
  CHECK(server.ask("PERSIST k") == ":0\r\n");
  CHECK(server.node.value_of("k") == "v");
}

TEST_CASE("a change of the expiry does not write the value again") {
  FakeServer server;
  server.ask("SET k v");
  for (const auto* command : {"EXPIRE k 10", "PEXPIREAT k 9000000000000", "GETEX k EX 5",
                              "GETEX k PERSIST", "PEXPIRE k 9", "PERSIST k", "EXPIRE k 0"}) {
    server.ask(command);
  }
  CHECK(server.node.writes == 1);
  CHECK(server.node.amendments == 7);
}

TEST_CASE("a key expires to the millisecond") {
  FakeServer server;
  server.ask("SET k v PX 100");
  server.node.now = noon_ms + 99;
  CHECK(server.ask("GET k") == bulk("v"));
  server.node.now = noon_ms + 100;
  CHECK(server.ask("GET k") == "$-1\r\n");
  CHECK(server.ask("DEL k") == ":0\r\n");
}

TEST_CASE("an expiry in the past deletes the key") {
  FakeServer server;
  for (const std::string command :
       {"EXPIRE k 0", "EXPIRE k -1", "PEXPIREAT k 5", "EXPIREAT k -5"}) {
    server.ask("SET k v");
    CHECK(server.ask(command) == ":1\r\n");
    CHECK(server.ask("GET k") == "$-1\r\n");
  }
}

TEST_CASE("EXPIRE obeys NX, XX, GT and LT") {
  FakeServer server;
  server.ask("SET k v");
  CHECK(server.ask("EXPIRE k 10 XX") == ":0\r\n");
  CHECK(server.ask("EXPIRE k 10 GT") == ":0\r\n");  // A key without expiry counts as later.
  CHECK(server.ask("EXPIRE k 10 NX") == ":1\r\n");
  CHECK(server.ask("EXPIRE k 20 NX") == ":0\r\n");
  CHECK(server.ask("EXPIRE k 10 GT") == ":0\r\n");
  CHECK(server.ask("EXPIRE k 11 gt xx") == ":1\r\n");
  CHECK(server.ask("EXPIRE k 11 LT") == ":0\r\n");
  CHECK(server.ask("EXPIRE k 9 LT") == ":1\r\n");
  CHECK(server.ask("TTL k") == ":9\r\n");
  server.ask("PERSIST k");
  CHECK(server.ask("EXPIRE k 9 LT") == ":1\r\n");
}

TEST_CASE("EXPIRE refuses invalid arguments with the errors of Redis") {
  FakeServer server;
  server.ask("SET k v");
  CHECK(server.ask("EXPIRE k 1 NX GT") ==
        "-ERR NX and XX, GT or LT options at the same time are not compatible\r\n");
  CHECK(server.ask("EXPIRE k 1 GT LT") ==
        "-ERR GT and LT options at the same time are not compatible\r\n");
  CHECK(server.ask("EXPIRE k 1 AB") == "-ERR Unsupported option AB\r\n");
  CHECK(server.ask("EXPIRE k x") == "-ERR value is not an integer or out of range\r\n");
  CHECK(server.ask("EXPIRE k 9223372036854775807") ==
        "-ERR invalid expire time in 'expire' command\r\n");
  CHECK(server.ask("PEXPIREAT none 9223372036854775807") == ":0\r\n");
  CHECK(server.ask("PEXPIRE k -9223372036854775808") ==
        "-ERR invalid expire time in 'pexpire' command\r\n");
  CHECK(server.ask("TTL k") == ":-1\r\n");
}

TEST_CASE("OBJECT and MEMORY reply as tools expect it") {
  FakeServer server;
  server.ask("SET n 12");
  server.ask_words({"SET", "short", std::string(44, 'x')});
  server.ask_words({"SET", "long", std::string(45, 'x')});
  CHECK(server.ask("OBJECT ENCODING n") == bulk("int"));
  CHECK(server.ask("OBJECT ENCODING short") == bulk("embstr"));
  CHECK(server.ask("OBJECT encoding long") == bulk("raw"));
  CHECK(server.ask("OBJECT ENCODING none") == "$-1\r\n");
  CHECK(server.ask("OBJECT FREQ n").starts_with("-ERR An LFU maxmemory policy is not selected"));
  CHECK(server.ask("MEMORY USAGE n").starts_with(":"));
  CHECK(server.ask("MEMORY USAGE n SAMPLES 0").starts_with(":"));
  CHECK(server.ask("MEMORY USAGE n FOO") == "-ERR syntax error\r\n");
}

}
}
