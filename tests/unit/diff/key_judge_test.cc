// Records that were read at different moments. tests/e2e/test_diff.py covers keys at rest.

#include "diff/key_judge.h"

#include <doctest/doctest.h>

#include "crdt/element.h"
#include "support/records.h"

namespace starling::diff::key_judge_test {
namespace {

const auto key = core::encode_key("set");

Excerpt member(core::BytesView name, std::uint64_t ms) {
  return {crdt::element_key(key, crdt::kind_of(crdt::Type::set), name),
          testing::make_value(ms, crdt::element_value({{core::Hlc::from_ms(1), {}}}, name, {}))};
}

// A has replaced the set at 20 ms, and its member is older. `of_b` may be null.
Entry judge_replaced(std::uint64_t began_ms, const Excerpt* of_b) {
  KeyJudge judge{key, {30, {}, {}, core::Hlc::from_ms(began_ms), {}, false}};
  Excerpt base{key, testing::make_tombstone(20)};
  base.record.head.amend(core::ChangeKind::replacement,
                         {core::Hlc::from_ms(21), base.record.head.stamp.origin});
  const auto of_a = member("a", 10);
  judge.add(&base, nullptr);
  judge.add(&of_a, nullptr);
  if (of_b != nullptr) judge.add(nullptr, of_b);
  return judge.finish({}).value();
}

TEST_CASE("a set that is replaced during the comparison does not read as absent") {
  CHECK(judge_replaced(15, nullptr).kind == Kind::only_a);
  const auto older = member("b", 5);
  CHECK(judge_replaced(15, &older).kind == Kind::value);
  CHECK(judge_replaced(15, &older).winner == Winner::a);
}

TEST_CASE("a replacement from before the comparison ends the older members") {
  CHECK(judge_replaced(25, nullptr).kind == Kind::invisible);
}

}
}
