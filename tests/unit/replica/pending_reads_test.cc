#include "replica/state/pending_reads.h"

#include <doctest/doctest.h>

#include "replica/limits.h"
#include "support/fake_store.h"

namespace starling::replica::pending_reads_test {
namespace {

struct Fixture {
  testing::FakeStore store;
  merkle::Index index{merkle::DigestKey{"secret"}, 1 << 20};
  RecordTable table{store, index};
  PendingReads parking{table};
  std::string ran;
  const core::Bytes a = core::encode_key("a");
  const core::Bytes b = core::encode_key("b");

  PendingReads::Operation running(std::string name) {
    return [this, name] { ran += name + " "; };
  }
  void evict(const core::Bytes& key) { store.evicted.insert(key); }
  void fetch(const core::Bytes& key) {
    parking.on_fetched(key, store.fetch(key, ports::Want::values));
  }
};

TEST_CASE_FIXTURE(Fixture, "an operation whose keys are in memory runs at once") {
  CHECK(parking.admit({a, b}, ports::Want::values, 1, running("x")).empty());
  CHECK(ran == "x ");
  CHECK(parking.operations() == 0);
}

TEST_CASE_FIXTURE(Fixture, "a missing key is fetched once, and its operations run in order") {
  evict(a);
  CHECK(parking.admit({a}, ports::Want::values, 1, running("first")) == std::vector{a});
  CHECK(parking.admit({a}, ports::Want::values, 1, running("second")).empty());
  CHECK(ran.empty());
  fetch(a);
  CHECK(ran == "first second ");
  CHECK(parking.operations() == 0);
}

TEST_CASE_FIXTURE(Fixture, "an operation on two missing keys waits for both") {
  evict(a);
  evict(b);
  CHECK(parking.admit({b, a, b}, ports::Want::values, 1, running("both")) == std::vector{a, b});
  fetch(b);
  CHECK(ran.empty());
  fetch(a);
  CHECK(ran == "both ");
}

TEST_CASE_FIXTURE(Fixture,
                  "an operation does not overtake another one that waits for the same key") {
  evict(a);
  CHECK(parking.admit({a, b}, ports::Want::values, 1, running("waits")) == std::vector{a});
  CHECK(parking.admit({b}, ports::Want::values, 1, running("behind")).empty());
  CHECK(ran.empty());
  fetch(a);
  CHECK(ran == "waits behind ");
}

TEST_CASE_FIXTURE(Fixture,
                  "operations that depend on each other through several keys run in order") {
  evict(a);
  evict(b);
  parking.admit({a}, ports::Want::values, 1, running("1"));
  parking.admit({a, b}, ports::Want::values, 1, running("2"));
  parking.admit({b}, ports::Want::values, 1, running("3"));
  fetch(b);
  CHECK(ran.empty());
  fetch(a);
  CHECK(ran == "1 2 3 ");
}

TEST_CASE_FIXTURE(Fixture, "a fetched record for which no operation waits is ignored") {
  fetch(a);
  CHECK(ran.empty());
}

TEST_CASE_FIXTURE(Fixture, "a large value is fetched only when an operation needs it") {
  core::Record record;
  record.value = core::Bytes(testing::large_value_bytes, 'x');
  store.records[a] = record;
  evict(a);
  CHECK(parking.admit({a}, ports::Want::heads, 1, running("head")) == std::vector{a});
  CHECK(parking.admit({a}, ports::Want::values, 1, running("value")).empty());
  CHECK(parking.admit({a}, ports::Want::heads, 1, running("last")).empty());

  const auto more = parking.on_fetched(a, store.fetch(a, ports::Want::heads));
  CHECK(ran == "head ");
  CHECK(more == std::vector{a});
  CHECK(parking.on_fetched(a, store.fetch(a, ports::Want::values)).empty());
  CHECK(ran == "head value last ");
  CHECK_FALSE(table.is_pinned(a));
}

TEST_CASE_FIXTURE(Fixture, "values are fetched for each operation by itself") {
  for (const auto& key : {a, b}) {
    store.records[key].value = core::Bytes(testing::large_value_bytes, 'x');
    evict(key);
  }
  parking.admit({a, b}, ports::Want::heads, 1, running("heads"));
  for (const auto& key : {a, b}) parking.admit({key}, ports::Want::values, 1, running("value"));
  parking.on_fetched(a, store.fetch(a, ports::Want::heads));
  const auto more = parking.on_fetched(b, store.fetch(b, ports::Want::heads));
  CHECK(parking.by_operation(more) == std::vector{std::vector{a}, std::vector{b}});
}

TEST_CASE_FIXTURE(Fixture, "pending reads are limited in number and in bytes") {
  evict(a);
  parking.admit({a}, ports::Want::values, replica::limits::pending_bytes_max - 1, running("x"));
  CHECK_FALSE(parking.is_full());
  parking.admit({a}, ports::Want::values, 1, running("y"));
  CHECK(parking.is_full());
  fetch(a);
  CHECK_FALSE(parking.is_full());
}

}
}
