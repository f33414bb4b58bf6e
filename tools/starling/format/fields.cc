#include "tools/starling/format/fields.h"

#include <algorithm>
#include <vector>

#include "text/encoding.h"
#include "tools/starling/format/text.h"

namespace starling::cli {

const Json& part(const Json& object, const char* name) {
  static const Json nothing;
  const auto found = object.is_object() ? object.find(name) : object.end();
  return found == object.end() ? nothing : *found;
}

std::string text_field(const Json& object, const char* name) {
  const auto found = object.find(name);
  return found != object.end() && found->is_string() ? found->get<std::string>() : std::string{};
}

std::uint64_t number_field(const Json& object, const char* name) {
  const auto found = object.find(name);
  return found != object.end() && found->is_number_unsigned() ? found->get<std::uint64_t>() : 0;
}

bool is_true(const Json& object, const char* name) {
  const auto found = object.find(name);
  return found != object.end() && found->is_boolean() && found->get<bool>();
}

std::string score_text(const Json& standing) {
  return share_text(part(standing, "score")) +
         (is_true(standing, "incomplete") ? " (incomplete)" : "");
}

std::string share_text(const Json& share) {
  if (!share.is_number()) return "?";
  const auto per_thousand =
      static_cast<int>(std::clamp(share.get<double>(), 0.0, 1.0) * 1000 + 0.5);
  return std::to_string(per_thousand / 10) + "." + std::to_string(per_thousand % 10) + " %";
}

void put_bytes(Json& object, const std::string& name, std::string_view bytes) {
  if (text::is_utf8(bytes)) {
    object[name] = bytes;
  } else {
    object[name + "_b64"] = text::to_base64(bytes);
  }
}

std::optional<std::string> bytes_field(const Json& object, const std::string& name) {
  if (object.contains(name)) return text_field(object, name.c_str());
  const auto encoded = name + "_b64";
  if (!object.contains(encoded)) return std::nullopt;
  return text::from_base64(text_field(object, encoded.c_str()));
}

std::optional<std::string> key_field(const Json& object) { return bytes_field(object, "key"); }

std::string space_field(const Json& object) { return text_field(object, "space"); }

ElementName element_field(const Json& object) {
  return {text_field(object, "key_type"), bytes_field(object, "element"),
          text_field(object, "share_of"), text_field(object, "ttl_of")};
}

std::optional<KeptKey> kept_key_field(const Json& object, std::string_view type) {
  auto key =
      object.is_object() && text_field(object, "type") == type ? key_field(object) : std::nullopt;
  if (!key) return std::nullopt;
  return KeptKey{space_field(object), *std::move(key), element_field(object)};
}

std::optional<Side> side_field(const Json& object, const char* name) {
  const auto found = object.find(name);
  if (found == object.end() || !found->is_object()) return std::nullopt;
  return Side{.hlc = text_field(*found, "hlc"),
              .origin = text_field(*found, "origin"),
              .age_ms = number_field(*found, "age_ms"),
              .bytes = number_field(*found, "bytes"),
              .is_tombstone = is_true(*found, "tombstone"),
              .expiry_ms = number_field(*found, "expiry"),
              .is_ttl_only = is_true(*found, "ttl_only")};
}

}
