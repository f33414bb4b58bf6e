#include "crdt/element.h"

#include <algorithm>
#include <array>
#include <bit>
#include <charconv>
#include <cmath>
#include <utility>

#include "core/assert.h"
#include "core/byte_reader.h"
#include "core/limits.h"
#include "core/little_endian.h"
#include "crdt/decimal.h"
#include "crdt/list_position.h"
#include "crdt/stream.h"
#include "merkle/hash.h"

namespace starling::crdt {
namespace {

using core::Kind;
using core::limits::short_name_bytes_max;

constexpr std::size_t length_bytes = 4;
constexpr std::uint64_t sign_bit = std::uint64_t{1} << 63;

bool has_long_name(const core::ElementKey& key) {
  if (key.escaped.size() <= short_name_bytes_max) return false;
  const auto escapes = static_cast<std::size_t>(std::ranges::count(key.escaped, '\0'));
  return key.escaped.size() - escapes > short_name_bytes_max;
}

// Takes the generation from the front of a stub, and the checksum from its end.
std::optional<core::Generation> take_generation_of_stub(core::BytesView& value) {
  value.remove_suffix(stub_checksum_bytes);
  core::Bytes unmarked{value.substr(0, core::generation_bytes_max)};
  unmarked[stub_mark_offset] ^= stub_mark;
  core::BytesView rest = unmarked;
  const auto generation = core::take_generation(rest);
  value.remove_prefix(unmarked.size() - rest.size());
  return generation;
}

// No clock has shown a later generation, and new ones must get above it.
bool has_begun(const core::Stamp& generation, const core::RecordHead& head) {
  return generation.hlc != core::Hlc{} && generation.hlc <= head.made().hlc;
}

void append_long_name(core::Bytes& value, core::BytesView name) {
  if (name.size() <= short_name_bytes_max) return;
  core::append_little_endian(value, name.size(), length_bytes);
  value.append(name);
}

}

std::string_view name_of(Type type) {
  constexpr std::array<std::string_view, 7> names{"none", "string", "hash",  "set",
                                                  "zset", "list",   "stream"};
  return names[static_cast<std::size_t>(type)];
}

Type type_of(Kind kind) {
  if (kind == Kind::field) return Type::hash;
  if (kind == Kind::member) return Type::set;
  if (kind == Kind::item) return Type::list;
  if (kind == Kind::entry) return Type::stream;
  return kind == Kind::scored ? Type::zset : Type::string;
}

Kind kind_of(Type type) {
  STARLING_ASSERT(type != Type::none);
  if (type == Type::hash) return Kind::field;
  if (type == Type::set) return Kind::member;
  if (type == Type::list) return Kind::item;
  if (type == Type::stream) return Kind::entry;
  return type == Type::zset ? Kind::scored : Kind::number;
}

// ---- single records -----------------------------------------------------------------------------

core::Bytes sub_key_of(core::BytesView name) {
  core::Bytes sub_key{name.substr(0, short_name_bytes_max)};
  if (name.size() <= short_name_bytes_max) return sub_key;
  core::append_little_endian(sub_key, merkle::value_hash(name), 8);
  core::append_little_endian(sub_key, merkle::value_hash(name.substr(1)), 8);
  return sub_key;
}

core::Bytes element_key(core::BytesView base, Kind kind, core::BytesView name) {
  if (name.size() <= short_name_bytes_max) return core::encode_element(base, kind, name);
  return core::encode_element(base, kind, sub_key_of(name));
}

core::Range range_of_element(core::BytesView element) {
  return core::range_beginning(core::Bytes{element});
}

core::Bytes element_value(const core::Generation& generation, core::BytesView name,
                          core::BytesView payload) {
  core::Bytes value;
  core::append_generation(value, generation);
  append_long_name(value, name);
  return core::concatenate(value, payload);
}

core::Bytes share_value(core::BytesView name, core::Bytes payload) {
  core::Bytes value;
  append_long_name(value, name);
  return value.empty() ? std::move(payload) : value + payload;
}

core::Bytes encode_score(double score) {
  return core::little_endian(std::bit_cast<std::uint64_t>(score));
}

double decode_score(core::BytesView payload) {
  return std::bit_cast<double>(core::from_little_endian(payload));
}

core::Bytes score_text(double score) {
  std::array<char, 32> text{};
  return {text.data(), std::to_chars(text.begin(), text.end(), score).ptr};
}

ElementValue split_value(const core::ElementKey& key, core::BytesView value) {
  const auto generation = key.is_share           ? key.generation()
                          : has_stub_mark(value) ? take_generation_of_stub(value)
                                                 : core::take_generation(value);
  if (!generation) return {};
  if (!has_long_name(key)) return {{}, value, *generation};
  if (value.size() < length_bytes) return {};
  const auto name =
      value.substr(length_bytes, core::from_little_endian(value.substr(0, length_bytes)));
  return {name, value.substr(length_bytes + name.size()), *generation};
}

core::Bytes name_of(const core::ElementKey& key, core::BytesView value) {
  const auto long_name = split_value(key, value).long_name;
  if (!long_name.empty()) return core::Bytes{long_name};
  return core::unescape(key.escaped).substr(0, short_name_bytes_max);
}

bool holds_number(core::BytesView key, const core::Record& record) {
  if (record.head.tombstone) return false;
  if (!core::is_element(key)) return Decimal::parse(record.value).has_value();
  const auto element = core::split_element(key);
  if (element.kind != core::Kind::field || !element.suffix.empty()) return false;
  return Decimal::parse(split_value(element, record.value).payload).has_value();
}

bool is_possible_at(core::BytesView key, const core::RecordHead& head) {
  using enum core::ChangeKind;
  if (head.is_retired()) return core::is_ttl_record(key);
  const auto kind = head.kind;
  if (!core::is_element(key)) {
    return kind == write || kind == ttl_change || kind == ttl_limit || kind == replacement;
  }
  const auto element = core::split_element(key);
  if (element.is_share) return kind == increment || kind == reset;
  if (element.is_ttl)
    return kind == write || kind == ttl_copy || kind == ttl_limit || kind == creation;
  if (kind == creation) return head.tombstone;  // A placeholder: see stub.h.
  return kind == write || (kind == ttl_change && element.kind != Kind::entry);
}

bool has_valid_prefix(const core::ElementKey& key, const core::Record& record) {
  const auto [long_name, payload, generation] = split_value(key, record.value);
  if (!has_begun(generation.id, record.head)) return false;
  if (generation.id.origin && key.kind != Kind::number) return false;
  return !has_long_name(key) || sub_key_of(long_name) == core::unescape(key.escaped);
}

bool is_well_formed(const core::ElementKey& key, const core::Record& record) {
  const auto& head = record.head;
  if (!key.suffix.empty() && !has_begun(key.first_generation(), head)) return false;
  if (head.tombstone) return !key.is_share && head.expiry_ms == 0;
  if (key.is_ttl) return record.value.empty() && head.expiry_ms != 0;
  const auto [long_name, payload, generation] = split_value(key, record.value);
  if (!has_valid_prefix(key, record)) return false;
  if (!key.is_share && has_stub_mark(record.value)) return false;
  if (key.is_share) {
    const auto share = Share::decode(payload);
    if (!share) return false;
    // The next increment must come after all others.
    if (std::max(share->added.last(), share->added.runs.back().id.began) > head.made().hlc)
      return false;
    auto expected = head;
    describe_share(expected, payload, generation);
    return head == expected;
  }
  const bool has_own_expiry = key.kind == Kind::field || head.kind == core::ChangeKind::ttl_change;
  if (!has_own_expiry && head.expiry_ms != generation.deadline_ms) return false;
  if (key.kind == Kind::scored) return payload.size() == 8 && !std::isnan(decode_score(payload));
  if (key.kind == Kind::item) return stamp_of_position(core::unescape(key.escaped)).has_value();
  if (key.kind == Kind::entry)
    return is_stream_element(core::unescape(key.escaped), payload, head.stamp);
  return key.kind == Kind::field || payload.empty();
}

std::optional<Share> share_in(const core::ElementKey& key, const core::Record& record) {
  return Share::decode(split_value(key, record.value).payload);
}

void set_share(const core::ElementKey& key, core::Record& record, const Share& share) {
  auto payload = share.encode();
  describe_share(record.head, payload, key.generation());
  record.value = share_value(split_value(key, record.value).long_name, std::move(payload));
  record.head.value_hash = merkle::value_hash(record.value);
}

core::Stamp stamp_of_gain(const core::RecordHead& head, const Share& share) {
  const auto after_taken = std::min(core::Hlc{share.taken.last().value + 1}, share.added.last());
  return {std::max(head.stamp.hlc, after_taken), head.stamp.origin};
}

JoinedShares join_shares(const core::ElementKey& key, const core::Record& ours,
                         const core::Record& theirs) {
  STARLING_ASSERT(ours.head.stamp == theirs.head.stamp);
  const auto a = share_in(key, ours);
  const auto b = share_in(key, theirs);
  if (!a || !b) return {a ? ours : theirs};
  const auto share = join(*a, *b);
  JoinedShares joined{theirs, share.added != a->added, have_diverged(a->added, b->added)};
  joined.record.head.amended = std::max(ours.head.amended, theirs.head.amended);
  set_share(key, joined.record, share);
  const auto lost = withdrawn_between(*a, share);
  if (lost) set_share(key, joined.withdrawn.emplace(ours), *lost);
  const auto divides = [&](const Tally& taken) {
    return a->taken.last() < taken.last() && taken.last() < a->added.last();
  };
  if (divides(share.taken) || (lost && divides(lost->taken)))
    joined.divided = stamp_of_gain(ours.head, *a);
  return joined;
}

// ---- an element with its shares -----------------------------------------------------------------

void Reading::add(const core::ElementKey& key, const Row& row, const Floors& floors,
                  std::uint64_t now_ms, Admit admit) {
  if (key.element.size() < row.key.size() && !has_live_share_) {
    mark = key.first_generation().hlc;
    ++rows_to_mark;
  }
  if (key.is_ttl) {
    of_record_ = {key.first_generation(), row.expiry_ms};
    if (!of_record_.generation.origin) newest_generation = of_record_.generation.hlc;
    if (key.kind == Kind::ttl) return;
  } else if (!floors.ends(key.is_share, row.stamp) && add_part(key, row, now_ms, admit)) {
    return;
  }
  dead_weight += row_weight + row.value.size();
}

bool Reading::add_part(const core::ElementKey& key, const Row& row, std::uint64_t now_ms,
                       Admit admit) {
  const auto value = split_value(key, row.value);
  const auto share = key.is_share ? gain_of(value.payload) : std::nullopt;
  if (key.is_share && !share) return false;
  Part part{.generation = value.generation, .is_share = key.is_share};
  if (key.kind == Kind::number) part.gain = share->amount.decimal;
  if (key.kind == Kind::field) {
    if (!share) of_value_ = {row.stamp, own_expiry(row.expiry_ms, value.generation)};
    part.field_generation = share ? key.first_generation() : row.stamp;
    // While the value is there, its own TTL holds for its increments.
    const auto& ttl = part.field_generation == of_value_.generation ? of_value_ : of_record_;
    if (ttl.generation == part.field_generation) part.end_ms = ttl.end_ms;
  } else if (!share && own_expiry(row.expiry_ms, value.generation) != 0) {
    return false;  // Other elements have an expiry of their own only if they are withdrawn.
  }
  // A stub is never read, whatever has become of its generation.
  if (!share && has_stub_mark(row.value) && !is_over(part.end_ms, now_ms)) {
    stub_of = value.generation;
    return false;
  }
  if (!admit(part)) return false;

  expiry_ms = is_counted ? later_end(expiry_ms, part.end_ms) : part.end_ms;
  is_counted = true;
  long_name = value.long_name;
  if (share) {
    newest_share = std::max(newest_share, row.stamp.hlc);
  } else {
    written = row.stamp;
    weight += row.value.size();
  }
  if (is_over(part.end_ms, now_ms)) return !share;
  is_live = true;
  has_live_share_ |= key.is_share;
  newest = std::max(newest, share ? core::Stamp{share->added_at, row.stamp.origin} : row.stamp);
  if (!share) payload = value.payload;
  if (key.kind == Kind::scored) {
    // Adding to zero also turns -0 into 0.
    const auto sum = score + (share ? share->amount.score : decode_score(value.payload));
    if (!std::isnan(sum)) score = sum;
  } else if (share) {
    gain = gain.value_or(Decimal{}) + share->amount.decimal;
  }
  return true;
}

std::optional<core::Bytes> sum_of(std::optional<core::BytesView> text, Decimal gain) {
  const auto base = text ? Decimal::parse(*text) : Decimal{};
  if (!base) return std::nullopt;
  return (*base + gain).text();
}

// ---- indexes ------------------------------------------------------------------------------------

core::Bytes begin_of_index(core::BytesView base, std::uint64_t epoch, Kind kind) {
  return core::concatenate(core::index_prefix, base, core::big_endian_array(epoch),
                           std::array{static_cast<char>(kind)});
}

core::Bytes index_key(core::BytesView begin, std::uint64_t rank, core::BytesView sub_key) {
  return core::concatenate(begin, core::big_endian_array(rank), sub_key);
}

IndexEntry split_index_entry(core::BytesView begin, const Row& row) {
  const auto rest = row.key.substr(begin.size());
  return {core::big_endian_at(rest), row.value.empty() ? rest.substr(8) : row.value};
}

core::Bytes name_index_key(core::BytesView base, std::uint64_t epoch, core::BytesView element) {
  return begin_of_index(base, epoch, Kind::member).append(element.substr(1 + base.size()));
}

core::Bytes Mark::encode() const {
  return core::little_endian(epoch) + core::little_endian(live_from.value) +
         core::little_endian(untaken_from.value) + (is_clearing ? '\1' : '\0');
}

Mark Mark::decode(core::BytesView bytes) {
  if (bytes.size() != 25) return {};
  core::ByteReader in{bytes};
  return {in.number(), in.timestamp(), in.timestamp(), in.number(1) != 0};
}

core::Bytes mark_key(core::BytesView base, core::BytesView element) {
  return name_index_key(base, ~std::uint64_t{0}, element);
}

std::uint64_t rank_of_score(double score) {
  const auto bits = std::bit_cast<std::uint64_t>(score + 0.0);
  return (bits & sign_bit) != 0 ? ~bits : bits | sign_bit;
}

double score_of_rank(std::uint64_t rank) {
  return std::bit_cast<double>((rank & sign_bit) != 0 ? rank & ~sign_bit : ~rank);
}

}
