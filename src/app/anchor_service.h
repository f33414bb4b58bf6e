#pragma once
// Runs anchors/ inside the daemon: the hourly pass, the tally of witness signatures, and evidence
// generation. Each has at most one worker job at a time. Threads are only started when needed.

#include <atomic>
#include <functional>
#include <memory>
#include <optional>

#include "anchors/limits.h"
#include "anchors/pass.h"
#include "app/governance/audit_log.h"
#include "app/peers/secure_peers.h"
#include "config/settings.h"
#include "net/worker_pool.h"
#include "node/node.h"
#include "pacing/auto_rate.h"
#include "policy/enforcer.h"
#include "reports/measurements.h"

namespace starling::app {

class AnchorService {
 public:
  // The references outlive the service.
  struct Parts {
    net::EventLoop& loop;
    ports::Store& store;
    const node::Node& node;
    const SecurePeers& peers;
    const config::Settings& settings;
    AuditLog& audit;
    std::function<void(node::Event)> submit;
    std::function<void(const core::Error&)> give_up;
  };

  // Blocks for one read.
  explicit AnchorService(Parts parts);
  ~AnchorService() { is_stopping_ = true; }

  // About once a second.
  void on_time(const policy::Enforcer& enforcer, const node::Status& status);
  // Call it at short intervals while is_passing().
  void on_load(const node::LoadMeasured& load);
  bool is_passing() const { return is_passing_; }

  // Adds the metrics, and the check `anchors`.
  void measure(reports::Daemon& daemon) const;
  void answer(const node::OnReply& reply, const policy::AnchorRequest& request);

 private:
  struct Tally;

  const policy::Anchoring& terms() const { return *followed_->anchors; }
  policy::AnchorSchedule schedule() const {
    return {{terms().since}, parts_.settings.anchor_seconds};
  }
  // The delay between retries, and between full tallies.
  core::Duration pause() const;
  bool is_witness() const;
  // A witness only signs hours in increasing order. Signing one while the clock is ahead would
  // block it until real time caught up.
  bool is_halted() const { return !parts_.node.is_clock_trusted() || parts_.node.disk().is_full(); }
  bool computes_roots() const { return is_witness() || terms().is_verified_by_all; }

  void follow(const policy::Enforcer& enforcer);
  void begin_pass();
  void on_pass(core::Cut hour, const core::Result<policy::Anchor>& anchor);
  void expire_leaves();
  void begin_tally(bool is_whole);
  void on_tally(Tally& tally, const core::Result<void>& status);
  void align_hours_with(core::Cut due);
  void publish(core::Cut hour, core::Bytes document);
  void find_problem();
  void note(core::Cut hour, const char* id, const std::string& text);
  anchors::Source make_source() const;
  anchors::Source make_paced_source() const;
  void run(auto job, auto completion);  // See submit_job().

  Parts parts_;
  std::optional<policy::Specification> followed_;  // The first one with [anchors].
  std::string ignored_;                            // The id of a second one.
  std::optional<core::Cut> due_;
  std::optional<policy::AnchoredHours> hours_;  // None: not read yet.
  policy::AnchorMetrics metrics_;

  std::optional<policy::Anchor> own_;  // Of the last pass.
  std::string skipped_because_;
  core::Instant pass_rests_until_{};
  std::int64_t failed_passes_ = 0;  // For the hour that is due.
  pacing::AutoRate rate_{policy::anchor_pace_least, policy::anchor_pace_start,
                         policy::anchor_pace_most};

  std::optional<core::Instant> expiry_due_at_;  // None: this node has no leaves.

  std::uint64_t document_changes_ = 0;
  bool are_recent_hours_stale_ = false;
  bool are_all_hours_stale_ = false;
  core::Instant whole_tally_rests_until_{};

  bool is_passing_ = false;
  bool is_tallying_ = false;
  bool is_proving_ = false;
  // The workers read these three.
  std::atomic<std::uint64_t> items_per_second_{policy::anchor_pace_start};
  std::atomic<bool> is_disk_low_{false};
  std::atomic<bool> is_stopping_{false};
  std::unique_ptr<net::WorkerPool> workers_;  // Last, because its threads use the other members.
};

}
