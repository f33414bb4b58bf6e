// A set is replaced in one call. No host may miss a member of both versions.

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <string>

#include "fake_pair.h"
#include "stability/replacement.h"
#include "support/guards.h"

namespace starling::node::replacements_test {
namespace {

using namespace std::chrono_literals;
using core::Guard;
using crdt::Type;
using testing::FakeHost;

const auto list = core::encode_key("list");
constexpr int many = 100;  // They take several messages.

core::Bytes run(FakeHost& host, bool is_write, FakeHost::Body body) {
  host.call({list}, is_write, std::move(body));
  for (int turn = 0; turn < 100 && !host.reply_to(host.tickets); ++turn) host.pass(1ms);
  const auto reply = host.reply_to(host.tickets);
  host.replies.clear();
  return testing::answer(reply);
}

// The new set has `common` numbers, and the name of the version.
void replace(FakeHost& host, const std::string& version, int common = many) {
  CHECK(run(host, true, [&](RecordAccess& records) {
          records.erase(list);
          for (int i = 0; i < common; ++i) {
            records.collection(list).put(Type::set, {.name = std::to_string(i)});
          }
          records.collection(list).put(Type::set, {.name = version});
          return core::Bytes{};
        }) == "");
}

// How many numbers the set has, and its other members.
std::string read(FakeHost& host) {
  return run(host, false, [](RecordAccess& records) {
    int numbers = 0;
    std::string versions;
    records.collection(list).each(Type::set, {}, 0, [&](const replica::Element& one) {
      one.name[0] <= '9' ? void(++numbers) : void(versions += " " + std::string{one.name});
      return true;
    });
    return std::to_string(numbers) + versions;
  });
}

// Host a writes. Host b is read after each frame.
struct Hosts : testing::FakePair {
  bool has_missed = false;
  std::function<bool(gossip::Rumours&)> passes = [](auto&) { return true; };
  std::function<void(std::vector<ports::KeyedRecord>&)> on_repaired = [](auto&) {};

  explicit Hosts(Guard without = Guard::none) {
    start();
    pass(5s);
    replace(a, "old");
    pass(5s);
    core::left_out = without;
  }
  ~Hosts() { core::left_out = Guard::none; }

  void give_to_b(Frame frame) {
    auto* const rumours = std::get_if<gossip::Rumours>(&frame.body);
    if (rumours != nullptr && !passes(*rumours)) {
      const gossip::RumourAck refusal{rumours->through(), rumours->records->size()};
      return b.frames.push_back({{1}, {{}, refusal}});
    }
    if (auto* const message = std::get_if<reconcile::Message>(&frame.body)) {
      std::visit(
          [&](auto& one) {
            if constexpr (requires { one.records; }) on_repaired(one.records);
          },
          *message);
    }
    b.deliver(FrameReceived{{1}, std::move(frame)});
    has_missed |= std::stoi(read(b)) < many;
  }

  void watch(core::Duration duration) {
    for (core::Duration gone{}; gone < duration; gone += 100ms) {
      a.now = b.now =
          std::max(a.now, b.now, [](auto& x, auto& y) { return x.wall.ms < y.wall.ms; });
      a.pass(100ms);
      b.pass(100ms);
      while (!a.frames.empty() || !b.frames.empty()) {
        for (auto& sent : std::exchange(a.frames, {})) give_to_b(std::move(sent.frame));
        for (auto& sent : std::exchange(b.frames, {})) a.deliver(FrameReceived{{2}, sent.frame});
      }
      for (auto& sent : std::exchange(a.datagrams, {})) {
        b.deliver(DatagramReceived{"host-1:1", sent.datagram});
      }
      for (auto& sent : std::exchange(b.datagrams, {})) {
        a.deliver(DatagramReceived{"host-2:1", sent.datagram});
      }
    }
  }
};

// The story ends with the new version on host b, which misses a member only without the rule.
void check_needs(Guard rule, const std::function<void(Hosts&)>& story) {
  for (const auto without : {Guard::none, rule}) {
    Hosts hosts{without};
    story(hosts);
    CHECK(hosts.has_missed == (without == rule));
    CHECK(read(hosts.b) == "100 new");
  }
}

TEST_CASE("a reader does not wait for ever for the rest of a replacement whose writer is gone") {
  Hosts hosts;
  const auto is_arriving = [&] {
    return run(hosts.b, false, [](RecordAccess& records) {
             return core::Bytes{records.collection(list).arrival() ? "yes" : "no"};
           }) == "yes";
  };
  replace(hosts.a, "new");
  run(hosts.a, true, [](RecordAccess& records) {
    records.collection(list).put(Type::set, {.name = "added"});
    return core::Bytes{};
  });
  hosts.watch(300ms);
  hosts.partition();
  hosts.pass(20s);
  CHECK(is_arriving());
  hosts.pass(45s);
  CHECK_FALSE(is_arriving());
}

TEST_CASE("the rumour of a replacement follows its elements, and needs no repair") {
  auto route = gossip::Route::own;
  SUBCASE("from its writer") {}
  SUBCASE("forwarded") { route = gossip::Route::tree; }
  check_needs(Guard::replacement_last, [&](Hosts& hosts) {
    hosts.passes = [&](gossip::Rumours& message) {
      message.route = route;
      message.origin = {1};
      return true;
    };
    replace(hosts.a, "new");
    hosts.watch(200ms);
  });
}

TEST_CASE("after a gap in its rumours, a replacement is left to repair") {
  bool is_corrupt = false;
  SUBCASE("a message is lost") {}
  SUBCASE("an element is refused") { is_corrupt = true; }
  check_needs(Guard::replacement_no_gap, [&](Hosts& hosts) {
    hosts.passes = [&, count = 0](gossip::Rumours& message) mutable {
      if (++count != 2) return true;
      auto records = *message.records;
      ++records[0].record.head.value_hash;
      message.records = records;
      return is_corrupt;
    };
    replace(hosts.a, "new");
    hosts.watch(12s);
  });
}

TEST_CASE("a repair brings a replacement after its elements, also if the key keeps changing") {
  check_needs(Guard::replacement_held, [](Hosts& hosts) {
    hosts.passes = [](auto&) { return false; };
    // The first answer of a search may end anywhere.
    hosts.on_repaired = [is_first = true](auto& records) mutable {
      if (records.size() > 1 && std::exchange(is_first, false)) records.resize(1);
    };
    for (int second = 0; second < 12; ++second) {
      replace(hosts.a, "new");
      hosts.watch(1s);
    }
  });
}

TEST_CASE("one repair also brings the replacements that were too new for its first cut") {
  for (auto phase = 0ms; phase < 1s; phase += 200ms) {
    Hosts hosts;
    hosts.watch(phase);
    hosts.passes = [](auto&) { return false; };
    const auto other = core::encode_key("other");
    hosts.a.call({other}, true, [&](RecordAccess& records) {
      records.erase(other);
      records.collection(other).put(Type::set, {.name = "member"});
      return core::Bytes{};
    });
    hosts.watch(1700ms);
    replace(hosts.a, "new");
    hosts.watch(100ms);
    hosts.passes = [](auto&) { return true; };
    hosts.watch(6s);
    CHECK(read(hosts.b) == "100 new");
    CHECK_FALSE(hosts.has_missed);
  }
}

TEST_CASE("a node that refuses an element in a repair refuses the replacement, too") {
  Hosts hosts;
  hosts.passes = [](auto&) { return false; };
  hosts.on_repaired = [](auto& records) {
    for (auto& [key, record] : records) {
      if (key == core::encode_element(list, core::Kind::member, "7")) ++record.head.value_hash;
    }
  };
  replace(hosts.a, "new");
  hosts.watch(12s);
  CHECK(read(hosts.b) == "100 new old");
  hosts.on_repaired = [](auto&) {};
  hosts.watch(12s);
  CHECK(read(hosts.b) == "100 new");
  CHECK_FALSE(hosts.has_missed);
}

TEST_CASE("a small replacement stays in one message, and is taken after a gap") {
  Hosts hosts;
  hosts.passes = [count = 0](auto&) mutable { return ++count > 1; };
  hosts.a.set("almost a message", std::string(1700, 'x'));
  replace(hosts.a, "new", 10);
  hosts.watch(200ms);
  CHECK(testing::answer(hosts.b.get("almost a message")) == "(none)");
  CHECK(read(hosts.b) == "10 new");
}

TEST_CASE("the events of a replacement end with a write, not with the delete") {
  using How = KeysChanged::How;
  Hosts hosts;
  for (auto* host : {&hosts.a, &hosts.b}) host->deliver(Listen{.to_changes = true});
  SUBCASE("by rumours") {}
  SUBCASE("by repair") {
    hosts.passes = [](auto&) { return false; };
  }
  replace(hosts.a, "new");
  hosts.watch(12s);
  for (auto* host : {&hosts.a, &hosts.b}) {
    const auto& changes = host->changed.back().changes;
    REQUIRE(changes.size() == 2);
    CHECK(changes[0].how == How::deleted);
    CHECK(changes[1].how == How::element_written);
  }
}

TEST_CASE("two replacements of a key that neither host had do not mix") {
  testing::FakePair pair;
  pair.start();
  pair.pass(5s);
  pair.partition();
  pair.a.del("list");
  CHECK_FALSE(pair.a.store.records.contains(list));
  replace(pair.a, "earlier", 1);
  pair.pass(1s);
  replace(pair.b, "later", 1);
  CHECK(stability::is_replacement(list, pair.b.store.records.at(list).head));
  pair.link();
  pair.pass(1s);
  CHECK(read(pair.a) == "1 later");
  CHECK(read(pair.b) == "1 later");
}

}
}
