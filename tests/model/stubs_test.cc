// Repairs that send stubs (types/stub.h) must not change what any client reads. Each history runs
// on two clusters of real replicas, with and without stubs. Every host has a clock of its own.

#include <doctest/doctest.h>

#include <array>
#include <chrono>
#include <deque>
#include <optional>

#include "core/prng.h"
#include "merkle/hash.h"
#include "model/one_key_host.h"
#include "types/stub.h"

namespace starling::model::stubs_test {
namespace {

using one_key::Host;
using Read = std::optional<core::Bytes>;
using Records = std::vector<ports::KeyedRecord>;

struct Hosts {
  Hosts() {
    clocks.fill(testing::noon_now);
    for (std::size_t i = 0; i < clocks.size(); ++i) all.emplace_back(i, clocks[i], 0);
  }
  void pass_second(std::size_t host) {
    clocks[host].instant += std::chrono::seconds{1};
    clocks[host].wall.ms += 1000;
  }
  std::uint64_t now_ms(std::size_t host) { return all[host].clock().hlc().ms(); }
  Read get(std::size_t host) {
    const auto held = all[host].tree();
    if (held.empty() || !held[0].record.head.is_live(now_ms(host))) return std::nullopt;
    return held[0].record.value;
  }
  void set(std::size_t host, char letter, std::uint64_t ttl_ms) {
    all[host].call([&](replica::Collection& key, replica::Transaction& call) {
      key.replace(
          {{.expiry_ms = ttl_ms == 0 ? 0 : call.now_ms() + ttl_ms}, core::Bytes(200, letter)});
    });
  }
  // Returns the rumour, which has no value.
  Records extend(std::size_t host) {
    if (!get(host)) return {};
    auto rumour = all[host].call([](replica::Collection& key, replica::Transaction& call) {
      key.amend(call.now_ms() + 100'000);
    });
    for (auto& [key, record] : rumour) record = {record.head, {}, true, record.context};
    return rumour;
  }
  Records stubs_of(std::size_t host) {
    auto records = all[host].tree();
    for (auto& [key, record] : records) types::stub_if_expired(key, record, now_ms(host));
    return records;
  }
  bool has_stub(std::size_t host) {
    const auto held = all[host].tree();
    return !held.empty() && types::is_stub(held[0].key, held[0].record);
  }

  std::array<core::Now, 3> clocks;
  std::deque<Host> all;
};

TEST_CASE("an empty value is no stub") {
  CHECK(merkle::value_hash("") == types::hash_of_empty_value);
}

TEST_CASE_FIXTURE(Hosts,
                  "a stub is taken only when it has expired, and revived only with its value") {
  set(0, 'v', 500);
  REQUIRE(all[1].take(stubs_of(0), true));
  const auto rumour = extend(1);
  pass_second(0);
  CHECK_FALSE(all[2].take(stubs_of(0), true));
  pass_second(2);
  CHECK(all[2].take(stubs_of(0), true));
  REQUIRE(has_stub(2));
  CHECK_FALSE(all[2].take(rumour, false));
  CHECK(all[2].take(stubs_of(1), true));
  CHECK((get(2) == core::Bytes(200, 'v')));
}

TEST_CASE("stubs change no read, and no final record") {
  std::size_t stubs = 0;
  for (std::uint64_t seed = 1; seed <= 300; ++seed) {
    CAPTURE(seed);
    core::Prng prng{seed};
    Hosts plain;
    Hosts lean;
    Records rumour;
    // A refused message counts as lost in both clusters.
    const auto send = [&](std::size_t to, Records in_lean, Records in_plain, bool is_repair) {
      for (const auto& one : in_plain) plain.all[to].clock().observe(one.record.head.made().hlc);
      const bool is_taken = lean.all[to].take(std::move(in_lean), is_repair);
      if (is_taken) REQUIRE(plain.all[to].take(std::move(in_plain), is_repair));
      return is_taken;
    };
    const auto repair = [&](std::size_t from, std::size_t to) {
      return send(to, lean.stubs_of(from), plain.all[from].tree(), true);
    };
    for (char step = 0; step < 40; ++step) {
      const auto host = prng.below(3);
      const auto dice = prng.below(12);
      for (auto* const hosts : {&plain, &lean}) {
        if (dice < 2) hosts->set(host, step, step % 4 == 0 ? 0 : 500);
        if (dice == 2) rumour = hosts->extend(host);
        if (dice > 7) hosts->pass_second(host);
      }
      if (dice == 3) send(host, rumour, rumour, false);
      if (dice > 3 && dice <= 7) repair(prng.below(3), host);
      REQUIRE((lean.get(host) == plain.get(host)));
      if (lean.has_stub(host)) ++stubs;
    }
    for (std::size_t i = 0; i < 3 * 41; ++i) {
      for (auto* const hosts : {&plain, &lean}) hosts->pass_second(i % 3);
    }
    for (std::size_t i = 0; i < 5; ++i) REQUIRE(repair(i % 3, (i + 1) % 3));
    for (std::size_t host = 0; host < 3; ++host) {
      REQUIRE((lean.get(host) == plain.get(0)));
      REQUIRE(lean.all[host].replica().storage.counters.same_stamp_conflicts == 0);
    }
  }
  CHECK(stubs > 100);
}

}
}
