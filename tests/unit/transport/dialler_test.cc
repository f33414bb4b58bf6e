#include "transport/dialler.h"

#include <doctest/doctest.h>

#include <vector>

#include "net/listener.h"
#include "unit/net/until.h"
#include "unit/transport/packet_loss.h"

namespace starling::transport::dialler_test {
namespace {

using net::testing::run_until;
using namespace std::chrono_literals;

constexpr DialOptions quick{.retry = {1ms, 4ms}, .spacing = 0ms, .timeout = 1s};

net::SocketAddress any_port() { return net::SocketAddress::parse("127.0.0.1:0").value(); }

TEST_CASE("tries continue until a peer answers") {
  net::EventLoop loop;
  auto listener = net::Listener::on_tcp(loop, any_port(), {.queue_bytes_max = 1}, {[](auto) {}});
  const auto address = (*listener)->address();
  listener->reset();

  int failures = 0;
  bool connected = false;
  Dialler dialler{loop,
                  address.to_text(),
                  quick,
                  core::Prng{1},
                  {[&](auto) { connected = true; }, [&](const auto&) { ++failures; }}};
  loop.post([] {});
  loop.run_turn();
  CHECK(failures == 0);  // It starts in `resting`.
  dialler.try_soon();
  REQUIRE(run_until(loop, [&] { return failures >= 3; }));
  CHECK_FALSE(connected);
  listener = net::Listener::on_tcp(loop, address, {.queue_bytes_max = 1}, {[](auto) {}});
  REQUIRE(listener);
  CHECK(run_until(loop, [&] { return connected; }));
}

TEST_CASE("frugal tries end early, but the first and every seventh have the full timeout") {
  net::EventLoop loop;
  const auto listener =
      net::Listener::on_tcp(loop, any_port(), {.queue_bytes_max = 1}, {[](auto) {}}).value();
  testing::set_packet_loss(listener->address().port(), true);
  auto options = quick;
  options.timeout = 200ms;
  options.metered_timeout = 1ms;
  std::vector<core::Instant> times{loop.now().instant};
  Dialler dialler{loop,
                  listener->address().to_text(),
                  options,
                  core::Prng{1},
                  {[](auto) {}, [&](const auto&) { times.push_back(loop.now().instant); }}};
  dialler.set_metered_retries(5ms);
  dialler.try_soon();
  REQUIRE(run_until(loop, [&] { return times.size() > 8; }));
  CHECK(times[1] - times[0] >= options.timeout);
  CHECK(times[7] - times[1] >= 6 * 15ms);
  CHECK(times[7] - times[1] < 6 * options.timeout);
  CHECK(times[8] - times[7] >= options.timeout);
}

TEST_CASE("a tunnel leads to the dialled name, and a silent proxy causes a timeout") {
  net::EventLoop loop;
  std::unique_ptr<net::ByteStream> accepted;
  const auto listener = net::Listener::on_tcp(loop, any_port(), {.queue_bytes_max = 100},
                                              {[&](auto stream) { accepted = std::move(stream); }})
                            .value();
  const net::Proxy proxy{listener->address().to_text()};
  DialOptions options{.timeout = 60s, .proxy = {&proxy, true, 60s}};
  std::unique_ptr<net::ByteStream> tunnel;
  std::string why;
  const auto handlers = [&] {
    return DialHandlers{[&](auto stream) { tunnel = std::move(stream); },
                        [&](const auto& reason) { why = reason; }};
  };
  Dialler answered{loop, "office.test:7381", options, core::Prng{1}, handlers()};
  answered.try_soon();
  REQUIRE(run_until(loop, [&] { return accepted != nullptr; }));
  REQUIRE(accepted->write("HTTP/1.1 200 OK\r\n\r\n"));
  REQUIRE(run_until(loop, [&] { return tunnel != nullptr; }));
  CHECK(tunnel->is_tunnel());
  CHECK(tunnel->peer() == "office.test:7381");

  options.proxy.reply_timeout = 1ms;
  Dialler ignored{loop, "office.test:7381", options, core::Prng{1}, handlers()};
  ignored.try_soon();
  REQUIRE(run_until(loop, [&] { return !why.empty(); }));
  CHECK(why.starts_with("proxy " + proxy.address + ": no reply to CONNECT"));
}

TEST_CASE("a name is resolved on every try, and an invalid address only fails") {
  net::EventLoop loop;
  const auto listener =
      net::Listener::on_tcp(loop, any_port(), {.queue_bytes_max = 1}, {[](auto) {}}).value();
  bool connected = false;
  const auto name = "localhost:" + std::to_string(listener->address().port());
  Dialler by_name{
      loop, name, quick, core::Prng{1}, {[&](auto) { connected = true; }, [](const auto&) {}}};
  int failures = 0;
  std::string why;
  Dialler wrong{loop,
                "no port here",
                quick,
                core::Prng{1},
                {[](auto) {},
                 [&](const auto& reason) {
                   ++failures;
                   why = reason;
                 }}};
  by_name.try_soon();
  wrong.try_soon();
  CHECK(run_until(loop, [&] { return connected && failures >= 2; }));
  CHECK(why.contains("no port"));
}

TEST_CASE("two tries of one address keep their spacing, however short the backoff") {
  net::EventLoop loop;
  std::vector<core::Instant> failures;
  auto spaced = quick;
  spaced.spacing = 30ms;
  Dialler dialler{loop,
                  "wrong",
                  spaced,
                  core::Prng{1},
                  {[](auto) {}, [&](const auto&) { failures.push_back(loop.now().instant); }}};
  dialler.try_soon();
  REQUIRE(run_until(loop, [&] { return failures.size() == 3; }));
  CHECK(failures[1] - failures[0] >= 30ms);
  CHECK(failures[2] - failures[1] >= 30ms);
}

TEST_CASE("a sign that a try would succeed ends the backoff, but not the spacing") {
  net::EventLoop loop;
  std::vector<core::Instant> failures;
  auto slow = quick;
  slow.retry = {1h, 1h};
  slow.spacing = 30ms;
  Dialler dialler{loop,
                  "wrong",
                  slow,
                  core::Prng{1},
                  {[](auto) {}, [&](const auto&) { failures.push_back(loop.now().instant); }}};
  dialler.try_soon();
  REQUIRE(run_until(loop, [&] { return failures.size() == 1; }));
  dialler.try_soon();
  REQUIRE(run_until(loop, [&] { return failures.size() == 2; }));
  CHECK(failures[1] - failures[0] >= 30ms);
}

TEST_CASE("rest() abandons a try in progress") {
  net::EventLoop loop;
  bool called = false;
  Dialler dialler{loop,
                  "localhost:1",
                  quick,
                  core::Prng{1},
                  {[&](auto) { called = true; }, [&](const auto&) { called = true; }}};
  dialler.try_soon();
  loop.run_turn();
  dialler.rest();
  bool later = false;
  net::Timer timer{loop, [&] { later = true; }};
  timer.arm(loop.now().instant + 20ms);
  REQUIRE(run_until(loop, [&] { return later; }));
  CHECK_FALSE(called);
}

}
}
