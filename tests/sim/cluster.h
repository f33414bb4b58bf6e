#pragma once
// The hosts of a run, with their addresses, links and clocks. It does what the transport does in a
// daemon, and says what the hosts hold and whether they agree.

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "sim/agreement.h"
#include "sim/checkers.h"
#include "sim/host.h"
#include "sim/incidents.h"
#include "sim/logbook.h"
#include "sim/network.h"
#include "sim/plan.h"
#include "sim/timeline.h"
#include "sim/trace.h"
#include "wire/hello.h"

namespace starling::sim {

// The client under whose name the operator's commands reach a host.
inline constexpr node::ClientId operator_id{~std::uint64_t{0}};
inline std::uint64_t ticket_of(node::LocalAdmin::Act act) {
  return static_cast<std::uint64_t>(act);
}

// Whether the host has a proof that each member was equal to it at `cut` or later.
bool is_equal_to_all(const node::Status& status, core::Cut cut);

class Cluster {
 public:
  Cluster(const Plan& plan, Timeline& timeline, Network& network, Trace& trace,
          const Incidents& incidents, Logbook& logbook);

  void on_datagram(std::size_t to, std::size_t from, const core::Bytes& bytes);
  void on_link_up(std::size_t host, std::size_t peer, std::uint64_t connection);
  void on_link_paused(std::size_t host, std::size_t peer);
  void on_link_resumed(std::size_t host, std::size_t peer);
  void on_link_down(std::size_t host, std::size_t peer, const std::string& reason);
  void on_link_drained(std::size_t host, std::size_t peer);
  void on_link_continued(std::size_t host, std::size_t peer, std::uint64_t connection);
  void on_link_moved(std::size_t host, std::size_t peer, bool has_repair_moved);
  void on_dial(std::size_t host, const node::Dial& effect);
  void on_undial(std::size_t host, const node::Undial& effect);
  void on_beacon(std::size_t host);
  void on_drop_link(std::size_t host, core::NodeId peer, const std::string& reason);
  void on_metered(std::size_t host, node::SetMetered effect);
  void on_new_key(std::size_t host);
  // What `peer` says of itself on a new connection, as `host` understands it.
  core::Result<wire::Hello> hear_hello(std::size_t host, std::size_t peer);
  // `host` refuses a link with `peer`, or was refused by it.
  void on_refused(std::size_t host, std::size_t peer, node::LinkRefusal reason, bool is_by_peer);
  void step_clock(std::size_t host, std::int64_t ms);
  void note_wall_lead(std::size_t host);
  core::NodeId linked_as(std::size_t host, std::size_t peer) const;
  bool is_held_by_another(std::size_t host) const;
  // The id under which the checkers keep this host: its own, unless another host has the same id.
  core::NodeId book_of(std::size_t host) const;
  bool is_held(core::NodeId id) const;
  bool is_away(core::NodeId id) const;
  void skip(core::Duration time);
  // Time must pass on hosts outside the cluster, too.
  void observe_skips(std::function<void(core::Duration)> on_skip) { on_skip_ = std::move(on_skip); }
  bool is_ready(std::size_t host) const;
  std::optional<std::string> what_is_unsettled();
  std::optional<std::string> what_is_unproven(core::Cut cut);
  void move(const std::vector<std::size_t>& hosts, bool swap);
  // Sends an operator's command to the host.
  void order(std::size_t host, node::LocalAdmin::Act act);
  void tell_differences();
  std::optional<std::string> what_differs();
  bool is_equal() { return !what_differs(); }
  bool is_large() const;
  core::Duration purge_delay_if_metered();
  std::vector<node::Status> statuses();
  Contents contents_of(std::size_t host);
  // Members, spares and thieves, as the network numbers them.
  Host& at(std::size_t host) const {
    return host < hosts_.size() ? *hosts_[host] : *thieves_[host - hosts_.size()];
  }
  bool is_thief(std::size_t host) const { return host >= hosts_.size(); }
  // Call this once, before anything else.
  void create_hosts(Surroundings& around, core::Prng& prng);

  // Members and spares, without the thieves.
  const std::vector<std::unique_ptr<Host>>& hosts() const { return hosts_; }
  std::size_t size() const { return links_.size(); }  // With the thieves.
  bool has_thieves() const { return !thieves_.empty(); }
  // How many members the cluster must have at the end.
  std::size_t members() const { return members_; }
  void expect_one_more() { ++members_; }
  void expect_one_less() { --members_; }
  const std::map<core::NodeId, std::size_t>& links_of(std::size_t host) const {
    return links_[host];
  }
  void forget_links(std::size_t host) {
    links_[host].clear();
    dials_[host].clear();
  }
  const std::map<membership::Address, std::size_t>& host_of_address() const {
    return host_of_address_;
  }
  const Apart& apart() const { return apart_; }
  std::int64_t wall_lead_ms_max() const { return wall_lead_ms_max_; }
  bool has_skipped_time() const { return has_skipped_time_; }
  std::uint64_t next_ticket() { return ++orders_; }

 private:
  bool dials(std::size_t host, const membership::Address& address) const;
  void open_channel(std::size_t host, std::size_t peer, std::uint64_t connection);

  const Plan& plan_;
  Timeline& timeline_;
  Network& network_;
  Trace& trace_;
  const Incidents& incidents_;
  Logbook& logbook_;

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
  std::size_t members_;                       // Expected number at the end.
  Apart apart_;
  std::function<void(core::Duration)> on_skip_;
  std::int64_t wall_lead_ms_max_ = plan_.knobs.skew_ms;  // Of any host so far, over true time.
  bool has_skipped_time_ = false;     // To the nodes that is a suspend, even in a calm plan.
  std::uint64_t orders_ = 1'000'000;  // Tickets.
};

}
