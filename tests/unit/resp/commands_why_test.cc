#include <doctest/doctest.h>

#include <string>

#include "core/limits.h"
#include "resp/protocol/texts.h"
#include "unit/resp/fake_node.h"

namespace starling::resp::commands_why_test {
namespace {

using testing::FakeServer;

}

TEST_CASE("WHY replies with the answers of the members, as one line of JSON") {
  FakeServer server;
  node::WhyReport report;
  report.rows = {{.id = core::NodeId{1},
                  .name = "edge-a",
                  .is_self = true,
                  .contact = node::WhyRow::Contact::answered,
                  .finding = {}}};
  server.node.why = report;
  const auto heard = server.ask("STARLING WHY cfg");
  CHECK(heard.find(R"({"type":"why","key":"cfg","equal":true,"rule":"no_record")") !=
        std::string::npos);
  CHECK(heard.find(R"({"name":"edge-a","id":"0000000000000001","self":true,"answer":"absent")") !=
        std::string::npos);
}

TEST_CASE("WHY refuses a missing or too long key, and passes on a refusal of the node") {
  FakeServer server;
  CHECK(server.ask("STARLING WHY") ==
        "-ERR wrong number of arguments for 'starling|why' command\r\n");
  CHECK(server.ask_words({"STARLING", "WHY", std::string(core::limits::key_bytes_max + 1, 'x')}) ==
        "-" + std::string{texts::key_too_large} + "\r\n");
  server.node.why = node::Refused{node::Refusal::loading};
  CHECK(server.ask("STARLING WHY k").starts_with("-LOADING "));
}

}
