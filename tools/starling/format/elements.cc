#include "tools/starling/format/elements.h"

#include <algorithm>
#include <cstdlib>

#include "tools/starling/format/fields.h"
#include "tools/starling/format/text.h"

namespace starling::cli {

const CollectionType* collection_type(std::string_view name) {
  for (const auto* type : collection_types) {
    if (type->name == name) return type;
  }
  return nullptr;
}

std::size_t KeyPart::bytes() const {
  auto sum = key.size();
  for (const auto& element : elements) sum += element.name.size() + element.value.size();
  return sum;
}

std::vector<std::vector<std::string>> commands_of(const KeyPart& part, TtlForm ttl_form) {
  const std::string expire = ttl_form == TtlForm::absolute ? "PEXPIREAT" : "PEXPIRE";
  std::vector<std::vector<std::string>> commands{{std::string{part.type->adds}, part.key}};
  for (const auto& [name, value, ttl] : part.elements) {
    auto& adding = commands.front();
    if (part.type == &zset_type) adding.push_back(value);
    adding.push_back(name);
    if (part.type == &hash_type) adding.push_back(value);
    if (!ttl) continue;
    commands.push_back({"H" + expire, part.key, std::to_string(*ttl), "FIELDS", "1", name});
  }
  if (part.ttl) commands.push_back({expire, part.key, std::to_string(*part.ttl)});
  return commands;
}

void put_in_order(KeyPart& whole) {
  auto& elements = whole.elements;
  std::ranges::stable_sort(elements, {}, &Element::name);
  const auto repeated = std::ranges::unique(elements, {}, &Element::name);
  elements.erase(repeated.begin(), repeated.end());
  if (whole.type != &zset_type) return;
  std::ranges::stable_sort(
      elements, {}, [](const Element& one) { return std::strtod(one.value.c_str(), nullptr); });
}

std::string elements_json(const KeyPart& whole) {
  auto array = Json::array();
  for (const auto& [name, value, ttl] : whole.elements) {
    auto object = Json::object();
    put_bytes(object, std::string{whole.type->element}, name);
    if (!whole.type->value.empty()) put_bytes(object, std::string{whole.type->value}, value);
    if (ttl) object["expiry"] = *ttl;
    array.push_back(std::move(object));
  }
  return array.dump();
}

std::string ElementName::text() const {
  const auto part = !share_of.empty() ? "increments of " + escaped(share_of)
                    : ttl_of.empty()  ? ""
                                      : "TTL";
  if (!name) return part;
  const auto shown = shortened(*name, key_columns_max);
  const auto element = type == hash_type.name  ? "field " + shown
                       : type == set_type.name ? "member " + shown
                                               : "score of " + shown;
  return part.empty() ? element : element + ", " + part;
}

std::string ElementName::behind(const std::string& key) const {
  return is_of_key() ? key : key + " (" + text() + ")";
}

std::vector<std::string> ElementName::added_to(std::vector<std::string> row) const {
  if (is_of_key()) return row;
  row.insert(row.end(), {ttl_of.empty() ? escaped(type) : "ttl", escaped(name.value_or("")),
                         escaped(share_of)});
  return row;
}

}
