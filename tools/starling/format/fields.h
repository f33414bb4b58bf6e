#pragma once
// Reads fields from a node's JSON replies. A field that is missing or has the wrong type reads as
// empty. Include this only from source files, because the JSON library is slow to compile.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "api/json.h"
#include "tools/starling/format/elements.h"
#include "tools/starling/format/failure.h"
#include "tools/starling/format/side.h"

namespace starling::cli {

using api::Json;
using api::parse_json;

// Returns null if the field is missing, or if `object` is not an object.
const Json& part(const Json& object, const char* name);
std::string text_field(const Json& object, const char* name);
std::uint64_t number_field(const Json& object, const char* name);
bool is_true(const Json& object, const char* name);
// 0.99 → "99.0 %"; "?" if `share` is not a number.
std::string share_text(const Json& share);
// The score under a specification: "75.0 % (incomplete)".
std::string score_text(const Json& standing);
// Sets `name`, or `<name>_b64` if `bytes` are not UTF-8.
void put_bytes(Json& object, const std::string& name, std::string_view bytes);
// The bytes that put_bytes has set; none if they are missing or the base64 is invalid.
std::optional<std::string> bytes_field(const Json& object, const std::string& name);
std::optional<std::string> key_field(const Json& object);
// The key's space, such as "db1" or "documents"; empty for database 0.
std::string space_field(const Json& object);
// The element or share that a report is about.
ElementName element_field(const Json& object);
// The key of a conflict or a rescued record; none if `object` is not of this `type`.
std::optional<KeptKey> kept_key_field(const Json& object, std::string_view type);
// One side of a conflict, or one version of a rescued record.
std::optional<Side> side_field(const Json& object, const char* name);

}
