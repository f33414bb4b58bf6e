#include "core/context.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <utility>

#include "core/limits.h"
#include "core/record.h"

namespace starling::core::context_test {
namespace {

constexpr NodeId a{1};
constexpr NodeId b{2};
constexpr NodeId c{3};

// A write by `writer` over `replaced`.
Record write_over(const Record& replaced, std::uint64_t hlc, NodeId writer, Hlc known_to_all = {}) {
  auto context = join(replaced, {});
  shorten(context, writer, [&](const Stamp& seen) { return seen.hlc <= known_to_all; });
  return {{.stamp = {{hlc}, writer}}, {}, false, std::move(context)};
}

const Record first{{.stamp = {{1}, a}}};

}

TEST_CASE("a writer has seen what it replaced, directly or through others") {
  const auto second = write_over(first, 2, b);
  const auto third = write_over(second, 3, c);
  CHECK(has_seen(second, first.head.stamp));
  CHECK(has_seen(third, first.head.stamp));
  CHECK(has_seen(third, second.head.stamp));
  CHECK_FALSE(has_seen(second, {{2}, c}));
  CHECK_FALSE(has_seen(third, {{2}, a}));
}

TEST_CASE("a key with one writer needs no context") {
  const auto second = write_over(first, 2, a);
  CHECK(second.context.empty());
  CHECK(has_seen(second, first.head.stamp));
  CHECK_FALSE(has_seen(first, second.head.stamp));
}

TEST_CASE("what all members hold is left out") {
  const auto second = write_over(first, 2, b);
  CHECK(write_over(second, 3, c, {1}).context == Context{{{2}, b}});
}

TEST_CASE("a context keeps the newest entries, in order of origins") {
  Record record = first;
  for (std::uint64_t i = 2; i < 40; ++i) record = write_over(record, i, {100 - i});
  CHECK(record.context.size() == core::limits::context_entries_max);
  CHECK(std::ranges::is_sorted(record.context, {}, &Stamp::origin));
  CHECK(has_seen(record, {{38}, {62}}));
  CHECK_FALSE(has_seen(record, {{3}, {97}}));
}

TEST_CASE("a record with its context survives encoding") {
  const auto record = write_over(write_over(first, 2, b), 3, c);
  const auto bytes = encode_record(record);
  CHECK(decode_record(bytes).value() == record);
  CHECK(bytes.size() == encode_record({record.head}).size() + encoded_size(record.context));
  // The number of entries comes first.
  auto wrong = bytes;
  wrong[26] = 3;
  CHECK_FALSE(decode_record(wrong).has_value());
  wrong[26] = 0;
  CHECK_FALSE(decode_record(wrong).has_value());
}

}
