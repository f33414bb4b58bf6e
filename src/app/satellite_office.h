#pragma once
// A member's administration of satellites. It admits hosts, carries out an operator's orders, and
// reports this member's links to the other members. It reads the documents once, and then follows
// the node's writes to the store.

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "app/peers/own_address.h"
#include "app/peers/secure_peers.h"
#include "app/runtime/driver.h"
#include "policy/satellite_directory.h"
#include "policy/satellite_presence.h"
#include "reports/satellites/fleet.h"
#include "resp/dispatch/world.h"
#include "transport/satellite_acceptor.h"

namespace starling::app {

class SatelliteOffice final : public transport::SatelliteRegistry {
 public:
  // All outlive the office.
  struct Parts {
    core::NodeId id;
    net::EventLoop& loop;
    const ports::Store& store;
    node::Node& node;
    Driver& driver;
    const SecurePeers& secure_peers;
    const OwnAddress& address;
    transport::SatelliteAcceptor& acceptor;
    const policy::Documents& documents;  // For the conflict rules.
    std::function<void(const core::Notice&)> notice;
  };
  explicit SatelliteOffice(Parts parts) : parts_{std::move(parts)} {}

  // Blocks. Call it before clients are served.
  void begin();
  // About once a second.
  void on_time(const node::Status& status);
  // Answered by node::AdminResult: JSON, an invitation, or a sentence.
  void carry_out(const resp::SatelliteOrder& order, const node::OnReply& answer);
  // None if the cluster has no satellites. The states are up to a second old.
  std::optional<reports::SatelliteMetrics> metrics() const;
  // The name of a scope whose prefixes are in this database.
  std::optional<std::string> scope_in(core::Space database) const;
  const policy::SatelliteDirectory& directory() const { return directory_; }

  std::optional<core::Bytes> answer_key_of(core::BytesView invitation) const override;
  void enrol(transport::SatelliteApplicant applicant,
             std::move_only_function<void(satellite::Refusal)> done) override;
  void remove(const transport::SatellitePeer& peer, std::function<void()> done) override;
  std::optional<transport::KnownSatellite> find(core::BytesView key) const override;
  bool is_loaded() const override;
  void on_link_up(const transport::SatellitePeer& peer) override;
  void on_link_down(const transport::SatellitePeer& peer, const std::string& reason) override;
  void on_copy_refused(const transport::SatellitePeer& peer, const std::string& address) override;
  void on_unknown(core::BytesView key) override;

 private:
  void load();
  void on_stored(std::span<const ports::Change> changes);
  // `done` is told whether the documents are durable. If so, they are in the directory.
  void write(std::vector<policy::SatelliteDocument> documents, bool needs_space,
             std::function<void(bool)> done);
  void observe_links();
  void count_states(const node::Status& status);
  void observe_members(const node::Status& status);

  core::Result<std::string> report(const resp::SatelliteOrder& order);
  core::Result<policy::SatelliteChange> plan(const resp::SatelliteOrder& order) const;
  core::Result<policy::SatelliteChange> set_scope(policy::ScopeDocument scope) const;
  core::Result<policy::SatelliteChange> invite(const resp::SatelliteOrder& order) const;

  const policy::InvitationDocument* find_invitation(core::BytesView key) const;
  core::Result<void> check_may_change() const;
  policy::SatelliteDirectory::Circumstances circumstances() const;
  core::Now now() const;  // `wall` is node time.
  std::uint64_t now_ms() const { return static_cast<std::uint64_t>(now().wall.ms); }
  void log(core::Severity severity, std::string text) const;

  Parts parts_;
  policy::SatelliteDirectory directory_;
  policy::SatellitePresence presence_{directory_, parts_.id, parts_.loop.now().instant};
  decltype(satellite::Grant::conflict_rules) conflict_rules_;
  std::set<std::string> member_names_;
  std::set<std::string> enrolling_;  // The names whose admissions are not durable yet.
  reports::SatelliteMetrics counts_;
  bool is_complete_ = false;            // The directory has all documents.
  bool needs_review_ = false;           // A grant may have changed.
  std::uint64_t expired_up_to_ms_ = 0;  // The directory lacks the documents that expire by then.
};

}
