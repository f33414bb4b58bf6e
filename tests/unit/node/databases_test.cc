// Databases and the system's documents are records like any other: they travel, and are counted by
// key space.

#include <doctest/doctest.h>

#include <memory>

#include "fake_pair.h"
#include "replica/merge/merge_decision.h"

namespace starling::node::databases_test {
namespace {

using namespace std::chrono_literals;
using testing::answer;
using testing::FakeHost;
using testing::FakePair;

void put(FakeHost& host, const core::Bytes& key, const core::Bytes& value) {
  host.call({key}, true, [&](RecordAccess& records) {
    records.put(key, value, 0);
    return core::Bytes{};
  });
}

void erase(FakeHost& host, const core::Bytes& key) {
  host.call({key}, true, [&](RecordAccess& records) {
    records.erase(key);
    return core::Bytes{};
  });
}

core::Bytes value_at(FakeHost& host, const core::Bytes& key) {
  return answer(host.call({key}, false, [&](RecordAccess& records) {
    const auto* record = records.get(key);
    return record == nullptr ? core::Bytes{"none"} : record->value;
  }));
}

core::BySpace live(FakeHost& host) { return host.node.status(host.now).live_records; }

}

TEST_CASE("documents and databases reach other nodes by rumours and by repair") {
  FakePair pair;
  const auto early = core::encode_key("early", core::documents);
  const auto late = core::encode_key("late", core::documents);
  const auto key = core::encode_key("k", 3);
  pair.start();
  pair.partition();
  put(pair.a, early, "1");
  put(pair.a, key, "three");
  pair.link();
  put(pair.a, late, "2");
  for (int second = 0; second < 10; ++second) pair.pass(1s);
  CHECK(value_at(pair.b, early) == "1");
  CHECK(value_at(pair.b, late) == "2");
  CHECK(value_at(pair.b, key) == "three");
  CHECK(value_at(pair.b, core::encode_key("k")) == "none");
  CHECK(pair.a.node.status(pair.a.now).root == pair.b.node.status(pair.b.now).root);
}

TEST_CASE("documents that differ only in their signatures are not a conflict") {
  const auto conflicts = [](const char* name, core::Space space, const char* second_text) {
    constexpr auto header = replica::signed_document_header_bytes;
    const auto key = core::encode_key(name, space);
    FakePair pair;
    pair.start();
    pair.partition();
    put(pair.a, key, core::Bytes(header, 'a') + "text");
    put(pair.b, key, core::Bytes(header, 'b') + second_text);
    pair.link();
    for (int second = 0; second < 10; ++second) pair.pass(1s);
    CHECK(value_at(pair.a, key) == value_at(pair.b, key));
    return pair.a.node.status(pair.a.now).counters.conflicts +
           pair.b.node.status(pair.b.now).counters.conflicts;
  };
  CHECK(conflicts("decision/1", core::documents, "other votes") == 0);
  CHECK(conflicts("precedent/1", core::documents, "text") == 0);
  CHECK(conflicts("spec/A/1", core::documents, "text") == 0);
  CHECK(conflicts("spec/A/1", core::documents, "other text") > 0);
  CHECK(conflicts("spec/A/1", 0, "text") > 0);
}

TEST_CASE("records are counted by key space, also after a restart") {
  auto host = std::make_unique<FakeHost>(1);
  host->start();
  host->set("a", "v");
  for (int i = 0; i < 5; ++i) put(*host, core::encode_key(std::to_string(i), 1), "v");
  put(*host, core::encode_key("0", 1), "again");
  erase(*host, core::encode_key("4", 1));
  put(*host, core::encode_key("d", core::documents), "v");
  core::BySpace expected{1, 4};
  expected[core::documents] = 1;
  CHECK(live(*host) == expected);

  auto store = host->store;
  Persisted persisted;
  static_cast<replica::Persisted&>(persisted) = store.tree({});
  const auto now = host->now;
  host = std::make_unique<FakeHost>(1, std::vector<std::uint64_t>{}, std::move(persisted));
  host->store = std::move(store);
  host->now = now;
  host->start();
  host->pass(5s);
  CHECK(live(*host) == expected);
  erase(*host, core::encode_key("1", 1));
  --expected[1];
  CHECK(live(*host) == expected);
}

}
