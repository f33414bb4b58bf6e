#include "node/overlay/link_news.h"

#include <doctest/doctest.h>

namespace starling::node::link_news_test {
namespace {

using namespace std::chrono_literals;

constexpr core::Instant noon{};
constexpr core::NodeId peer{7};

TEST_CASE("a link that returns soon is no news, and one that stays away is") {
  LinkNews news;
  CHECK(news.on_up(peer, "n7")->text == "connected to n7");
  news.on_down(peer, "closed", noon);
  CHECK(news.take_missing(noon + LinkNews::timeout - 1ms).empty());
  CHECK_FALSE(news.on_up(peer, "n7"));
  CHECK(news.take_missing(noon + 1h).empty());

  news.on_down(peer, "closed", noon);
  const auto missing = news.take_missing(noon + LinkNews::timeout);
  REQUIRE(missing.size() == 1);
  CHECK(missing[0].reason == "closed");
  CHECK(news.take_missing(noon + 1h).empty());  // Once.
  SUBCASE("if the log shows that, it shows the return, too") {
    news.on_logged(peer);
    CHECK(news.on_up(peer, "n7")->text == "connected to n7 again");
    CHECK_FALSE(news.on_up(peer, "n7"));
  }
  SUBCASE("the host was only off") { CHECK_FALSE(news.on_up(peer, "n7")); }
}

}
}
