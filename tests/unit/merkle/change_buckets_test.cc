#include "merkle/change_buckets.h"

#include <doctest/doctest.h>

#include <map>
#include <string>

#include "core/prng.h"

namespace starling::merkle::change_buckets_test {
namespace {

using Offset = ChangeLog::Offset;

struct Log {
  void push(const core::Bytes& key, Offset& chain) {
    const auto offset = log.next();
    log.push({key, std::nullopt, std::nullopt, {}}, chain);
    chain = offset;
    pushed.emplace(offset, key);
  }

  void drop(std::size_t changes) {
    for (; changes > 0; --changes) {
      log.drop_oldest();
      pushed.erase(pushed.begin());
    }
    buckets.drop_empty();
  }

  // Each kept change is in the bucket of its key, once, and each chain has the latest first.
  void check() const {
    std::map<Offset, core::Bytes> found;
    buckets.visit_chains({"a", "z"}, [&](Offset chain) {
      auto later = log.next();
      log.visit_chain(chain, ChangeLog::nowhere, [&](const Change& change, Offset offset) {
        REQUIRE(offset < later);
        later = offset;
        REQUIRE(buckets.chain_of(change.key) == chain);
        REQUIRE(found.emplace(offset, change.key).second);
      });
    });
    CHECK(found == pushed);
  }

  ChangeLog log;
  ChangeBuckets buckets{log};
  std::map<Offset, core::Bytes> pushed;
};

}

TEST_CASE("buckets keep the changes of interleaved chains until the log drops them") {
  Log in;
  core::Prng prng{1};
  for (int round = 0; round < 4; ++round) {
    Offset chains[] = {ChangeLog::nowhere, ChangeLog::nowhere};
    for (int i = 0; i < 2'000; ++i) {
      in.push("k" + std::to_string(prng.below(1'000)), chains[prng.below(2)]);
    }
    in.drop(1'500);
    for (auto& chain : chains) {
      in.buckets.take(chain);
      CHECK(chain == ChangeLog::nowhere);
    }
    in.check();
  }
  CHECK(in.buckets.size() > 10);
  in.drop(1'990);
  in.check();
  in.drop(10);
  CHECK(in.buckets.size() == 1);
}

TEST_CASE("the many changes of one key stay in one bucket, and move there in linear time") {
  constexpr std::size_t changes = 10'000;
  Log in;
  auto chain = ChangeLog::nowhere;
  for (std::size_t i = 0; i < changes; ++i) in.push("k", chain);
  in.buckets.take(chain);
  CHECK(in.log.steps() < 5 * changes);
  in.check();
}

TEST_CASE("the search for a key does not walk the many changes of another key") {
  Log in;
  auto chain = ChangeLog::nowhere;
  for (int i = 0; i < 10'000; ++i) in.push("k", chain);
  in.buckets.take(chain);
  SUBCASE("that is alone") {}
  SUBCASE("whose empty neighbours may be freed") { in.buckets.drop_empty(); }
  SUBCASE("whose neighbours arrive later") {
    for (int i = 0; i < 1'000; ++i) in.push("k" + std::to_string(i), chain);
    in.buckets.take(chain);
  }
  for (const auto* key : {"b", "k0", "k999", "y"}) {
    const auto steps = in.log.steps();
    in.log.visit_chain(in.buckets.chain_of(key), ChangeLog::nowhere, [](const auto&, auto) {});
    CHECK(in.log.steps() - steps < 200);
  }
  in.check();
}

}
