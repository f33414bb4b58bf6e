// STARLING AWAIT, and the bounds that it waits for. Host a writes a release: `route`, then
// `version`.

#include <doctest/doctest.h>

#include <algorithm>
#include <memory>

#include "core/little_endian.h"
#include "fake_trio.h"
#include "replica/limits.h"

namespace starling::node::await_test {
namespace {

using namespace std::chrono_literals;
using testing::answer;
using testing::FakeHost;

struct Release : testing::FakeTrio {
  Release() {
    start();
    pass(5s);
    a.set("version", "1");
    a.set("other", "1");
    pass(10s);
  }
  void write(const std::string& key) {
    a.set(key, "2");
    pass(20ms, 10ms);
  }
  // The host refuses the rumour of `route`.
  void write_route_without(FakeHost& host) {
    host.deliver(LocalAdmin{host.make_reply_to(900), LocalAdmin::Act::freeze});
    write("route");
    host.deliver(LocalAdmin{host.make_reply_to(901), LocalAdmin::Act::thaw});
  }
  // Kills `a`, and starts it a minute later.
  void restart_writer() {
    send_away(a);
    auto store = a.store;
    const auto timestamp = [&](ports::Meta name) {
      return core::Hlc{core::from_little_endian(store.meta[name])};
    };
    Persisted persisted;
    static_cast<replica::Persisted&>(persisted) = store.tree(timestamp(ports::Meta::horizon));
    persisted.clock_lease = timestamp(ports::Meta::clock_lease);
    persisted.last_write = timestamp(ports::Meta::last_write);
    persisted.completeness = persisted.acknowledged = timestamp(ports::Meta::completeness);
    persisted.incarnation = core::from_little_endian(store.meta.at(ports::Meta::incarnation));
    persisted.roster = store.meta.at(ports::Meta::roster);
    pass(1min);
    std::destroy_at(&a);
    std::construct_at(&a, FakeHost::options_of(1), persisted);
    a.store = std::move(store);
    a.now = b.now;
    a.start();
    bring_back(a);
  }
  std::uint64_t begin_wait(FakeHost& host, const std::string& prefix,
                           std::optional<core::Instant> deadline = {}) {
    host.deliver(LocalAwait{host.make_reply_to(++ticket), core::range_of_prefix(prefix), deadline});
    return ticket;
  }
  static bool has_succeeded(FakeHost& host, std::uint64_t wait) {
    const auto reply = host.reply_to(wait);
    return reply && std::get<Awaited>(*reply).outcome == Awaited::Outcome::complete;
  }
  bool is_complete(FakeHost& host, const std::string& prefix) {
    return has_succeeded(host, begin_wait(host, prefix));
  }
  bool has_exchanged_bounds() const {
    return std::ranges::any_of(carried, [](const SendFrame& one) {
      return std::holds_alternative<gossip::BoundsRequest>(one.frame.body) ||
             std::holds_alternative<gossip::BoundsReply>(one.frame.body);
    });
  }

  std::uint64_t ticket = 5000;
};

TEST_CASE_FIXTURE(Release, "a release that arrives in order is complete without a message") {
  SUBCASE("from its writer") {}
  SUBCASE("through another member") {
    part(a, c);
    pass(5s);
  }
  write("route");
  write("version");
  REQUIRE(answer(c.get("version")) == "2");
  for (auto* host : {&a, &b, &c}) CHECK(is_complete(*host, "version"));
  pass(15s);
  CHECK_FALSE(has_exchanged_bounds());
}

TEST_CASE_FIXTURE(Release, "the first release after a restart follows the last write before it") {
  bool is_whole = false;
  SUBCASE("which has arrived") { is_whole = true; }
  SUBCASE("which is missing") {
    send_away(a);
    write("route");
    SUBCASE("and came just before a crash") {}
    SUBCASE("and came long before") { pass(10s); }
  }
  restart_writer();
  write("version");
  send_away(a);
  REQUIRE(answer(b.get("version")) == "2");
  REQUIRE(answer(b.get("route")) == "(none)");
  CHECK(is_complete(b, "version") == is_whole);
}

TEST_CASE_FIXTURE(Release,
                  "a first sync brings the proofs of its source, and waits for no others") {
  send_away(c);
  bool is_whole = true;
  SUBCASE("a whole release") {}
  SUBCASE("half of a release") { is_whole = false; }
  is_whole ? write("route") : write_route_without(b);
  write("version");
  send_away(a);
  Persisted persisted;
  persisted.first_sync = FirstSync::blocking;
  FakeHost shop{4, {2}, persisted};
  add(shop);
  for (int step = 0; step < 120 && shop.node.is_loading(); ++step) pass(50ms, 50ms);
  send_away(shop);
  REQUIRE_FALSE(shop.node.is_loading());
  CHECK(is_complete(shop, "other"));
  CHECK(is_complete(shop, "version") == is_whole);
}

TEST_CASE_FIXTURE(Release, "a third member proves a release") {
  send_away(c);
  write("route");
  write("version");
  send_away(a);
  bool is_busy = false;
  SUBCASE("whose writer is off") {}
  SUBCASE("whose writer is forgotten") { b.deliver(LocalForget{b.make_reply_to(902), "n1", true}); }
  SUBCASE("under steady writes") { is_busy = true; }
  bring_back(c);
  for (int step = 0; step < 80; ++step) {
    if (is_busy) (step % 2 == 0 ? b : c).set("sales", std::to_string(step));
    pass(250ms);
  }
  send_away(c);
  REQUIRE(answer(c.get("version")) == "2");
  CHECK(is_complete(c, "version"));
}

TEST_CASE_FIXTURE(Release, "a proof passes through a member that needs it, too") {
  FakeHost d{4, {1}};
  add(d);
  pass(10s);
  send_away(c);
  send_away(d);
  write("route");
  write("version");
  send_away(a);
  bring_back(c);
  bring_back(d);
  part(b, d);
  pass(25s);
  REQUIRE(answer(d.get("version")) == "2");
  CHECK(is_complete(d, "version"));
}

TEST_CASE_FIXTURE(Release, "two members with the same half of a release wait quietly") {
  send_away(c);
  write_route_without(b);
  write("version");
  send_away(a);
  bring_back(c);
  pass(20s);
  REQUIRE(answer(c.get("version")) == "2");
  REQUIRE(answer(c.get("route")) == "(none)");
  const auto endless = begin_wait(c, "ver");
  const auto limited = begin_wait(c, "ver", c.now.instant + 1s);
  CHECK(is_complete(c, "other"));
  carried.clear();
  pass(30s);
  CHECK_FALSE(has_exchanged_bounds());
  CHECK_FALSE(c.reply_to(endless));
  const auto timeout = std::get<Awaited>(c.reply_to(limited).value());
  CHECK(timeout.writer == "n1");
  CHECK(timeout.key == core::encode_key("version"));

  SUBCASE("until the writer returns") {
    bring_back(a);
    pass(15s);
    CHECK(has_succeeded(c, endless));
  }
  SUBCASE("also when the writer is forgotten, until the key is written again") {
    b.deliver(LocalForget{b.make_reply_to(902), "n1", true});
    pass(30s);
    CHECK_FALSE(is_complete(c, "version"));
    b.set("version", "3");
    pass(1s);
    CHECK(is_complete(c, "version"));
  }
}

TEST_CASE_FIXTURE(Release, "a delete behind a gap is incomplete, and such waits are bounded") {
  write_route_without(b);
  a.del("version");
  pass(20ms, 10ms);
  for (std::size_t count = 0; count < replica::limits::prefix_waits_max; ++count)
    REQUIRE_FALSE(b.reply_to(begin_wait(b, "version")));
  const auto refused = b.reply_to(begin_wait(b, "version")).value();
  CHECK(std::get<Awaited>(refused).outcome == Awaited::Outcome::too_many_waits);
  b.deliver(LocalCancel{{1}});
  CHECK(is_complete(b, "other"));
}

TEST_CASE_FIXTURE(Release, "a wait includes the records that arrive during it") {
  part(a, c);
  write_route_without(b);
  write("version");
  send_away(a);
  const auto wait = begin_wait(b, "version");
  // Half of a release of c arrives, and then the rest of the first one.
  b.deliver(LocalAdmin{b.make_reply_to(903), LocalAdmin::Act::freeze});
  c.set("route of c", "3");
  pass(20ms, 10ms);
  b.deliver(LocalAdmin{b.make_reply_to(904), LocalAdmin::Act::thaw});
  c.set("version", "3");
  pass(20ms, 10ms);
  send_away(c);
  bring_back(a);
  pass(15s);
  REQUIRE(answer(b.get("route")) == "2");
  CHECK_FALSE(b.reply_to(wait));
  bring_back(c);
  pass(15s);
  CHECK(has_succeeded(b, wait));
}

}
}
