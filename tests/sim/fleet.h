#pragma once
// A large simulated cluster: hundreds or thousands of real nodes in one thread. It has the hosts
// and the network of World, but keeps one short book for all of them, and measures instead: bytes,
// copies and delays. The scenes (scenes.h) say what happens to it.

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/id_map.h"
#include "core/key.h"
#include "sim/host.h"
#include "sim/network.h"
#include "sim/trace.h"

namespace starling::sim {

struct FleetOptions {
  std::size_t hosts = 100;
  std::uint64_t seed = 1;
  std::uint64_t loss_per_1000 = 0;  // Of all packets.
  std::size_t hosts_per_site = 0;   // 0: hosts name no site.
  std::size_t behind_nat_per_100 = 0;
  bool first_tells_wrong_address = false;  // Others must dial it where they have met it.
  // If not 0: only the first so many hosts can be dialled, within the limits on handshakes.
  std::size_t offices = 0;
  // If not 0: the first so many hosts are configured as hubs, and the others as spokes.
  std::size_t hubs = 0;
  bool configures_spokes = true;  // If not, those others find their roles themselves.
  // The last so many hosts share one LAN, on which links are not metered and beacons arrive.
  std::size_t tills = 0;
  bool has_history = false;
  std::uint64_t misses_per_1000 = 0;  // Of reads from a store's memory.
  bool is_metered = false;            // All links are.
  core::Duration forget_after{};
  bool removes_automatically = true;
  core::Duration keep_deletes{};
};

class Fleet : private Receiver, private Surroundings {
 public:
  explicit Fleet(const FleetOptions& options);

  // ---- what happens -----------------------------------------------------------------------------
  // The first `members` hosts start within two seconds, as members of one roster.
  void found(std::size_t members);
  // The host joins with an invitation of another one.
  void invite(std::size_t host, std::size_t inviter = 0);
  // A running host joins with its data, and restarts under a new id.
  void rejoin(std::size_t host, std::size_t inviter);
  void start(std::size_t host);
  // `is_noticed`: its links are closed immediately, as if only the process had ended.
  void lose_power(std::size_t host, bool is_noticed = false);
  void kill(std::size_t host);
  void split(std::size_t first_of_other_side) { network_.split(first_of_other_side); }
  Network& network() { return network_; }
  // A link that no node has asked for, as when an address has passed to another host.
  void link_by_accident(std::size_t one, std::size_t other) { network_.dial(one, other); }
  // A client of the host writes 100 bytes, or deletes. Keys are numbered.
  void write(std::size_t host, std::size_t key);
  void erase(std::size_t host, std::size_t key);
  void write_large(std::size_t host, std::size_t key, std::size_t bytes);
  void write_document(std::size_t host, const std::string& name, const core::Bytes& value);
  // Any other call. A refusal counts as a broken promise.
  void call(std::size_t host, const core::Bytes& key,
            std::function<void(node::RecordAccess&)> body);
  // The audit no longer expects the elements of this collection, which has expired.
  void forget_key(core::BytesView key) {
    std::erase_if(book_, [&](const auto& one) { return core::key_for_users(one.first) == key; });
  }
  // Of the database that these keys are in.
  void set_max_ttl(std::size_t host, std::uint64_t seconds);
  // The answers to the event, if it has an asker from reply_to(), are added to `replies`.
  void deliver(std::size_t host, node::Event event) { hosts_[host]->deliver(std::move(event)); }
  node::ReplyTo reply_to(std::size_t host) { return hosts_[host]->reply_to({1}, 0); }

  void run_for(core::Duration time) { timeline_.run_until(timeline_.time() + time); }
  // Returns the time until `holds` was true, at a quarter second; none: not within `timeout`.
  std::optional<core::Duration> run_until(const std::function<bool()>& holds,
                                          core::Duration timeout);

  // ---- what is seen -----------------------------------------------------------------------------
  core::Instant now() const { return timeline_.time(); }
  Timeline& timeline() { return timeline_; }
  const Knobs& knobs() const { return knobs_; }
  std::size_t size() const { return hosts_.size(); }
  Host& host(std::size_t number) { return *hosts_[number]; }
  bool dials(std::size_t host, std::size_t other) const { return dials_[host].contains(other); }
  // The hosts that are up, and for which `holds` is true.
  std::size_t count(const std::function<bool(Host&)>& holds);
  // Whether each host that is up has a link, and takes all that are for alive and no other.
  bool knows_who_is_alive();
  // The most hosts that have one roster, horizon and root, at a cut after the last write.
  std::size_t count_equal();
  bool is_equal() {
    return count_equal() == count([](Host&) { return true; });
  }
  // Broken promises: what nine hosts, drawn from the seed, hold differently from the book.
  std::vector<std::string> audit();

  struct Write {
    core::Instant at;
    bool is_first;              // Of its host.
    std::uint32_t holders = 0;  // Hosts that have stored it.
    core::Instant last_at{};    // When the last one did.
    std::uint32_t sent_by_writer = 0;
    std::uint32_t received = 0;  // Copies, by all hosts.
  };
  struct Traffic {
    // Sent, with the headers of IP, UDP, TCP and TLS, without keep-alives.
    std::uint64_t bytes = 0;
    std::uint64_t records_sent = 0;
    std::uint64_t bytes_received = 0;
  };
  Trace trace;
  // If set, these may change each message to the host `to` before it arrives.
  std::function<void(std::size_t to, node::Frame&)> alter_frame;
  std::function<void(std::size_t to, node::Datagram&)> alter_datagram;
  // If set, this sees each line that a host logs.
  std::function<void(std::size_t host, const core::Notice&)> watch_notice;
  std::vector<Write> writes;
  std::vector<Traffic> traffic;  // By host.
  std::uint64_t records_repaired = 0;
  // Claims about hosts that have never been down, each incarnation once.
  std::set<std::pair<core::NodeId, std::uint64_t>> false_suspicions, false_deaths;
  std::vector<node::LocalReply> replies;
  std::size_t rewinds = 0;  // Restarts that nodes have asked for, under the same id.
  std::vector<std::pair<std::size_t, core::Bytes>> published;  // By the host that heard it.

 private:
  void on_datagram(std::size_t to, std::size_t from, const core::Bytes& bytes) override;
  void on_frame(std::size_t to, std::size_t from, const core::Bytes& bytes) override;
  bool is_link_admitted(std::size_t one, std::size_t other) override;
  void on_link_up(std::size_t host, std::size_t peer, std::uint64_t connection) override;
  void on_link_paused(std::size_t host, std::size_t peer) override;
  void on_link_resumed(std::size_t host, std::size_t peer) override { report_up(host, peer, true); }
  void on_link_down(std::size_t host, std::size_t peer, const std::string& reason) override;
  void on_link_drained(std::size_t host, std::size_t peer) override;
  void on_link_continued(std::size_t host, std::size_t peer, std::uint64_t) override {
    report_up(host, peer, true);
  }
  void on_link_moved(std::size_t host, std::size_t peer, bool has_repair_moved) override;

  void on_send(std::size_t host, node::SendDatagram&& effect) override;
  void on_send(std::size_t host, core::NodeId peer, const node::Frame& frame,
               core::BytesView bytes) override;
  void on_dial(std::size_t host, const node::Dial& effect) override;
  void on_undial(std::size_t host, const node::Undial& effect) override;
  void on_beacon(std::size_t host) override;
  void on_drop_link(std::size_t host, core::NodeId peer, const std::string& reason) override;
  void on_metered(std::size_t host, node::SetMetered effect) override;
  void on_new_key(std::size_t) override {}
  void on_reply(std::size_t, node::ClientId, std::uint64_t, node::LocalReply&& reply) override {
    replies.push_back(std::move(reply));
  }
  void on_published(std::size_t host, node::Published&& message) override {
    published.emplace_back(host, std::move(message.text));
  }
  void on_restart_process(std::size_t host, const std::string& reason) override;
  void on_notice(std::size_t host, const core::Notice& notice) override {
    if (watch_notice) watch_notice(host, notice);
  }
  void on_batch(std::size_t host, const ports::Batch& changes) override;
  void on_synced(std::size_t) override {}
  void on_event(std::size_t host, const node::Event& event) override {
    trace.add(host, event, now());
  }

  void on_down(std::size_t host, bool is_noticed);
  // The id that `peer` had when its link to `host` came up. It may have restarted under a new one.
  core::NodeId linked_as(std::size_t host, std::size_t peer) const {
    return linked_ids_[host].at(peer);
  }
  void report_removal(std::size_t member, std::size_t host);
  void report_up(std::size_t host, std::size_t peer, bool continues);
  void note_claims(const membership::Claims& claims);
  Write* write_of(const core::Record& record);

  FleetOptions options_;
  Knobs knobs_;
  Timeline timeline_;
  core::Prng prng_;
  Network network_;
  std::vector<std::unique_ptr<Host>> hosts_;
  std::map<membership::Address, std::size_t> host_of_address_;
  core::IdMap<std::size_t> host_of_id_;
  std::vector<std::multiset<std::size_t>> dials_;                // By host.
  std::vector<std::map<std::size_t, core::NodeId>> linked_ids_;  // By host and peer.
  std::set<std::size_t> were_down_;
  std::set<std::size_t> rejoining_;  // These may restart under a new id.
  std::set<std::size_t> writers_;
  std::set<std::size_t> audited_;
  std::map<core::Bytes, core::RecordHead> book_;  // The newest version of each key.
  core::Hlc last_stamp_;
  std::vector<std::string> broken_;
};

}
