#include "wire/record_list.h"

#include <cstdint>
#include <utility>

#include "core/key.h"
#include "core/limits.h"
#include "core/little_endian.h"
#include "core/prng.h"
#include "crdt/stream.h"
#include "merkle/hash.h"

namespace starling::wire {
namespace {

// The flags of a plain write or delete fit into one byte of a varint.
enum HeadFlag : std::uint64_t {
  head_kind_mask = 7,
  head_tombstone = 8,
  head_expiry = 16,
  head_amended = 32,
  head_context = 64,
  head_bare = 128,
  head_hash = 256,
  head_entry = 512,
  head_flags_end = 1024,
};

constexpr std::size_t checksum_bytes = 4;
// Flags, stamp, two lengths, and the encoding of the empty key.
constexpr std::size_t listed_record_bytes_least = 1 + 2 + 2 + 4;

// Maps differences of 0, -1, 1, -2, ... to 0, 1, 2, 3, ...
std::uint64_t zigzag(std::uint64_t difference) { return difference << 1 ^ -(difference >> 63); }
std::uint64_t unzigzag(std::uint64_t number) { return number >> 1 ^ -(number & 1); }

std::uint64_t add_to_checksum(std::uint64_t checksum, const core::RecordHead& head) {
  return core::mix(checksum ^ head.value_hash);
}

// The hash that the receiver assumes unless the head states one.
std::uint64_t implied_hash(const core::Record& record) {
  return record.head.tombstone ? 0 : merkle::value_hash(record.value);
}

core::Bytes key_of_entry(core::BytesView stream, const core::Stamp& written) {
  return core::encode_element(stream, core::Kind::entry, crdt::entry_name(written));
}

// ---- encoding -----------------------------------------------------------------------------------

void append_varint(core::Bytes& to, std::uint64_t number) {
  for (; number >= 0x80; number >>= 7) to += static_cast<char>(number | 0x80);
  to += static_cast<char>(number);
}

void append_stamp(core::Bytes& to, const core::Stamp& stamp, const core::Stamp& base) {
  const auto ms = stamp.hlc.ms() - base.hlc.ms();
  const bool has_origin = stamp.origin != base.origin;
  append_varint(to, zigzag(ms) << 1 | (has_origin ? 1 : 0));
  append_varint(to, static_cast<std::uint16_t>(stamp.hlc.value - (ms == 0 ? base.hlc.value : 0)));
  if (has_origin) core::append_little_endian(to, stamp.origin.value, 8);
}

std::uint64_t flags_of(const core::Record& record) {
  const auto& head = record.head;
  std::uint64_t flags = std::to_underlying(head.kind);
  if (head.tombstone) flags |= head_tombstone;
  if (head.expiry_ms != 0) flags |= head_expiry;
  if (head.is_amended()) flags |= head_amended;
  if (!record.context.empty()) flags |= head_context;
  if (record.is_bare) flags |= head_bare;
  // A value that was damaged in memory keeps its hash. The receiver then drops only this record,
  // whereas a wrong checksum would end the link each time the message is repeated.
  if (head.value_hash != implied_hash(record)) flags |= head_hash;
  return flags;
}

// The key of a stream entry repeats its stamp, so the key of the stream is enough.
core::BytesView key_to_send(const ports::KeyedRecord& keyed) {
  const auto& [key, record] = keyed;
  // The bytes of the value entitle the decoder to the memory for the longer key.
  if (!core::is_element(key) || record.value.size() < core::generation_bytes_min) return key;
  const auto base = core::key_for_users(key);
  const bool is_entry = core::Kind{key[1 + base.size()]} == core::Kind::entry;
  return is_entry && key == key_of_entry(base, record.head.stamp) ? base : core::BytesView{key};
}

void append_head(core::Bytes& to, const ports::KeyedRecord& keyed, std::size_t key_bytes,
                 const core::Stamp& base) {
  const auto& [key, record] = keyed;
  const auto& head = record.head;
  auto flags = flags_of(record);
  if (key_bytes < key.size()) flags |= head_entry;
  append_varint(to, flags);
  append_stamp(to, head.made(), base);
  if ((flags & head_amended) != 0) append_stamp(to, head.stamp, head.amended);
  if ((flags & head_expiry) != 0) append_varint(to, zigzag(head.expiry_ms - head.made().hlc.ms()));
  if ((flags & head_context) != 0) append_varint(to, record.context.size());
  for (const auto& seen : record.context) append_stamp(to, seen, {head.stamp.hlc, {}});
  append_varint(to, key_bytes);
  append_varint(to, record.value.size());
  if ((flags & head_hash) != 0) core::append_little_endian(to, head.value_hash, 8);
}

// ---- decoding -----------------------------------------------------------------------------------

// Takes values from the front of some bytes. At their end it refuses the message and returns zeros.
class ListCursor {
 public:
  ListCursor(core::BytesView bytes, Intake& intake) : rest_{bytes}, intake_{intake} {}

  bool is_at_end() const { return rest_.empty(); }

  core::BytesView bytes(std::uint64_t count) {
    if (count > rest_.size()) {
      intake_.refuse(core::Errc::malformed, "truncated record list");
      return {};
    }
    const auto taken = rest_.substr(0, count);
    rest_.remove_prefix(count);
    return taken;
  }

  std::uint64_t fixed(std::size_t width) { return core::from_little_endian(bytes(width)); }

  std::uint64_t varint() {
    std::uint64_t number = 0;
    for (int shift = 0; shift < 64; shift += 7) {
      const auto byte = fixed(1);
      number |= (byte & 0x7F) << shift;
      if (byte < 0x80) return number;
    }
    intake_.refuse(core::Errc::malformed, "a varint of more than ten bytes");
    return 0;
  }

  core::Stamp stamp(const core::Stamp& base) {
    const auto first = varint();
    const auto ms = unzigzag(first >> 1);
    const auto logical = static_cast<std::uint16_t>(varint() + (ms == 0 ? base.hlc.value : 0));
    const auto origin = (first & 1) != 0 ? core::NodeId{fixed(8)} : base.origin;
    return {{core::Hlc::from_ms(base.hlc.ms() + ms).value | logical}, origin};
  }

 private:
  core::BytesView rest_;
  Intake& intake_;
};

ports::KeyedRecord read_list_record(ListCursor& heads, ListCursor& bodies, const core::Stamp& base,
                                    Intake& intake) {
  ports::KeyedRecord keyed;
  auto& [key, record] = keyed;
  auto& head = record.head;
  const auto flags = heads.varint();
  intake.require(flags < head_flags_end, "a record with unknown flags");
  head.kind = static_cast<core::ChangeKind>(flags & head_kind_mask);
  head.tombstone = (flags & head_tombstone) != 0;
  record.is_bare = (flags & head_bare) != 0;
  head.stamp = heads.stamp(base);
  if ((flags & head_amended) != 0) {
    head.amended = std::exchange(head.stamp, heads.stamp(head.stamp));
    intake.require(head.amended.hlc > head.stamp.hlc, "amendment is not newer than its write");
  }
  if ((flags & head_expiry) != 0) head.expiry_ms = head.made().hlc.ms() + unzigzag(heads.varint());
  if ((flags & head_context) != 0) {
    record.context.resize(intake.admit(heads.varint(), core::limits::ruled_context_entries_max,
                                       sizeof(core::Stamp), "context entries"));
    for (auto& seen : record.context) seen = heads.stamp({head.stamp.hlc, {}});
  }
  const auto sent_key = bodies.bytes(heads.varint());
  const bool is_entry =
      (flags & head_entry) != 0 && sent_key.size() <= core::limits::encoded_key_bytes_max;
  key = is_entry ? intake.key(key_of_entry(sent_key, head.stamp)) : intake.key(sent_key);
  record.value = intake.bytes(bodies.bytes(heads.varint()), core::limits::value_bytes_max, "value");
  head.value_hash = (flags & head_hash) != 0 ? heads.fixed(8) : implied_hash(record);
  intake.check(record);
  return keyed;
}

}

RecordListEncoder::RecordListEncoder(std::span<const ports::KeyedRecord> records, core::Stamp base)
    : records_{records} {
  if (records.empty()) return;
  keys_.reserve(records.size());
  heads_.reserve(8 * records.size());
  std::uint64_t checksum = 0;
  for (const auto& keyed : records) {
    const auto key = keys_.emplace_back(key_to_send(keyed));
    append_head(heads_, keyed, key.size(), base);
    base = keyed.record.head.made();
    checksum = add_to_checksum(checksum, keyed.record.head);
    body_bytes_ += key.size() + keyed.record.value.size();
  }
  core::append_little_endian(prefix_, checksum, checksum_bytes);
  append_varint(prefix_, records.size());
  append_varint(prefix_, heads_.size());
}

void RecordListEncoder::write(char* out) const {
  const auto put = [&](core::BytesView bytes) { out += bytes.copy(out, bytes.size()); };
  put(prefix_);
  put(heads_);
  for (std::size_t i = 0; i < records_.size(); ++i) {
    put(keys_[i]);
    put(records_[i].record.value);
  }
}

std::size_t record_list_bytes_max(std::span<const ports::KeyedRecord> records) {
  constexpr std::size_t prefix_bytes_max = checksum_bytes + 2 + 4;
  constexpr std::size_t stamp_bytes_max = 8 + 3 + 8;
  constexpr std::size_t other_bytes_max = 2 + 7 + 2 + 2 + 4 + 8;  // In the order of append_head.
  auto bytes = prefix_bytes_max;
  for (const auto& [key, record] : records) {
    const auto stamps = (record.head.is_amended() ? 2 : 1) + record.context.size();
    bytes += other_bytes_max + stamps * stamp_bytes_max + key.size() + record.value.size();
  }
  return bytes;
}

std::vector<ports::KeyedRecord> decode_record_list(core::BytesView bytes, core::Stamp base,
                                                   Intake& intake) {
  if (bytes.empty()) return {};
  ListCursor rest{bytes, intake};
  const auto stated_checksum = rest.fixed(checksum_bytes);
  // The structs of tiny records are larger than the allowance of `intake`. These two limits on
  // their number bound them instead.
  const auto count = intake.admit(rest.varint(), core::limits::batch_records_max, 0, "records");
  intake.require(count <= bytes.size() / listed_record_bytes_least, "more records than bytes");
  ListCursor heads{rest.bytes(rest.varint()), intake};
  if (intake.refusal()) return {};

  std::vector<ports::KeyedRecord> records;
  records.reserve(count);
  std::uint64_t checksum = 0;
  while (records.size() < count && !intake.refusal()) {
    const auto& head =
        records.emplace_back(read_list_record(heads, rest, base, intake)).record.head;
    base = head.made();
    checksum = add_to_checksum(checksum, head);
  }
  intake.require(heads.is_at_end() && rest.is_at_end(), "bytes after the last record");
  intake.require(static_cast<std::uint32_t>(checksum) == stated_checksum,
                 "values do not match their checksum");
  return records;
}

}
