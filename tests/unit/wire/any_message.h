#pragma once
// Random messages of all kinds for RapidCheck properties, drawn from their descriptions in
// src/wire/*_fields.h. Small numbers, short strings and short lists are common; other tests cover
// the largest ones.

#include <rapidcheck.h>

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "core/key.h"
#include "core/limits.h"
#include "merkle/hash.h"
#include "node/api/messages.h"
#include "wire/common_fields.h"
#include "wire/gossip_fields.h"
#include "wire/hello.h"
#include "wire/membership_fields.h"
#include "wire/node_fields.h"
#include "wire/passes.h"
#include "wire/reconcile_fields.h"

namespace starling::wire {

inline std::uint64_t any_number() {
  // arbitrary() sets the highest bits only in the last few runs, and those bits meet the limits.
  return *rc::gen::oneOf(rc::gen::arbitrary<std::uint64_t>(),
                         rc::gen::resize(rc::kNominalSize, rc::gen::arbitrary<std::uint64_t>()),
                         rc::gen::inRange<std::uint64_t>(0, 4));
}
inline bool any_bool() { return *rc::gen::arbitrary<bool>(); }
// Uniform at every size: otherwise only the last few runs could draw the last kinds of messages.
inline int any_below(std::size_t end) {
  return *rc::gen::resize(rc::kNominalSize, rc::gen::inRange(0, static_cast<int>(end)));
}

inline std::string any_string_of(char first, char last, std::size_t length_max) {
  auto text = *rc::gen::container<std::string>(rc::gen::inRange<char>(first, last));
  return text.substr(0, length_max);
}

inline core::Bytes any_key() {
  return core::encode_key(*rc::gen::container<std::string>(
      rc::gen::oneOf(rc::gen::just('\0'), rc::gen::arbitrary<char>())));
}

inline core::Record any_record() {
  core::Record record{.head = {.stamp = {{any_number()}, {any_number() | 1}}}, .value = {}};
  record.head.expiry_ms = any_number() % (core::limits::expiry_ms_max + 1);
  const int kind = any_below(4);
  record.head.tombstone = kind == 0;
  record.is_bare = kind == 1;
  if (!record.head.tombstone) record.head.value_hash = any_number();
  const auto hlc = record.head.stamp.hlc.value;
  if (!record.head.tombstone && hlc < ~std::uint64_t{0} && any_bool()) {
    record.head.amend(core::ChangeKind::ttl_change, {{hlc + 1}, {any_number() | 1}});
  }
  if (kind > 1) record.value = *rc::gen::arbitrary<std::string>();
  if (kind == 3) record.head.value_hash = merkle::value_hash(record.value);
  for (int left = any_below(3); left > 0; --left) {
    core::add_to(record.context, {{any_number()}, {any_number() | 1}});
  }
  return record;
}

// A pass over a message, as in wire/passes.h: draws each field by its rule.
class Draw {
 public:
  void operator()(auto, auto& value, const auto&... rules) { draw(value, rules...); }
  void optional(auto, auto& value, const auto&... rules) {
    if (any_bool()) return;
    if constexpr (requires { value.has_value(); }) {
      draw(value.emplace(), rules...);
    } else {
      draw(value, rules...);
    }
  }
  void alternative(auto, auto& value, const auto&... rules) { draw(value, rules...); }
  template <typename... T>
  void one_of(std::variant<T...>& value, auto...) {
    int left = any_below(sizeof...(T));
    static_cast<void>(((left-- == 0 && (draw(value.template emplace<T>()), true)) || ...));
  }
  template <typename... T>
  void kind(auto, std::variant<T...>& value) {
    int left = any_below(sizeof...(T));
    static_cast<void>(((left-- == 0 && (value.template emplace<T>(), true)) || ...));
  }
  template <typename T>
  void columns(std::vector<T>& rows, const AtMost&, const auto&... columns) {
    rows.resize(any_below(6));
    for (auto& row : rows) (draw(row.*columns.member), ...);
  }
  void negated(auto, bool& value) { value = any_bool(); }
  void require(bool, std::string_view) {}  // See mend().
  void limit(std::size_t, const AtMost&) {}

 private:
  template <typename T>
  void draw(T& value, const auto&... rules) {
    if constexpr (std::is_same_v<T, bool>) {
      value = any_bool();
    } else if constexpr (std::is_integral_v<T>) {
      value = static_cast<T>(any_number());
    } else if constexpr (SentAsNumber<T>) {
      value = T{static_cast<decltype(number_of(value))>(any_number())};
    } else {
      fields(*this, value, rules...);
      mend(value);
    }
  }
  void draw(node::Interest& value) { value = {any_bool()}; }
  void draw(core::NodeId& value) { value = {any_number() | 1}; }
  void draw(core::NodeId& value, OrNone) { value = {any_number()}; }
  void draw(core::Cut& value) { value = {any_number() % (core::Hlc::ms_max / 1000 + 1)}; }
  void draw(core::Duration& value) {
    value = core::Duration{static_cast<std::int64_t>(any_number() >> 1)};
  }
  template <typename Enum>
  void draw(Enum& value, UpTo<Enum> up_to) {
    value = static_cast<Enum>(any_below(static_cast<std::size_t>(up_to.last) + 1));
  }
  void draw(node::LinkRefusal& value) { value = node::LinkRefusal::copied; }

  void draw(core::Bytes& value, const Blob& rule) {
    value = any_string_of('\0', '\x7F', rule.bytes_max);
  }
  void draw(std::string& value, const Text& rule) {
    value = any_string_of(' ', '~', rule.bytes_max);
  }
  void draw(std::string& value, Address) {
    value = any_string_of('!', '~', core::limits::address_bytes_max);
  }
  void draw(core::Bytes& value, Key) { value = any_key(); }
  void draw(core::Record& value) { value = any_record(); }
  void draw(core::RecordHead& value) { value = any_record().head; }
  void draw(core::Range& range) {
    range = {any_key(), any_key()};
    if (range.end < range.begin) std::swap(range.begin, range.end);
    if (range.begin == range.end) range = core::all_keys();
  }

  template <typename T>
  void draw(std::vector<T>& list, const AtMost& at_most, const auto&... rules) {
    // Two updates fit into a datagram.
    const std::size_t size_max = std::is_same_v<T, membership::MemberUpdate> ? 2 : 5;
    list.resize(any_below(std::min(size_max, at_most.count) + 1));
    for (auto& each : list) draw(each, rules...);
  }
  void draw(std::vector<ports::KeyedRecord>& records, const RecordList&) {
    records.resize(any_below(6));
    for (auto& each : records) each = {any_key(), any_record()};
  }
  void draw(gossip::SharedRecords& records, const RecordList& rule) {
    std::vector<ports::KeyedRecord> list;
    draw(list, rule);
    records = std::move(list);
  }

  // Changes fields that do not match others of their message.
  static void mend(auto& message) {
    if constexpr (requires { message.finding; }) mend(message.finding);
    if constexpr (requires { message.coherence_per_million; })
      message.coherence_per_million %= 1'000'001;
    if constexpr (requires { message.roster_index %= 2; }) {
      message.roster_index %= std::uint32_t{core::limits::roster_members_max};
    }
  }
  static void mend(gossip::Rumours& rumours) {
    rumours.first_sequence = (rumours.first_sequence >> 1) | 1;
  }
  static void mend(gossip::Coalesced& coalesced) { coalesced.skipped %= std::uint64_t{1} << 62; }
  static void mend(membership::PartHashes& parts) {
    if (!parts.empty()) parts.resize(membership::part_count);
  }
  static void mend(membership::Claims& claims) { mend(claims.parts); }
  static void mend(membership::Introduction& introduction) { mend(introduction.parts); }
  static void mend(merkle::SketchCell& cell) {
    for (auto* sum : {&cell.clocks, &cell.by_key, &cell.by_square}) {
      *sum = merkle::Mod61::of(sum->value);
    }
  }
  static void mend(node::Survey& survey) {
    survey.key = survey.topic == node::Survey::Topic::key ? any_key() : core::Bytes{};
  }
  static void mend(node::KeyFinding& finding) {
    auto& head = finding.head;
    const auto holding = finding.holding;
    if (holding == node::Holding::found && !head) head = any_record().head;
    if (holding != node::Holding::found && holding != node::Holding::corrupt) head.reset();
  }
  void draw(reconcile::Division& division, Width width) {
    fields(*this, division, width);
    division.level = static_cast<std::uint8_t>(division.level % (core::limits::tree_levels + 1));
    division.fingerprints.resize(division.boundaries.size() + 1);
    for (auto& fingerprint : division.fingerprints) {
      if (width == Width::low) fingerprint &= 0xFFFF'FFFF;
    }
  }
};

template <typename Message>
Message any_message(const auto&... rules) {
  Message message;
  Draw draw;
  draw(0, message, rules...);
  return message;
}

}
