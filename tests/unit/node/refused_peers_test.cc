#include "node/overlay/refused_peers.h"

#include <doctest/doctest.h>

#include <chrono>

#include "node/limits.h"

namespace starling::node::refused_peers_test {
namespace {

using namespace std::chrono_literals;

constexpr core::Instant noon{core::Duration{12h}};
const PeerRefused edge_b{"10.0.0.2:7381", {2}, LinkRefusal::forgotten, true};
const PeerRefused stranger{"10.0.0.9", {}, LinkRefusal::stranger};

TEST_CASE("a refused peer is logged once an hour, and listed while it keeps trying") {
  RefusedPeers peers;
  const auto told = peers.on_refused(edge_b, "edge-b", noon);
  REQUIRE(told);
  CHECK(told->text.starts_with(
      "no link to edge-b at 10.0.0.2:7381: it says that this node was forgotten"));
  CHECK_FALSE(peers.on_refused(edge_b, "edge-b", noon + 59min));
  REQUIRE(peers.list(noon + 60min).size() == 1);
  CHECK(peers.list(noon + 60min)[0].name == "edge-b");
  CHECK(peers.list(noon + 60min)[0].heard_ago == 1min);
  CHECK(peers.list(noon + 61min).empty());
  CHECK(peers.on_refused(edge_b, "edge-b", noon + 60min));
}

TEST_CASE("a refusal is listed until the next attempt, unless the address is no longer dialled") {
  RefusedPeers peers;
  auto refused = edge_b;
  refused.pause = 10min;
  CHECK(peers.on_refused(refused, "edge-b", noon)->text.contains("next attempt in 10 min"));
  REQUIRE(peers.list(noon + 9min).size() == 1);
  CHECK(peers.list(noon + 9min)[0].retry_in == 1min);
  CHECK(peers.list(noon + 9min, [](const auto&) { return false; }).empty());
  CHECK(peers.list(noon + 12min).empty());
}

TEST_CASE("a host that dials this node stays listed while its pauses grow") {
  RefusedPeers peers;
  auto now = noon;
  peers.on_refused(stranger, "", now);
  for (const auto pause : {16s, 100s, 300s, 900s, 3600s, 3600s}) {
    now += pause;
    REQUIRE(peers.list(now, [](const auto&) { return false; }).size() == 1);
    CHECK(peers.list(now - pause / 2)[0].retry_in == 0s);
    // One attempt may take several connections.
    for (int connection = 0; connection < 2; ++connection) peers.on_refused(stranger, "", now);
  }
  CHECK(peers.list(now + 62min).empty());

  now += 24h;
  peers.on_refused(stranger, "", now);
  CHECK(peers.list(now + 2min).empty());
}

TEST_CASE("a peer that is linked is not listed any more, whichever side dialled") {
  RefusedPeers peers;
  peers.on_refused(edge_b, "edge-b", noon);
  peers.on_refused({"10.0.0.2", {}, LinkRefusal::stranger}, "", noon);
  CHECK(peers.list(noon).size() == 2);
  peers.on_accepted("10.0.0.2:7381");
  CHECK(peers.list(noon).empty());
}

TEST_CASE("each reason has a text that names the remedy, for both sides") {
  RefusedPeers peers;
  const auto text = [&](LinkRefusal reason, bool is_by_peer) {
    peers.on_refused({"10.0.0.2:7381", {}, reason, is_by_peer}, "", noon);
    return peers.list(noon)[0].reason;
  };
  CHECK(text(LinkRefusal::other_cluster, false).contains("run starling invite here"));
  CHECK(text(LinkRefusal::other_version, false).contains("upgrade starlingd"));
  CHECK(text(LinkRefusal::not_encrypted, false).contains("of the same release"));
  CHECK(text(LinkRefusal::stranger, false).contains("run starling invite here"));
  CHECK(text(LinkRefusal::stranger, true).contains("cannot reach any member"));
  CHECK(text(LinkRefusal::other_key, false).contains("run starling invite on the one"));
  CHECK(text(LinkRefusal::other_key, true).contains("run starling cluster forget"));
  CHECK(text(LinkRefusal::forgotten, false).contains("run starling invite here"));
  CHECK(text(LinkRefusal::forgotten, true).contains("run starling invite there"));
}

TEST_CASE("a node that dials a stranger says what to do if its own roster is out of date") {
  const auto text = text_of(PeerRefused{"10.0.0.9:7381", {}, LinkRefusal::stranger}, false);
  CHECK(text.contains("run starling invite on one of your current members"));
  CHECK_FALSE(text.contains("invite there"));
}

TEST_CASE("no stranger can make a node advise to join it") {
  for (const auto reason : {LinkRefusal::other_cluster, LinkRefusal::stranger,
                            LinkRefusal::other_key, LinkRefusal::forgotten}) {
    const PeerRefused refused{"10.0.0.9", {}, reason};
    CHECK_FALSE(text_of(refused, false).contains("join here"));
    CHECK_FALSE(text_of(refused, true).contains("invite there"));
  }
}

TEST_CASE("nodes that dial this one from many addresses fill neither log, memory nor the list") {
  RefusedPeers peers;
  CHECK(peers.on_refused(edge_b, "edge-b", noon));
  int told = 0;
  for (int i = 0; i < 1000; ++i) {
    auto one = stranger;
    one.address =
        (i % 2 == 0 ? "10.0.0." : "[fe80::") + std::to_string(i) + (i % 2 == 0 ? "" : "]");
    one.reason = i % 3 == 0 ? LinkRefusal::other_cluster : LinkRefusal::stranger;
    if (peers.on_refused(one, "", noon + i * 50ms)) ++told;
  }
  CHECK(told == 1);
  const auto listed = peers.list(noon + 50s);
  CHECK(listed.size() == node::limits::refused_peers_max + 1);
  CHECK(listed[0].name == "edge-b");
  CHECK(listed[0].was_dialled);
  CHECK_FALSE(listed[1].was_dialled);
  // A node that this one wants to reach is still reported immediately.
  CHECK(peers.on_refused({"10.0.0.3:7381", {}, LinkRefusal::other_version}, "", noon + 50s));
}

}
}
