#pragma once
// Begins and ends the faults of the plan. Every start and stop of a member goes through it.

#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "sim/attackers.h"
#include "sim/auditor.h"
#include "sim/clients.h"
#include "sim/cluster.h"
#include "sim/holdings.h"
#include "sim/host.h"
#include "sim/incidents.h"
#include "sim/logbook.h"
#include "sim/network.h"
#include "sim/operator.h"
#include "sim/plan.h"
#include "sim/timeline.h"
#include "sim/typed_clients.h"

namespace starling::sim {

class FaultInjector {
 public:
  struct Callbacks {
    std::function<void(std::size_t host)> on_process_ended;
    std::function<void(std::size_t host)> ask_for_past;
  };

  FaultInjector(const Plan& plan, Timeline& timeline, core::Prng& prng, Network& network,
                Clients& clients, TypedClients& typed, const std::vector<core::Cut>& points,
                Incidents& incidents, Logbook& logbook, Cluster& cluster, Auditor& auditor,
                Operator& the_operator, Attackers& attackers, Callbacks callbacks);

  void on_restart_process(std::size_t host, const std::string& reason);
  void begin(const Fault& fault);
  void end(const Fault& fault);
  void start(std::size_t host);
  void take_down(std::size_t host, FaultKind how);
  void heal();
  void on_client_reply(std::size_t host);

 private:
  void partition(const Fault& fault, bool apart);
  void set_ahead(const Fault& fault);
  void begin_act(const Fault& fault);
  void end_act(const Fault& fault);
  void take_image(const Fault& fault);
  void put_image(const Fault& fault);
  void begin_clone(const Fault& fault, std::size_t host, std::size_t twin);
  void start_copy(const Fault& fault, std::size_t host);
  void begin_second_site(const Fault& fault);
  void forget_other_site(const Fault& fault, std::size_t host);
  void on_renewed(std::size_t host, core::NodeId former, core::NodeId former_book);
  void begin_sharing(const Fault& fault, std::size_t twin);
  void settle_twins();
  void begin_night(const Fault& fault);
  void begin_suspend(const Fault& fault);
  void boot_with_wrong_date(const Fault& fault);
  void begin_closure(const Fault& fault);
  void end_closure(const Fault& fault);
  void fill_disks();
  void connect_late(const Fault& fault);
  // Begins a graceful stop.
  void stop(std::size_t host);
  bool rot(std::size_t host);
  // Begins an accident again shortly, because its host was not in a state to suffer it.
  void postpone(const Fault& fault);

  const Plan& plan_;
  Timeline& timeline_;
  core::Prng& prng_;
  Network& network_;
  Clients& clients_;
  TypedClients& typed_;
  const std::vector<core::Cut>& points_;
  Incidents& incidents_;
  Logbook& logbook_;
  Cluster& cluster_;
  Auditor& auditor_;
  Operator& operator_;
  Attackers& attackers_;
  Callbacks callbacks_;
  core::Instant began_;

  std::set<std::size_t> doomed_;  // Hosts that lose power with their next reply.
  struct Image {
    Host::Image data;
    Holdings::Image held;
  };
  std::map<const Fault*, Image> images_;  // By the fault that will restore it.
};

}
