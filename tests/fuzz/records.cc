// The decoder of record lists and the decompressor. Without nodes they get far more runs than in
// `frames`. The lines:
//
//   record KEY VALUE HLC ORIGIN EXPIRY   adds a record to the list; without VALUE, a tombstone
//   amend KIND HLC ORIGIN                amends the last record
//   seen HLC ORIGIN                      adds an entry to its context
//   entry                                makes it an entry of the stream KEY
//   bare                                 leaves its value out
//   patch OFFSET CHANGE...               encodes the list, changes bytes, and decodes them
//   zstd OFFSET CHANGE...                the same, but changes the compressed bytes

#include <optional>
#include <vector>

#include "core/key.h"
#include "crdt/stream.h"
#include "fuzz/fuzzers.h"
#include "fuzz/input.h"
#include "merkle/hash.h"
#include "transport/compression.h"
#include "transport/limits.h"
#include "wire/record_list.h"

namespace starling::fuzz {
namespace {

using KeyedRecords = std::vector<ports::KeyedRecord>;
constexpr core::Stamp list_base{{1 << 20}, {1}};

core::Bytes encode_list(const KeyedRecords& records) {
  const wire::RecordListEncoder encoder{records, list_base};
  core::Bytes bytes(encoder.size(), '\0');
  encoder.write(bytes.data());
  return bytes;
}

std::optional<KeyedRecords> decode_list(core::BytesView bytes) {
  const std::vector<char> exact{bytes.begin(), bytes.end()};  // ASan notices a read beyond it.
  wire::Intake intake{bytes.size()};
  auto records = wire::decode_record_list({exact.data(), exact.size()}, list_base, intake);
  if (!intake.refusal()) return records;
  trace("refused", intake.refusal()->detail);
  return std::nullopt;
}

void check_list(core::BytesView bytes) {
  const auto records = decode_list(bytes);
  if (!records) return;
  const auto again = encode_list(*records);
  expect(again.size() <= wire::record_list_bytes_max(*records), "a list keeps its upper bound");
  expect(decode_list(again) == records, "a decoded list survives a round trip");
  for (const auto& [key, record] : *records) {
    const auto stored = core::decode_record(core::encode_record(record));
    expect(stored && *stored == record, "a decoded record can be stored and read again");
  }
}

void check_compressed_list(core::BytesView plain, const Line& line) {
  static transport::Compressor compressor;  // As in the daemon, it outlives damaged messages.
  const auto compressed = compressor.compress(plain);
  if (!compressed) return;
  expect(compressor.decompress(*compressed).value_or("") == plain, "compression loses nothing");
  const auto patched = line.patch(*compressed, 1);
  const auto expanded = compressor.decompress(patched);
  if (!expanded) return trace("refused", expanded.error().detail);
  expect(expanded->size() <= transport::limits::expansion_max * patched.size(),
         "a message expands only within the limit");
  check_list(*expanded);
}

core::Stamp stamp_in(const Line& line, std::size_t from) {
  return {{line.number(from)}, {line.number(from + 1)}};
}

ports::KeyedRecord record_in(const Line& line) {
  const auto value = line[2];
  return {core::encode_key(line[1].substr(0, core::limits::key_bytes_max)),
          {.head = {.stamp = stamp_in(line, 3),
                    .value_hash = value.empty() ? 0 : merkle::value_hash(value),
                    .tombstone = value.empty(),
                    .expiry_ms = line.number(5)},
           .value = core::Bytes{value}}};
}

}

void fuzz_records(std::string_view input) {
  KeyedRecords records;
  for (const auto& line : lines_of(input)) {
    if (line[0] == "record") records.push_back(record_in(line));
    if (line[0] == "patch") check_list(line.patch(encode_list(records), 1));
    if (line[0] == "zstd") check_compressed_list(encode_list(records), line);
    if (records.empty()) continue;
    auto& [key, last] = records.back();
    if (line[0] == "entry")
      key = core::encode_element(key, core::Kind::entry, crdt::entry_name(last.head.stamp));
    if (line[0] == "amend") {
      last.head.amend(static_cast<core::ChangeKind>(line.number(1) % 8), stamp_in(line, 2));
    }
    if (line[0] == "seen") last.context.push_back(stamp_in(line, 1));
    if (line[0] == "bare") last = {last.head, {}, true, last.context};
  }
}

}
