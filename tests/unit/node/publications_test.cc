#include "node/replication/publications.h"

#include <doctest/doctest.h>

#include <string>

#include "core/key.h"
#include "unit/node/fake_pair.h"

namespace starling::node::publications_test {
namespace {

using testing::answer;
using testing::FakeHost;
using testing::FakePair;

std::vector<std::string> texts_of(const testing::FakeHost& host) {
  std::vector<std::string> texts;
  for (const auto& message : host.published) texts.push_back(message.text);
  return texts;
}

TEST_CASE("a message reaches a member only while that has subscribers") {
  FakePair pair;
  pair.start();
  pair.a.deliver(Publish{"news", "early"});
  pair.carry();
  pair.b.deliver(Listen{.to_publications = true});
  pair.carry();
  pair.a.deliver(Publish{"news", "one"});
  pair.a.deliver(Publish{"news", "two", true});
  pair.carry();
  CHECK(texts_of(pair.b) == std::vector<std::string>{"one", "two"});
  CHECK(pair.b.published[1].is_sharded);
  CHECK(pair.a.published.empty());

  // The interest is told again on each link.
  pair.partition();
  pair.a.deliver(Publish{"news", "lost"});
  pair.link();
  pair.a.deliver(Publish{"news", "three"});
  pair.carry();
  pair.b.deliver(Listen{});
  pair.carry();
  pair.a.deliver(Publish{"news", "late"});
  pair.carry();
  CHECK(texts_of(pair.b) == std::vector<std::string>{"one", "two", "three"});
}

TEST_CASE("messages that a peer does not take are dropped, and never delay records") {
  FakePair pair;
  pair.start();
  pair.b.deliver(Listen{.to_publications = true});
  pair.carry();
  const std::string large(300'000, 'x');
  for (int i = 0; i < 10; ++i) pair.a.deliver(Publish{"news", large});
  CHECK(pair.a.node.status(pair.a.now).counters.publications_dropped == 7);
  pair.carry();  // Now the peer has taken them, and says so.
  CHECK(pair.b.published.size() == 3);
  pair.a.deliver(Publish{"news", large});
  pair.carry();
  CHECK(pair.b.published.size() == 4);
}

TEST_CASE("a message does not overtake the write that it tells of") {
  FakePair pair;
  pair.start();
  pair.b.set("setting", "old");
  pair.pass(std::chrono::seconds{1});
  pair.b.deliver(Listen{.to_publications = true});
  pair.carry();

  // On the publisher the write waits for its sync, on the other host for the disk.
  pair.a.answers_syncs = false;
  pair.b.answers_fetches = false;
  pair.a.set("setting", "new");
  pair.a.deliver(Publish{"news", "changed"});
  pair.pass(std::chrono::milliseconds{20}, std::chrono::milliseconds{10});
  CHECK(pair.a.unsynced.size() == 1);
  CHECK(pair.b.unfetched.empty());
  CHECK(pair.b.published.empty());
  pair.a.answers_syncs = true;
  pair.a.deliver(Synced{pair.a.unsynced.front().sync});
  pair.carry();
  CHECK(answer(pair.b.get("setting")) == "new");
  CHECK(texts_of(pair.b) == std::vector<std::string>{"changed"});
}

TEST_CASE("a message waits for writes that the link cannot take at once") {
  using namespace std::chrono_literals;
  std::size_t values = 0;
  SUBCASE("they exceed its window") { values = 3; }
  SUBCASE("they exceed the log of rumours") { values = 10; }
  FakePair pair;
  pair.start();
  pair.b.deliver(Listen{.to_publications = true});
  pair.pass(5s);
  for (std::size_t i = 0; i < values; ++i) pair.a.set(std::to_string(i), std::string(700'000, 'x'));
  pair.a.deliver(Publish{"news", "reload"});
  for (int step = 0; step < 2000 && pair.b.published.empty(); ++step) pair.pass(5ms, 5ms);
  CHECK(pair.b.published.size() == 1);
  CHECK(pair.b.store.records.size() == values);
}

TEST_CASE("messages take a bounded amount of memory while the disk hangs") {
  FakePair pair;
  pair.start();
  pair.b.deliver(Listen{.to_publications = true});
  pair.carry();
  pair.a.answers_syncs = false;
  pair.a.set("key", "value");
  for (int i = 0; i < 10; ++i) pair.a.deliver(Publish{"news", std::string(300'000, 'x')});
  CHECK(pair.a.node.status(pair.a.now).counters.publications_dropped == 7);
}

TEST_CASE("whoever listens to changes is told when the rules for conflicts change") {
  FakeHost host{1};
  host.start();
  const auto follow = [&](std::map<core::Bytes, core::ConflictRule, std::less<>> by_prefix) {
    auto rules = std::make_shared<core::ConflictRules>();
    rules->by_prefix = std::move(by_prefix);
    host.deliver(Combine{std::move(rules)});
  };
  follow({});
  CHECK(host.changed.empty());
  follow({{core::encode_key("a"), {core::ConflictRule::Kind::max}}});
  REQUIRE(host.changed.size() == 1);
  CHECK(host.changed.front().has_more);
}

TEST_CASE("a node tells of changes by clients and peers while somebody listens") {
  using How = KeysChanged::How;
  FakePair pair;
  pair.start();
  pair.a.set("before", "1");
  pair.b.deliver(Listen{.to_changes = true});
  pair.b.set("mine", "1");
  pair.a.set("theirs", "1");
  pair.pass(std::chrono::seconds{1});
  pair.b.del("mine");
  pair.b.del("nothing");
  std::map<core::Bytes, std::vector<How>> seen;
  for (const auto& changed : pair.b.changed) {
    for (const auto& [key, how, expiry_ms, type] : changed.changes) seen[key].push_back(how);
  }
  CHECK(seen[core::encode_key("mine")] == std::vector{How::created, How::deleted});
  CHECK(seen[core::encode_key("theirs")] == std::vector{How::created});
  CHECK_FALSE(seen.contains(core::encode_key("nothing")));
  CHECK(pair.a.changed.empty());
}

}
}
