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
//   satellites, if there are any, have faults until here, and are audited last

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "policy/corrector.h"
#include "sim/attackers.h"
#include "sim/auditor.h"
#include "sim/clients.h"
#include "sim/cluster.h"
#include "sim/fault_injector.h"
#include "sim/host.h"
#include "sim/incidents.h"
#include "sim/logbook.h"
#include "sim/network.h"
#include "sim/operator.h"
#include "sim/plan.h"
#include "sim/satellite_run.h"
#include "sim/timeline.h"
#include "sim/trace.h"
#include "sim/typed_clients.h"
#include "sim/violation.h"
#include "sim/witnesses.h"

namespace starling::sim {

class World final : private Receiver, private Surroundings {
 public:
  // `story`: print faults and notices when they happen.
  World(Plan plan, bool story);

  Outcome run();

 private:
  void on_datagram(std::size_t to, std::size_t from, const core::Bytes& bytes) override {
    cluster_.on_datagram(to, from, bytes);
  }
  void on_frame(std::size_t to, std::size_t from, const core::Bytes& bytes) override;
  bool is_link_admitted(std::size_t one, std::size_t other) override;
  void on_link_up(std::size_t host, std::size_t peer, std::uint64_t connection) override {
    cluster_.on_link_up(host, peer, connection);
  }
  void on_link_paused(std::size_t host, std::size_t peer) override {
    cluster_.on_link_paused(host, peer);
  }
  void on_link_resumed(std::size_t host, std::size_t peer) override {
    cluster_.on_link_resumed(host, peer);
  }
  void on_link_down(std::size_t host, std::size_t peer, const std::string& reason) override {
    cluster_.on_link_down(host, peer, reason);
  }
  void on_link_drained(std::size_t host, std::size_t peer) override {
    cluster_.on_link_drained(host, peer);
  }
  void on_link_continued(std::size_t host, std::size_t peer, std::uint64_t connection) override {
    cluster_.on_link_continued(host, peer, connection);
  }
  void on_link_moved(std::size_t host, std::size_t peer, bool has_repair_moved) override {
    cluster_.on_link_moved(host, peer, has_repair_moved);
  }
  void on_send(std::size_t host, node::SendDatagram&& effect) override;
  void on_send(std::size_t host, core::NodeId peer, const node::Frame& frame,
               core::BytesView bytes) override;
  void on_dial(std::size_t host, const node::Dial& effect) override {
    cluster_.on_dial(host, effect);
  }
  void on_undial(std::size_t host, const node::Undial& effect) override {
    cluster_.on_undial(host, effect);
  }
  void on_beacon(std::size_t host) override { cluster_.on_beacon(host); }
  void on_drop_link(std::size_t host, core::NodeId peer, const std::string& reason) override {
    cluster_.on_drop_link(host, peer, reason);
  }
  void on_metered(std::size_t host, node::SetMetered effect) override {
    cluster_.on_metered(host, effect);
  }
  void on_new_key(std::size_t host) override { cluster_.on_new_key(host); }
  void on_reply(std::size_t host, node::ClientId client, std::uint64_t ticket,
                node::LocalReply&& reply) override;
  void on_restart_process(std::size_t host, const std::string& reason) override {
    faults_.on_restart_process(host, reason);
  }
  void on_notice(std::size_t host, const core::Notice& notice) override;
  void on_batch(std::size_t host, const ports::Batch& changes) override;
  void on_synced(std::size_t host) override { auditor_.on_synced(host); }
  void on_confirmed(std::size_t host, node::Ack ack, core::Hlc written) override {
    auditor_.on_confirmed(host, ack, written);
  }
  void on_event(std::size_t host, const node::Event& event) override;
  void on_past(std::size_t host, const node::ListPast::Question& question,
               const ports::Snapshot& store) override;

  // world.cc
  void wait_out_leads();
  // Every host judges itself, and corrects what it can (src/policy/).
  void keep_rules();
  void run_calm();
  void start_satellites();
  Clients::Callbacks callbacks_of_clients();
  Operator::Callbacks callbacks_of_operator();
  FaultInjector::Callbacks callbacks_of_faults();
  // world_audit.cc
  // Returns how long it took; none: too long.
  std::optional<core::Duration> await_equal();
  bool becomes_equal();
  bool await_withdrawals();
  bool is_equal_soon();
  void check_quiet();
  void check_comparison();
  // world_past.cc
  void plan_looks_at_past();
  void ask_for_past(std::size_t host);
  void judge_cut(std::size_t host, const node::ListPast::Question& question,
                 const ports::Snapshot& store, const Versions& versions);
  void tell_versions(std::size_t host, core::BytesView key, const Chains& chains);
  static core::Cut some_cut(const Versions& versions, const history::Ledger& ledger,
                            core::Prng& prng);
  // world_steady.cc
  void run_steady();
  // Runs until `what_is_missing` finds nothing. After `limit` the invariant is violated.
  bool await(Invariant invariant, core::Duration limit,
             const std::function<std::optional<std::string>()>& what_is_missing);
  core::Duration time_to_send();
  void check_lag(std::size_t& first_write);
  void check_deprived(std::size_t host);
  void damage_withheld(std::size_t to, node::Frame& frame) const;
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

  Plan plan_;
  Timeline timeline_;
  core::Instant began_;
  core::Prng prng_;  // The order in which it is forked determines the run.
  Network network_;
  Clients clients_;
  TypedClients typed_;
  bool is_healthy_ = false;           // Under steady writes: no node may warn of its repairs.
  core::Duration longest_sending_{};  // The largest time_to_send() so far.
  std::optional<std::size_t> deprived_;
  std::optional<node::Holders> holders_;  // The answer to the operator's WAIT.
  std::optional<diff::Summary> comparison_;
  std::set<core::Bytes> listed_;  // By comparisons.
  core::Prng attacks_;
  core::Prng past_ = prng_.fork("past");
  Witnesses witnesses_{core::Prng{past_}.fork("witnesses")};
  std::vector<core::Cut> points_;
  // By host: as of its last answer.
  std::map<std::size_t, std::pair<history::Circumstances, history::Reach>> past_of_;
  std::map<std::size_t, policy::Corrector> correctors_;  // Of the hosts that run.
  Trace trace_;
  Incidents incidents_;
  Logbook logbook_;
  Cluster cluster_{plan_, timeline_, network_, trace_, incidents_, logbook_};
  Auditor auditor_{plan_, timeline_, network_, clients_, typed_, incidents_, logbook_, cluster_};
  Operator operator_{plan_,      timeline_, network_, clients_, typed_,
                     incidents_, logbook_,  cluster_, auditor_, callbacks_of_operator()};
  Attackers attackers_{plan_,    timeline_, attacks_, network_, incidents_,
                       logbook_, cluster_,  auditor_, operator_};
  FaultInjector faults_{
      plan_,      timeline_, prng_,    network_, clients_,  typed_,     points_,
      incidents_, logbook_,  cluster_, auditor_, operator_, attackers_, callbacks_of_faults()};
  std::optional<SatelliteRun> satellites_;
};

}
