#pragma once
// The three passes over a message description (description.h). Measure estimates the size, Write
// fills a Cap'n Proto builder, and Read decodes from a reader. Write and Read require the generated
// schema headers.

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "core/bytes.h"
#include "core/ids.h"
#include "core/record.h"
#include "core/result.h"
#include "core/stamp.h"
#include "core/time.h"
#include "gossip/messages.h"
#include "node/api/greeting.h"
#include "node/api/messages.h"
#include "reconcile/common/messages.h"
#include "wire/description.h"
#include "wire/intake.h"
#include "wire/record_list.h"

namespace starling::wire {

// ---- values that take one field, without a description of their own -----------------------------

constexpr auto number_of(std::integral auto number) { return number; }
constexpr std::uint64_t number_of(core::Hlc hlc) { return hlc.value; }
constexpr std::uint64_t number_of(core::Cut cut) { return cut.second; }
constexpr std::uint64_t number_of(core::NodeId id) { return id.value; }
constexpr std::uint64_t number_of(reconcile::SessionId id) { return id.value; }
constexpr std::uint64_t number_of(core::Duration time) {
  return static_cast<std::uint64_t>(time.count());
}
constexpr bool number_of(node::Interest interest) { return interest.has_subscribers; }
template <typename Enum>
  requires std::is_enum_v<Enum>
constexpr auto number_of(Enum enumerator) {
  return static_cast<std::uint16_t>(enumerator);
}

// NOLINTNEXTLINE(bugprone-return-const-ref-from-parameter): the argument outlives the result.
inline const core::Bytes& bytes_of(const core::Bytes& bytes) { return bytes; }
inline core::Bytes bytes_of(const core::RecordHead& head) {
  return core::encode_record({.head = head, .value = {}, .is_bare = !head.tombstone});
}
inline std::string_view bytes_of(node::LinkRefusal refusal) { return node::word_of(refusal); }

template <typename T>
concept SentAsBytes =
    std::same_as<T, core::Record> || requires(const T& value) { bytes_of(value); };
template <typename T>
concept SentAsNumber = !SentAsBytes<T> && requires(const T& value) { number_of(value); };

// ---- passes over a message that is to be sent ---------------------------------------------------

class Sending {
 public:
  // Omits the field if the value is empty.
  void optional(this auto& self, auto field, const auto& value, const auto&... rules) {
    if constexpr (requires { value.has_value(); }) {
      if (value) self(field, *value, rules...);
    } else if constexpr (requires { value.empty(); }) {
      if (!value.empty()) self(field, value, rules...);
    } else {
      if (value != std::remove_cvref_t<decltype(value)>{}) self(field, value, rules...);
    }
  }
  void alternative(this auto& self, auto field, const auto& value, const auto&... rules) {
    self(field, value, rules...);
  }
  template <typename... T>
  void one_of(this auto& self, const std::variant<T...>& value, auto... field) {
    static_cast<void>((
        (std::holds_alternative<T>(value) && (self(field, *std::get_if<T>(&value)), true)) || ...));
  }
  void negated(this auto& self, auto field, bool value) { self(field, !value); }
  void require(bool, std::string_view) {}
  void limit(std::size_t, const AtMost&) {}
};

class Measure : public Sending {
 public:
  // An estimate of the words that Write uses. It leaves out the pointers of omitted fields.
  std::size_t words() const { return words_; }

  template <typename T>
  void operator()(auto, const T& value, const auto&... rules) {
    ++words_;
    if constexpr (SentAsBytes<T>) {
      words_ += size_of(value) / 8 + 1;
    } else if constexpr (!SentAsNumber<T>) {
      fields(*this, value, rules...);
    }
  }
  template <typename T>
  void operator()(auto, const std::vector<T>& list, const AtMost&, const auto&... rules) {
    words_ += 2;
    if constexpr (SentAsNumber<T>) {
      words_ += list.size() * sizeof(T) / 8;
    } else {
      for (const auto& each : list) fields(*this, each, rules...);
    }
  }
  void operator()(auto, const std::vector<ports::KeyedRecord>& records, const RecordList&) {
    words_ += 2 + record_list_bytes_max(records) / 8;
  }
  void operator()(auto field, const gossip::SharedRecords& records, const RecordList& rule) {
    (*this)(field, *records, rule);
  }
  template <typename T>
  void columns(const std::vector<T>& rows, const AtMost&, const auto&... columns) {
    words_ += (... + (2 + rows.size() * sizeof(rows.front().*columns.member) / 8));
  }
  void kind(auto, const auto&) { ++words_; }

 private:
  static std::size_t size_of(const core::Record& record) {
    return core::record_header_bytes_max + core::encoded_size(record.context) + record.value.size();
  }
  static std::size_t size_of(const core::RecordHead&) { return core::record_header_bytes_max; }
  static std::size_t size_of(const auto& value) { return bytes_of(value).size(); }

  std::size_t words_ = 0;
};

template <typename Builder>
class Write : public Sending {
 public:
  explicit Write(Builder to) : to_{to} {}

  template <typename T>
  void operator()(auto field, const T& value, const auto&... rules) {
    if constexpr (std::same_as<T, core::Record>) {  // In place: its value can have megabytes.
      auto there = field(To<Access::init>{}, to_, static_cast<unsigned>(core::encoded_size(value)));
      core::encode_record(value, there.asChars().begin());
    } else if constexpr (SentAsBytes<T>) {
      const auto& bytes = bytes_of(value);
      auto there = field(To<Access::init>{}, to_, static_cast<unsigned>(bytes.size()));
      std::memcpy(there.begin(), bytes.data(), bytes.size());
    } else if constexpr (SentAsNumber<T>) {
      set(field, number_of(value));
    } else {
      Write<decltype(field(To<Access::init>{}, to_))> inner{field(To<Access::init>{}, to_)};
      fields(inner, value, rules...);
    }
  }
  template <typename T>
  void operator()(auto field, const std::vector<T>& list, const AtMost&, const auto&... rules) {
    auto there = field(To<Access::init>{}, to_, static_cast<unsigned>(list.size()));
    for (unsigned i = 0; const auto& each : list) {
      if constexpr (SentAsNumber<T>) {
        set_element(there, i++, each);
      } else {
        Write<decltype(there[i])> inner{there[i++]};
        fields(inner, each, rules...);
      }
    }
  }
  void operator()(auto field, const std::vector<ports::KeyedRecord>& records,
                  const RecordList& rule) {
    const RecordListEncoder encoder{records, rule.base};
    auto there = field(To<Access::init>{}, to_, static_cast<unsigned>(encoder.size()));
    encoder.write(there.asChars().begin());
  }
  void operator()(auto field, const gossip::SharedRecords& records, const RecordList& rule) {
    (*this)(field, *records, rule);
  }
  template <typename T>
  void columns(const std::vector<T>& rows, const AtMost&, const auto&... columns) {
    const auto write = [&](auto there, auto member) {
      for (unsigned i = 0; const auto& row : rows) set_element(there, i++, row.*member);
    };
    (write(columns.field(To<Access::init>{}, to_, static_cast<unsigned>(rows.size())),
           columns.member),
     ...);
  }
  // The schema numbers the alternatives of the variant.
  void kind(auto field, const auto& variant) {
    set(field, static_cast<std::uint16_t>(variant.index()));
  }

 private:
  void set(auto field, auto number) {
    using Sent = decltype(field(To<Access::get>{}, to_));
    static_assert(std::is_enum_v<Sent> || sizeof(number) <= sizeof(Sent));
    field(To<Access::set>{}, to_, static_cast<Sent>(number));
  }
  // May truncate a fingerprint to its low half.
  static void set_element(auto& list, unsigned index, const auto& value) {
    list.set(index, static_cast<decltype(list[index])>(number_of(value)));
  }

  Builder to_;
};

// ---- a received message -------------------------------------------------------------------------

template <typename Reader>
class Read {
 public:
  Read(const Reader& from, Intake& intake) : from_{from}, intake_{intake} {}

  void operator()(auto field, auto& value, const auto&... rules) {
    read_value(value, field(To<Access::get>{}, from_), rules...);
  }
  void optional(auto field, auto& value, const auto&... rules) {
    if (!field(To<Access::has>{}, from_)) return;
    if constexpr (requires { value.has_value(); }) {
      (*this)(field, value.emplace(), rules...);
    } else {
      (*this)(field, value, rules...);
    }
  }
  void alternative(auto field, auto& value, const auto&... rules) {
    if (field(To<Access::is>{}, from_)) {
      (*this)(field, value, rules...);
    } else {
      intake_.require(false, "unexpected union member");
    }
  }
  template <typename... T>
  void one_of(std::variant<T...>& value, auto... field) {
    const bool is_known =
        ((field(To<Access::is>{}, from_) && ((*this)(field, value.template emplace<T>()), true)) ||
         ...);
    intake_.require(is_known, "unknown message");
  }
  template <typename... T>
  void kind(auto field, std::variant<T...>& value) {
    auto index = static_cast<std::uint16_t>(field(To<Access::get>{}, from_));
    const bool is_known = ((index-- == 0 && (value.template emplace<T>(), true)) || ...);
    intake_.require(is_known, "unknown enumerator");
  }
  template <typename T>
  void columns(std::vector<T>& rows, const AtMost& at_most, const auto&... columns) {
    read_columns(rows, at_most,
                 std::pair{columns.field(To<Access::get>{}, from_), columns.member}...);
  }
  void negated(auto field, bool& value) { value = !field(To<Access::get>{}, from_); }
  void require(bool holds, std::string_view otherwise) { intake_.require(holds, otherwise); }
  void limit(std::size_t count, const AtMost& at_most) {
    intake_.admit(count, at_most.count, 0, at_most.what);
  }

 private:
  template <typename T>
  void read_value(T& value, const auto& from, const auto&... rules) {
    if constexpr (SentAsNumber<T>) {
      value = T{from};
    } else {
      Read<std::remove_cvref_t<decltype(from)>> inner{from, intake_};
      fields(inner, value, rules...);
    }
  }
  void read_value(core::NodeId& value, std::uint64_t from) { value = intake_.node_id(from); }
  void read_value(core::NodeId& value, std::uint64_t from, OrNone) { value = {from}; }
  void read_value(core::Cut& value, std::uint64_t from) { value = intake_.cut(from); }
  void read_value(core::Duration& value, std::uint64_t from) {
    value = core::Duration{static_cast<std::int64_t>(from)};
    intake_.require(value >= core::Duration{}, "a duration out of range");
  }
  template <typename Enum>
  void read_value(Enum& value, auto from, UpTo<Enum> up_to) {
    value = intake_.enumerator(static_cast<std::uint16_t>(from), up_to.last);
  }

  void read_value(core::Bytes& value, const auto& from, const Blob& rule) {
    value = intake_.bytes(view_of(from), rule.bytes_max, rule.what);
  }
  void read_value(std::string& value, const auto& from, const Text& rule) {
    value = intake_.text(view_of(from), rule.bytes_max, rule.what);
  }
  void read_value(std::string& value, const auto& from, Address) {
    value = intake_.address(view_of(from));
  }
  void read_value(core::Bytes& value, const auto& from, Key) { value = intake_.key(view_of(from)); }
  void read_value(core::Record& value, const auto& from) { value = intake_.record(view_of(from)); }
  void read_value(core::RecordHead& value, const auto& from) {
    value = intake_.head(view_of(from));
  }
  void read_value(node::LinkRefusal& value, const auto& from) {
    const auto reason = node::refusal_called(view_of(from));
    intake_.require(reason.has_value(), "an unknown reason");
    value = reason.value_or(node::LinkRefusal::none);
  }

  template <typename T>
  void read_value(std::vector<T>& value, const auto& from, const AtMost& at_most,
                  const auto&... rules) {
    value =
        read_list<T>(from, at_most.count, at_most.what, intake_,
                     [&](T& element, const auto& there) { read_value(element, there, rules...); });
  }
  void read_value(std::vector<ports::KeyedRecord>& value, const auto& from,
                  const RecordList& rule) {
    value = decode_record_list(view_of(from), rule.base, intake_);
  }
  void read_value(gossip::SharedRecords& value, const auto& from, const RecordList& rule) {
    value = decode_record_list(view_of(from), rule.base, intake_);
  }
  template <typename T>
  void read_columns(std::vector<T>& rows, const AtMost& at_most, const auto& first,
                    const auto&... others) {
    const auto size = first.first.size();
    intake_.require(((others.first.size() == size) && ...), "lists of different lengths");
    rows.resize(intake_.admit(size, at_most.count, sizeof(T), at_most.what));
    const auto fill = [&](const auto& column) {
      for (unsigned i = 0; auto& row : rows) read_value(row.*column.second, column.first[i++]);
    };
    fill(first);
    (fill(others), ...);
  }

  // Accepts Cap'n Proto's Data and Text.
  static std::string_view view_of(const auto& from) {
    return {reinterpret_cast<const char*>(from.begin()), from.size()};
  }

  const Reader from_;
  Intake& intake_;
};

}
