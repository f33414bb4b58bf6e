#pragma once
// Finds the commands that turn the elements of one key into those of another.
//
//   hash, set, sorted set   writes the elements that differ, then removes the surplus ones
//   list                    keeps a range, replaces items within it, and trims and extends its ends
//   stream                  removes and appends entries, and recreates the groups that differ

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "tools/starling/copy/whole_key.h"

namespace starling::cli {

// A relative TTL goes stale while its key is queued, so a WholeKey stores deadlines instead: in
// Unix time for absolute TTLs, and on this host's steady clock for relative ones.
struct Deadlines {
  using Time = std::optional<std::uint64_t>;
  TtlForm form = TtlForm::absolute;

  std::uint64_t now() const;
  Time from_ttl(Time ttl) const;
  Time to_ttl(Time deadline) const;
  KeyPart to_ttls(KeyPart part) const;
  void add(KeyPart part, WholeKey& whole) const;
  // Relative TTLs are never read at the same moment, so they may differ slightly.
  bool are_equal(Time a, Time b) const;
};
inline constexpr std::uint64_t deadline_tolerance_ms = 1000;

// Commands that belong in one transaction. They stay within the limits of a KeyPart.
struct PatchStep {
  std::vector<std::vector<std::string>> commands;
  std::size_t elements = 1;  // How many they change.
};
using TakeStep = std::function<Outcome<void>(PatchStep)>;

// Both keys have the same name and type. No step leaves the key empty, which would remove its TTL.
// Returns false, without any step, if the key should be rewritten instead.
Outcome<bool> patch_elements(WholeKey& held, WholeKey& wanted, Deadlines deadlines,
                             const TakeStep& take);

}
