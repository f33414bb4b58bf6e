#include "node/inspect/questions.h"

#include <doctest/doctest.h>

#include <string>
#include <vector>

namespace starling::node::questions_test {
namespace {

using namespace std::chrono_literals;

constexpr core::Instant start{1h};
constexpr core::NodeId alice{1};
constexpr core::NodeId bob{2};

}

TEST_CASE("each peer that was asked answers once, and no other peer") {
  Questions<std::string> questions{2s};
  const auto number = questions.open("why", {alice, bob}, start);
  CHECK_FALSE(questions.purpose_of(number, {3}).has_value());
  CHECK(*questions.purpose_of(number, alice).value() == "why");

  questions.on_answered(number, alice);
  CHECK(questions.purpose_of(number, alice).value() == nullptr);
  CHECK(questions.next_deadline() == start + 2s);

  questions.on_answered(number, bob);
  CHECK_FALSE(questions.next_deadline().has_value());
}

TEST_CASE("a reply is lost once: when its link goes down, or at the end of the timeout") {
  Questions<std::string> questions{2s};
  const auto number = questions.open("why", {alice, bob}, start);
  std::vector<core::NodeId> lost;
  const auto unlinked = [&](const std::string&) { lost.push_back(alice); };
  const auto silent = [&](auto, const std::string&, core::NodeId peer) { lost.push_back(peer); };
  questions.on_link_down(alice, unlinked);
  questions.on_link_down(alice, unlinked);
  questions.on_progress(number, start + 1s);

  questions.on_time(start + 3s - 1ns, silent);
  CHECK(lost == std::vector{alice});

  questions.on_time(start + 3s, silent);
  CHECK(lost == std::vector{alice, bob});
  CHECK_FALSE(questions.next_deadline().has_value());
}

}
