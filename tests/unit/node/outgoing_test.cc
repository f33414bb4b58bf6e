#include "node/context/outgoing.h"

#include <doctest/doctest.h>

#include <variant>

namespace starling::node::outgoing_test {
namespace {

struct Fixture {
  replica::Outbox disk{
      [this](replica::Request one) { out.immediately(Outgoing::effect_of(std::move(one))); }};
  Outgoing out{disk};
};

TEST_CASE("a frame for a broken link is not sent over the next one") {
  Fixture node;
  node.out.immediately(SendFrame{{1}, {}});
  node.out.immediately(DropLink{{1}, "it misbehaves"});
  node.out.immediately(SendFrame{{2}, {}});
  node.out.on_link({1}, LinkChange::ended);
  const auto effects = node.out.take({});
  REQUIRE(effects.size() == 1);
  CHECK(std::get<SendFrame>(effects[0]).peer == core::NodeId{2});
}

TEST_CASE("the batch of a turn precedes the other effects of that turn") {
  Fixture node;
  node.out.immediately(SendFrame{{1}, {}});
  ports::Batch batch;
  batch.meta.emplace_back(ports::Meta::frozen, "x");
  const auto effects = node.out.take(node.disk.end_turn(std::move(batch), {}));
  REQUIRE(effects.size() == 2);
  CHECK(std::holds_alternative<WriteBatch>(effects[0]));
}

}
}
