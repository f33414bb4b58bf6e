#include "reconcile/initiator/proxy.h"

#include <doctest/doctest.h>

#include <chrono>
#include <map>

namespace starling::reconcile::proxy_test {
namespace {

using namespace std::chrono_literals;

constexpr core::NodeId a{1}, b{2}, c{3};
constexpr core::Instant noon{12h};
constexpr core::Cut ours{10};
constexpr Proxy::Frontiers ahead{{20}, ours};

TEST_CASE("of peers that are in step with each other, only the least one is repaired") {
  std::map<core::NodeId, Proxy> proxies;
  for (const auto proxy : {c, a, b}) {
    for (const auto peer : {a, b, c}) proxies[peer].on_frontier(proxy, peer, ahead, noon);
  }
  CHECK_FALSE(proxies[a].id(ours, noon));
  CHECK(proxies[b].id(ours, noon) == a);
  CHECK(proxies[c].id(ours, noon) == a);
  proxies[b].on_link_down(a);
  CHECK_FALSE(proxies[b].id(ours, noon));
}

TEST_CASE("a peer that knows no more than this node is no proxy") {
  std::map<core::NodeId, Proxy> proxies;
  proxies[b].on_frontier(a, b, ahead, noon);
  CHECK_FALSE(proxies[b].id(ahead.theirs, noon));
}

TEST_CASE("a proxy that is silent, or brings no progress, is passed over") {
  std::map<core::NodeId, Proxy> proxies;
  proxies[b].on_frontier(a, b, ahead, noon);
  CHECK_FALSE(proxies[b].id(ours, noon + limits::proxy_counts_for));
  const auto late = noon + limits::proxy_timeout;
  proxies[b].on_frontier(a, b, ahead, late);
  CHECK_FALSE(proxies[b].id(ours, late));
  proxies[b].on_frontier(a, b, {{20}, {11}}, late);
  CHECK(proxies[b].id({11}, late) == a);
}

}
}
