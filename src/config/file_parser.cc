// The only file that includes toml11, because that takes thirteen seconds to compile.

#include "config/file_parser.h"

#include <algorithm>
#include <array>
#include <cstdio>
#include <exception>
#include <toml.hpp>
#include <utility>

#include "config/limits.h"

// Ends parsing at the first error. toml11 would skip some bytes and go on, perhaps within a string
// or a comment, where `check_limits` has counted nothing. It has no option for this.
template <>
void toml::detail::context<toml::type_config>::report_error(toml::error_info error) {
  throw error;
}

namespace starling::config {
namespace {

using core::Errc;
using core::fail;

// An assignment with its position in the file. toml11's tables are unordered, so the assignments
// are sorted by position.
struct Placed {
  std::size_t line;
  std::size_t column;
  Assignment assignment;
};

// The position of the last byte of the string or comment that begins at `at`.
std::size_t end_of_literal(std::string_view text, std::size_t at) {
  const char quote = text[at];
  if (quote == '#') return std::min(text.find('\n', at), text.size()) - 1;
  const std::string triple(3, quote);
  const auto delimiter = text.substr(at, text.substr(at).starts_with(triple) ? 3 : 1);
  for (at += delimiter.size(); at < text.size(); ++at) {
    if (text.substr(at).starts_with(delimiter)) {
      // A string of several lines may have quotes as its last bytes.
      return delimiter == triple ? std::min(text.find_first_not_of(quote, at), text.size()) - 1
                                 : at;
    }
    if (quote == '"' && text[at] == '\\') ++at;
  }
  return text.size() - 1;
}

// toml11 has no limits of its own.
core::Result<void> check_limits(std::string_view text, const std::string& file) {
  std::size_t brackets = 0;
  std::size_t dots = 0;
  std::size_t items = 0;
  std::size_t lines = 0;
  for (std::size_t at = 0; at < text.size(); ++at) {
    const auto is_one_of = [byte = text[at]](std::string_view set) { return set.contains(byte); };
    const auto refuse = [&](std::size_t limit, const char* what) {
      const auto line = 1 + std::ranges::count(text.substr(0, at), '\n');
      return fail(Errc::bad_setting, file + ":" + std::to_string(line) + ": more than " +
                                         std::to_string(limit) + " " + what);
    };
    const auto begin = at;
    if (is_one_of("\"'#")) at = end_of_literal(text, at);
    if (is_one_of("\"")) {
      items += static_cast<std::size_t>(std::ranges::count(text.substr(begin, at - begin), '\\'));
    }
    if (is_one_of("=,.[{")) ++items;
    if (is_one_of("]}") && brackets > 0) --brackets;
    if (is_one_of("=,\n")) dots = 0;
    if (is_one_of("[{") && ++brackets > limits::toml_depth_max) {
      return refuse(limits::toml_depth_max, "nested lists or tables");
    }
    if (is_one_of(".") && ++dots == limits::toml_depth_max) {
      return refuse(limits::toml_depth_max, "parts in a dotted name");
    }
    if (is_one_of("\n") && ++lines > limits::toml_lines_max) {
      return refuse(limits::toml_lines_max, "lines");
    }
    if (items > limits::toml_items_max) {
      return refuse(limits::toml_items_max, "names, values and escapes");
    }
  }
  return {};
}

Written written_of(const toml::value& value) {
  if (value.is_string()) return {Shape::text, value.as_string(), {}};
  if (value.is_integer()) return {Shape::number, std::to_string(value.as_integer()), {}};
  if (value.is_floating()) {
    std::array<char, 32> text{};
    std::snprintf(text.data(), text.size(), "%g", value.as_floating());
    return {Shape::fraction, text.data(), {}};
  }
  if (value.is_boolean()) return {Shape::boolean, value.as_boolean() ? "true" : "false", {}};
  if (!value.is_array()) return {Shape::other, "a " + toml::to_string(value.type()), {}};
  Written list{Shape::list, {}, {}};
  for (const auto& item : value.as_array()) {
    if (!item.is_string()) return {Shape::other, "a list with items that are not strings", {}};
    list.items.push_back(item.as_string());
  }
  return list;
}

Placed placed(const std::string& section, const std::string& key, const toml::value& value,
              const std::string& file) {
  const auto location = value.location();
  const auto line = location.first_line_number();
  return {line,
          location.first_column_number(),
          {section, key, written_of(value), Source::file, file + ":" + std::to_string(line)}};
}

// The section of a table within a table has both names: "check.clock".
void gather(const std::string& section, const toml::value& from, const std::string& file,
            std::vector<Placed>& found) {
  if (from.as_table().empty() && !section.empty()) {
    found.push_back(placed(section, "", from, file));
  }
  for (const auto& [whole_name, value] : from.as_table()) {
    auto name = whole_name.substr(0, limits::toml_name_bytes_max);
    std::ranges::replace(name, '\n', ' ');  // An error shows the name, and has one line.
    if (value.is_table()) {
      gather(section.empty() ? name : section + "." + name, value, file, found);
    } else {
      found.push_back(placed(section, name, value, file));
    }
  }
}

// "toml::parse_basic_string: invalid string format" → "invalid string format"
std::string without_function(std::string title) {
  if (title.starts_with("toml::")) title.erase(0, std::min(title.find(": ") + 2, title.size()));
  return title;
}

std::string first_line_of(const toml::error_info& error, const std::string& file) {
  auto line = file;
  std::string hint;
  if (!error.locations().empty()) {
    const auto& [location, what] = error.locations().front();
    line += ":" + std::to_string(location.first_line_number());
    hint = " (" + what + ")";
  }
  line += ": " + without_function(error.title()) + hint;
  return line.substr(0, line.find('\n'));
}

core::Result<toml::value> parse_toml(std::string_view text, const std::string& file) {
  STARLING_TRY(check_limits(text, file));
  try {
    auto parsed = toml::try_parse(std::vector<unsigned char>(text.begin(), text.end()), file);
    return std::move(parsed.unwrap());
  } catch (const toml::error_info& error) {
    return fail(Errc::bad_setting, first_line_of(error, file));
  } catch (const std::exception&) {
    return fail(Errc::bad_setting, file + ": not valid TOML");
  }
}

}

core::Result<std::vector<Assignment>> parse_file(std::string_view text, const std::string& file) {
  const auto parsed = STARLING_TRY(parse_toml(text, file));
  std::vector<Placed> found;
  gather("", parsed, file, found);
  std::ranges::sort(found, {}, [](const Placed& one) { return std::pair{one.line, one.column}; });
  std::vector<Assignment> assignments;
  for (auto& one : found) assignments.push_back(std::move(one.assignment));
  return assignments;
}

}
