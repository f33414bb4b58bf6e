#include <doctest/doctest.h>

#include "api/legacy.h"
#include "resp/dispatch/operations.h"
#include "unit/resp/fake_node.h"

namespace starling::resp::commands_membership_test {
namespace {

using testing::FakeServer;

TEST_CASE("FORGET, MEET and BACKUP pass on their argument and reply with the text of the node") {
  FakeServer server;
  CHECK(server.ask("STARLING FORGET edge-d") == "$13\r\nFORGET edge-d\r\n");
  CHECK(server.ask("STARLING FORGET edge-d expel") == "$19\r\nFORGET edge-d EXPEL\r\n");
  CHECK(server.ask("STARLING FORGET edge-d now").starts_with("-ERR usage"));
  CHECK(server.ask("STARLING MEET host:1") == "$11\r\nMEET host:1\r\n");
  CHECK(server.ask("STARLING BACKUP /b/monday") == "$16\r\nBACKUP /b/monday\r\n");
  CHECK(server.ask("STARLING BACKUP") == "$7\r\nBACKUP \r\n");
  CHECK(server.ask("STARLING ROTATEKEY") == "$6\r\nROTATE\r\n");
  CHECK(server.ask("STARLING REPORT 60") == "$9\r\nREPORT 60\r\n");
  CHECK(server.ask("STARLING REPORT 43201").starts_with("-ERR usage"));
  server.node.obeys = false;
  CHECK(server.ask("STARLING FORGET edge-d") == "-ERR FORGET edge-d\r\n");
}

TEST_CASE("an address without a port and a relative directory are refused") {
  FakeServer server;
  CHECK(
      server.ask("STARLING MEET host").starts_with("-ERR invalid address: expected the HOST:PORT"));
  CHECK(server.ask("STARLING MEET " + std::string(300, 'h') + ":1")
            .starts_with("-ERR invalid address"));
  CHECK(server.ask("STARLING BACKUP monday").starts_with("-ERR a backup needs an absolute path"));
}

TEST_CASE("INVITE takes a number of uses and a duration, and JOIN the line that it returns") {
  FakeServer server;
  CHECK(server.ask("STARLING INVITE") == "$10\r\n1 for 3600\r\n");
  CHECK(server.ask("STARLING INVITE USES 7 SECONDS 60") == "$8\r\n7 for 60\r\n");
  for (const std::string wrong : {"USES", "USES 0", "USES 4097", "SECONDS x", "TWICE 2"}) {
    CHECK(server.ask("STARLING INVITE " + wrong).starts_with("-ERR usage: "));
  }
  const auto line = identity::to_line({.cluster = {7},
                                       .key = std::string(32, 'k'),
                                       .pass = std::string(32, 'p'),
                                       .addresses = {"host:1"}});
  CHECK(server.ask("STARLING JOIN " + line) == "$11\r\nJOIN host:1\r\n");
  CHECK(server.ask("STARLING JOIN " + line.substr(1)).contains("copy the whole line"));
  CHECK(server.ask("STARLING JOIN " + line + " KEEPDATA") == "$17\r\nKEEP, JOIN host:1\r\n");
}

TEST_CASE("a sentence comes with its code only after CLIENT REPLY CODES") {
  FakeServer server;
  const std::string plain = "$10\r\n1 for 3600\r\n";
  server.node.admin_code = node::AdminResult::Code::proposed;
  CHECK(server.ask("STARLING INVITE") == plain);
  CHECK(server.ask("CLIENT REPLY CODES") == "+OK\r\n");
  CHECK(server.ask("STARLING INVITE") == "*3\r\n" + plain + "$8\r\nproposed\r\n$0\r\n\r\n");
  server.node.admin_code = node::AdminResult::Code::other;
  CHECK(server.ask("STARLING INVITE") == plain);
}

TEST_CASE("starling import recognises the errors about a record that cannot be overwritten") {
  for (const auto why : {node::Refusal::corrupt, node::Refusal::record_ahead})
    CHECK(api::from_legacy_text(text_of(node::Refused{why})).code.text == "unwritable_record");
}

TEST_CASE("the error about a corrupt record says what to do where no repair will come") {
  CHECK(text_of(node::Refused{node::Refusal::corrupt}).contains("write the key again"));
}

TEST_CASE("commands that change the node need the unix socket, a password, or trusted clients") {
  FakeServer server;
  server.service.settings.trusts_clients = false;
  for (const std::string command : {"INVITE", "FREEZE", "FORGET a", "BACKUP /b", "ADOPT YES"}) {
    CHECK(server.ask("STARLING " + command).starts_with("-NOPERM "));
  }
  CHECK(server.ask("STARLING STATUS").starts_with("$"));
  server.service.settings.users = Users{"secret"};
  CHECK(server.ask("AUTH secret") == "+OK\r\n");
  CHECK(server.ask("STARLING FORGET a") == "$8\r\nFORGET a\r\n");
}

}
}
