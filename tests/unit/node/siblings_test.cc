// Two nodes with a conflict rule: what keys read as after writes that had not seen each other.

#include "core/siblings.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "fake_pair.h"

namespace starling::node::siblings_test {
namespace {

using namespace std::chrono_literals;
using testing::answer;
using testing::FakeHost;
using testing::FakePair;
using Kind = core::ConflictRule::Kind;

// A small copy of views/combine.h, for one digit and for lines.
std::optional<core::Record> combine(const core::ConflictRule& rule, core::Writes writes) {
  std::vector<core::Record> live;
  for (const auto* write : writes) live.push_back(*write);
  if (rule.kind == Kind::together) {
    for (std::size_t i = 1; i < live.size(); ++i) {
      live[0].value = live[i].value + "\n" + live[0].value;
    }
    return live[0];
  }
  const auto [least, most] = std::ranges::minmax(live, {}, &core::Record::value);
  return rule.kind == Kind::max ? most : least;
}

void set_rule(FakeHost& host, Kind kind) {
  host.deliver(Combine{std::make_shared<core::ConflictRules>(
      core::ConflictRules{{{core::begin_of_user_keys("r:"), {kind, {}}}}, combine})});
}

struct RuledPair : FakePair {
  explicit RuledPair(Kind kind) {
    start();
    set_rule(a, kind);
    set_rule(b, kind);
    pass(5s);
  }
  void rejoin() {
    link();
    pass(30s);
  }
  // Neither host has seen the write of the other; the second one is later.
  void write_apart(const std::string& name, const std::string& here, const std::string& there) {
    partition();
    a.set(name, here);
    b.set(name, there);
    rejoin();
  }
  // Both hosts read the same.
  std::string read(const std::string& name) {
    const auto here = answer(a.get(name));
    CHECK(answer(b.get(name)) == here);
    return here;
  }
};

// The last event of the key; none: there was none.
std::optional<KeysChanged::How> last_event(const FakeHost& host, const std::string& name) {
  std::optional<KeysChanged::How> last;
  for (const auto& changed : host.changed) {
    for (const auto& change : changed.changes) {
      if (change.key == core::encode_key(name)) last = change.how;
    }
  }
  return last;
}

std::vector<std::string> scan(FakeHost& host) {
  host.deliver(LocalScan{host.make_reply_to(++host.tickets), core::all_databases(), 100});
  std::vector<std::string> names;
  const auto reply = host.reply_to(host.tickets);
  for (const auto& live : std::get<Scanned>(*reply).live) {
    names.push_back(core::decode_key(live.key).value());
  }
  return names;
}

}

TEST_CASE("a key with several writes expires when the last of them does") {
  using How = KeysChanged::How;
  RuledPair pair{Kind::together};
  pair.b.deliver(Listen{.to_changes = true});
  const auto write = [](FakeHost& host, std::uint64_t seconds) {
    const auto key = core::encode_key("r:key");
    host.call({key}, true, [&](RecordAccess& records) {
      records.put(key, "value", records.now_ms() + 1000 * seconds);
      return core::Bytes{};
    });
  };
  pair.partition();
  write(pair.a, 60);
  write(pair.b, 90);
  pair.rejoin();
  CHECK(last_event(pair.b, "r:key") == How::written);
  pair.pass(40s);
  CHECK(last_event(pair.b, "r:key") == How::written);
  CHECK(pair.read("r:key") == "value");
  pair.pass(30s);
  CHECK(pair.read("r:key") == "(none)");
  CHECK(last_event(pair.b, "r:key") == How::expired);
}

TEST_CASE("a late expiry that leaves no value under a rule is reported as a delete") {
  RuledPair pair{Kind::together};
  pair.b.deliver(Listen{.to_changes = true});
  const auto key = core::encode_key("r:key");
  const auto sibling_expiry_ms = static_cast<std::uint64_t>(pair.b.now.wall.ms) + 40'000;
  pair.partition();
  pair.b.call({key}, true, [&](RecordAccess& records) {
    records.put(key, "expiring", sibling_expiry_ms);
    return core::Bytes{};
  });
  pair.pass(1s);
  pair.a.set("r:key", "lasting");
  pair.rejoin();
  pair.partition();
  pair.pass(15s);
  REQUIRE(pair.read("r:key") == "lasting");
  // The sibling remains the last write to expire, and its event has been sent already.
  pair.a.call({key}, true, [&](RecordAccess& records) {
    CHECK(records.amend(key, sibling_expiry_ms - 1'000));
    return core::Bytes{};
  });
  pair.rejoin();
  CHECK(pair.read("r:key") == "(none)");
  CHECK(last_event(pair.b, "r:key") == KeysChanged::How::deleted);
}

TEST_CASE("events tell of a key that a delete had not seen, and of its end") {
  using How = KeysChanged::How;
  RuledPair pair{Kind::together};
  pair.a.set("r:key", "old");
  pair.pass(5s);
  pair.b.deliver(Listen{.to_changes = true});
  pair.partition();
  pair.a.set("r:key", "new");
  pair.b.del("r:key");
  CHECK(last_event(pair.b, "r:key") == How::deleted);
  pair.rejoin();
  CHECK(pair.read("r:key") == "new");
  CHECK(last_event(pair.b, "r:key") == How::written);
  pair.a.del("r:key");
  pair.pass(5s);
  CHECK(pair.read("r:key") == "(none)");
  CHECK(last_event(pair.b, "r:key") == How::deleted);
}

TEST_CASE("concurrent writes are combined on all nodes alike, until one write has seen them") {
  RuledPair pair{Kind::max};
  pair.a.set("r:n", "5");
  pair.pass(1s);
  pair.partition();
  pair.a.set("r:n", "8");
  pair.b.set("r:n", "7");
  pair.a.set("plain", "12");
  pair.b.set("plain", "7");
  CHECK(answer(pair.a.get("r:n")) == "8");
  CHECK(answer(pair.b.get("r:n")) == "7");
  pair.rejoin();
  CHECK(pair.read("r:n") == "8");
  CHECK(pair.read("plain") == "7");
  CHECK(pair.a.node.status(pair.a.now).root == pair.b.node.status(pair.b.now).root);
  CHECK(pair.a.node.status(pair.a.now).live_records[core::siblings] == 1);

  pair.b.set("r:n", "3");  // Has seen both.
  pair.pass(1s);
  CHECK(pair.read("r:n") == "3");
  CHECK(pair.b.node.status(pair.b.now).live_records[core::siblings] == 0);
  CHECK(pair.a.node.status(pair.a.now).live_records[core::siblings] == 0);
}

TEST_CASE("a peer confirms a write that has overtaken the new TTL of a sibling") {
  RuledPair pair{Kind::max};
  // Values of this size are not sent again with a new TTL.
  pair.write_apart("r:key", std::string(10'000, 'a'), std::string(10'000, 'b'));
  const auto key = core::encode_key("r:key");
  pair.a.call({key}, true, [&](RecordAccess& records) {
    CHECK(records.amend(key, records.now_ms() + 60'000));
    return core::Bytes{};
  });
  const auto stamp = std::get<Answer>(*pair.a.set("r:key", "new")).written;
  const auto ticket = ++pair.a.tickets;
  pair.a.deliver(LocalWait{pair.a.make_reply_to(ticket), stamp, 1});
  pair.carry();
  CHECK(pair.a.node.status(pair.a.now).waits == 0);
}

TEST_CASE("a delete that removes only a sibling has an event") {
  RuledPair pair{Kind::max};
  pair.b.deliver(Listen{.to_changes = true});
  pair.a.set("r:n", "9");
  pair.a.pass(20ms);
  pair.a.del("r:n");
  pair.a.pass(20ms);
  pair.b.pass(40ms);
  pair.b.set("r:n", "2");
  pair.b.del("r:n");
  pair.pass(5s);
  CHECK(pair.read("r:n") == "(none)");
  CHECK(last_event(pair.b, "r:n") == KeysChanged::How::deleted);
}

TEST_CASE("concurrent deletes under a rule end with the event of a delete") {
  RuledPair pair{Kind::max};
  pair.a.set("r:n", "1");
  pair.pass(5s);
  pair.a.deliver(Listen{.to_changes = true});
  pair.partition();
  pair.a.set("r:n", "2");
  pair.a.del("r:n");
  pair.pass(1s);
  pair.b.del("r:n");
  pair.rejoin();
  CHECK(pair.read("r:n") == "(none)");
  CHECK(last_event(pair.a, "r:n") == KeysChanged::How::deleted);
}

TEST_CASE("a delete removes what it had seen") {
  RuledPair pair{Kind::together};
  pair.a.set("r:cart", "tea");
  pair.pass(1s);
  pair.partition();
  pair.a.set("r:cart", "tea\nsalt");
  pair.pass(1s);
  CHECK(answer(pair.b.del("r:cart")) == "1");
  pair.rejoin();
  CHECK(pair.read("r:cart") == "tea\nsalt");
  // It exists for every command, although its newest write is a delete.
  CHECK(scan(pair.a) == std::vector<std::string>{"r:cart"});
  CHECK(scan(pair.b) == std::vector<std::string>{"r:cart"});
  CHECK(answer(pair.b.del("r:cart")) == "1");
  pair.pass(1s);
  CHECK(pair.read("r:cart") == "(none)");
  CHECK(scan(pair.a).empty());
}

TEST_CASE("a new TTL is for what the key reads as") {
  RuledPair pair{Kind::together};
  pair.write_apart("r:cart", "tea", "salt");
  CHECK(pair.read("r:cart") == "tea\nsalt");
  const auto key = core::encode_key("r:cart");
  pair.a.call({key}, true, [&](RecordAccess& records) {
    CHECK(records.amend(key, records.now_ms() + 2'000));
    return core::Bytes{};
  });
  CHECK(pair.read("r:cart") == "tea\nsalt");
  pair.pass(3s);
  CHECK(pair.read("r:cart") == "(none)");
}

TEST_CASE("without a rule the newest write wins, also while siblings are left") {
  RuledPair pair{Kind::min};
  pair.write_apart("r:n", "1", "2");
  CHECK(pair.read("r:n") == "1");
  set_rule(pair.a, Kind::latest);
  set_rule(pair.b, Kind::latest);
  CHECK(pair.read("r:n") == "2");
  pair.b.del("r:n");
  pair.pass(1s);
  CHECK(pair.read("r:n") == "(none)");
  CHECK(pair.a.node.status(pair.a.now).live_records[core::siblings] == 0);
}

TEST_CASE("a new TTL takes back no delete that it had not seen") {
  RuledPair pair{Kind::together};
  pair.write_apart("r:cart", "tea", "salt");
  pair.partition();
  CHECK(answer(pair.b.del("r:cart")) == "1");
  const auto key = core::encode_key("r:cart");
  pair.a.call({key}, true, [&](RecordAccess& records) {
    CHECK(records.amend(key, records.now_ms() + 60'000));
    return core::Bytes{};
  });
  pair.rejoin();
  CHECK(pair.read("r:cart") == "(none)");
}

TEST_CASE("a delete removes siblings that no rule shows") {
  RuledPair pair{Kind::max};
  pair.partition();
  pair.a.set("r:n", "5");
  pair.b.set("r:n", "2");
  CHECK(answer(pair.b.del("r:n")) == "1");
  pair.rejoin();
  CHECK(pair.read("r:n") == "5");
  set_rule(pair.a, Kind::latest);
  CHECK(answer(pair.a.get("r:n")) == "(none)");
  CHECK(answer(pair.a.del("r:n")) == "0");
  set_rule(pair.a, Kind::max);
  pair.pass(1s);
  CHECK(pair.read("r:n") == "(none)");
}

TEST_CASE("a transaction notices a concurrent write that arrives") {
  RuledPair pair{Kind::max};
  pair.partition();
  pair.a.set("r:n", "9");
  pair.b.set("r:n", "2");
  const auto key = core::encode_key("r:n");
  const auto last_change = [&] {
    core::Stamp stamp;
    pair.b.call({key}, false, [&](RecordAccess& records) {
      stamp = records.last_change(key);
      return core::Bytes{};
    });
    return stamp;
  };
  const auto before = last_change();
  CHECK(last_change() == before);
  pair.rejoin();
  CHECK(last_change() != before);
}

}
