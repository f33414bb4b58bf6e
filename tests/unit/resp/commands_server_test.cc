#include <doctest/doctest.h>

#include <string>

#include "unit/resp/fake_node.h"

namespace starling::resp::commands_server_test {
namespace {

using testing::bulk;
using testing::FakeServer;

bool has(const std::string& text, const std::string& line) {
  return text.find(line + "\r\n") != std::string::npos;
}

TEST_CASE("during the first sync clients can connect, but get no data") {
  FakeServer server;
  server.node.is_loading = true;
  for (const std::string line :
       {"GET k", "SET k v NX", "DBSIZE", "SCAN 0", "KEYS *", "RANDOMKEY", "BLPOP k 0",
        "XREAD BLOCK 0 STREAMS k 0", "EVAL return 0", "WATCH k", "FLUSHALL", "PING"}) {
    CHECK_MESSAGE(server.ask(line).starts_with("-LOADING "), line);
  }
  for (const std::string line :
       {"HELLO 2", "SELECT 1", "CLIENT SETNAME a", "INFO", "STARLING STATUS", "MULTI"}) {
    CHECK_MESSAGE(!server.ask(line).starts_with("-"), line);
  }
  CHECK(server.ask("SET k v").starts_with("-LOADING "));
  SUBCASE("EXEC comes during the sync") {}
  SUBCASE("EXEC comes after it") { server.node.is_loading = false; }
  CHECK(server.ask("EXEC").starts_with("-EXECABORT "));
}

TEST_CASE("INFO says why commands get LOADING") {
  FakeServer server;
  auto& status = server.node.status;
  status.is_index_loaded = false;
  CHECK(has(server.ask("info"), "loading_reason:opening_store"));
  status.is_index_loaded = true;
  CHECK(has(server.ask("info"), "loading_reason:waiting_for_cluster"));
  status.readiness = node::Readiness::loading;
  status.roster_members = 1;
  CHECK(has(server.ask("info"), "loading_reason:waiting_for_cluster"));
  status.roster_members = 2;
  CHECK(has(server.ask("info"), "loading_reason:first_sync"));
  status.readiness = node::Readiness::ready;
  CHECK_FALSE(server.ask("info").contains("loading_reason"));
  status.write_refusal = node::Refusal::new_id;
  CHECK(has(server.ask("info"), "loading_reason:restarting"));
}

TEST_CASE("INFO contains the fields that clients read") {
  FakeServer server;
  CHECK(has(server.ask("info"), "loading:1"));
  server.node.status.readiness = node::Readiness::ready;
  server.node.status.keys[0] = 7;
  server.node.status.expiring_records[0] = 3;
  server.node.status.cached_record_bytes = 345'678;
  server.node.daemon.resident_bytes = 12'345'678;
  server.node.daemon.store_cache_bytes = 2'000'000;
  server.node.status.counters.expired = 5;
  server.node.status.name = "edge-a";
  const auto info = server.ask("INFO");
  for (const std::string line :
       {"loading:0", "async_loading:0", "redis_version:8.0.0", "redis_mode:standalone",
        "role:master", "db0:keys=7,expires=3,avg_ttl=0", "# Starling", "node_name:edge-a",
        "used_memory:10000000", "used_memory_rss:12345678", "expired_keys:5", "maxclients:1000",
        "maxmemory_policy:noeviction"}) {
    CAPTURE(line);
    CHECK(has(info, line));
  }
  CHECK_FALSE(has(info, "# Commandstats"));
}

TEST_CASE("INFO accepts several section names, ignoring case") {
  FakeServer server;
  const auto info = server.ask("INFO Server CLIENTS nonsense");
  CHECK(has(info, "# Server"));
  CHECK(has(info, "connected_clients:1"));
  CHECK_FALSE(has(info, "# Memory"));
  CHECK(server.ask("INFO nonsense") == bulk(""));
  CHECK(has(server.ask("INFO everything"), "# Commandstats"));
}

TEST_CASE("INFO counts commands, errors, hits and misses") {
  FakeServer server;
  server.ask("SET a 1");
  server.ask("GET a");
  server.ask("GET b");
  server.ask("GET");
  server.ask("SET a 1 FOO");
  server.ask("FOO");
  const auto info = server.ask("INFO all");
  CHECK(has(info, "keyspace_hits:1"));
  CHECK(has(info, "keyspace_misses:1"));
  CHECK(has(info, "total_commands_processed:7"));
  CHECK(has(info, "errorstat_ERR:count=3"));
  CHECK(info.find("cmdstat_get:calls=2,usec=") != std::string::npos);
  CHECK(info.find(",rejected_calls=1,failed_calls=0\r\n") != std::string::npos);
  CHECK(info.find(",rejected_calls=0,failed_calls=1\r\n") != std::string::npos);
  CHECK(server.ask("CONFIG RESETSTAT") == "+OK\r\n");
  CHECK(has(server.ask("INFO stats"), "keyspace_hits:0"));
}

TEST_CASE("CONFIG GET returns the settings that clients of Redis read") {
  FakeServer server;
  CHECK(server.ask("CONFIG GET save") == "*2\r\n" + bulk("save") + bulk(""));
  CHECK(server.ask("config get DATABASES appendonly") ==
        "*4\r\n" + bulk("appendonly") + bulk("yes") + bulk("databases") + bulk("16"));
  CHECK(server.ask("CONFIG GET maxmemory*") == "*4\r\n" + bulk("maxmemory") + bulk("100663296") +
                                                   bulk("maxmemory-policy") + bulk("noeviction"));
  CHECK(server.ask("CONFIG GET nonsense") == "*0\r\n");
  CHECK(server.ask("CONFIG SET save x").contains("settings are read from starling.toml"));
  CHECK(server.ask("CONFIG FOO") == "-ERR unknown subcommand 'FOO'. Try CONFIG HELP.\r\n");
}

TEST_CASE("SLOWLOG and LATENCY have nothing to report, in the formats of Redis") {
  FakeServer server;
  for (const std::string command :
       {"SLOWLOG GET", "SLOWLOG GET 128", "LATENCY LATEST", "LATENCY HISTORY command",
        "LATENCY HISTOGRAM", "LATENCY HISTOGRAM get set"}) {
    CAPTURE(command);
    CHECK(server.ask(command) == "*0\r\n");
  }
  CHECK(server.ask("SLOWLOG LEN") == ":0\r\n");
  CHECK(server.ask("SLOWLOG RESET") == "+OK\r\n");
  CHECK(server.ask("LATENCY RESET") == ":0\r\n");
}

TEST_CASE("TIME, DBSIZE and MODULE LIST reply as Redis does") {
  FakeServer server;
  server.node.now += 250;
  CHECK(server.ask("TIME") == "*2\r\n" + bulk("1800000000") + bulk("250000"));
  server.node.status.keys[0] = 12;
  CHECK(server.ask("DBSIZE") == ":12\r\n");
  CHECK(server.ask("MODULE LIST") == "*0\r\n");
}

}
}
