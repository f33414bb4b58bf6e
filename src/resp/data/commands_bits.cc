// Commands on the bits of a string. Bit 0 is the highest bit of the first byte. A change writes the
// whole string, as SETRANGE does, so the changes of two hosts do not merge.

#include <algorithm>
#include <bit>
#include <cstdint>
#include <cstring>
#include <optional>
#include <utility>
#include <vector>

#include "resp/data/arguments.h"
#include "resp/data/elements.h"
#include "resp/dispatch/commands.h"
#include "resp/protocol/argument_reader.h"
#include "resp/protocol/numbers.h"
#include "resp/protocol/texts.h"

namespace starling::resp::commands {
namespace {

// Bits behind the end are zero.
bool bit_at(core::BytesView bytes, std::uint64_t offset) {
  return offset / 8 < bytes.size() && (bytes[offset / 8] & (0x80 >> offset % 8)) != 0;
}

void put_bit(core::Bytes& bytes, std::uint64_t offset, bool is_set) {
  const int mask = 0x80 >> offset % 8;
  auto& byte = bytes[offset / 8];
  byte = static_cast<char>(is_set ? byte | mask : byte & ~mask);
}

core::BytesView bits_of(const core::Record* record) {
  return record == nullptr ? core::BytesView{} : record->value;
}

// Counts work. If the call has exceeded its budget, it finds no further record, and is refused.
bool spend_on_bytes(DataCall& call, std::uint64_t bytes) {
  return call.records.spend(bytes / replica::limits::bytes_per_work);
}

// With a `width`, "#3" is the offset of the fourth field of that width.
std::uint64_t read_bit_offset(ArgumentReader& in, unsigned width = 0) {
  constexpr std::int64_t offset_max = UINT32_MAX;  // As in Redis.
  const core::BytesView text = in.next();
  const bool counts_fields = width != 0 && text.starts_with('#');
  const std::int64_t unit = counts_fields ? width : 1;
  const auto number = parse_integer(text.substr(counts_fields ? 1 : 0)).value_or(-1);
  in.require(number >= 0 && number <= offset_max / unit,
             "ERR bit offset is not an integer or out of range");
  return in.has_failed() ? 0 : static_cast<std::uint64_t>(number * unit);
}

// Pads the string with zeros to at least `bits`, lets `change` work on it, and stores it.
template <typename Change>
void change_bits(DataCall& call, std::uint64_t bits, Change change) {
  const auto* const record = call.find(1);
  if (call.has_wrong_type) return;
  const auto bytes = (bits + 7) / 8;
  if (bytes > call.request.value_bytes_max)
    return stop_call(call, texts::value_too_large(call.request.value_bytes_max));
  const auto expiry = record == nullptr ? 0 : record->head.expiry_ms;
  auto value = record == nullptr ? core::Bytes{} : call.take_value(1);
  if (bytes > value.size()) {
    if (!spend_on_bytes(call, bytes - value.size())) return;
    value.resize(bytes);
  }
  change(value);
  call.put(1, std::move(value), expiry);
}

// ---- ranges -------------------------------------------------------------------------------------

// As the client gave it: both ends belong to it, and negative ones count from the end.
struct BitRange {
  std::int64_t first = 0;
  std::int64_t last = -1;
  std::int64_t unit = 8;

  // The offsets of the first bit and behind the last one. They are equal if the range is empty.
  std::pair<std::uint64_t, std::uint64_t> within(core::BytesView bytes) const {
    const auto size = std::ssize(bytes) * 8 / unit;
    const auto from_start = [size](std::int64_t index) {
      return index < 0 ? std::max<std::int64_t>(index + size, 0) : index;
    };
    const auto end = std::min(from_start(last), size - 1) + 1;
    return {std::min(from_start(first), end) * unit, end * unit};
  }
};

// Parses [FIRST [LAST [BYTE | BIT]]].
std::optional<BitRange> bit_range_at(DataCall& call, std::size_t index) {
  if (call.arguments() > index + 3) return reply_error(call, texts::syntax);
  BitRange range;
  ArgumentReader in{call.request.arguments, index};
  if (in.has_more()) range.first = in.integer();
  if (in.has_more()) range.last = in.integer();
  if (!in.accept("byte") && in.accept("bit")) range.unit = 1;
  return options_or_error(call, in, range);
}

std::uint64_t count_ones(core::BytesView bytes, std::uint64_t at, std::uint64_t end) {
  std::uint64_t ones = 0;
  for (; at < end && at % 8 != 0; ++at) ones += bit_at(bytes, at);
  for (std::uint64_t word = 0; at + 64 <= end; at += 64) {
    std::memcpy(&word, bytes.data() + at / 8, sizeof word);
    ones += static_cast<unsigned>(std::popcount(word));
  }
  for (; at < end; ++at) ones += bit_at(bytes, at);
  return ones;
}

// Returns `end` if there is no such bit.
std::uint64_t find_bit(core::BytesView bytes, std::uint64_t at, std::uint64_t end, bool wanted) {
  const auto whole_bytes = bytes.substr(0, end / 8);
  while (at < end && bit_at(bytes, at) != wanted) {
    if (++at % 8 != 0) continue;
    at = 8 * std::min(whole_bytes.find_first_not_of(wanted ? '\0' : '\xff', at / 8), end / 8);
  }
  return at;
}

// ---- fields -------------------------------------------------------------------------------------

struct BitField {
  enum class Act : std::uint8_t { get, set, increment };
  enum class Overflow : std::uint8_t { wrap, saturate, fail };

  Act act = Act::get;
  Overflow overflow = Overflow::wrap;
  bool is_signed = false;
  unsigned width = 0;
  std::uint64_t offset = 0;
  std::int64_t operand = 0;

  std::int64_t read(core::BytesView bytes) const {
    std::int64_t number = is_signed && bit_at(bytes, offset) ? -1 : 0;
    for (unsigned at = 0; at < width; ++at) number = number * 2 + bit_at(bytes, offset + at);
    return number;
  }

  // Returns the number for the reply. None: the result does not fit, and nothing has changed.
  std::optional<std::int64_t> apply(core::Bytes& bytes) const {
    using Wide = __int128_t;
    const auto old = read(bytes);
    if (act == Act::get) return old;
    Wide result = act == Act::increment ? Wide{old} + operand : Wide{operand};
    // As in Redis, a negative number is too large for an unsigned field, not too small.
    if (act == Act::set && !is_signed) result = static_cast<std::uint64_t>(operand);
    const Wide largest = (Wide{1} << (is_signed ? width - 1 : width)) - 1;
    const auto nearest = std::clamp<Wide>(result, is_signed ? -largest - 1 : 0, largest);
    if (overflow == Overflow::fail && nearest != result) return std::nullopt;
    if (overflow == Overflow::saturate) result = nearest;
    for (auto at = width; at-- > 0; result >>= 1) put_bit(bytes, offset + at, (result & 1) != 0);
    return act == Act::set ? old : read(bytes);
  }
};

BitField::Overflow read_overflow(ArgumentReader& in) {
  if (in.accept("sat")) return BitField::Overflow::saturate;
  if (in.accept("fail")) return BitField::Overflow::fail;
  in.require(in.accept("wrap"), "ERR Invalid OVERFLOW type specified");
  return BitField::Overflow::wrap;
}

// Reads GET TYPE OFFSET, or SET or INCRBY with a further number.
BitField read_bit_field(ArgumentReader& in) {
  BitField field;
  if (in.accept("set", 3)) {
    field.act = BitField::Act::set;
  } else if (in.accept("incrby", 3)) {
    field.act = BitField::Act::increment;
  } else {
    in.require(in.accept("get", 2));
  }
  const core::BytesView type = in.next();
  field.is_signed = type.starts_with('i');
  const auto width =
      field.is_signed || type.starts_with('u') ? parse_integer(type.substr(1)).value_or(0) : 0;
  in.require(width >= 1 && width <= (field.is_signed ? 64 : 63),
             "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not "
             "supported but i64 is.");
  field.width = static_cast<unsigned>(width);
  field.offset = read_bit_offset(in, field.width);
  if (field.act != BitField::Act::get) field.operand = in.integer();
  return field;
}

std::optional<std::vector<BitField>> parse_bit_fields(DataCall& call) {
  ArgumentReader in{call.request.arguments, 2};
  std::vector<BitField> fields;
  auto overflow = BitField::Overflow::wrap;
  while (in.has_more()) {
    if (in.accept("overflow", 1)) {
      overflow = read_overflow(in);
    } else {
      fields.emplace_back(read_bit_field(in)).overflow = overflow;
    }
  }
  return options_or_error(call, in, std::move(fields));
}

// ---- whole strings ------------------------------------------------------------------------------

void store_bits(DataCall& call, core::Bytes result) {
  call.reply.count(result.size());
  if (result.empty()) return void(call.erase(2));
  call.put(2, std::move(result), 0);
}

// Shorter strings count as padded with zeros.
template <typename Operator>
void combine_bits(DataCall& call, Operator combine) {
  core::Bytes result;
  for (std::size_t at = 3; at < call.arguments(); ++at) {
    core::Bytes next{bits_of(call.find(at))};
    const auto size = std::max(result.size(), next.size());
    if (!spend_on_bytes(call, 2 * size)) return;
    next.resize(size);
    result.resize(size);
    if (at > 3) std::ranges::transform(result, next, next.begin(), combine);
    result = std::move(next);
  }
  store_bits(call, std::move(result));
}

}

void getbit(DataCall& call) {
  ArgumentReader in{call.request.arguments, 2};
  const auto offset = read_bit_offset(in);
  if (in.has_failed()) return call.reply.error(in.error());
  call.reply.integer(bit_at(bits_of(call.find(1)), offset));
}

void setbit(DataCall& call) {
  ArgumentReader in{call.request.arguments, 2};
  const auto offset = read_bit_offset(in);
  const auto& bit = in.next();
  in.require(bit == "0" || bit == "1", "ERR bit is not an integer or out of range");
  if (in.has_failed()) return call.reply.error(in.error());
  change_bits(call, offset + 1, [&](core::Bytes& bytes) {
    call.reply.integer(bit_at(bytes, offset));
    put_bit(bytes, offset, bit == "1");
  });
}

void bitcount(DataCall& call) {
  if (call.arguments() == 3) return call.reply.error(texts::syntax);
  const auto range = bit_range_at(call, 2);
  if (!range) return;
  const auto bytes = bits_of(call.find(1));
  // Both ends may lie before the string, and would then name its first byte.
  if (range->first < 0 && range->last < range->first) return call.reply.integer(0);
  const auto [begin, end] = range->within(bytes);
  call.reply.count(count_ones(bytes, begin, end));
  spend_on_bytes(call, (end - begin) / 8);
}

void bitpos(DataCall& call) {
  const auto bit = integer_at(call, 2);
  if (!bit) return;
  if (*bit != 0 && *bit != 1) return call.reply.error("ERR The bit argument must be 1 or 0.");
  // Unlike for BITCOUNT, Redis checks the unit before the end of the range.
  if (call.arguments() == 6 && !is_word_at(call, 5, "bit") && !is_word_at(call, 5, "byte")) {
    if (integer_at(call, 3)) call.reply.error(texts::syntax);
    return;
  }
  const auto range = bit_range_at(call, 3);
  if (!range) return;
  const auto* const record = call.find(1);
  if (record == nullptr) return call.reply.integer(*bit == 0 ? 0 : -1);
  const auto [begin, end] = range->within(record->value);
  const auto found = find_bit(record->value, begin, end, *bit == 1);
  // A range without an end includes the zeros behind the string.
  const bool finds_padding = *bit == 0 && call.arguments() < 5 && begin < end;
  found < end || finds_padding ? call.reply.count(found) : call.reply.integer(-1);
  spend_on_bytes(call, (found - begin) / 8);
}

void bitop(DataCall& call) {
  if (is_word_at(call, 1, "and")) return combine_bits(call, std::bit_and<char>{});
  if (is_word_at(call, 1, "or")) return combine_bits(call, std::bit_or<char>{});
  if (is_word_at(call, 1, "xor")) return combine_bits(call, std::bit_xor<char>{});
  if (!is_word_at(call, 1, "not")) return call.reply.error(texts::syntax);
  if (call.arguments() != 4)
    return call.reply.error("ERR BITOP NOT must be called with a single source key.");
  core::Bytes result{bits_of(call.find(3))};
  if (!spend_on_bytes(call, result.size())) return;
  std::ranges::transform(result, result.begin(), std::bit_not<char>{});
  store_bits(call, std::move(result));
}

void bitfield(DataCall& call) {
  const auto fields = parse_bit_fields(call);
  if (!fields) return;
  std::uint64_t written_end = 0;
  for (const auto& field : *fields) {
    if (field.act != BitField::Act::get)
      written_end = std::max(written_end, field.offset + field.width);
  }
  if (written_end == 0) {
    const auto bytes = bits_of(call.find(1));
    call.reply.array(fields->size());
    for (const auto& field : *fields) call.reply.integer(field.read(bytes));
    return;
  }
  if (!call.request.command->has(flag_write))
    return call.reply.error("ERR BITFIELD_RO only supports the GET subcommand");
  change_bits(call, written_end, [&](core::Bytes& bytes) {
    call.reply.array(fields->size());
    for (const auto& field : *fields) {
      const auto number = field.apply(bytes);
      number ? call.reply.integer(*number) : call.reply.null();
    }
  });
}

Rows bit_rows() {
  constexpr KeyPositions after_operator{2, -1, 1};
  return {
      {"getbit", 3, flags_reads, one_key, "bitmap", "2.2.0", "Returns one bit of a string.",
       getbit},
      {"setbit", 4, flags_decides, one_key, "bitmap", "2.2.0",
       "Sets one bit of a string and returns its previous value.", setbit},
      {"bitcount", -2, flag_readonly, one_key, "bitmap", "2.6.0",
       "Counts the set bits in a string, or in a range within it.", bitcount},
      {"bitpos", -3, flag_readonly, one_key, "bitmap", "2.8.7",
       "Returns the offset of the first bit with the given value (0 or 1).", bitpos},
      {"bitop", -4, flags_decides, after_operator, "bitmap", "2.6.0",
       "Stores the AND, OR, XOR or NOT of strings in a destination key.", bitop},
      {"bitfield", -2, flags_decides, one_key, "bitmap", "3.2.0",
       "Reads and changes integers within a string: GET SET INCRBY OVERFLOW.", bitfield},
      {"bitfield_ro", -2, flags_reads, one_key, "bitmap", "6.0.0",
       "Reads integers within a string: GET.", bitfield},
  };
}

}
