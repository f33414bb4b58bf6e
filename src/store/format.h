#pragma once
// The version of the store's layout. A store of the previous release gets this version when it is
// opened, so that the previous release refuses it from then on. Any other version is refused.

#include <algorithm>
#include <string>
#include <string_view>

#include "core/result.h"

namespace starling::store {

// The key in the column family `meta` that holds the version.
inline constexpr std::string_view format_key = "format";
// The file in the store's directory that repeats the version, in case damage hides that key.
inline constexpr std::string_view format_file = "FORMAT";
inline constexpr std::string_view format_version = "13";
// That of release 0.4. Format 13 only adds to it, so nothing needs to be converted.
inline constexpr std::string_view previous_format_version = "12";

// Fails with `format_unknown` unless `found`, the version of the store at `path`, is
// one of these two. The error names both versions and tells the operator how to move the data.
inline core::Result<void> check_format_version(const std::string& path, std::string_view found) {
  if (found == format_version || found == previous_format_version) return {};
  const auto is_digit = [](char byte) { return '0' <= byte && byte <= '9'; };
  const bool is_number = found.size() <= 9 && std::ranges::all_of(found, is_digit);
  return core::fail(
      core::Errc::format_unknown,
      "the store at " + path + " has format " + std::string{is_number ? found : "(unreadable)"} +
          "; this version of starlingd supports format " + std::string{format_version} +
          ". To keep its data, start the version that wrote it and run `starling export FILE`; "
          "then start this version with an empty directory and run `starling kv import FILE`. See "
          "operations/upgrade.md in the manual");
}

}
