// Numbers, keys of elements, generations and key metadata, each by itself. How they
// work together between hosts is in tests/model/one_key_test.cc.

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <limits>

#include "core/limits.h"
#include "core/prng.h"
#include "crdt/element.h"
#include "crdt/key_metadata.h"

namespace starling::crdt::crdt_test {
namespace {

using namespace std::string_view_literals;
using core::Hlc;
using core::Kind;

constexpr core::NodeId node_a{0xA0000};
constexpr core::NodeId node_b{0xB0000};
constexpr core::Generation first{{{1}, {}}};

core::Stamp at(std::uint64_t ms, core::NodeId origin = node_a) {
  return {Hlc::from_ms(ms), origin};
}

core::Bytes reread(core::BytesView text) {
  const auto number = Decimal::parse(text);
  return number ? number->text() : "none";
}

}

TEST_CASE("a decimal reads the numbers of Redis, and prints them without an exponent") {
  CHECK(reread("0") == "0");
  CHECK(reread("-0.0") == "0");
  CHECK(reread("+10.50") == "10.5");
  CHECK(reread(".5") == "0.5");
  CHECK(reread("5.0e3") == "5000");
  CHECK(reread("-25E-3") == "-0.025");
  CHECK(reread("0.000000000000000005") == "0.00000000000000001");
  CHECK(reread("0.000000000000000004") == "0");
  CHECK(reread("100000000000000000") == "100000000000000000");
  CHECK(reread("1.7e21") == "1700000000000000000000");
  for (const auto* text :
       {"", "-", ".", "e1", "1e", "1.2.3", " 1", "1 ", "0x1", "nan", "inf", "1.8e21", "1e99999"}) {
    CHECK_MESSAGE(reread(text) == "none", text);
  }
}

TEST_CASE("decimals hold every integer of 64 bits, add exactly, and tell of an overflow") {
  for (const auto number :
       {std::numeric_limits<std::int64_t>::min(), std::numeric_limits<std::int64_t>::max()}) {
    CHECK(Decimal::from_integer(number).text() == std::to_string(number));
  }
  CHECK((*Decimal::parse("0.1") + *Decimal::parse("0.2")).text() == "0.3");
  const auto large = *Decimal::parse("1e21");
  CHECK_FALSE(large.checked_sum(large).has_value());
  CHECK((large + large) - large == large);
}

TEST_CASE("keys of elements sort by base record, kind and name, and shares follow their element") {
  core::Bytes before;
  for (const auto key : {""sv, "\0"sv, "a"sv, "a\0"sv, "a\x01"sv}) {
    const auto base = core::encode_key(key);
    for (const auto kind : {Kind::field, Kind::member, Kind::scored}) {
      for (const auto name : {""sv, "\0"sv, "\0\x01"sv, "a"sv, "a\xFF"sv}) {
        const auto element = element_key(base, kind, name);
        const auto share = core::encode_share(element, first, node_a, 0x0100);
        CHECK(before < element);
        CHECK(range_of_element(element).contains(share));
        CHECK(core::is_encoded_key(element));
        CHECK_FALSE(core::is_share(element));
        CHECK(core::split_element(share).element == element);
        CHECK(core::key_for_users(share) == base);
        CHECK(name_of(core::split_element(element), "") == name);
        before = share;
      }
    }
  }
}

TEST_CASE("a long name stands in the value, and must belong to the key of its record") {
  const core::Bytes name(core::limits::short_name_bytes_max + 1, '\0');
  const auto key = element_key(core::encode_key("k"), Kind::field, name);
  const auto split = core::split_element(key);
  const auto value = element_value(first, name, "payload");
  CHECK(name_of(split, value) == name);
  CHECK(split_value(split, value).payload == "payload");
  CHECK(is_well_formed(split, {{.stamp = at(1)}, value}));
  CHECK_FALSE(
      is_well_formed(split, {{.stamp = at(1)}, element_value(first, name + 'x', "payload")}));
  CHECK_FALSE(is_well_formed(split, {{.stamp = at(1)}, "x"}));
}

TEST_CASE("ranks are in the order of their scores") {
  using Limits = std::numeric_limits<double>;
  constexpr std::array scores{-Limits::infinity(),
                              Limits::lowest(),
                              -1.0,
                              -Limits::denorm_min(),
                              0.0,
                              Limits::denorm_min(),
                              1.0,
                              Limits::max(),
                              Limits::infinity()};
  CHECK(std::ranges::is_sorted(scores, std::less_equal{}, rank_of_score));
  for (const auto score : scores) CHECK(score_of_rank(rank_of_score(score)) == score);
  CHECK(rank_of_score(-0.0) == rank_of_score(0.0));
  CHECK(rank_of_score(Limits::infinity()) < ~std::uint64_t{0});
}

TEST_CASE("of two generations that end together, a write takes the one that can last longer") {
  std::optional<Candidate> chosen;
  prefer(chosen, {{at(1, {}), 60}, 50});
  prefer(chosen, {{at(2, {}), 70}, 50});
  CHECK(chosen->generation.deadline_ms == 70);
}

TEST_CASE("a record must not name a generation from its future") {
  const auto base = core::encode_key("k");
  const auto ttl = core::encode_key_ttl(base, at(5, {}));
  CHECK(core::is_encoded_key(ttl));
  CHECK(is_well_formed(core::split_element(ttl), {ttl_record(9, at(6))}));
  CHECK_FALSE(is_well_formed(core::split_element(ttl), {ttl_record(9, at(4))}));
  const auto member = element_key(base, Kind::member, "m");
  const auto value = element_value({at(5, {})}, "m", "");
  CHECK(is_well_formed(core::split_element(member), {{.stamp = at(6)}, value}));
  CHECK_FALSE(is_well_formed(core::split_element(member), {{.stamp = at(4)}, value}));
}

TEST_CASE("a recount that is requested during a count is still due when that count ends") {
  SweepState sweep{.counting = SweepState::Counting::running};
  sweep.advance_count("half");
  sweep.request_recount();
  CHECK(sweep.blocks_calls());
  sweep.advance_count({});
  CHECK(sweep.counting == SweepState::Counting::due);
}

TEST_CASE("key metadata survives encoding, and a truncated entry has its key counted again") {
  KeyMetadata entry;
  entry.of(Type::zset) = {3, at(9)};
  entry.floor = at(4);
  entry.counts.generations = {{first}, {{at(4), 70}, {60, at(61).hlc}, 3}};
  entry.writers = {at(7), at(9, node_b)};
  entry.sweep.clears_up_to = Hlc{6};
  entry.has_elements = entry.indexes.has_obsolete = true;
  entry.sweep.counting = SweepState::Counting::running;
  entry.sweep.request_removal();
  entry.sweep.counted_to = "key";
  entry.sweep.journaled_for = Type::hash;
  const auto bytes = entry.encode();
  const auto read = KeyMetadata::decode(bytes);
  CHECK(read.encode() == bytes);
  CHECK(read.of(Type::zset).count == 3);
  CHECK(read.floor == entry.floor);
  CHECK(read.sweep.clears_up_to == entry.sweep.clears_up_to);
  CHECK(read.counts.generations.at(1).ttl == entry.counts.generations[1].ttl);
  CHECK(read.writers == entry.writers);
  CHECK(read.sweep.counted_to == "key");
  CHECK(KeyMetadata::is_key(bytes));
  CHECK(read.sweep.counting == SweepState::Counting::running);
  CHECK(read.sweep.removal == SweepState::Removal::due);
  for (std::size_t size = 0; size < bytes.size() - entry.sweep.counted_to.size(); ++size) {
    REQUIRE(KeyMetadata::decode(bytes.substr(0, size)).sweep.needs_recount());
  }
}

}
