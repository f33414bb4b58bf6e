#include "tools/starling/format/elements.h"

#include <fmt/core.h>

#include <algorithm>
#include <cstdlib>
#include <functional>

#include "tools/starling/format/entries.h"
#include "tools/starling/format/json.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

Json entry_json(const Element& entry) {
  auto fields = Json::array();
  const auto words = words_of_entry(entry);
  for (std::size_t at = 0; at + 1 < words.size(); at += 2) {
    put_bytes(fields.emplace_back(), "field", words[at]);
    put_bytes(fields.back(), "value", words[at + 1]);
  }
  return fields;
}

std::string record_part_text(const api::Key& subject) {
  const auto part = subject.share_of ? "increments of " + escaped(*subject.share_of)
                    : subject.ttl_of ? "TTL"
                                     : "";
  const auto& name = subject.element;
  const auto type = subject.key_type.value_or("");
  // Only operators are told the name.
  if (!name) return part.empty() ? "an element" : part;
  if (type == list_type.name) return "item " + escaped(*name);
  if (type == stream_type.name) return escaped(*name);
  const auto shown = shortened(*name, key_columns_max);
  const auto element = type == hash_type.name  ? "field " + shown
                       : type == set_type.name ? "member " + shown
                                               : "score of " + shown;
  return part.empty() ? element : element + ", " + part;
}

}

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
  std::vector<std::vector<std::string>> commands;
  for (const auto& element : part.elements) {
    if (part.type == &stream_type) {
      commands.push_back(stream_command(part.key, element));
      continue;
    }
    const auto& [name, value, ttl] = element;
    if (commands.empty()) commands.push_back({std::string{part.type->adds}, part.key});
    auto& adding = commands.front();
    if (part.type == &zset_type) adding.push_back(value);
    adding.push_back(part.type == &list_type ? value : name);
    if (part.type == &hash_type) adding.push_back(value);
    if (!ttl) continue;
    commands.push_back({"H" + expire, part.key, std::to_string(*ttl), "FIELDS", "1", name});
  }
  if (part.ttl) commands.push_back({expire, part.key, std::to_string(*part.ttl)});
  return commands;
}

void put_in_order(KeyPart& whole) {
  auto& elements = whole.elements;
  if (whole.type == &stream_type) return void(std::erase_if(elements, std::not_fn(is_entry)));
  if (whole.type == &list_type) {
    for (std::size_t at = 0; at < elements.size(); ++at) elements[at].name = std::to_string(at);
    return;
  }
  std::ranges::stable_sort(elements, {}, &Element::name);
  const auto repeated = std::ranges::unique(elements, {}, &Element::name);
  elements.erase(repeated.begin(), repeated.end());
  if (whole.type != &zset_type) return;
  std::ranges::stable_sort(
      elements, {}, [](const Element& one) { return std::strtod(one.value.c_str(), nullptr); });
}

std::string elements_json(const KeyPart& whole) {
  auto array = Json::array();
  for (const auto& element : whole.elements) {
    const auto& [name, value, ttl] = element;
    auto object = Json::object();
    if (whole.type != &list_type) put_bytes(object, std::string{whole.type->element}, name);
    if (whole.type == &stream_type) {
      object["fields"] = entry_json(element);
    } else if (!whole.type->value.empty()) {
      put_bytes(object, std::string{whole.type->value}, value);
    }
    if (ttl) object["expiry"] = *ttl;
    array.push_back(std::move(object));
  }
  return array.dump();
}

bool is_whole_key(const api::Key& subject) { return !subject.key_type && !subject.ttl_of; }

std::string with_element(const std::string& key, const api::Key& subject) {
  return is_whole_key(subject) ? key : fmt::format("{} ({})", key, record_part_text(subject));
}

std::vector<std::string> with_element_columns(std::vector<std::string> row,
                                              const api::Key& subject) {
  if (is_whole_key(subject)) return row;
  row.insert(row.end(),
             {subject.ttl_of ? "ttl" : escaped(*subject.key_type),
              escaped(subject.element.value_or("")), escaped(subject.share_of.value_or(""))});
  return row;
}

}
