#pragma once
// Verifies a file of evidence. It shares no code with the daemon that makes the file, and trusts no
// byte of it. Pure.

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
  std::uint64_t items = 0;  // All that there were under the prefix.
  std::uint64_t with_value = 0;
  std::set<std::string> keys;     // These have signed the hour.
  std::set<std::string> anchors;  // Each of these hashes depends on the items.
  std::uint64_t last_hour_ms = 0;
  std::string last_anchor;
  std::string last_key;  // Its signer. Keys change, so anybody can add to a chain.
};

// The line that ends a file with these lines. It finds changes that alter no statement.
std::string end_of_evidence(std::string_view lines);

// The error names the first thing that is wrong.
Outcome<Proven> verify_evidence(std::string_view file);

}
