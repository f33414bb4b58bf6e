#include "core/record.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"
#include "core/limits.h"
#include "core/little_endian.h"

namespace starling::core {
namespace {

constexpr std::uint8_t format_version = 2;

enum Flag : std::uint8_t {
  flag_tombstone = 1,
  flag_expiry = 2,
  flag_bare = 4,
  flag_amended = 8,
  flag_context = 16,
};
constexpr int kind_shift = 5;  // The ChangeKind fills the rest of the byte.

std::uint64_t number_at(BytesView bytes, std::size_t offset) {
  STARLING_ASSERT(offset + 8 <= bytes.size());
  return little_endian_at(bytes, offset);
}

Stamp stamp_at(BytesView bytes, std::size_t offset) {
  return {{number_at(bytes, offset)}, {number_at(bytes, offset + 8)}};
}

char* put_stamp(char* out, const Stamp& stamp) {
  return put_little_endian(put_little_endian(out, stamp.hlc.value), stamp.origin.value);
}

constexpr std::size_t fixed_bytes = 26;  // Version, flags, stamp, value hash.
constexpr std::size_t stamp_bytes = 16;

// Appended to `header`: the number of entries in one byte, then the entries.
Result<void> decode_context(BytesView bytes, RecordHeader& header) {
  const bool has_count = header.bytes < bytes.size();
  const std::size_t count = has_count ? static_cast<std::uint8_t>(bytes[header.bytes]) : 0;
  ++header.bytes;
  const bool is_there = count > 0 && bytes.size() >= header.bytes + count * stamp_bytes;
  if (!is_there) return fail(Errc::malformed, "record context has an invalid size");
  for (std::size_t i = 0; i < count; ++i, header.bytes += stamp_bytes) {
    header.context.push_back(stamp_at(bytes, header.bytes));
  }
  return {};
}

Result<void> check_context(const Context& context) {
  const bool has_mark = !context.front().origin;  // Only the mark has no origin.
  std::size_t origins = 1;
  for (std::size_t i = 1; i < context.size(); ++i) {
    const auto& before = context[i - 1];
    const bool is_next = before.origin < context[i].origin;
    const bool is_dot = !has_mark && before.origin == context[i].origin && before < context[i];
    if (!is_next && !is_dot) return fail(Errc::malformed, "record context is out of order");
    if (is_next) ++origins;
  }
  if (!has_mark && origins > limits::context_entries_max) {
    return fail(Errc::malformed, "record context has an invalid size");
  }
  return {};
}

Result<void> check_parts(const RecordHead& head, bool is_bare, const Context& context,
                         std::size_t value_bytes) {
  if (!head.is_consistent()) return fail(Errc::malformed, "record fields do not match its kind");
  if ((head.tombstone || is_bare) && value_bytes != 0) {
    return fail(Errc::malformed, "record without a value has bytes after its header");
  }
  if (head.tombstone && head.value_hash != 0) {
    return fail(Errc::malformed, "tombstone has a value hash");
  }
  if (context.empty()) return {};
  return check_context(context);
}

}

bool RecordHead::is_consistent() const {
  using enum ChangeKind;
  const bool is_amended_by_nobody = is_amended() && !amended.origin;
  if (is_amended_by_nobody != (kind == ttl_limit)) return false;
  switch (kind) {
    case write:
    case creation:
      return !is_amended();
    case ttl_change:
      return is_amended() && !tombstone;
    case ttl_limit:
      return !tombstone && expiry_ms != 0;
    case ttl_copy:
      return is_amended();
    case increment:
      return !tombstone;
    case reset:
      return !tombstone && expiry_ms == 0;
    case replacement:
      if (is_retired()) return is_amended() && expiry_ms != 0;
      return is_amended() && amended.origin == stamp.origin && expiry_ms == 0;
  }
  return false;
}

Result<RecordHeader> decode_record_header(BytesView bytes) {
  if (bytes.size() < fixed_bytes) return fail(Errc::malformed, "record is shorter than its header");
  const auto version = static_cast<std::uint8_t>(bytes[0]);
  if (version != format_version) {
    return fail(Errc::format_unknown, "unknown record format " + std::to_string(version));
  }
  const auto flags = static_cast<std::uint8_t>(bytes[1]);
  RecordHeader header;
  header.head.tombstone = (flags & flag_tombstone) != 0;
  header.head.kind = static_cast<ChangeKind>(flags >> kind_shift);
  header.is_bare = (flags & flag_bare) != 0;
  header.head.stamp = stamp_at(bytes, 2);
  header.head.value_hash = number_at(bytes, 18);
  header.bytes = fixed_bytes;
  if ((flags & flag_expiry) != 0) {
    if (bytes.size() < fixed_bytes + 8) return fail(Errc::malformed, "record expiry is truncated");
    header.head.expiry_ms = number_at(bytes, fixed_bytes);
    header.bytes += 8;
    if (header.head.expiry_ms == 0) return fail(Errc::malformed, "record has an expiry of zero");
  }
  if ((flags & flag_amended) != 0) {
    if (bytes.size() < header.bytes + stamp_bytes) {
      return fail(Errc::malformed, "record amendment is truncated");
    }
    header.head.amended = stamp_at(bytes, header.bytes);
    header.bytes += stamp_bytes;
    if (header.head.amended.hlc <= header.head.stamp.hlc) {
      return fail(Errc::malformed, "record amendment is not later than the original write");
    }
  }
  if ((flags & flag_context) != 0) {
    STARLING_TRY(decode_context(bytes, header));
  }
  STARLING_TRY(
      check_parts(header.head, header.is_bare, header.context, bytes.size() - header.bytes));
  return header;
}

Result<void> check_record(const Record& record) {
  return check_parts(record.head, record.is_bare, record.context, record.value.size());
}

bool wins_over(const Record& challenger, const Record& holder) {
  if (const auto order = challenger.head <=> holder.head; order != 0) return order > 0;
  if (challenger.is_bare != holder.is_bare) return holder.is_bare;
  if (challenger.value != holder.value) return challenger.value > holder.value;
  return challenger.context > holder.context;
}

const Record& merge(const Record& a, const Record& b) { return wins_over(b, a) ? b : a; }

std::size_t encoded_size(const Context& context) {
  return context.empty() ? 0 : 1 + context.size() * stamp_bytes;
}

std::size_t encoded_size(const Record& record) {
  const auto& head = record.head;
  return fixed_bytes + (head.expiry_ms != 0 ? 8 : 0) + (head.is_amended() ? stamp_bytes : 0) +
         encoded_size(record.context) + record.value.size();
}

Bytes encode_record(const Record& record) {
  Bytes encoded;
  encoded.resize_and_overwrite(encoded_size(record), [&](char* out, std::size_t) {
    return static_cast<std::size_t>(encode_record(record, out) - out);
  });
  return encoded;
}

char* encode_record(const Record& record, char* const out) {
  const auto& head = record.head;
  const auto flags = (head.tombstone ? flag_tombstone : 0) | (head.expiry_ms ? flag_expiry : 0) |
                     (record.is_bare ? flag_bare : 0) | (head.is_amended() ? flag_amended : 0) |
                     (record.context.empty() ? 0 : flag_context);
  out[0] = static_cast<char>(format_version);
  out[1] = static_cast<char>(flags | std::to_underlying(head.kind) << kind_shift);
  char* end = put_little_endian(put_stamp(out + 2, head.stamp), head.value_hash);
  if (head.expiry_ms != 0) end = put_little_endian(end, head.expiry_ms);
  if (head.is_amended()) end = put_stamp(end, head.amended);
  if (!record.context.empty()) *end++ = static_cast<char>(record.context.size());
  for (const auto& seen : record.context) end = put_stamp(end, seen);
  return std::ranges::copy(record.value, end).out;
}

Result<Record> decode_record(BytesView bytes) {
  auto header = STARLING_TRY(decode_record_header(bytes));
  return Record{header.head, Bytes{bytes.substr(header.bytes)}, header.is_bare,
                std::move(header.context)};
}

}
