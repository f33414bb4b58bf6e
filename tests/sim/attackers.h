#pragma once
// Strangers, thieves and expelled hosts, and the checks that they achieve nothing.

#include <deque>
#include <optional>
#include <set>
#include <vector>

#include "sim/auditor.h"
#include "sim/cluster.h"
#include "sim/expulsion_book.h"
#include "sim/forger.h"
#include "sim/incidents.h"
#include "sim/logbook.h"
#include "sim/network.h"
#include "sim/operator.h"
#include "sim/plan.h"
#include "sim/timeline.h"

namespace starling::sim {

class Attackers {
 public:
  Attackers(const Plan& plan, Timeline& timeline, core::Prng& attacks, Network& network,
            Incidents& incidents, Logbook& logbook, Cluster& cluster, Auditor& auditor,
            Operator& the_operator);

  void begin_attack(const Fault& fault);
  void end_attack(const Fault& fault);
  void record_datagram(const core::Bytes& bytes);
  void start_thief(std::size_t thief);
  void take_down_thief(std::size_t thief);
  void note_who_knows();
  void check_link_to_outsider(std::size_t host, std::size_t peer);
  void check_verdict_on_copies(std::size_t host, std::size_t peer, node::Verdict verdict);
  void check_still_forgotten(std::size_t host, const membership::Roster& before);
  // For the operator.
  bool is_out_of_reach(std::size_t host) const;
  void forget_forged_ids();
  void forge(std::size_t to, std::size_t from, node::Frame& frame);
  void check_for_forged_keys(std::size_t host, const membership::Roster& roster);
  void check_sent_to_forger(std::size_t host, std::size_t peer, const node::Frame& frame);
  void check_stored_rosters(std::size_t host, const ports::Batch& everything);
  bool can_begin(const Fault& fault) const;

 private:
  void pester(const Fault& fault);
  void steal_key(const Fault& fault);
  void compare_rosters();
  void begin_forgery(const Fault& fault);
  void cut_off_deceived(bool is_cut_off);
  // True for the expelled host and its accomplice, while the attack lasts.
  bool is_forger(std::size_t host) const;
  void start_forging();
  void admit_accomplice();
  void end_forgery();
  bool is_barred(std::size_t host, std::size_t peer);

  const Plan& plan_;
  Timeline& timeline_;
  core::Prng& attacks_;
  Network& network_;
  Incidents& incidents_;
  Logbook& logbook_;
  Cluster& cluster_;
  Auditor& auditor_;
  Operator& operator_;
  core::Instant began_;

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
  std::deque<core::Bytes> recorded_;  // The newest datagrams, as an attacker saw them.
  ExpulsionBook expulsions_;
};

}
