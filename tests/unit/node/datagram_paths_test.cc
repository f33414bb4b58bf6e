#include "node/overlay/datagram_paths.h"

#include <doctest/doctest.h>

#include "support/bare_replica.h"

namespace starling::node::datagram_paths_test {
namespace {

using namespace std::chrono_literals;

const core::Instant noon = starling::testing::noon_now.instant;
constexpr core::NodeId peer{2};

// One question at noon, and all tries until then, unanswered.
DatagramPaths unanswered_until(core::Instant end) {
  DatagramPaths paths;
  paths.on_asked(peer, noon);
  for (auto now = noon; now <= end; now += 100ms) paths.take_due(now);
  return paths;
}

}

TEST_CASE("datagrams count as blocked after four unanswered questions, a second apart") {
  CHECK_FALSE(unanswered_until(noon + 3900ms).is_blocked(peer));
  CHECK(unanswered_until(noon + 4s).is_blocked(peer));
  CHECK(unanswered_until(noon + 4s).is_unanswered(peer));
}

TEST_CASE("one answer in time, and nothing is asked any more") {
  auto paths = unanswered_until(noon + 3s);
  paths.on_answered(peer);
  CHECK(paths.take_due(noon + 60s).empty());
  CHECK_FALSE(paths.is_blocked(peer));
}

TEST_CASE(
    "while they are blocked, a question goes by datagram every 15 s, and its answer ends it") {
  auto paths = unanswered_until(noon + 4s);
  CHECK(paths.take_due(noon + 18900ms).empty());
  CHECK(paths.take_due(noon + 19s).size() == 1);
  CHECK(paths.is_blocked(peer));
  paths.on_answered(peer);
  CHECK_FALSE(paths.is_blocked(peer));
}

TEST_CASE("a peer whose questions are unanswered gets messages over the link until it says more") {
  DatagramPaths paths;
  paths.on_told(peer, true, noon);
  CHECK(paths.is_blocked(peer));
  CHECK_FALSE(paths.is_unanswered(peer));
  CHECK(paths.take_due(noon + 60s).empty());
  paths.on_told(peer, false, noon + 1s);
  CHECK_FALSE(paths.is_blocked(peer));
}

TEST_CASE("a link from which nothing comes gets two messages, and more when it is heard") {
  DatagramPaths paths;
  paths.on_sent_by_link(peer);
  CHECK(paths.does_link_carry(peer));
  paths.on_sent_by_link(peer);
  CHECK_FALSE(paths.does_link_carry(peer));
  paths.on_heard_by_link(peer);
  CHECK(paths.does_link_carry(peer));
}

TEST_CASE("the operator is told once of each peer, after a minute") {
  auto paths = unanswered_until(noon + 4s);
  CHECK(paths.take_news(noon + 63s).empty());
  CHECK(paths.take_news(noon + 64s) == std::vector{peer});
  CHECK(paths.take_news(noon + 3h).empty());
  paths.on_told({3}, true, noon + 3h);
  CHECK(paths.take_news(noon + 4h) == std::vector{core::NodeId{3}});
}

TEST_CASE("TCP counts as blocked if datagrams of a member arrive for long and no link comes up") {
  DatagramPaths paths;
  for (int second = 0; second < 30; second += 10) {
    paths.on_heard_unlinked(peer, noon + std::chrono::seconds{second});
  }
  CHECK_FALSE(paths.has_only_datagrams(peer, noon + 29s));
  paths.on_heard_unlinked(peer, noon + 30s);
  CHECK(paths.has_only_datagrams(peer, noon + 31s));
  CHECK_FALSE(paths.has_only_datagrams(peer, noon + 51s));
  paths.on_link(peer, LinkChange::up);
  CHECK_FALSE(paths.has_only_datagrams(peer, noon + 31s));
}

}
