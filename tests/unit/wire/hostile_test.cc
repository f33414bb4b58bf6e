// Hostile input: mutations of every message, random bytes, and known attacks. For any input a
// decoder returns a result, never asserts or throws, returns only messages that can be encoded
// again, and allocates at most three times the size of the input, and the structs of its records.

#include <doctest/doctest.h>
#include <malloc.h>

#include <cstdlib>
#include <functional>
#include <new>
#include <string>
#include <vector>

#include "core/prng.h"
#include "diff/limits.h"
#include "golden/messages.h"
#include "wire/codec.h"
#include "wire/intake.h"

namespace {

std::size_t live_bytes = 0;
std::size_t peak_bytes = 0;

}

void* operator new(std::size_t size) {
  void* memory = std::malloc(size);
  if (memory == nullptr) std::abort();
  live_bytes += malloc_usable_size(memory);
  peak_bytes = std::max(peak_bytes, live_bytes);
  return memory;
}
void operator delete(void* memory) noexcept {
  live_bytes -= malloc_usable_size(memory);
  std::free(memory);
}
void operator delete(void* memory, std::size_t) noexcept { operator delete(memory); }

namespace starling::wire::hostile_test {
namespace {

using core::Bytes;
using core::BytesView;
using core::Errc;
using golden::cluster;

// Allowance beyond that: an error text, or memory used while a key is checked.
constexpr std::size_t small_change = 20 * 1024;

// Decodes and checks the peak of the memory allocated meanwhile.
template <typename Decode>
auto measured(Decode decode, BytesView bytes, std::size_t records = 0) {
  const auto before = live_bytes;
  peak_bytes = before;
  auto decoded = decode(bytes);
  REQUIRE(peak_bytes - before <=
          memory_per_byte * bytes.size() + records * sizeof(ports::KeyedRecord) + small_change);
  return decoded;
}

auto datagram_from(BytesView bytes) { return decode_sealed_datagram(bytes, {5}, {6}); }
auto frame_from(BytesView bytes) { return decode_link_frame(bytes); }

// None if the input is refused, otherwise the decoded message encoded again.
using Decoder = std::function<std::optional<Bytes>(BytesView)>;

std::optional<Bytes> as_sealed_datagram(BytesView bytes) {
  const auto decoded = measured(datagram_from, bytes);
  if (!decoded) return {};
  auto encoded = encode_sealed_datagram(*decoded, {6});
  REQUIRE(encoded);
  return *std::move(encoded);
}

std::optional<Bytes> as_frame(BytesView bytes) {
  const auto decoded = measured(frame_from, bytes);
  if (!decoded) return {};
  return encode_frame(*decoded);
}

std::optional<Bytes> as_hello(BytesView bytes) {
  const auto decoded = measured([](auto input) { return decode_hello(input, cluster); }, bytes);
  if (!decoded) return {};
  return encode_hello(*decoded, cluster);
}

struct Honest {
  Bytes bytes;
  Decoder decoder;
};

std::vector<Honest> honest_messages() {
  std::vector<Honest> honest{{encode_hello(golden::hello(), cluster), as_hello}};
  for (const auto& [file, datagram] : golden::datagrams()) {
    honest.push_back({*encode_sealed_datagram(datagram, {6}), as_sealed_datagram});
  }
  for (const auto& [file, frame] : golden::frames()) {
    honest.push_back({encode_frame(frame), as_frame});
  }
  return honest;
}

std::uint64_t word_at(const Bytes& bytes, std::size_t word) {
  std::uint64_t value = 0;
  for (std::size_t i = 8; i > 0; --i) {
    value = value << 8 | static_cast<unsigned char>(bytes[8 * word + i - 1]);
  }
  return value;
}

void set_word(Bytes& bytes, std::size_t word, std::uint64_t value) {
  for (std::size_t i = 0; i < 8; ++i, value >>= 8) {
    bytes[8 * word + i] = static_cast<char>(value & 0xFF);
  }
}

void flip_bits(Bytes& bytes, core::Prng& prng) {
  for (auto left = 1 + prng.below(4); left > 0; --left) {
    bytes[prng.below(bytes.size())] ^= static_cast<char>(1 << prng.below(8));
  }
}

// Most problems are in pointers, so a word is replaced by another word or changed slightly.
void rewrite_word(Bytes& bytes, core::Prng& prng) {
  const auto words = bytes.size() / 8;
  const auto from = word_at(bytes, prng.below(words));
  set_word(bytes, prng.below(words), prng.chance(1, 2) ? from : from + (prng.next() & 0x7C));
}

void cut(Bytes& bytes, core::Prng& prng) {
  const auto words = prng.below(bytes.size() / 8);
  bytes.resize(prng.chance(1, 4) ? prng.below(bytes.size()) : 8 * (words + 1));
  // Half of the time the segment table is corrected, so that only later checks can notice the cut.
  if (bytes.size() >= 8 && prng.chance(1, 2)) set_word(bytes, 0, (bytes.size() / 8 - 1) << 32);
}

Bytes mutated(Bytes bytes, core::Prng& prng) {
  switch (prng.below(4)) {
    case 0:
      cut(bytes, prng);
      break;
    case 1:
      rewrite_word(bytes, prng);
      break;
    case 2:
      rewrite_word(bytes, prng);
      [[fallthrough]];
    default:
      flip_bits(bytes, prng);
  }
  return bytes;
}

}

TEST_CASE("every mutation is refused or decodes to a message that encodes again") {
  core::Prng prng{20'26};
  const auto honest = honest_messages();
  std::size_t understood = 0;
  for (int i = 0; i < 100'000; ++i) {
    const auto& [bytes, decoder] = honest[prng.below(honest.size())];
    const auto hostile = mutated(bytes, prng);
    const auto again = decoder(hostile);
    if (!again) continue;
    ++understood;
    const auto once_more = decoder(*again);
    REQUIRE(once_more);
    REQUIRE(*once_more == *again);
  }
  // Both must happen, or the test checks nothing.
  CHECK(understood > 10'000);
  CHECK(understood < 90'000);
}

TEST_CASE("random bytes are refused") {
  core::Prng prng{7};
  for (int i = 0; i < 20'000; ++i) {
    Bytes garbage(8 + prng.below(400), '\0');
    for (auto& byte : garbage) byte = static_cast<char>(prng.next());
    if (prng.chance(1, 2)) {  // With a matching segment table.
      garbage.resize(garbage.size() / 8 * 8);
      set_word(garbage, 0, (garbage.size() / 8 - 1) << 32);
    }
    REQUIRE_FALSE(measured(datagram_from, garbage));
    REQUIRE_FALSE(decode_link_frame(garbage));
    REQUIRE_FALSE(decode_hello(garbage, cluster));
  }
}

// The layout of a frame with a Descend, in words: 0 table, 1 root pointer, 2 to 9 frame, 10 and 11
// message, 12 to 15 numbers, 16 and 17 pointers to the divisions and the ranges, 18 and 19 the tags
// of these lists, then two pointers for each range.
TEST_CASE("malicious pointers are refused without large allocations") {
  const auto refused = [](const Bytes& bytes) {
    const auto decoded = measured(frame_from, bytes);
    return decoded ? std::optional<Errc>{} : decoded.error().code;
  };
  constexpr std::size_t ranges_at = 17;
  constexpr std::size_t first_range_at = 20;
  const auto descend = [](std::vector<core::Range> ranges) {
    return encode_frame(
        {{1}, reconcile::Message{reconcile::Descend{{}, {}, 1, {}, std::move(ranges)}}});
  };
  const auto honest = descend({3, golden::range("a", "b")});
  REQUIRE(word_at(honest, ranges_at + 2) == (3 << 2 | std::uint64_t{2} << 48));
  REQUIRE_FALSE(refused(honest));

  SUBCASE("a list of 2^29 - 1 elements of size zero") {
    auto bytes = honest;
    set_word(bytes, ranges_at, 1 | std::uint64_t{0x1FFF'FFFF} << 35);
    CHECK(refused(bytes));
  }
  SUBCASE("a list that claims 2^29 - 1 elements of the expected type") {
    auto bytes = honest;
    set_word(bytes, ranges_at + 2, word_at(bytes, ranges_at + 2) | 0x7FFF'FFFC);
    CHECK(refused(bytes));
  }
  SUBCASE("a far pointer to itself") {
    auto bytes = honest;
    set_word(bytes, ranges_at, 2 | (ranges_at - 1) << 3);
    CHECK(refused(bytes) == Errc::malformed);
  }
  SUBCASE("a pointer beyond the end") {
    auto bytes = honest;
    set_word(bytes, ranges_at, word_at(bytes, ranges_at) + 0x1000);
    CHECK(refused(bytes) == Errc::malformed);
  }
  SUBCASE("a segment that does not exist") {
    auto bytes = honest;
    set_word(bytes, ranges_at, 2 | std::uint64_t{5} << 32);
    CHECK(refused(bytes) == Errc::malformed);
  }
  SUBCASE("one large key referenced by many ranges") {
    std::vector ranges(100, golden::range("a", "b"));
    ranges.front().end.append(10'000, 'k');
    auto bytes = descend(ranges);
    REQUIRE_FALSE(refused(bytes));
    for (std::size_t i = 1; i < ranges.size(); ++i) {
      // Each pointer is relative to its own position.
      const auto first = first_range_at + 1;
      set_word(bytes, first + 2 * i, word_at(bytes, first) - (2 * i << 2));
    }
    CHECK(refused(bytes) == Errc::malformed);
  }
  SUBCASE("a list of bytes in place of a list of ranges") {
    auto bytes = honest;
    bytes.resize(bytes.size() + 4096);
    set_word(bytes, 0, (bytes.size() / 8 - 1) << 32);
    set_word(bytes, ranges_at, 1 | std::uint64_t{2} << 32 | std::uint64_t{4000} << 35);
    CHECK(refused(bytes));
  }
}

TEST_CASE("many parts of minimal size take at most three times the size of the input") {
  constexpr std::size_t many = 1000;
  const core::Range smallest{"u", "v"};
  const ports::KeyedRecord record{core::encode_key(""),
                                  {.head = {.stamp = {{1}, {1}}, .tombstone = true}, .value = {}}};
  const membership::MemberUpdate update{.id = {1}, .address = {}, .name = {}, .accuser = {}};
  const reconcile::Division division{
      .range = smallest, .level = 0, .boundaries = {}, .fingerprints = {1}};
  const reconcile::SessionId session;
  const std::vector<node::StreamBody> bodies{
      membership::Introduction{.self = update, .roster = {{many, {{.id = {1}}}}}},
      membership::Claims{.updates = {many, update}},
      reconcile::Message{reconcile::Descend{session, {}, 1, {many, division}, {many, smallest}}},
      reconcile::Message{
          reconcile::DescendReply{session, 1, false, {}, {many, {smallest, {reconcile::Item{}}}}}},
      reconcile::Message{reconcile::Pull{session, 1, false, {many, {smallest, {}}}}},
      reconcile::Message{reconcile::Offer{session, 1, {many, {record.key, record.record.head}}}},
      diff::Message{1, {1}, {2}, {}, diff::Matched{.records = {many, {record.key, record.record}}}},
      diff::Message{
          1, {1}, {2}, {}, diff::Looked{{diff::limits::looked_keys_max, diff::Looked::Version{}}}},
      diff::Message{1, {1}, {2}, {}, diff::Page{{diff::limits::page_entries_max, {record.key}}}}};
  for (const auto& body : bodies) {
    CHECK(measured(frame_from, encode_frame({{1}, body})));
  }
  const gossip::Rumours rumours{1, std::vector<ports::KeyedRecord>(many, record)};
  CHECK(measured(frame_from, encode_frame({{1}, rumours}), many));
}

}
