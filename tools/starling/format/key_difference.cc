#include "tools/starling/format/key_difference.h"

#include <fmt/core.h>

#include <algorithm>
#include <numeric>
#include <utility>

#include "tools/starling/format/elements.h"
#include "tools/starling/format/json.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

constexpr std::size_t shown_value_columns = 60;
constexpr std::size_t group_prefix_bytes_max = 128;

std::string sign_of(DiffKind kind) { return {"<>-**t="[std::to_underlying(kind)]}; }

Json state_json(const KeyState& state) {
  auto json = Json::object();
  json["type"] = state.type;
  if (state.elements > 0) json["elements"] = state.elements;
  if (state.exists() && state.elements == 0) json["bytes"] = state.bytes;
  if (state.exists()) json["expiry"] = state.expiry_ms;
  if (state.value) put_bytes(json, "value", *state.value);
  if (!state.hlc.empty()) json["hlc"] = state.hlc;
  if (!state.origin.empty()) json["origin"] = state.origin;
  return json;
}

// "3 fields"
std::string elements_text(const std::string& type, std::uint64_t count) {
  const std::string word = type == hash_type.name     ? "field"
                           : type == list_type.name   ? "item"
                           : type == stream_type.name ? "element"
                                                      : "member";
  return plural(count, word, word + "s");
}

std::string expiry_text(std::uint64_t expiry_ms) {
  if (expiry_ms == 0) return "no TTL";
  return fmt::format("expires {} {} UTC", date_text(expiry_ms), clock_text(expiry_ms, false));
}

std::string what_differs(const KeyDifference& difference, const SideNames& names) {
  const auto& a = difference.a;
  const auto& b = difference.b;
  const auto& held = a.exists() ? a : b;
  const auto size = held.elements == 0 ? std::string{}
                                       : " (" + escaped(held.type) + ", " +
                                             elements_text(held.type, held.elements) + ")";
  const auto* const ttl = held.expiry_ms == 0 ? "" : ", with a TTL";
  const auto elements =
      grouped(difference.elements_differ) + " of " +
      elements_text(a.type, std::max({a.elements, b.elements, difference.elements_differ}));
  switch (difference.kind) {
    case DiffKind::only_a:
      return "only on " + names.a + size + ttl;
    case DiffKind::only_b:
      return "only on " + names.b + size + ttl;
    case DiffKind::deleted:
      return "deleted on " + (a.exists() ? names.b : names.a) + size;
    case DiffKind::type:
      return fmt::format("{} on {}, {} on {}", escaped(a.type), names.a, escaped(b.type), names.b);
    case DiffKind::value:
      return difference.elements_differ == 0 ? "value differs" : escaped(a.type) + ", " + elements;
    case DiffKind::ttl:
      return difference.elements_differ == 0 ? "TTL differs" : "TTL differs in " + elements;
    case DiffKind::invisible:
      break;
  }
  return "invisible to clients";
}

std::string outcome_text(const KeyDifference& difference, const SideNames& names) {
  if (difference.winner == DiffWinner::none) return "";
  auto text = difference.winner == DiffWinner::merged
                  ? "will be merged"
                  : (difference.winner == DiffWinner::a ? names.a : names.b) + " wins";
  if (difference.age_ms) text += ", changed " + age_text(Milliseconds{*difference.age_ms}) + " ago";
  return text;
}

// A long value is shown from shortly before the first byte in which it differs from `other`.
std::string state_text(const KeyState& state, const KeyState& other) {
  if (!state.exists()) return "(absent)";
  std::string text = "(present)";
  if (state.elements > 0) {
    text = "(" + escaped(state.type) + ", " + elements_text(state.type, state.elements) + ")";
  } else if (state.value && state.type != set_type.name &&
             (state.type != stream_type.name || !state.value->empty())) {
    const auto& value = *state.value;
    std::size_t from = 0;
    if (other.value && other.value != value) {
      const auto same = std::ranges::mismatch(value, *other.value).in1 - value.begin();
      from = static_cast<std::size_t>(same);
      from = from < shown_value_columns - 10 ? 0 : from - 20;
    }
    text = (from > 0 ? "\"…" : "\"") + shortened(value.substr(from), shown_value_columns) + "\"";
    if (state.bytes > shown_value_columns) text += " (" + size_text(state.bytes) + ")";
  }
  if (state.expiry_ms != other.expiry_ms) text += ", " + expiry_text(state.expiry_ms);
  return text;
}

void add_value_lines(std::vector<std::string>& lines, const KeyDifference& difference,
                     const SideNames& names) {
  lines.push_back("      " + names.a + ": " + state_text(difference.a, difference.b));
  lines.push_back("      " + names.b + ": " + state_text(difference.b, difference.a));
  for (const auto& [name, a, b] : difference.elements) {
    lines.push_back("        " + escaped(name) + "   " + names.a + ": " + state_text(a, b) + "   " +
                    names.b + ": " + state_text(b, a));
  }
  const auto shown = difference.elements.size();
  if (shown > 0 && difference.elements_differ > shown) {
    lines.push_back("        … and " + grouped(difference.elements_differ - shown) + " more");
  }
}

}

bool KeyFilter::admits(unsigned key_database, std::string_view key) const {
  const auto begins_key = [key](const std::string& prefix) { return key.starts_with(prefix); };
  return database.value_or(key_database) == key_database &&
         (prefixes.empty() || std::ranges::any_of(prefixes, begins_key)) &&
         std::ranges::none_of(excluded, begins_key);
}

std::string_view KeyFilter::group_of(std::string_view key) const {
  std::size_t known = 0;
  for (const auto& prefix : prefixes) {
    if (key.starts_with(prefix)) known = std::max(known, prefix.size());
  }
  const auto end = key.find_first_of(":/.|", known);
  return key.substr(0, end < group_prefix_bytes_max ? end + 1 : 0);
}

std::string KeyFilter::options() const {
  std::string text = database ? " --db " + std::to_string(*database) : "";
  for (const auto& prefix : prefixes) text += " --prefix " + shell_word(prefix);
  for (const auto& prefix : excluded) text += " --exclude " + shell_word(prefix);
  return text;
}

void DiffGroup::add(const DiffGroup& other) {
  for (std::size_t at = 0; at < kinds.size(); ++at) kinds[at] += other.kinds[at];
  oldest_ms = std::max(oldest_ms, other.oldest_ms);
}

std::uint64_t DiffGroup::keys() const { return std::reduce(kinds.begin(), kinds.end()); }

std::string key_text(unsigned database, std::string_view key) {
  if (database == documents_database) return "documents " + escaped(key);
  return (database == 0 ? "" : "db" + std::to_string(database) + " ") + escaped(key);
}

std::string to_json(const KeyDifference& difference, const SideNames& names) {
  auto object = Json::object();
  object.get_ref<Json::object_t&>().reserve(10);  // Growing would copy all members.
  object["type"] = "key";
  object["db"] = difference.database;
  put_bytes(object, "key", difference.key);
  object["kind"] = diff_kind_names[std::to_underlying(difference.kind)];
  if (difference.winner != DiffWinner::none) {
    object["winner"] = winner_names[std::to_underlying(difference.winner)];
  }
  if (difference.age_ms) object["age_ms"] = *difference.age_ms;
  (object["a"] = state_json(difference.a))["name"] = names.a;
  (object["b"] = state_json(difference.b))["name"] = names.b;
  if (difference.elements_differ > 0) object["elements_differ"] = difference.elements_differ;
  for (const auto& [name, a, b] : difference.elements) {
    auto element = Json::object();
    put_bytes(element, "element", name);
    element["a"] = state_json(a);
    element["b"] = state_json(b);
    object["elements"].push_back(std::move(element));
  }
  return api::dump(object);
}

std::vector<std::string> plain_row(const KeyDifference& difference, const SideNames& names,
                                   bool has_values) {
  std::vector<std::string> row{sign_of(difference.kind),
                               escaped(difference.key),
                               std::string{diff_kind_names[std::to_underlying(difference.kind)]},
                               std::to_string(difference.database),
                               escaped(names.a),
                               escaped(names.b),
                               escaped(difference.a.type),
                               escaped(difference.b.type),
                               std::string{winner_names[std::to_underlying(difference.winner)]},
                               std::to_string(difference.elements_differ),
                               difference.age_ms ? std::to_string(*difference.age_ms) : ""};
  if (has_values) {
    row.push_back(escaped(difference.a.value.value_or("")));
    row.push_back(escaped(difference.b.value.value_or("")));
  }
  return row;
}

std::vector<std::string> lines_of(const std::vector<KeyDifference>& differences,
                                  const SideNames& names, bool has_values) {
  const SideNames shown{escaped(names.a), escaped(names.b)};
  // Keys are never cut, so that no two look the same. A long one does not widen the column.
  std::size_t key_width = 0;
  std::size_t what_width = 0;
  for (const auto& one : differences) {
    const auto columns = columns_of(key_text(one.database, one.key));
    if (columns <= key_columns_max) key_width = std::max(key_width, columns);
    what_width = std::max(what_width, columns_of(what_differs(one, shown)));
  }
  const auto cell = [](const std::string& text, std::size_t width) {
    return text + std::string(width - std::min(width, columns_of(text)) + 3, ' ');
  };
  std::vector<std::string> lines;
  for (const auto& one : differences) {
    const auto what = what_differs(one, shown);
    const auto outcome = outcome_text(one, shown);
    lines.push_back(" " + sign_of(one.kind) + "  " +
                    cell(key_text(one.database, one.key), key_width) +
                    (outcome.empty() ? what : cell(what, what_width) + outcome));
    if (has_values) add_value_lines(lines, one, shown);
    if (has_values || one.elements.empty()) continue;
    std::string elements;
    for (const auto& element : one.elements) {
      elements += (elements.empty() ? "      " : ", ") + shortened(element.name, key_columns_max);
    }
    lines.push_back(elements + (one.elements_differ > one.elements.size() ? ", …" : ""));
  }
  return lines;
}

}
