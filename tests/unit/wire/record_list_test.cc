#include "wire/record_list.h"

#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "core/key.h"
#include "core/limits.h"
#include "crdt/element.h"
#include "crdt/stream.h"
#include "golden/messages.h"
#include "merkle/hash.h"
#include "wire/codec.h"

namespace starling::wire::record_list_test {
namespace {

using core::Errc;
using Records = std::vector<ports::KeyedRecord>;

constexpr core::NodeId writer{0x1122'3344'5566'7788};
constexpr core::Hlc at(std::uint64_t ms) { return core::Hlc::from_ms(1'800'000'012'345 + ms); }
constexpr core::Stamp base{at(0), writer};

ports::KeyedRecord written(core::Bytes key, core::Bytes value, std::uint64_t ms) {
  return {std::move(key),
          {{.stamp = {at(ms), writer}, .value_hash = merkle::value_hash(value)}, std::move(value)}};
}

Records fruit() {
  return {written(core::encode_key("a"), "apples", 1), written(core::encode_key("b"), "pears", 2)};
}

core::Bytes encoded(const Records& records) {
  const RecordListEncoder encoder{records, base};
  core::Bytes bytes(encoder.size(), '\0');
  encoder.write(bytes.data());
  return bytes;
}

core::Result<Records> decoded(core::BytesView bytes) {
  Intake intake{bytes.size()};
  auto records = decode_record_list(bytes, base, intake);
  if (intake.refusal()) return std::unexpected(*intake.refusal());
  return records;
}

std::string refusal_of(core::BytesView bytes) {
  const auto records = decoded(bytes);
  return records ? "" : records.error().detail;
}

std::size_t bytes_on_link(node::StreamBody body) {
  node::Frame frame{at(1010), std::move(body)};
  frame.clock.is_confirmed = true;
  return encode_link_frame(frame).size();
}

}

TEST_CASE("a further write takes five bytes beside its key and value") {
  const auto records = fruit();
  CHECK(encoded(records).size() - encoded({records[0]}).size() ==
        5 + records[1].key.size() + records[1].record.value.size());
}

TEST_CASE("a single write of 100 bytes and its acknowledgement keep their budgets") {
  const std::vector<core::Bytes> fields{"json", core::Bytes(100, 'v')};
  const auto element = [](const char* key, core::Kind kind, auto name, auto payload) {
    return written(crdt::element_key(core::encode_key(key), kind, name),
                   crdt::element_value({{at(0), {}}}, name, payload), 1000);
  };
  const auto string = written(core::encode_key("item:000123"), fields[1], 1000);
  const auto field = element("shelf:1", core::Kind::field, "000123", fields[1]);
  const auto entry = element("events", core::Kind::entry, crdt::entry_name({at(1000), writer}),
                             crdt::entry_payload(at(0), fields));
  for (const auto route : {gossip::Route::own, gossip::Route::tree}) {
    const auto bytes_of = [&](const ports::KeyedRecord& record) {
      return bytes_on_link(
          gossip::Rumours{.first_sequence = 5000,
                          .records = {record},
                          .route = route,
                          .origin = route == gossip::Route::own ? core::NodeId{} : writer,
                          .follows = at(0)});
    };
    CHECK(bytes_of(string) <= 180);
    CHECK(bytes_of(field) <= 195);
    CHECK(bytes_of(entry) <= 200);
  }
  CHECK(bytes_on_link(gossip::RumourAck{.through = 5000}) <= 26);
}

TEST_CASE("a value that is damaged after it was encoded does not get a matching hash") {
  auto bytes = encoded(fruit());
  bytes[bytes.find("apples")] ^= 1;
  CHECK(refusal_of(bytes) == "values do not match their checksum");
}

TEST_CASE("a value that is damaged before it is encoded keeps its hash, and harms no other") {
  auto records = fruit();
  records[0].record.value[0] ^= 1;
  CHECK(decoded(encoded(records)).value() == records);
}

TEST_CASE("the key of a stream entry arrives unchanged, whether or not it repeats the stamp") {
  const auto key =
      crdt::element_key(core::encode_key(""), core::Kind::entry, crdt::entry_name({at(1), writer}));
  for (const std::uint64_t ms : {1U, 2U}) {
    for (std::size_t value_bytes = 0; value_bytes < 20; ++value_bytes) {
      const Records records(1000, written(key, core::Bytes(value_bytes, 'v'), ms));
      CHECK(decoded(encoded(records)).value() == records);
    }
  }
}

TEST_CASE("stamps may lie any distance before or after each other") {
  Records records;
  for (const std::uint64_t hlc : {~0ULL, 0ULL, 0xFFFFULL, 1ULL, 0x1'0000ULL, ~0ULL, ~0ULL}) {
    auto& head = records.emplace_back(fruit()[0]).record.head;
    head.stamp = {{hlc}, {hlc | 1}};
    head.expiry_ms = hlc == 0 ? core::limits::expiry_ms_max : 1;
  }
  CHECK(decoded(encoded(records)).value() == records);
}

TEST_CASE("a list of records that is cut short or extended is refused") {
  const auto bytes = encoded(golden::records());
  REQUIRE(decoded(bytes));
  for (std::size_t size = 1; size < bytes.size(); ++size) {
    CHECK_FALSE(decoded(bytes.substr(0, size)));
  }
  CHECK(refusal_of(bytes + '\0') == "bytes after the last record");
}

TEST_CASE("numbers in a list of records are checked before they are used") {
  constexpr std::size_t count_at = 4;
  constexpr std::size_t flags_at = 6;
  CHECK(refusal_of(encoded(fruit()).replace(count_at, 1, "\x80\x20")) == "more records than bytes");
  CHECK(refusal_of(encoded(fruit()).replace(count_at, 1, 10, '\x80')).contains("varint"));
  CHECK(refusal_of(encoded(fruit()).replace(flags_at, 1, "\x80\x08")).contains("unknown flags"));
}

TEST_CASE("a list accepts only the contexts and amendments that the store can read") {
  auto record = fruit()[0];
  auto& context = record.record.context;
  while (context.size() < core::limits::ruled_context_entries_max) {
    context.push_back({{at(1).value + context.size()}, writer});
  }
  CHECK(decoded(encoded(Records(100, record))));
  context.push_back({at(2), writer});
  CHECK(decoded(encoded({record})).error().code == Errc::over_limit);
  context = {{at(0), {2}}, {at(0), {1}}};
  CHECK(refusal_of(encoded({record})) == "record context is out of order");
  context.clear();
  record.record.head.amend(core::ChangeKind::ttl_change, {at(1), writer});
  CHECK(refusal_of(encoded({record})) == "amendment is not newer than its write");
}

}
