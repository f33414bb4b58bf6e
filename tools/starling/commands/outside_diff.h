#pragma once
// diff with a side that is no member: a Redis server, another cluster, an export file or a backup.
// These share no stamps with the node, so this program reads both sides as a client does.
//
//   list the keys of both sides ─▶ sort ─▶ read and compare in batches ─▶ equal
//                                            ▲       │ differs
//                                            └─ 1 s ─┴─▶ reported if it differed alike before

#include <string>

#include "tools/starling/client/roster.h"
#include "tools/starling/commands/invocation.h"

namespace starling::cli {

// Whether the command names a URL or a path. The name of a member goes before that of a file.
bool has_outside_side(const Diff& command, const Roster& roster);
Outcome<Exit> run_outside_diff(const Diff& command, const Roster& roster, Context context);

// The command that compares the node with this URL or path, for advice. It has no password.
std::string outside_diff_command(const std::string& side, const std::string& certificate_file);

}
