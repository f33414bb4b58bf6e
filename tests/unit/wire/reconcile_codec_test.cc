#include <doctest/doctest.h>

#include "core/limits.h"
#include "golden/messages.h"
#include "wire/codec.h"

namespace starling::wire::reconcile_codec_test {
namespace {

using core::Errc;
using reconcile::Division;
using reconcile::ItemList;
using reconcile::Wanted;

std::optional<Errc> refusal_of(reconcile::Message message) {
  const auto decoded = decode_link_frame(encode_frame({{1}, std::move(message)}));
  if (decoded) return {};
  return decoded.error().code;
}

reconcile::Descend descend(std::vector<Division> divisions) {
  return {
      .session = {}, .basis = {}, .request = 1, .divisions = std::move(divisions), .to_list = {}};
}

reconcile::DescendReply listed(std::vector<ItemList> lists) {
  return {.session = {}, .request = 1, .gone = false, .divisions = {}, .lists = std::move(lists)};
}

Division division_of(std::size_t pieces) {
  return {.range = core::all_keys(),
          .level = 0,
          .boundaries = std::vector<std::uint32_t>(pieces - 1),
          .fingerprints = std::vector<std::uint64_t>(pieces)};
}

reconcile::ProbeReply reply_with(std::vector<Division> opening_division) {
  return {.session = {}, .newest_cut = {}, .opening_division = std::move(opening_division)};
}

}

TEST_CASE("unknown verdicts are malformed") {
  auto reply = reply_with({});
  reply.verdict = static_cast<reconcile::Verdict>(11);
  CHECK(refusal_of(reply) == Errc::malformed);
}

TEST_CASE("a descent whose cut is out of range is malformed") {
  auto question = descend({});
  question.basis.cut = {core::Hlc::ms_max};
  CHECK(refusal_of(question) == Errc::malformed);
}

TEST_CASE("a division has one fingerprint for each piece") {
  auto division = division_of(3);
  CHECK_FALSE(refusal_of(descend({division})));
  division.fingerprints.push_back(0);
  CHECK(refusal_of(descend({division})) == Errc::malformed);
  division.fingerprints.clear();
  division.boundaries.clear();
  CHECK(refusal_of(descend({division})) == Errc::malformed);
}

TEST_CASE("a division with a level above the tree is malformed") {
  auto division = division_of(1);
  division.level = core::limits::tree_levels;
  CHECK_FALSE(refusal_of(descend({division})));
  division.level = core::limits::tree_levels + 1;
  CHECK(refusal_of(descend({division})) == Errc::malformed);
}

TEST_CASE("a message may reach its limits of divisions and fingerprints, not exceed them") {
  const auto divisions = core::limits::ranges_per_message_max;
  const auto pieces = core::limits::entries_per_message_max / divisions;
  CHECK_FALSE(refusal_of(descend(std::vector<Division>(divisions, division_of(pieces)))));
  CHECK(refusal_of(descend(std::vector<Division>(divisions + 1, division_of(1)))) ==
        Errc::over_limit);
  CHECK(refusal_of(descend(std::vector<Division>(divisions, division_of(pieces + 1)))) ==
        Errc::over_limit);
}

TEST_CASE("an opening division may reach its limit of fingerprints, not exceed it") {
  CHECK_FALSE(refusal_of(reply_with({division_of(core::limits::opening_entries_max)})));
  CHECK(refusal_of(reply_with({division_of(core::limits::opening_entries_max + 1)})) ==
        Errc::over_limit);
}

TEST_CASE("the fingerprints of an opening division are cut to their low 32 bits") {
  auto division = division_of(2);
  division.fingerprints = {0xAAAA'BBBB'CCCC'DDDD, 0x1111'2222'3333'4444};
  const auto decoded =
      decode_link_frame(encode_frame({{1}, reconcile::Message{reply_with({division})}}));
  REQUIRE(decoded);
  const auto& reply = std::get<reconcile::ProbeReply>(std::get<reconcile::Message>(decoded->body));
  CHECK(reply.opening_division.at(0).fingerprints ==
        std::vector<std::uint64_t>{0xCCCC'DDDD, 0x3333'4444});
}

TEST_CASE("a descent with low fingerprints is malformed") {
  auto division = division_of(2);
  division.level = 5;
  auto bytes = encode_frame({{1}, reconcile::Message{descend({division})}});
  REQUIRE(decode_link_frame(bytes));
  const std::string level_and_kind{"\5\0\0\0\0\0\0\0", 8};
  const auto at = bytes.find(level_and_kind);
  REQUIRE(at % 8 == 0);
  bytes[at + 2] = 1;
  const auto decoded = decode_link_frame(bytes);
  REQUIRE_FALSE(decoded);
  CHECK(decoded.error().code == Errc::malformed);
}

TEST_CASE("a listing may reach its limit of items, not exceed it") {
  const ItemList full{core::all_keys(),
                      std::vector<reconcile::Item>(core::limits::entries_per_message_max)};
  const ItemList one{core::all_keys(), std::vector<reconcile::Item>(1)};
  CHECK_FALSE(refusal_of(listed({full})));
  CHECK(refusal_of(listed({full, one})) == Errc::over_limit);
}

TEST_CASE("a pull may reach its limit of keys, not exceed it") {
  const Wanted full{core::all_keys(),
                    std::vector<std::uint32_t>(core::limits::entries_per_message_max)};
  const Wanted one{core::all_keys(), {1}};
  const auto pull = [](std::vector<Wanted> wanted) {
    return reconcile::Pull{.session = {}, .wanted = std::move(wanted)};
  };
  CHECK_FALSE(refusal_of(pull({full})));
  CHECK(refusal_of(pull({full, one})) == Errc::over_limit);
}

TEST_CASE("the sums of a cell lie below the prime, and cells and tallies have their limits") {
  reconcile::CellsReply reply;
  reply.cells.of_keys.assign(core::limits::cells_per_message_max,
                             {{}, {merkle::Mod61::prime - 1}, {}});
  CHECK_FALSE(refusal_of(reply));
  ++reply.cells.of_keys.back().by_key.value;
  CHECK(refusal_of(reply) == Errc::malformed);
  reply.cells.of_keys.assign(core::limits::cells_per_message_max + 1, {});
  CHECK(refusal_of(reply) == Errc::over_limit);
  CHECK(refusal_of(reconcile::Probe{.tallies = std::vector<std::uint8_t>(129)}) ==
        Errc::over_limit);
}

TEST_CASE("a batch may reach its limit of records, not exceed it") {
  const auto push_of = [](std::size_t records) {
    return reconcile::Push{{}, 1, {records, golden::records().back()}};
  };
  CHECK_FALSE(refusal_of(push_of(core::limits::batch_records_max)));
  CHECK(refusal_of(push_of(core::limits::batch_records_max + 1)) == Errc::over_limit);
}

}
