#include "replica/jobs/leaf_saver.h"

#include <doctest/doctest.h>

#include <memory>

#include "fake_host.h"

namespace starling::node::leaf_saver_test {
namespace {

using namespace std::chrono_literals;
using testing::FakeHost;

// A node with a tree of many leaves, all of them saved.
struct Fixture {
  Fixture() {
    host->start();
    for (int i = 0; i < 2'000; ++i) host->set("k" + std::to_string(i), "v");
    for (int i = 0; i < 5; ++i) host->pass(1s);
  }

  // The process is killed, and the next one starts from the store.
  void restart(core::Hlc horizon = {}) {
    auto store = host->store;
    const auto now = host->now;
    Persisted persisted;
    static_cast<replica::Persisted&>(persisted) = store.tree(horizon);
    host = std::make_unique<FakeHost>(1, std::vector<std::uint64_t>{}, std::move(persisted));
    host->store = std::move(store);
    host->now = now;
    host->start();
    host->pass(5s);
  }
  Status status() { return host->node.status(host->now); }

  std::unique_ptr<FakeHost> host = std::make_unique<FakeHost>(1);
};

TEST_CASE_FIXTURE(Fixture, "unchanged leaves are saved, and a restart counts no records") {
  const auto before = status();
  CHECK(host->store.leaves.size() == before.leaves);
  restart();
  CHECK(status().records_loaded == 0);
  CHECK(status().root == before.root);
  CHECK(status().leaves == before.leaves);
  CHECK(status().live_records[0] == 2'000);
}

TEST_CASE_FIXTURE(Fixture,
                  "a changed leaf loses its saved entry at once, and a restart counts it again") {
  const auto saved = host->store.leaves.size();
  host->set("k7", "another");
  CHECK(host->store.leaves.size() == saved - 1);
  restart();
  CHECK(status().records_loaded > 0);
  CHECK(status().records_loaded < 1'000);
  const auto restored = status().root;
  host->store.leaves.clear();
  restart();
  CHECK(status().records_loaded == 2'000);
  CHECK(status().root == restored);
}

// An early purge publishes it, so that no other host brings back a value that was deleted here.
TEST_CASE_FIXTURE(Fixture, "the newest own write is known after a crash, without a recount") {
  const auto last = host->store.records.at(core::encode_key("k1999")).head.stamp;
  const starling::testing::BareReplica restarted{host->store, host->store.tree()};
  CHECK(restarted.replica.storage.origins.newest(last.origin) == last.hlc);
}

TEST_CASE_FIXTURE(Fixture, "a leaf that lacks an unreadable record is not saved") {
  host->store.corrupt.insert(core::encode_key("k7"));
  CHECK(std::get<Refused>(host->get("k7").value()).why == Refusal::corrupt);
  for (int i = 8; i < 2'000; ++i) host->set("k" + std::to_string(i), "another");
  for (int i = 0; i < 5; ++i) host->pass(1s);
  CHECK(host->store.leaves.size() == status().leaves - 1);
}

TEST_CASE_FIXTURE(Fixture, "a record whose head does not decode leaves a tree that was saved") {
  const auto key = core::encode_key("k7");
  const auto whole = status().root;
  host->store.corrupt = host->store.headless = {key};
  restart();
  REQUIRE(status().root == whole);
  CHECK(std::get<Refused>(host->get("k7").value()).why == Refusal::corrupt);
  host->pass(5s);
  CHECK(status().records_loaded < 1'000);
  CHECK(status().live_records[0] == 1'999);
  const auto without = status().root;
  CHECK(without != whole);
  host->store.leaves.clear();
  restart();
  CHECK(status().root == without);
}

TEST_CASE_FIXTURE(Fixture, "a write over a record whose head does not decode is counted once") {
  host->store.corrupt = host->store.headless = {core::encode_key("k7")};
  host->set("k7", "another");
  host->pass(5s);
  CHECK(status().live_records[0] == 2'000);
  const auto root = status().root;
  host->store.leaves.clear();
  restart();
  CHECK(status().root == root);
}

TEST_CASE_FIXTURE(Fixture, "a stopping node saves all leaves that it can") {
  for (int i = 0; i < 2'000; i += 10) host->set("k" + std::to_string(i), "at the end");
  CHECK(host->store.leaves.size() < status().leaves);
  host->deliver(LocalAdmin{host->make_reply_to(6, 5), LocalAdmin::Act::stop});
  CHECK(host->reply_to(6).has_value());
  CHECK(host->store.leaves.size() == status().leaves);
}

TEST_CASE_FIXTURE(
    Fixture, "leaves saved under another secret, a later horizon or another format are ignored") {
  SUBCASE("horizon") {
    host->store.meta[ports::Meta::tree][16] = '\x01';  // As if saved under a later horizon.
  }
  SUBCASE("secret") { host->store.meta[ports::Meta::tree][8] ^= '\x01'; }
  SUBCASE("format") { host->store.meta[ports::Meta::tree][4] ^= '\x02'; }
  restart();
  CHECK(status().records_loaded == 2'000);
}

TEST_CASE_FIXTURE(Fixture, "saved leaves do not contain tombstones that the horizon has passed") {
  host->del("k1");
  host->pass(1s);
  host->pass(1s);
  restart(core::Hlc::from_ms(static_cast<std::uint64_t>(host->now.wall.ms)));
  CHECK(status().root->count == 1'999);
  CHECK(status().live_records[0] == 1'999);
}

}
}
