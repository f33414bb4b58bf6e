#pragma once
// The plan of a run: parameters of the simulated world, and faults with their times. All of it is
// drawn from the seed before the run begins. `text` prints a plan for people.

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/time.h"
#include "history/limits.h"
#include "sim/profile.h"

namespace starling::sim {

enum class FaultKind {
  halves,      // Two groups are cut off from each other; `hosts` is one of them.
  isolation,   // One host is cut off from all others.
  one_way,     // Nothing from the first of `hosts` reaches the second; the other direction works.
  kill,        // The process dies; the disk keeps everything written.
  power_loss,  // The machine dies right after a reply; unsynced data may be lost.
  blackout,    // All machines lose power at the same moment.
  stop,        // A graceful stop.
  pause,       // The process is suspended and resumed later, as by SIGSTOP.
  clock_step,  // The wall clock jumps, and jumps back when the fault ends.
  slow_disk,   // Store operations take long, and the store refuses batches.
  freeze,      // The operator freezes the node, and thaws it when the fault ends.
  stuck_link,  // Frames between two hosts are delayed until the fault ends; datagrams pass.
  away,        // The process is down for most of the run; the disk keeps everything written.
  // ---- acts: what operators do to members and disks ---------------------------------------------
  forget,    // A host goes down, is forgotten on another host, and returns with its old store.
  put_back,  // An image of the disk is taken, and replaces the disk when the fault ends.
  restore,   // The same, but the host gets a new id, as with `starling backup restore`.
  wipe,      // A host goes down and returns with an empty disk.
  clone,     // The second of `hosts` starts with a copy of the first one's disk; both run.
  join,      // A new host starts with an empty disk.
  // ---- attackers: hosts that are no members, or no longer
  // ----------------------------------------
  stranger,  // A host without invitation sends recorded and changed packets.
  expel,     // A host is forgotten while it runs. It goes on, with a wrong clock.
  thief,  // The second of `hosts` runs with a copy of the first one's disk, whose key has changed.
  // ----------------------------------------------------------------------------------------------
  rot,           // The stored bytes of one key are corrupted, and the key is read.
  clocks_ahead,  // The clocks of `hosts` jump ahead together, and are set right one after another.
  no_datagrams,  // All datagrams from and to `hosts` are lost; links work.
  detour,        // The two `hosts` reach each other only through others.
  // ---- networks and disks as they are at the edge -----------------------------------------------
  other_addresses,  // `hosts` are without an address, and then have another one. They run on.
  late_addresses,   // `hosts` reboot, and their nodes start long before there is an address.
  thin_links,       // What `hosts` send and receive passes at 100 kbit/s.
  standing_queue,   // Another program fills the line of `hosts`: packets wait 2 s, one way.
  full_disks,       // The disks of all hosts have hardly any free space.
  // ---- the days of a small fleet, only in plans with a profile ----------------------------------
  idle,        // No client makes a call, so the horizon passes the last write.
  night,       // `hosts` are switched off, and hours or weeks pass.
  wrong_date,  // The host boots with that date. NTP corrects it when the fault ends.
  suspend,     // The host sleeps for the first half of the fault, and wakes without a network.
  drift,       // The clock gains or loses time. NTP corrects it when the fault ends.
  closure,     // `hosts` are switched off, and no other fault starts them. Months pass meanwhile.
  // ---- acts that make two sites, which are joined again after the fault ------------------------
  mutual_forget,  // `hosts` and the others are cut off from each other, and forget each other.
  copied_image,   // The first of `hosts` runs apart on a copy of host 0, and invites the second.
  // ---- acts that only plans with a profile contain ----------------------------------------------
  leave,           // A new host joins. When the fault ends, it is removed as the manual describes.
  join_with_data,  // A new host runs a cluster of its own, and joins when the fault ends.
};
const char* name_of(FaultKind kind);
bool is_act(FaultKind kind);
bool is_attack(FaultKind kind);

// What an expelled host does with a modified daemon: see forger.h.
struct Forgery {
  // Who vouches for the accomplice.
  enum class Voucher {
    expelled,    // The expelled host, whose rosters name another inviter.
    invitation,  // The deceived member, for the invitation that the expelled host once used.
    token,       // The deceived member, for a token that the expelled host has added there.
  };
  // How the host makes others look as if they had heard of its expulsion.
  enum class Feint {
    none,
    mark,     // It lists the expulsion with a mark of its own, and remains a member.
    removal,  // It also lists itself as expelled.
  };

  // This member reaches only the expelled host for a while, and the operator does not reach it.
  std::size_t deceived = 0;
  core::Duration cut_off_for{};
  std::size_t accomplice = 0;  // A thief's host. It runs a node under one of the forged keys.
  Voucher voucher = Voucher::expelled;
  Feint feint = Feint::none;
  std::size_t new_ids = 0;  // Besides that of the accomplice.
  bool adds_token = false;
  bool replaces_key_of_member = false;
  bool replaces_key_of_receiver = false;
};

struct Fault {
  FaultKind kind;
  core::Duration from;  // Time since the start of the run.
  core::Duration lasts;
  std::vector<std::size_t> hosts;
  // For clock_step, wrong_date and expel: the size of the jump. For a crash: how far the clock is
  // set back at the restart.
  std::int64_t step_ms = 0;
  bool moves = false;      // The hosts return at other addresses.
  bool swap = false;       // These are the former addresses of each other.
  core::Duration skips{};  // For idle, night and suspend: time that passes without being simulated.
  std::int64_t drift_ppm = 0;
  bool is_noticed = false;  // For a copy of a disk: it fails the host check at its first start.
  std::optional<Forgery> forgery{};  // For expel, in at most one fault of a plan.
  bool hands_over = false;  // For closure: the hosts shut down cleanly. Otherwise they lose power.

  // Whether the fault model calls it an accident. Otherwise it is an ordinary fault.
  bool is_accident() const;
  // When the damage is done. That is the end of a fault which begins by preparing a disk.
  core::Duration strikes_at() const;
  core::Duration ends_at() const { return from + lasts; }
};

struct HistoryKnobs {
  bool is_on = false;
  std::optional<std::size_t> host_without{};
  std::uint64_t busy_rows = history::limits::busy_rows;
  std::uint64_t bytes_max = 256 << 20;
  std::size_t points = 0;
  std::int64_t later_ms = 0;  // Moves all clocks, so that a full hour or midnight lies in the run.
};

// The writes that would be durable ask for a second host.
struct PairKnobs {
  bool is_on = false;
  bool answers_alone = false;
  bool has_sites =
      false;  // Hosts alternate between two sites, and half of these writes ask for both.
};

// An application on each host creates and renews sessions, most of which expire within seconds.
struct SessionKnobs {
  core::Duration think_time{};
  std::size_t key_bytes = 0;  // Long keys make even the heads of dead records fill a disk.
  // Scales `keep_deletes_bytes` down like the disks, unless the window has a budget of its own.
  std::optional<std::uint64_t> budget_bytes{};
};

struct Knobs {
  std::uint64_t loss_per_1000 = 0;  // Of datagrams.
  std::uint64_t duplicates_per_1000 = 0;
  std::uint64_t late_per_1000 = 0;  // Duplicates that arrive at any later time in the run.
  core::Duration delay_min{};
  core::Duration delay_spread{};     // Added uniformly; more than zero reorders datagrams.
  core::Duration distance_spread{};  // Added uniformly, too, but drawn once for each pair of hosts.
  bool does_loss_delay_frames = false;  // TCP sends a lost packet again after its timeout.
  bool limits_handshakes = false;  // Dials back off, and hosts accept as few as the daemon does.
  std::size_t link_queue_bytes_max = 0;
  std::uint64_t misses_per_1000 = 0;
  std::uint64_t refusals_per_1000 = 0;
  core::Duration work_spread{};  // Longest time of a store operation.
  std::int64_t skew_ms = 0;      // Largest clock offset, in both directions.
  core::Duration think_time{};   // Average pause of a client between calls.
  std::size_t clients_per_host = 0;
  std::size_t keys = 0;
  std::size_t value_bytes_max = SIZE_MAX;
  std::uint64_t erases_per_100 = 15;    // Of a client's calls.
  std::uint64_t expiring_per_100 = 10;  // Of its writes.
  std::uint64_t horizon_step_seconds = 30;
  std::size_t recent_records_bytes = 0;
  core::Duration typed_think_time{};  // Of the clients that use typed keys; zero: there are none.
  HistoryKnobs history{};
  PairKnobs pairs{};
  std::optional<SessionKnobs> sessions{};
  // A few hundred records are enough for streams, and to fill the filter of stored keys.
  bool has_streams = false;
  // Host i is on the LAN i % lans. Links between LANs are metered, whatever their delay.
  std::size_t lans = 1;
  core::Duration forget_after{};
  bool removes_automatically = true;
  core::Duration keep_deletes{};
  std::optional<std::uint64_t> keep_deletes_bytes{};  // None: the default, which no run reaches.

  std::optional<std::uint64_t> budget_bytes() const {
    return keep_deletes_bytes || !sessions ? keep_deletes_bytes : sessions->budget_bytes;
  }
};

// The tombstone window of a plan.
enum class Window {
  none,
  brief,  // A few seconds, or a budget of a few records.
  ample,  // Longer than all faults, and than the recovery from them.
};
inline constexpr Window windows[] = {Window::none, Window::brief, Window::ample};
// The argument of --window.
std::string_view name_of(Window window);

struct PlanOptions {
  std::uint64_t seed = 1;
  std::size_t hosts = 0;          // 0: drawn from the range below.
  core::Duration fault_period{};  // Duration of the phase with faults; zero: drawn.
  std::size_t hosts_min = 2;
  std::size_t hosts_max = 9;
  bool is_steady = false;
  bool is_star = false;
  bool has_history = false;    // Its batches shift the timing, so a seed has another run with it.
  bool has_pairs = false;      // Likewise.
  bool has_streams = false;    // Likewise.
  bool is_metered = false;     // Some or all links are.
  bool has_roles = false;      // See Plan. Ignored if some hosts cannot dial each other.
  bool has_dead_data = false;  // A plan with a profile may get sessions, small disks and a closure.
  std::size_t satellites = 0;
  // None: a mixed plan, with any number of accidents. Tests pin the seeds of such plans.
  std::optional<Profile> profile{};
  std::optional<Window> window = Window::none;  // Without a value, it is drawn.
};

// Clients go on writing after the faults, and the hosts must make progress meanwhile.
struct SteadyWrites {
  std::size_t writer = 0;  // Overwrites some keys without pause, from the start.
  std::size_t keys = 0;
  core::Duration pause{};
  std::optional<std::size_t> narrow{};    // This host has 100 kbit/s until the writes end.
  std::optional<std::size_t> deprived{};  // For a while one record reaches this host only damaged.
};

// The date at the start of the timeline.
inline constexpr std::int64_t wall_begin_ms = 1'700'000'000'000;

// Skipped time alone removes no member: the others must also run for a while without it. This
// leaves time for that, and for the purge that follows.
inline constexpr core::Duration automatic_removal_within = std::chrono::minutes{4};

// Larger clusters run only as scenes.
inline constexpr std::size_t plan_hosts_max = 200;

struct Plan {
  std::uint64_t seed = 1;
  std::optional<Profile> profile;  // None: all checks apply, and all exemptions are allowed.
  std::size_t hosts = 3;
  std::size_t spares = 0;      // Further hosts, started when an act needs one.
  std::size_t thieves = 0;     // Hosts of attackers, numbered after the spares.
  std::size_t satellites = 0;  // They draw their own faults: see satellite_run.h.
  core::Duration fault_period{};
  bool is_calm = false;        // No faults: then no repair may be needed.
  bool changes_keys = true;    // Each host changes its key now and then.
  bool is_star = false;        // Hosts 0 and 1 are offices; the others form sites behind routers.
  bool has_dead_data = false;  // As in PlanOptions.
  Knobs knobs;
  std::map<std::size_t, std::uint64_t> small_disks;  // Their sizes, by host. The live data fits.
  std::optional<SteadyWrites> steady;
  std::vector<Fault> faults;  // By start time; all end within `fault_period`.
  // Routers and firewalls are no faults: they stay after `fault_period`, and the hosts must agree.
  std::map<std::size_t, std::size_t> sites;  // In a star: the first host of each host's site.
  bool has_roles = false;            // Host 0 is configured as a hub, and all others as spokes.
  std::set<std::size_t> behind_nat;  // All know the same address of themselves.
  std::set<std::pair<std::size_t, std::size_t>> shut;  // The first host cannot dial the second one.

  bool has(FaultKind kind) const;
  bool may_run_out_of_space() const { return !small_disks.empty() || has(FaultKind::full_disks); }
  // A window of this length outlasts the faults, and the recovery from them.
  core::Duration ample_window() const;
  Window window() const;
  // The horizon must stay this far behind the present. Zero if a budget or a disk may run out.
  core::Duration window_min() const;
  // Whether every accident must heal like a partition.
  bool is_within_window() const;
  // Whether every other host can dial this one.
  bool is_open_to_all(std::size_t host) const;
  // In an ordinary plan with routers: the host that founds the cluster and keeps its address.
  std::optional<std::size_t> fixed_hub() const;
  // In a calm cluster all hosts have joined by then.
  core::Duration settled_after() const;
  std::string text() const;
  // The command line that draws this plan, apart from --seconds.
  std::string command() const;
};

Plan make_plan(const PlanOptions& options);

}
