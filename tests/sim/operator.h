#pragma once
// The person who runs the cluster: lets hosts in, forgets ids that no host uses any more, changes
// keys and frees disk space.

#include <functional>
#include <optional>
#include <set>
#include <string>

#include "sim/auditor.h"
#include "sim/clients.h"
#include "sim/cluster.h"
#include "sim/incidents.h"
#include "sim/logbook.h"
#include "sim/network.h"
#include "sim/plan.h"
#include "sim/timeline.h"
#include "sim/typed_clients.h"

namespace starling::sim {

class Operator {
 public:
  struct Callbacks {
    std::function<void(std::size_t host, FaultKind how)> take_down;
    // Whether an attack keeps the operator from giving commands to this host.
    std::function<bool(std::size_t host)> is_out_of_reach;
    std::function<void()> forget_forged_ids;
  };

  Operator(const Plan& plan, Timeline& timeline, Network& network, Clients& clients,
           TypedClients& typed, Incidents& incidents, Logbook& logbook, Cluster& cluster,
           Auditor& auditor, Callbacks callbacks);

  void retire(core::NodeId id) { incidents_.retired.insert(id); }
  void store_setting();
  void start_application(std::size_t host);
  void free_disk_space();
  void await_recovery();
  bool invite(std::size_t host);
  void invite_founder(std::size_t host);
  void recover();
  void follow_advice();
  void remove_leaving_host();
  void forget_retired();
  void change_keys();
  bool is_founder(std::size_t host) const { return founders_.contains(host); }
  void add_founder(std::size_t host) { founders_.insert(host); }
  bool has_leaving_host() const { return leaving_.has_value(); }
  void forget_warnings(std::size_t host) { separate_.erase(host); }
  void begin_removal(std::size_t host);
  void read_notice(std::size_t host, const core::Notice& notice);

 private:
  void store_default(std::size_t host);
  void delete_large_values();
  bool does_live_data_fit();
  std::optional<std::size_t> home() const;
  bool can_invite(std::size_t host) const;
  void join_again(std::size_t host, std::size_t through);
  void unite_rosters(std::size_t through);
  void unite_clocks();
  std::set<std::size_t> stranded_hosts(std::size_t through);
  void invite_missing();
  bool is_distant_member(std::size_t host, std::size_t through);
  bool sees(std::size_t host, std::size_t other);
  void prepare_removal();
  void expel_if_intruder(core::NodeId id);
  void adopt_fullest(int looks = 4);

  const Plan& plan_;
  Timeline& timeline_;
  Network& network_;
  Clients& clients_;
  TypedClients& typed_;
  Incidents& incidents_;
  Logbook& logbook_;
  Cluster& cluster_;
  Auditor& auditor_;
  Callbacks callbacks_;
  core::Instant began_;

  std::set<std::size_t> separate_;  // Hosts that have warned of separate rosters.
  std::set<std::size_t> founders_;  // Hosts that run a cluster of their own until they are invited.
  std::optional<std::size_t> leaving_;  // Its clients have stopped, and it waits to be removed.
  core::NodeId departed_;  // The host that has left. It is forgotten, but not expelled.
};

}
