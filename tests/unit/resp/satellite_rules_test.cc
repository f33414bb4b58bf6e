#include <doctest/doctest.h>

#include <string>

#include "resp/dispatch/command_table.h"
#include "resp/dispatch/permissions.h"
#include "unit/resp/fake_node.h"

namespace starling::resp::satellite_rules_test {
namespace {

const std::string loading = "-LOADING Redis is loading the dataset in memory\r\n";

// Its client is the operator, whom no ACL restricts.
struct Shop : testing::FakeServer {
  Shop() : FakeServer{{}, Via::unix_socket} {
    service.is_satellite = node.is_satellite = true;
    node.scope = {.name = "shops", .read = {"price:", "to:s17:"}, .local_databases = 0b110};
    node.put_user("price:1", "99");
    node.writes = 0;
  }

  std::string eval(const std::string& script) { return ask_words({"EVAL", script, "0"}); }
  // The fake node has no collections, so some commands cannot run on it.
  std::string refusal(const std::string& line, core::Space database = 0) {
    const auto words = words_of(line);
    const auto found = look_up(words, service.settings, nullptr, database);
    REQUIRE(found.has_arity);
    return satellite_refusal(world, *found.command, words, database);
  }
};

std::string cannot(const std::string& action) {
  return "NOPERM this satellite cannot " + action + " (scope shops)";
}
std::string denied(const std::string& action) { return "-" + cannot(action) + "\r\n"; }

}

TEST_CASE("a satellite answers a key outside its scope with an error, never with nil") {
  Shop shop;
  CHECK(shop.ask("GET price:1") == testing::bulk("99"));
  CHECK(shop.ask("GET price:2") == "$-1\r\n");
  CHECK(shop.ask("GET to:s18:x") == denied("read 'to:s18:x'"));
  CHECK(shop.ask("MGET price:1 price") == denied("read 'price'"));
  CHECK(shop.ask("EXISTS cost:1") == denied("read 'cost:1'"));
  CHECK(shop.ask("WATCH cost:1") == denied("read 'cost:1'"));
  CHECK(shop.ask("XREAD BLOCK 0 STREAMS price:log log $ $") == denied("read 'log'"));
  CHECK(shop.ask("STARLING BACKLOG log") == denied("read 'log'"));
  CHECK(shop.ask("SELECT 3") == "+OK\r\n");
  CHECK(shop.ask("GET price:1") ==
        "-" + cannot("read 'price:1'") + "; database 3 is not in that scope\r\n");
}

TEST_CASE("no command that writes can change a mirrored key") {
  Shop shop;
  for (const auto& command : command_table()) {
    if (!command.has(flag_write) || command.has(flag_script)) continue;
    CAPTURE(command.name);
    if (command.name.starts_with("georadius") || command.name == "copy") continue;  // See below.
    std::vector<core::Bytes> words(9, "price:1");
    if (command.keys.count_at != 0) words[static_cast<std::size_t>(command.keys.count_at)] = "1";
    if (command.has(flag_streams)) words[6] = "streams";
    CHECK(satellite_refusal(shop.world, command, words, 0).starts_with("NOPERM this satellite "));
  }
  CHECK(shop.ask("SET price:1 1") == denied("write 'price:1'"));
  CHECK(shop.ask("BLPOP price:jobs 0") == denied("write 'price:jobs'"));
  CHECK(shop.node.writes == 0);
}

TEST_CASE("a satellite checks the keys that options and other databases bring in") {
  Shop shop;
  CHECK(shop.refusal("COPY price:1 mine DB 1").empty());
  CHECK(shop.refusal("COPY price:1 price:2") == cannot("write 'price:2'"));
  CHECK(shop.refusal("COPY cost:1 mine DB 1") == cannot("read 'cost:1'"));
  CHECK(shop.refusal("COPY mine price:1 DB 2 REPLACE DB 0", 1) == cannot("write 'price:1'"));
  CHECK(shop.refusal("MOVE price:1 1") == cannot("write 'price:1'"));
  CHECK(shop.refusal("MOVE price:1 0", 1) == cannot("write 'price:1'"));
  CHECK(shop.refusal("MOVE mine 2", 1).empty());
  CHECK(shop.refusal("GEORADIUS price:geo 0 0 1 km").empty());
  CHECK(shop.refusal("GEORADIUS price:geo 0 0 1 km STORE price:x") == cannot("write 'price:x'"));
}

TEST_CASE("consumer groups work only in local databases") {
  Shop shop;
  for (const auto* const line : {"XGROUP CREATE price:log g $", "XACK price:log g 1-0",
                                 "XREADGROUP GROUP g c STREAMS price:log >"}) {
    CHECK(shop.refusal(line) == cannot("write 'price:log'"));
    CHECK(shop.refusal(line, 1).empty());
  }
  CHECK(shop.refusal("XREAD STREAMS price:log 0").empty());
}

TEST_CASE("a key outside the scope dooms a transaction, in the database that it will run in") {
  Shop shop;
  shop.ask("MULTI");
  shop.ask("SELECT 1");
  CHECK(shop.ask("SET mine 1") == "+QUEUED\r\n");
  shop.ask("SELECT 0");
  CHECK(shop.ask("GET mine") == denied("read 'mine'"));
  CHECK(shop.ask("EXEC").starts_with("-EXECABORT"));
  CHECK(shop.node.writes == 0);
}

TEST_CASE("a queued command does not read a key that has left the scope meanwhile") {
  Shop shop;
  shop.ask("MULTI");
  shop.ask("GET to:s17:x");
  shop.node.scope->read.pop_back();
  CHECK(shop.ask("EXEC") == "*1\r\n" + denied("read 'to:s17:x'"));
}

TEST_CASE("a script that leaves the scope is stopped, and changes nothing") {
  Shop shop;
  CHECK(shop.eval("return redis.call('GET', 'price:1')") == testing::bulk("99"));
  CHECK(shop.eval("redis.pcall('GET', 'cost:1') return 1") == denied("read 'cost:1'"));
  CHECK(shop.eval("redis.call('SELECT', 1) redis.call('SET', 'mine', 1) redis.call('SELECT', 0) "
                  "redis.call('DEL', 'price:1')") == denied("write 'price:1'"));
  shop.ask("SELECT 1");
  CHECK(shop.ask("EXISTS mine") == ":0\r\n");
}

TEST_CASE("a prefix answers LOADING until it is downloaded, and so does a listing that covers it") {
  Shop shop;
  shop.node.loading_prefixes = {"to:s17:"};
  for (const auto* const line : {"GET to:s17:x", "MGET price:1 to:s17:x", "SCAN 0", "DBSIZE",
                                 "SCAN 0 COUNT 5 MATCH to:*", "KEYS to:s17:x*", "RANDOMKEY"}) {
    CAPTURE(line);
    CHECK(shop.ask(line) == loading);
  }
  CHECK(shop.eval("return redis.call('KEYS', '*')") == loading);
  CHECK(shop.ask("MGET to:s17:x cost:1") == denied("read 'cost:1'"));
  CHECK(shop.ask("SET to:s17:x 1") == denied("write 'to:s17:x'"));
  CHECK(shop.ask("KEYS price:*") == "*1\r\n" + testing::bulk("price:1"));
  shop.ask("SELECT 1");
  CHECK(shop.ask("DBSIZE") == ":0\r\n");
}

TEST_CASE("a satellite that does not know its scope yet answers LOADING for every key") {
  Shop shop;
  shop.node.scope.reset();
  for (const auto* const line : {"GET price:1", "SET mine 1", "SCAN 0", "FLUSHDB", "XPENDING a b",
                                 "STARLING AWAIT price: 1"}) {
    CAPTURE(line);
    CHECK(shop.ask(line) == loading);
  }
  CHECK(shop.ask("PING") == "+PONG\r\n");
}

TEST_CASE("FLUSHDB works in a local database without allow_flush, and nowhere else") {
  Shop shop;
  shop.ask("SELECT 1");
  shop.ask("SET mine 1");
  CHECK(shop.ask("FLUSHDB") == "+OK\r\n");
  CHECK(shop.ask("EXISTS mine") == ":0\r\n");
  shop.service.settings.allow_flush = true;
  CHECK(shop.ask("FLUSHALL").starts_with("-NOPERM this satellite cannot run FLUSHALL"));
  shop.ask("SELECT 0");
  CHECK(shop.ask("FLUSHDB") == denied("flush database 0, which is not local"));
}

TEST_CASE("STARLING AWAIT on a satellite needs a prefix under which keys can arrive") {
  Shop shop;
  CHECK(shop.refusal("STARLING AWAIT price:eu: 0").empty());
  CHECK(shop.refusal("STARLING AWAIT to: 0").empty());
  CHECK(shop.refusal("STARLING AWAIT cfg: 0") == cannot("read 'cfg:'"));
  shop.ask("SELECT 1");
  CHECK(shop.ask("STARLING AWAIT cfg: 0") == "+OK\r\n");
  CHECK(shop.node.awaits.empty());
}

TEST_CASE("a satellite never promises a second copy of a write") {
  Shop shop;
  CHECK(shop.ask("STARLING ACK 2").contains("no second host"));
  CHECK(shop.ask("STARLING ACK DURABLE") == "+OK\r\n");
}

TEST_CASE("a satellite refuses the commands of members, and says what to run instead") {
  Shop shop;
  CHECK(shop.ask("STARLING INVITE").contains("satellite; this command works only on a member"));
  CHECK(shop.refusal("STARLING DIFF upstream").empty());
  CHECK(shop.ask("STARLING BACKUP").contains("starling kv export --db N"));
  for (const auto& command : subcommands_of(*find_command("starling"))) {
    CAPTURE(command.name);
    const std::vector<core::Bytes> words(5, "price:");
    const bool is_refused = !satellite_refusal(shop.world, command, words, 0).empty();
    const bool is_allowed = command.name == "starling|join" || command.name == "starling|rescue" ||
                            command.name == "starling|leave" || command.name == "starling|adopt";
    if (command.has(flag_operator)) CHECK(is_refused != is_allowed);
  }
  CHECK(shop.refusal("STARLING VERIFY 0").empty());
}

}
