#include "reports/combine.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <ranges>
#include <string>
#include <unordered_set>
#include <utility>
#include <vector>

#include "merkle/hash.h"

namespace starling::reports {
namespace {

using Kind = core::ConflictRule::Kind;
using Value = nlohmann::json;  // Finds fields quickly, however many there are.

// All lists of writes are ordered newest first.

// ---- numbers and versions -----------------------------------------------------------------------

// "-12.50" or "v1.10.2": groups of digits.
struct Quantity {
  bool is_negative = false;
  std::vector<core::BytesView> groups{};
};

std::optional<Quantity> number_of(core::BytesView text, bool& has_versions) {
  text = core::trimmed(text);
  Quantity number;
  const bool is_version = text.starts_with('v');
  if (is_version) {
    text.remove_prefix(1);
  } else if (text.starts_with('-') || text.starts_with('+')) {
    number.is_negative = text[0] == '-';
    text.remove_prefix(1);
  }
  for (const auto part : text | std::views::split('.')) {
    const core::BytesView group{part.begin(), part.end()};
    const auto is_digit = [](char c) { return '0' <= c && c <= '9'; };
    if (group.empty() || !std::ranges::all_of(group, is_digit)) return std::nullopt;
    number.groups.push_back(group);
  }
  if (number.groups.empty()) return std::nullopt;
  has_versions |= is_version || number.groups.size() > 2;
  return number;
}

std::strong_ordering compare_digits(core::BytesView a, core::BytesView b) {
  a.remove_prefix(std::min(a.find_first_not_of('0'), a.size()));
  b.remove_prefix(std::min(b.find_first_not_of('0'), b.size()));
  return a.size() == b.size() ? a <=> b : a.size() <=> b.size();
}

std::strong_ordering compare_fractions(core::BytesView a, core::BytesView b) {
  a = a.substr(0, a.find_last_not_of('0') + 1);
  b = b.substr(0, b.find_last_not_of('0') + 1);
  return a <=> b;
}

std::strong_ordering compare(const Quantity& a, const Quantity& b, bool are_versions) {
  std::strong_ordering order = std::strong_ordering::equal;
  for (std::size_t i = 0; order == 0 && i < std::max(a.groups.size(), b.groups.size()); ++i) {
    const auto ours = i < a.groups.size() ? a.groups[i] : core::BytesView{};
    const auto theirs = i < b.groups.size() ? b.groups[i] : core::BytesView{};
    const bool is_fraction = i == 1 && !are_versions;
    order = is_fraction ? compare_fractions(ours, theirs) : compare_digits(ours, theirs);
  }
  if (a.is_negative == b.is_negative) return a.is_negative ? 0 <=> order : order;
  const auto is_zero = [](const Quantity& number) {
    return std::ranges::all_of(number.groups, [](core::BytesView group) {
      return group.find_first_not_of('0') == core::BytesView::npos;
    });
  };
  if (is_zero(a) && is_zero(b)) return std::strong_ordering::equal;
  return a.is_negative ? std::strong_ordering::less : std::strong_ordering::greater;
}

const core::Record* extreme(core::Writes writes, bool wants_largest) {
  bool are_versions = false;
  std::vector<std::pair<Quantity, const core::Record*>> numbers;
  for (const auto* write : writes) {
    if (auto number = number_of(write->value, are_versions)) {
      numbers.emplace_back(*std::move(number), write);
    }
  }
  if (numbers.empty()) return writes.front();
  // Of equal ones the newest.
  const auto* best = &numbers.front();
  for (const auto& one : numbers) {
    const auto order = compare(one.first, best->first, are_versions);
    if (wants_largest ? order > 0 : order < 0) best = &one;
  }
  return best->second;
}

// ---- unions and JSON ----------------------------------------------------------------------------

// The length of the string that `json` begins with, including both quotes.
std::size_t quoted_length(core::BytesView json) {
  std::size_t at = 1;
  while (json[at] != '"') at += json[at] == '\\' ? 2 : 1;
  return at + 1;
}

// The parser would round numbers. So each one passes through it as a string that begins with 'n',
// and real strings begin with 's'. `json` is valid.
std::string with_numbers_quoted(core::BytesView json) {
  std::string quoted;
  for (std::size_t length = 0; !json.empty(); json.remove_prefix(length)) {
    if (json[0] == '"') {
      length = quoted_length(json);
      quoted.append("\"s").append(json.substr(1, length - 1));
    } else if (json[0] == '-' || ('0' <= json[0] && json[0] <= '9')) {
      length = std::min(json.find_first_not_of("+-.0123456789eE"), json.size());
      quoted.append("\"n").append(json.substr(0, length)) += '"';
    } else {
      length = 1;
      quoted += json[0];
    }
  }
  return quoted;
}

// Reverses with_numbers_quoted().
std::string text_of_value(const Value& value) {
  const auto quoted = value.dump(-1, ' ', false, Value::error_handler_t::replace);
  core::BytesView json = quoted;
  std::string text;
  for (auto at = json.find('"'); at != json.npos; at = json.find('"')) {
    const auto length = quoted_length(json.substr(at));
    const core::BytesView quote = json[at + 1] == 's' ? "\"" : "";
    text.append(json.substr(0, at)).append(quote);
    text.append(json.substr(at + 2, length - 3)).append(quote);
    json.remove_prefix(at + length);
  }
  return text.append(json);
}

// The values of this type, the newest first.
std::vector<Value> parse_all(core::Writes writes, Value::value_t type) {
  std::vector<Value> values;
  for (const auto* write : writes) {
    // The parser ignores all that follows a zero byte.
    if (write->value.contains('\0') || !Value::accept(write->value)) continue;
    auto value = Value::parse(with_numbers_quoted(write->value), nullptr, false);
    if (value.type() == type) values.push_back(std::move(value));
  }
  return values;
}

// The members of the oldest array, then those that only newer arrays have.
core::Bytes all_members(const std::vector<Value>& arrays) {
  auto all = arrays.back();
  std::unordered_set<std::string> known;
  for (const auto& member : all) known.insert(text_of_value(member));
  for (const auto& array : arrays | std::views::reverse | std::views::drop(1)) {
    for (const auto& member : array) {
      if (known.insert(text_of_value(member)).second) all.push_back(member);
    }
  }
  return text_of_value(all);
}

core::Bytes all_lines(core::Writes writes) {
  auto all = writes.back()->value;
  const auto first = core::split(writes.back()->value, '\n');
  std::unordered_set<core::BytesView> known{first.begin(), first.end()};
  const bool ends_with_line = std::ranges::any_of(
      writes, [](const core::Record* write) { return write->value.ends_with('\n'); });
  if (all.ends_with('\n')) all.pop_back();
  for (const auto* write : writes | std::views::reverse | std::views::drop(1)) {
    for (const auto line : core::split(write->value, '\n')) {
      if (!known.insert(line).second) continue;
      if (!all.empty()) all += '\n';
      all += line;
    }
  }
  if (ends_with_line) all += '\n';
  return all;
}

// Fields of `older` that `newer` does not have.
void add_fields(Value& newer, const Value& older) {
  for (const auto& [name, value] : older.items()) {
    const auto known = newer.find(name);
    if (known == newer.end()) {
      newer[name] = value;
    } else if (known->is_object() && value.is_object()) {
      add_fields(*known, value);
    }
  }
}

}

bool is_flat_enough(core::BytesView text) {
  std::size_t depth = 0;
  bool is_in_string = false;
  for (std::size_t at = 0; at < text.size(); ++at) {
    const char c = text[at];
    if (is_in_string) {
      if (c == '\\') ++at;
      if (c == '"') is_in_string = false;
    } else if (c == '"') {
      is_in_string = true;
    } else if (c == '[' || c == '{') {
      if (++depth > json_depth_max) return false;
    } else if ((c == ']' || c == '}') && depth > 0) {
      --depth;
    }
  }
  return true;
}

std::optional<core::Bytes> merge_of(const core::ConflictRule& rule, core::Writes writes) {
  if (rule.kind != Kind::together && rule.kind != Kind::merge_json) return std::nullopt;
  std::size_t bytes = 0;
  for (const auto* write : writes) bytes += write->value.size();
  const auto is_flat = [](const core::Record* write) { return is_flat_enough(write->value); };
  if (bytes > combined_bytes_max || !std::ranges::all_of(writes, is_flat)) return std::nullopt;
  if (rule.kind == Kind::merge_json) {
    auto objects = parse_all(writes, Value::value_t::object);
    if (objects.empty()) return std::nullopt;
    for (const auto& older : objects | std::views::drop(1)) add_fields(objects.front(), older);
    return text_of_value(objects.front());
  }
  const auto arrays = parse_all(writes, Value::value_t::array);
  return arrays.size() == writes.size() ? all_members(arrays) : all_lines(writes);
}

std::optional<core::Record> combine(const core::ConflictRule& rule, core::Writes writes) {
  if (writes.empty()) return std::nullopt;
  const auto* chosen = writes.front();
  if (writes.size() > 1 && (rule.kind == Kind::max || rule.kind == Kind::min)) {
    chosen = extreme(writes, rule.kind == Kind::max);
  } else if (writes.size() > 1) {
    if (auto value = merge_of(rule, writes)) {
      core::Record record{chosen->head, *std::move(value)};
      record.head.value_hash = merkle::value_hash(record.value);
      return record;
    }
  }
  for (const auto node : rule.preferred) {
    const auto found = std::ranges::find(
        writes, node, [](const core::Record* write) { return write->head.stamp.origin; });
    if (found != writes.end()) return **found;
  }
  return *chosen;
}

}
