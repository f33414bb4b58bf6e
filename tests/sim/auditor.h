#pragma once
// Keeps the books on what each host has stored, sent and confirmed, checks them against the
// promises, and finds the exemption for a violation.

#include <cstdint>
#include <map>
#include <set>
#include <vector>

#include "sim/bound_book.h"
#include "sim/checkers.h"
#include "sim/clients.h"
#include "sim/cluster.h"
#include "sim/conflict_book.h"
#include "sim/holdings.h"
#include "sim/incidents.h"
#include "sim/leaks.h"
#include "sim/logbook.h"
#include "sim/metadata_check.h"
#include "sim/network.h"
#include "sim/pair_book.h"
#include "sim/plan.h"
#include "sim/sibling_book.h"
#include "sim/stamp_book.h"
#include "sim/timeline.h"
#include "sim/typed_clients.h"
#include "sim/violation.h"

namespace starling::sim {

class Auditor {
 public:
  using TypedSnapshots = std::map<std::size_t, TypedClients::Snapshot>;
  Auditor(const Plan& plan, Timeline& timeline, Network& network, Clients& clients,
          TypedClients& typed, const Incidents& incidents, Logbook& logbook, Cluster& cluster);

  void on_synced(std::size_t host);
  void on_confirmed(std::size_t host, node::Ack ack, core::Hlc written);
  Holdings::Image held_by(std::size_t host) const;
  void forget_past(std::size_t host);
  bool is_absent(core::NodeId id) const { return holdings_.absent().contains(id); }
  bool is_late_writer(core::NodeId id) const { return holdings_.late_writers().contains(id); }
  Excuse excuse_for_new_id(std::size_t host, core::NodeId former) const;
  void excuse_lost_disk(std::size_t host, const Holdings::Versions& on_next_disk);
  void note_discarded_disk(std::size_t host);
  void excuse_purged(core::NodeId book);
  Excuse excuse_for_repair() const;
  bool may_change_ids() const;
  Excuse excuse_for_refusal(std::size_t host, node::Refusal why) const;
  void note_fork(std::size_t host);
  void begin_first_sync(std::size_t host);
  void check_first_sync_at_start(std::size_t host);
  void check_end_of_first_sync(std::size_t host);
  void note_set_aside(std::size_t host, const Contents& before);
  void read_rotten();
  void look_at_roots();
  void check_purges();
  void check_final_roots();
  void look_at_directories();
  TypedSnapshots read_typed_keys();
  void check_types(const TypedSnapshots& early);
  void check_writes();
  // Without the keys that have an unreadable record.
  Stored stored_on(std::size_t host);
  void on_started(std::size_t host);
  void check_roster_at_start(std::size_t host);
  // While the process still runs.
  void before_down(std::size_t host);
  // `left`: the number of batches that are still on its disk.
  void on_down(std::size_t host, std::uint64_t left, bool has_lost_power);
  void on_rot(std::size_t host, const core::Bytes& key, const core::Record& record);
  void check_sent(std::size_t host, const node::Frame& frame, core::BytesView bytes);
  void on_received(std::size_t to, const node::Frame& frame);
  void on_stored(std::size_t host, const ports::Batch& everything);
  // The exemptions at the end of the run depend on who was a member when.
  void note_final_roster();
  // Reports what the books have found, and fills in the statistics.
  void finish_audit();
  bool is_audited() const { return is_audited_; }
  void reset_repairs() { has_repaired_values_ = false; }
  void on_new_id(std::size_t host, core::NodeId former_book);
  void on_unnoticed_copy(std::size_t host);
  // The operator has declared the host complete.
  void on_adopted(std::size_t host);

  Holdings& holdings() { return holdings_; }
  const Holdings& holdings() const { return holdings_; }
  Leaks& leaks() { return leaks_; }
  core::Hlc latest_time() const { return latest_time_; }

 private:
  void note_removals(const ports::Batch& changes);
  // Call it when the host leaves, and at the end of the run.
  void note_rescue_list(std::size_t host);
  void check_rescue_list_after_absence(std::size_t host);
  bool is_listed_after_transfer(const core::Bytes& key, const core::Stamp& write);
  Excuse excuse_after_absence(const Violation& violation);
  bool has_joined_after(core::NodeId id, const core::Stamp& stamp) const;
  bool may_differ_by_delete(std::size_t host, const ports::KeyedRecord& given, core::Hlc now);
  Excuse excuse_for_gain(std::uint64_t records) const;
  bool is_forked(const core::Stamp& stamp) const;
  bool is_outside(const core::Stamp& stamp) const;
  Excuse excuse_in_hindsight(const Violation& violation);
  core::Hlc purgeable_until();
  void check_has_ended(std::size_t host, const core::RecordHead& purged);
  void check_window(std::size_t host, core::Hlc horizon);
  void tell_typed_stories();
  void log_records(std::size_t host, const ports::Batch& changes);
  void check_counters(std::size_t host);
  void check_node_time(std::size_t host);
  void count();
  void audit();
  // For violations at the end of the run.
  void add_in_hindsight(Violations violations);
  void log_standing(std::size_t host, const ports::Batch& changes) const;

  const Plan& plan_;
  Timeline& timeline_;
  Network& network_;
  Clients& clients_;
  TypedClients& typed_;
  const Incidents& incidents_;
  Logbook& logbook_;
  Cluster& cluster_;
  core::Instant began_;

  std::vector<std::uint64_t> next_batch_;                  // By host: the number of its next batch.
  std::vector<std::vector<core::NodeId>> roster_members_;  // By host: when it went down.
  core::Instant next_look_;
  std::size_t directories_seen_ = 0;
  core::Hlc latest_time_;  // The largest node time at which any host has written a batch.
  // Ids that were used with a second disk, and their newest stamp that both disks have.
  std::map<core::NodeId, core::Hlc> forked_;
  bool has_repaired_values_ = false;           // Records that no delete explains.
  stability::MembershipHistory last_history_;  // At the end of the run.
  std::set<SiblingBook::Write> set_aside_;     // The entries of all rescue lists.
  std::set<SiblingBook::Write> unexplained_;   // Those that no removal as absent explains.
  bool is_audited_ = false;
  StampBook stamps_;
  ConflictBook conflicts_;
  struct FirstSync {
    core::NodeId id;
    std::map<std::size_t, Holdings::Versions> held_by{};  // For each host that is ready.
    bool is_adopted = false;
  };
  std::map<std::size_t, FirstSync> first_syncs_;  // Those that are running, by host.
  std::set<core::NodeId> have_synced_;
  PairBook pairs_;
  SiblingBook siblings_;
  Holdings holdings_;
  BoundBook bounds_;
  Leaks leaks_;
};

}
