#pragma once
// Changes one field of a message. It is a pass over the descriptions in src/wire/*_fields.h, so it
// knows every field of every message. Fields are numbered in the order of their description; the
// length of a list and the presence of an optional part count as fields, too.

#include <algorithm>
#include <cstdint>
#include <string_view>
#include <type_traits>
#include <variant>
#include <vector>

#include "fuzz/input.h"
#include "merkle/hash.h"
#include "wire/membership_fields.h"
#include "wire/node_fields.h"
#include "wire/passes.h"
#include "wire/reconcile_fields.h"

namespace starling::wire {  // Descriptions find each other through the namespace of their pass.

template <typename... T>
void choose_alternative(std::variant<T...>& value, std::uint64_t index) {
  index %= sizeof...(T);
  static_cast<void>(((index-- == 0 && (value.template emplace<T>(), true)) || ...));
}

class FieldEditor {
 public:
  // Applies the pairs FIELD VALUE that begin at `from`. A VALUE with a sign is added to a number; a
  // VALUE that is a number changes one byte of a text.
  static void edit(auto& message, const fuzz::Line& line, std::size_t from) {
    const auto run = [&](std::size_t field, std::string_view value) {
      FieldEditor editor{field, value};
      fields(editor, message);
      return editor.passed_;
    };
    auto count = run(SIZE_MAX, {});
    for (; !line[from].empty(); from += 2) count = run(line.number(from) % count, line[from + 1]);
  }

  struct Unused {  // Takes the accessor of a field without a template for each.
    Unused(const auto&) {}
  };
  void operator()(Unused, auto& value, const auto&... rules) { visit(value, rules...); }
  void alternative(Unused, auto& value, const auto&... rules) { visit(value, rules...); }
  void negated(Unused, bool& value) { visit(value); }
  void optional(Unused, auto& value, const auto&... rules) {
    if constexpr (requires { value.has_value(); }) {
      if (is_next()) value ? value.reset() : static_cast<void>(value.emplace());
      if (value) visit(*value, rules...);
    } else {
      visit(value, rules...);
    }
  }
  void optional(Unused, core::Bytes& key, Key) { visit_text(key); }
  void one_of(auto& value, auto...) {
    std::visit([this](auto& one) { this->visit(one); }, value);
  }
  void kind(Unused, auto& value) {
    if (is_next()) choose_alternative(value, changed(value.index()));
  }
  void columns(auto& rows, const AtMost&, const auto&... columns) {
    visit_length(rows);
    for (auto& row : rows) (visit(row.*columns.member), ...);
  }
  void require(bool, std::string_view) {}
  void limit(std::size_t, const AtMost&) {}

 private:
  FieldEditor(std::size_t field, std::string_view value) : field_{field}, value_{value} {}

  bool is_next() { return passed_++ == field_; }
  std::uint64_t changed(std::uint64_t number) const {
    return fuzz::number_in(value_) + (value_.find_first_of("+-") == 0 ? number : 0);
  }

  void visit_text(std::string& text) {
    if (!is_next()) return;
    const auto number = fuzz::number_in(value_);
    if (value_.find_first_of("+-0123456789") != 0 || text.empty()) {
      text = value_;
    } else {
      text[number % text.size()] ^= static_cast<char>(number);
    }
  }
  template <typename T>
  void visit_length(std::vector<T>& list) {
    if (!is_next()) return;
    const auto length = changed(list.size()) % 70;
    while (list.size() > length) list.pop_back();
    while (list.size() < length) list.push_back(list.empty() ? T{} : list.back());
  }

  // Empty ids, keys and ranges get a value, since the codec would refuse them.
  template <typename T, typename... Rules>
  void visit(T& value, const Rules&... rules) {
    if constexpr (std::is_same_v<T, core::NodeId> && sizeof...(rules) == 0) {
      if (!value) value = {2};
    } else if constexpr (std::is_same_v<T, core::Range>) {
      if (value.end.empty()) value = core::all_keys();
    } else if constexpr ((std::is_same_v<Rules, Key> || ...)) {
      if (value.empty()) value = core::encode_key("a");
    }
    if constexpr (std::is_same_v<T, std::string>) {
      visit_text(value);
    } else if constexpr (SentAsNumber<T>) {
      if (is_next()) value = T(static_cast<decltype(number_of(value))>(changed(number_of(value))));
    } else {
      fields(*this, value, rules...);
    }
  }
  template <typename T>
  void visit(std::vector<T>& list, const AtMost&, const auto&... rules) {
    visit_length(list);
    for (auto& each : list) visit(each, rules...);
  }
  void visit(std::vector<ports::KeyedRecord>& records, const RecordList&) {
    visit_length(records);
    for (auto& [key, record] : records) {
      visit(key, encoded_key);
      visit(record);
    }
  }
  void visit(gossip::SharedRecords& records, const RecordList& rule) {
    auto list = *records;
    visit(list, rule);
    records = std::move(list);
  }
  void visit(node::LinkRefusal& refusal) {
    if (is_next())
      refusal = changed(0) % 2 == 0 ? node::LinkRefusal::copied : node::LinkRefusal::forgotten;
  }
  void visit(core::Stamp& stamp) {
    visit(stamp.hlc);
    visit(stamp.origin);
  }
  void visit(core::RecordHead& head) {
    visit(head.stamp);
    if (is_next()) {
      const auto flags = changed(static_cast<std::uint64_t>(head.kind) * 2 + head.tombstone);
      head.tombstone = flags % 2 != 0;
      head.kind = static_cast<core::ChangeKind>(flags / 2 % 8);
    }
    visit(head.expiry_ms);
    if (is_next()) head.amended = {{changed(head.made().hlc.value)}, {2}};
    if (head.amended.hlc <= head.stamp.hlc) head.amended = {};
    if (head.kind == core::ChangeKind::ttl_limit) head.amended.origin = {};
    // The decoder would refuse the whole message.
    if (!head.is_consistent()) {
      using enum core::ChangeKind;
      head.kind = !head.is_amended() ? write : head.tombstone ? replacement : ttl_change;
    }
    if (head.tombstone) head.value_hash = 0;
  }
  void visit(core::Record& record) {
    visit(record.head);
    visit(record.is_bare);
    visit(record.context, batch_of_records);
    visit_text(record.value);
    if (record.head.tombstone) record.is_bare = false;
    if (record.head.tombstone || record.is_bare) return record.value.clear();
    record.head.value_hash = merkle::value_hash(record.value);
  }

  std::size_t field_;
  std::string_view value_;
  std::size_t passed_ = 0;
};

}
