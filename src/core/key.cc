#include "core/key.h"

#include <algorithm>
#include <array>
#include <bit>
#include <optional>

#include "core/assert.h"
#include "core/limits.h"
#include "core/little_endian.h"

namespace starling::core {
namespace {

constexpr char zero_escaped = '\xFF';
constexpr char terminator = '\x01';
constexpr std::size_t origin_bytes = 8;
constexpr char with_origin = 1;  // The flags of a generation.
constexpr char with_deadline = 2;
constexpr BytesView end_mark{"\0\1", 2};

void append_escaped(Bytes& encoded, BytesView text) {
  for (auto zero = text.find('\0'); zero != BytesView::npos; zero = text.find('\0')) {
    encoded.append(text.substr(0, zero + 1)).push_back(zero_escaped);
    text.remove_prefix(zero + 1);
  }
  encoded.append(text);
}

void encode_begin(BytesView user_key, Space space, Bytes& encoded) {
  STARLING_ASSERT(space < spaces);
  encoded.clear();
  encoded.reserve(user_key.size() + 4);
  encoded.push_back(static_cast<char>(first_space + space));
  append_escaped(encoded, user_key);
}

// Takes an escaped text and its end mark from the front of `bytes`. It stays escaped. None: there
// is no such text.
std::optional<BytesView> take_text(BytesView& bytes) {
  const auto end = bytes.find(end_mark);
  if (end == BytesView::npos) return std::nullopt;
  const auto escaped = bytes.substr(0, end);
  for (auto zero = escaped.find('\0'); zero != BytesView::npos;
       zero = escaped.find('\0', zero + 1)) {
    if (bytes[zero + 1] != zero_escaped) return std::nullopt;
  }
  bytes.remove_prefix(end + end_mark.size());
  return escaped;
}

bool is_longer(BytesView escaped, std::size_t bytes) {
  return escaped.size() > bytes && unescape(escaped).size() > bytes;
}

// The base record with which these bytes begin.
BytesView base_at(BytesView bytes) {
  return bytes.substr(0, bytes.find(end_mark) + end_mark.size() + 1);
}

// `rest`: what follows the base record in the key of an element.
bool names_element(BytesView rest) {
  if (rest.empty()) return false;
  const Kind kind{rest.front()};
  rest.remove_prefix(1);
  const auto sub_key = take_text(rest);
  if (!sub_key || is_longer(*sub_key, limits::sub_key_bytes_max)) return false;
  const auto takes_id = [&] {
    const auto generation = take_generation(rest);
    return generation && generation->deadline_ms == 0;
  };
  const auto names_share = [&] { return take_generation(rest) && rest.size() == share_bytes; };
  switch (kind) {
    case Kind::ttl:
      return sub_key->empty() && takes_id() && rest.empty();
    case Kind::number:
      return sub_key->empty() && names_share();
    case Kind::member:
    case Kind::item:
    case Kind::entry:
      return rest.empty();
    case Kind::field:
      return rest.empty() || (takes_id() && (rest.empty() || names_share()));
    case Kind::scored:
      return rest.empty() || names_share();
  }
  return false;
}

}

Bytes begin_of_user_keys(BytesView user_key, Space space) {
  Bytes encoded;
  encode_begin(user_key, space, encoded);
  return encoded;
}

Bytes encode_key(BytesView user_key, Space space) {
  Bytes encoded;
  encode_key(user_key, space, encoded);
  return encoded;
}

[[gnu::flatten]] void encode_key(BytesView user_key, Space space, Bytes& encoded) {
  constexpr std::array end{'\0', terminator, kind_string};
  if (user_key.contains('\0')) {
    encode_begin(user_key, space, encoded);
    encoded.append(end.data(), end.size());
    return;
  }
  // Most keys need no escapes, and every command encodes one.
  STARLING_ASSERT(space < spaces);
  const auto write = [&](char* to, std::size_t bytes) {
    *to = static_cast<char>(first_space + space);
    std::ranges::copy(end, std::ranges::copy(user_key, to + 1).out);
    return bytes;
  };
  encoded.resize_and_overwrite(1 + user_key.size() + end.size(), write);
}

Bytes encode_sibling(BytesView encoded, NodeId origin) {
  Bytes key;
  key.reserve(1 + encoded.size() + origin_bytes);
  key.push_back(static_cast<char>(first_space + siblings));
  key += encoded;
  append_little_endian(key, origin.value, origin_bytes);
  return key;
}

BytesView record_of_sibling(BytesView sibling) {
  STARLING_ASSERT(space_of(sibling) == siblings && sibling.size() > 1 + origin_bytes);
  return sibling.substr(1, sibling.size() - 1 - origin_bytes);
}

BytesView key_for_users(BytesView encoded) {
  if (is_element(encoded)) return base_at(encoded.substr(1));
  return space_of(encoded) == siblings ? record_of_sibling(encoded) : encoded;
}

Bytes begin_of_elements(BytesView base) {
  return Bytes(1, static_cast<char>(first_space + elements)).append(base);
}

Bytes begin_of_elements(BytesView base, Kind kind) {
  return begin_of_elements(base) + static_cast<char>(kind);
}

Bytes encode_element(BytesView base, Kind kind, BytesView sub_key) {
  Bytes key;
  encode_element(base, kind, sub_key, key);
  return key;
}

void encode_element(BytesView base, Kind kind, BytesView sub_key, Bytes& key) {
  STARLING_ASSERT(sub_key.size() <= limits::sub_key_bytes_max);
  Bytes escaped;
  if (sub_key.contains('\0')) {
    append_escaped(escaped, sub_key);
    sub_key = escaped;
  }
  assign_concatenation(key, std::array{static_cast<char>(first_space + elements)}, base,
                       std::array{static_cast<char>(kind)}, sub_key, end_mark);
}

void append_generation(Bytes& to, const Generation& generation) {
  const auto& [id, deadline_ms] = generation;
  std::array<char, generation_bytes_max> bytes;
  char* end = put_little_endian(bytes.data(), std::byteswap(id.hlc.value));
  *end++ = static_cast<char>((id.origin ? with_origin : 0) | (deadline_ms ? with_deadline : 0));
  if (id.origin) end = put_little_endian(end, id.origin.value);
  if (deadline_ms != 0) end = put_little_endian(end, deadline_ms);
  to.append(bytes.data(), static_cast<std::size_t>(end - bytes.data()));
}

std::optional<Generation> take_generation(BytesView& bytes) {
  if (bytes.size() < generation_bytes_min) return std::nullopt;
  Generation generation{{{std::byteswap(little_endian_at(bytes))}, {}}};
  const auto flags = bytes[8];
  bytes.remove_prefix(generation_bytes_min);
  const auto take = [&](char flag, std::uint64_t& number) {
    if ((flags & flag) == 0) return true;
    if (bytes.size() < 8) return false;
    number = little_endian_at(bytes);
    bytes.remove_prefix(8);
    return number != 0;
  };
  const bool is_whole = (flags & ~(with_origin | with_deadline)) == 0 &&
                        take(with_origin, generation.id.origin.value) &&
                        take(with_deadline, generation.deadline_ms);
  return is_whole ? std::optional{generation} : std::nullopt;
}

Bytes encode_field_ttl(BytesView field, const Stamp& generation) {
  Bytes key;
  key.reserve(field.size() + generation_bytes_max);
  append_generation(key.append(field), {generation});
  return key;
}

Bytes encode_key_ttl(BytesView base, const Stamp& generation) {
  return encode_field_ttl(encode_element(base, Kind::ttl, {}), generation);
}

Bytes encode_share(BytesView begin, const Generation& generation, NodeId origin,
                   std::uint64_t series) {
  Bytes encoded;
  append_generation(encoded, generation);
  return concatenate(begin, encoded, little_endian_array(origin.value),
                     little_endian_array(series));
}

ElementKey split_element(BytesView encoded) {
  STARLING_ASSERT(is_element(encoded));
  return split_element(encoded, base_at(encoded.substr(1)).size());
}

ElementKey split_element(BytesView encoded, std::size_t base_bytes) {
  const auto base = encoded.substr(1, base_bytes);
  const auto begin = base.size() + 2;
  const auto end = encoded.find(end_mark, begin);
  STARLING_ASSERT(end != BytesView::npos);
  const auto element = encoded.substr(0, end + end_mark.size());
  const Kind kind{encoded[begin - 1]};
  const auto suffix = encoded.substr(element.size());
  const bool names_node = suffix.size() >= generation_bytes_min + share_bytes;
  return {base,
          kind,
          encoded.substr(begin, end - begin),
          kind == Kind::number || kind == Kind::ttl ? encoded : element,
          names_node,
          !names_node && !suffix.empty(),
          suffix};
}

Generation ElementKey::generation() const {
  auto rest = suffix;
  if (kind == Kind::field) take_generation(rest);
  return take_generation(rest).value_or(Generation{});
}

Stamp ElementKey::first_generation() const {
  auto rest = suffix;
  return take_generation(rest).value_or(Generation{}).id;
}

NodeId ElementKey::owner() const {
  STARLING_ASSERT(is_share);
  return {little_endian_at(suffix, suffix.size() - share_bytes)};
}

std::uint64_t ElementKey::series() const {
  STARLING_ASSERT(is_share);
  return little_endian_at(suffix, suffix.size() - sizeof(std::uint64_t));
}

Bytes unescape(BytesView escaped) {
  Bytes text;
  for (auto zero = escaped.find('\0'); zero != BytesView::npos; zero = escaped.find('\0')) {
    text.append(escaped.substr(0, zero + 1));
    escaped.remove_prefix(zero + 2);
  }
  text.append(escaped);
  return text;
}

Bytes metadata_key(BytesView base) { return concatenate(metadata_prefix, base); }
void metadata_key(BytesView base, Bytes& key) { assign_concatenation(key, metadata_prefix, base); }

BytesView base_of_derived(BytesView derived) {
  STARLING_ASSERT(is_derived(derived));
  return base_at(derived.substr(metadata_prefix.size()));
}

namespace {

Result<BytesView> escaped_user_key(BytesView encoded) {
  if (!is_in_a_space(encoded)) return fail(Errc::malformed, "unknown key space");
  if (space_of(encoded) == siblings) {
    const bool is_whole = encoded.size() > 1 + origin_bytes;
    const auto record = is_whole ? record_of_sibling(encoded) : BytesView{};
    if (!is_in_a_space(record) || space_of(record) >= siblings) {
      return fail(Errc::malformed, "sibling key does not contain a valid record key");
    }
    return escaped_user_key(record);
  }
  const bool has_element = is_element(encoded);
  auto rest = encoded.substr(has_element ? 1 : 0);
  if (has_element && (!is_in_a_space(rest) || space_of(rest) >= databases)) {
    return fail(Errc::malformed, "element key does not belong to a database");
  }
  rest.remove_prefix(1);
  auto user_key = take_text(rest);
  const bool is_whole = user_key && rest.starts_with(kind_string) &&
                        (has_element ? names_element(rest.substr(1)) : rest.size() == 1);
  if (!is_whole) return fail(Errc::malformed, "key has a missing or invalid terminator or kind");
  if (is_longer(*user_key, limits::key_bytes_max)) {
    return fail(Errc::over_limit, "key is longer than 4 KiB");
  }
  return *user_key;
}

}

Result<Bytes> decode_key(BytesView encoded) {
  const auto escaped = STARLING_TRY(escaped_user_key(encoded));
  return unescape(escaped);
}

bool is_encoded_key(BytesView bytes) { return escaped_user_key(bytes).has_value(); }

}
