#pragma once
// A member's administration of satellites. It keeps policy::SatelliteDirectory up to date, admits
// hosts, carries out an operator's orders, and reports this member's links to the other members.
//
// A worker rereads the documents at most once a second, and only after a change. This node's own
// writes are added directly, so neither an order nor an enrolment waits for a reading.

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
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
    net::WorkerPool& workers;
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
  // None if the cluster has never had a satellite. The states are up to a second old.
  std::optional<reports::SatelliteMetrics> metrics() const;
  // The name of a scope whose prefixes are in this database.
  std::optional<std::string> scope_in(core::Space database) const;

  std::optional<core::Bytes> answer_key_of(core::BytesView invitation) const override;
  void enrol(transport::SatelliteApplicant applicant,
             std::move_only_function<void(satellite::Refusal)> done) override;
  std::optional<transport::KnownSatellite> find(core::BytesView key) const override;
  bool is_loaded() const override;
  void on_link_up(const transport::SatellitePeer& peer) override;
  void on_link_down(const transport::SatellitePeer& peer, const std::string& reason) override;
  void on_copy_refused(const transport::SatellitePeer& peer, const std::string& address) override;

 private:
  using Documents = std::vector<policy::SatelliteDocument>;

  struct Link {
    policy::HostDocument host;
    policy::LinkReport report;
  };
  // The documents that carry out an order, and the reply once they are durable.
  struct Change {
    Documents documents;
    std::string reply;
    std::string log_text{};  // Empty: the reply, which then contains no secret.
  };

  void read();
  void on_read(core::Result<policy::SatelliteDirectory> read);
  // `done` is told whether the documents are durable. If so, they are in the directory.
  void write(const Documents& documents, std::function<void(bool)> done);
  void follow_conflict_rules();
  // Returns satellite::LinkStatus::holds_up_to, by name.
  std::map<std::string, satellite::LogPosition> observe_links();
  void observe_members(const node::Status& status);
  void publish_reports();

  core::Result<std::string> report(const resp::SatelliteOrder& order);
  core::Result<Change> plan(const resp::SatelliteOrder& order) const;
  core::Result<Change> set_scope(policy::ScopeDocument scope) const;
  core::Result<Change> invite(const resp::SatelliteOrder& order) const;
  core::Result<Change> remove(const resp::SatelliteOrder& order) const;

  const policy::InvitationDocument* find_invitation(core::BytesView key) const;
  core::Result<void> check_may_change() const;
  policy::ClusterEra era() const;
  std::uint64_t now_ms() const;
  reports::SatelliteView view() const;

  Parts parts_;
  policy::SatelliteDirectory directory_;
  policy::SatellitePresence presence_{directory_, parts_.id, parts_.loop.now().instant};
  decltype(satellite::Grant::conflict_rules) conflict_rules_;
  std::map<core::NodeId, std::string> live_members_{{parts_.id, ""}};  // Their names.
  std::map<satellite::LinkId, Link> links_;
  reports::SatelliteMetrics counts_;

  std::optional<std::uint64_t> changes_read_;  // Status::document_changes at the last reading.
  bool has_read_ = false;
  bool is_reading_ = false;
  bool is_publishing_ = false;
  // What this node has written since the present reading began, which may therefore lack it.
  std::vector<std::pair<policy::SatelliteDocument, core::Hlc>> own_writes_;
  // Hosts that have a name in the directory, but whose documents may not be durable. By key.
  std::map<core::Bytes, policy::SatelliteDocument> enrolling_;
  std::vector<core::Bytes> failed_enrolments_;  // The next reading removes them from both.
};

}
