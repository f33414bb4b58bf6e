#include "tools/starling/copy/key_batch.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <map>

namespace starling::cli::key_batch_test {

TEST_CASE("a sorter gives each name once and in order, also from a file") {
  Sorter sorter{100'000};
  std::map<std::string, std::string> expected;
  for (std::uint64_t i = 0; i < 1500; ++i) {
    const Sorter::Row row{packed(i * 7919 % 1000), std::string(i * 31 % 6000, 'v')};
    expected[row.name] = std::max(expected[row.name], row.value);
    sorter.add(row);
  }
  sorter.sort();
  for (const auto& [name, value] : expected) {
    REQUIRE(sorter.front() != nullptr);
    REQUIRE(sorter.pop() == Sorter::Row{name, value});
  }
  CHECK(sorter.front() == nullptr);
  CHECK(sorter.status().has_value());
}

TEST_CASE("the order of elements, repeats and the digits of a score do not matter") {
  KeyBatch a{1};
  KeyBatch b{1};
  a.add_part(0, {"z", &zset_type, true, {{"m", "0.1"}, {"n", "0"}}});
  b.add_part(0, {"z", &zset_type, true, {{"n", "-0"}, {"m", "0.10000000000000001"}, {"n", "-0"}}});
  CHECK_FALSE(compare_batches(a, b, {}).value()[0].difference);
}

TEST_CASE("the tolerance covers two TTLs, and a missing key only if that is about to expire") {
  KeyBatch a{5};
  KeyBatch b{5};
  b.expired_up_to_ms = 1000;
  a.put_string(0, "v", 2000);
  b.put_string(0, "v", 62'000);
  a.put_string(1, "v", 2000);
  b.put_string(1, "v", 62'001);
  b.put_string(2, "v", 6000);
  b.put_string(3, "v", 6001);
  b.add_part(4, {"h", &hash_type, true, {{"f", "v", 1000}}});
  const auto verdicts = compare_batches(a, b, {.now_ms = 1000, .ttl_tolerance_ms = 60'000}).value();
  CHECK_FALSE(verdicts[0].difference);
  CHECK(verdicts[1].difference.value().kind == DiffKind::ttl);
  CHECK((verdicts[2].is_expiring && !verdicts[2].difference));
  CHECK(verdicts[3].difference.value().kind == DiffKind::only_b);
  CHECK_FALSE(verdicts[4].difference);
}

}
