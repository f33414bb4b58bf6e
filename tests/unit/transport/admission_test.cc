#include "transport/admission.h"

#include <doctest/doctest.h>
#include <sys/socket.h>

#include <vector>

#include "identity/dial_token.h"
#include "transport/limits.h"

namespace starling::transport::admission_test {

using namespace std::chrono_literals;

TEST_CASE("a dial token counts once, and only in its cluster") {
  HandshakeLimiter limiter{{}};
  const auto first = "before" + identity::DialToken::make("secret", "key") + "after";
  CHECK_FALSE(limiter.accept_token(first, "another secret"));
  CHECK_FALSE(limiter.accept_token(first.substr(7), "secret"));
  CHECK(limiter.accept_token(first, "secret"));
  CHECK_FALSE(limiter.accept_token(first, "secret"));
}

TEST_CASE("a stranger displaces a handshake only of a network that has several") {
  constexpr auto full = limits::source_half_open_max;
  for (const auto networks : {2UZ, full}) {
    HandshakeLimiter limiter{{}};
    for (std::uint64_t i = 0; i < full; ++i)
      REQUIRE(limiter.begin(i, "10.9.0." + std::to_string(i % networks) + ":1", false, {}));
    CHECK_FALSE(limiter.begin(full, "10.9.0.1:1", false, {}));
    CHECK(limiter.begin(full, "10.1.0.1:1", false, {}) == (networks == 2));
    CHECK(limiter.displaced().value_or(full) == (networks == 2 ? 0 : full));
  }
}

TEST_CASE("an IPv6 network counts as one stranger") {
  HandshakeLimiter limiter{{}};
  for (std::uint64_t i = 0; i < 30; ++i) {
    CHECK(limiter.begin(i, "[2001:db8::" + std::to_string(i) + "]:1", false, {}) ==
          (i < limits::stranger_handshake_burst_max));
  }
  CHECK(limiter.begin(30, "[2001:db8:0:1::1]:1", false, {}));
}

TEST_CASE(
    "667 shops with handshakes of 4 s all get through in one round of dials, during a flood") {
  constexpr std::uint64_t shops = 667;
  constexpr auto pause = core::Duration{limits::link_retry_most} / static_cast<int>(shops);
  constexpr auto running = static_cast<std::uint64_t>(4s / pause);
  HandshakeLimiter limiter{{}};
  core::Instant now{};
  for (std::uint64_t shop = 0; shop < shops; ++shop, now += pause) {
    const auto host = std::to_string(shop / 250) + "." + std::to_string(shop % 250) + ":1";
    limiter.begin(shops + shop, "10.9." + host, false, now);
    if (shop >= running) limiter.end(shop - running);
    CHECK(limiter.begin(shop, "10.1." + host, true, now));
  }
}

TEST_CASE("the network with the most silent connections loses its oldest one") {
  net::EventLoop loop;
  std::vector<std::string> displaced;
  SilentConnections silent{loop, 3, 5s,
                           [&](auto stream, auto, auto) { displaced.push_back(stream->peer()); }};
  for (const auto* peer : {"10.0.0.1:1", "10.0.0.2:1", "10.0.0.2:2", "10.0.0.3:1"}) {
    net::Descriptor unconnected{socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0)};
    silent.add(std::make_unique<net::ByteStream>(loop, std::move(unconnected),
                                                 net::StreamLimits{100}, peer));
  }
  CHECK(displaced == std::vector<std::string>{"10.0.0.2:1"});
}

}
