#pragma once
// A key and one version of its record, as reported for a conflict or a rescued record.

#include <cstdint>
#include <string>

#include "tools/starling/format/elements.h"

namespace starling::cli {

struct KeptKey {
  std::string space{};  // See space_field.
  std::string key;
  ElementName element{};
};

struct Side {
  std::string hlc;  // "<milliseconds>+<logical>"
  std::string origin;
  std::uint64_t age_ms = 0;
  std::uint64_t bytes = 0;
  bool is_tombstone = false;
  std::uint64_t expiry_ms = 0;  // 0: never.
  bool is_ttl_only = false;     // A TTL record. Its tombstone means that there is no TTL.

  // What a tombstone stands for, such as "deleted"; empty for a value.
  std::string tombstone_text() const {
    if (!is_tombstone) return "";
    return is_ttl_only ? "no TTL" : "deleted";
  }
};

}
