#pragma once
// Makes a host a satellite, and keeps a satellite linked to an upstream.
//
//   `starling join`, `[peers] join` ──▶ enrolling ──secret stored──▶ the process restarts
//   enrolled at the start ──▶ connecting ◀──▶ linked ──another digest key──▶ the process restarts
//
// An invitation that the host has not used yet enrols it again, even while it is linked. A failed
// enrolment changes nothing: a node keeps its store, and a satellite its key and its link.

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "app/data_dir/satellite_enrolment.h"
#include "app/runtime/driver.h"
#include "transport/upstream_link.h"

namespace starling::app {

class UpstreamService {
 public:
  // All outlive the service.
  struct Parts {
    net::EventLoop& loop;
    net::WorkerPool& workers;  // With one thread, so that the file is written in order.
    const config::Settings& settings;
    const node::Node& node;
    std::function<void(node::Event)> deliver;
    wire::SatelliteHello hello;  // Without a name or proof.
    core::Bytes digest_key;      // Of the node's own cluster.
    std::function<core::Result<void>()> check_may_become_satellite;
    std::function<void(const core::Notice&)> notice;
    std::function<void(const std::string& reason)> restart;
  };

  UpstreamService(Parts parts, SatelliteEnrolment enrolment, core::Prng prng);

  // On a satellite: sets the outlets for its link.
  void connect(Outlets& outlets);
  // Connects a satellite, and begins to enrol with a new invitation in `[peers] join`.
  void start();
  // `starling join`. Answers with an AdminResult; succeeds without a change if it is repeated.
  void join(const node::OnReply& answer, const identity::SatelliteInvitation& invitation,
            bool keeps_data);
  // Ends the pauses after failures.
  void retry_now();

  satellite::ConnectionStatus status() const;

 private:
  // An endpoint with its key.
  struct Caller {
    std::unique_ptr<identity::Tls> tls;
    std::unique_ptr<transport::UpstreamLink> link;
  };
  struct Attempt {
    identity::SatelliteInvitation invitation;
    identity::NodeKey key;
    node::OnReply answer{};  // Empty for `[peers] join`, which is tried for ever.
    core::Instant began_at{};
    std::size_t failures = 0;
    bool is_ending = false;  // The enrolment is being stored, or the process is restarting.
    bool keeps_data = false;
    Caller caller{};
  };
  using Saved = std::move_only_function<void(const core::Result<void>&)>;

  core::Result<Caller> call(const identity::NodeKey& key, transport::UpstreamLinkOptions options,
                            transport::UpstreamLink::Callbacks callbacks);
  std::vector<std::string> addresses() const;
  void on_granted(const wire::SatelliteAnswer& granted, const std::string& address);
  void connect_enrolled();
  void apply_conflict_rules();
  void log(const satellite::ConnectionFailure& failure);

  bool may_be_forgotten() const;
  core::Result<void> check_may_enrol() const;
  std::optional<identity::SatelliteInvitation> configured_invitation() const;
  void enrol_configured();
  void enrol(const identity::SatelliteInvitation& invitation, node::OnReply answer);
  std::vector<std::string> addresses_for(const identity::SatelliteInvitation& invitation) const;
  core::Result<void> show_invitation();
  void on_enrolment_failed(const satellite::ConnectionFailure& failure);
  void on_enrolled(const wire::SatelliteAnswer& granted, const std::string& address);
  void give_up(const std::string& why);
  void save(const SatelliteEnrolment& enrolment, Saved done);

  Parts parts_;
  SatelliteEnrolment enrolment_;
  core::Prng prng_;
  Caller upstream_;  // Empty unless the host is enrolled.
  std::shared_ptr<Attempt> attempt_;
  std::map<std::string, satellite::ConnectionFailure> logged_;  // By address.
  bool was_linked_ = false;                                     // Since the last failure.
  bool is_key_removed_ = false;  // So an attempt to enrol with it has shown.
  net::Timer enrol_again_{parts_.loop, [this] { enrol_configured(); }};
};

}
