#pragma once
// Handles the operator commands that node::Node cannot: backups, reports, invitations and key
// rotation. Routes other commands to their services and checks permits for guarded commands.

#include <functional>
#include <string>
#include <utility>

#include "app/anchor_service.h"
#include "app/configuration.h"
#include "app/governance/auditor.h"
#include "app/governance/fleet_policy.h"
#include "app/monitor.h"
#include "app/peers/join_service.h"
#include "app/peers/own_address.h"
#include "app/peers/token_service.h"
#include "app/peers/upstream_service.h"
#include "app/satellite_office.h"
#include "resp/dispatch/world.h"
#include "transport/link_pool.h"

namespace starling::app {

class OperatorService final : public resp::Administration {
 public:
  // All outlive the service.
  struct Parts {
    core::NodeId id;
    net::EventLoop& loop;
    const Configuration& configuration;
    store::RocksStore& store;
    net::WorkerPool& workers;
    SecurePeers& secure_peers;
    const OwnAddress& address;
    node::Node& node;
    Driver& driver;
    const transport::LinkPool& links;
    Monitor& monitor;
    const AuditLog& audit;
    Auditor& auditor;
    FleetPolicy& rules;
    AnchorService& anchoring;
    JoinService& joins;
    UpstreamService& upstream;
    TokenService& tokens;
    SatelliteOffice* satellites;  // Null on a satellite.
    std::function<reports::Measurements()> measure;
    std::function<core::Result<void>()> load_users;
    std::function<void(const core::Notice&)> notice;
    std::function<void(const core::Error&)> give_up;
    // Contacts the seeds and peers that have refused this node. See LinkPool::retry_all_refused.
    std::function<void(core::Duration period)> retry_refused;
  };
  explicit OperatorService(Parts parts) : parts_{std::move(parts)} {}

  void carry_out(const node::ReplyTo& reply_to, const resp::AdminRequest& request) override;
  std::string show(View view) override;
  core::Result<void> load_users() override { return parts_.load_users(); }

  // View::monitor for the HTTP port, which needs no password.
  std::string public_monitor();

  // True: this service answers the event, so the caller must not deliver it to the node.
  bool intercept(const node::Event& event);

 private:
  void on(const node::ReplyTo& reply_to, const resp::InvitationRequest& request);
  void on(const node::ReplyTo& reply_to, const resp::KeyRotation& request);
  void on(const node::ReplyTo& reply_to, const resp::BackupRequest& request);
  void on(const node::ReplyTo& reply_to, const resp::ReportRequest& request);
  void on(const node::ReplyTo& reply_to, const resp::JoinRequest& request);
  void on(const node::ReplyTo& reply_to, const resp::SatelliteJoinRequest& request);
  void on(const node::ReplyTo& reply_to, const resp::TokenCommand& request);
  void on(const node::ReplyTo& reply_to, const resp::DocumentRequest& request);
  void on(const node::ReplyTo& reply_to, const policy::VoteOrder& request);
  void on(const node::ReplyTo& reply_to, const policy::AnchorRequest& request);
  void on(const node::ReplyTo& reply_to, const resp::SatelliteOrder& request);
  void meet(node::LocalMeet request);
  void remove_unclaimed_backup();
  std::string monitor(reports::KeyNames names);
  void end_restore(node::LocalAdmin request);
  // If the command is guarded and has no permit, these reply with an error and return true.
  bool is_missing_permit(const std::string& command, const node::OnReply& answer) const;
  bool is_missing_permit(const node::Event& event) const;
  // `is_busy` is true until the job has ended.
  void answer_from_worker(bool& is_busy, const node::OnReply& answer,
                          std::move_only_function<core::Result<std::string>()> job);

  Parts parts_;
  bool is_backing_up_ = false;
  // The last backup inside the data directory, and the client that copies it; zero: it has gone.
  std::string backup_folder_;
  node::ClientId backup_client_{};
  bool is_reporting_ = false;
};

}
