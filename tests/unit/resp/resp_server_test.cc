#include "resp/resp_server.h"

#include <doctest/doctest.h>

#include <chrono>
#include <string>

#include "unit/net/caller.h"
#include "unit/resp/fake_node.h"

namespace starling::resp::resp_server_test {
namespace {

using namespace std::chrono_literals;
using net::testing::Caller;
using net::testing::run_until;
using testing::FakeServer;

// Has the time of a real loop, and counts cancelled calls.
struct TimedWorld final : testing::FakeWorld {
  TimedWorld(testing::FakeNode& node, net::EventLoop& on) : FakeWorld{node}, loop{on} {}
  core::Now now() const override { return loop.now(); }
  void submit(node::Event event) override {
    if (std::holds_alternative<node::LocalCancel>(event)) ++cancels;
    FakeWorld::submit(std::move(event));
  }

  net::EventLoop& loop;
  std::size_t cancels = 0;
};

// A server on real sockets with a fake node, whose answers arrive at the end of each turn.
class Fixture {
 public:
  explicit Fixture(RespSettings settings = {}) : server{loop, std::move(settings), world, world} {
    loop.on_turn_end([this] {
      if (is_silent) return false;
      for (auto& [to, answer] : std::exchange(node.answers, {})) to(std::move(answer));
      return false;
    });
    REQUIRE(server.listen_on(*net::SocketAddress::parse("127.0.0.1:0")).has_value());
  }
  ~Fixture() { loop.on_turn_end({}); }

  net::EventLoop loop;
  testing::FakeNode node;
  TimedWorld world{node, loop};
  bool is_silent = false;  // The node's answers are held back.
  RespServer server;
};

TEST_CASE("a client is served over TCP, also with a pipeline") {
  Fixture fixture;
  Caller caller{fixture.loop, fixture.server.tcp_port()};
  std::string pipeline;
  std::string expected;
  for (int i = 0; i < 10'000; ++i) {
    pipeline += FakeServer::encode({"SET", "k" + std::to_string(i), "v"});
    expected += "+OK\r\n";
  }
  CHECK(caller.say(pipeline, expected.size()) == expected);
  CHECK(caller.say(FakeServer::encode({"QUIT"}), 100) == "+OK\r\n");
  CHECK(caller.closed);
  CHECK(run_until(fixture.loop, [&] { return fixture.server.clients() == 0; }));
  CHECK(fixture.server.buffered_bytes() == 0);
}

TEST_CASE("a server is drained when all replies are sent, although idle clients stay connected") {
  Fixture fixture;
  Caller idle{fixture.loop, fixture.server.tcp_port()};
  Caller busy{fixture.loop, fixture.server.tcp_port()};
  CHECK(idle.say(FakeServer::encode({"PING"}), 7) == "+PONG\r\n");
  fixture.is_silent = true;
  REQUIRE(busy.stream->write(FakeServer::encode({"SET", "k", "v"})));
  REQUIRE(run_until(fixture.loop, [&] { return fixture.node.calls == 1; }));

  fixture.server.drain();
  CHECK(run_until(fixture.loop, [&] { return idle.closed; }));
  CHECK_FALSE(fixture.server.is_drained());

  fixture.is_silent = false;
  CHECK(run_until(fixture.loop, [&] { return busy.closed; }));
  CHECK(busy.heard == "+OK\r\n");
  CHECK(fixture.server.is_drained());
  CHECK(fixture.server.clients() == 2);
}

TEST_CASE("a client that leaves while its WAIT is not over gives its place back") {
  Fixture fixture;
  {
    Caller caller{fixture.loop, fixture.server.tcp_port()};
    REQUIRE(caller.stream->write(FakeServer::encode({"WAIT", "9", "0"}) +
                                 FakeServer::encode({"PING"})));
    REQUIRE(run_until(fixture.loop, [&] { return fixture.node.waits.size() == 1; }));
    CHECK(fixture.server.clients() == 1);
  }
  CHECK(run_until(fixture.loop, [&] { return fixture.server.clients() == 0; }));
  CHECK(run_until(fixture.loop, [&] { return fixture.world.cancels == 1; }));
}

TEST_CASE("a client that has closed its sending side gets all replies") {
  Fixture fixture;
  Caller caller{fixture.loop, fixture.server.tcp_port()};
  std::string pipeline;
  for (int i = 0; i < 3'000; ++i) pipeline += FakeServer::encode({"SET", "k", std::to_string(i)});
  REQUIRE(caller.stream->write(pipeline));
  caller.stream->finish(60s);
  REQUIRE(run_until(fixture.loop, [&] { return caller.closed; }));
  CHECK(caller.heard.size() == 3'000 * 5);
  CHECK(fixture.node.value_of("k") == "2999");
  CHECK(run_until(fixture.loop, [&] { return fixture.server.clients() == 0; }));
}

TEST_CASE("a stopping server does not wait for other nodes") {
  Fixture fixture;
  Caller caller{fixture.loop, fixture.server.tcp_port()};
  REQUIRE(caller.stream->write(FakeServer::encode({"WAIT", "9", "0"})));
  REQUIRE(run_until(fixture.loop, [&] { return fixture.node.waits.size() == 1; }));
  fixture.server.drain();
  CHECK(run_until(fixture.loop, [&] { return fixture.server.is_drained(); }));
  CHECK(run_until(fixture.loop, [&] { return caller.closed; }));
  CHECK(caller.heard == "-ERR starling is stopping\r\n");
}

TEST_CASE("if memory is short, a client that does not read loses its connection, not the writer") {
  RespSettings settings;
  settings.buffer_bytes_max = 9'000'000;
  settings.value_bytes_max = 8'000'000;
  Fixture fixture{settings};
  fixture.node.put_user("big", std::string(8'000'000, 'x'));
  Caller hoarder{fixture.loop, fixture.server.tcp_port()};
  Caller writer{fixture.loop, fixture.server.tcp_port()};
  hoarder.stream->pause_reading();
  REQUIRE(hoarder.stream->write(FakeServer::encode({"GET", "big"})));
  REQUIRE(run_until(fixture.loop, [&] { return fixture.server.buffered_bytes() > 7'000'000; }));
  // The sockets take a part of the reply.
  REQUIRE(run_until(fixture.loop, [&] { return fixture.server.buffered_bytes() < 7'000'000; }));
  for (int i = 0; i < 20; ++i) CHECK(writer.say(FakeServer::encode({"PING"}), 7) == "+PONG\r\n");
  const auto left = settings.buffer_bytes_max - fixture.server.buffered_bytes();
  const auto large = FakeServer::encode({"SET", "k", std::string(left + 1'000'000, 'x')});
  CHECK(writer.say(large, 5) == "+OK\r\n");
  CHECK(fixture.server.clients() == 1);
  CHECK(fixture.server.statistics().rejected.at("memory") == 1);
}

TEST_CASE("a subscriber that reads gets every message of a burst, one that does not is closed") {
  Fixture fixture;
  Caller reader{fixture.loop, fixture.server.tcp_port()};
  Caller sleeper{fixture.loop, fixture.server.tcp_port()};
  Caller publisher{fixture.loop, fixture.server.tcp_port()};
  for (auto* const caller : {&reader, &sleeper}) {
    caller->say(FakeServer::encode({"SUBSCRIBE", "news"}), 30);
  }
  sleeper.stream->pause_reading();
  constexpr std::size_t messages = 400;
  const std::string text(100'000, 'x');
  std::string burst;
  for (std::size_t i = 0; i < messages; ++i) burst += FakeServer::encode({"PUBLISH", "news", text});
  REQUIRE(publisher.stream->write(burst));
  const auto bytes = messages * (std::string{"*3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n"}.size() +
                                 std::string{"$100000\r\n\r\n"}.size() + text.size());
  CHECK(run_until(fixture.loop, [&] { return reader.heard.size() == bytes; }));
  CHECK(fixture.server.clients() == 2);
  CHECK(fixture.server.statistics().rejected.at("messages") == 1);
}

TEST_CASE("HTTP on the Redis port is closed without a command") {
  Fixture fixture;
  Caller caller{fixture.loop, fixture.server.tcp_port()};
  CHECK(caller.say_until_closed("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n") ==
        "-ERR Protocol error: this port speaks the Redis protocol, not HTTP\r\n");
  CHECK(fixture.node.calls == 0);
}

TEST_CASE("a client beyond the limit gets an error") {
  RespSettings settings;
  settings.clients_max = 1;
  Fixture fixture{settings};
  Caller first{fixture.loop, fixture.server.tcp_port()};
  CHECK(first.say(FakeServer::encode({"PING"}), 7) == "+PONG\r\n");
  Caller second{fixture.loop, fixture.server.tcp_port()};
  CHECK(second.say_until_closed("") == "-ERR max number of clients reached\r\n");
  CHECK(fixture.server.statistics().rejected.at("max_clients") == 1);
}

TEST_CASE("replies of many megabytes reach a client that reads them") {
  Fixture fixture;
  fixture.node.put_user("big", std::string(1'000'000, 'x'));
  Caller caller{fixture.loop, fixture.server.tcp_port()};
  std::string pipeline;
  for (int i = 0; i < 30; ++i) pipeline += FakeServer::encode({"GET", "big"});
  const std::size_t expected = 30 * (1'000'000 + 12);
  CHECK(caller.say(pipeline, expected).size() == expected);
}

TEST_CASE("when the common budget is exceeded, the client that holds the most memory is closed") {
  RespSettings settings;
  settings.buffer_bytes_max = 600'000;
  Fixture fixture{settings};
  fixture.node.put_user("big", std::string(700'000, 'x'));
  Caller modest{fixture.loop, fixture.server.tcp_port()};
  Caller greedy{fixture.loop, fixture.server.tcp_port()};
  CHECK(modest.say(FakeServer::encode({"PING"}), 7) == "+PONG\r\n");
  greedy.stream->pause_reading();
  std::string pipeline;
  for (int i = 0; i < 30; ++i) pipeline += FakeServer::encode({"GET", "big"});
  REQUIRE(greedy.stream->write(std::move(pipeline)));
  CHECK(run_until(fixture.loop, [&] { return fixture.server.clients() == 1; }));
  CHECK(fixture.server.statistics().rejected.at("memory") == 1);
  CHECK(modest.say(FakeServer::encode({"PING"}), 7) == "+PONG\r\n");
}

TEST_CASE("large values wait for memory, small commands do not") {
  RespSettings settings;
  settings.buffer_bytes_max = 600'000;
  Fixture fixture{settings};
  const auto large = FakeServer::encode({"SET", "k", std::string(400'000, 'x')});
  Caller first{fixture.loop, fixture.server.tcp_port()};
  Caller second{fixture.loop, fixture.server.tcp_port()};
  Caller third{fixture.loop, fixture.server.tcp_port()};
  REQUIRE(first.stream->write(large.substr(0, 100'000)));
  REQUIRE(run_until(fixture.loop, [&] { return fixture.server.buffered_bytes() > 400'000; }));
  REQUIRE(second.stream->write(large));
  for (int i = 0; i < 100; ++i) {
    CHECK(third.say(FakeServer::encode({"PING"}), 7) == "+PONG\r\n");
  }
  CHECK(fixture.node.calls == 0);
  CHECK(fixture.server.buffered_bytes() < 600'000);
  CHECK(first.say(large.substr(100'000), 5) == "+OK\r\n");
  CHECK(run_until(fixture.loop, [&] { return second.heard == "+OK\r\n"; }));
}

TEST_CASE("calls of a client that disconnects are cancelled") {
  Fixture fixture;
  fixture.is_silent = true;
  {
    Caller caller{fixture.loop, fixture.server.tcp_port()};
    REQUIRE(caller.stream->write(FakeServer::encode({"SET", "a", "1"})));
    CHECK(run_until(fixture.loop, [&] { return fixture.node.calls == 1; }));
  }
  CHECK(run_until(fixture.loop, [&] { return fixture.world.cancels == 1; }));
  CHECK(fixture.server.clients() == 0);
  REQUIRE(fixture.node.answers.size() == 1);
  const auto& [to, answer] = fixture.node.answers.front();
  to(answer);  // The client is gone: the answer is dropped.
}

TEST_CASE("a drained server answers running commands and then has no clients") {
  Fixture fixture;
  Caller caller{fixture.loop, fixture.server.tcp_port()};
  CHECK(caller.say(FakeServer::encode({"SET", "a", "1"}), 5) == "+OK\r\n");
  fixture.server.drain();
  CHECK(run_until(fixture.loop, [&] { return fixture.server.is_drained(); }));
  CHECK(run_until(fixture.loop, [&] { return caller.closed; }));
}

TEST_CASE("the server listens on a unix socket, too") {
  Fixture fixture;
  const std::string path = "/tmp/starling-resp-server-test.sock";
  CHECK(fixture.server.listen_on(net::UnixSocket{path, 0600}).has_value());
}

}
}
