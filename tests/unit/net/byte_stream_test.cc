#include "net/byte_stream.h"

#include <doctest/doctest.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <string>

#include "core/prng.h"
#include "unit/net/streams.h"
#include "unit/net/until.h"

namespace starling::net::byte_stream_test {
namespace {

using testing::make_pair;
using testing::run_until;
using namespace std::chrono_literals;

constexpr StreamLimits generous{.queue_bytes_max = 64 * 1024 * 1024};

TEST_CASE("bytes arrive in order, whatever the sizes of the writes") {
  EventLoop loop;
  auto [left, right] = make_pair(loop, generous);
  core::Prng prng{3};
  std::string sent;
  std::string received;
  left->start({.on_bytes = [](auto) {}, .on_drained = {}, .on_closed = {}});
  right->start(
      {.on_bytes = [&](auto bytes) { received += bytes; }, .on_drained = {}, .on_closed = {}});
  for (std::size_t size : {1, 0, 5, 16 * 1024, 3, 1'000'000, 20'000, 7, 16 * 1024 - 1}) {
    std::string bytes(size, '\0');
    for (auto& byte : bytes) byte = static_cast<char>(prng.next());
    sent += bytes;
    CHECK(left->write(bytes));
  }
  CHECK(left->queued_bytes() == sent.size());
  REQUIRE(run_until(loop, [&] { return received.size() >= sent.size(); }));
  CHECK((received == sent));  // Extra parentheses: a failure does not print the bytes.
  CHECK(left->queued_bytes() == 0);
}

TEST_CASE("a stream outlives outages only until it is closed, or its process is killed") {
  EventLoop loop;
  const Descriptor socket{::socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0)};
  const auto timeout_seconds = [&] {
    int ms = 0;
    socklen_t length = sizeof ms;
    REQUIRE(getsockopt(socket.number(), IPPROTO_TCP, TCP_USER_TIMEOUT, &ms, &length) == 0);
    return ms / 1000;
  };
  const auto is_reset_at_exit = [&] {
    linger option{};
    socklen_t length = sizeof option;
    REQUIRE(getsockopt(socket.number(), SOL_SOCKET, SO_LINGER, &option, &length) == 0);
    return option.l_onoff != 0 && option.l_linger == 0;
  };
  {
    ByteStream stream{loop, Descriptor{::dup(socket.number())}, generous, "peer"};
    stream.outlive_outages();
    CHECK(timeout_seconds() > 3600);
    CHECK(is_reset_at_exit());
  }
  CHECK_FALSE(is_reset_at_exit());
  CHECK(timeout_seconds() > 0);
  CHECK(timeout_seconds() <= 60);
}

TEST_CASE("a full queue refuses writes, and on_drained follows once when it is below half") {
  EventLoop loop;
  auto [left, right] = make_pair(loop, {.queue_bytes_max = 1'000'000});
  int drained = 0;
  std::size_t queued_when_drained = 0;
  std::size_t received = 0;
  left->start({.on_bytes = [](auto) {},
               .on_drained =
                   [&] {
                     ++drained;
                     queued_when_drained = left->queued_bytes();
                   },
               .on_closed = {}});
  CHECK(left->write(std::string(600'000, 'x')));
  CHECK(left->write(std::string(900'000, 'x')));
  CHECK(left->is_full());
  CHECK_FALSE(left->write("x"));
  loop.post([] {});
  loop.run_turn();
  CHECK(drained == 0);

  right->start({.on_bytes = [&](auto bytes) { received += bytes.size(); },
                .on_drained = {},
                .on_closed = {}});
  REQUIRE(run_until(loop, [&] { return received == 1'500'000; }));
  CHECK(drained == 1);
  CHECK(queued_when_drained <= 500'000);
  CHECK(left->write("x"));
}

TEST_CASE("on_drained follows even when the kernel takes everything at once") {
  EventLoop loop;
  auto [left, right] = make_pair(loop, {.queue_bytes_max = 1000, .queue_writes_max = 4});
  int drained = 0;
  left->start({.on_bytes = [](auto) {}, .on_drained = [&] { ++drained; }, .on_closed = {}});
  for (int i = 0; i < 4; ++i) CHECK(left->write("x"));
  CHECK_FALSE(left->write("one write too many"));
  CHECK(run_until(loop, [&] { return drained == 1; }));
}

TEST_CASE("a paused stream reads nothing until it is resumed") {
  EventLoop loop;
  auto [left, right] = make_pair(loop, generous);
  std::string received;
  right->start({.on_bytes =
                    [&](auto bytes) {
                      received += bytes;
                      right->pause_reading();
                    },
                .on_drained = {},
                .on_closed = {}});
  left->start({.on_bytes = [](auto) {}, .on_drained = {}, .on_closed = {}});
  CHECK(left->write("one"));
  REQUIRE(run_until(loop, [&] { return received == "one"; }));
  CHECK(left->write("two"));
  loop.post([] {});
  loop.run_turn();
  loop.post([] {});
  loop.run_turn();
  CHECK(received == "one");
  right->resume_reading();
  CHECK(run_until(loop, [&] { return received == "onetwo"; }));
}

TEST_CASE("pausing in a callback takes effect before the next callback") {
  EventLoop loop;
  auto [left, right] = make_pair(loop, generous);
  std::size_t calls = 0;
  right->start({.on_bytes =
                    [&](auto) {
                      ++calls;
                      right->pause_reading();
                    },
                .on_drained = {},
                .on_closed = {}});
  left->start({.on_bytes = [](auto) {}, .on_drained = {}, .on_closed = {}});
  CHECK(left->write(std::string(400'000, 'x')));
  REQUIRE(run_until(loop, [&] { return calls > 0; }));
  CHECK(calls == 1);
}

TEST_CASE("a close by the peer is reported once, with a reason") {
  EventLoop loop;
  auto [left, right] = make_pair(loop, generous);
  std::string reason;
  int closed = 0;
  left->start({.on_bytes = [](auto) {},
               .on_drained = {},
               .on_closed =
                   [&](const auto& why) {
                     ++closed;
                     reason = why;
                   }});
  right.reset();
  REQUIRE(run_until(loop, [&] { return closed > 0; }));
  CHECK(reason == "closed by the peer");
  CHECK_FALSE(left->write("too late"));
  CHECK(closed == 1);
}

TEST_CASE("a write that fails at the end of a turn is reported in a later turn") {
  EventLoop loop;
  auto [left, right] = make_pair(loop, generous);
  bool at_turn_end = false;
  bool closed = false;
  left->start({.on_bytes = [](auto) {},
               .on_drained = {},
               .on_closed =
                   [&](const auto&) {
                     CHECK_FALSE(at_turn_end);
                     closed = true;
                   }});
  left->pause_reading();
  loop.on_turn_end([&] {
    at_turn_end = true;
    return false;
  });
  loop.post([&] {
    right.reset();
    CHECK(left->write("nobody reads this"));
  });
  loop.run_turn();
  CHECK_FALSE(closed);
  at_turn_end = false;
  loop.on_turn_end({});
  CHECK(run_until(loop, [&] { return closed; }));
}

TEST_CASE("finishing sends the queued bytes, still reads, and ends when the peer closes") {
  EventLoop loop;
  auto [left, right] = make_pair(loop, generous);
  std::string at_left;
  std::size_t at_right = 0;
  std::string reason;
  left->start({.on_bytes = [&](auto bytes) { at_left += bytes; },
               .on_drained = {},
               .on_closed = [&](const auto& why) { reason = why; }});
  right->start({.on_bytes = [&](auto bytes) { at_right += bytes.size(); },
                .on_drained = {},
                .on_closed = [&](const auto&) { right.reset(); }});
  CHECK(right->write("last words"));
  CHECK(left->write(std::string(2'000'000, 'x')));
  left->finish(5s);
  CHECK_FALSE(left->write("no more"));
  REQUIRE(run_until(loop, [&] { return !reason.empty(); }));
  CHECK(at_right == 2'000'000);
  CHECK(at_left == "last words");
  CHECK(reason == "closed by the peer");
}

TEST_CASE("a peer that has closed its sending side still gets what is written") {
  EventLoop loop;
  auto [left, right] = make_pair(loop, generous);
  std::string heard;
  std::string reason;
  left->start({.on_bytes = [&](auto bytes) { heard += bytes; },
               .on_drained = {},
               .on_ended =
                   [&] {
                     CHECK(left->write(std::string(2'000'000, 'x')));
                     left->finish(5s);
                   },
               .on_closed = [&](const auto& why) { reason = why; }});
  std::size_t answered = 0;
  bool is_closed = false;
  right->start({.on_bytes = [&](auto bytes) { answered += bytes.size(); },
                .on_drained = {},
                .on_closed = [&](const auto&) { is_closed = true; }});
  CHECK(right->write("the last request"));
  right->finish(5s);
  REQUIRE(run_until(loop, [&] { return is_closed && !reason.empty(); }));
  CHECK(heard == "the last request");
  CHECK(answered == 2'000'000);
  CHECK(reason == "closed by the peer");
}

TEST_CASE("a finishing stream gives up on a silent peer after its timeout") {
  EventLoop loop;
  auto [left, right] = make_pair(loop, generous);
  std::string reason;
  left->start({.on_bytes = [](auto) {},
               .on_drained = {},
               .on_closed = [&](const auto& why) { reason = why; }});
  left->finish(10ms);
  REQUIRE(run_until(loop, [&] { return !reason.empty(); }));
  CHECK(reason == "closed locally");
}

TEST_CASE("a stream may be destroyed by each of its callbacks") {
  EventLoop loop;
  auto [left, right] = make_pair(loop, generous);
  left->start({.on_bytes = [&](auto) { left.reset(); }, .on_drained = {}, .on_closed = {}});
  right->start({.on_bytes = [](auto) {},
                .on_drained = {},
                .on_closed = [&](const auto&) { right.reset(); }});
  CHECK(right->write(std::string(300'000, 'x')));
  CHECK(run_until(loop, [&] { return !left && !right; }));
}

TEST_CASE("the kernel measures no round trip on a unix socket") {
  EventLoop loop;
  const auto [left, right] = make_pair(loop, generous);
  CHECK_FALSE(left->round_trip());
}

}
}
