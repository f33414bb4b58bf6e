#pragma once
// Converts the structs of the operator API to JSON and back; see `fields.h`. Include this in
// sources only, because the JSON library is slow to compile.
//
// Decoding tolerates other releases. It ignores unknown fields, and a field that is missing or has
// another type keeps its default. An element of another type is dropped from its array.

#include <concepts>
#include <cstdint>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "api/fields.h"

namespace starling::api {

using Json = nlohmann::ordered_json;

// The JSON text on one line. Bytes that are not UTF-8 are replaced.
std::string dump(const Json& json);
// Returns a discarded value if `text` is not JSON, or is deeper or wider than any report.
Json parse_json(std::string_view text);
// Sets `name`, or `<name>_b64` if `bytes` are not UTF-8.
void put_bytes(Json& object, const std::string& name, std::string_view bytes);

template <typename T>
Json encode(const T& value);
// None if `json` has another type than T.
template <typename T>
std::optional<T> decode(const Json& json);

template <typename T>
std::string to_line(const T& report) {
  return dump(encode(report));
}

template <typename T>
std::optional<T> parse(std::string_view line) {
  return decode<T>(parse_json(line));
}

// For a reply that mixes several kinds of lines. None unless `json` has the same `type` field as T.
template <typename T>
std::optional<T> decode_line(const Json& json) {
  const auto type = json.find("type");
  if (type == json.end() || *type != T{}.type) return std::nullopt;
  return decode<T>(json);
}

namespace detail {

template <typename T, template <typename...> typename Template>
inline constexpr bool is_a = false;
template <template <typename...> typename Template, typename... Arguments>
inline constexpr bool is_a<Template<Arguments...>, Template> = true;

// Decodes into `value`, which compiles faster than returning an optional for each struct. If `json`
// has another type, an optional becomes empty; any other `value` is kept, and the result is false.
template <typename T>
bool read(const Json& json, T& value);

// All these functions remove the first name from a list such as "id, name, default_".
std::string take_name(std::string_view& names);
void add_field(Json& object, std::string_view& names, Json&& value);
const Json* find_field(const Json& object, std::string_view& names);  // Null if it is missing.
void put_field(Json& object, std::string_view& names, const Binary& field);
void get_field(const Json& object, std::string_view& names, Binary& field);

template <typename T>
void put_field(Json& object, std::string_view& names, const T& field) {
  if constexpr (is_a<T, Flat>) {
    take_name(names);
    if (!field.is_omitted) object.update(encode(field));
  } else if constexpr (is_a<T, Omittable>) {
    if (field) return add_field(object, names, encode(*field));
    take_name(names);
  } else {
    add_field(object, names, encode(field));
  }
}

template <typename T>
void get_field(const Json& object, std::string_view& names, T& field) {
  const auto* const found = find_field(object, names);
  if constexpr (is_a<T, Flat>) {
    field.is_omitted = !read(object, field);
  } else if (found != nullptr) {
    read(*found, field);
  }
}

template <typename... Alternatives>
bool read_alternative(const Json& json, std::variant<Alternatives...>& variant) {
  const auto keep = [&](auto value) {
    if (value) variant = *std::move(value);
    return value.has_value();
  };
  return (keep(decode<Alternatives>(json)) || ...);
}

template <typename T>
bool read(const Json& json, T& value) {
  if constexpr (std::same_as<T, bool>) {
    if (!json.is_boolean()) return false;
    value = json.get<bool>();
  } else if constexpr (std::integral<T>) {
    if (!json.is_number_integer()) return false;
    const bool fits = json.is_number_unsigned() ? std::in_range<T>(json.get<std::uint64_t>())
                                                : std::in_range<T>(json.get<std::int64_t>());
    if (!fits) return false;
    value = json.get<T>();
  } else if constexpr (std::same_as<T, double>) {
    if (!json.is_number()) return false;
    value = json.get<double>();
  } else if constexpr (std::same_as<T, std::string>) {
    if (!json.is_string()) return false;
    value = json.get_ref<const std::string&>();
  } else if constexpr (std::same_as<T, std::monostate>) {
    return json.is_null();
  } else if constexpr (is_a<T, Code>) {
    return read(json, value.text);
  } else if constexpr (is_a<T, std::optional> || is_a<T, Omittable>) {
    if (!read(json, value.emplace())) value.reset();
  } else if constexpr (is_a<T, std::variant>) {
    return read_alternative(json, value);
  } else if constexpr (is_a<T, std::vector>) {
    if (!json.is_array()) return false;
    value.clear();
    for (const auto& element : json) {
      if (!read(element, value.emplace_back())) value.pop_back();
    }
  } else {
    if (!json.is_object()) return false;
    value.each_field(
        [&](std::string_view names, auto&... fields) { (get_field(json, names, fields), ...); });
    if constexpr (is_a<T, Verbatim>) value.json = dump(json);
  }
  return true;
}

}

template <typename T>
Json encode(const T& value) {
  if constexpr (std::is_arithmetic_v<T> || std::same_as<T, std::string>) {
    return value;
  } else if constexpr (std::same_as<T, std::monostate>) {
    return nullptr;
  } else if constexpr (detail::is_a<T, Code>) {
    return value.text;
  } else if constexpr (detail::is_a<T, std::optional>) {
    return value ? encode(*value) : Json();
  } else if constexpr (detail::is_a<T, std::variant>) {
    return std::visit([](const auto& held) { return encode(held); }, value);
  } else if constexpr (detail::is_a<T, std::vector>) {
    auto array = Json::array();
    for (const auto& element : value) array.push_back(encode(element));
    return array;
  } else {
    auto object = Json::object();
    value.each_field([&](std::string_view names, const auto&... fields) {
      // An object that grows copies all its members.
      object.get_ref<Json::object_t&>().reserve(sizeof...(fields));
      (detail::put_field(object, names, fields), ...);
    });
    return object;
  }
}

template <typename T>
std::optional<T> decode(const Json& json) {
  std::optional<T> value;
  detail::read(json, value);
  return value;
}

}
