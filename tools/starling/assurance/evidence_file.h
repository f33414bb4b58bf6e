#pragma once
// Verifies an evidence file, and treats all of its contents as untrusted. Apart from the layout of
// the lines, the verifier shares no code with the daemon that creates the file. Does no I/O.

#include <cstdint>
#include <set>
#include <string>
#include <string_view>

#include "tools/starling/format/failure.h"

namespace starling::cli {

struct Proven {
  std::string cluster;
  std::uint64_t hour_ms = 0;
  std::uint64_t database = 0;
  std::string prefix;
  std::uint64_t items = 0;  // Total number of items under the prefix.
  std::uint64_t with_value = 0;
  std::set<std::string> keys;     // Witness keys that signed the hour.
  std::set<std::string> anchors;  // Each of these hashes depends on the items.
  std::uint64_t last_hour_ms = 0;
  std::string last_anchor;
  std::string last_key;  // Signer of `last_anchor`. Keys rotate, so anyone can extend a chain.
};

// Returns the checksum line that follows `lines`. It detects edits that leave the signed data
// intact.
std::string end_of_evidence(std::string_view lines);

// On failure, reports the first problem found.
Outcome<Proven> verify_evidence(std::string_view file);

}
