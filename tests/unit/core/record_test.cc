#include "core/record.h"

#include <doctest/doctest.h>

namespace starling::core::record_test {
namespace {

Record value_at(std::uint64_t hlc, Bytes value) {
  return {.head = {.stamp = {{hlc}, {1}}, .value_hash = 5}, .value = std::move(value)};
}

Record tombstone_at(std::uint64_t hlc) {
  return {.head = {.stamp = {{hlc}, {1}}, .tombstone = true}, .value = {}};
}

Errc error_of(BytesView bytes) {
  const auto decoded = decode_record(bytes);
  REQUIRE_FALSE(decoded.has_value());
  return decoded.error().code;
}

}

TEST_CASE("the later stamp wins, even if it belongs to a tombstone") {
  CHECK(merge(value_at(1, "old"), value_at(2, "new")).value == "new");
  CHECK(merge(tombstone_at(2), value_at(1, "old")).head.tombstone);
  CHECK(merge(tombstone_at(1), value_at(2, "new")).value == "new");
}

TEST_CASE("of two equal records, the one with a value wins") {
  const auto whole = value_at(1, "value");
  const Record bare{whole.head, {}, true};
  CHECK(wins_over(whole, bare));
  CHECK_FALSE(wins_over(bare, whole));
  CHECK(merge(bare, whole) == whole);
}

TEST_CASE("an amendment beats the version that it amends, and no later write") {
  const auto amended = [](Record record, std::uint64_t hlc) {
    record.head.amend(ChangeKind::ttl_change, {{hlc}, {2}});
    return record;
  };
  const auto old = value_at(1, "old");
  CHECK(merge(old, amended(old, 9)).head.made().hlc == Hlc{9});
  CHECK(merge(amended(old, 8), amended(old, 9)).head.made().hlc == Hlc{9});
  CHECK(merge(value_at(2, "new"), amended(old, 9)).value == "new");
  CHECK(merge(tombstone_at(2), amended(old, 9)).head.tombstone);
}

TEST_CASE("a record expires at its instant and not before") {
  const RecordHead head{.stamp = {{1}, {1}}, .expiry_ms = 1000};
  CHECK(head.is_live(999));
  CHECK(head.is_expired(1000));
  CHECK_FALSE(RecordHead{}.is_expired(~std::uint64_t{0}));
}

TEST_CASE("the header of a record decodes to its head") {
  const auto record = value_at(9, Bytes(1000, 'x'));
  CHECK(decode_record_header(encode_record(record)).value().head == record.head);
}

TEST_CASE("a header is no longer than record_header_bytes_max") {
  auto record = value_at(~std::uint64_t{0}, {});
  record.head.stamp.hlc.value -= 1;
  record.head.amend(ChangeKind::ttl_change, {{~std::uint64_t{0}}, {1}});
  record.head.expiry_ms = 1;
  CHECK(encode_record(record).size() == record_header_bytes_max);
}

TEST_CASE("bytes that encode_record cannot have made are refused") {
  const auto good = encode_record(value_at(1, "value"));
  CHECK(error_of("") == Errc::malformed);
  CHECK(error_of(good.substr(0, 25)) == Errc::malformed);

  auto other_version = good;
  other_version[0] = 1;
  CHECK(error_of(other_version) == Errc::format_unknown);

  auto without_context = good;
  without_context[1] = 16;
  CHECK(error_of(without_context) == Errc::malformed);

  CHECK(error_of(encode_record(tombstone_at(1)) + "value") == Errc::malformed);

  auto hashed_tombstone = tombstone_at(1);
  hashed_tombstone.head.value_hash = 1;
  CHECK(error_of(encode_record(hashed_tombstone)) == Errc::malformed);

  auto without_expiry = good.substr(0, 26);
  without_expiry[1] = 2;
  CHECK(error_of(without_expiry) == Errc::malformed);
  CHECK(error_of(without_expiry + Bytes(8, '\0')) == Errc::malformed);

  for (const Stamp& amended : {Stamp{{2}, {1}}, Stamp{{3}, {}}}) {
    auto record = value_at(2, {});
    record.head.amend(ChangeKind::ttl_change, amended);
    CHECK(error_of(encode_record(record)) == Errc::malformed);
  }
}

TEST_CASE("a head decodes only with the kinds that its other fields allow") {
  const auto kinds_of = [](RecordHead head) {
    head.stamp = {{1}, {1}};
    std::vector<ChangeKind> kinds;
    for (std::uint8_t number = 0; number < 8; ++number) {
      head.kind = ChangeKind{number};
      const auto decoded = decode_record(encode_record({head}));
      if (!decoded) continue;
      CHECK(decoded->head == head);
      kinds.push_back(head.kind);
    }
    return kinds;
  };
  using enum ChangeKind;
  const Stamp by_writer{{2}, {1}};
  const Stamp by_peer{{2}, {2}};
  const Stamp by_nobody{{2}, {}};
  CHECK(kinds_of({.expiry_ms = 9}) == std::vector{write, creation, increment});
  CHECK(kinds_of({.amended = by_peer}) == std::vector{ttl_change, ttl_copy, increment, reset});
  CHECK(kinds_of({.expiry_ms = 9, .amended = by_nobody}) == std::vector{ttl_limit});
  CHECK(kinds_of({.expiry_ms = 9, .amended = by_peer}) ==
        std::vector{ttl_change, ttl_copy, increment, replacement});
  CHECK(kinds_of({.amended = by_nobody}).empty());
  CHECK(kinds_of({.tombstone = true}) == std::vector{write, creation});
  CHECK(kinds_of({.tombstone = true, .amended = by_writer}) == std::vector{ttl_copy, replacement});
  CHECK(kinds_of({.tombstone = true, .amended = by_peer}) == std::vector{ttl_copy});
}

TEST_CASE("a reset share is never live, and may be purged from its reset on") {
  const RecordHead head{.stamp = {{1}, {1}}, .kind = ChangeKind::reset, .amended = {{5}, {2}}};
  CHECK_FALSE(head.is_live(0));
  CHECK(purgeable_from(head) == Hlc{5});
}

TEST_CASE("a record may be purged from the later of its stamp and its expiry on") {
  const auto head = [](std::uint64_t ms, bool tombstone, std::uint64_t expiry_ms) {
    return RecordHead{
        .stamp = {Hlc::from_ms(ms), {1}}, .tombstone = tombstone, .expiry_ms = expiry_ms};
  };
  CHECK(purgeable_from(head(5, false, 0)) == std::nullopt);
  CHECK(purgeable_from(head(5, true, 0)) == Hlc::from_ms(5));
  CHECK(purgeable_from(head(5, false, 9)) == Hlc::from_ms(9));
  CHECK(purgeable_from(head(9, false, 5)) == Hlc::from_ms(9));
  auto amended = head(5, false, 7);
  amended.amend(ChangeKind::ttl_change, {Hlc::from_ms(9), {1}});
  CHECK(purgeable_from(amended) == Hlc::from_ms(9));
  // An expiry beyond the largest HLC time must not wrap to an early one.
  CHECK(purgeable_from(head(5, false, Hlc::ms_max + 1)) == Hlc::from_ms(Hlc::ms_max));

  // The logical bits of a stamp count: a horizon may lie between two stamps of one millisecond.
  auto tombstone = head(5, true, 0);
  tombstone.stamp.hlc.value += 1;
  CHECK(purgeable_from(tombstone) == Hlc{Hlc::from_ms(5).value + 1});
}

}
