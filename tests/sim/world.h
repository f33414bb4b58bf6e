#pragma once
// A simulated cluster in one thread: hosts, network, clients, faults and checkers. The seed
// determines the plan, and the plan determines the history.
//
//   faults: clients write while faults begin and end
//   steady:  in some plans clients go on writing, and the hosts must make progress meanwhile
//   healed:  no writes, no faults; all hosts must become equal within a time limit
//   quiet:   no repair may run any more
//   audit:   the records on the hosts are checked against the promises
//   undo:    with history, an operator takes a part of the run back

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "policy/corrector.h"
#include "sim/agreement.h"
#include "sim/bound_book.h"
#include "sim/checkers.h"
#include "sim/clients.h"
#include "sim/conflict_book.h"
#include "sim/expulsion_book.h"
#include "sim/forger.h"
#include "sim/holdings.h"
#include "sim/host.h"
#include "sim/leaks.h"
#include "sim/metadata_check.h"
#include "sim/network.h"
#include "sim/pair_book.h"
#include "sim/plan.h"
#include "sim/sibling_book.h"
#include "sim/stamp_book.h"
#include "sim/timeline.h"
#include "sim/trace.h"
#include "sim/typed_clients.h"
#include "sim/witnesses.h"
#include "wire/hello.h"

namespace starling::sim {

struct RunStats {
  std::uint64_t acknowledged = 0;
  std::uint64_t refused = 0;
  std::uint64_t confirmed_by_pair = 0;
  std::uint64_t may_be_lost = 0;  // Acknowledged `fast`, and lost with the power before a sync.
  std::uint64_t records = 0;      // On each host, at the end.
  std::uint64_t sessions_repaired = 0;
  std::uint64_t sessions_failed = 0;
  std::uint64_t records_repaired = 0;
  std::uint64_t records_by_rumour = 0;
  std::uint64_t versions_skipped = 0;
  std::uint64_t coverage_proofs = 0;
  std::uint64_t future_records = 0;
  std::uint64_t conflicts = 0;      // Lost writes in the journals.
  std::uint64_t context_bytes = 0;  // Of the records on one host, at the end.
  std::uint64_t siblings = 0;       // Stored by all hosts, under a conflict rule.
  std::uint64_t typed_commands = 0;
  std::uint64_t typed_reads_judged = 0;
  std::uint64_t elements = 0;  // And shares: on each host, at the end.
  std::uint64_t corrupt_found = 0;
  std::uint64_t datagrams = 0;
  std::uint64_t frames = 0;
  std::uint64_t crashes = 0;
  std::uint64_t root_checks = 0;    // Settled views that were checked.
  std::uint64_t horizon_moves = 0;  // Summed over the hosts.
  std::uint64_t purged = 0;         // Records, summed over the hosts.
  std::uint64_t corrections = 0;    // Of hosts that violated their rules.
  std::uint64_t keys_changed = 0;
  std::uint64_t ids_changed = 0;
  std::uint64_t forged_rosters = 0;
  std::uint64_t sent_to_accomplice = 0;  // Frames with records.
  std::uint64_t set_aside = 0;           // Records on rescue lists, at the end.
  std::uint64_t listed_as_unsent = 0;    // Those of them that an absent host has marked.
  std::uint64_t clock_commands = 0;      // How often the operator ran `starling node clock follow`.
  std::uint64_t anchored_keys = 0;       // Compared with another reading of the same versions.
  std::uint64_t roots_found = 0;         // Signed roots, after a power loss.
  std::uint64_t cuts_under_load = 0;     // At a step above a second.
  std::uint64_t cuts_beyond_seconds = 0;  // Their host had dropped the rows of those seconds.
  std::uint64_t concurrent_undos = 0;
  std::uint64_t undos_interrupted = 0;
  core::Duration recovered_after{};  // From full disks or a removal. `equal_after` follows it.
  core::Duration equal_after{};      // Time from the end of the faults.
};

struct Outcome {
  Plan plan;
  Violations violations;  // These fail the run.
  Violations counted;  // No exemption covers these either, but the profile does not promise them.
  Tally tally;         // Those that an exemption covers.
  RunStats stats;
  std::uint64_t trace = 0;

  std::string text() const;
};

class World final : private Receiver, private Surroundings {
 public:
  // `story`: print faults and notices when they happen.
  World(Plan plan, bool story);

  Outcome run();

 private:
  void on_datagram(std::size_t to, std::size_t from, const core::Bytes& bytes) override;
  void on_frame(std::size_t to, std::size_t from, const core::Bytes& bytes) override;
  bool is_link_admitted(std::size_t one, std::size_t other) override;
  void on_link_up(std::size_t host, std::size_t peer, std::uint64_t connection) override;
  void on_link_paused(std::size_t host, std::size_t peer) override;
  void on_link_resumed(std::size_t host, std::size_t peer) override;
  void on_link_down(std::size_t host, std::size_t peer, const std::string& reason) override;
  void on_link_drained(std::size_t host, std::size_t peer) override;
  void on_link_continued(std::size_t host, std::size_t peer, std::uint64_t connection) override;
  void on_link_moved(std::size_t host, std::size_t peer, bool has_repair_moved) override;

  void on_send(std::size_t host, node::SendDatagram&& effect) override;
  void on_send(std::size_t host, core::NodeId peer, const node::Frame& frame,
               core::BytesView bytes) override;
  void on_dial(std::size_t host, const node::Dial& effect) override;
  void on_undial(std::size_t host, const node::Undial& effect) override;
  void on_beacon(std::size_t host) override;
  void on_drop_link(std::size_t host, core::NodeId peer, const std::string& reason) override;
  void on_metered(std::size_t host, node::SetMetered effect) override;
  void on_new_key(std::size_t host) override;
  void on_reply(std::size_t host, node::ClientId client, std::uint64_t ticket,
                node::LocalReply&& reply) override;
  void on_restart_process(std::size_t host, const std::string& reason) override;
  void on_notice(std::size_t host, const core::Notice& notice) override;
  void on_batch(std::size_t host, const ports::Batch& changes) override;
  void on_synced(std::size_t host) override;
  void on_confirmed(std::size_t host, node::Ack ack, core::Hlc written) override;
  void on_event(std::size_t host, const node::Event& event) override;
  void on_past(std::size_t host, const node::ListPast::Question& question,
               const ports::Snapshot& store) override;

  // What `peer` says of itself on a new connection, as `host` understands it.
  core::Result<wire::Hello> hear_hello(std::size_t host, std::size_t peer);
  // `host` refuses a link with `peer`, or was refused by it.
  void on_refused(std::size_t host, std::size_t peer, node::LinkRefusal reason, bool is_by_peer);
  void begin(const Fault& fault);
  void end(const Fault& fault);
  void partition(const Fault& fault, bool apart);
  void set_ahead(const Fault& fault);
  void step_clock(std::size_t host, std::int64_t ms);
  void note_wall_lead(std::size_t host);
  // world_acts.cc
  void begin_act(const Fault& fault);
  void end_act(const Fault& fault);
  void take_image(const Fault& fault);
  Holdings::Image held_by(std::size_t host) const;
  void put_image(const Fault& fault);
  void begin_clone(const Fault& fault, std::size_t host, std::size_t twin);
  void start_copy(const Fault& fault, std::size_t host);
  void begin_second_site(const Fault& fault);
  void forget_other_site(const Fault& fault, std::size_t host);
  void on_renewed(std::size_t host, core::NodeId former, core::NodeId former_book);
  core::NodeId linked_as(std::size_t host, std::size_t peer) const;
  void begin_sharing(const Fault& fault, std::size_t twin);
  bool is_held_by_another(std::size_t host) const;
  // The id under which the checkers keep this host: its own, unless another host has the same id.
  core::NodeId book_of(std::size_t host) const;
  bool is_held(core::NodeId id) const;
  bool is_away(core::NodeId id) const;
  void retire(core::NodeId id) { retired_.insert(id); }
  void settle_twins();
  void forget_past(std::size_t host);
  // world_days.cc
  void begin_night(const Fault& fault);
  void begin_suspend(const Fault& fault);
  void skip(core::Duration time);
  void boot_with_wrong_date(const Fault& fault);
  void store_setting();
  void start_application(std::size_t host);
  void store_default(std::size_t host);
  // world_dead_data.cc
  void begin_closure(const Fault& fault);
  void end_closure(const Fault& fault);
  void note_removals(const ports::Batch& changes);
  bool is_absent(core::NodeId id) const { return holdings_.absent().contains(id); }
  Excuse excuse_for_new_id(std::size_t host, core::NodeId former) const;
  void fill_disks();
  void free_disk_space();
  void delete_large_values();
  bool does_live_data_fit();
  void await_recovery();
  void check_rescue_list_after_absence(std::size_t host);
  bool is_listed_after_transfer(const core::Bytes& key, const core::Stamp& write);
  Excuse excuse_after_absence(const Violation& violation);
  // world_excuses.cc
  bool allows(Exemption exemption) const;
  bool has_joined_after(core::NodeId id, const core::Stamp& stamp) const;
  void excuse_lost_disk(std::size_t host, const Holdings::Versions& on_next_disk);
  void note_discarded_disk(std::size_t host);
  void excuse_purged(core::NodeId book);
  Excuse excuse_for_repair() const;
  bool may_differ_by_delete(std::size_t host, const ports::KeyedRecord& given, core::Hlc now);
  bool may_change_ids() const;
  Excuse excuse_for_refusal(std::size_t host, node::Refusal why) const;
  Excuse excuse_for_gain(std::uint64_t records) const;
  bool is_forked(const core::Stamp& stamp) const;
  void note_fork(std::size_t host);
  bool is_outside(const core::Stamp& stamp) const;
  Excuse excuse_in_hindsight(const Violation& violation);
  // world_attackers.cc
  void begin_attack(const Fault& fault);
  void end_attack(const Fault& fault);
  void record_datagram(const core::Bytes& bytes);
  void pester(const Fault& fault);
  void steal_key(const Fault& fault);
  void start_thief(std::size_t thief);
  void take_down_thief(std::size_t thief);
  void compare_rosters();
  void note_who_knows();
  void check_link_to_outsider(std::size_t host, std::size_t peer);
  void check_verdict_on_copies(std::size_t host, std::size_t peer, node::Verdict verdict);
  void check_still_forgotten(std::size_t host, const membership::Roster& before);
  // world_forger.cc
  void begin_forgery(const Fault& fault);
  void cut_off_deceived(bool is_cut_off);
  // For the operator.
  bool is_out_of_reach(std::size_t host) const;
  // True for the expelled host and its accomplice, while the attack lasts.
  bool is_forger(std::size_t host) const;
  void start_forging();
  void admit_accomplice();
  void end_forgery();
  void forget_forged_ids();
  void forge(std::size_t to, std::size_t from, node::Frame& frame);
  void check_for_forged_keys(std::size_t host, const membership::Roster& roster);
  bool is_barred(std::size_t host, std::size_t peer);
  void check_sent_to_forger(std::size_t host, std::size_t peer, const node::Frame& frame);
  // world_operator.cc
  bool is_ready(std::size_t host) const;
  std::optional<std::size_t> home() const;
  bool can_invite(std::size_t host) const;
  bool invite(std::size_t host);
  void invite_founder(std::size_t host);
  void recover();
  void follow_advice();
  void join_again(std::size_t host, std::size_t through);
  void unite_rosters(std::size_t through);
  void unite_clocks();
  void wait_out_leads();
  std::set<std::size_t> stranded_hosts(std::size_t through);
  void invite_missing();
  bool is_distant_member(std::size_t host, std::size_t through);
  bool sees(std::size_t host, std::size_t other);
  void prepare_removal();
  void remove_leaving_host();
  void forget_retired();
  void look_for_intruder(const std::string& notice);
  void adopt_fullest(int looks = 4);

  // ---- world_first_sync.cc ----------------------------------------------------------------------
  void begin_first_sync(std::size_t host);
  void check_first_sync_at_start(std::size_t host);
  void check_end_of_first_sync(std::size_t host);
  // world_steady.cc
  void run_steady();
  // Runs until `what_is_missing` finds nothing. After `limit` the invariant is violated.
  bool await(Invariant invariant, core::Duration limit,
             const std::function<std::optional<std::string>()>& what_is_missing,
             Excuse excuse = {});
  std::optional<std::string> what_is_unsettled();
  std::optional<std::string> what_is_unproven(core::Cut cut);
  core::Duration time_to_send();
  void check_lag(std::size_t& first_write);
  Excuse excuse_for_saturation() const;
  void check_deprived(std::size_t host);
  void damage_withheld(std::size_t to, node::Frame& frame) const;
  // world_past.cc
  void plan_looks_at_past();
  void ask_for_past(std::size_t host);
  void judge_cut(std::size_t host, const node::ListPast::Question& question,
                 const ports::Snapshot& store, const Versions& versions);
  void tell_versions(std::size_t host, core::BytesView key, const Places& places);
  static core::Cut some_cut(const Versions& versions, const history::Ledger& ledger,
                            core::Prng& prng);
  // world_undo.cc
  struct Undo;
  void check_undo();
  void choose_selection(Undo& undo);
  void begin_undo(Undo& undo);
  void run_undo(Undo& undo, std::size_t host, core::Bytes cursor);
  void count_meanwhile(std::size_t host, const core::Bytes& key);
  bool await_undo(Undo& undo);
  void prepare_undo(Undo& undo);
  void count_not_kept(const Undo& undo);
  void judge_undo(Undo& undo);
  // world.cc
  bool dials(std::size_t host, const membership::Address& address) const;
  void move(const std::vector<std::size_t>& hosts, bool swap);
  void connect_late(const Fault& fault);
  void open_channel(std::size_t host, std::size_t peer, std::uint64_t connection);
  void start(std::size_t host);
  void note_set_aside(std::size_t host, const Contents& before);
  // Begins a graceful stop.
  void stop(std::size_t host);
  void take_down(std::size_t host, FaultKind how);
  bool rot(std::size_t host);
  // Begins an accident again shortly, because its host was not in a state to suffer it.
  void postpone(const Fault& fault);
  void change_keys();
  // Sends an operator's command to the host.
  void order(std::size_t host, node::LocalAdmin::Act act);
  // Every host judges itself, and corrects what it can (src/policy/).
  void keep_rules();
  void heal();
  void read_rotten();

  // Returns how long it took; none: too long.
  std::optional<core::Duration> await_equal();
  bool becomes_equal();
  bool await_withdrawals();
  void tell_differences();
  std::optional<std::string> what_differs();
  bool is_equal() { return !what_differs(); }
  bool is_large() const;
  bool is_equal_soon();
  core::Hlc purgeable_until();
  core::Duration purge_delay_if_metered();
  void look_at_roots();
  std::vector<node::Status> statuses();
  void check_has_ended(std::size_t host, const core::RecordHead& purged);
  void check_window(std::size_t host, core::Hlc horizon);
  void check_quiet();
  void check_purges();
  void check_final_roots();
  void check_comparison();
  void look_at_directories();
  using TypedSnapshots = std::map<std::size_t, TypedClients::Snapshot>;
  TypedSnapshots read_typed_keys();
  void check_types(const TypedSnapshots& early);
  void tell_typed_stories();
  void log_records(std::size_t host, const ports::Batch& changes);
  void run_calm();
  void check_counters(std::size_t host);
  void check_node_time(std::size_t host);
  void check_writes();
  void count();
  void audit();
  void separate_unpromised();
  void add(const Violations& violations);
  // For violations at the end of the run.
  void add_in_hindsight(Violations violations);
  void log_standing(std::size_t host, const ports::Batch& changes) const;
  void tell(const std::string& text) const;
  Contents contents_of(std::size_t host);
  // Without the keys that have an unreadable record.
  Stored stored_on(std::size_t host);
  Clients::Callbacks callbacks_of_clients();

  // Members, spares and thieves, as the network numbers them.
  Host& at(std::size_t host) {
    return host < hosts_.size() ? *hosts_[host] : *thieves_[host - hosts_.size()];
  }
  bool is_thief(std::size_t host) const { return host >= hosts_.size(); }

  static constexpr node::ClientId operator_id{~std::uint64_t{0}};

  Plan plan_;
  bool has_story_;
  Timeline timeline_;
  core::Instant began_;
  core::Prng prng_;
  Network network_;
  Clients clients_;
  TypedClients typed_;
  std::vector<std::unique_ptr<Host>> hosts_;
  std::vector<std::unique_ptr<Host>> thieves_;  // Hosts of attackers; see at().
  // By host: the node ids it is linked to, and the host behind each.
  std::vector<std::map<core::NodeId, std::size_t>> links_;
  // By host and peer: what their last handshake has proved.
  std::map<std::pair<std::size_t, std::size_t>, identity::ProvedKeys> proven_keys_;
  // By host: the addresses that it dials, and for which node.
  std::vector<std::set<std::pair<membership::Address, core::NodeId>>> dials_;
  std::map<membership::Address, std::size_t> host_of_address_;  // As they are now.
  std::vector<std::uint64_t> addresses_had_;  // By host: how many it has had, but for swapped ones.
  std::vector<std::uint64_t> next_batch_;     // By host: the number of its next batch.
  std::set<std::size_t> stopping_;            // Hosts in a graceful stop.
  std::set<std::size_t> closed_;              // Hosts that stay off until their closure ends.
  std::set<std::size_t> were_closed_;
  // A host is added each time that it takes a new id after a removal as absent.
  std::multiset<std::size_t> returned_;
  std::set<std::size_t> doomed_;  // Hosts that lose power with their next reply.
  std::vector<std::vector<core::NodeId>> roster_members_;  // By host: when it went down.
  std::size_t members_;                                    // Expected number at the end.
  Apart apart_;
  std::vector<std::pair<std::size_t, core::Bytes>> rotten_;
  core::Instant next_look_;
  std::size_t directories_seen_ = 0;
  bool is_healthy_ = false;           // Under steady writes: no node may warn of its repairs.
  core::Duration longest_sending_{};  // The largest time_to_send() so far.
  std::optional<std::size_t> deprived_;
  std::optional<node::Holders> holders_;  // The answer to the operator's WAIT.
  std::optional<diff::Summary> comparison_;
  std::set<core::Bytes> listed_;  // By comparisons.
  struct Image {
    Host::Image data;
    Holdings::Image held;
  };
  std::map<const Fault*, Image> images_;  // By the fault that will restore it.
  std::set<std::size_t> twins_;           // Hosts that run under the id of another host.
  core::Hlc latest_time_;  // The largest node time at which any host has written a batch.
  std::int64_t wall_lead_ms_max_ = plan_.knobs.skew_ms;  // Of any host so far, over true time.
  std::set<core::NodeId> copied_;  // Ids under which two hosts have run concurrently.
  // Ids that were used with a second disk, and their newest stamp that both disks have.
  std::map<core::NodeId, core::Hlc> forked_;
  bool has_repaired_values_ = false;           // Records that no delete explains.
  stability::MembershipHistory last_history_;  // At the end of the run.
  std::set<std::size_t> separate_;             // Hosts that have warned of separate rosters.
  std::set<core::NodeId> retired_;             // Ids that no host uses any more.
  std::set<std::size_t> expelled_;             // Hosts that the operator does not let in.
  std::set<std::size_t> founders_;  // Hosts that run a cluster of their own until they are invited.
  std::optional<std::size_t> leaving_;  // Its clients have stopped, and it waits to be removed.
  core::NodeId departed_;  // The host that has left. It is forgotten, but not expelled.
  std::set<SiblingBook::Write> set_aside_;  // Its rescue list.
  struct Outsider {
    std::size_t host;
    core::NodeId id;  // Of a member, or of a former one.
    core::Bytes key;  // Replaced since; empty: the id was forgotten.
  };
  std::vector<Outsider> outsiders_;
  struct Attack {
    const Fault* fault;  // It has a forgery.
    core::NodeId expelled;
    Forger forger;
    std::set<std::size_t> deceived{};  // The hosts that have received a forged roster.
    bool is_cut_off = false;
    bool has_ended = false;
  };
  std::optional<Attack> attack_;
  core::Prng attacks_;
  core::Prng past_ = prng_.fork("past");
  Witnesses witnesses_{core::Prng{past_}.fork("witnesses")};
  std::vector<core::Cut> points_;
  // By host: as of its last answer.
  std::map<std::size_t, std::pair<history::Circumstances, history::Reach>> past_of_;
  bool is_audited_ = false;
  bool has_skipped_time_ = false;     // To the nodes that is a suspend, even in a calm plan.
  std::deque<core::Bytes> recorded_;  // The newest datagrams, as an attacker saw them.
  std::uint64_t orders_ = 1'000'000;  // Tickets.
  std::map<std::size_t, policy::Corrector> correctors_;  // Of the hosts that run.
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
  ExpulsionBook expulsions_;
  Trace trace_;
  Outcome outcome_;
};

}
