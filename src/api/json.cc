#include "api/json.h"

#include <algorithm>

#include "text/encoding.h"

namespace starling::api {

std::string dump(const Json& json) {
  return json.dump(-1, ' ', false, Json::error_handler_t::replace);
}

Json parse_json(std::string_view text) {
  constexpr std::size_t depth_max = 64;  // Copying or printing a value calls itself for each level.
  constexpr int names_max = 8192;        // Parsing an object with n names takes n² steps.
  std::vector<int> names{0};             // For each open level.
  bool is_quoted = false;
  for (std::size_t at = 0; at < text.size(); ++at) {
    const char byte = text[at];
    if (byte == '\\') ++at;
    if (byte == '"') is_quoted = !is_quoted;
    if (is_quoted) continue;
    if (byte == ':') ++names.back();
    if (byte == '[' || byte == '{') names.push_back(0);
    if (byte == ']' || byte == '}') names.pop_back();
    if (names.empty() || names.size() > depth_max || names.back() > names_max)
      return Json(Json::value_t::discarded);
  }
  return Json::parse(text, nullptr, false);
}

void put_bytes(Json& object, const std::string& name, std::string_view bytes) {
  if (text::is_utf8(bytes)) {
    object[name] = bytes;
  } else {
    object[name + "_b64"] = text::to_base64(bytes);
  }
}

namespace detail {

std::string take_name(std::string_view& names) {
  auto name = names.substr(0, names.find(','));
  names.remove_prefix(std::min(names.find_first_not_of(", ", name.size()), names.size()));
  if (name.ends_with('_')) name.remove_suffix(1);
  return std::string{name};
}

void add_field(Json& object, std::string_view& names, Json&& value) {
  object[take_name(names)] = std::move(value);
}

const Json* find_field(const Json& object, std::string_view& names) {
  const auto found = object.find(take_name(names));
  return found == object.end() ? nullptr : &*found;
}

void put_field(Json& object, std::string_view& names, const Binary& field) {
  const auto name = take_name(names);
  if (!field) return;
  if (!field.prefers_base64) return put_bytes(object, name, *field);
  object[name + "_b64"] = text::to_base64(*field);
}

void get_field(const Json& object, std::string_view& names, Binary& field) {
  const auto name = take_name(names);
  if (const auto plain = object.find(name); plain != object.end()) {
    field = decode<std::string>(*plain);
  } else if (const auto encoded = object.find(name + "_b64"); encoded != object.end()) {
    field = decode<std::string>(*encoded).and_then(text::from_base64);
  }
}

}

}
