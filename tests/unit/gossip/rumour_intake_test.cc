#include "gossip/rumour_intake.h"

#include <doctest/doctest.h>

#include "gossip/limits.h"

namespace starling::gossip::rumour_intake_test {
namespace {

constexpr core::NodeId peer{9};

Rumours two_from(std::uint64_t first) { return {first, {{"a", {}}, {"b", {}}}}; }

RumourAck only(const std::map<core::NodeId, RumourAck>& acks) {
  REQUIRE(acks.size() == 1);
  return acks.at(peer);
}

TEST_CASE("messages are acknowledged in the order in which they came") {
  RumourIntake intake;
  intake.on_link_up(peer);
  const auto first = intake.on_rumours(peer, two_from(1));
  const auto second = intake.on_rumours(peer, two_from(3));
  const auto third = intake.on_rumours(peer, two_from(5));
  CHECK(intake.take_acks().empty());
  intake.on_kept(second->receipt, 0);
  CHECK(intake.take_acks().empty());
  intake.on_kept(first->receipt, 0);
  CHECK(only(intake.take_acks()) == RumourAck{4, 0});
  CHECK(intake.take_acks().empty());
  intake.on_kept(third->receipt, 1);
  CHECK(only(intake.take_acks()) == RumourAck{6, 1});
}

TEST_CASE("a message is awaited if it says so, or a later one of the same link") {
  RumourIntake intake;
  intake.on_link_up(peer);
  const auto first = intake.on_rumours(peer, two_from(1));
  CHECK_FALSE(intake.is_awaited(first->receipt));
  const auto hurry =
      intake.on_rumours(peer, {.first_sequence = 3, .records = {}, .is_awaited = true});
  CHECK(intake.is_awaited(first->receipt));
  CHECK(hurry->missed == 0);
  const auto later = intake.on_rumours(peer, two_from(3));
  CHECK(later->missed == 0);
  CHECK_FALSE(intake.is_awaited(later->receipt));
  intake.on_link_up(peer);
  CHECK_FALSE(intake.is_awaited(first->receipt));
}

TEST_CASE("a link may begin at any sequence; records missing later count as refused") {
  RumourIntake intake;
  intake.on_link_up(peer);
  const auto first = intake.on_rumours(peer, two_from(101));
  CHECK(first->missed == 0);
  const auto later = intake.on_rumours(peer, two_from(106));
  CHECK(later->missed == 3);
  intake.on_kept(first->receipt, 0);
  intake.on_kept(later->receipt, 2);
  CHECK(only(intake.take_acks()) == RumourAck{107, 5});
}

TEST_CASE("messages of an earlier link are not acknowledged on the next one") {
  RumourIntake intake;
  intake.on_link_up(peer);
  const auto old = intake.on_rumours(peer, two_from(7));
  intake.on_link_up(peer);
  const auto fresh = intake.on_rumours(peer, two_from(1));
  intake.on_kept(old->receipt, 0);
  CHECK(intake.take_acks().empty());
  intake.on_link_down(peer);
  intake.on_kept(fresh->receipt, 0);
  CHECK(intake.take_acks().empty());
  CHECK(intake.on_rumours(peer, two_from(1)).error().code == core::Errc::unexpected);
}

TEST_CASE("a peer with too many unacknowledged messages is refused") {
  RumourIntake intake;
  intake.on_link_up(peer);
  for (std::uint64_t i = 0; i < gossip::limits::rumour_receipts_max; ++i) {
    REQUIRE(intake.on_rumours(peer, two_from(1 + 2 * i)));
  }
  CHECK(intake.on_rumours(peer, two_from(1)).error().code == core::Errc::over_limit);
}

}
}
