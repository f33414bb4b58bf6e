#pragma once
// Declares the command groups. Each commands_GROUP.cc file contains one group's handlers, followed
// by their command table entries.

#include <vector>

#include "resp/dispatch/command.h"

namespace starling::resp::commands {

using Rows = std::vector<Command>;
using Group = Rows();
Group acl_rows, connection_rows, client_rows, string_rows, bit_rows, key_rows, scan_rows,
    transaction_rows, pubsub_rows, script_rows, server_rows, introspection_rows, starling_rows,
    membership_rows, why_rows, conflicts_rows, rescue_rows, past_rows, points_rows, anchors_rows,
    verify_rows, max_ttl_rows, votes_rows, satellites_rows, tracking_rows, topology_rows;
Group counter_rows, hash_rows, field_expiry_rows, set_rows, sorted_set_rows, range_rows,
    combine_rows, random_rows, element_scan_rows, copy_rows, geo_rows;
Group list_rows, pop_rows;
Group stream_rows, stream_read_rows, stream_group_rows;

// The handler of every subcommand HELP.
void container_help(Caller caller, const Request& request, Reply& reply);
void always_ok(Caller caller, const Request& request, Reply& reply);
// Runs SCAN or KEYS inside a script. The reply may be empty after a cache miss.
void scan_in_script(DataCall& call);

// Frequent flags and positions of keys.
inline constexpr Flags flags_reads = flag_readonly | flag_fast;
inline constexpr Flags flags_writes = flag_write | flag_denyoom;
inline constexpr Flags flags_decides = flag_write | flag_denyoom | flag_per_node;
inline constexpr Flags flags_amends =
    flag_write | flag_fast | flag_per_node | flag_rewrites | flag_elements;
inline constexpr Flags flags_anytime = flag_loading | flag_fast;
inline constexpr Flags flags_greets = flag_loading | flag_fast | flag_no_auth | flag_no_multi;
inline constexpr Flags flags_frames = flag_loading | flag_fast | flag_not_queued;
inline constexpr Flags flags_tells = flag_loading | flag_readonly;
inline constexpr Flags flags_steps = flag_no_multi;
inline constexpr Flags flags_administers = flag_admin | flag_operator | flags_steps;
inline constexpr Flags flags_listens =
    flag_loading | flag_no_multi | flag_listens | flag_subscribes;
inline constexpr Flags flags_publishes = flag_loading | flag_fast | flag_heads | flag_publishes;
inline constexpr Flags flags_scripts = flag_script | flag_per_node;
// Flags of commands on elements and shares.
inline constexpr Flags flags_looks = flag_readonly | flag_elements;
inline constexpr Flags flags_adds = flag_write | flag_denyoom | flag_elements;
inline constexpr Flags flags_stores = flags_adds | flag_per_node;
inline constexpr Flags flags_removes = flag_write | flag_elements;
inline constexpr Flags flags_takes = flags_removes | flag_per_node;

inline constexpr KeyPositions no_keys{};
inline constexpr KeyPositions one_key{1, 1, 1};
inline constexpr KeyPositions two_keys{1, 2, 1};
inline constexpr KeyPositions only_keys{1, -1, 1};
inline constexpr KeyPositions keys_and_values{1, -1, 2};
inline constexpr KeyPositions after_subcommand{2, 2, 1};
inline constexpr KeyPositions counted_keys{.count_at = 1};
inline constexpr KeyPositions target_and_counted_keys{1, 1, 1, 2};
inline constexpr KeyPositions keys_and_timeout{1, -2, 1};
inline constexpr KeyPositions timeout_and_counted_keys{.count_at = 2};

// The row of a container's subcommand HELP.
inline Command help_row(std::string_view name, std::string_view group, std::string_view since,
                        Flags flags = flags_anytime) {
  return {name, 2, flags, no_keys, group, since, "Lists the subcommands.", container_help};
}

}
