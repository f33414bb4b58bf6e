// Two nodes with a conflict rule: what keys read as after writes that had not seen each other.

#include "core/siblings.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/prng.h"
#include "fake_pair.h"

namespace starling::node::siblings_test {
namespace {

using namespace std::chrono_literals;
using testing::answer;
using testing::FakeHost;
using testing::FakePair;
using Kind = core::ConflictRule::Kind;

// A small copy of reports/combine.h, for one digit and for lines.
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

// Runs `change` as one transaction on the key. It may run later, or more than once.
void write(FakeHost& host, const core::Bytes& key, auto change) {
  host.call({key}, true, [change](RecordAccess& records) {
    change(records);
    return core::Bytes{};
  });
}

// The store takes no batch until this is called again, so later changes collect in one batch.
void set_stalled(FakeHost& host, bool is_stalled) {
  host.accepts_batches = !is_stalled;
  if (is_stalled) host.set("in flight", "value");
  while (!is_stalled && !host.stalled.empty()) {
    host.write_now(host.stalled.front());
    host.stalled.pop_front();
    host.settle();
  }
}

using Histories = std::map<core::Bytes, std::string>;  // What has happened to each key.

// A subscriber that learns only from events which keys exist.
struct Mirror {
  FakeHost& host;
  std::string name;
  std::map<core::Bytes, bool> has{};

  void read_events(Histories& histories) {
    using How = KeysChanged::How;
    for (const auto& changed : std::exchange(host.changed, {})) {
      for (const auto& [key, how, expiry_ms, type] : changed.changes) {
        if (!histories.contains(key)) continue;
        histories[key] += "\n  event " + std::to_string(std::to_underlying(how)) + " on " + name;
        if (how == How::deleted || how == How::expired) has[key] = false;
        if (how == How::created || how == How::written || how == How::element_written ||
            how == How::incremented)
          has[key] = true;
      }
    }
  }
  bool is_right_about(const core::Bytes& key) {
    const auto exists = host.call({key}, false, [key](RecordAccess& records) {
      return core::Bytes{records.describe(key).type == crdt::Type::none ? "no" : "yes"};
    });
    return answer(exists) == (has[key] ? "yes" : "no");
  }
};

// Runs a command, unless the key has the wrong type for it. Returns the command as text.
std::string run_random_command(RecordAccess& records, const core::Bytes& key, core::Prng& dice) {
  using crdt::Type;
  const auto type = records.describe(key).type;
  const auto ttl_ms = std::array{-500, 0, 0, 400, 1'400, 4'400}[dice.below(6)];
  const auto expiry_ms = ttl_ms == 0 ? 0 : records.now_ms() + static_cast<std::uint64_t>(ttl_ms);
  switch (dice.below(8)) {
    case 0:
      records.put(key, "1", expiry_ms);
      return "SET 1 PX " + std::to_string(ttl_ms);
    case 1:
      records.put(key, "x", expiry_ms);
      return "SET x PX " + std::to_string(ttl_ms);
    case 2:
      records.erase(key);
      return "DEL";
    case 3:
    case 4:
      records.amend(key, expiry_ms);
      return "PEXPIRE " + std::to_string(ttl_ms);
    case 5:
      if (const auto* string = records.get(key); string ? string->value != "x" : type == Type::none)
        records.collection(key).add(*crdt::Decimal::parse("1"));
      return "INCR";
    case 6:
      if (type == Type::none || type == Type::set) records.collection(key).put(Type::set, {"m"});
      return "SADD";
    default:
      if (type == Type::set) records.collection(key).erase(Type::set, "m");
      return "SREM";
  }
}

void write_randomly(Mirror& writer, const core::Bytes& key, std::uint64_t seed,
                    std::string& history) {
  write(writer.host, key, [key, seed, name = writer.name, &history](RecordAccess& records) {
    core::Prng dice{seed};
    auto text = "\n" + name + ":";
    for (auto left = dice.chance(1, 2) ? 1 : 2 + dice.below(2); left > 0; --left)
      text += " " + run_random_command(records, key, dice) + ";";
    if (!records.has_cache_misses()) history += text;
  });
}

// Returns the history of the first key about which a subscriber is wrong; empty if there is none.
std::string find_misled_subscriber(std::uint64_t seed) {
  core::Prng dice{seed};
  Histories histories;
  for (const auto* name : {"1", "2", "r:1", "r:2", "r:3", "r:4", "r:5", "r:6"})
    histories[core::encode_key(name)] = name;
  RuledPair pair{Kind::max};
  std::array mirrors{Mirror{pair.a, "A"}, Mirror{pair.b, "B"}};
  for (auto& mirror : mirrors) mirror.host.deliver(Listen{.to_changes = true});
  const auto note = [&](const std::string& what) {
    for (auto& mirror : mirrors) mirror.read_events(histories);
    if (what.empty()) return;
    for (auto& [key, history] : histories) history += "\n" + what;
  };
  for (int round = 0; round < 20; ++round) {
    if (dice.chance(1, 2)) {
      note(pair.is_cut ? "heal" : "partition");
      pair.is_cut ? pair.link() : pair.partition();
    }
    const bool is_stalled = dice.chance(1, 3);
    if (is_stalled) note("B stores this round in one batch");
    set_stalled(pair.b, is_stalled);
    for (auto& [key, history] : histories) {
      for (auto calls = dice.below(3); calls > 0; --calls) {
        auto& writer = mirrors[is_stalled ? 0 : dice.below(2)];
        write_randomly(writer, key, dice.next(), history);
        if (dice.chance(1, 2)) pair.pass(20ms, 20ms);
        note({});
      }
    }
    set_stalled(pair.b, false);
    note("a second passes");
    pair.pass(1s);
    for (auto& mirror : mirrors) {
      for (const auto& [key, history] : histories) {
        // An event may wait for a sweep, or for the next listing of expired keys.
        for (int turns = 0; note({}), !mirror.is_right_about(key); ++turns) {
          if (turns == 10) return history + "\n" + mirror.name + " is misled";
          pair.a.pass(20ms);
          pair.b.pass(20ms);
        }
      }
    }
  }
  return {};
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

TEST_CASE("a sibling that expires and is removed within one batch has an event") {
  RuledPair pair{Kind::max};
  const auto key = core::encode_key("r:n");
  pair.b.deliver(Listen{.to_changes = true});
  pair.partition();
  pair.a.set("r:n", "lasting");
  pair.pass(1s);
  write(pair.b, key, [&](auto& records) { records.put(key, "brief", records.now_ms() + 1'000); });
  pair.rejoin();
  REQUIRE(last_event(pair.b, "r:n") == KeysChanged::How::written);
  set_stalled(pair.b, true);
  write(pair.a, key, [&](auto& records) { records.amend(key, records.now_ms() - 1'000); });
  pair.pass(20ms, 20ms);
  write(pair.a, key, [&](auto& records) { records.put(key, "late", records.now_ms() - 1'000); });
  pair.pass(20ms, 20ms);
  set_stalled(pair.b, false);
  pair.pass(1s);
  CHECK(pair.read("r:n") == "(none)");
  CHECK(last_event(pair.b, "r:n") == KeysChanged::How::deleted);
}

TEST_CASE("a key whose only value is a sibling is not reported as gone") {
  RuledPair pair{Kind::max};
  const auto key = core::encode_key("r:n");
  for (auto* host : {&pair.a, &pair.b}) host->deliver(Listen{.to_changes = true});
  pair.partition();
  pair.a.set("r:n", "11");
  pair.pass(1s);
  write(pair.b, key, [&](RecordAccess& records) {
    records.erase(key);
    records.collection(key).add(*crdt::Decimal::parse("1"));
    records.amend(key, records.now_ms() + 500);
  });
  pair.pass(1s);
  pair.rejoin();
  CHECK(pair.read("r:n") == "11");
  CHECK(last_event(pair.a, "r:n") == KeysChanged::How::written);
  CHECK(last_event(pair.b, "r:n") == KeysChanged::How::written);
}

TEST_CASE("a set that one transaction creates and deletes is reported as deleted") {
  RuledPair pair{Kind::max};
  const auto key = core::encode_key("plain");
  pair.a.deliver(Listen{.to_changes = true});
  write(pair.a, key, [&](RecordAccess& records) {
    records.collection(key).put(crdt::Type::set, {"member"});
    records.erase(key);
  });
  CHECK(last_event(pair.a, "plain") == KeysChanged::How::deleted);
}

TEST_CASE("events tell a subscriber which keys exist, after random writes and partitions") {
  for (std::uint64_t seed = 21; seed <= 30; ++seed) {
    const auto history = find_misled_subscriber(seed);
    CHECK_MESSAGE(history.empty(), "seed ", seed, ", key ", history);
  }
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

TEST_CASE("a transaction notices a change of the rules, if its key has concurrent writes") {
  RuledPair pair{Kind::max};
  pair.write_apart("r:n", "9", "2");
  pair.a.set("r:settled", "1");
  const auto last_change = [&](const char* name) {
    core::Stamp stamp;
    const auto key = core::encode_key(name);
    write(pair.a, key, [&](RecordAccess& records) { stamp = records.last_change(key); });
    return stamp;
  };
  const auto settled = last_change("r:settled");
  const auto under_max = last_change("r:n");
  set_rule(pair.a, Kind::max);
  CHECK(last_change("r:n") == under_max);
  set_rule(pair.a, Kind::latest);
  const auto without_rule = last_change("r:n");
  CHECK(without_rule != under_max);
  set_rule(pair.a, Kind::max);
  CHECK(last_change("r:n") != without_rule);
  CHECK(last_change("r:n") != under_max);  // The client may have read the key in between.
  CHECK(last_change("r:settled") == settled);
}

}
