#include "replica/cache/stored_keys.h"

#include <doctest/doctest.h>

#include "core/prng.h"

namespace starling::replica::stored_keys_test {
namespace {

struct Fixture {
  merkle::DigestKey key{"secret"};
  StoredKeys filter{key, 85 * 1024};  // For 65,280 keys.

  bool may_have(core::BytesView stored) const { return filter.may_have(key.key_hash(stored)); }
  void list_nothing() { filter.on_listed({{}, {}, core::all_keys()}, filter.epoch()); }
  void add(std::uint64_t count) {
    for (std::uint64_t at = 0; at < count; ++at) filter.add(core::mix(at));
  }
  std::uint64_t claimed(std::uint64_t from, std::uint64_t to) const {
    std::uint64_t count = 0;
    for (; from < to; ++from) count += filter.may_have(core::mix(from));
    return count;
  }
};

TEST_CASE_FIXTURE(Fixture, "the filter denies nothing until listings have covered all keys") {
  const ports::Listing first{{{"ua", {}}}, {"ub"}, {"u", "um"}};
  const ports::Listing second{{{"ux", {}}}, {}, {"um", core::Bytes{core::keys_end}}};
  filter.on_listed(second, 0);
  filter.on_listed(first, 0);
  CHECK(may_have("uz"));
  CHECK(filter.unlisted() == second.covered);
  filter.on_listed(second, 0);
  CHECK((may_have("ua") && may_have("ub") && may_have("ux")));
  CHECK_FALSE(may_have("uz"));
}

TEST_CASE_FIXTURE(Fixture, "the filter grows with its keys, and gives up beyond its memory") {
  list_nothing();
  add(100);
  CHECK(filter.bytes() == 1024);
  add(60'000);
  CHECK(filter.bytes() == 85 * 1024);
  CHECK(claimed(0, 60'000) == 60'000);
  CHECK(claimed(100'000, 110'000) < 800);
  add(90'000);
  filter.review(90'000);
  CHECK((filter.bytes() == 0 && !filter.unlisted()));
  CHECK(claimed(0, 110'000) == 110'000);
  filter.review(1'000);
  CHECK(filter.unlisted());
}

TEST_CASE_FIXTURE(Fixture, "a filter of vanished keys begins again, without earlier listings") {
  list_nothing();
  add(10'000);
  filter.review(5'000);
  CHECK_FALSE(filter.unlisted());
  filter.review(10);
  filter.on_listed({{}, {}, core::all_keys()}, 0);
  CHECK(claimed(0, 10'000) == 10'000);
  list_nothing();
  CHECK(claimed(0, 10'000) == 0);
}

}
}
