// Satellites of a small fleet: what they download and what that costs, and some seeds of the random
// runs.

#include <doctest/doctest.h>

#include <chrono>
#include <format>
#include <optional>
#include <string>
#include <vector>

#include "satellite/limits.h"
#include "satellite/receipt.h"
#include "sim/fleet.h"
#include "sim/queues.h"
#include "sim/satellite_run.h"
#include "sim/world.h"

namespace starling::sim::satellites_test {
namespace {

using namespace std::chrono_literals;

core::Bytes price_key(std::size_t number) {
  return core::encode_key(std::format("price:{:06}", number));
}

// Some offices, and a satellite that reads "price:". It tries the first office first.
class Chain {
 public:
  explicit Chain(std::size_t offices = 2, bool may_go_back = false,
                 core::Duration forget_after = {})
      : fleet{{.hosts = offices, .forget_after = forget_after}} {
    fleet.found(offices);
    fleet.run_for(10s);
    Satellite::Options options{.scope = {.name = "shops", .read = {"price:"}},
                               .knobs = fleet.knobs()};
    options.scope.local_databases.set(1);
    options.may_go_back = may_go_back;
    for (std::size_t office = 0; office < offices; ++office)
      options.upstreams.push_back(&fleet.host(office));
    shop.emplace(std::move(options), fleet.timeline(), reporter, core::Prng{1});
    shop->enrol(fleet.host(0));
    shop->start();
  }
  Chain(const Chain&) = delete;
  ~Chain() { CHECK_MESSAGE(broken.empty(), broken); }

  void set_prices(std::size_t office, std::size_t first, std::size_t count,
                  const std::string& price) {
    constexpr std::size_t per_call = 100;
    for (auto begin = first; begin < first + count; begin += per_call) {
      const auto end = std::min(begin + per_call, first + count);
      fleet.call(office, price_key(begin), [=](node::RecordAccess& records) {
        for (auto number = begin; number < end; ++number) records.put(price_key(number), price, 0);
      });
      fleet.run_for(20ms);
    }
  }

  void erase_price(std::size_t number) {
    fleet.call(0, price_key(number), [=](auto& records) { records.erase(price_key(number)); });
  }

  void await_purge(std::size_t records_left) {
    const auto is_purged = [&](Host& office) {
      const auto status = office.status(node::Node::Members::none);
      return status->horizon != core::Hlc{} && status->root && status->root->count == records_left;
    };
    REQUIRE(fleet.run_until([&] { return fleet.count(is_purged) == fleet.size(); }, 10min));
  }

  bool becomes_equal_to(std::size_t office, core::Duration timeout = 1min) {
    const auto is_equal = [&] {
      return shop->is_in_sync() && !what_differs(*shop, fleet.host(office));
    };
    return fleet.run_until(is_equal, timeout).has_value();
  }

  // How many records of the shop have this value.
  std::ptrdiff_t count_of(core::BytesView price) {
    return std::ranges::count(shop->host().everything().records, price,
                              [](const auto& one) { return one.record.value; });
  }

  // The bytes with which the shop catches up after it has missed deletes, and their purge.
  std::uint64_t cost_of_purged_deletes(std::size_t keys, std::size_t deletes) {
    set_prices(0, 0, keys, "9.99");
    REQUIRE(fleet.run_until([&] { return shop->host().status()->live_records[0] == keys; }, 5min));
    REQUIRE(becomes_equal_to(0));
    shop->kill();
    core::Prng prng{1};
    const auto stride = keys / deletes;
    for (std::size_t first = 0; first < keys; first += stride)
      erase_price(first + prng.below(stride));
    await_purge(keys - deletes);

    const auto before = shop->line().bytes;
    shop->start();
    REQUIRE(fleet.run_until([&] { return shop->is_in_sync(); }, 5min));
    CHECK(what_differs(*shop, fleet.host(0)).value_or("") == "");
    return shop->line().bytes - before;
  }

  std::string broken;
  std::string story;
  const Reporter reporter{.violated =
                              [this](const Violation& one) {
                                broken +=
                                    std::format("{}: {}\n", name_of(one.invariant), one.detail);
                              },
                          .tell = [this](const std::string& text) { story += text; }};
  Fleet fleet;
  std::optional<Satellite> shop;
};

}

TEST_CASE_FIXTURE(Chain, "a satellite that missed 50 purged deletes among 5,000 keys needs 25 kB") {
  CHECK(cost_of_purged_deletes(5'000, 50) <= 25'000);
}

TEST_CASE("a satellite that missed 1,000 purged deletes among 100,000 keys needs 200 kB" *
          doctest::test_suite("long")) {
  const auto bytes = Chain{}.cost_of_purged_deletes(100'000, 1'000);
  MESSAGE(bytes, " bytes, without compression");
  CHECK(bytes <= 200'000);
}

TEST_CASE_FIXTURE(Chain, "an idle satellite transfers at most 50 MB a month") {
  set_prices(0, 0, 100, "9.99");
  REQUIRE(becomes_equal_to(0));
  fleet.run_for(1min);
  const auto before = shop->line().bytes;
  fleet.run_for(10min);
  CHECK((shop->line().bytes - before) * (30 * 24h / 10min) <= 50'000'000);
}

TEST_CASE("with one member off, a satellite fails over, and AWAIT never passes half a release") {
  constexpr std::size_t prices = 3'000;
  Chain chain{3};
  auto& fleet = chain.fleet;
  auto& shop = *chain.shop;
  REQUIRE(chain.becomes_equal_to(0));
  fleet.lose_power(2);

  // The marker sorts before the prices, so a comparison brings it first.
  const auto marker = core::encode_key("price:");
  const auto publish = [&](std::size_t office, const std::string& release) {
    chain.set_prices(office, 0, prices, release);
    fleet.call(office, marker, [=](auto& records) { records.put(marker, "of " + release, 0); });
  };
  const auto check_release = [&](const std::string& release) {
    const auto deadline = fleet.now() + 1min;
    while (chain.count_of("of " + release) == 0 && fleet.now() < deadline) fleet.run_for(30ms);
    std::optional<std::ptrdiff_t> found;
    const auto on_awaited = [&](const node::LocalReply& reply) {
      CHECK(std::get<node::Awaited>(reply).outcome == node::Awaited::Outcome::complete);
      found = chain.count_of(release);
    };
    shop.host().deliver(node::LocalAwait{{{1}, on_awaited}, core::range_beginning(marker)});
    REQUIRE(fleet.run_until([&] { return found.has_value(); }, 10s));
    CHECK(*found == prices);
  };

  publish(1, "monday");
  check_release("monday");
  REQUIRE(&shop.link()->upstream() == &fleet.host(0));

  shop.set_online(false);
  publish(0, "tuesday");
  fleet.run_for(5s);
  fleet.lose_power(0);
  shop.set_online(true);
  check_release("tuesday");
  CHECK(&shop.link()->upstream() == &fleet.host(1));

  publish(1, "wednesday");
  check_release("wednesday");
}

TEST_CASE("a purged delete arrives although the members are idle after one has returned") {
  Chain chain{3, false, 1min};
  auto& fleet = chain.fleet;
  chain.set_prices(0, 0, 10, "9.99");
  REQUIRE(chain.becomes_equal_to(0));
  chain.shop->kill();
  fleet.split(2);
  fleet.write(2, 1);
  chain.erase_price(3);
  REQUIRE(fleet.run_until([&] { return fleet.host(0).everything().records.size() == 9; }, 10min));

  fleet.split(0);
  fleet.run_for(30s);
  fleet.rejoin(2, 0);
  REQUIRE(fleet.run_until([&] { return fleet.host(0).everything().records.size() == 10; }, 5min));
  fleet.run_for(3min);
  chain.shop->start();
  CHECK(chain.becomes_equal_to(0, 5min));
}

TEST_CASE("a write that only an absent member had returns with it, and then survives failovers") {
  Chain chain{3, true, 1min};
  auto& fleet = chain.fleet;
  const auto has_write = [&] { return chain.count_of("new") == 1; };
  const auto fail_over = [&] {
    chain.shop->cut_link();
    fleet.run_for(3s);
  };
  chain.set_prices(0, 0, 10, "old");
  REQUIRE(chain.becomes_equal_to(0));
  fleet.run_for(10s);
  fleet.split(2);
  chain.set_prices(2, 0, 1, "new");
  for (int link = 0; link < 6 && !has_write(); ++link) fail_over();
  REQUIRE(has_write());

  // The satellite follows the remaining members: KI-506.
  fail_over();
  chain.erase_price(3);
  REQUIRE(fleet.run_until([&] { return fleet.host(0).everything().records.size() == 9; }, 10min));
  REQUIRE(fleet.run_until([&] { return !has_write(); }, 10min));

  fleet.split(0);
  fleet.run_for(30s);
  fleet.rejoin(2, 0);
  REQUIRE(fleet.run_until(has_write, 5min));
  for (int link = 0; link < 20; ++link) {
    fail_over();
    REQUIRE(has_write());
  }
}

TEST_CASE("below the horizon, a satellite tells an absent member's unsent key from a deleted one") {
  bool has_unsent_key = false;
  SUBCASE("the members have deleted one of its keys") {}
  SUBCASE("they have never received another") { has_unsent_key = true; }
  Chain chain{3, true, 1min};
  auto& fleet = chain.fleet;
  auto& shop = *chain.shop;
  chain.set_prices(2, 0, 10, "old");
  fleet.run_for(20s);
  REQUIRE(chain.becomes_equal_to(0));
  if (has_unsent_key) {
    fleet.split(2);
    chain.set_prices(2, 10, 1, "new");
    for (int link = 0; link < 6 && chain.count_of("new") == 0; ++link) {
      shop.cut_link();
      fleet.run_for(3s);
    }
    REQUIRE(chain.count_of("new") == 1);
  }

  shop.set_online(false);
  fleet.lose_power(2);
  fleet.run_for(10s);
  chain.erase_price(3);
  REQUIRE(fleet.run_until([&] { return fleet.host(0).everything().records.size() == 9; }, 10min));
  shop.set_online(true);
  REQUIRE(chain.becomes_equal_to(0, 5min));
  CHECK(chain.story.contains("taken back") == has_unsent_key);
}

TEST_CASE("a satellite follows a restored office back in time") {
  Chain chain{1, true};
  auto& fleet = chain.fleet;
  auto& office = fleet.host(0);
  chain.set_prices(0, 0, 100, "old");
  REQUIRE(chain.becomes_equal_to(0));
  const auto backup = office.image();
  chain.set_prices(0, 50, 100, "new");
  chain.erase_price(0);
  chain.await_purge(149);
  fleet.run_for(2 * satellite::limits::watermarks_pause);
  REQUIRE(chain.count_of("new") == 100);

  fleet.lose_power(0);
  office.put_image(&backup);
  office.renew();
  fleet.start(0);
  // The restored office has a new secret, so the satellite restarts with its digest key.
  chain.shop->kill();
  chain.shop->host().become_satellite_of(office);
  chain.shop->start();
  fleet.deliver(0, node::LocalAdmin{fleet.reply_to(0), node::LocalAdmin::Act::adopt, true});
  CHECK(chain.becomes_equal_to(0));
  CHECK(chain.count_of("old") == 100);
}

TEST_CASE_FIXTURE(Chain,
                  "a satellite that was offline gets a new prefix, and deletes a former one") {
  set_prices(0, 0, 100, "9.99");
  fleet.write(0, 1);
  REQUIRE(becomes_equal_to(0));
  shop->set_online(false);
  shop->set_prefixes({"key:"});
  fleet.run_for(10s);
  CHECK(count_of("9.99") == 100);
  CHECK(what_differs(*shop, fleet.host(0)).has_value());

  shop->set_online(true);
  REQUIRE(becomes_equal_to(0));
  CHECK(shop->host().everything().records.size() == 1);
}

TEST_CASE("a satellite replaces a corrupt record, or removes it if the members have purged it") {
  Chain chain{1, true};
  auto& shop = *chain.shop;
  chain.set_prices(0, 0, 10, "9.99");
  REQUIRE(chain.becomes_equal_to(0));
  shop.kill();
  REQUIRE(shop.host().rot(price_key(3)));
  REQUIRE(shop.host().rot(price_key(4)));
  chain.erase_price(3);
  chain.await_purge(9);

  shop.start();
  CHECK(chain.becomes_equal_to(0));
  CHECK(shop.host().everything().corrupt.empty());
  CHECK(shop.host().status()->live_records[0] == 9);
}

TEST_CASE_FIXTURE(Chain, "expired local keys leave the disk of a satellite that is offline") {
  REQUIRE(becomes_equal_to(0));
  shop->set_online(false);
  node::LocalCall call;
  call.is_write = call.may_run_again = true;
  call.reply_to.answer = [](const node::LocalReply&) {};
  call.body = [](node::RecordAccess& records) {
    for (int number = 0; number < 100; ++number) {
      const auto key = core::encode_key(std::format("session:{}", number), 1);
      records.collection(key).put(crdt::Type::hash, {"user", "someone"});
      records.amend(key, records.now_ms() + 5'000);
    }
    return core::Bytes{};
  };
  auto& host = shop->host();
  host.deliver(std::move(call));
  REQUIRE(fleet.run_until([&] { return !host.everything().records.empty(); }, 5s));
  CHECK(fleet.run_until(
      [&] { return host.everything().records.empty() && host.derived().records.empty(); }, 2min));
}

TEST_CASE_FIXTURE(Chain, "a hostile satellite gets only its scope, and changes nothing") {
  set_prices(0, 0, 500, "9.99");
  // The nearest names on both sides of the prefix, and the same name in another database.
  const core::Bytes keys[] = {core::encode_key("price"), core::encode_key("price9\xFF"),
                              core::encode_key("price:"), core::encode_key("price;"),
                              core::encode_key("price:1", 1)};
  for (const auto& key : keys) {
    fleet.call(0, key,
               [=](auto& records) { records.collection(key).put(crdt::Type::hash, {"a", "b"}); });
  }
  fleet.write_document(0, "price:1", "a secret");
  REQUIRE(fleet.run_until([this] { return fleet.is_equal(); }, 1min));
  const auto records_of = [](Host& office) {
    Contents contents;
    for (const auto& one : office.everything().records) contents[one.key] = one.record;
    return contents;
  };
  const auto before = records_of(fleet.host(0));

  HostileSatellite thief{
      {&fleet.host(0)}, shop->scope(), fleet.timeline(), reporter, core::Prng{1}};
  fleet.run_for(5min);
  CHECK(thief.replies_with_records() > 100);
  CHECK(thief.links_dropped() > 100);
  CHECK((records_of(fleet.host(0)) == before));
  CHECK(fleet.host(0).status()->clock_lead_ms <= core::limits::clock_close_ms);

  // Meanwhile, the honest satellite is served as usual.
  set_prices(0, 0, 1, "0.99");
  CHECK(becomes_equal_to(0, 3s));
}

TEST_CASE_FIXTURE(Chain, "a hostile satellite uploads only its own keys, under its own name") {
  auto scope = shop->scope();
  add_uploads(scope, std::string{thief_name});
  // The nearest names on both sides of its prefix.
  for (const auto* const name : {"up:thief", "up:thief9\xFF", "up:thief;", "price:1"}) {
    const auto key = core::encode_key(name);
    fleet.call(0, key,
               [=](auto& records) { records.collection(key).put(crdt::Type::hash, {"a", "b"}); });
  }
  REQUIRE(fleet.run_until([this] { return fleet.is_equal(); }, 1min));
  const auto records_of_others = [&] {
    Contents contents;
    for (const auto& one : fleet.host(0).everything().records) {
      const auto base = core::key_for_users(one.key);
      if (is_under_write_prefix(scope, base) || std::ranges::contains(scope.streams(), base))
        continue;
      if (base != satellite::Receipt::key_of(thief_name)) contents[one.key] = one.record;
    }
    return contents;
  };
  const auto before = records_of_others();

  HostileSatellite thief{{&fleet.host(0)}, scope, fleet.timeline(), reporter, core::Prng{1}};
  fleet.run_for(5min);
  CHECK(thief.uploads_stored() > 20);
  CHECK((records_of_others() == before));
  CHECK(check_senders(fleet.host(0)).empty());
}

TEST_CASE("satellites keep their promises through random faults, and upload") {
  for (const auto profile : {Profile::ordinary, Profile::accident}) {
    for (std::uint64_t seed = 1; seed <= 2; ++seed) {
      const auto plan = make_plan({.seed = seed, .hosts = 3, .satellites = 2, .profile = profile});
      const auto outcome = World{plan, false}.run();
      CHECK_MESSAGE(outcome.violations.empty(), outcome.text(), plan.command());
      CHECK(outcome.tally.of(Basis::uploaded_entries) > 0);
    }
  }
}

// In this seed, entries of a stream follow one that was lost with a member's disk.
TEST_CASE("satellites mirror lists, streams and large keys" * doctest::test_suite("long")) {
  CHECK_MESSAGE(play_queues(4, 2).broken.empty(), "tools/dev sim --queues --satellites 2 --seed 4");
}

}
