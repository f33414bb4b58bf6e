#pragma once
// The input for every metric in the catalogue: the node's status plus the daemon's own
// measurements. Populated by app/.

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/ids.h"
#include "core/key.h"
#include "core/time.h"
#include "node/api/status.h"
#include "pacing/traffic.h"
#include "policy/anchors.h"
#include "policy/compliance.h"
#include "policy/precedent.h"
#include "reports/satellites/fleet.h"
#include "satellite/connection_status.h"

namespace starling::policy {
struct Outlook;
}

namespace starling::reports {

using pacing::Traffic;

struct LinkCost {
  Traffic traffic{};        // IP packets, over all connections and datagrams.
  bool is_metered = false;  // If disconnected, refers to the last link.
  std::optional<std::uint64_t> monthly_bytes{};
  core::Duration observed{};  // The period on which `monthly_bytes` is based.
};

// Numbers by name, where the names are known only at run time: settings, or reasons of errors.
using Named = std::vector<std::pair<std::string, std::uint64_t>>;

// The decision that this node follows, and the weights of its voters.
struct VoterMetrics {
  std::uint64_t decision = 0;
  std::uint64_t alive = 0;
  std::uint64_t total = 0;
  std::uint64_t needed = 0;
  std::uint64_t lost_keys = 0;   // Voters whose key no member has any more.
  std::uint64_t untrusting = 0;  // Members that are not known to trust a decision.
  std::uint64_t records_ignored = 0;
};

// The partners and the coherence of all members, from a survey.
struct FleetPairs {
  std::uint64_t members = 0;
  std::uint64_t answered = 0;  // The metrics below cover only these members.
  std::uint64_t with_partner = 0;
  std::uint64_t times_alone = 0;            // In 24 hours.
  std::optional<double> coherence_least{};  // 0 to 1. None: no client has written.
  std::optional<double> coherence_median{};
};

// Recent client commands that suggest a misconfigured job queue.
struct QueueUse {
  struct RefusedPop {
    std::string command;
    core::Space database;
    std::string key;  // May be truncated.
    core::Instant at;
  };
  std::optional<RefusedPop> refused{};         // The last one that the settings did not allow.
  std::optional<core::Instant> dramatiq_at{};  // The last push or pop on a key of that library.
};

// Measurements taken outside the node. Numbers are totals since startup unless marked as gauges.
struct Daemon {
  std::string version;
  std::string data_dir{};
  bool is_data_dir_exposed = false;  // To all users of the host.
  std::uint32_t user = 0;            // The id under which the daemon runs.
  bool is_restored = false;          // From a backup, and it has not joined its cluster yet.

  std::uint64_t clients = 0;              // Gauge.
  std::uint64_t client_buffer_bytes = 0;  // Gauge.
  std::uint64_t connections = 0;
  std::uint64_t commands = 0;
  Traffic client_bytes;
  Named rejected;     // Commands, connections and messages, by reason.
  Named unsupported;  // Commands that this node does not have, and has refused in the last hour.
  QueueUse queues{};
  std::string member_for_refused_pop{};     // It may pop that key. Empty: none may.
  std::vector<std::string> pop_overlaps{};  // Members that may pop the same keys as another one.
  std::uint64_t http_refused = 0;
  // When the certificate shown to clients expires; none if there is no certificate.
  std::optional<core::WallTime> certificate_ends;
  std::string uncertified_address;  // An address that the node's own certificate does not name.

  Traffic peer_bytes;     // Over TCP and UDP.
  Traffic metered_bytes;  // IP packets on metered links.
  std::map<core::NodeId, LinkCost> link_costs;
  std::uint64_t link_queue_bytes = 0;                  // Gauge.
  std::map<core::NodeId, core::Duration> round_trips;  // The current round-trip time of each link.
  std::map<std::string, std::string> proxy_errors{};   // By destination address.
  std::optional<satellite::ConnectionStatus> upstream{};  // None on a member.
  std::uint64_t dropped_queue_full = 0;
  std::uint64_t dropped_no_link = 0;
  // Connections and messages on the peer port that were refused, by reason.
  std::uint64_t foreign_cluster = 0;
  std::uint64_t foreign_malformed = 0;
  std::uint64_t foreign_own_id = 0;
  std::uint64_t foreign_silent = 0;
  std::uint64_t foreign_overload = 0;
  std::uint64_t foreign_tls = 0;
  std::uint64_t foreign_key = 0;
  std::uint64_t foreign_forgotten = 0;
  std::uint64_t foreign_pass = 0;

  // The lowest score of this node under any specification, 0 to 1. None: it follows none.
  std::optional<double> rules_score;
  std::optional<policy::AnchorMetrics> anchors;      // None: this node follows no [anchors].
  std::optional<VoterMetrics> voters;                // None: this node trusts no decision.
  std::map<policy::Check, policy::Measured> checks;  // Those that the node cannot measure itself.

  std::optional<SatelliteMetrics> satellites;  // None: this is no member of a cluster that has any.
  std::optional<FleetPairs> pairs;  // None: pairs are not in use, or nobody has looked lately.

  std::uint64_t store_stalls = 0;
  std::uint64_t store_cache_bytes = 0;    // Gauge; includes the memtables.
  std::uint64_t memtable_bytes = 0;       // Gauge.
  std::uint64_t files_in_quarantine = 0;  // Gauge.

  std::uint64_t resident_bytes = 0;            // Gauge.
  std::uint64_t memory_bytes = 0;              // Gauge: the setting memory.
  Named memory_parts;                          // Gauge: the budget of each part, in bytes.
  std::optional<core::Duration> longest_turn;  // Of the event loop, since the previous scrape.
  std::uint64_t log_lines_dropped = 0;

  const policy::Outlook* outlook = nullptr;        // Valid until the next turn of the loop.
  const policy::Precedents* precedents = nullptr;  // Likewise.
  bool is_repair_rate_set = false;
  bool is_repair_slowed = false;                 // By a correction.
  std::optional<core::Duration> turn_in_repair;  // The last measurement for the repair rate.
};

struct Measurements {
  node::Status node;
  Daemon daemon;

  bool is_satellite() const { return node.satellite && daemon.upstream; }

  // The input of policy::judge. The result refers to this object, which must outlive it.
  policy::Facts facts(core::WallTime now) const {
    return {.node = node,
            .now = now,
            .resident_bytes = daemon.resident_bytes,
            .memory_bytes = daemon.memory_bytes,
            .given = daemon.checks};
  }
};

}
