#include <doctest/doctest.h>

#include <string>

#include "unit/resp/fake_node.h"

namespace starling::resp::commands_starling_test {
namespace {

using testing::bulk;
using testing::FakeServer;
using testing::noon_ms;

core::RecordHead head(std::uint64_t ms, std::uint64_t origin, bool tombstone = false) {
  return {.stamp = {core::Hlc::from_ms(ms), core::NodeId{origin}}, .tombstone = tombstone};
}

node::MemberStatus member(std::uint64_t id, const std::string& name) {
  node::MemberStatus made;
  made.id = core::NodeId{id};
  made.name = name;
  return made;
}

void give_two_members(FakeServer& server) {
  server.node.status.id = core::NodeId{1};
  server.node.status.name = "edge-a";
  server.node.status.members = {member(1, "edge-a"), member(2, "edge-b")};
  server.node.status.members[0].is_self = true;
}

void give_a_difference(FakeServer& server) {
  const auto changed = head(noon_ms - 500, 2).stamp;
  const diff::Entry entry{.key = core::encode_key("\xff", 3),
                          .kind = diff::Kind::deleted,
                          .winner = diff::Winner::b,
                          .changed = changed.hlc,
                          .a = {.type = crdt::Type::hash, .elements = 2},
                          .b = {.changed = changed}};
  const diff::Summary summary{
      .a_name = "edge-a", .b_name = "edge-b", .groups = {{.kinds = {0, 0, 1}}}};
  server.node.comparison = {diff::Page{{entry}, 1, 7}, diff::Page{{}, 1, 9, summary}};
}

const std::string differ_line =
    R"({"type":"key","db":3,"key_b64":"/w==","kind":"deleted","winner":"b","age_ms":500,)"
    R"("a":{"type":"hash","elements":2},)"
    R"("b":{"type":"none","hlc":"1799999999500+0","origin":"edge-b"}})";

TEST_CASE("DIFF replies with one array, the summary last") {
  FakeServer server;
  give_two_members(server);
  give_a_difference(server);
  const auto heard = server.ask("STARLING DIFF edge-b");
  CHECK(heard.starts_with("*2\r\n" + bulk(differ_line)));
  CHECK(heard.contains(R"("a":"edge-a","b":"edge-b","equal":false,"keys_differ":1,)"));
  CHECK(server.node.compared == diff::Query{.entries_max = 100});
}

TEST_CASE("DIFF accepts options and names in any order") {
  FakeServer server;
  give_two_members(server);
  give_a_difference(server);
  server.ask("STARLING DIFF PREFIX cfg LIMIT 1 edge-a DB 3 edge-b EXCLUDE cfg:x WITHVALUES");
  CHECK(server.node.compared == diff::Query{3, {{"cfg", false}, {"cfg:x", true}}, 1, true});
  CHECK(server.ask("STARLING DIFF edge-b DB 16") == "-ERR DB index is out of range\r\n");
  CHECK(server.ask("STARLING DIFF edge-b LIMIT x") ==
        "-ERR value is not an integer or out of range\r\n");
  CHECK(server.ask("STARLING DIFF LIMIT 1") == "-ERR syntax error\r\n");
}

TEST_CASE("DIFF compares from this node, from the first of two names, or from the node in FROM") {
  FakeServer server;
  give_two_members(server);
  give_a_difference(server);
  const auto from = [&server](const std::string& line) {
    server.node.compared_from = "(not asked)";
    server.ask(line);
    return server.node.compared_from;
  };
  CHECK(from("STARLING DIFF edge-b") == "");
  CHECK(from("STARLING DIFF edge-b edge-c") == "edge-b");
  CHECK(from("STARLING DIFF FROM edge-b edge-c") == "edge-b");
  CHECK(from("STARLING DIFF edge-c LIMIT 1 from edge-b") == "edge-b");
  CHECK(server.ask("STARLING DIFF a b c") == "-ERR syntax error\r\n");
  CHECK(server.ask("STARLING DIFF FROM a b c") == "-ERR syntax error\r\n");
  CHECK(server.ask("STARLING DIFF FROM a") == "-ERR syntax error\r\n");
}

TEST_CASE("DIFF PAGED replies with one page, and DIFFNEXT with the next") {
  FakeServer server;
  give_two_members(server);
  give_a_difference(server);
  const auto last = server.node.comparison.back();
  server.node.comparison.pop_back();
  CHECK(server.ask("STARLING DIFF edge-b PAGED") ==
        "*2\r\n" + bulk(differ_line) + bulk(R"({"type":"progress","keys":1,"records":7})"));
  server.node.comparison = {last};
  CHECK(server.ask("STARLING DIFFNEXT").contains(R"("type":"summary")"));
}

TEST_CASE("the summary of DIFF says why a comparison failed") {
  FakeServer server;
  server.node.comparison = {diff::Page{.summary = diff::Summary{"edge-z is not a member"}}};
  const auto heard = server.ask("STARLING DIFF edge-z");
  CHECK(heard.find("\"equal\":false") != std::string::npos);
  CHECK(heard.find("\"failure\":\"edge-z is not a member\"") != std::string::npos);
}

TEST_CASE("CHECK is equal when every other member is alive and was equal when last compared") {
  FakeServer server;
  give_two_members(server);
  server.node.status.root = merkle::Summary{};
  const auto is_equal = [&server] {
    return server.ask("STARLING CHECK").find("\"equal\":true") != std::string::npos;
  };
  CHECK_FALSE(is_equal());
  auto& peer = server.node.status.members[1];
  peer.equal_at = core::Cut{77};
  CHECK(is_equal());
  CHECK(server.ask("STARLING CHECK").find("\"equal_at\":77") != std::string::npos);
  peer.differs = true;
  CHECK(server.ask("STARLING CHECK").find(R"("why":"differs")") != std::string::npos);
  peer.differs = false;
  peer.state = membership::MemberState::dead;
  CHECK(server.ask("STARLING CHECK").find(R"("why":"dead")") != std::string::npos);
  peer.state = membership::MemberState::left;
  CHECK_FALSE(is_equal());
}

TEST_CASE("STATUS and MEMBERS reply with JSON") {
  FakeServer server;
  give_two_members(server);
  const auto status = server.ask("STARLING STATUS");
  CHECK(status.find(R"({"type":"status","id":"0000000000000001","name":"edge-a")") !=
        std::string::npos);
  CHECK(status.find(R"("root":null)") != std::string::npos);
  CHECK(server.ask("starling members").find(R"("name":"edge-b")") != std::string::npos);
}

TEST_CASE("STATUS shows the horizon and the member that holds it back") {
  FakeServer server;
  give_two_members(server);
  const auto says = [&server](const std::string& part) {
    return server.ask("STARLING STATUS").find(part) != std::string::npos;
  };
  CHECK(says(R"("horizon":"0+0","horizon_held_by":null)"));
  CHECK(says(R"("horizon_age_ms":null)"));
  CHECK(says(R"("current":true)"));
  auto& status = server.node.status;
  status.is_current = false;
  status.horizon = core::Hlc::from_ms(90'000);
  status.horizon_age = std::chrono::seconds{7};
  status.held_by = node::HorizonHolder{{2}, "edge-b", {80}, std::chrono::seconds{9}};
  status.rescued_records = 3;
  status.is_joiner = true;
  status.former_origin = {0xabc};
  CHECK(says(R"("horizon_age_ms":7000)"));
  CHECK(says(R"("horizon":"90000+0",)"
             R"("horizon_held_by":{"id":"0000000000000002","name":"edge-b","acknowledged":80,)"
             R"("held_ms":9000,"advice":")"));
  CHECK(says(R"("current":false)"));
  CHECK(says(R"("rescued_records":3)"));
  CHECK(says(R"("rejoining":true)"));
  CHECK(says(R"("former_id":"0000000000000abc")"));
  const auto info = server.ask("INFO starling");
  CHECK(info.contains("horizon_held_by:edge-b\r\n"));
  CHECK(info.contains("horizon_held_ms:9000\r\n"));
  CHECK(server.ask("STARLING METRICS")
            .contains(R"({"name":"horizon_held_ms","value":9000,"unit":"ms",)"
                      R"("metric":"starling_horizon_held_seconds",)"));
}

TEST_CASE("ACK sets when writes are answered; FREEZE and THAW reach the node") {
  FakeServer server;
  server.ask("SET a 1");
  CHECK(server.node.last_ack == node::Ack::fast);
  CHECK(server.ask("STARLING ACK durable") == "+OK\r\n");
  server.ask("SET a 1");
  CHECK(server.node.last_ack == node::Ack::durable);
  CHECK(server.ask("STARLING ACK perhaps") == "-ERR syntax error\r\n");
  CHECK(server.ask("STARLING FREEZE") == "+OK\r\n");
  CHECK(server.ask("STARLING THAW") == "+OK\r\n");
  CHECK(server.node.acts ==
        std::vector{node::LocalAdmin::Act::freeze, node::LocalAdmin::Act::thaw});
  CHECK(server.ask("STARLING HELP nonsense") ==
        "-ERR unknown help topic; the topics are: counters, types\r\n");
  CHECK(server.ask("STARLING FOO") == "-ERR unknown subcommand 'FOO'. Try STARLING HELP.\r\n");
}

}
}
