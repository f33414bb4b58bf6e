#include "resp/dispatch/turn_shares.h"

#include <doctest/doctest.h>

#include <vector>

#include "resp/limits.h"
#include "unit/resp/fake_node.h"

namespace starling::resp::turn_shares_test {
namespace {

using resp::limits::turn_cost_late;
using resp::limits::turn_cost_least;
using resp::limits::turn_cost_max;

// What the client uses until it must wait for the next turn.
std::size_t use_up(TurnShares& shares, TurnShares::Used& used) {
  std::size_t cost = 0;
  for (; shares.may_run(used); ++cost) shares.charge(used, 1);
  return cost;
}

}

TEST_CASE("busy clients share a turn, and one alone has all of it") {
  TurnShares shares;
  std::vector clients(10, shares.of_newcomer());
  CHECK(use_up(shares, clients[0]) == turn_cost_max);
  for (int turn = 0; turn < 3; ++turn) {
    shares.begin_turn(clients.size());
    for (auto& client : clients) CHECK(use_up(shares, client) == turn_cost_max / clients.size());
  }
}

TEST_CASE("slow commands of many connections do not share one turn") {
  TurnShares shares;
  TurnShares::Used slow;
  const TurnShares::Used modest{.turn = 1, .cost = 1};
  const auto overdue = shares.of_newcomer();
  for (std::size_t turn = 0; turn <= limits::turns_waited_max; ++turn) shares.begin_turn(3);
  shares.charge(slow, limits::turn_cost_stalled - 1);
  CHECK(shares.may_run(modest));
  CHECK(shares.may_run(overdue));

  shares.charge(slow, 1);
  CHECK_FALSE(shares.may_run(modest));
  CHECK_FALSE(shares.may_run(overdue));
  shares.begin_turn(3);
  CHECK(shares.may_run(modest));
}

TEST_CASE("when a turn is used up, only those wait that did much the last time") {
  TurnShares shares;
  std::vector clients(50, shares.of_newcomer());
  for (auto& client : clients) shares.charge(client, turn_cost_least);
  shares.begin_turn(1);
  std::size_t cost = 0;
  for (auto& client : clients) cost += use_up(shares, client);
  CHECK(cost <= turn_cost_max + turn_cost_least);
  CHECK_FALSE(shares.may_run(clients.back()));
  TurnShares::Used modest{.turn = 1, .cost = 1};
  CHECK(use_up(shares, modest) == turn_cost_late);
  shares.begin_turn(clients.size());
  CHECK(use_up(shares, clients.back()) >= turn_cost_least);
}

TEST_CASE("a client that always comes last has its turn") {
  TurnShares shares;
  std::vector clients(100, shares.of_newcomer());
  std::size_t last = 0;
  for (int turn = 0; turn < 50; ++turn) {
    for (auto& client : clients) last = use_up(shares, client);
    if (last > 0) break;
    shares.begin_turn(clients.size());
  }
  CHECK(last > 0);
}

TEST_CASE("many clients that did little cannot make a turn long together") {
  TurnShares shares;
  std::vector<TurnShares::Used> clients(100, {.turn = 1, .cost = 1});
  shares.begin_turn(clients.size());
  std::size_t cost = 0;
  for (auto& client : clients) cost += use_up(shares, client);
  CHECK(cost < turn_cost_max + turn_cost_least + clients.size() * turn_cost_late);
}

TEST_CASE("the rest of a long pipeline waits for the next turn, in order") {
  testing::FakeServer server;
  server.node.runs_now = true;
  std::string pipeline;
  for (std::size_t i = 0; i < turn_cost_max; ++i) {
    pipeline += testing::FakeServer::encode({"SET", "k", std::to_string(i)});
  }
  server.client->receive(pipeline);
  CHECK(server.node.writes == turn_cost_max / 4);
  CHECK_FALSE(server.client->wants_input());
  CHECK_FALSE(server.client->can_resume());
  server.service.turn_shares.begin_turn(1);
  CHECK(server.client->can_resume());
  server.service.due(node::Ack::fast) = server.node.turn;
  server.hear();
  CHECK(server.node.value_of("k") == std::to_string(turn_cost_max - 1));
}

TEST_CASE("commands that are refused use up the turn, too") {
  testing::FakeServer server;
  std::string pipeline;
  for (std::size_t i = 0; i < 2 * turn_cost_max; ++i) {
    pipeline += testing::FakeServer::encode({"NONSENSE"});
  }
  server.client->receive(pipeline);
  CHECK_FALSE(server.client->can_resume());
  server.service.turn_shares.begin_turn(1);
  CHECK(server.client->can_resume());
}

TEST_CASE("a transaction costs as much as its commands") {
  testing::FakeServer server;
  server.node.runs_now = true;
  auto& shares = server.service.turn_shares;
  server.ask("MULTI");
  for (std::size_t i = 0; i < turn_cost_max; ++i) {
    shares.begin_turn(1);
    server.ask("GET k");
  }
  shares.begin_turn(1);
  server.client->receive(testing::FakeServer::encode({"EXEC"}));
  CHECK_FALSE(server.client->wants_input());
  shares.begin_turn(1);
  CHECK(server.client->wants_input());
}

}
