#include "reconcile/initiator/offers.h"

#include <doctest/doctest.h>

#include "reconcile/limits.h"
#include "unit/reconcile/fixture.h"

namespace starling::reconcile::offers_test {
namespace {

using testing::numbered_key;

merkle::KeyHead head_of(std::uint64_t number) {
  return {numbered_key(number), testing::tombstone(number + 1, 1).head};
}

TEST_CASE("heads are offered in key order, and the peer decides which leave our tree") {
  Offers offers;
  for (const auto number : {2, 0, 1}) {
    offers.offer(head_of(static_cast<std::uint64_t>(number)), 3, number == 1);
  }
  CHECK(offers.waiting() == 3);
  const auto question = offers.take_question(7);
  REQUIRE(question.has_value());
  CHECK(question->request == 7);
  CHECK(question->heads == std::vector{head_of(0), head_of(1), head_of(2)});
  CHECK(offers.waiting() == 0);
  CHECK(offers.in_flight() == 1);
  CHECK_FALSE(offers.is_done());
  const auto answer = offers.on_reply({.request = 7, .leave = {1, 2}});
  REQUIRE(answer);
  CHECK(answer->leave == std::vector{head_of(1), head_of(2)});
  CHECK(answer->wanted == std::vector{numbered_key(1)});
  CHECK(offers.is_done());
  CHECK(offers.rounds() == 4);
}

TEST_CASE("a malformed or unrequested answer changes nothing") {
  Offers offers;
  offers.offer(head_of(0), 0, false);
  offers.offer(head_of(1), 0, false);
  CHECK_FALSE(offers.take_question(1)->heads.empty());
  CHECK_FALSE(offers.on_reply({.request = 2}));
  CHECK_FALSE(offers.on_reply({.request = 1, .leave = {2}}));
  CHECK_FALSE(offers.on_reply({.request = 1, .leave = {1, 0}}));
  CHECK_FALSE(offers.on_reply({.request = 1, .leave = {1, 1}}));
  CHECK(offers.on_reply({.request = 1, .leave = {}})->leave.empty());
  CHECK_FALSE(offers.on_reply({.request = 1}));
}

TEST_CASE("an offer holds a limited number of heads, the others wait for the next one") {
  Offers offers;
  CHECK_FALSE(offers.take_question(1).has_value());
  for (std::uint64_t i = 0; i < reconcile::limits::offer_heads_max; ++i) {
    CHECK_FALSE(offers.has_full_batch());
    offers.offer(head_of(i), 0, false);
  }
  CHECK(offers.has_full_batch());
  offers.offer(head_of(9999), 0, false);
  CHECK(offers.take_question(1)->heads.size() == reconcile::limits::offer_heads_max);
  CHECK(offers.waiting() == 1);
}

}
}
