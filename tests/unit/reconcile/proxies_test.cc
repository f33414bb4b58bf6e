#include "reconcile/initiator/proxies.h"

#include <doctest/doctest.h>

#include <chrono>

namespace starling::reconcile::proxies_test {
namespace {

using namespace std::chrono_literals;

constexpr core::NodeId a{1}, b{2}, c{3};
constexpr core::Instant noon{12h};
constexpr core::Cut ours{10};
constexpr Proxies::Frontiers ahead{{20}, ours};

TEST_CASE("of peers that are in step with each other, only the least one is repaired") {
  Proxies proxies;
  for (const auto proxy : {c, a, b}) {
    for (const auto peer : {a, b, c}) proxies.on_frontier(proxy, peer, ahead, noon);
  }
  CHECK_FALSE(proxies.proxy_of(a, ours, noon));
  CHECK(proxies.proxy_of(b, ours, noon) == a);
  CHECK(proxies.proxy_of(c, ours, noon) == a);
  proxies.on_link_down(a);
  CHECK_FALSE(proxies.proxy_of(b, ours, noon));
}

TEST_CASE("a peer that knows no more than this node is no proxy") {
  Proxies proxies;
  proxies.on_frontier(a, b, ahead, noon);
  CHECK_FALSE(proxies.proxy_of(b, ahead.theirs, noon));
}

TEST_CASE("a proxy that is silent, or brings no progress, is passed over") {
  Proxies proxies;
  proxies.on_frontier(a, b, ahead, noon);
  CHECK_FALSE(proxies.proxy_of(b, ours, noon + limits::proxy_counts_for));
  const auto late = noon + limits::proxy_timeout;
  proxies.on_frontier(a, b, ahead, late);
  CHECK_FALSE(proxies.proxy_of(b, ours, late));
  proxies.on_frontier(a, b, {{20}, {11}}, late);
  CHECK(proxies.proxy_of(b, {11}, late) == a);
}

}
}
