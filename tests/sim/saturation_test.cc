// Links that rumours fill: proofs and purges go on, and repairs do not repeat the rumours.

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>
#include <vector>

#include "core/key.h"
#include "sim/checkers.h"
#include "sim/fleet.h"
#include "sim/world.h"

namespace starling::sim::saturation_test {
namespace {

using namespace std::chrono_literals;

TEST_CASE("a delete is purged while all shops fill the line of their office") {
  Fleet fleet{{.hosts = 6, .offices = 1}};
  fleet.found(fleet.size());
  fleet.run_for(1min);
  fleet.write(1, 1'000);
  fleet.network().narrow(0);
  std::size_t turn = 0;
  const auto write_for = [&](core::Duration time) {
    for (; time > 0s; time -= 20ms, ++turn) {
      fleet.write(turn % fleet.size(), turn % 48);
      fleet.run_for(20ms);
    }
  };
  write_for(40s);
  fleet.erase(1, 1'000);
  const auto repaired = fleet.records_repaired;
  write_for(20s);
  const auto has_tombstone = [](Host& host) { return host.status()->tombstones > 0; };
  CHECK(fleet.count(has_tombstone) == fleet.size());
  write_for(130s);
  CHECK(fleet.count(has_tombstone) == 0);
  CHECK(fleet.records_repaired - repaired < 500);
}

TEST_CASE("a narrow hub keeps its promises while six spokes write under a conflict rule") {
  const auto plan = make_plan({.seed = 11, .is_steady = true, .profile = Profile::ordinary});
  const auto outcome = World{plan, false}.run();
  INFO(plan.text(), outcome.text());
  CHECK(outcome.violations.empty());
}

TEST_CASE("a hub whose line is full in both directions proves and purges in time") {
  const auto steady = [](std::uint64_t seed) {
    return make_plan({.seed = seed, .is_steady = true, .profile = Profile::ordinary});
  };
  auto with_long_steps = steady(83610030);
  with_long_steps.knobs.horizon_step_seconds = 30;
  with_long_steps.steady->deprived.reset();
  for (const auto& plan : {steady(946), steady(83610030), with_long_steps}) {
    const auto outcome = World{plan, false}.run();
    INFO(plan.text(), outcome.text());
    CHECK(outcome.violations.empty());
  }
}

TEST_CASE("a narrow hub keeps its promises while two spokes change collections") {
  const auto plan = make_plan({.seed = 54400564,
                               .hosts = 3,
                               .is_steady = true,
                               .has_history = false,
                               .window = Window::none});
  const auto outcome = World{plan, false}.run();
  INFO(plan.text(), outcome.text());
  CHECK(outcome.violations.empty());
}

TEST_CASE("a partition does not make a fast link work in rounds") {
  for (std::uint64_t seed = 1; seed <= 8; ++seed) {
    CAPTURE(seed);
    Fleet fleet{{.hosts = 2, .seed = seed}};
    fleet.found(fleet.size());
    fleet.run_for(10s);
    // Only in rounds do these two hosts send each other full heartbeats that want no answer.
    std::size_t round_roots = 0;
    fleet.alter_frame = [&](std::size_t, node::Frame& frame) {
      const auto* const full = std::get_if<gossip::FullHeartbeat>(&frame.body);
      if (full != nullptr && !full->wants_answer && full->heartbeat.cut.second % 5 == 0)
        ++round_roots;
    };
    const auto write_for = [&](core::Duration time) {
      for (std::size_t turn = 0; time > 0s; time -= 20ms, ++turn) {
        fleet.write_large(turn % fleet.size(), turn % 40, 500);
        fleet.run_for(20ms);
      }
    };
    write_for(5s + seed * 1s);
    fleet.network().block(0, 1);
    write_for(14s);
    fleet.network().unblock(0, 1);
    write_for(15s);
    CHECK(round_roots <= 2);
  }
}

TEST_CASE("keys that take 17 s to send and are always overwritten delay no purge") {
  Fleet fleet{{.hosts = 2, .offices = 1}};
  fleet.found(fleet.size());
  fleet.run_for(1min);
  fleet.write(1, 1'000);
  fleet.network().narrow(1);
  std::size_t turn = 0;
  const auto write_for = [&](core::Duration time) {
    for (; time > 0s; time -= 20ms, ++turn) {
      fleet.write_large(1, turn % 200, 1'000);
      fleet.run_for(20ms);
    }
  };
  SUBCASE("from the start") { write_for(10s); }
  SUBCASE("after three minutes") { write_for(3min); }
  fleet.erase(1, 1'000);
  std::uint64_t oldest_ms = 0;
  for (auto left = 150s; left > 0s; --left) {
    write_for(1s);
    const auto now_ms = fleet.host(0).status()->hlc.ms();
    for (const auto& one : fleet.host(0).everything().records) {
      if (one.record.value.size() != 1'000) continue;
      oldest_ms = std::max(oldest_ms, now_ms - one.record.head.stamp.hlc.ms());
    }
  }
  // Each key is written every 4 s. The promised lag is 10 s plus twice the time to send them.
  CHECK(oldest_ms <= 4'000 + 10'000 + 2 * 17'000);
  CHECK(fleet.count([](Host& host) { return host.status()->tombstones > 0; }) == 0);
}

TEST_CASE("no delta is a proof while one of the sender's records cannot be stored") {
  Fleet fleet{{.hosts = 2, .offices = 1}};
  fleet.found(fleet.size());
  fleet.run_for(1min);
  fleet.network().narrow(1);
  std::size_t turn = 0;
  const auto write_until = [&](const auto& is_done) {
    for (auto left = 300'000ms; left > 0s && !is_done(); left -= 20ms, ++turn) {
      fleet.write_large(1, turn % 200, 1'000);
      fleet.run_for(20ms);
    }
    return is_done();
  };
  // Only one record has this size. It is damaged on every path.
  constexpr std::size_t marked_bytes = 77;
  bool damages = true;
  std::size_t damaged_deltas = 0;
  std::size_t held_deltas = 0;
  fleet.alter_frame = [&](std::size_t to, node::Frame& frame) {
    const auto* const ack = std::get_if<gossip::DeltaAck>(&frame.body);
    if (to == 1 && ack != nullptr && ack->is_held) ++held_deltas;
    const auto* const rumours = std::get_if<gossip::Rumours>(&frame.body);
    for (const auto& one : rumours ? std::span{*rumours->records} : given_records(frame)) {
      if (!damages || one.record.value.size() != marked_bytes) continue;
      const_cast<core::Record&>(one.record).value = "damaged";
      damaged_deltas += std::holds_alternative<gossip::Delta>(frame.body);
    }
  };
  REQUIRE(write_until([&] { return held_deltas > 0; }));

  fleet.write_large(1, 1'000, marked_bytes);
  REQUIRE(write_until([&] { return damaged_deltas > 0; }));
  held_deltas = 0;
  const auto proofs = [&] { return fleet.host(0).status()->counters.coverage_proofs; };
  const auto proofs_before = proofs();
  const auto end = fleet.now() + 2min;
  write_until([&] { return fleet.now() >= end; });
  CHECK(held_deltas == 0);
  CHECK(proofs() == proofs_before);

  damages = false;
  CHECK(write_until([&] { return held_deltas > 0; }));
}

TEST_CASE("distant hosts that keep filling and deleting the same hashes prove it within 45 s") {
  Fleet fleet{{.hosts = 4, .offices = 1}};
  fleet.found(fleet.size());
  fleet.run_for(1min);
  for (std::size_t host = 0; host < fleet.size(); ++host)
    fleet.network().set_queue(host, true, 220ms);
  core::Prng prng{1};
  const auto write_for = [&](core::Duration time) {
    for (std::size_t turn = 0; time > 0s; time -= 12'500us, ++turn) {
      const auto key = core::encode_key(std::to_string(prng.below(4)));
      const auto field = std::to_string(prng.below(10));
      const bool erases = prng.below(4) == 0;
      fleet.call(turn % fleet.size(), key, [=](node::RecordAccess& records) {
        if (!erases) records.collection(key).put(crdt::Type::hash, {field, "v"});
        if (erases) records.erase(key);
      });
      fleet.run_for(12'500us);
    }
  };
  write_for(30s);
  const auto cut = core::cut_of(fleet.host(1).status()->hlc);
  for (auto left = 45s; left > 0s; --left) {
    fleet.deliver(1, node::AwaitEquality{});
    write_for(1s);
  }
  const auto status = fleet.host(1).status();
  for (const auto& member : status->members) CHECK((member.is_self || member.equal_at >= cut));
}

// As through a proxy, the hosts' kernels report almost no round-trip time.
TEST_CASE("a repair that shares a distant link with rumours gets half of it") {
  Fleet fleet{{.hosts = 2, .offices = 1}};
  fleet.found(fleet.size());
  fleet.run_for(1min);
  fleet.lose_power(1, true);
  for (std::size_t key = 1'000; key < 2'000; ++key) {
    fleet.write_large(0, key, 1'000);  // These take 85 s to send.
    fleet.run_for(2ms);
  }
  fleet.run_for(1s);
  fleet.lose_power(0, true);
  fleet.network().narrow(1);
  for (const bool is_outgoing : {true, false}) fleet.network().set_queue(1, is_outgoing, 600ms);
  for (const std::size_t host : {0U, 1U}) fleet.start(host);
  fleet.run_for(500ms);
  std::size_t turn = 0;
  for (auto left = 200'000ms; left > 0s; left -= 40ms, ++turn) {
    fleet.write_large(0, turn % 40, 2'000);
    fleet.run_for(40ms);
  }
  CHECK(fleet.host(1).everything().records.size() >= 1'040);
}

TEST_CASE("a shop that restarts gets its backlog once") {
  Fleet fleet{{.hosts = 2, .offices = 1}};
  fleet.found(fleet.size());
  fleet.run_for(1min);
  fleet.lose_power(1, true);
  for (std::size_t key = 0; key < 1'000; ++key) {
    fleet.write_large(0, key, 500);
    fleet.run_for(2ms);
  }
  fleet.run_for(1min);
  fleet.network().narrow(0);
  fleet.traffic[0] = {};
  fleet.start(1);
  fleet.run_for(2min);
  CHECK(fleet.is_equal());
  CHECK(fleet.traffic[0].records_sent < 1'100);
}

// Long keys make a small store ask questions as large as those of a large one.
TEST_CASE("a shop catches up although its questions take longer to send than a cut is kept") {
  Fleet fleet{{.hosts = 2, .offices = 1}};
  fleet.found(fleet.size());
  fleet.run_for(1min);
  core::Prng prng{1};
  std::vector<core::Bytes> keys(5'000);
  for (auto& key : keys) {
    core::Bytes name(2'000, 'k');
    for (auto& byte : name) byte = static_cast<char>(1 + prng.below(255));
    key = core::encode_key(name);
  }
  const auto write_every = [&](std::size_t step) {
    for (std::size_t at = 0; at < keys.size(); at += step) {
      const auto& key = keys[at];
      fleet.call(0, key, [key, value = std::to_string(step)](node::RecordAccess& records) {
        records.put(key, value, 0);
      });
      fleet.run_for(4ms);
    }
    fleet.run_for(1min);
  };
  write_every(1);
  REQUIRE(fleet.is_equal());
  fleet.kill(1);
  write_every(25);
  fleet.kill(0);  // Now only a repair can bring these writes.
  fleet.start(0);
  fleet.run_for(10s);

  // The repair walks the tree, as it would if there were too many differences for a sketch.
  fleet.alter_frame = [](std::size_t, node::Frame& frame) {
    auto* const message = std::get_if<reconcile::Message>(&frame.body);
    if (auto* const probe = std::get_if<reconcile::Probe>(message)) probe->tallies.clear();
  };
  fleet.network().narrow(1);
  fleet.start(1);
  CHECK(fleet.run_until([&] { return fleet.is_equal(); }, 5min).has_value());
}

TEST_CASE("a shop that lacks more keys than a repair queues catches up on a slow link") {
  constexpr std::size_t keys = 80'000;
  constexpr std::size_t keys_per_turn = 100;
  // Either host may open the repair, and only the shop would download lists.
  for (const std::size_t shop : {0, 1}) {
    CAPTURE(shop);
    const auto office = 1 - shop;
    Fleet fleet{{.hosts = 2}};
    fleet.found(fleet.size());
    fleet.run_for(1min);
    const auto write_every = [&](std::size_t step) {
      for (std::size_t first = 0; first < keys; first += keys_per_turn) {
        for (auto number = first; number < first + keys_per_turn; number += step)
          fleet.write(office, number);
        fleet.run_for(20ms);
      }
      fleet.run_for(1min);
    };
    write_every(1);
    REQUIRE(fleet.is_equal());
    fleet.kill(shop);
    write_every(2);
    fleet.kill(office);  // Now only a repair can bring these writes.
    fleet.start(office);
    fleet.run_for(10s);
    fleet.network().narrow(shop);
    fleet.start(shop);
    fleet.run_for(15min);
    CHECK(fleet.is_equal());
  }
}

TEST_CASE("a large catch-up at 32 kbit/s costs little more than its data, whoever opens it") {
  constexpr std::size_t office = 0;
  constexpr std::size_t shop = 1;
  constexpr std::size_t keys = 40'000;
  constexpr std::size_t missed = keys / 5 * 3;
  constexpr std::int64_t bytes_per_second = 32'000 / 8;
  // A record with its key and head, and an item of a list.
  constexpr std::size_t data_bytes = missed * 180 + keys * 16;
  constexpr std::size_t bytes_max = data_bytes * 3 / 2;
  constexpr std::chrono::seconds time_max{static_cast<std::int64_t>(bytes_max) / bytes_per_second};
  for (const std::size_t opener : {office, shop}) {
    CAPTURE(opener);
    Fleet fleet{{.hosts = 2}};
    fleet.found(fleet.size());
    fleet.run_for(1min);
    const auto write_of_five = [&](std::size_t count) {
      for (std::size_t number = 0; number < keys; ++number) {
        if (number % 5 < count) fleet.write(office, number);
        if (number % 100 == 99) fleet.run_for(20ms);
      }
      fleet.run_for(1min);
    };
    write_of_five(5);
    REQUIRE(fleet.is_equal());
    fleet.kill(shop);
    write_of_five(3);
    fleet.kill(office);  // Now only a repair can bring these writes.
    fleet.start(office);
    fleet.run_for(10s);

    std::size_t listed = 0;
    fleet.alter_frame = [&](std::size_t to, node::Frame& frame) {
      auto* const message = std::get_if<reconcile::Message>(&frame.body);
      auto* const probe = std::get_if<reconcile::Probe>(message);
      if (probe != nullptr && to == opener) ++probe->digest_version;  // It will be refused.
      if (const auto* const reply = std::get_if<reconcile::DescendReply>(message)) {
        for (const auto& list : reply->lists) listed += list.items.size();
      }
    };
    fleet.network().set_narrow_rate(bytes_per_second);
    fleet.network().narrow(shop);
    fleet.traffic[shop] = {};
    const auto repaired = fleet.records_repaired;
    fleet.start(shop);
    CHECK(fleet.run_until([&] { return fleet.is_equal(); }, time_max).has_value());
    CHECK(fleet.traffic[shop].bytes + fleet.traffic[shop].bytes_received <= bytes_max);
    CHECK(listed <= keys + keys / 10);
    CHECK(fleet.records_repaired - repaired <= missed + missed / 10);
  }
}

// New writes and WAIT wait behind each answer (KI-538).
TEST_CASE("a repair on a slow metered link lists only a few keys at a time") {
  constexpr std::size_t office = 0;
  constexpr std::size_t shop = 1;
  constexpr std::size_t keys = 20'000;
  Fleet fleet{{.hosts = 2, .is_metered = true}};
  fleet.found(fleet.size());
  fleet.run_for(1min);
  const auto write_every = [&](std::size_t step) {
    for (std::size_t number = 0; number < keys; number += step) {
      fleet.write(office, number);
      if (number % 100 == 0) fleet.run_for(20ms);
    }
    fleet.run_for(1min);
  };
  write_every(1);
  REQUIRE(fleet.run_until([&] { return fleet.is_equal(); }, 2min).has_value());
  fleet.kill(shop);
  write_every(10);
  fleet.kill(office);  // Now only a repair can bring these writes.
  fleet.start(office);
  fleet.run_for(10s);

  std::size_t largest_answer = 0;
  fleet.alter_frame = [&](std::size_t, node::Frame& frame) {
    auto* const message = std::get_if<reconcile::Message>(&frame.body);
    if (auto* const probe = std::get_if<reconcile::Probe>(message)) probe->tallies.clear();
    if (const auto* const reply = std::get_if<reconcile::DescendReply>(message)) {
      std::size_t items = 0;
      for (const auto& list : reply->lists) items += list.items.size();
      largest_answer = std::max(largest_answer, items);
    }
  };
  fleet.network().set_narrow_rate(32'000 / 8);
  fleet.network().narrow(shop);
  fleet.start(shop);
  CHECK(fleet.run_until([&] { return fleet.is_equal(); }, 10min).has_value());
  CHECK(largest_answer > 0);  // Without tallies, the repair walks the tree.
  CHECK(largest_answer <= keys / 4);
}

TEST_CASE("nodes are equal soon after a thaw, and after a slow link has recovered") {
  for (std::uint64_t seed = 1; seed <= 4; ++seed) {
    CAPTURE(seed);
    Fleet fleet{{.hosts = 3, .seed = seed}};
    const auto order = [&](node::LocalAdmin::Act act) {
      fleet.deliver(2, node::LocalAdmin{fleet.reply_to(2), act});
    };
    fleet.found(fleet.size());
    fleet.run_for(10s);
    fleet.network().narrow(2);
    const auto writes = 400 + 7 * seed;
    const bool freezes = seed % 2 == 0;
    for (std::size_t turn = 0; turn < writes; ++turn) {
      if (freezes && turn == writes - 100) order(node::LocalAdmin::Act::freeze);
      fleet.write_large(turn % fleet.size(), turn % 200, 2'000);
      fleet.run_for(50ms);
    }
    fleet.network().widen(2);
    if (freezes) order(node::LocalAdmin::Act::thaw);
    const auto took = fleet.run_until([&] { return fleet.is_equal(); }, 6min);
    CHECK(took.value_or(6min) / 1s <= 10);
  }
}

}
}
