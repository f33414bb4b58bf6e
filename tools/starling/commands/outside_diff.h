#pragma once
// Compares the node with something outside the cluster: a Redis server, another cluster, an export
// file or a backup. These share no stamps with the node, so both sides are read as a client would
// read them.
//
//   list the keys of both sides ─▶ sort ─▶ read and compare in batches ─▶ equal
//                                            ▲       │ differs
//                                            └─ 1 s ─┴─▶ reported once the difference repeats

#include <string>

#include "tools/starling/client/roster.h"
#include "tools/starling/commands/commands.h"

namespace starling::cli {

struct Diff {
  std::vector<std::string> sides;  // One member: compare this node with it. Two: A and B.
  bool is_with_all = false;
  bool is_stat = false;
  bool has_values = false;
  std::vector<std::string> prefixes;  // With Access::database, these two make a KeyFilter.
  std::vector<std::string> excluded;
  std::optional<std::size_t> keys_max;
  std::optional<Milliseconds> ttl_tolerance{};  // These two are for a side that is no member.
  std::string certificate_file = system_certificates;
};

// Returns true if either side is a URL or a path. Member names take precedence over file names.
bool has_outside_side(const Diff& command, const Roster& roster);
Outcome<Exit> run_outside_diff(const Diff& command, const Roster& roster, Context context);

// Returns the diff command to suggest for this URL or path. It never includes the password.
std::string outside_diff_command(const std::string& side, const std::string& certificate_file);

}
