#include <doctest/doctest.h>

#include <set>
#include <string>

#include "core/limits.h"
#include "resp/dispatch/cursors.h"
#include "resp/limits.h"
#include "resp/protocol/texts.h"
#include "unit/resp/fake_node.h"

namespace starling::resp::commands_scan_test {
namespace {

using testing::bulk;
using testing::FakeServer;

void fill(FakeServer& server, int count) {
  for (int i = 0; i < count; ++i) server.node.put_user("key:" + std::to_string(i), "v");
}

// Parses a reply of SCAN: returns the cursor and adds the keys to `keys`.
std::string read_page(const std::string& reply, std::set<std::string>& keys) {
  std::vector<std::string> words;
  for (std::size_t at = reply.find('$'); at < reply.size();) {
    const auto end = reply.find("\r\n", at);
    if (reply[at] != '$') {
      at = end + 2;
      continue;
    }
    const auto length = std::stoul(reply.substr(at + 1, end - at - 1));
    words.push_back(reply.substr(end + 2, length));
    at = end + 2 + length + 2;
  }
  for (std::size_t i = 1; i < words.size(); ++i) keys.insert(words[i]);
  return words.at(0);
}

TEST_CASE("SCAN returns every key once and ends with cursor 0") {
  FakeServer server;
  fill(server, 95);
  std::set<std::string> keys;
  std::string cursor = "0";
  int pages = 0;
  do {
    cursor = read_page(server.ask("SCAN " + cursor), keys);
    ++pages;
  } while (cursor != "0");
  CHECK(keys.size() == 95);
  CHECK(pages == 10);
}

TEST_CASE("a pattern that takes long is matched in several steps, and no key is left out") {
  FakeServer server;
  for (int i = 10; i < 30; ++i) {
    server.node.put_user(std::string(4000, 'a') + std::to_string(i), "v");
  }
  const auto pattern = "*" + std::string(1000, 'a') + "*5";
  std::set<std::string> keys;
  std::string cursor = "0";
  int pages = 0;
  do {
    const auto page = server.ask_words({"SCAN", cursor, "MATCH", pattern, "COUNT", "4000"});
    cursor = read_page(page, keys);
    ++pages;
  } while (cursor != "0");
  CHECK(keys.size() == 2);
  CHECK(pages == 20);
  CHECK(server.ask_words({"KEYS", pattern}).starts_with("*2\r\n"));
  CHECK(server.ask_words({"KEYS", std::string(1025, 'a')}) ==
        "-" + std::string{texts::pattern_too_long} + "\r\n");
}

TEST_CASE("SCAN supports MATCH, COUNT and TYPE") {
  FakeServer server;
  fill(server, 30);
  server.node.put_user("other", "v");
  std::set<std::string> keys;
  CHECK(read_page(server.ask("SCAN 0 COUNT 100 MATCH key:1*"), keys) == "0");
  CHECK(keys.size() == 11);
  keys.clear();
  CHECK(read_page(server.ask("SCAN 0 MATCH *the* COUNT 1000 TYPE string"), keys) == "0");
  CHECK(keys == std::set<std::string>{"other"});
  CHECK(server.ask("SCAN 0 TYPE hash") == "*2\r\n$1\r\n0\r\n*0\r\n");
  CHECK(server.ask("SCAN 0 COUNT 0") == "-ERR syntax error\r\n");
  CHECK(server.ask("SCAN 0 COUNT x") == "-ERR value is not an integer or out of range\r\n");
  CHECK(server.ask("SCAN 0 COUNT") == "-ERR syntax error\r\n");
  CHECK(server.ask("SCAN 0 FOO 1") == "-ERR syntax error\r\n");
}

TEST_CASE(
    "a cursor can be used again, and one that this node does not remember is the node's to find") {
  FakeServer server;
  CHECK(server.ask("SCAN x") == "-ERR invalid cursor\r\n");
  CHECK(server.ask("SCAN -1") == "-ERR invalid cursor\r\n");
  fill(server, 30);
  std::set<std::string> keys;
  const auto cursor = read_page(server.ask("SCAN 0"), keys);
  std::set<std::string> once;
  std::set<std::string> again;
  read_page(server.ask("SCAN " + cursor), once);
  read_page(server.ask("SCAN " + cursor), again);
  CHECK(once == again);
  CHECK(server.node.scanned_from == 0);
  for (std::size_t i = 1; i <= resp::limits::cursors_max; ++i) {
    server.service.cursors.remember(i, {"a", "b"});
  }
  server.ask("SCAN " + cursor);
  CHECK(std::to_string(server.node.scanned_from) == cursor);
}

TEST_CASE("a step goes on until it has found COUNT keys, or has looked at many records") {
  FakeServer server;
  fill(server, 1000);
  server.node.put_user("wanted", "v");
  std::set<std::string> keys;
  CHECK(read_page(server.ask("SCAN 0 MATCH *wanted*"), keys) == "0");
  CHECK(keys == std::set<std::string>{"wanted"});
}

TEST_CASE("the memory of cursors is bounded, too") {
  Cursors cursors;
  cursors.remember(5, {std::string(8000, 'a'), "b"});
  CHECK(cursors.find(5)->begin.size() == 8000);
  for (std::uint64_t i = 0; i < 1000; ++i)
    cursors.remember(1000 + i, {std::string(8000, 'a'), "b"});
  CHECK_FALSE(cursors.find(5).has_value());
  CHECK_FALSE(cursors.find(0).has_value());
}

TEST_CASE("KEYS scans all keys in steps") {
  FakeServer server;
  const auto count = core::limits::scan_records_max + 10;
  fill(server, static_cast<int>(count));
  CHECK(server.ask("KEYS *").starts_with("*" + std::to_string(count) + "\r\n"));
  CHECK(server.ask("KEYS key:12") == "*1\r\n" + bulk("key:12"));
  CHECK(server.ask("KEYS none*") == "*0\r\n");
}

TEST_CASE("a listing fails if it meets a key that has expired too early") {
  FakeServer server;
  server.node.put_user("price", "v");
  server.node.put_user("session", "v");
  server.node.expired_early.insert(core::encode_key("session"));
  for (const std::string command : {"SCAN 0", "SCAN 0 TYPE hash", "KEYS *", "RANDOMKEY"}) {
    CHECK(server.ask(command).contains("has expired too early here"));
  }
  CHECK(server.ask("KEYS p*") == "*1\r\n$5\r\nprice\r\n");
}

TEST_CASE("commands after a scan wait for it") {
  FakeServer server;
  server.node.put_user("a", "v");
  CHECK(server.say(FakeServer::encode({"KEYS", "*"}) + FakeServer::encode({"SET", "b", "v"}) +
                   FakeServer::encode({"KEYS", "*"})) ==
        "*1\r\n" + bulk("a") + "+OK\r\n*2\r\n" + bulk("a") + bulk("b"));
}

TEST_CASE("FLUSHALL deletes every key, if it is allowed") {
  FakeServer closed;
  CHECK(closed.ask("FLUSHALL") ==
        "-ERR FLUSHALL is disabled; set resp.allow_flush to enable it\r\n");
  RespSettings settings;
  settings.allow_flush = true;
  FakeServer server{settings};
  fill(server, 1300);
  CHECK(server.ask("FLUSHALL ASYNC") == "+OK\r\n");
  CHECK(server.ask("KEYS *") == "*0\r\n");
  CHECK(server.ask("FLUSHDB FOO") == "-ERR syntax error\r\n");
}

}
}
