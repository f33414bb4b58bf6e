#include "node/context/links.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "node/overlay/discovery.h"

namespace starling::node::links_test {
namespace {

using namespace std::chrono_literals;

constexpr core::Instant noon{100h};

// What the node does, such as "+a:1 " for a dial.
struct Fixture {
  replica::Outbox outbox{[](replica::Request) {}};
  Outgoing out{outbox};
  Links links{out};

  std::string done() {
    std::string text;
    for (const auto& effect : out.take({})) {
      if (const auto* dial = std::get_if<Dial>(&effect)) text += "+" + dial->address + " ";
      if (const auto* undial = std::get_if<Undial>(&effect)) text += "-" + undial->address + " ";
      if (std::holds_alternative<SendBeacon>(effect)) text += "beacon ";
    }
    return text;
  }
  void link(std::uint64_t peer, const std::string& told, const std::string& met_at) {
    links.on_up({.peer = {peer}, .address = told, .name = "", .met_at = met_at});
  }
};

TEST_CASE("a node is dialled where it says that it is, and where it was met") {
  Fixture node;
  node.links.keep({2}, "told:1");
  CHECK(node.done() == "+told:1 ");
  node.link(2, "told:1", "met:1");
  CHECK(node.done() == "+met:1 ");
  node.links.on_down({2});
  node.links.keep({2}, "bridge:1");  // It has booted, and knows no better address yet.
  CHECK(node.done() == "-told:1 +bridge:1 ");
  node.links.keep({2}, ":1");  // Now it knows none.
  CHECK(node.done() == "");
  CHECK(node.links.met_at({2}) == "met:1");
  node.links.give_up({2});
  CHECK(node.done() == "-bridge:1 -met:1 ");
}

TEST_CASE("an address that a member does not tell is remembered while it is not dialled") {
  Fixture node;
  node.link(2, "told:1", "met:1");
  node.link(3, "same:1", "same:1");
  for (const auto id : {2U, 3U}) node.links.on_down({id});
  CHECK(node.links.met_at({3}) == "");
  node.links.keep({2}, "told:1");
  node.links.give_up({2});
  node.done();
  node.links.keep({2}, "told:1");
  CHECK(node.done() == "+met:1 +told:1 ");
  node.links.forget({2});
  CHECK(node.links.met_at({2}) == "");
}

TEST_CASE("datagrams go to where the peer was heard last") {
  Fixture node;
  CHECK_FALSE(node.links.route_to({2}));
  node.links.keep({2}, "told:1");
  CHECK(node.links.route_to({2}) == "told:1");
  node.link(2, "told:1", "behind-router:1");
  CHECK(node.links.route_to({2}) == "behind-router:1");
  node.links.on_datagram({2}, "behind-router:50001");
  node.links.keep({2}, "told-again:1");
  CHECK(node.links.route_to({2}) == "behind-router:50001");
  node.links.on_down({2});
  node.links.keep({2}, "moved:1");
  CHECK(node.links.route_to({2}) == "moved:1");
}

TEST_CASE("an address that is looked at twice is dialled until both have ended") {
  Fixture node;
  node.links.look_at("home:1");
  node.links.look_at("home:1");
  node.links.stop_looking("home:1");
  CHECK(node.done() == "+home:1 ");
  node.links.stop_looking("home:1");
  node.links.stop_looking("home:1");
  CHECK(node.done() == "-home:1 ");
}

// ---- the state of a link ------------------------------------------------------------------------

using Changes = std::vector<LinkChange>;

// A link that has just come up.
struct ObservedLink : Fixture {
  static constexpr core::NodeId peer{2};
  Changes changes;

  ObservedLink() {
    links.set_observer([this](core::NodeId id, LinkChange change) {
      CHECK(id == peer);
      CHECK(links.is_up(id) == (change == LinkChange::up || change == LinkChange::resumed));
      changes.push_back(change);
    });
    link(peer.value, "told:1", "told:1");
    CHECK(take() == Changes{LinkChange::up});
  }
  Changes take() { return std::exchange(changes, {}); }
};

TEST_CASE_FIXTURE(ObservedLink, "a link that closes pauses before it ends") {
  links.on_down(peer);
  CHECK(take() == Changes{LinkChange::paused, LinkChange::ended});
}

TEST_CASE_FIXTURE(ObservedLink, "a paused link resumes, ends or is replaced") {
  links.set_metered(peer, true);
  links.on_down(peer, true);
  CHECK(take() == Changes{LinkChange::paused});
  CHECK_FALSE(links.is_metered(peer));
  CHECK(links.was_metered(peer));

  SUBCASE("it resumes") {
    links.on_up({.peer = peer, .address = "moved:1", .name = "", .continues = true});
    CHECK(take() == Changes{LinkChange::resumed});
    CHECK(links.details_of(peer).address == "moved:1");
  }
  SUBCASE("it ends") {
    links.on_ended(peer);
    CHECK(take() == Changes{LinkChange::ended});
  }
  SUBCASE("it closes, and does not pause again") {
    links.on_down(peer);
    CHECK(take() == Changes{LinkChange::ended});
  }
  SUBCASE("a new link replaces it") {
    link(peer.value, "told:1", "told:1");
    CHECK(take() == Changes{LinkChange::up});
  }
  CHECK_FALSE(links.was_metered(peer));
}

// ---- the local network --------------------------------------------------------------------------

TEST_CASE("beacons are sent while a member is missed, less and less often") {
  Fixture node;
  Discovery discovery{node.out, node.links, core::Prng{1}};
  CHECK_FALSE(discovery.next_deadline());
  discovery.hurry(noon);
  const auto first = *discovery.next_deadline();
  CHECK(first >= noon + Discovery::pause_least);
  CHECK(first < noon + 2 * Discovery::pause_least);
  discovery.on_time(true, first - 1ns);
  CHECK(node.done() == "");
  discovery.on_time(true, first);
  CHECK(node.done() == "beacon ");
  CHECK(*discovery.next_deadline() == first + 2 * Discovery::pause_least);
  for (int i = 0; i < 10; ++i) discovery.on_time(true, *discovery.next_deadline());
  const auto last = *discovery.next_deadline();
  discovery.on_time(true, last);
  CHECK(*discovery.next_deadline() == last + Discovery::pause_most);
  discovery.hurry(last);
  CHECK(*discovery.next_deadline() < last + 2 * Discovery::pause_least);
  node.done();
  discovery.on_time(false, *discovery.next_deadline());
  CHECK(node.done() == "");
  CHECK_FALSE(discovery.next_deadline());
}

TEST_CASE("of a thousand members that miss nobody, only a few answer a beacon") {
  std::size_t answers = 0;
  for (std::uint64_t member = 0; member < 1'000; ++member) {
    Fixture node;
    Discovery{node.out, node.links, core::Prng{member}}.on_beacon("a:1", false, 1'000, noon);
    if (!node.done().empty()) ++answers;
  }
  CHECK(answers > 0);
  CHECK(answers < 3 * Discovery::volunteers);
}

TEST_CASE("a beacon causes a dial to the address from which it came, for a while") {
  Fixture node;
  Discovery discovery{node.out, node.links, core::Prng{1}};
  discovery.on_beacon("a:1", true, 2, noon);
  discovery.on_beacon("a:1", true, 2, noon + 1s);  // Sent again.
  CHECK(node.done() == "+a:1 ");
  node.link(2, "b:1", "b:1");
  discovery.on_beacon("b:1", true, 2, noon);  // That one is linked.
  CHECK(node.done() == "");
  for (int i = 0; i < 100; ++i) discovery.on_beacon("c:" + std::to_string(i), true, 2, noon + 1s);
  node.done();
  CHECK(*discovery.next_deadline() == noon + Discovery::dialled_for);
  discovery.on_time(true, noon + Discovery::dialled_for);
  CHECK(node.done() == "-a:1 ");
  discovery.on_time(true, noon + Discovery::dialled_for + 1s);
  const auto dropped = node.done();
  CHECK(std::ranges::count(dropped, '-') == Discovery::dials_max - 1);
}

}
}
