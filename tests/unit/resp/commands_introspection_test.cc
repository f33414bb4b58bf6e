#include <doctest/doctest.h>

#include <set>
#include <string>

#include "resp/dispatch/command_table.h"
#include "resp/dispatch/refusals.h"
#include "unit/resp/fake_node.h"

namespace starling::resp::commands_introspection_test {
namespace {

using testing::bulk;
using testing::FakeServer;

TEST_CASE("every row of the command table can be found and has a description") {
  std::set<std::string_view> names;
  for (const auto& row : command_table()) {
    CAPTURE(row.name);
    CHECK(find_command(row.name) == &row);
    CHECK(names.insert(row.name).second);
    CHECK_FALSE(row.summary.empty());
    CHECK_FALSE(row.group.empty());
    CHECK(row.arity != 0);
    CHECK(why_unsupported(row.name).has_value() == (row.has(flag_cluster) && !row.is_subcommand()));
    CHECK(std::holds_alternative<std::monostate>(row.handler) <= row.has(flag_container));
    if (row.is_subcommand()) CHECK(find_command(row.name.substr(0, row.name.find('|'))));
    // DBSIZE counts all keys and names none. Scripts name theirs while they run. Messages have
    // none.
    if (std::holds_alternative<DataHandler>(row.handler) && !row.has(flag_script)) {
      CHECK((row.keys.first > 0 || row.keys.count_at > 0 || row.has(flag_streams) ||
             row.name == "dbsize" || row.group == "pubsub"));
    }
    if (row.has(flag_per_node)) CHECK(row.has(flag_write));
  }
}

TEST_CASE("COMMAND shows arity, flags and keys") {
  FakeServer server;
  CHECK(server.ask("COMMAND INFO get nonsense") ==
        "*2\r\n*10\r\n" + bulk("get") +
            ":2\r\n*2\r\n+readonly\r\n+fast\r\n:1\r\n:1\r\n:1\r\n"
            "*3\r\n+@read\r\n+@string\r\n+@fast\r\n*0\r\n*0\r\n*0\r\n*-1\r\n");
  const auto count = server.ask("COMMAND COUNT");
  CHECK(server.ask("COMMAND").starts_with("*" + count.substr(1)));
  CHECK(server.ask("COMMAND LIST").starts_with("*" + count.substr(1)));
  CHECK(server.ask("COMMAND LIST FILTERBY PATTERN mset*") ==
        "*2\r\n" + bulk("mset") + bulk("msetnx"));
  CHECK(server.ask("COMMAND LIST FILTERBY FOO x") == "-ERR syntax error\r\n");
}

TEST_CASE("COMMAND DOCS marks the commands that are decided on one node alone") {
  FakeServer server;
  CHECK(server.ask("COMMAND DOCS nonsense") == "*0\r\n");
  const auto docs = server.ask("COMMAND DOCS get setnx");
  CHECK(docs.starts_with("*4\r\n" + bulk("get") + "*6\r\n" + bulk("summary")));
  CHECK(docs.find(std::string{per_node_note}) != std::string::npos);
  CHECK(server.ask("COMMAND DOCS get").find(std::string{per_node_note}) == std::string::npos);
  server.ask("HELLO 3");
  CHECK(server.ask("COMMAND DOCS client").starts_with("%1\r\n" + bulk("client") + "%4\r\n"));
}

TEST_CASE("COMMAND GETKEYS finds the keys among the arguments of a command") {
  FakeServer server;
  CHECK(server.ask("COMMAND GETKEYS MSET a 1 b 2") == "*2\r\n" + bulk("a") + bulk("b"));
  CHECK(server.ask("COMMAND GETKEYS del a b") == "*2\r\n" + bulk("a") + bulk("b"));
  CHECK(server.ask("COMMAND GETKEYS object encoding a") == "*1\r\n" + bulk("a"));
  CHECK(server.ask("COMMAND GETKEYS ZUNIONSTORE a 1 b WEIGHTS 2") ==
        "*2\r\n" + bulk("a") + bulk("b"));
  CHECK(server.ask("COMMAND GETKEYS ZMPOP 1 a MIN") == "*1\r\n" + bulk("a"));
  CHECK(server.ask("COMMAND GETKEYS ZMPOP 3 a MIN").starts_with("-ERR"));
  CHECK(server.ask("COMMAND GETKEYS PING") == "-ERR The command has no key arguments\r\n");
  CHECK(server.ask("COMMAND GETKEYS GET") ==
        "-ERR Invalid number of arguments specified for command\r\n");
  CHECK(server.ask("COMMAND GETKEYS nonsense") == "-ERR Invalid command specified\r\n");
}

}
}
